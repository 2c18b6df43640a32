//! Queries and changes the state of limits for the admin API.
//!
//! The sources:
//!
//! - `family`: a rule with its tiers.
//! - `counter_rows`: scans the counter table, and maps rows to rules and clients.
//! - `peer_state`: collects denials, names and requests in flight from the peers.
//! - `peer_counters`: collects small counts and callers' limits from the peers.
//! - `occupancy`: the usage of buckets, concurrency limits and queues.
//! - `replaced_records`: the bans and client limits under former keys that no longer apply.
//! - `actions`: the changes for a single client that each rule accepts.
//!
//! The endpoints:
//!
//! - `ranking`, `client_lookup`, `bans`: the most used limits, one client's limits, and the active bans.
//! - `history`: recent denials and peaks.
//! - `preview`, `client_overrides`, `reset`: the dry run of a change, and changes for single clients.
//! - `usage_report`, `usage_rows`: the pages of a usage report, and its rows.

mod actions;
pub(crate) mod bans;
pub(crate) mod client_lookup;
pub(crate) mod client_overrides;
pub(crate) mod counter_rows;
mod family;
pub(crate) mod history;
mod occupancy;
pub(crate) mod peer_counters;
pub(crate) mod peer_state;
pub(crate) mod preview;
pub(crate) mod ranking;
mod replaced_records;
pub(crate) mod reset;
pub(crate) mod usage_report;
pub(crate) mod usage_rows;
