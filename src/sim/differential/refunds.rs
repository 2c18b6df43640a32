//! Requests that take tokens from a bucket, and return them when a later limit denies the request.

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use weir_core::limit::{CountBy, Rule};

use super::scenario::{Arrival, Fault, MS, Role, SECOND, START, Scenario, named, pick};
use super::{assert_like_one_node, assert_like_one_node_and, costs, run, seeds};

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
    // With seed 381, refunds keep a partial grant in transit while an expensive request waits for its denial. With 1010, other
    // requests spend the refill before the tokens return.
    assert_like_one_node(seeds().chain([381, 1_010]).map(scenario));
}

/// Returns a scenario in which a client would stay within its bucket even without refunds. Some of its requests time out in the
/// queue of a full shared limit, and the others are not under that limit.
fn scenario_within_bucket(seed: u64) -> Scenario {
    let rng = &mut SmallRng::seed_from_u64(!seed);
    let mut scenario = costs::scenario(seed, &["10/second burst 10".to_owned()], &[1], [].into_iter());
    let wait = pick(rng, &["300ms", "1s", "4s"]);
    scenario.rules.push(Rule {
        count_by: CountBy::All,
        ..named(rng, &["1 concurrent".to_owned(), format!("queue 500 for {wait}")])
    });
    let holder = Arrival {
        client: 1,
        ..Arrival::new(START, Role::Heavy, 30 * SECOND)
    };
    scenario.add(rng, holder, 1, None);
    let mut at = START + SECOND;
    let costs = pick::<&[u32]>(rng, &[&[1], &[7], &[1, 5, 8]]);
    while at < START + 12 * SECOND {
        let (role, cost) = (pick(rng, &[Role::Heavy, Role::Returning]), pick(rng, costs));
        scenario.add(
            rng,
            Arrival {
                cost,
                ..Arrival::new(at, role, MS)
            },
            1,
            None,
        );
        // The arbiter forgets the key in a long pause.
        at += if rng.random_bool(0.03) {
            2 * SECOND
        } else {
            cost * 125 * MS
        };
    }
    if costs == [1] && rng.random_bool(0.5) {
        (scenario.fault, scenario.during) = (Fault::Stall, START + 6 * SECOND..START + 6_350 * MS);
    }
    scenario
}

#[test]
fn a_refund_never_lowers_the_level() {
    assert_like_one_node_and(seeds().map(scenario_within_bucket), |scenario, cluster| {
        for answer in run::play(scenario, 1).answers.iter().chain(&cluster.answers) {
            let is_denied = answer.denier.is_some_and(|state| state.is_bucket());
            assert!(
                !is_denied,
                "seed {}: {:?}: {scenario}",
                scenario.seed, answer.request
            );
        }
    });
}
