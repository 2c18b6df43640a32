//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod dry_run;
pub(crate) mod enforcement;
pub(crate) mod repair;
pub(crate) mod rule_names;
mod salvage;
