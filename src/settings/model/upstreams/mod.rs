//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod load_balancing;
pub(crate) mod upstream;
