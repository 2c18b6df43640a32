//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod bounded_mode;
mod count_by;
mod denied;
mod hits;
pub(crate) mod json;
pub(crate) mod limit_kinds;
mod options;
mod overrides;
mod positions;
pub(crate) mod reachability;
pub(crate) mod rule;
mod scope;
pub(super) mod selectors;
pub(super) mod settings;
mod token_costs;
pub(super) mod windows;
