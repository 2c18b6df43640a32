//! Reloads the changed certificates, keys and CAs of TLS to upstreams.

use std::sync::Arc;

use crate::telemetry::metrics::ProxyMetrics;
use crate::transport::tls::{POLL_INTERVAL, ReloadStatus};
use crate::upstream::cluster::state::UpstreamState;

/// Follows the files of the upstream for as long as it is polled. What they hold is for connections that are made from then
/// on. What cannot be used changes nothing.
pub(crate) async fn run(state: Arc<UpstreamState>, metrics: Arc<ProxyMetrics>) {
    let mut reloads = ReloadStatus::new(&metrics, Some(state.config.name.clone()));
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let upstream = Arc::clone(&state);
        if let Ok(result) = tokio::task::spawn_blocking(move || upstream.load_tls()).await {
            reloads.record(result);
        }
    }
}
