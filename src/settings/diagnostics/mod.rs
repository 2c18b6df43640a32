//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod suggestions;
pub(crate) mod key_path;
pub(crate) mod error;

