//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod advertise;
mod dns;
mod scheduler;
pub(crate) mod task;
