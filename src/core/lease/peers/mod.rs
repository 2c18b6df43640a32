//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod arbiters;
mod handover;
pub(crate) mod heartbeat;
pub(super) mod link;
pub(super) mod peer_set;
pub(crate) mod stall;
