//! Detects when immediate pushes for many clients cost more than they are worth (docs/internals/protocol.md, §4).

use std::time::Duration;

use weir_rules::KeyHash;

use crate::gossip::send::pacer::Pacer;

/// The average interval between urgent pushes below which a node counts as loaded: ten clients per second, after a burst of 16.
/// At lower rates, batching on the tick would save no datagrams.
const PUSH_INTERVAL: Duration = Duration::from_millis(100);
const PUSH_BURST: u32 = 16;
/// In a small cluster, a push takes few datagrams, and its main cost is to wake the gossip threads. That matters only from 500
/// clients per second. The burst covers the pushes of one tick, which a loaded node records together.
const SMALL_CLUSTER_SIZE_MAX: u64 = 5;
const SMALL_CLUSTER_PUSH_INTERVAL: Duration = Duration::from_millis(2);
const SMALL_CLUSTER_PUSH_BURST: u32 = 64;
/// A node counts as loaded for this long after the rate was exceeded.
const LOAD_COOLDOWN: Duration = Duration::from_secs(1);

/// Detects when so many clients cause urgent pushes that batching them is cheaper.
pub(crate) struct PushLoad {
    pacer: Pacer,
    small_cluster_pacer: Pacer,
    last_pushed_key: Option<KeyHash>,
    high_load_until: Duration,
}

impl PushLoad {
    pub(crate) fn new() -> Self {
        Self {
            pacer: Pacer::new(PUSH_INTERVAL, PUSH_BURST),
            small_cluster_pacer: Pacer::new(SMALL_CLUSTER_PUSH_INTERVAL, SMALL_CLUSTER_PUSH_BURST),
            last_pushed_key: None,
            high_load_until: Duration::ZERO,
        }
    }

    /// Records an urgent change for `client`. Consecutive changes for the same client count only once. A lone client therefore
    /// never triggers batching, and sees exact remaining counts at any request rate.
    pub(crate) fn record_urgent_push(&mut self, client: KeyHash, node_count: u64, now: Duration) {
        let pacer = if node_count <= SMALL_CLUSTER_SIZE_MAX {
            &mut self.small_cluster_pacer
        } else {
            &mut self.pacer
        };
        if self.last_pushed_key.replace(client) != Some(client) && !pacer.try_acquire(now) {
            self.high_load_until = now + LOAD_COOLDOWN;
        }
    }

    pub(crate) fn is_high(&self, now: Duration) -> bool {
        now < self.high_load_until
    }
}
