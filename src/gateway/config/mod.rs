//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod addresses;
pub(crate) mod file_watch;
pub(crate) mod reload_stats;
pub(crate) mod source;
