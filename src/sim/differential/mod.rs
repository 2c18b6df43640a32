//! The differential test: generated scenarios run on a cluster and on one node, and the results are compared.
//!
//! `scenario` generates rules, requests and a fault from a seed, and `directed` builds rare conditions. `run` plays them.
//! `check` has the bounds of the fault table in docs/reliability.md. `WEIR_SCENARIOS=FROM..TO` selects the seeds, and
//! `WEIR_SCENARIO_CLIENT=N` prints the decisions and lease messages of one client.

mod check;
mod costs;
mod directed;
mod refunds;
mod run;
mod scenario;

use std::collections::BTreeSet;
use std::ops::Range;

use self::run::{Answer, Run};
use self::scenario::{Fault, MS, SECOND, Scenario};
use crate::tests::seed_count;

/// The number of consecutive seeds, unless `WEIR_SCENARIOS` selects others.
const SEEDS: u64 = 56;
/// Further seeds, for faults that are rare.
const RARE_SEEDS: [u64; 28] = [
    1_290,   // late grants on a slow node
    2_088,   // a timeout in a new window
    11_154,  // partial grants
    20_700,  // a backlog after a short stall
    30_032,  // a grant that a slow node drops
    30_549,  // a node that returns after it was declared dead
    40_312,  // eviction of the rows that requests wait for
    40_898,  // requests that wait at the end of a window
    50_488,  // a refund before a change of units
    62_028,  // tokens spent under a stalled arbiter
    62_191,  // slots on one of several lagging nodes
    74_384,  // a previous arbiter's lease for a request that waits for another limit
    111_273, // a request that others overtake in a sliding window
    406_674, // the lease that an arbiter assumes for a lagging node
    621_147, // a late grant on a node that does not lag yet
    642_324, // unreported tokens at a change of units
    671_700, // keys that move when a stalled arbiter is declared dead
    693_296, // leases of requests that wait for the slots of a lagging node
    775_141, // a first request whose recalls no overloaded node answers in time
    784_520, // a lagging node that falls silent after it has used its lease
    810_580, // keys that move to a returning node before it states its condition
    843_301, // the order of a request's pools on nodes with different units
    850_105, // a lease that the ledger of another ID restores
    890_478, // a successor that notices the stall of an arbiter last
    893_835, // a client that is banned only on a single node
    912_676, // a bucket level that the socket of a slow node drops
    921_526, // a queue of requests with different costs
    930_113, // a grant that a lagging node drops, and then spends on a later request
];

fn seeds() -> Range<u64> {
    seeds_or(SEEDS)
}

/// Like [`seeds`], with a larger `default` for short scenarios whose faults are rare.
fn seeds_or(default: u64) -> Range<u64> {
    std::env::var("WEIR_SCENARIOS").map_or(0..seed_count(default), |text| {
        let (from, to) = text.split_once("..").expect("WEIR_SCENARIOS is FROM..TO");
        from.parse().unwrap()..to.parse().unwrap()
    })
}

/// Plays the `scenarios`, and fails after the last one if any differs from one node.
fn assert_like_one_node(scenarios: impl Iterator<Item = Scenario>) {
    assert_like_one_node_and(scenarios, |_, _| {});
}

/// Also hands each run of a cluster to `check`.
fn assert_like_one_node_and(scenarios: impl Iterator<Item = Scenario>, check: impl Fn(&Scenario, &Run)) {
    let mut failed = Vec::new();
    for scenario in scenarios {
        let (single, cluster) = (run::play(&scenario, 1), run::play(&scenario, scenario.nodes));
        let (seed, findings) = (scenario.seed, check::compare(&scenario, &single, &cluster));
        for (kind, first) in &findings {
            println!("seed {seed}: {kind}: {first}\n    {scenario}");
        }
        check(&scenario, &cluster);
        failed.extend((!findings.is_empty()).then_some(seed));
    }
    assert!(failed.is_empty(), "seeds {failed:?} differ from one node");
}

#[test]
fn a_cluster_limits_like_one_node() {
    let mut faults = BTreeSet::new();
    let is_default = seeds() == (0..seed_count(SEEDS));
    let all = seeds().chain(RARE_SEEDS.into_iter().filter(|_| is_default));
    assert_like_one_node(all.map(Scenario::generate).inspect(|scenario| {
        faults.insert(scenario.fault);
    }));
    assert!(seeds() != (0..SEEDS) || faults.len() == scenario::FAULTS.len());
}

#[test]
fn nodes_that_replace_a_stalled_arbiter_at_different_times_charge_each_token_once() {
    assert_like_one_node(
        seeds().map(|seed| Scenario::of_arbiter(seed, Fault::Stall, "10/hour burst 20", &[50 * MS])),
    );
}

#[test]
fn a_throttled_arbiter_is_replaced_even_if_it_keeps_up_with_its_messages() {
    let bursts = [10, 1_010, 1_330, 1_660].map(|millis| millis * MS);
    let scenarios = seeds().map(|seed| Scenario::of_arbiter(seed, Fault::SlowNode, "12 concurrent", &bursts));
    assert_like_one_node_and(scenarios, |scenario, cluster| {
        let first_second = scenario.during.start..scenario.during.start + SECOND;
        let is_replaced = cluster.changes.iter().any(|at| first_second.contains(at));
        assert!(is_replaced && cluster.is_reported, "{scenario}");
    });
}

#[test]
fn requests_outlast_the_replacement_of_a_stalled_arbiter_by_an_idle_node() {
    assert_like_one_node(seeds().map(Scenario::of_idle_successor));
}

#[test]
fn a_recovered_arbiter_does_not_grant_the_slots_of_a_stalled_node() {
    assert_like_one_node(seeds().map(Scenario::of_returning_arbiter));
}

#[test]
fn a_lagging_node_withholds_at_most_a_quarter_of_its_hits_from_a_client() {
    assert_like_one_node_and(seeds().map(Scenario::of_idle_lease), |scenario, cluster| {
        assert!((90..=100).contains(&cluster.admitted()), "{scenario}");
    });
}

#[test]
fn a_lagging_node_that_stalls_briefly_keeps_its_lease() {
    assert_like_one_node(seeds().map(Scenario::of_silent_lagging_node));
}

#[test]
fn a_poll_for_slots_does_not_time_out_if_one_of_two_lagging_nodes_stalls() {
    assert_like_one_node_and(
        // With seed 2037, the throttle has inflated the measured round trip to the node that stalls.
        seeds().chain([2_037]).map(Scenario::of_two_lagging_nodes),
        |scenario, cluster| {
            let in_stall = |answer: &&Answer| scenario.arbiter_stall.contains(&answer.request.at);
            let answers = cluster.answers.iter().filter(in_stall);
            let waits = answers.map(|answer| answer.at - answer.request.at);
            assert!(waits.max().unwrap() < check::LEASE_WAIT, "{scenario}");
        },
    );
}

#[test]
fn the_slots_of_a_stalled_node_stay_taken_if_the_arbiter_stalls_too() {
    assert_like_one_node(seeds().map(Scenario::of_two_stalls));
}

#[test]
fn standbys_know_the_slots_of_long_requests() {
    assert_like_one_node((0..6).map(Scenario::of_long_requests));
}

#[test]
fn a_bucket_that_is_rewritten_in_other_units_keeps_its_unreported_tokens() {
    assert_like_one_node(seeds().map(Scenario::of_rewritten_bucket));
}

#[test]
fn all_nodes_change_the_number_of_arbiters_together() {
    // With the last seeds, the new node learns of an arbiter only after two of its recalls.
    assert_like_one_node(
        seeds()
            .chain([2_000_055, 2_100_003])
            .map(Scenario::of_resized_cluster),
    );
}

#[test]
fn an_arbiter_that_rewrites_a_bucket_last_keeps_the_tokens_that_it_has_charged_in_the_new_units() {
    assert_like_one_node_and(seeds().map(Scenario::of_late_arbiter), |scenario, cluster| {
        assert!(cluster.admitted() <= 60, "{} {scenario}", cluster.admitted());
    });
}

#[test]
fn a_node_that_stalls_before_it_reads_a_grant_is_charged_once() {
    assert_like_one_node_and(seeds().map(Scenario::of_unread_grant), |scenario, cluster| {
        assert_eq!(cluster.admitted(), 20, "{scenario}");
    });
}
