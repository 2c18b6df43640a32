//! TODO: the job of this folder, and its modules in reading order.

mod positions;
pub(super) mod windows;
pub(super) mod selectors;
mod token_costs;
pub(crate) mod json;
mod scope;
pub(crate) mod reachability;
mod overrides;
mod options;
pub(crate) mod limit_kinds;
mod hits;
mod denied;
mod count_by;
pub(crate) mod bounded_mode;
pub(crate) mod rule;
pub(super) mod settings;

