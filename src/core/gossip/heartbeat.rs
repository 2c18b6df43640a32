//! The heartbeat of the gossip thread, which requests check to detect that this node has stalled.
//!
//! During a stall, peers keep counting and write off this node's leases. A request that finds no recent heartbeat therefore
//! waits until the gossip thread has caught up. For all other requests, the check costs one load and one comparison.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::time::Duration;

use weir_rules::UnixMillis;

/// A heartbeat is valid for this long: less than the time after which a peer writes off this node's leases.
pub(crate) const STALL_THRESHOLD: Duration = Duration::from_millis(180);

/// The longest time between two iterations of the gossip thread: just above the default tick.
pub(crate) const BEAT_INTERVAL: Duration = Duration::from_millis(110);

/// The heartbeat of the gossip thread, which requests check to detect a stall of their node.
#[derive(Debug)]
pub struct Heartbeat {
    valid_until: AtomicU64,
    resumed_at: AtomicU64,
}

/// The default heartbeat never expires, so requests do not wait if there is no gossip thread.
impl Default for Heartbeat {
    fn default() -> Self {
        Self {
            valid_until: AtomicU64::new(u64::MAX),
            resumed_at: AtomicU64::new(0),
        }
    }
}

impl Heartbeat {
    /// Returns whether the heartbeat is valid at `now`, so that requests may be decided by the known counts and leases.
    #[inline]
    #[must_use]
    pub fn is_good(&self, now: UnixMillis) -> bool {
        // A beat in the future shows that the clock was set back, which can hide a stall.
        let valid_until = self.valid_until.load(Acquire);
        valid_until == u64::MAX
            || u128::from(valid_until.wrapping_sub(now.0)) <= 2 * STALL_THRESHOLD.as_millis()
    }

    /// Returns the end of the last stall.
    pub(crate) fn resumed_at(&self) -> UnixMillis {
        UnixMillis(self.resumed_at.load(Relaxed))
    }

    /// Renews the heartbeat: the counts and leases are current at `now`.
    pub(crate) fn beat(&self, now: UnixMillis) {
        if !self.is_good(now) {
            self.resumed_at.store(now.0, Relaxed);
        }
        self.valid_until.store(now.plus(STALL_THRESHOLD).0, Release);
    }

    /// Keeps the heartbeat valid until the next beat, because this node has no peers.
    pub(crate) fn suspend_expiry(&self) {
        self.valid_until.store(u64::MAX, Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heartbeat_expires_unless_the_node_has_no_peers() {
        let pulse = Heartbeat::default();
        let at = |ms: u64| UnixMillis(1_000_000 + ms);
        assert!(pulse.is_good(at(0)));
        pulse.beat(at(0));
        assert_eq!([0, 180, 181].map(|ms| pulse.is_good(at(ms))), [true, true, false]);
        pulse.beat(at(400));
        pulse.beat(at(500));
        assert_eq!(pulse.resumed_at(), at(400));
        assert_eq!([319, 320].map(|ms| pulse.is_good(at(ms))), [false, true]);
        pulse.suspend_expiry();
        assert!(pulse.is_good(at(900)));
    }
}
