//! TODO: the job of this folder, and its modules in reading order.

mod entries;
pub(super) mod held;
mod progress;
pub(crate) mod version_log;
