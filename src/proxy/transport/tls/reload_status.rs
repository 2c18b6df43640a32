//! Reports the outcome of certificate reloads. Each failure is logged once, and shown by a gauge while it lasts.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::TlsError;
use crate::telemetry::metrics::{ProxyMetrics, ReloadOutcome};

/// The reload status of the TLS files of one listener or upstream.
pub(crate) struct ReloadStatus {
    metrics: Arc<ProxyMetrics>,
    /// The name of the upstream; `None` for a listener.
    upstream_name: Option<String>,
    /// The failure of the last reload, if any.
    failure: Option<ReloadFailure>,
}

/// An ongoing reload failure, which a gauge counts until this is dropped.
struct ReloadFailure {
    reason: String,
    metrics: Arc<ProxyMetrics>,
}

impl ReloadStatus {
    /// Creates the status for files that loaded successfully.
    pub(crate) fn new(metrics: &Arc<ProxyMetrics>, upstream: Option<String>) -> Self {
        Self {
            metrics: Arc::clone(metrics),
            upstream_name: upstream,
            failure: None,
        }
    }

    /// Records the result of a reload: whether the files had changed, or why they are unusable.
    pub(crate) fn record(&mut self, result: Result<bool, TlsError>) {
        let upstream = self.upstream_name.as_deref();
        let reason = match result {
            Ok(has_changed) => {
                self.failure = None;
                if has_changed {
                    weir_telemetry::log::info!(upstream, "certificates reloaded");
                    self.metrics.record_certificate_reload(ReloadOutcome::Changed);
                }
                return;
            }
            Err(error) => error.to_string(),
        };
        if self.failure.as_ref().is_some_and(|fault| fault.reason == reason) {
            return;
        }
        weir_telemetry::log::warn!(
            upstream,
            error = reason,
            "certificate reload failed; keeping the previous certificates"
        );
        self.failure = Some(ReloadFailure::new(reason, &self.metrics));
        self.metrics.record_certificate_reload(ReloadOutcome::Refused);
    }
}

impl ReloadFailure {
    fn new(reason: String, metrics: &Arc<ProxyMetrics>) -> Self {
        metrics.certificate_error_gauge().fetch_add(1, Relaxed);
        let metrics = Arc::clone(metrics);
        Self { reason, metrics }
    }
}

impl Drop for ReloadFailure {
    fn drop(&mut self) {
        self.metrics.certificate_error_gauge().fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_counted_once_and_reported_until_it_is_fixed_or_the_files_are_unused() {
        let metrics = Arc::new(ProxyMetrics::new(1));
        let mut listener = ReloadStatus::new(&metrics, None);
        let mut upstream = ReloadStatus::new(&metrics, Some("up".to_owned()));
        let fault = |reason: &str| Err(TlsError::Setup(reason.to_owned()));
        let seen = || {
            let reading = metrics.snapshot();
            (reading.certificates_refused, reading.certificate_reloads)
        };
        listener.record(fault("no key"));
        listener.record(fault("no key"));
        upstream.record(fault("no key"));
        assert_eq!(seen(), (2, [0, 2]));
        listener.record(fault("another"));
        assert_eq!(seen(), (2, [0, 3]));
        // The former file is back.
        listener.record(Ok(false));
        assert_eq!(seen(), (1, [0, 3]));
        drop(upstream);
        listener.record(Ok(true));
        assert_eq!(seen(), (0, [1, 3]));
    }
}
