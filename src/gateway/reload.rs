//! Applies a new configuration without a restart.
//!
//! The work runs off the thread of the admin API: a file with a hundred thousand consumers takes a second to read, prepare and free.

use std::convert::Infallible;
use std::future::pending;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use arc_swap::ArcSwap;
use thiserror::Error;
use tokio::signal::unix::Signal;
use tokio::time::MissedTickBehavior;
use weir_config::ConfigErrors;
use weir_proxy::{Preparation, ReloadError, Successor};
use weir_ratelimit_service::RatelimitService;

use crate::config::addresses::{Addresses, Shown};
use crate::config::file_watch::{FollowedFiles, Look};
use crate::config::source::{Load, Source};
use crate::kubernetes::{ClusterObjects, Followed};
use crate::lifecycle::Gateway;

/// The pause after a reload. A request that was routed by the former rules reaches the limiter before they change again,
/// and the limiter keeps those rules for it while it waits.
pub(super) const PAUSE: Duration = Duration::from_millis(10);

/// How often Kubernetes resources that could not be applied as written are tried again, for example because a port was in use.
const RETRY: Duration = Duration::from_secs(10);

/// Why nothing changed.
#[derive(Debug, Error)]
enum NotReloaded {
    #[error("{0}")]
    Config(#[from] ConfigErrors),
    #[error("{0}")]
    Proxy(#[from] ReloadError),
    #[error("failed to read the configuration: {0}")]
    Panicked(#[from] tokio::task::JoinError),
}

impl NotReloaded {
    fn reasons(&self) -> Vec<String> {
        match self {
            Self::Config(errors) => errors.as_slice().iter().map(ToString::to_string).collect(),
            other => vec![other.to_string()],
        }
    }
}

impl Gateway {
    /// Reopens the access log at each of `signals`, as nginx does at SIGUSR1. The task also runs during reloads and shutdown.
    pub(super) fn reopen_log_at(&self, mut signals: Signal) {
        let reopen = self.proxy.access_log_reopener();
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                reopen();
                weir_telemetry::log::info!("received SIGUSR1; reopening the access log file, if any");
            }
        });
    }

    /// Puts in force what `source` says, whenever one of `hangups` comes, or a file has changed where
    /// `reload.interval` has it looked at. Those that come meanwhile count as one.
    pub(super) async fn reload_at(&mut self, hangups: &mut Signal, source: &Source) -> Infallible {
        let mut files = self.follow(source, source.file.clone()).await;
        let objects = self.objects.as_ref().map(Followed::objects);
        let load = match &objects {
            Some(objects) => objects.beside(&source.load),
            None => Arc::clone(&source.load),
        };
        let config = Arc::clone(&self.config);
        let mut must_retry = false;
        let mut retries = tokio::time::interval(RETRY);
        retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            {
                // It outlives changes of the objects, which may come more often than the files are polled.
                let mut file_change = pin!(changed(&config, &mut files));
                let file_refusal = self.observed.reloads.refusal.load_full();
                loop {
                    tokio::select! {
                        hangup = hangups.recv() => match hangup {
                            Some(()) => break,
                            None => return pending().await,
                        },
                        () = &mut file_change => {
                            weir_telemetry::log::info!("configuration file changed; reloading");
                            break;
                        }
                        () = asked_anew(objects.as_deref()) => weir_telemetry::log::info!("Kubernetes resources changed; reloading"),
                        _ = retries.tick(), if objects.is_some() => {
                            self.objects.iter().for_each(Followed::recheck_obstacles);
                            if !must_retry {
                                continue;
                            }
                        }
                    }
                    // The file is not read again, so an invalid one cannot block changes of the objects.
                    let Some(objects) = &objects else { continue };
                    must_retry = !self
                        .reload_with(Some(objects), &objects.beside_active_file())
                        .await;
                    if !must_retry {
                        self.observed.reloads.refusal.store(file_refusal.clone());
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            }
            // Before they are read, so that no later change is missed.
            let paths = files.paths();
            let before = off_thread(move || Look::at(paths)).await;
            must_retry &= !self.reload_with(objects.as_ref(), &load).await;
            files = self.follow(source, before).await;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Reloads, and tells `objects` the outcome.
    async fn reload_with(&mut self, objects: Option<&Arc<ClusterObjects>>, load: &Load) -> bool {
        let outcome = self.try_reload(load).await;
        self.record(&outcome);
        match (objects.zip(self.objects.as_ref()), &outcome) {
            (Some((objects, _)), Ok(())) => objects.note_applied(),
            (Some((_, followed)), Err(NotReloaded::Proxy(error))) => followed.note_refused(error),
            _ => {}
        }
        outcome.is_ok()
    }

    /// Follows the files that were read last, some of which were looked at before.
    async fn follow(&self, source: &Source, before: Look) -> FollowedFiles {
        let paths = source.file.paths().chain(&self.files).cloned().collect();
        off_thread(move || FollowedFiles::new(&before, paths)).await
    }

    /// Puts in force what `load` gives, or changes nothing; returns whether it did. The log says so, with every
    /// error, and `weir_config_reloads_total` counts it.
    pub async fn reload(&mut self, load: &Load) -> bool {
        self.reload_with(None, load).await
    }

    fn record(&self, outcome: &Result<(), NotReloaded>) {
        let count = match outcome {
            Ok(()) => {
                weir_telemetry::log::info!("configuration reloaded");
                self.observed.reloads.note_read();
                self.observed.note_meters();
                self.warn_of_changes();
                &self.observed.reloads.applied
            }
            Err(error) => {
                for error in error.reasons() {
                    weir_telemetry::log::error!(%error, "configuration reload failed; keeping the previous configuration");
                }
                &self.observed.reloads.refused
            }
        };
        count.fetch_add(1, Relaxed);
        let reasons = outcome.as_ref().err().into_iter().flat_map(NotReloaded::reasons);
        self.observed.reloads.refusal.store(reasons.map(Arc::new).next());
    }

    /// What was changed in the running cluster holds, whatever a file says: nobody should have to find out.
    fn warn_of_changes(&self) {
        let changes = self.cluster.limit_changes();
        let changed = changes.iter().filter(|(_, change)| change.windows.is_some());
        for (rule, change) in changed {
            weir_telemetry::log::warn!(
                rule, since = %change.at,
                "a runtime override takes precedence over this rule's configured limits; remove it with \
                 `weir limits unset`"
            );
        }
    }

    async fn try_reload(&mut self, load: &Load) -> Result<(), NotReloaded> {
        let load = Arc::clone(load);
        let (preparation, addresses) = (self.proxy.preparation(), self.addresses.clone());
        let reading = move || Read::new(&load, &preparation, &addresses);
        let Read { files, prepared } = tokio::task::spawn_blocking(reading).await??;
        // Even if it is refused: it may be for one of them.
        self.files = files;
        let Prepared {
            successor,
            shown,
            digest,
            credentials,
            problems,
        } = prepared?;
        let listen = successor.addresses();
        let filter = successor.config().log.filter.clone();
        successor.looked_up().await;
        let follower = self.ratelimit.as_ref().map(RatelimitService::follower);
        let in_force = Arc::clone(&self.config);
        // Once this has begun, it comes to its end, whoever waits for it.
        let publish = move || {
            successor.publish();
            // The limiter has its rules now.
            if let Some(follow) = follower {
                follow(&shown);
            }
            weir_telemetry::log::set_filter(&filter);
            in_force.swap(Arc::new(shown)).digest()
        };
        let former = tokio::task::spawn_blocking(publish).await?;
        self.proxy.renew_addresses();
        self.observed.reloads.problems.store(problems);
        let mut told = self.cluster.set_credentials_digest(credentials).await;
        if digest != former {
            told = told.and(self.cluster.set_config_digest(digest).await);
        }
        if self.addresses.listen != listen {
            told = told.and(self.cluster.set_listen(&listen).await);
            self.addresses.listen = listen;
        }
        if let Err(error) = told {
            weir_telemetry::log::warn!(%error, "failed to announce the new configuration to peers");
        }
        Ok(())
    }
}

/// What came of reading a configuration that makes sense by itself.
struct Read {
    /// What was read beside it.
    files: Vec<PathBuf>,
    prepared: Result<Prepared, ReloadError>,
}

/// What can come into force.
struct Prepared {
    successor: Successor,
    shown: Shown,
    digest: String,
    credentials: Option<String>,
    problems: Arc<Vec<weir_telemetry::problem::Problem>>,
}

impl Read {
    /// Blocks.
    fn new(load: &Load, preparation: &Preparation, addresses: &Addresses) -> Result<Self, ConfigErrors> {
        let config = load()?;
        let files = config.files_read_at_reload();
        let prepared = preparation.prepare(config).map(|successor| {
            let addresses = Addresses {
                listen: successor.addresses(),
                ..addresses.clone()
            };
            Prepared {
                digest: successor.config().digest(),
                credentials: successor.config().credentials_digest(),
                problems: super::problems::of_config(successor.config()),
                shown: addresses.shown_in(successor.config()),
                successor,
            }
        });
        Ok(Self { files, prepared })
    }
}

/// Ends when the objects of a cluster ask for something else; never without any.
async fn asked_anew(objects: Option<&ClusterObjects>) {
    match objects {
        Some(objects) => objects.changed().await,
        None => pending().await,
    }
}

/// Ends when a file of the configuration in force has changed; never where nobody is to look.
async fn changed(config: &ArcSwap<Shown>, files: &mut FollowedFiles) {
    let Some(interval) = config.load().reload.interval else {
        return pending().await;
    };
    loop {
        tokio::time::sleep(interval).await;
        let paths = files.paths();
        let now = off_thread(move || Look::at(paths)).await;
        if files.is_settled_change(now) {
            return;
        }
    }
}

/// Files may be slow: on a network, say.
async fn off_thread<T: Send + 'static>(look: impl FnOnce() -> T + Send + 'static) -> T {
    let looked = tokio::task::spawn_blocking(look).await;
    looked.expect("looking at files does not panic")
}
