//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod attempt;
mod debug_events;
pub(crate) mod mirror_permit;
mod replay;
pub(crate) mod retry;
