//! The waits of a node that receives nothing. The simulator tests the starts in which data arrives.

use std::sync::Arc;

use weir_rules::{GossipSendThresholds, SyncMode, UnixMillis};

use super::*;
use crate::decide::Limiter;
use crate::gossip::ReplicationConfig;
use crate::replica::Generation;

const GRACE: Duration = Duration::from_secs(3);
const STEP: Duration = Duration::from_millis(100);

fn replica(name: &str) -> ReplicaId {
    ReplicaId {
        node: name.parse().unwrap(),
        generation: Generation(1),
    }
}

struct StartingNode {
    readiness: Readiness,
    replication: Replication,
    clients: ClientSync,
    elapsed: Duration,
}

impl StartingNode {
    fn new() -> Self {
        let limiter = Limiter::new(
            Vec::new(),
            SyncMode::Gossip,
            GossipSendThresholds::default(),
            1_024,
        );
        let counters = Arc::clone(limiter.counters());
        Self {
            readiness: Readiness::new(GRACE),
            replication: Replication::new(replica("a"), counters, ReplicationConfig::default(), 1),
            clients: ClientSync::new(&replica("a"), Arc::new(limiter), 1_000),
            elapsed: Duration::ZERO,
        }
    }

    fn now(&self) -> Now {
        Now {
            monotonic: self.elapsed,
            wall: UnixMillis(0).plus(self.elapsed),
        }
    }

    fn set_peers(&mut self, names: &[&str]) {
        let peers = names
            .iter()
            .map(|name| (replica(name), ([127, 0, 0, 1], 1).into()));
        let view = ClusterView {
            peers: peers.collect(),
            ..ClusterView::default()
        };
        self.replication.handle_membership(&view.peers, self.now());
        self.readiness.handle_cluster_view(&view, self.now());
    }

    /// Runs one iteration after `gap`, and returns whether the node is ready.
    fn iterate(&mut self, gap: Duration) -> bool {
        self.elapsed += gap;
        let now = self.now();
        self.readiness.update(&mut self.replication, &self.clients, now);
        self.readiness.is_ready()
    }

    fn assert_unready_for(&mut self, time: Duration) {
        for _ in 0..time.as_millis() / STEP.as_millis() {
            assert!(!self.iterate(STEP), "ready at {:?}", self.elapsed);
        }
    }

    fn assert_ready_after(&mut self, time: Duration) {
        self.assert_unready_for(time - STEP);
        assert!(self.iterate(STEP));
    }
}

#[test]
fn a_node_without_seeds_is_ready_at_once_and_one_with_seeds_waits_out_its_grace() {
    let mut node = StartingNode::new();
    node.readiness.set_alone(true);
    assert!(node.iterate(Duration::ZERO));
    StartingNode::new().assert_ready_after(GRACE);
}

#[test]
fn a_node_that_dns_does_not_list_yet_waits_longer_but_not_for_ever() {
    let mut node = StartingNode::new();
    node.readiness.set_missing_from_dns(true, node.now());
    node.assert_ready_after(4 * GRACE);
}

#[test]
fn a_node_that_dns_lists_late_has_the_whole_grace_to_meet_its_peers() {
    let mut node = StartingNode::new();
    node.readiness.set_missing_from_dns(true, node.now());
    node.assert_unready_for(2 * GRACE);
    node.readiness.set_missing_from_dns(false, node.now());
    node.assert_unready_for(GRACE / 2);
    node.readiness.set_missing_from_dns(false, node.now());
    node.assert_ready_after(GRACE / 2);
}

#[test]
fn a_node_whose_only_peer_vanished_waits_for_another_one_no_longer_than_for_the_first() {
    let mut node = StartingNode::new();
    node.readiness.set_alone(true);
    node.set_peers(&["b"]);
    node.assert_unready_for(GRACE / 2);
    node.set_peers(&[]);
    // The node has had a peer, so the DNS answer that lists only this node is outdated.
    node.assert_ready_after(GRACE / 2);
}

#[test]
fn a_pause_does_not_use_up_the_grace_and_a_throttled_node_still_reaches_its_end() {
    let mut node = StartingNode::new();
    let iterations = (1..100).find(|_| node.iterate(2 * GRACE));
    assert_eq!(
        iterations,
        Some(GRACE.as_millis().div_ceil(STALL_THRESHOLD.as_millis()))
    );
}

#[test]
fn a_node_that_loses_its_peers_in_a_pause_has_the_whole_grace_to_find_them_again() {
    let mut node = StartingNode::new();
    node.set_peers(&["b"]);
    node.assert_unready_for(2 * GRACE);
    assert!(!node.iterate(2 * GRACE));
    node.set_peers(&[]);
    node.assert_ready_after(GRACE);
}
