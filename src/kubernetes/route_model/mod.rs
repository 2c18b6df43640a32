//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod filters;
pub(crate) mod matches;
pub(crate) mod route;
pub(crate) mod rule;
