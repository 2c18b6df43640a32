//! Waits for the peers' counts after a process pause.

use std::time::Duration;

use weir_core::decide::{Charge, Limiter};
use weir_telemetry::clock::wall_clock;

use super::announce::GossipWaker;

/// The longest wait for the peers' counts after a pause. Replication itself gives up sooner.
const RESYNC_WAIT_MAX: Duration = Duration::from_secs(4);

/// Waits for the counts that peers added while this process was paused. Waits only if the decision on `charges` depends on
/// those counts.
///
/// Call it before the decision whenever [`Limiter::is_in_touch`] returns false.
#[cold]
pub async fn resync_after_pause<'c>(
    limiter: &Limiter,
    wake: &GossipWaker,
    charges: impl IntoIterator<Item = &'c Charge>,
) {
    if !limiter.relies_on_peers(charges, wall_clock()) {
        return;
    }
    let resynced = async {
        while !limiter.is_in_touch(wall_clock()) {
            wake().await;
            tokio::task::yield_now().await;
        }
    };
    let _ = tokio::time::timeout(RESYNC_WAIT_MAX, resynced).await;
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use weir_core::gossip::{Replication, ReplicationConfig};
    use weir_core::replica::{Generation, ReplicaId};
    use weir_core::{GossipSendThresholds, Hits, KeyHash, Rule, SyncMode};

    use super::*;

    #[tokio::test]
    async fn after_a_pause_only_requests_that_rely_on_peers_wait() {
        let replica = |node: &str| ReplicaId {
            node: node.parse().unwrap(),
            generation: Generation(1),
        };
        let rules = [SyncMode::Local, SyncMode::Gossip, SyncMode::Bounded].map(|mode| Rule {
            mode: Some(mode),
            ..Rule::new(mode.to_string(), ["5/year".parse().unwrap()])
        });
        let limiter = Limiter::new(
            rules.into(),
            SyncMode::Gossip,
            GossipSendThresholds::default(),
            64,
        );
        let counters = Arc::clone(limiter.counters());
        let mut core = Replication::new(replica("a"), counters, ReplicationConfig::default(), 1);
        let past = weir_core::Now {
            monotonic: Duration::ZERO,
            wall: wall_clock().minus(Duration::from_secs(60)),
        };
        let peer = (replica("b"), "127.0.0.1:1".parse().unwrap());
        core.handle_membership(&[peer], past);
        core.handle_turn(true, past);
        assert!(!limiter.is_in_touch(wall_clock()));
        // When woken, replication finds that the peer is gone.
        let core = Arc::new(Mutex::new(core));
        let asked = Arc::new(Mutex::new(0));
        let wake: GossipWaker = {
            let (core, asked) = (Arc::clone(&core), Arc::clone(&asked));
            Arc::new(move || {
                *asked.lock().unwrap() += 1;
                let mut core = core.lock().unwrap();
                core.handle_membership(&[], past);
                core.handle_turn(true, past);
                Box::pin(std::future::ready(()))
            })
        };
        let charge = |rule| Charge {
            rule,
            key: KeyHash(7),
            hits: Hits::ONE,
        };
        resync_after_pause(&limiter, &wake, &[charge(0), charge(2)]).await;
        assert_eq!(*asked.lock().unwrap(), 0);
        resync_after_pause(&limiter, &wake, &[charge(0), charge(1)]).await;
        assert_eq!(*asked.lock().unwrap(), 1);
        assert!(limiter.is_in_touch(wall_clock()));
    }
}
