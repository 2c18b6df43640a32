//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod bounded;
pub(crate) mod cluster;
pub(crate) mod sync;
