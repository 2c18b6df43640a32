//! The node's side of the admin API, whose routes and views are in `weir-admin`.
//!
//! - `node`: implements [`weir_admin::Node`], including readiness. Start here.
//! - `limits`: shows rules, and changes their limits.
//! - `clients`, `client_names`: commands about single clients, and the keys behind their names.
//! - `former_keys`: the records that an earlier release stored under other keys.
//! - `name_coverage`: the requests that a name stands for.
//! - `roster`: the members and shares of bounded mode.
//! - `usage_reports`: the completeness of usage reports.
//! - `snapshots`: periodic snapshots, and those that confirm a change.
//! - `metrics`, `limit_metrics`, `occupancy_metrics`: the readings of a scrape.

mod client_names;
mod clients;
mod former_keys;
pub(crate) mod limit_metrics;
mod limits;
mod metrics;
mod name_coverage;
pub(crate) mod node;
pub(crate) mod occupancy_metrics;
mod roster;
pub(crate) mod snapshots;
mod usage_reports;

/// Returns the response to a command that the gossip thread could not run.
fn gossip_unavailable_error(error: impl std::fmt::Display) -> weir_admin::AdminError {
    weir_admin::AdminError::Unavailable(error.to_string())
}
