//! Token buckets that count failed logins: requests wait for the tokens that others hold.

use std::time::Duration;

use weir_core::limit::Rule;

use super::pools::{Cluster, MS, SECOND, charge, rule};
use crate::waits::{Exchange, Request};

/// Returns a rule that counts failed logins.
fn login(limit: &str) -> Rule {
    let mut rule = rule(&[limit]);
    rule.options.hits.statuses = vec!["401".parse().unwrap()];
    rule
}

impl Cluster {
    fn log_in(&mut self, node: usize, lasts: Duration, fails: bool) {
        let request = Request::of(charge(1), Duration::ZERO);
        let exchange = Exchange {
            id: Some(0),
            lasts,
            fails,
        };
        self.world.begin(node, request, exchange).unwrap();
    }
}

#[test]
fn queued_failed_logins_wait_for_refunds_together() {
    for size in [(1, 0), (3, 1), (3, 40), (10, 4)] {
        let mut cluster = Cluster::with(size, login("6/hour burst 30"), 0.0, 1);
        let started = cluster.world.now();
        for node in (0..size.0).cycle().take(120) {
            cluster.log_in(node, 50 * MS, true);
            cluster.run(MS / 4);
        }
        cluster.drain();
        let waited = cluster.world.now() - started;
        assert_eq!(cluster.admitted(), 30, "{size:?}");
        assert!(waited < SECOND + 10 * size.1 * MS, "{size:?}: {waited:?}");
    }
}

#[test]
fn valid_logins_wait_for_the_holds_of_nodes_with_other_units() {
    for (changed, after) in [(0, "1/10m burst 5"), (2, "1/10m burst 5"), (2, "1/10m burst 10")] {
        let mut cluster = Cluster::with((3, 1), login("6/hour burst 5"), 0.0, 1);
        let limiter = &cluster.world.nodes[changed].limiter;
        limiter.set_rules(vec![login(after)], cluster.wall());
        for (requests, fails) in [(4, true), (20, false)] {
            cluster.run(2 * SECOND);
            (0..requests).for_each(|request| cluster.log_in(request % 3, 400 * MS, fails));
            cluster.drain();
        }
        assert_eq!(cluster.admitted(), 24, "{after} on {changed}");
    }
}

#[test]
fn a_valid_login_waits_for_a_hold_that_another_thread_has_yet_to_count() {
    let mut cluster = Cluster::with((1, 0), login("6/hour burst 1"), 0.0, 1);
    let (charges, taken_at) = ([charge(1)], cluster.wall());
    let decision = cluster.world.nodes[0].limiter.check(&charges, taken_at);
    cluster.log_in(0, MS, false);
    cluster.run(50 * MS);
    let hold = cluster.world.nodes[0]
        .limiter
        .reserve_counted(&charges, &decision, taken_at);
    cluster.run(SECOND);
    assert_eq!(cluster.world.waiting(), 1);
    drop(hold);
    cluster.drain();
    assert_eq!(cluster.admitted(), 1);
}
