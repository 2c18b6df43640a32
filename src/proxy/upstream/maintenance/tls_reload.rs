//! Reloads the certificates, keys and CAs for upstream TLS when their files change.

use std::sync::Arc;

use crate::telemetry::metrics::ProxyMetrics;
use crate::transport::tls::{POLL_INTERVAL, ReloadStatus};
use crate::upstream::cluster::state::UpstreamState;

/// Polls the upstream's TLS files until the future is dropped. Changes apply to new connections; invalid files leave the
/// previous settings in place.
pub(crate) async fn poll_tls_files(state: Arc<UpstreamState>, metrics: Arc<ProxyMetrics>) {
    let mut reloads = ReloadStatus::new(&metrics, Some(state.config.name.clone()));
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let upstream = Arc::clone(&state);
        if let Ok(result) = tokio::task::spawn_blocking(move || upstream.load_tls()).await {
            reloads.record(result);
        }
    }
}
