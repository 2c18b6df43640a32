//! The settings of replication.

use std::time::Duration;

use weir_rules::GossipSendThresholds;

/// The tuning parameters of replication.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplicationConfig {
    /// The interval at which nonurgent changes are pushed and digests are exchanged. In simulation, the default of 100 ms costs
    /// a fifth of a core for 10,000 changed keys. Urgent changes do not wait for it.
    pub tick: Duration,
    /// The maximum frame size in bytes, before encryption. The default of 1,140 gives encrypted datagrams of at most 1,200
    /// bytes, which cross any overlay network without IP fragmentation.
    pub frame_bytes_max: usize,
    /// The thresholds at which a change is pushed immediately or held back.
    pub significance: GossipSendThresholds,
    /// The minimum number of replicas assumed when the thresholds in `significance` are applied. It keeps the first node that
    /// starts in a cluster from behaving as if it were alone.
    pub min_replicas: u32,
    /// Rows from peers are accepted if their window starts at most this far in the future.
    pub max_clock_skew: Duration,
    /// How long rows are retained after their window ends, for late hits and frames. With the default of 10 s, nodes that
    /// reconnect within that time learn the final total. Bounded mode needs at least [`crate::bounded::row_retention`].
    pub grace: Duration,
    /// The minimum interval between urgent pushes once [`ReplicationConfig::bursts`] is used up. Rows that become urgent
    /// meanwhile share the next push. The default of 1 ms allows 1,000 pushes per second.
    pub coalesce: Duration,
    /// The number of urgent pushes allowed back to back after an idle period. With the default of 16, a client that sends
    /// requests to one node after another sees exact counts up to the limit.
    pub bursts: u32,
    /// The number of peers that receive pushes of nonurgent changes. The set is fixed, and the remaining peers get those
    /// changes through digests. Urgent changes go to all peers. With more peers than this number, the interval between urgent
    /// pushes grows in proportion.
    pub push_fanout: usize,
    /// The number of peers that are sent a digest on each tick.
    pub digest_fanout: usize,
    /// The maximum digest pages per tick; the next tick continues after them. Four pages cover about 150 logs.
    pub digest_pages: usize,
    /// The maximum repair frames per second, so that a joining node catches up without starving other peers.
    pub repair_frames_per_second: u32,
}

impl Default for ReplicationConfig {
    fn default() -> Self {
        Self {
            tick: Duration::from_millis(100),
            frame_bytes_max: 1_140,
            significance: GossipSendThresholds::default(),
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
