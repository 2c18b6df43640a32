//! The level of a token bucket through resets, debts, restarts, clock steps and changes of its arbiter.

use std::time::Duration;

use weir_core::KeyHash;
use weir_core::decide::{Charge, Outcome};

use super::pools::{Cluster, KEY, MS, SECOND, build_charge, build_rule};
use crate::cluster::fault::Fault;
use crate::requests::request::Request;

const ZERO_DURATION: Duration = Duration::ZERO;
/// `w:t`, the only rows that 0.5.0 writes for a bucket.
const LEVEL_ROW_PREFIX: &str = "773a74";

impl Cluster {
    fn send_requests(&mut self, node: usize, requests: usize) {
        (0..requests).for_each(|_| self.send_request(node, 1, ZERO_DURATION));
    }

    /// Restarts each node from its snapshot with another `limit`.
    fn restart_with(&mut self, limit: &str) {
        self.world.config.rules = vec![build_rule(&[limit])];
        for node in self.world.alive() {
            self.inject(&Fault::Leave { node });
            self.run_for(SECOND);
            self.inject(&Fault::Restore { node });
            self.run_for(4 * SECOND);
        }
    }

    fn pause(&mut self, node: usize, lasts: Duration) {
        self.inject(&Fault::Pause { node, lasts });
    }
}

#[test]
fn no_change_of_the_arbiter_undoes_a_reset() {
    let partition = Fault::Partition {
        side: vec![0],
        one_way: false,
        lasts: 5 * SECOND,
    };
    let (node, lasts) = (0, SECOND);
    for fault in [
        Fault::Leave { node },
        Fault::Crash { node },
        Fault::Pause { node, lasts },
        partition,
    ] {
        for (operator, burst) in [(0, 20), (2, 20), (1, 2)] {
            let mut cluster = Cluster::new((3, 1), &[&format!("10/hour burst {burst}")]);
            assert_eq!(cluster.send_burst(30, 1, ZERO_DURATION), burst);
            cluster.run_for(3 * SECOND);
            cluster.world.nodes[operator]
                .limiter
                .reset(0, KEY, cluster.wall_time())
                .unwrap();
            cluster.run_for(SECOND);
            cluster.inject(&fault);
            cluster.run_for(100 * MS);
            cluster.send_requests(1, 1);
            cluster.run_for(15 * SECOND);
            assert_eq!(
                cluster.send_burst(30, 1, ZERO_DURATION),
                burst - 1,
                "{fault:?}, reset on {operator}"
            );
        }
    }
}

#[test]
fn a_debt_of_many_bursts_outlives_all_nodes_until_it_is_repaid_or_reset() {
    for is_reset in [false, true] {
        let mut costly = build_rule(&["10/second burst 10"]);
        costly.options.hits.response_header = Some("x-cost".parse().unwrap());
        let mut cluster = Cluster::with_rule((3, 1), costly, 0.0, 1);
        let (limiter, started) = (&cluster.world.nodes[2].limiter, cluster.world.now());
        let (_, reservation) = limiter.hold(&[build_charge(1)], cluster.wall_time());
        let _ = limiter.settle(reservation, &mut [], |_, _| 2_010);
        cluster.replace_nodes();
        cluster.run_for(started + 150 * SECOND - cluster.world.now());
        let node = cluster.world.alive()[1];
        let wait = cluster
            .send_and_await_decision(node)
            .denier()
            .unwrap()
            .reset_seconds;
        assert!((50..=51).contains(&wait), "{wait}");
        if is_reset {
            cluster.world.nodes[node]
                .limiter
                .reset(0, KEY, cluster.wall_time())
                .unwrap();
            cluster.replace_nodes();
        } else {
            cluster.run_for(Duration::from_secs(wait));
        }
        let node = cluster.world.alive()[0];
        assert_eq!(cluster.send_and_await_decision(node).outcome, Outcome::Admitted);
    }
}

#[test]
fn a_new_arbiter_knows_the_tokens_that_were_just_spent() {
    let faults = [
        Fault::Leave { node: 0 },
        Fault::Pause {
            node: 0,
            lasts: 2 * SECOND,
        },
    ];
    for (fault, most) in faults.iter().zip([20, 25]) {
        for (nodes, spender, after_tick) in [(2, 0, 25), (2, 1, 50), (3, 0, 50), (3, 2, 25)] {
            for (limit, rate) in [("10/hour burst 20", 0.0), ("25/second burst 20", 25.0)] {
                let mut cluster = Cluster::new((nodes, 1), &[limit]);
                cluster.run_for(after_tick * MS);
                let started = cluster.world.now();
                cluster.send_requests(spender, 20);
                cluster.run_for(20 * MS);
                cluster.inject(fault);
                cluster.run_for(50 * MS);
                cluster.send_requests(1, 40);
                cluster.run_until_decided();
                let refill = (rate * (cluster.world.now() - started).as_secs_f64()) as u64;
                let admitted = cluster.admitted_count();
                assert!(
                    (20..=most + refill).contains(&admitted),
                    "{limit}, {fault:?}, spent on {spender} of {nodes}: {admitted}, refill {refill}"
                );
            }
        }
    }
}

#[test]
fn a_new_arbiter_charges_unreported_tokens_once() {
    // In the crash case, the new arbiter polls the node that holds the tokens before that node has noticed the crash.
    for fault in [Fault::Leave { node: 0 }, Fault::Crash { node: 0 }] {
        let mut cluster = Cluster::new((3, 1), &["10/hour burst 60"]);
        let is_crash = matches!(fault, Fault::Crash { .. });
        if is_crash {
            cluster.inject(&fault);
            cluster.send_request(1, 11, ZERO_DURATION);
            cluster.run_for(150 * MS);
        }
        cluster.send_requests(2, 4);
        cluster.inject(&fault);
        cluster.run_for(6 * SECOND);
        assert_eq!(
            cluster.send_burst(60, 1, ZERO_DURATION),
            if is_crash { 45 } else { 56 },
            "{fault:?}"
        );
    }
}

#[test]
fn a_crash_returns_no_large_grant_that_was_just_spent() {
    let mut cluster = Cluster::new((3, 1), &["10/hour burst 40"]);
    cluster.run_for(30 * MS);
    cluster.send_requests(2, 20);
    cluster.run_for(5 * MS);
    cluster.inject(&Fault::Crash { node: 2 });
    cluster.run_for(6 * SECOND);
    assert_eq!(cluster.send_burst(40, 1, ZERO_DURATION), 20);
}

#[test]
fn a_node_that_joins_gets_no_tokens_that_a_single_node_has_spent() {
    let mut cluster = Cluster::new((1, 1), &["25/second burst 20"]);
    cluster.inject(&Fault::Join);
    let started = cluster.world.now();
    for _ in 0..500 {
        cluster.send_requests(0, 20);
        cluster.run_for(10 * MS);
    }
    cluster.run_until_decided();
    let most = 20 + (25.0 * (cluster.world.now() - started).as_secs_f64()) as u64;
    assert!(
        cluster.admitted_count() <= most,
        "{} of {most}",
        cluster.admitted_count()
    );
}

#[test]
fn a_grant_that_a_stalled_node_has_not_read_is_spent_once() {
    for stall in [1, 6] {
        let mut cluster = Cluster::new((3, 10), &["10/hour burst 20"]);
        // All nodes return their leases.
        assert_eq!(cluster.send_burst(1, 11, ZERO_DURATION), 1);
        cluster.run_for(200 * MS);
        cluster.send_requests(1, 9);
        cluster.run_for(7 * MS);
        cluster.pause(1, stall * SECOND);
        cluster.run_for(5 * SECOND);
        cluster.send_requests(2, 20);
        cluster.run_for(8 * SECOND);
        cluster.send_burst(20, 1, ZERO_DURATION);
        assert_eq!(11 + cluster.admitted_count() - 1, 20, "{stall} s");
    }
}

#[test]
fn tokens_that_are_reported_late_count_as_refilled() {
    let mut cluster = Cluster::new((3, 1), &["100/second burst 120"]);
    for round in 0..20 {
        // Other clients keep the node busy, because a quiet node reports at once.
        for other in 0..40 {
            let charge = Charge {
                key: KeyHash(other),
                ..build_charge(1)
            };
            let request = Request::with_one_charge(charge, ZERO_DURATION);
            cluster
                .world
                .send_request_with_duration(1, request, ZERO_DURATION)
                .unwrap();
        }
        // The report waits for the next tick, which is at another distance in each round.
        cluster.run_for((100 + 5 * round) * MS);
        cluster.send_requests(1, 9);
        cluster.run_for(115 * MS);
        cluster.send_requests(2, 120);
        cluster.run_for(10 * SECOND);
    }
    assert_eq!(cluster.admitted_count(), 20 * (40 + 9 + 120));
}

#[test]
fn a_request_that_the_queues_of_all_nodes_leave_no_token_for_is_denied_early() {
    for size in [(1, 0), (3, 1), (3, 40), (9, 4)] {
        let mut cluster = Cluster::new(size, &["1/second burst 1", "queue 100 for 6500ms"]);
        (0..18).for_each(|request| cluster.send_request(request % size.0, 1, ZERO_DURATION));
        cluster.run_for(SECOND / 2);
        let waiting = cluster.world.waiting();
        cluster.run_until_decided();
        assert_eq!((cluster.admitted_count(), waiting), (7, 6), "{size:?}");
    }
}

#[test]
fn a_restart_with_another_limit_keeps_the_spent_tokens_and_refills_at_the_new_rate() {
    for nodes in [1, 3] {
        for (limit, idle_seconds, tokens) in [
            ("100/hour burst 20", 0, 12),
            ("100/hour burst 20", 150, 16),
            ("1/hour burst 20", 400, 12),
            ("10/hour burst 50", 0, 42),
            ("10/hour burst 2", 400, 1),
        ] {
            let mut cluster = Cluster::new((nodes, 1), &["10/hour burst 20"]);
            assert_eq!(cluster.send_burst(8, 1, ZERO_DURATION), 8);
            cluster.restart_with(limit);
            cluster.run_for(idle_seconds * SECOND);
            assert_eq!(
                cluster.send_burst(60, 1, ZERO_DURATION),
                tokens,
                "{limit} on {nodes} nodes"
            );
        }
    }
}

#[test]
fn an_earlier_clock_reads_the_same_level() {
    for (nodes, set_back, crashes) in [
        (1, 0..1, false),
        (3, 0..1, false),
        (3, 0..3, false),
        (3, 1..3, true),
    ] {
        let mut cluster = Cluster::new((nodes, 1), &["100/hour burst 40"]);
        assert_eq!(cluster.send_burst(28, 1, ZERO_DURATION), 28);
        cluster.run_for(3 * SECOND);
        for node in set_back.clone() {
            cluster.inject(&Fault::SetClock {
                node,
                by_ms: -900_000,
            });
        }
        cluster.run_for(3 * SECOND);
        if crashes {
            cluster.inject(&Fault::Crash { node: 0 });
        }
        cluster.run_for(5 * SECOND);
        cluster.send_requests(set_back.start, 40);
        cluster.run_until_decided();
        assert_eq!(cluster.admitted_count(), 28 + 12, "{set_back:?} of {nodes}");
    }
}

#[test]
fn a_level_of_0_5_0_is_kept_unless_it_is_an_impossible_debt() {
    for (cost, limit, retry_after_minutes, tokens) in [
        (8, "10/hour burst 20", 0, 12),
        (20, "10/hour burst 20", 6, 0),
        (8, "100/hour burst 20", 0, 20),
        (50, "10/hour burst 20", 186, 0),
    ] {
        let [old, mut new] = ["10/hour burst 20", limit].map(|limit| {
            let mut rule = build_rule(&[limit]);
            rule.options.hits.response_header = (cost > 20).then(|| "x-cost".parse().unwrap());
            Cluster::with_rule((1, 0), rule, 0.0, 1)
        });
        let writer = &old.world.nodes[0];
        let (_, reservation) = writer
            .limiter
            .hold(&[build_charge(cost.min(20))], old.wall_time());
        let _ = writer.limiter.settle(reservation, &mut [], |_, _| cost.into());
        let mut rows = writer.snapshot(old.world.now());
        rows.retain(|row| row.key.rule.to_string().starts_with(LEVEL_ROW_PREFIX));
        rows.iter_mut().for_each(|row| row.subject = None);
        let now = writer.now(old.world.now());
        assert_eq!(new.world.nodes[0].replication.restore(&rows, now), 1);
        let decision = new.world.nodes[0].limiter.peek(&[build_charge(1)], now.wall);
        assert_eq!(
            decision.denier().map_or(0, |state| state.reset_seconds / 60),
            retry_after_minutes,
            "{cost}, {limit}"
        );
        assert_eq!(new.send_burst(30, 1, ZERO_DURATION), tokens, "{cost}, {limit}");
    }
}

#[test]
fn a_level_of_0_5_0_keeps_its_tokens_when_the_rate_changes_later() {
    for limit in ["100/hour burst 20", "1/hour burst 20"] {
        let [mut old, mut new] = [1, 3].map(|nodes| Cluster::new((nodes, 1), &["10/hour burst 20"]));
        old.send_requests(0, 8);
        let mut rows = old.world.nodes[0].snapshot(old.world.now());
        rows.retain(|row| row.key.rule.to_string().starts_with(LEVEL_ROW_PREFIX));
        rows.iter_mut().for_each(|row| row.subject = None);
        new.inject(&Fault::Leave { node: 0 });
        let now = new.world.nodes[1].now(new.world.now());
        assert_eq!(new.world.nodes[1].replication.restore(&rows, now), 1);
        new.run_for(6 * SECOND);
        new.set_limits(&[limit]);
        new.run_for(2 * SECOND);
        assert_eq!(new.send_burst(30, 1, ZERO_DURATION), 12, "{limit}");
    }
}
