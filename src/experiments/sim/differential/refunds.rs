//! Requests that take tokens from a bucket, and return them when a later limit denies the request.

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use weir_core::limit::CountBy;

use super::scenario::{Arrival, MS, Role, SECOND, START, Scenario, named, pick};
use super::{assert_like_one_node, costs, seeds};

const SLOTS: u32 = 100;

/// Returns a scenario in which a client exceeds its bucket while a concurrency limit is full. That limit then frees all slots at once.
fn scenario(seed: u64) -> Scenario {
    let rng = &mut SmallRng::seed_from_u64(!seed);
    let (rate, burst) = (pick(rng, &[50, 300]), pick(rng, &[5, 20]));
    let costs = pick::<&[u32]>(rng, &[&[1], &[1], &[2], &[1, 2, 5]]);
    let (full_at, free_at) = (START + 3 * SECOND, START + 5 * SECOND);
    let offered = pick(rng, &[100, 700]);
    let times = (0..3 * offered).map(|step| full_at - START + SECOND * step / offered);
    let mut scenario = costs::scenario(seed, &[format!("{rate}/second burst {burst}")], costs, times);
    let spike = Arrival::new(free_at, Role::Returning, MS);
    let copies = pick(rng, &[0, 60]);
    scenario.add(rng, spike, copies, None);
    let mut limits = vec![format!("{SLOTS} concurrent")];
    let is_shared = rng.random_bool(0.5);
    limits.extend((is_shared && rng.random_bool(0.5)).then(|| "queue 500 for 300ms".to_owned()));
    scenario.rules.push(named(rng, &limits));
    if is_shared {
        scenario.rules[1].count_by = CountBy::All;
    }
    for step in 0..SLOTS {
        let at = START + step * 25 * MS;
        scenario.add(rng, Arrival::new(at, Role::Returning, free_at - at), 1, None);
    }
    // A shared limit applies to this role. The checks of its throughput and waits apply too.
    scenario
        .arrivals
        .iter_mut()
        .for_each(|arrival| arrival.role = Role::Heavy);
    scenario
}

#[test]
fn returned_tokens_do_not_add_to_the_burst() {
    // With seed 381, refunds keep a partial grant in transit while an expensive request waits for its denial.
    assert_like_one_node(seeds().chain([381]).map(scenario));
}
