//! Nodes start, stop and restart without losing requests or counts.
//!
//! - `starts`: starts that are paused, lose datagrams, or end early.
//! - `shutdown`: graceful shutdown.
//! - `rolling_update`: counts and readiness during an update.
//! - `restarts`: repeated restarts under load.
//! - `snapshot`: counters on disk.
//! - `released_snapshot`: the snapshots of released versions.
//! - `jwks_outage`: a rollout while the token issuer is down.

mod jwks_outage;
mod released_snapshot;
mod restarts;
mod rolling_update;
pub(crate) mod shutdown;
mod snapshot;
mod starts;
