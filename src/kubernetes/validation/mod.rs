//! Validates the generated configuration, so that an invalid object affects only itself.
//!
//! - `dry_run`: validates routes and rules before they are combined.
//! - `salvage`: keeps the valid parts of a rate limit rule.
//! - `enforcement`: recognizes settings that reject no request.
//! - `rule_names`: makes the names of rate limit rules unique.
//! - `repair`: confines each remaining error to one element.

pub(crate) mod dry_run;
mod enforcement;
pub(crate) mod repair;
pub(crate) mod rule_names;
mod salvage;

pub(crate) use dry_run::error_message;
pub(crate) use enforcement::{covers_all_ip_addresses, is_enforcing, restricts_client_ips};
pub(crate) use repair::{RejectedConfigEntry, closed_route, placeholder_route};
