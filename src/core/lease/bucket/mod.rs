//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod balance;
pub(crate) mod shape;
