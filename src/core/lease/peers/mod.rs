//! The nodes that take part in leases.
//!
//! - `link`: the probes of one peer.
//! - `arbiters`: the choice of each key's arbiter.
//! - `cluster`: the nodes as an arbiter sees them.
//! - `peer_set`: all links, the current arbiters, and the queued frames.
//! - `stall`, `heartbeat`: stall detection on the gossip thread and on request threads.

pub(super) mod arbiters;
pub(super) mod cluster;
pub(crate) mod heartbeat;
pub(super) mod link;
pub(super) mod peer_set;
pub(crate) mod stall;
