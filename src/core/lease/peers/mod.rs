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

use self::peer_set::Peers;
use crate::table::Counters;
use weir_rules::Now;

/// The inputs that every type of lease borrows to handle one event.
pub(super) struct Context<'a> {
    pub(super) peers: &'a mut Peers,
    pub(super) counters: &'a Counters,
    pub(super) now: Now,
}

impl Peers {
    pub(super) fn context<'a>(&'a mut self, counters: &'a Counters, now: Now) -> Context<'a> {
        let peers = self;
        Context { peers, counters, now }
    }
}
