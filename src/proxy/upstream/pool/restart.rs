//! Notices when the server of an ejected endpoint has restarted, by connecting to it. Sends no request.
//!
//! If the ejection outlasted a restart, a rolling restart would stop the next server while that one has all the requests.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::connect::connect_socket;
use crate::upstream::cluster::persistent::PersistentState;
use crate::upstream::cluster::server::Server;
use crate::upstream::error::UpstreamError;

/// The shortest pause between two attempts. It is short compared with the start of a server.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The pause grows to this fraction of the time since the ejection, which allows about 90 attempts in 30 s.
const PAUSE_DIVISOR: u32 = 20;

/// Connects to `server` until an attempt succeeds or its current ejection ends. If the upstream has health checks, only they
/// can tell that the server is back.
pub(super) async fn watch_for_restart(upstream: Arc<PersistentState>, server: Arc<Server>) {
    let started_at = Instant::now();
    let Some(ends_at) = server.ejection_end() else {
        return;
    };
    loop {
        tokio::time::sleep(PAUSE_MIN.max(started_at.elapsed() / PAUSE_DIVISOR)).await;
        let Some(state) = upstream.active() else { return };
        let Some(endpoint) = state.endpoint_of(&server) else {
            return;
        };
        if Instant::now() >= ends_at || server.ejection_end() != Some(ends_at) {
            return;
        }
        let connecting = connect_socket(&state.config.targets[endpoint.target_index], endpoint.address);
        let is_up = match tokio::time::timeout(state.config.connect_timeout, connecting).await {
            Ok(Err(UpstreamError::LocalResourcesExhausted(_))) => continue,
            outcome => matches!(outcome, Ok(Ok(_))),
        };
        let has_health_checks = state.config.health.is_some();
        if !(is_up && has_health_checks) {
            state.record_probe(&endpoint, is_up, Instant::now());
        }
        if is_up || has_health_checks {
            return;
        }
    }
}
