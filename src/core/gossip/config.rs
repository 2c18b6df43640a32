//! The settings of replication.

use std::time::Duration;

use weir_rules::SendThresholds;

/// What an operator may tune. Every default says why.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplicationConfig {
    /// How often whatever is dirty but not due is pushed, and digests are exchanged. 100 ms: simulated at
    /// a fifth of a core for 10,000 changed keys; what matters does not wait for it.
    pub tick: Duration,
    /// Largest frame in bytes, before sealing. 1,140 leaves room for the seal in 1,200, which passes every
    /// overlay network without IP fragments.
    pub frame_bytes_max: usize,
    /// When a change is due, and when it is held back.
    pub significance: SendThresholds,
    /// The divisor of significance is at least this, so that the first of many nodes to start does not
    /// take itself for the only one.
    pub min_replicas: u32,
    /// Windows that start this far in the future are still believed.
    pub max_clock_skew: Duration,
    /// How long rows outlive their window: late hits and late frames still find them. 10 s: nodes that were cut apart, and
    /// meet again within that time, know what the window came to. For bounded mode at least [`crate::bounded::grace`].
    pub grace: Duration,
    /// Least time between two bursts of due rows, once [`ReplicationConfig::bursts`] are spent: what
    /// falls due meanwhile shares the next one. 1 ms: at most a thousand bursts a second.
    pub coalesce: Duration,
    /// Bursts that may leave at once after a quiet time. 16 lets a client that asks one node after the
    /// other see exact counts up to the limit.
    pub bursts: u32,
    /// Above this many peers what is not due goes to so many of them, always the same, and digests carry the
    /// rest; what is due goes to all, in bursts so much further apart as there are more peers.
    pub push_fanout: usize,
    /// Peers that are sent a digest each tick.
    pub digest_fanout: usize,
    /// Most pages of such a digest; the next tick goes on where it stopped. Four speak of some 150 logs.
    pub digest_pages: usize,
    /// Most repair frames a second: feeds a joiner without starving the others.
    pub repair_frames_per_second: u32,
}

impl Default for ReplicationConfig {
    fn default() -> Self {
        Self {
            tick: Duration::from_millis(100),
            frame_bytes_max: 1_140,
            significance: SendThresholds::default(),
            min_replicas: 1,
            max_clock_skew: Duration::from_secs(10),
            grace: Duration::from_secs(10),
            coalesce: Duration::from_millis(1),
            bursts: 16,
            push_fanout: 32,
            digest_fanout: 3,
            digest_pages: 4,
            repair_frames_per_second: 4_000,
        }
    }
}
