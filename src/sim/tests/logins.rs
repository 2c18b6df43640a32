//! Tests token buckets that count failed logins. A request waits while other requests in flight hold the remaining tokens.

use std::time::Duration;

use weir_core::Rule;

use super::pools::{Cluster, MS, SECOND, build_charge, build_rule};
use crate::cluster::fault::Fault;
use crate::requests::request::{Request, UpstreamExchange};

/// Returns a rule that counts failed logins.
fn login_rule(limit: &str) -> Rule {
    let mut rule = build_rule(&[limit]);
    rule.options.hits.statuses = vec!["401".parse().unwrap()];
    rule
}

impl Cluster {
    fn log_in(&mut self, node: usize, lasts: Duration, fails: bool) {
        let request = Request::with_one_charge(build_charge(1), Duration::ZERO);
        let exchange = UpstreamExchange {
            request_id: Some(0),
            duration: lasts,
            response_cost: fails.into(),
        };
        self.world.start_request(node, request, exchange).unwrap();
    }
}

#[test]
fn queued_failed_logins_wait_for_refunds_together() {
    for size in [(1, 0), (3, 1), (3, 40), (10, 4)] {
        let mut cluster = Cluster::with_rule(size, login_rule("6/hour burst 30"), 0.0, 1);
        let started = cluster.world.now();
        for node in (0..size.0).cycle().take(120) {
            cluster.log_in(node, 50 * MS, true);
            cluster.run_for(MS / 4);
        }
        cluster.run_until_decided();
        let waited = cluster.world.now() - started;
        assert_eq!(cluster.admitted_count(), 30, "{size:?}");
        assert!(waited < SECOND + 10 * size.1 * MS, "{size:?}: {waited:?}");
    }
}

#[test]
fn valid_logins_wait_for_the_holds_of_other_nodes() {
    for size in [(1, 0), (3, 1), (3, 40), (10, 4)] {
        let mut cluster = Cluster::with_rule(size, login_rule("6/hour burst 5"), 0.0, 1);
        for (requests, fails) in [(4, true), (20, false), (9, true)] {
            (0..requests).for_each(|request| cluster.log_in(request % size.0, 200 * MS, fails));
            cluster.run_until_decided();
            cluster.run_for(2 * SECOND);
        }
        assert_eq!(cluster.admitted_count(), 25, "{size:?}");
    }
}

#[test]
fn valid_logins_on_one_side_of_a_partition_return_no_failures_of_the_other() {
    for (isolated, other) in [(0, 1), (2, 0), (2, 1)] {
        let mut cluster = Cluster::with_rule((3, 1), login_rule("6/hour burst 5"), 0.0, 1);
        cluster.world.inject(&Fault::Partition {
            side: vec![isolated],
            one_way: false,
            lasts: 12 * SECOND,
        });
        cluster.run_for(5 * SECOND);
        for _ in 0..8 {
            cluster.log_in(other, MS, true);
            cluster.log_in(isolated, MS, false);
            cluster.run_for(300 * MS);
        }
        assert_eq!(cluster.admitted_count(), 5 + 8);
        cluster.run_for(15 * SECOND);
        (0..9).for_each(|request| cluster.log_in(request % 3, MS, true));
        cluster.run_until_decided();
        assert_eq!(cluster.admitted_count(), 5 + 8, "{isolated} isolated");
    }
}

#[test]
fn the_holds_of_a_stalled_arbiter_stay_taken() {
    let mut cluster = Cluster::with_rule((3, 1), login_rule("6/hour burst 20"), 0.0, 1);
    (0..20).for_each(|_| cluster.log_in(0, 2 * SECOND, true));
    cluster.run_for(SECOND);
    let (node, lasts) = (0, 2 * SECOND);
    cluster.world.inject(&Fault::Pause { node, lasts });
    cluster.run_for(500 * MS);
    (0..20).for_each(|request| cluster.log_in(1 + request % 2, MS, true));
    cluster.run_until_decided();
    assert!(
        (20..=25).contains(&cluster.admitted_count()),
        "{}",
        cluster.admitted_count()
    );
}

#[test]
fn only_the_holds_of_a_crashed_node_are_refunded() {
    for limit in ["10/year", "1/day burst 10"] {
        for (crashed, restores) in [(0, false), (2, false), (2, true)] {
            let mut cluster = Cluster::with_rule((3, 1), login_rule(limit), 0.0, 1);
            cluster.log_in(crashed, MS, true);
            (0..3).for_each(|_| cluster.log_in(1, 600 * SECOND, true));
            (0..4).for_each(|_| cluster.log_in(crashed, 600 * SECOND, true));
            cluster.run_for(SECOND);
            cluster.world.inject(&Fault::Crash { node: crashed });
            cluster.run_for(4 * SECOND);
            let node = crashed;
            cluster.world.inject(&if restores {
                Fault::Restore { node }
            } else {
                Fault::Restart { node }
            });
            cluster.run_for(90 * SECOND);
            (0..12).for_each(|request| cluster.log_in(request % 3, MS, true));
            cluster.run_for(11 * SECOND);
            assert_eq!(cluster.admitted_count(), 8 + 6, "{limit}, node {crashed}");
        }
    }
}

#[test]
fn a_valid_login_waits_for_a_hold_that_another_thread_has_yet_to_count() {
    let mut cluster = Cluster::with_rule((1, 0), login_rule("6/hour burst 1"), 0.0, 1);
    let (charges, taken_at) = ([build_charge(1)], cluster.wall_time());
    let decision = cluster.world.nodes[0].limiter.check(&charges, taken_at);
    cluster.log_in(0, MS, false);
    cluster.run_for(50 * MS);
    let hold = cluster.world.nodes[0]
        .limiter
        .reserve_counted(&charges, &decision, taken_at);
    cluster.run_for(SECOND);
    assert_eq!(cluster.world.waiting(), 1);
    drop(hold);
    cluster.run_until_decided();
    assert_eq!(cluster.admitted_count(), 1);
}
