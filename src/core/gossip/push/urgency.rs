//! Decides when the unsent hits of a row are pushed to peers (docs/internals/protocol.md, §4). Does no I/O.
//!
//! Request threads use the result to decide whether to wake the gossip thread. The gossip thread uses the result to queue the
//! row.

use weir_rules::GossipSendThresholds;

/// The requests that a client can send one after another while nodes learn that it is near its limit, and send their usage.
const REQUESTS_PER_NOTICE: u64 = 2;

/// Returns whether a client is so near its `limit` that nodes tell each other of its usage at once. That is the case if at most half
/// is known to remain, or little more than the `unknown` amount, which the nodes may have admitted without telling.
#[inline]
pub(crate) fn is_near_limit(remaining: u64, limit: u64, unknown: u64) -> bool {
    remaining <= limit / 2 || unknown > 0 && remaining <= unknown.saturating_add(REQUESTS_PER_NOTICE)
}

/// How soon a changed row is pushed to peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PushUrgency {
    /// Pushed immediately.
    Now,
    /// Pushed immediately, unless the node is loaded and a lease or tokens cover the hits.
    Batchable,
    /// Pushed on the next tick.
    NextTick,
    /// Not pushed until the count becomes significant.
    WhenSignificant,
}

/// A row with hits that peers do not know of.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowChange {
    pub(crate) unsent_hits: u64,
    /// The count of this node; `None` for refunds, which are never held back.
    pub(crate) local_count: Option<u64>,
    /// All hits that count against the limit, including the unsent ones.
    pub(crate) used_hits: u64,
    pub(crate) limit: u64,
    pub(crate) replica_count: u32,
    pub(crate) is_bounded: bool,
}

impl RowChange {
    /// Creates the change for `unsent` refunded hits. `used` is the number of hits that count after the refunds. Peers still
    /// count the refunded hits, so they are added to `used`.
    pub(crate) fn from_refunds(unsent: u64, used: u64, limit: u64, replicas: u32) -> Self {
        Self {
            unsent_hits: unsent,
            local_count: None,
            used_hits: used.saturating_add(unsent).min(limit),
            limit,
            replica_count: replicas,
            is_bounded: false,
        }
    }

    /// Returns the unsent hits of all replicas, if each has as many as this one. Under a limit below the node count, the arbiter
    /// knows of every hit.
    fn unknown_hits(self) -> u64 {
        let replicas = u64::from(self.replica_count);
        if self.limit < replicas && !self.is_bounded {
            return 0;
        }
        self.unsent_hits.saturating_mul(replicas)
    }

    #[inline]
    pub(crate) fn urgency(self, significance: GossipSendThresholds) -> PushUrgency {
        let (unsent, used, limit) = (self.unsent_hits, self.used_hits, self.limit);
        let (own, replicas) = (self.local_count, self.replica_count);
        let remaining = limit.saturating_sub(used);
        // Some rules also count denied hits. Such hits are not urgent if peers already deny the key.
        let is_denied = used.saturating_sub(unsent) >= limit;
        if own.is_some_and(|own| significance.is_held_back(own, used, limit, replicas)) {
            PushUrgency::WhenSignificant
        } else if is_denied || !significance.is_due(unsent, remaining, replicas) {
            PushUrgency::NextTick
        } else if own.is_some() && !is_near_limit(remaining, limit, self.unknown_hits()) {
            PushUrgency::Batchable
        } else {
            PushUrgency::Now
        }
    }
}
