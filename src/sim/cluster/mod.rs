//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod bounded_node;
pub(crate) mod fault;
pub(crate) mod flood;
pub(crate) mod network;
pub(crate) mod node;
