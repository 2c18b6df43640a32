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
use weir_config::{AccessDigest, Config, ConfigErrors, PemSource};
use weir_node::watched_files::{FileContents, describe_unsettled};
use weir_proxy::{NextGeneration, ReloadError, Reloader};
use weir_ratelimit_service::RatelimitService;
use weir_telemetry::clock::wall_clock;

use crate::config::addresses::{BoundAddresses, ConfigWithBoundAddresses};
use crate::config::file_watch::{FileDigests, FileWatcher, Polled, Snapshot};
use crate::config::reload_stats::ReloadStats;
use crate::config::rule_log::log_rule_changes;
use crate::config::source::{ConfigLoader, ConfigSource};
use crate::kubernetes::{KubernetesState, KubernetesWatcher};
use crate::lifecycle::Gateway;

/// The pause after a reload. It lets requests that were routed under the previous rules reach the limiter before the rules
/// change again. Once a request waits in the limiter, the limiter retains the rules for that request.
pub(super) const PAUSE_AFTER_RELOAD: Duration = Duration::from_millis(10);

/// The interval between retries of Kubernetes resources that could not be applied as written, for example because a port was in
/// use.
const KUBERNETES_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The reason why a reload failed and changed nothing.
#[derive(Debug, Error)]
enum ReloadFailure {
    #[error("{0}")]
    Config(#[from] ConfigErrors),
    #[error("{0}")]
    Proxy(#[from] ReloadError),
    #[error("failed to read the configuration: {0}")]
    Panicked(#[from] tokio::task::JoinError),
}

impl ReloadFailure {
    fn reasons(&self) -> Vec<String> {
        match self {
            Self::Config(errors) => errors.as_slice().iter().map(ToString::to_string).collect(),
            other => vec![other.to_string()],
        }
    }
}

impl Gateway {
    /// Spawns a task that reopens the access log whenever `signals` fires, as nginx does on SIGUSR1. The task keeps running
    /// during reloads and shutdown.
    pub(super) fn reopen_log_on_signal(&self, mut signals: Signal) {
        let reopen = self.proxy.access_log_reopener();
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                reopen();
                weir_telemetry::log::info!("received SIGUSR1; reopening the access log file, if any");
            }
        });
    }

    /// Reloads from `source` on each SIGHUP, on changes of Kubernetes resources, and on file changes if `reload.interval` is
    /// set. Triggers that arrive during a reload are coalesced.
    pub(super) async fn reload_on_triggers(
        &mut self,
        hangups: &mut Signal,
        source: &ConfigSource,
        files_at_load: FileDigests,
    ) -> Infallible {
        let mut files = self.watch_files(source, files_at_load).await;
        let objects = self.kubernetes.as_ref().map(KubernetesWatcher::state);
        let load = match &objects {
            Some(objects) => objects.merged_loader(&source.loader),
            None => Arc::clone(&source.loader),
        };
        let config = Arc::clone(&self.config);
        let stats = Arc::clone(&self.node_parts.reload_stats);
        let mut must_retry = false;
        let mut retries = tokio::time::interval(KUBERNETES_RETRY_INTERVAL);
        retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let paths = files.paths();
            let polled = {
                // Keep this future across Kubernetes changes. They may be more frequent than file polls, so recreating it each
                // time could prevent polling.
                let mut file_change = pin!(wait_for_file_change(&config, files, &stats));
                let file_error = self.node_parts.reload_stats.last_error.load_full();
                loop {
                    tokio::select! {
                        hangup = hangups.recv() => match hangup {
                            Some(()) => break None,
                            None => pending().await,
                        },
                        snapshot = &mut file_change => {
                            weir_telemetry::log::info!("configuration file changed; reloading");
                            break Some(snapshot);
                        }
                        () = wait_for_kubernetes_change(objects.as_deref()) => weir_telemetry::log::info!("Kubernetes resources changed; reloading"),
                        _ = retries.tick(), if objects.is_some() => {
                            self.kubernetes.iter().for_each(KubernetesWatcher::recheck_reload_blockers);
                            if !must_retry {
                                continue;
                            }
                        }
                    }
                    // The file is not read again, so an invalid one cannot block changes of the objects.
                    let Some(objects) = &objects else { continue };
                    let cached = objects.cached_file_loader();
                    must_retry = !self
                        .reload_with(Some(objects), &cached, FileContents::default())
                        .await;
                    if !must_retry {
                        self.node_parts.reload_stats.last_error.store(file_error.clone());
                    }
                    tokio::time::sleep(PAUSE_AFTER_RELOAD).await;
                }
            };
            let (mut before, contents) = match polled {
                Some(snapshot) => (snapshot.digests.clone(), snapshot.contents()),
                // Hashes the files before they are read, so that no later change is missed.
                None => (
                    run_blocking(move || FileDigests::at(paths)).await,
                    FileContents::default(),
                ),
            };
            stats.unsettled_file.store(None);
            if self.reload_with(objects.as_ref(), &load, contents).await {
                must_retry = false;
            } else {
                // A file that was not watched yet may have arrived since the load looked for it.
                before.assume_missing(&self.referenced_files);
            }
            files = self.watch_files(source, before).await;
            tokio::time::sleep(PAUSE_AFTER_RELOAD).await;
        }
    }

    /// Reloads, and reports the outcome to `objects`. Returns whether the reload succeeded.
    async fn reload_with(
        &mut self,
        objects: Option<&Arc<KubernetesState>>,
        load: &ConfigLoader,
        contents: FileContents,
    ) -> bool {
        let outcome = self.try_reload(load, contents).await;
        self.record_reload_outcome(&outcome);
        match (objects.zip(self.kubernetes.as_ref()), &outcome) {
            (Some((objects, _)), Ok(())) => objects.record_config_applied(),
            (Some((_, followed)), Err(ReloadFailure::Proxy(error))) => followed.record_rejected_reload(error),
            _ => {}
        }
        outcome.is_ok()
    }

    /// Returns a watcher for the files of the last load. `before` has digests from before that load.
    async fn watch_files(&self, source: &ConfigSource, before: FileDigests) -> FileWatcher {
        let paths = source.file.paths().chain(&self.referenced_files);
        let paths = paths.cloned().collect();
        run_blocking(move || FileWatcher::new(&before, paths)).await
    }

    /// Applies the configuration from `load`, or changes nothing, and returns whether it succeeded. Logs the outcome with every
    /// error, and counts it in `weir_config_reloads_total`.
    pub async fn reload(&mut self, load: &ConfigLoader) -> bool {
        self.reload_with(None, load, FileContents::default()).await
    }

    fn record_reload_outcome(&self, outcome: &Result<(), ReloadFailure>) {
        let count = match outcome {
            Ok(()) => {
                weir_telemetry::log::info!("configuration reloaded");
                self.node_parts.reload_stats.record_load_time();
                self.node_parts.record_meter_ids();
                self.node_parts.reload_stats.applied.notify_one();
                self.warn_about_overrides();
                &self.node_parts.reload_stats.applied_count
            }
            Err(error) => {
                for error in error.reasons() {
                    weir_telemetry::log::error!(%error, "configuration reload failed; keeping the previous configuration");
                }
                &self.node_parts.reload_stats.rejected_count
            }
        };
        count.fetch_add(1, Relaxed);
        let failure = outcome.as_ref().err();
        let reasons = failure.into_iter().flat_map(ReloadFailure::reasons);
        let first_reason = reasons.map(Arc::new).next();
        self.node_parts.reload_stats.last_error.store(first_reason);
    }

    /// Logs a warning for each rule with a runtime override, because the override takes precedence over the reloaded file.
    fn warn_about_overrides(&self) {
        let changes = self.cluster.limit_changes();
        let changed = changes.iter().filter(|(_, change)| change.windows.is_some());
        for (rule, change) in changed {
            weir_telemetry::log::warn!(
                rule, since = %change.at,
                "a runtime change takes precedence over this rule's configured limits; remove it with \
                 `weir limits unset`"
            );
        }
    }

    async fn try_reload(&mut self, load: &ConfigLoader, contents: FileContents) -> Result<(), ReloadFailure> {
        let load = Arc::clone(load);
        let (preparation, addresses) = (self.proxy.reloader(), self.bound_addresses.clone());
        let read_config = move || {
            let loaded = load(&contents).map(|config| LoadedConfig::new(config, &preparation, &addresses));
            (loaded, contents.into_requested_paths())
        };
        let (loaded, mut paths) = tokio::task::spawn_blocking(read_config).await?;
        // Stored even if the reload fails, because one of these files may be the cause.
        paths.extend(
            loaded
                .as_ref()
                .map_or(&self.referenced_files, |it| &it.files)
                .iter()
                .cloned(),
        );
        self.referenced_files = Vec::from_iter(paths);
        let prepared = loaded?.prepared?;
        let (next, bound) = (prepared.next_generation, prepared.bound_config);
        let listen = next.addresses();
        let filter = next.config().log.filter.clone();
        next.wait_for_dns().await;
        let follower = self.ratelimit.as_ref().map(RatelimitService::reload_callback);
        let active = Arc::clone(&self.config);
        let parts = Arc::clone(&self.node_parts);
        // Once started, this runs to completion even if the caller is cancelled.
        let publish = move || {
            log_rule_changes(&parts.limiter, &active.load_full(), &bound, wall_clock(), || {
                next.publish();
                // The limiter has its rules now.
                if let Some(follow) = follower {
                    follow(&bound);
                }
            });
            weir_telemetry::log::set_filter(&filter);
            super::problems::review_client_ip_problems(&parts.proxy_metrics, &active.load(), &bound);
            parts.monitor.check_table_size(&bound);
            active.swap(Arc::new(bound)).digest()
        };
        let previous = tokio::task::spawn_blocking(publish).await?;
        self.proxy.renew_addresses();
        let stats = &self.node_parts.reload_stats;
        stats.config_problems.store(prepared.problems);
        let credentials_digest = prepared.credentials_digest;
        let mut announced = self.cluster.set_credentials_digest(credentials_digest).await;
        announced = announced.and(
            self.node_parts
                .monitor
                .set_access_digest(prepared.access_digest)
                .await,
        );
        if prepared.digest != previous {
            announced = announced.and(self.cluster.set_config_digest(prepared.digest).await);
        }
        if self.bound_addresses.listen != listen {
            announced = announced.and(self.cluster.set_listen(&listen).await);
            self.bound_addresses.listen = listen;
        }
        if let Err(error) = announced {
            weir_telemetry::log::warn!(%error, "failed to announce the new configuration to peers");
        }
        Ok(())
    }
}

/// The result of loading and preparing a configuration that passed validation.
struct LoadedConfig {
    /// The files that the configuration refers to.
    files: Vec<PathBuf>,
    prepared: Result<PreparedReload, ReloadError>,
}

/// A configuration that is ready to be applied.
struct PreparedReload {
    next_generation: NextGeneration,
    bound_config: ConfigWithBoundAddresses,
    digest: String,
    credentials_digest: Option<String>,
    access_digest: AccessDigest,
    problems: Arc<Vec<weir_telemetry::problem::Problem>>,
}

impl LoadedConfig {
    /// Prepares `config`; blocks.
    fn new(config: Config, preparation: &Reloader, addresses: &BoundAddresses) -> Self {
        let mut files = config.files_read_at_reload();
        let listener_files = listener_tls_files(&config);
        let prepared = preparation.prepare(config).map(|next| {
            let addresses = BoundAddresses {
                listen: next.addresses(),
                ..addresses.clone()
            };
            PreparedReload {
                digest: next.config().digest(),
                credentials_digest: next.config().credentials_digest(),
                access_digest: next.config().access_digest(),
                problems: super::problems::config_problems(next.config()),
                bound_config: addresses.apply_to(next.config()),
                next_generation: next,
            }
        });
        // Once a listener runs, it watches its own files.
        if prepared.is_err() {
            files.extend(listener_files);
        }
        Self { files, prepared }
    }
}

/// Returns the certificate, key and CA files of all listeners.
fn listener_tls_files(config: &Config) -> Vec<PathBuf> {
    let sections = config.listen.iter().filter_map(|listener| listener.tls.as_ref());
    let paths = sections.flat_map(|tls| {
        let pairs = tls.certificates.iter().flat_map(|pair| [&pair.cert, &pair.key]);
        pairs.chain(tls.client_auth.as_ref().map(|auth| &auth.ca))
    });
    let files = paths.filter(|path| matches!(PemSource::from(path.as_path()), PemSource::File(_)));
    files.cloned().collect()
}

/// Waits until the configuration from Kubernetes resources changes. Never completes without `objects`.
async fn wait_for_kubernetes_change(objects: Option<&KubernetesState>) {
    match objects {
        Some(objects) => objects.translation_changed().await,
        None => pending().await,
    }
}

/// Waits until a file of the active configuration changes. Never completes if `reload.interval` is not set.
async fn wait_for_file_change(
    config: &ArcSwap<ConfigWithBoundAddresses>,
    mut files: FileWatcher,
    stats: &ReloadStats,
) -> Snapshot {
    let Some(interval) = config.load().reload.interval else {
        return pending().await;
    };
    loop {
        tokio::time::sleep(interval).await;
        let polled;
        (polled, files) = run_blocking(move || (files.poll(), files)).await;
        stats.unsettled_file.store(match polled {
            Polled::Changed(snapshot) => return snapshot,
            Polled::Unsettled(path) => Some(Arc::new(describe_unsettled(&path))),
            Polled::Waiting => None,
        });
    }
}

/// Runs `task` on a blocking thread, because file access can be slow, for example over a network.
async fn run_blocking<T: Send + 'static>(task: impl FnOnce() -> T + Send + 'static) -> T {
    let result = tokio::task::spawn_blocking(task).await;
    result.expect("looking at files does not panic")
}
