//! Reports the outcome of certificate reloads. Each failure is logged once, and shown by a gauge while it lasts.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::TlsError;
use crate::telemetry::metrics::{ProxyMetrics, ReloadOutcome};

/// How the files of one listener or upstream stand.
pub(crate) struct Renewal {
    metrics: Arc<ProxyMetrics>,
    /// The upstream, if they are one's.
    upstream: Option<String>,
    /// Why they could not be used at the last look.
    fault: Option<Fault>,
}

/// A fault that lasts, counted until it is dropped.
struct Fault {
    why: String,
    metrics: Arc<ProxyMetrics>,
}

impl Renewal {
    /// Of files that are in force.
    pub(crate) fn new(metrics: &Arc<ProxyMetrics>, upstream: Option<String>) -> Self {
        Self {
            metrics: Arc::clone(metrics),
            upstream,
            fault: None,
        }
    }

    /// Takes note of a look at the files: whether they had changed, or why they cannot be used.
    pub(crate) fn note(&mut self, looked: Result<bool, TlsError>) {
        let upstream = self.upstream.as_deref();
        let why = match looked {
            Ok(has_changed) => {
                self.fault = None;
                if has_changed {
                    weir_telemetry::log::info!(upstream, "certificates reloaded");
                    self.metrics.reloaded(ReloadOutcome::Changed);
                }
                return;
            }
            Err(error) => error.to_string(),
        };
        if self.fault.as_ref().is_some_and(|fault| fault.why == why) {
            return;
        }
        weir_telemetry::log::warn!(
            upstream,
            error = why,
            "certificate reload failed; keeping the previous certificates"
        );
        self.fault = Some(Fault::new(why, &self.metrics));
        self.metrics.reloaded(ReloadOutcome::Refused);
    }
}

impl Fault {
    fn new(why: String, metrics: &Arc<ProxyMetrics>) -> Self {
        metrics.refused_certificates().fetch_add(1, Relaxed);
        Self {
            why,
            metrics: Arc::clone(metrics),
        }
    }
}

impl Drop for Fault {
    fn drop(&mut self) {
        self.metrics.refused_certificates().fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_counted_once_and_in_sight_until_it_is_mended_or_nobody_needs_the_files() {
        let metrics = Arc::new(ProxyMetrics::new(1));
        let mut listener = Renewal::new(&metrics, None);
        let mut upstream = Renewal::new(&metrics, Some("up".to_owned()));
        let fault = |why: &str| Err(TlsError::Setup(why.to_owned()));
        let seen = || {
            let reading = metrics.snapshot();
            (reading.certificates_refused, reading.certificate_reloads)
        };
        listener.note(fault("no key"));
        listener.note(fault("no key"));
        upstream.note(fault("no key"));
        assert_eq!(seen(), (2, [0, 2]));
        listener.note(fault("another"));
        assert_eq!(seen(), (2, [0, 3]));
        // The former file is back.
        listener.note(Ok(false));
        assert_eq!(seen(), (1, [0, 3]));
        drop(upstream);
        listener.note(Ok(true));
        assert_eq!(seen(), (0, [1, 3]));
    }
}
