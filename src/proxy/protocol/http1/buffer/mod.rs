//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod read;
pub(crate) mod spare;
pub(crate) mod write;
