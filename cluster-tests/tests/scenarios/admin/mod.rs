//! The admin API and the commands that use it.
//!
//! - `status`: `weir status`.
//! - `sync_mode`: switching the sync mode.
//! - `runtime_limits`: changing and resetting limits.
//! - `client_commands`: the commands about single clients.
//! - `command_claims`: their claims against generated traffic.
//! - `scaling_claims`: the same while the cluster is scaled, with shadow rules and names with spaces.
//! - `rankings`: the most used limits and the denials, after restarts and without a gossip key.
//! - `usage_reports`: usage reports.
//! - `usage_reports_generated`: usage reports under generated schedules.
//! - `usage_reports_finished`: the report of a finished period under generated later events.
//! - `several_readings`: the bills and counts of requests that select several plans or keys.
//! - `former_keys`: bans and client limits under the keys of an earlier release.
//! - `redaction`: no secrets in any output.

mod client_commands;
mod command_claims;
mod former_keys;
mod rankings;
mod redaction;
mod runtime_limits;
mod scaling_claims;
mod several_readings;
mod status;
mod sync_mode;
mod usage_reports;
mod usage_reports_finished;
mod usage_reports_generated;
