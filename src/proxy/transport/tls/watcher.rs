//! Watches the TLS files of all listeners: reloads changed ones, and warns of expiring certificates.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use weir_config::ListenerConfig;

use super::TlsError;
use super::expiry::EndWarnings;
use super::reload_status::Renewal;
use super::server::Terminator;
use crate::telemetry::metrics::{CertificateReading, ProxyMetrics};

/// How often the files are read: their content is compared, so a swapped symlink of a mounted secret is seen, and
/// no resolution of timestamps matters.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The TLS of all listeners, with the thread that follows its files. Dropping it ends the thread.
pub(crate) struct Watch {
    listeners: Certificates,
    warnings: Arc<Mutex<EndWarnings>>,
    _stop: Option<Sender<()>>,
}

/// The TLS of each listener, in their order.
pub(crate) struct Certificates(Vec<Option<Arc<Followed>>>);

impl Certificates {
    /// Loads what `listeners` need; blocks. What `former` has already goes on as it is.
    ///
    /// # Errors
    /// A file cannot be read or used.
    pub(crate) fn load(
        listeners: &[ListenerConfig],
        former: Option<&Watch>,
        metrics: &Arc<ProxyMetrics>,
    ) -> Result<Self, TlsError> {
        let known = || former.iter().flat_map(|former| former.listeners.followed());
        let load = |(index, listener): (usize, &ListenerConfig)| {
            let Some(section) = &listener.tls else {
                return Ok(None);
            };
            if let Some(known) = known().find(|known| known.terminator.serves(section)) {
                return Ok(Some(Arc::clone(known)));
            }
            let terminator = Terminator::load(section, &format!("listen[{index}].tls"))?;
            Ok(Some(Arc::new(Followed {
                terminator: terminator.into(),
                renewal: Renewal::new(metrics, None).into(),
            })))
        };
        let listeners = listeners.iter().enumerate().map(load);
        listeners.collect::<Result<_, _>>().map(Self)
    }

    fn followed(&self) -> impl Iterator<Item = &Arc<Followed>> {
        self.0.iter().flatten()
    }
}

impl Watch {
    /// Follows the files of `listeners`, after those of `former`.
    ///
    /// # Errors
    /// There is no thread for it.
    pub(crate) fn start(
        listeners: Certificates,
        former: Option<&Self>,
        metrics: &Arc<ProxyMetrics>,
    ) -> io::Result<Self> {
        let warnings = former.map_or_else(Arc::default, |former| Arc::clone(&former.warnings));
        let follower = Follower {
            followed: listeners.followed().cloned().collect(),
            metrics: Arc::clone(metrics),
            warnings: Arc::clone(&warnings),
        };
        follower.publish();
        follower.warn_of_ends(SystemTime::now());
        Ok(Self {
            listeners,
            warnings,
            _stop: follower.spawn()?,
        })
    }

    /// What ends the TLS of each listener, in their order.
    pub(crate) fn terminators(&self) -> impl Iterator<Item = Option<&Arc<Terminator>>> {
        let Certificates(listeners) = &self.listeners;
        let listeners = listeners.iter();
        listeners.map(|followed| followed.as_ref().map(|followed| &followed.terminator))
    }
}

/// One listener's files.
struct Followed {
    terminator: Arc<Terminator>,
    renewal: Mutex<Renewal>,
}

struct Follower {
    followed: Vec<Arc<Followed>>,
    metrics: Arc<ProxyMetrics>,
    /// Outlast a change of the listeners.
    warnings: Arc<Mutex<EndWarnings>>,
}

impl Follower {
    /// The thread ends with the sender; there is none where there is nothing to follow.
    fn spawn(self) -> io::Result<Option<Sender<()>>> {
        if self.followed.is_empty() {
            return Ok(None);
        }
        let (stop, stopped) = channel();
        let run = move || self.run(&stopped);
        std::thread::Builder::new()
            .name("weir-tls-files".to_owned())
            .spawn(run)?;
        Ok(Some(stop))
    }

    fn run(self, stopped: &Receiver<()>) {
        while stopped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let mut changed = false;
            for followed in &self.followed {
                changed |= followed.reload();
            }
            if changed {
                self.warnings().forget();
                self.publish();
            }
            self.warn_of_ends(SystemTime::now());
        }
    }

    fn publish(&self) {
        let ends = self.ends().into_iter();
        let mut readings: Vec<_> = ends
            .map(|(path, not_after)| CertificateReading {
                file: path.display().to_string(),
                not_after,
            })
            .collect();
        // Listeners may share a file.
        readings.sort();
        readings.dedup_by(|a, b| a.file == b.file);
        self.metrics.set_certificates(readings);
    }

    fn ends(&self) -> Vec<(PathBuf, u64)> {
        let followed = self.followed.iter();
        followed.flat_map(|followed| followed.terminator.ends()).collect()
    }

    fn warn_of_ends(&self, now: SystemTime) {
        for (path, left) in self.warnings().due(self.ends().iter(), now) {
            warn_of_end(path, left);
        }
    }

    fn warnings(&self) -> MutexGuard<'_, EndWarnings> {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn warn_of_end(path: &Path, left: Duration) {
    let file = path.display();
    if left.is_zero() {
        weir_telemetry::log::error!(%file, "certificate expired; clients reject it");
    } else {
        let hours = left.as_secs() / 3600;
        weir_telemetry::log::warn!(%file, hours, "certificate expires soon");
    }
}

impl Followed {
    /// Takes up changed files; whether there were any. What cannot be used changes nothing.
    fn reload(&self) -> bool {
        let looked = self.terminator.reload();
        let has_changed = matches!(looked, Ok(true));
        let renewal = self.renewal.lock();
        renewal.unwrap_or_else(PoisonError::into_inner).note(looked);
        has_changed
    }
}
