//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod body;
pub(super) mod build;
pub(super) mod reply;
mod usage_drain;
