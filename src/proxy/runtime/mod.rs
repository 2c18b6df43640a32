//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod background;
pub(crate) mod deferred;
pub(crate) mod executor;
pub(crate) mod memory_budget;
pub(crate) mod ticks;
