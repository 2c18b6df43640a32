//! TODO: the job of this folder, and its modules in reading order.

mod client_names;
mod clients;
pub(crate) mod limit_metrics;
mod limits;
mod metrics;
pub(crate) mod node;
pub(crate) mod occupancy_metrics;
mod roster;
pub(crate) mod snapshots;
mod usage_reports;
