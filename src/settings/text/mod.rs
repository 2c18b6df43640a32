//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod format;
pub(crate) mod scalars;
