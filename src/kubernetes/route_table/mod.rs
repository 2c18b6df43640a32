//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod builder;
mod capacity;
mod host_precedence;
pub(crate) mod table;
