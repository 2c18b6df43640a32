//! Version logs, which order the row changes of each replica.
//!
//! - `version_log`, `entries`: one log, and its storage.
//! - `progress`: the received ranges of one log.
//! - `replica_logs`: the logs of all replicas, and their gaps.

mod entries;
mod progress;
pub(super) mod replica_logs;
pub(crate) mod version_log;
