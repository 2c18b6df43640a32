//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod access_log;
pub(crate) mod log;
pub(crate) mod tracing;
