//! The source of a node's configuration, and its state while the node runs.
//!
//! - `source`: the function that loads it.
//! - `file_watch`: detects changes of its files.
//! - `addresses`: the bound addresses, which replace the configured ones.
//! - `reload_stats`: the outcomes of reloads.
//! - `rule_log`: logs the effect of a reload on rules.

pub(crate) mod addresses;
pub(crate) mod file_watch;
pub(crate) mod reload_stats;
pub(crate) mod rule_log;
pub(crate) mod source;
