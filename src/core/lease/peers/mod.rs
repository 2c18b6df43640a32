//! The nodes that take part in leases.
//!
//! - `link`: the probes of one peer.
//! - `arbiters`: the choice of each key's arbiter.
//! - `peer_set`: all links, the current arbiters, and the queued frames.
//! - `stall`, `heartbeat`: stall detection on the gossip thread and on request threads.
//! - `handover`: the reaction to stalls and to changes of arbiters.

pub(super) mod arbiters;
mod handover;
pub(crate) mod heartbeat;
pub(super) mod link;
pub(super) mod peer_set;
pub(crate) mod stall;
