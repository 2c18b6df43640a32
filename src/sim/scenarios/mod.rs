//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod bounded;
pub(crate) mod gossip;
pub(crate) mod resets;
