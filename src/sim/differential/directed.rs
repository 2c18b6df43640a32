//! Handwritten scenarios for special cases that seeds rarely reach. They are checked against the fault table too.

use std::time::Duration;

use weir_core::SyncMode;

use super::check::{AccuracyStats, check};
use super::model::{Limit, LimitType};
use super::run::{ReplyKind, simulate};
use super::scenario::{Arrival, MS, Rule, SECOND, Scenario, Situation};

const SITUATION_STARTS_AT: Duration = Duration::from_secs(7);

impl Scenario {
    /// Returns a scenario with three nodes that are 10 ms apart. The `affected` nodes have a fault that lasts five seconds.
    pub(super) fn three_nodes(situation: Situation, affected: &[usize], kind: LimitType, size: u64) -> Self {
        let period = 3_600 * SECOND;
        let limit = Limit { kind, size, period };
        Self {
            mode: SyncMode::Gossip,
            seed: 24,
            situation,
            situation_interval: SITUATION_STARTS_AT..SITUATION_STARTS_AT + 5 * SECOND,
            initial_node_count: 3,
            final_node_count: 3,
            round_trip: 10 * MS,
            affected_nodes: affected.to_vec(),
            rules: vec![Rule::new(limit)],
            limit_change: (limit, true),
            events: Vec::new(),
            change_interval: None,
            clock_error: Duration::ZERO,
            arrivals: Vec::new(),
        }
    }

    /// Sends as many requests as the limit allows.
    fn add_burst(&mut self, client: u64, node: usize, at: Duration) {
        let request = Arrival {
            at,
            node,
            client,
            hits: 1,
            duration: 20 * SECOND,
            response_cost: 1,
        };
        self.arrivals
            .extend((0..self.rules[0].limit.size).map(|_| request));
    }

    fn assert_guarantees(&self) {
        let violations = check(self, &simulate(self), &mut AccuracyStats::default());
        assert!(violations.is_empty(), "{violations:?}: {self}");
    }
}

#[test]
fn a_node_that_was_declared_dead_spends_no_grant_from_before_its_stall() {
    let mut scenario = Scenario::three_nodes(Situation::Stall, &[1], LimitType::Bucket(10), 40);
    scenario.add_burst(0, 1, SITUATION_STARTS_AT - 7 * MS);
    scenario.add_burst(0, 2, SITUATION_STARTS_AT + 4 * SECOND);
    scenario.add_burst(0, 2, SITUATION_STARTS_AT + 9 * SECOND);
    scenario.assert_guarantees();
}

#[test]
fn a_successor_knows_the_tokens_that_a_stalled_arbiter_has_just_spent() {
    let mut scenario = Scenario::three_nodes(Situation::Stall, &[0], LimitType::Bucket(10), 40);
    scenario.situation_interval.end = SITUATION_STARTS_AT + 2 * SECOND;
    for client in 0..4 {
        scenario.add_burst(client.into(), 0, SITUATION_STARTS_AT - (client + 1) * 5 * MS);
        // Keep only half of the burst, which can be admitted without recalling a lease.
        scenario.arrivals.truncate(scenario.arrivals.len() - 20);
        scenario.add_burst(client.into(), 1, SITUATION_STARTS_AT + SECOND);
    }
    scenario.assert_guarantees();
}

#[test]
fn a_throttled_arbiter_without_a_backlog_stops_delaying_other_nodes() {
    let mut scenario = Scenario::three_nodes(Situation::SlowCluster, &[0], LimitType::Fixed, 12);
    // With this seed, the throttled node is fast enough to empty its socket.
    scenario.seed = 0;
    for client in 0..20 {
        scenario.add_burst(client.into(), 2, SITUATION_STARTS_AT + client * 230 * MS);
        // Half of the burst needs the arbiter, but no recall.
        scenario.arrivals.truncate(scenario.arrivals.len() - 6);
    }
    for reply in simulate(&scenario).replies {
        assert_eq!(reply.kind, ReplyKind::Admitted);
        if reply.request.at > SITUATION_STARTS_AT + 2 * SECOND {
            assert!(
                reply.at <= reply.request.at + 3 * scenario.round_trip,
                "{reply:?}"
            );
        }
    }
}

#[test]
fn the_slots_of_two_slow_nodes_stay_taken() {
    for slow in [[0, 1], [0, 2]] {
        for (holder, other) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
            // These seeds vary the speed of the slow nodes.
            for seed in [0, 12, 24] {
                let mut scenario =
                    Scenario::three_nodes(Situation::SlowCluster, &slow, LimitType::Concurrency, 12);
                scenario.seed = seed;
                for client in 0..20 {
                    scenario.add_burst(client, holder, SITUATION_STARTS_AT - SECOND);
                }
                for client in 0..20 {
                    scenario.add_burst(client.into(), other, SITUATION_STARTS_AT + client * 230 * MS);
                }
                let replies = simulate(&scenario).replies;
                let admitted = replies.iter().filter(|reply| reply.kind == ReplyKind::Admitted);
                assert_eq!(
                    admitted.count(),
                    20 * 12,
                    "seed {seed}, held on {holder}: {scenario}"
                );
            }
        }
    }
}

#[test]
fn the_slots_of_a_crashed_node_cause_no_ban() {
    for (crashed, other) in [(0, 1), (0, 2), (2, 0), (2, 1)] {
        let mut scenario = Scenario::three_nodes(Situation::Crash, &[crashed], LimitType::Concurrency, 5);
        scenario.rules[0].ban_duration = Some(600 * SECOND);
        scenario.add_burst(0, crashed, SITUATION_STARTS_AT - SECOND);
        let first = scenario.arrivals[0];
        scenario.arrivals.extend((1..40).map(|step| Arrival {
            at: SITUATION_STARTS_AT + step * 150 * MS,
            node: other,
            duration: MS,
            ..first
        }));
        // Another client exceeds its limit after the fault, and must be banned.
        for second in [9, 10, 11, 30] {
            scenario.add_burst(1, other, SITUATION_STARTS_AT + second * SECOND);
        }
        scenario.assert_guarantees();
    }
}

#[test]
fn the_hits_that_a_client_inherits_in_a_full_table_cause_no_ban() {
    let mut scenario = Scenario::three_nodes(Situation::FullTable, &[0], LimitType::Fixed, 8);
    scenario.initial_node_count = 1;
    scenario.rules[0].ban_duration = Some(600 * SECOND);
    for client in 0..4_000 {
        scenario.add_burst(client.into(), 0, SITUATION_STARTS_AT + client * MS);
    }
    let replies = simulate(&scenario).replies;
    assert!(replies.iter().any(|reply| reply.kind == ReplyKind::Denied(0)));
    assert!(replies.iter().all(|reply| reply.kind != ReplyKind::Banned));
}

#[test]
fn a_slow_node_with_a_slot_of_an_abuser_does_not_stop_its_ban() {
    let mut scenario = Scenario::three_nodes(Situation::SlowNode, &[2], LimitType::Concurrency, 5);
    scenario.situation_interval.end = SITUATION_STARTS_AT + 20 * SECOND;
    scenario.rules[0].ban_duration = Some(600 * SECOND);
    scenario.add_burst(0, 2, SITUATION_STARTS_AT - SECOND);
    scenario.arrivals.truncate(2);
    for step in 0..30 {
        scenario.add_burst(
            0,
            step as usize % 2,
            SITUATION_STARTS_AT + 8 * SECOND + step * 100 * MS,
        );
    }
    scenario.assert_guarantees();
    assert_eq!(
        simulate(&scenario).replies.last().unwrap().kind,
        ReplyKind::Banned
    );
}
