//! Reloads the changed certificates, keys and CAs of TLS to upstreams.

use std::sync::Arc;

use crate::telemetry::metrics::ProxyMetrics;
use crate::transport::tls::{POLL_INTERVAL, Renewal};
use crate::upstream::cluster::state::UpstreamState;

/// Follows the files of the upstream for as long as it is polled. What they hold is for connections that are made from then
/// on. What cannot be used changes nothing.
pub(crate) async fn follow(state: Arc<UpstreamState>, metrics: Arc<ProxyMetrics>) {
    let mut renewal = Renewal::new(&metrics, Some(state.config.name.clone()));
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let reading = Arc::clone(&state);
        if let Ok(secured) = tokio::task::spawn_blocking(move || reading.secure()).await {
            renewal.note(secured);
        }
    }
}
