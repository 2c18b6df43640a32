//! Requests with different costs. An arbiter knows only one cost and the sum of those that wait on a node.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::run::{self, Run};
use super::scenario::{Arrival, Fault, MS, Role, SECOND, START, Scenario, named, pick};
use super::{assert_like_one_node, assert_like_one_node_and, seeds, seeds_or};

/// Returns a scenario without a fault in which one client sends a request at each of `times`, to one node or to all.
pub(super) fn scenario(
    seed: u64,
    limits: &[String],
    costs: &[u32],
    times: impl Iterator<Item = Duration>,
) -> Scenario {
    let rng = &mut SmallRng::seed_from_u64(seed);
    let mut scenario = Scenario::of_arbiter(seed, Fault::None, &limits[0], &[]);
    scenario.rules = vec![named(rng, limits)];
    scenario.nodes = pick(rng, &[3, 3, 5, 10]);
    scenario.round_trip = pick(rng, &[1, 4, 10, 40]) * MS;
    let node = pick(rng, &[None, None, Some(1)]);
    for at in times {
        let request = Arrival {
            cost: pick(rng, costs),
            ..Arrival::new(START + at, Role::Returning, MS)
        };
        scenario.add(rng, request, 1, node);
    }
    scenario
}

fn admitted_hits(run: &Run) -> u32 {
    let admitted = run.answers.iter().filter(|answer| answer.is_admitted());
    admitted.map(|answer| answer.request.cost).sum()
}

#[test]
fn generated_scenarios_limit_like_one_node() {
    // With seed 246, a request fits the lease of a window behind one that does not. With the other, a grant is tentative while
    // nodes differ in the units.
    assert_like_one_node(
        seeds()
            .chain([246, 1_000_857])
            .map(Scenario::generate_with_mixed_costs),
    );
}

#[test]
fn a_burst_is_decided_promptly_and_leaves_no_tokens_for_a_denied_request() {
    const BURST: u32 = 200;
    // With the first two seeds, some nodes cannot use their share. With the others, queued requests overtake a top-up.
    let scenarios = seeds().chain([503, 1_381, 2_022, 6_771]).map(|seed| {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let costs = pick::<&[u32]>(rng, &[&[1, 2], &[1, 2, 3, 5, 8], &[1, 1, 1, 50], &[1, 7, 190]]);
        let times = std::iter::repeat_n(Duration::ZERO, rng.random_range(5..300));
        let mut limits = vec![format!("10/hour burst {BURST}")];
        limits.extend(rng.random_bool(0.3).then(|| "queue 500 for 300ms".to_owned()));
        scenario(seed, &limits, costs, times)
    });
    assert_like_one_node_and(scenarios, assert_no_denied_request_fits);
}

fn assert_no_denied_request_fits(scenario: &Scenario, cluster: &Run) {
    let left = scenario
        .allowance(1)
        .saturating_sub(admitted_hits(cluster).into());
    let mut denied = cluster.answers.iter().filter(|answer| !answer.is_admitted());
    assert!(
        denied.all(|answer| u64::from(answer.request.cost) > left),
        "seed {}: {left} left: {scenario}",
        scenario.seed
    );
}

#[test]
fn a_burst_leaves_no_hits_of_a_window_for_a_denied_request() {
    let rare = [
        106,   // a cheap request behind a costlier one whose hits another node takes
        166,   // a cheap request that arrives while the arbiter completes the lease of a costlier one
        858,   // a report with mixed costs while a grant is in transit
        4_391, // several partial grants in a row
        5_830, // like 166, with a recall
    ];
    let scenarios = seeds().chain(rare).map(|seed| {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let size = pick(rng, &[3, 12, 20, 200]);
        let costs = pick::<&[u32]>(rng, &[&[1, 2], &[1, 2, 3], &[1, 3, 3, 3]]);
        let interval = pick(rng, &[0, 100, 500]) * MS / 1_000;
        let times = (0..3 * size).map(|step| step * interval);
        scenario(seed, &[format!("{size}/hour")], costs, times)
    });
    assert_like_one_node_and(scenarios, assert_no_denied_request_fits);
}

/// Returns a scenario in which a burst with up to 40 different costs exhausts a window.
fn window_with_many_costs(seed: u64) -> Scenario {
    let rng = &mut SmallRng::seed_from_u64(!seed);
    let largest = pick(rng, &[5, 10, 100, 4_000]);
    let costs = Vec::from_iter((0..pick(rng, &[2, 4, 40])).map(|_| rng.random_range(1..=largest)));
    let requests = pick(rng, &[2, 5, 20]);
    let interval = pick(rng, &[0, 100, 500, 2_000]) * MS / 1_000;
    let times = (0..pick(rng, &[3, 8]) * requests).map(|step| step * interval);
    scenario(seed, &[format!("{}/hour", largest * requests)], &costs, times)
}

#[test]
fn requests_with_many_costs_leave_no_hits_of_a_window_for_a_denied_one() {
    let rare = [
        398,   // a recall that voids the grant for several requests
        565,   // a cheap request behind one that replicated counts deny
        9_474, // several partial grants in a row
    ];
    let scenarios = seeds().chain(rare).map(window_with_many_costs);
    assert_like_one_node_and(scenarios, assert_no_denied_request_fits);
}

#[test]
fn responses_that_settle_holds_during_a_burst_neither_add_nor_remove_hits() {
    let scenarios = seeds_or(500).map(|seed| {
        let mut scenario = window_with_many_costs(seed);
        scenario.rules[0].options.hits.statuses = vec!["401".parse().unwrap()];
        scenario
    });
    assert_like_one_node_and(scenarios, assert_no_denied_request_fits);
}

/// Adds a rule with a `limit` of a size that never denies a request on one node.
fn with_larger_limit(seed: u64, limit: fn(u64) -> String) -> Scenario {
    let (mut scenario, rng) = (window_with_many_costs(seed), &mut SmallRng::seed_from_u64(seed));
    let size = scenario.allowance(1) * pick(rng, &[10, 12, 15, 30]) / 10;
    scenario.rules.push(named(rng, &[limit(size)]));
    scenario
}

#[test]
fn a_larger_window_denies_no_request_that_fits_the_smaller() {
    let scenarios = seeds().map(|seed| with_larger_limit(seed, |size| format!("{size}/day")));
    assert_like_one_node_and(scenarios, assert_no_denied_request_fits);
}

#[test]
fn requests_that_need_the_leases_of_several_nodes_in_two_windows_are_decided() {
    let scenarios = seeds_or(2_000).map(|seed| {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let costs = [91, 151, 191, 272, 321, 339, 392, 488, 499, 526, 537, 593];
        let times = (0..12).map(|_| rng.random_range(0..1_000) * MS / 1_000);
        let mut scenario = scenario(seed, &["1000/hour".to_owned()], &costs, times);
        scenario.rules.push(named(rng, &["1200/day".to_owned()]));
        scenario
    });
    assert_like_one_node_and(scenarios, assert_no_denied_request_fits);
}

#[test]
fn a_larger_bucket_denies_no_request_that_fits_the_window() {
    let scenarios =
        seeds_or(500).map(|seed| with_larger_limit(seed, |size| format!("{size}/day burst {size}")));
    assert_like_one_node_and(scenarios, assert_no_denied_request_fits);
}

#[test]
fn a_bucket_under_overload_admits_its_rate() {
    // With seed 1766, cheap requests follow one that costs the whole burst.
    let scenarios = seeds().chain([1_766]).map(|seed| {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let (rate, burst) = (pick(rng, &[50, 300, 700]), pick(rng, &[5, 20, 100]));
        let mut limits = vec![format!("{rate}/second burst {burst}")];
        limits.extend(rng.random_bool(0.5).then(|| "queue 500 for 300ms".to_owned()));
        let costs = pick::<&[u32]>(rng, &[&[1, 2], &[1, 2, 3, 4, 5], &[1, 1, 1, 5]]);
        scenario(
            seed,
            &limits,
            costs,
            (0..5 * rate).map(|step| SECOND * step / rate),
        )
    });
    assert_like_one_node_and(scenarios, |scenario, cluster| {
        let (hits, expected) = (admitted_hits(cluster), admitted_hits(&run::play(scenario, 1)));
        // The bounds of docs/reliability.md: a bucket that holds only one expensive request discards some returned tokens.
        let percent = if scenario.allowance(5) == 1 { 85 } else { 95 };
        assert!(
            100 * hits >= percent * expected,
            "seed {}: {hits} of {expected}: {scenario}",
            scenario.seed
        );
    });
}

#[test]
fn remainders_in_transit_do_not_add_to_the_burst() {
    assert_like_one_node(seeds().map(|seed| {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let (rate, burst) = (pick(rng, &[50, 300, 700]), pick(rng, &[10, 20, 100]));
        let costs = pick::<&[u32]>(rng, &[&[1, 5, 5, 5, 5], &[1, 2, 10, 10, 10, 10, 10, 10, 10, 10]]);
        let mut limits = vec![format!("{rate}/second burst {burst}")];
        limits.extend(rng.random_bool(0.3).then(|| "queue 500 for 300ms".to_owned()));
        let mut scenario = scenario(seed, &limits, costs, (0..700).map(|step| SECOND * step / 700));
        // Any grant fits these.
        let cheap = Arrival::new(START + SECOND, Role::Returning, MS);
        scenario.add(rng, cheap, 400, None);
        scenario
    }));
}

#[test]
fn a_tentative_grant_counts_in_all_units_of_a_bucket() {
    assert_like_one_node(seeds().map(|seed| {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let limit = pick(
            rng,
            &["50/second burst 12", "4/second burst 20", "10/hour burst 60"],
        );
        let times = (0..4).flat_map(|volley| std::iter::repeat_n(500 * MS + volley * 1_200 * MS, 60));
        let mut scenario = scenario(seed, &[limit.to_owned()], &[1, 2, 3, 4, 5], times);
        (scenario.fault, scenario.faulty_node) = (Fault::Rewrite, rng.random_range(0..2));
        scenario.during = START..START + 6 * SECOND;
        scenario
    }));
}
