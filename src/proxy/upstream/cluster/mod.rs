//! TODO: the job of this folder, and its modules in reading order.

mod consecutive_failures;
pub(super) mod endpoint;
pub(super) mod endpoint_set;
mod health;
pub(crate) mod manager;
mod outlier_detection;
pub(super) mod retry_budget;
pub(super) mod snapshot;
pub(crate) mod state;
pub(crate) mod stats;
pub(super) mod target;
