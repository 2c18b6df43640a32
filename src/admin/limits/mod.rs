//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod bans;
pub(crate) mod client_lookup;
pub(crate) mod client_overrides;
pub(crate) mod counter_rows;
mod family;
mod occupancy;
pub(crate) mod peer_state;
pub(crate) mod preview;
pub(crate) mod ranking;
pub(crate) mod usage_report;
pub(crate) mod usage_rows;
