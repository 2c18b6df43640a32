//! Scenarios that aim at one rare condition each, which the generator produces seldom or never.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::scenario::{Arrival, Fault, MS, Role, SECOND, START, Scenario, named, pick};

impl Arrival {
    /// Returns a failing request of client 0 on node 0, with a cost of 1.
    pub(super) fn new(at: Duration, role: Role, lasts: Duration) -> Self {
        Self {
            at,
            node: 0,
            client: 0,
            role,
            cost: 1,
            lasts,
            fails: true,
        }
    }
}

impl Scenario {
    /// Returns a scenario without a crowd, in which the arbiter of a few nodes has a `fault` for two seconds. It has one `limit`,
    /// and a burst at each of `bursts`, which count from the start of the fault.
    pub(super) fn of_arbiter(seed: u64, fault: Fault, limit: &str, bursts: &[Duration]) -> Self {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let from = START + rng.random_range(0..100) * MS;
        let mut scenario = Self {
            seed,
            nodes: rng.random_range(3..=5),
            round_trip: pick(rng, &[1, 4, 10]) * MS,
            rules: vec![named(rng, &[limit.to_owned()])],
            shorter_links: Vec::new(),
            arrivals: Vec::new(),
            fault,
            faulty_node: 0,
            during: from..from + 2 * SECOND,
            arbiter_stall: Range::default(),
            is_arbiter_slow: false,
        };
        for (client, after) in (0..).zip(bursts) {
            let burst = Arrival {
                client,
                ..Arrival::new(from + *after, Role::Burst, 2 * SECOND)
            };
            scenario.add(rng, burst, 3 * scenario.allowance(1), None);
        }
        scenario.stagger(rng);
        scenario
    }

    /// Returns a scenario in which the arbiter stalls, and its successor has no request of its own that would reveal the stall.
    pub(super) fn of_idle_successor(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let size = pick(rng, &[3, 5, 20]);
        let limit = pick(rng, &["N concurrent", "N/hour", "10/hour burst N"]).replace('N', &size.to_string());
        let mut scenario = Self::of_arbiter(seed, Fault::Stall, &limit, &[]);
        scenario.nodes = rng.random_range(3..=16);
        scenario.round_trip = pick(rng, &[1, 10, 40, 80, 120]) * MS;
        scenario.during.end += 800 * MS;
        // The other nodes can be closer to the arbiter and its successor than those are to each other.
        let divisors = pick(rng, &[(1, 1), (2, 2), (3, 3), (1, 4)]);
        let burst = Arrival::new(scenario.during.start + 10 * MS, Role::Burst, 4 * SECOND);
        for node in 2..scenario.nodes {
            scenario.add(rng, burst, size, Some(node));
            for other in 0..node {
                let round_trip = scenario.round_trip / rng.random_range(divisors.0..=divisors.1);
                scenario.shorter_links.push((node, other, round_trip));
            }
        }
        scenario
    }

    /// Returns a scenario in which a node holds all slots of a client, and stalls while node 0 recovers from an earlier stall.
    pub(super) fn of_returning_arbiter(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let resumed_at = START + 2_100 * MS;
        let from = resumed_at + rng.random_range(3_500..4_900) * MS;
        Self::of_stalled_holder(seed, rng, START..resumed_at, from)
    }

    /// Returns a scenario in which a node holds all slots of a client, and stalls shortly before, with or shortly after node 0.
    pub(super) fn of_two_stalls(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let from = START + rng.random_range(2_000..2_100) * MS;
        let at = from - 500 * MS + pick(rng, &[0, 250, 400, 500, 600, 750, 1_000]) * MS;
        Self::of_stalled_holder(seed, rng, at..at + 2 * SECOND, from)
    }

    /// Returns a scenario in which a node has held all slots of a client for 100 s when it stalls, with node 0 or as node 0.
    pub(super) fn of_long_requests(seed: u64) -> Self {
        let (rng, held) = (&mut SmallRng::seed_from_u64(!seed), 100 * SECOND);
        let from = START + SECOND + held;
        let mut scenario = Self::of_stalled_holder(seed, rng, from..from + 2 * SECOND, from);
        if seed.is_multiple_of(2) {
            (scenario.faulty_node, scenario.arbiter_stall) = (0, Range::default());
        }
        for first in scenario.arrivals.iter_mut().filter(|arrival| arrival.at < from) {
            (first.node, first.at, first.lasts) = (scenario.faulty_node, first.at - held, first.lasts + held);
        }
        // A denied request makes every node open an account.
        let last = *scenario.arrivals.last().unwrap();
        scenario.add(
            rng,
            Arrival {
                at: START + SECOND,
                ..last
            },
            12,
            None,
        );
        scenario
    }

    /// Returns a scenario in which a client drains its bucket on all nodes in turn, while that is rewritten in other units.
    pub(super) fn of_rewritten_bucket(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let limit = pick(
            rng,
            &["50/second burst 60", "4/second burst 60", "10/hour burst 60"],
        );
        let mut scenario = Self::of_arbiter(seed, Fault::Rewrite, limit, &[]);
        scenario.during.end = scenario.during.start;
        let (from, period) = (scenario.during.start - 300 * MS, rng.random_range(8..16) * MS);
        for step in 0..400 {
            let request = Arrival::new(from + period * step, Role::Heavy, MS);
            scenario.add(rng, request, 1, Some(step as usize % scenario.nodes));
        }
        scenario
    }

    /// Returns such a scenario with a slow refill, in which the arbiter applies the change a moment after other nodes.
    pub(super) fn of_late_arbiter(seed: u64) -> Self {
        let mut scenario = Self::of_rewritten_bucket(seed);
        let rng = &mut SmallRng::seed_from_u64(seed);
        scenario.rules = vec![named(rng, &["10/hour burst 60".to_owned()])];
        (scenario.faulty_node, scenario.round_trip) = (1, MS);
        scenario.during.end += rng.random_range(1..4) * MS;
        scenario
    }

    /// Returns a scenario in which a node stalls while a grant of tokens is in transit to it.
    pub(super) fn of_unread_grant(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let mut scenario = Self::of_arbiter(seed, Fault::Stall, "10/hour burst 20", &[]);
        scenario.faulty_node = 1;
        let request = |at| Arrival::new(at, Role::Burst, MS);
        let during = scenario.during.clone();
        scenario.add(rng, request(during.start - scenario.round_trip / 2), 10, Some(1));
        scenario.add(rng, request(during.end + SECOND), 30, None);
        scenario
    }

    /// Returns a scenario in which a lagging node admits two requests, and then stalls before it has reported them.
    pub(super) fn of_silent_lagging_node(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let limit = pick(rng, &["100/hour", "10/hour burst 100"]);
        // The node notices its throttle because of the burst of client 0.
        let mut scenario = Self::of_arbiter(seed, Fault::SlowNode, limit, &[10 * MS]);
        let request = |at| Arrival {
            client: 1,
            ..Arrival::new(at, Role::Returning, MS)
        };
        let from = scenario.during.start + SECOND + 2 * MS;
        scenario.arbiter_stall = from..from + rng.random_range(400..800) * MS;
        scenario.add(rng, request(from - MS / 1_000), 2, Some(0));
        for node in 1..scenario.nodes {
            scenario.add(rng, request(from + 10 * MS), 60, Some(node));
            scenario.add(rng, request(from + 350 * MS), 20, Some(node));
        }
        scenario
    }

    /// Returns a scenario in which two nodes lag, and one of them stalls while the arbiter polls it for the slots of new clients.
    pub(super) fn of_two_lagging_nodes(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let mut scenario = Self::of_arbiter(seed, Fault::SlowNode, "12 concurrent", &[]);
        (scenario.nodes, scenario.faulty_node, scenario.is_arbiter_slow) = (rng.random_range(4..=6), 1, true);
        let start = scenario.during.start;
        let from = start + rng.random_range(1_000..1_100) * MS;
        (scenario.during.end, scenario.arbiter_stall) = (from + 2 * SECOND, from..from + 2 * SECOND);
        // The nodes notice their throttle because of the first burst.
        for (client, at) in (0..).zip([start + 10 * MS, from + 10 * MS, from + 300 * MS]) {
            let burst = Arrival {
                client,
                ..Arrival::new(at, Role::Burst, 2 * SECOND)
            };
            for node in 2..scenario.nodes {
                scenario.add(rng, burst, 12, Some(node));
            }
        }
        scenario
    }

    /// Returns a scenario with bursts of new clients while a node joins or leaves, which changes the number of arbiters.
    pub(super) fn of_resized_cluster(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let limit = pick(rng, &["20/hour", "10/hour burst 20", "20 concurrent"]);
        let mut scenario = Self::of_arbiter(seed, pick(rng, &[Fault::Join, Fault::Leave]), limit, &[]);
        let serving = pick(rng, &[16, 16, 32]);
        scenario.nodes = serving;
        for client in 0..20 {
            let at = scenario.during.start - 50 * MS + rng.random_range(0..500) * MS;
            let burst = Arrival {
                client,
                ..Arrival::new(at, Role::Burst, 2 * SECOND)
            };
            scenario.add(rng, burst, 40, None);
        }
        if scenario.fault == Fault::Leave {
            (scenario.faulty_node, scenario.nodes) = (serving, serving + 1);
        }
        scenario
    }

    fn of_stalled_holder(
        seed: u64,
        rng: &mut SmallRng,
        arbiter_stall: Range<Duration>,
        from: Duration,
    ) -> Self {
        let mut scenario = Self::of_arbiter(seed, Fault::Stall, "12 concurrent", &[]);
        (scenario.arbiter_stall, scenario.during) = (arbiter_stall, from..from + 2 * SECOND);
        scenario.faulty_node = rng.random_range(1..scenario.nodes);
        let request = |at| Arrival::new(at, Role::Returning, 6 * SECOND);
        scenario.add(rng, request(from - SECOND), 12, Some(scenario.faulty_node));
        for step in 1..10 {
            scenario.add(rng, request(from + step * 200 * MS), 6, None);
        }
        scenario
    }

    /// Returns a scenario in which a client uses 40 of its 100 hits on the arbiter, and the rest on other nodes while that one lags.
    pub(super) fn of_idle_lease(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(!seed);
        let mut scenario = Self::of_arbiter(seed, Fault::SlowNode, "100/hour", &[]);
        let request = |at| Arrival::new(at, Role::Returning, MS);
        let from = scenario.during.start;
        scenario.add(rng, request(from - 500 * MS), 40, Some(0));
        let at = from + rng.random_range(10..1_500) * MS;
        for node in 1..scenario.nodes {
            scenario.add(rng, request(at), 60, Some(node));
        }
        scenario
    }
}
