//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod error;
pub(crate) mod key_path;
pub(crate) mod suggestions;
