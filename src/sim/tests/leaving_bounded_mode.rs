//! A window that began in bounded mode keeps each client's balance in gossip mode, although its rows include granted tokens.

use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use weir_core::SyncMode;
use weir_core::decide::{DenialReason, WaitLimits};

use super::pools::{Cluster, KEY, MS, SECOND, build_charge, build_rule};
use crate::cluster::fault::Fault;
use crate::cluster::node::DEFAULT_WALL_CLOCK_ORIGIN;
use crate::requests::request::Request;
use crate::world::config::{BoundedWorldConfig, WorldConfig};
use crate::world::state::World;

const LIMIT: u64 = 60;

/// Returns a bounded cluster whose last node has admitted `used` requests, with the tokens of its peers if necessary.
fn cluster_with_usage(nodes: usize, used: u64) -> Cluster {
    let config = WorldConfig {
        starts_at: DEFAULT_WALL_CLOCK_ORIGIN.plus(3_597 * SECOND),
        bounded: Some(BoundedWorldConfig::default()),
        judge: false,
        ..WorldConfig::quiet(nodes, vec![build_rule(&["60/hour"])], SyncMode::Bounded)
    };
    let mut world = World::new(config, used);
    world.set_confirmation_patience(WaitLimits::CAP);
    let rng = SmallRng::seed_from_u64(used);
    let mut cluster = Cluster { world, rng };
    cluster.run_for(6 * SECOND);
    for _ in 0..used {
        let request = Request::with_one_charge(build_charge(1), SECOND);
        cluster.world.arrive(nodes - 1, request).unwrap();
        cluster.run_for(20 * MS);
    }
    assert_eq!(cluster.admitted_count(), used);
    cluster
}

impl Cluster {
    /// Does what `weir mode gossip --now` does.
    fn give_up_guarantee(&mut self) {
        self.inject(&Fault::Switch {
            mode: SyncMode::Gossip,
        });
        self.run_for(SECOND);
        let now = self.wall_time();
        self.world.limit_checker.give_up_guarantee();
        for node in &self.world.nodes {
            node.limiter.suspend_guarantee_before(now);
        }
        self.run_for(SECOND);
    }

    fn send_large_burst(&mut self) -> u64 {
        let admitted = self.send_burst(400, 1, Duration::ZERO);
        self.run_for(SECOND);
        admitted
    }
}

#[test]
fn after_an_immediate_switch_a_burst_gets_exactly_the_rest_of_the_limit() {
    for nodes in [2, 3, 5, 10] {
        for used in [0, 5, 25, 36, 50, 59, 60] {
            let mut cluster = cluster_with_usage(nodes, used);
            cluster.give_up_guarantee();
            assert_eq!(
                cluster.send_large_burst(),
                LIMIT - used,
                "{used} on {nodes} nodes"
            );
        }
    }
}

#[test]
fn after_an_immediate_switch_each_node_counts_down_the_rest_of_the_limit() {
    for node in 0..3 {
        let mut cluster = cluster_with_usage(3, 36);
        cluster.world.waits.decision_log = Some(Vec::new());
        cluster.give_up_guarantee();
        for remaining in (0..LIMIT - 36).rev() {
            let decision = cluster.send_and_await_decision(node);
            assert_eq!(decision.windows[0].remaining, remaining, "on node {node}");
            cluster.run_for(10 * MS);
        }
        assert_eq!(cluster.admitted_count(), LIMIT);
    }
}

#[test]
fn after_an_immediate_switch_changed_limits_and_resets_apply() {
    let mut cluster = cluster_with_usage(3, 36);
    cluster.give_up_guarantee();
    for (limit, rest) in [("40/hour", 4), ("100/hour", 60)] {
        cluster.set_limits(&[limit]);
        cluster.run_for(SECOND);
        assert_eq!(cluster.send_large_burst(), rest, "{limit}");
    }
    let now = cluster.wall_time();
    cluster.world.nodes[1].limiter.reset(0, KEY, now).unwrap();
    cluster.run_for(SECOND);
    assert_eq!(cluster.send_large_burst(), 100);
}

#[test]
fn nodes_that_restart_in_gossip_mode_charge_no_granted_token() {
    for (nodes, used) in [(3, 36), (3, 59), (5, 25)] {
        let mut cluster = cluster_with_usage(nodes, used);
        cluster.world.config.rules[0].mode = Some(SyncMode::Gossip);
        for node in 0..nodes {
            cluster.inject(&Fault::Leave { node });
            cluster.run_for(4 * SECOND);
            cluster.inject(&Fault::Restore { node });
            cluster.run_for(4 * SECOND);
        }
        assert_eq!(
            cluster.send_large_burst(),
            LIMIT - used,
            "{used} on {nodes} nodes"
        );
    }
}

#[test]
fn a_restarted_node_without_a_share_bans_a_client_that_has_used_its_limit() {
    let limits = ["60/hour", "ban 600s after 5/hour"];
    let mut cluster = cluster_with_usage(3, LIMIT);
    cluster.world.waits.decision_log = Some(Vec::new());
    cluster.world.config.rules = vec![build_rule(&limits)];
    cluster.set_limits(&limits);
    for fault in [Fault::Leave { node: 2 }, Fault::Restart { node: 2 }] {
        cluster.inject(&fault);
        cluster.run_for(4 * SECOND);
    }
    let reasons = [(); 6].map(|()| cluster.send_and_await_decision(2).reason);
    assert_eq!(reasons[..5], [DenialReason::Limit; 5]);
    assert_eq!(reasons[5], DenialReason::DenyList);
}
