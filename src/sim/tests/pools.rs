//! Token buckets, concurrency limits, queues, bans and holds on a cluster, against exact central limiters.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::{Adjustment, Charge, Decision, Outcome, WaitLimits};
use weir_core::{Algorithm, CountBy, Hits, KeyHash, Rule, SyncMode, UnixMillis};

use super::seed_count;
use crate::cluster::fault::Fault;
use crate::cluster::network::LinkConfig;
use crate::requests::request::Request;
use crate::world::config::WorldConfig;
use crate::world::state::World;

pub(super) const MS: Duration = Duration::from_millis(1);
pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const KEY: KeyHash = KeyHash(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
/// The cluster sizes to test, each with its round-trip time in milliseconds.
const CLUSTER_SIZES_AND_RTTS: [(usize, u32); 6] = [(1, 0), (3, 1), (3, 40), (10, 1), (10, 40), (40, 4)];

pub(super) struct Cluster {
    pub(super) world: World,
    pub(super) rng: SmallRng,
}

pub(super) fn build_rule(limits: &[&str]) -> Rule {
    Rule::new("r", limits.iter().map(|text| text.parse().unwrap()))
}

pub(super) fn client_key(client: u128) -> KeyHash {
    KeyHash(KEY.0.wrapping_mul(client) | 1)
}

pub(super) fn build_charge(cost: u32) -> Charge {
    Charge {
        rule: 0,
        key: KEY,
        hits: Hits::try_new(cost).unwrap(),
    }
}

impl Cluster {
    pub(super) fn new(size: (usize, u32), limits: &[&str]) -> Self {
        Self::with_rule(size, build_rule(limits), 0.0, 1)
    }

    pub(super) fn with_rule((nodes, round_trip): (usize, u32), rule: Rule, loss: f64, seed: u64) -> Self {
        let config = WorldConfig {
            link: LinkConfig {
                delay: round_trip * MS / 2,
                jitter: round_trip * MS / 20,
                loss,
                ..LinkConfig::default()
            },
            judge: false,
            detection: (3 * SECOND, 3_500 * MS),
            ..WorldConfig::quiet(nodes, vec![rule], SyncMode::Gossip)
        };
        let mut world = World::new(config, seed);
        world.set_confirmation_patience(WaitLimits::CAP);
        world.waits.decision_log = Some(Vec::new());
        let rng = SmallRng::seed_from_u64(seed);
        let mut cluster = Self { world, rng };
        cluster.run_for(6 * SECOND);
        cluster
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        self.world.run_until(self.world.now() + time).unwrap();
    }

    pub(super) fn send_request(&mut self, node: usize, cost: u32, lasts: Duration) {
        let request = Request::with_one_charge(build_charge(cost), Duration::ZERO);
        self.world
            .send_request_with_duration(node, request, lasts)
            .unwrap();
    }

    pub(super) fn run_until_decided(&mut self) {
        let deadline = self.world.now() + 10 * SECOND;
        while self.world.waiting() > 0 {
            assert!(self.world.now() < deadline, "a request is never decided");
            self.run_for(MS / 4);
        }
    }

    /// Sends `requests` at once, round robin to all nodes. Returns how many were admitted.
    pub(super) fn send_burst(&mut self, requests: usize, cost: u32, lasts: Duration) -> u64 {
        let before = self.admitted_count();
        for node in self.world.alive().into_iter().cycle().take(requests) {
            self.send_request(node, cost, lasts);
        }
        self.run_until_decided();
        self.admitted_count() - before
    }

    /// Sends Poisson traffic, of which the fraction `skew` goes to the last node. Returns the arrival times.
    pub(super) fn send_traffic(
        &mut self,
        per_second: f64,
        time: Duration,
        skew: f64,
        lasts: Duration,
    ) -> Vec<Duration> {
        let (end, mut arrivals) = (self.world.now() + time, Vec::new());
        while self.world.now() < end {
            let nodes = self.world.alive();
            let is_skewed = self.rng.random_bool(skew);
            let at = if is_skewed {
                nodes.len() - 1
            } else {
                self.rng.random_range(0..nodes.len())
            };
            arrivals.push(self.world.now());
            self.send_request(nodes[at], 1, lasts);
            let gap = -self.rng.random::<f64>().max(1e-9).ln() / per_second;
            self.run_for(Duration::from_secs_f64(gap));
        }
        self.run_until_decided();
        arrivals
    }

    pub(super) fn send_and_await_decision(&mut self, node: usize) -> Decision {
        self.send_request(node, 1, Duration::ZERO);
        self.run_until_decided();
        self.decision_log().last().unwrap().2.clone()
    }

    pub(super) fn admitted_count(&self) -> u64 {
        self.world.oracle.total
    }

    fn decision_log(&self) -> &[(Duration, usize, Decision)] {
        self.world.waits.decision_log.as_deref().unwrap()
    }

    pub(super) fn admissions(&self) -> impl Iterator<Item = (Duration, usize)> {
        let admitted = self
            .decision_log()
            .iter()
            .filter(|(.., decision)| decision.outcome == Outcome::Admitted);
        admitted.map(|(at, node, _)| (*at, *node))
    }

    pub(super) fn wall_time(&self) -> UnixMillis {
        self.world.nodes[0].now(self.world.now()).wall
    }

    pub(super) fn inject(&mut self, fault: &Fault) {
        self.world.inject(fault);
    }

    pub(super) fn set_limits(&mut self, limits: &[&str]) {
        self.set_limits_on(&self.world.alive(), limits);
    }

    pub(super) fn set_limits_on(&mut self, nodes: &[usize], limits: &[&str]) {
        for node in nodes {
            let limiter = &self.world.nodes[*node].limiter;
            limiter.set_rules(vec![build_rule(limits)], self.wall_time());
        }
    }

    /// Replaces every node, the oldest first.
    pub(super) fn replace_nodes(&mut self) {
        for node in self.world.alive() {
            self.inject(&Fault::Join);
            self.run_for(4 * SECOND);
            self.inject(&Fault::Leave { node });
            self.run_for(4 * SECOND);
        }
    }
}

/// Returns the number of requests that one central bucket admits, if each may wait up to `wait`.
fn exact_bucket_admissions(arrivals: &[Duration], rate: f64, burst: f64, wait: Duration) -> f64 {
    let mut full_at = 0.0_f64;
    let admits = |at: &&Duration| {
        let next = full_at.max(at.as_secs_f64()) + 1.0 / rate;
        let fits = next - (**at + wait).as_secs_f64() <= burst / rate + 1e-9;
        full_at = if fits { next } else { full_at };
        fits
    };
    arrivals.iter().filter(admits).count() as f64
}

#[test]
fn a_simultaneous_burst_gets_exactly_the_tokens_or_slots() {
    for size in CLUSTER_SIZES_AND_RTTS {
        for (limit, cost, expected) in [
            ("1/minute burst 1", 1, 1),
            ("1/minute burst 5", 1, 5),
            ("1/minute burst 200", 1, 200),
            ("1/minute burst 100", 30, 3),
            ("1000/second burst 2000000000", 900_000_000, 2),
            ("1 concurrent", 1, 1),
            ("20 concurrent", 1, 20),
            ("200 concurrent", 1, 200),
        ] {
            let mut cluster = Cluster::new(size, &[limit]);
            let admitted = cluster.send_burst(size.0.max(3 * expected), cost, 60 * SECOND);
            assert_eq!(admitted, expected as u64, "{limit} on {size:?}");
            assert_eq!(cluster.world.waits().timed_out, 0, "{limit} on {size:?}");
        }
    }
}

#[test]
fn a_bucket_admits_what_a_central_one_does() {
    for size in CLUSTER_SIZES_AND_RTTS {
        for (rate, burst, load, skew, loss) in [
            (50_u32, 50_u32, 3.0, 0.0, 0.0),
            (50, 50, 3.0, 0.9, 0.0),
            (50, 10, 3.0, 0.0, 0.05),
            (50, 50, 0.95, 0.9, 0.0),
            (500, 100, 1.5, 0.0, 0.0),
        ] {
            let limit = format!("{rate}/second burst {burst}");
            let mut cluster = Cluster::with_rule(size, build_rule(&[&limit]), loss, 2);
            let arrivals = cluster.send_traffic(load * f64::from(rate), 8 * SECOND, skew, Duration::ZERO);
            let exact = exact_bucket_admissions(&arrivals, rate.into(), burst.into(), Duration::ZERO);
            let ratio = cluster.admitted_count() as f64 / exact;
            assert!(
                (0.98..=1.02).contains(&ratio),
                "{limit} at {load}, {skew} on {size:?}: {ratio}"
            );
        }
    }
}

#[test]
fn traffic_far_below_a_limit_does_not_wait() {
    for limit in ["1000/second burst 1000", "200 concurrent"] {
        let mut cluster = Cluster::new((10, 40), &[limit]);
        let arrivals = cluster.send_traffic(100.0, 5 * SECOND, 0.5, 20 * MS);
        assert_eq!(cluster.admitted_count(), arrivals.len() as u64);
        assert_eq!(cluster.world.waits().waits.len(), 0, "{limit}");
    }
}

#[test]
fn retry_after_names_the_second_in_which_the_next_token_is_there() {
    for size in [(1, 0), (3, 1), (10, 40)] {
        let mut cluster = Cluster::new(size, &["6/minute burst 3"]);
        assert_eq!(cluster.send_burst(9, 1, Duration::ZERO), 3);
        // Long enough for the arbiter to forget the key.
        cluster.run_for(3_500 * MS);
        let denial = cluster.send_and_await_decision(size.0 - 1);
        assert_eq!(denial.denier().unwrap().reset_seconds, 7, "{size:?}");
        cluster.run_for(6 * SECOND);
        assert_ne!(cluster.send_and_await_decision(0).outcome, Outcome::Admitted);
        cluster.run_for(SECOND);
        assert_eq!(cluster.send_burst(9, 1, Duration::ZERO), 1);
    }
}

#[test]
fn a_flood_of_denied_requests_sends_few_datagrams() {
    let mut cluster = Cluster::new((3, 1), &["1/minute burst 5"]);
    let before = cluster.world.datagrams_sent();
    let requests = cluster
        .send_traffic(5_000.0, 2 * SECOND, 0.0, Duration::ZERO)
        .len() as u64;
    assert_eq!(cluster.admitted_count(), 5);
    let datagrams = cluster.world.datagrams_sent() - before;
    assert!(datagrams < requests / 20, "{datagrams} for {requests}");
}

#[test]
fn an_empty_bucket_stays_empty_when_all_nodes_are_replaced_or_the_arbiter_crashes() {
    let mut cluster = Cluster::new((3, 1), &["1/hour burst 30"]);
    (0..20).for_each(|_| cluster.send_request(0, 1, Duration::ZERO));
    cluster.run_for(SECOND);
    cluster.inject(&Fault::Crash { node: 0 });
    cluster.run_for(5 * SECOND);
    assert_eq!(cluster.send_burst(4, 1, Duration::ZERO), 4);
    cluster.replace_nodes();
    assert_eq!(cluster.send_burst(30, 1, Duration::ZERO), 6);
}

#[test]
fn concurrency_never_exceeds_the_limit_and_no_node_starves() {
    for size in CLUSTER_SIZES_AND_RTTS {
        for (limit, skew, loss) in [(2, 0.0, 0.0), (20, 0.0, 0.0), (20, 0.9, 0.0), (100, 0.0, 0.05)] {
            let mut cluster =
                Cluster::with_rule(size, build_rule(&[&format!("{limit} concurrent")]), loss, 3);
            cluster.send_traffic(6.0 * limit as f64, 6 * SECOND, skew, 500 * MS);
            let case = format!("{limit} at {skew} on {size:?}");
            assert_eq!(cluster.world.waits.exchanges.in_flight_peak, limit, "{case}");
            // A central limiter admits 1.9 requests per slot and second at this load, and 1.6 with two slots.
            let per_slot = cluster.admitted_count() as f64 / limit as f64 / 6.0;
            assert!(
                per_slot > if limit == 2 { 1.2 } else { 1.7 },
                "{case}: {per_slot}"
            );
            let mut nodes = (0..size.0).filter(|_| skew == 0.0 && limit >= 2 * size.0);
            assert!(
                nodes.all(|node| cluster.admissions().any(|(_, at)| at == node)),
                "{case}"
            );
            cluster.run_for(SECOND);
            assert_eq!(cluster.send_burst(2 * limit, 1, SECOND), limit as u64, "{case}");
        }
    }
}

#[test]
fn a_client_with_exactly_as_many_workers_as_slots_is_never_denied() {
    for (size, limit) in [((3, 1), 1), ((3, 1), 20), ((10, 4), 3), ((10, 40), 20)] {
        let mut cluster = Cluster::new(size, &[&format!("{limit} concurrent")]);
        // Each worker sends its next request to any node as soon as the previous one has ended.
        let (lasts, mut ends, mut seen) = (7 * MS, vec![cluster.world.now(); limit], 0);
        for _ in 0..30_000 {
            let now = cluster.world.now();
            for _ in ends.extract_if(.., |end| *end <= now).collect::<Vec<_>>() {
                let node = cluster.rng.random_range(0..size.0);
                cluster.send_request(node, 1, lasts);
            }
            cluster.run_for(MS / 10);
            for (at, _, decision) in &cluster.decision_log()[seen..] {
                assert_eq!(
                    decision.outcome,
                    Outcome::Admitted,
                    "{limit} on {size:?} at {at:?}"
                );
                ends.push(*at + lasts);
            }
            seen = cluster.decision_log().len();
        }
        assert!(seen > 20 * limit, "{seen}");
    }
}

#[test]
fn a_worker_that_moves_to_another_node_during_a_recall_counts_once() {
    let mut cluster = Cluster::new((4, 40), &["4 concurrent"]);
    cluster.send_request(1, 1, 60 * MS);
    (0..3).for_each(|_| cluster.send_request(3, 1, 60 * SECOND));
    // The first recall of node 2 is lost, and so is the report that node 1 has released its slot.
    for (time, cuts) in [(30, &[(0, 2)][..]), (20, &[]), (20, &[(1, 0)])] {
        cuts.iter()
            .for_each(|(from, to)| cluster.world.network.cut(*from, *to, true));
        cluster.run_for(time * MS);
        cuts.iter()
            .for_each(|(from, to)| cluster.world.network.cut(*from, *to, false));
    }
    cluster.send_request(2, 1, 60 * SECOND);
    cluster.run_until_decided();
    assert_eq!(cluster.admitted_count(), 5);
}

#[test]
fn a_node_that_leaves_gives_the_others_no_slots_that_are_in_use() {
    // After one of the 6 nodes leaves, the limit of 5 equals the node count. The nodes learn of the leave at different times.
    for seed in 0..8 {
        let mut cluster = Cluster::with_rule((6, 1), build_rule(&["5 concurrent"]), 0.0, seed);
        (0..5).for_each(|_| cluster.send_request(0, 1, 600 * SECOND));
        cluster.inject(&Fault::Leave { node: 5 });
        cluster.run_for(3_750 * MS);
        assert_eq!(cluster.send_burst(5, 1, SECOND), 0, "seed {seed}");
    }
}

#[test]
fn a_new_arbiter_grants_no_slots_of_a_node_that_has_not_noticed_the_takeover() {
    let mut cluster = Cluster::new((3, 1), &["12 concurrent"]);
    (0..12).for_each(|_| cluster.send_request(2, 1, 600 * SECOND));
    cluster.run_for(1_300 * MS);
    cluster.inject(&Fault::Crash { node: 0 });
    (0..12).for_each(|_| cluster.send_request(1, 1, 600 * SECOND));
    cluster.run_until_decided();
    assert_eq!(cluster.admitted_count(), 12);
}

#[test]
fn the_slots_of_a_crashed_node_return_within_five_seconds_and_the_others_stay_taken() {
    // Node 0 is the arbiter.
    for crashed in [0, 2] {
        let mut cluster = Cluster::new((3, 1), &["12 concurrent"]);
        for node in [0, 1, 2].repeat(4) {
            cluster.send_request(node, 1, 600 * SECOND);
        }
        cluster.run_for(40 * SECOND);
        assert_eq!(cluster.send_burst(3, 1, SECOND), 0);
        cluster.inject(&Fault::Crash { node: crashed });
        cluster.run_for(4_900 * MS);
        assert_eq!(
            cluster.send_burst(12, 1, 600 * SECOND),
            4,
            "after the crash of {crashed}"
        );
        assert_eq!(cluster.world.waits.exchanges.in_flight_peak, 12);
    }
}

#[test]
fn a_node_that_joins_gets_no_slots_that_are_in_use() {
    for nodes in [1, 3] {
        let mut cluster = Cluster::new((nodes, 1), &["30 concurrent"]);
        assert_eq!(cluster.send_burst(60, 1, 600 * SECOND), 30);
        cluster.inject(&Fault::Join);
        cluster.run_for(3_600 * MS);
        cluster.send_traffic(50.0, 8 * SECOND, 0.9, SECOND);
        assert_eq!(cluster.admitted_count(), 30, "{nodes} nodes");
    }
}

#[test]
fn a_node_that_returns_to_its_implicit_lease_during_a_partition_gets_no_extra_slot() {
    for seed in 0..seed_count(40) {
        let mut cluster = Cluster::with_rule((5, 1), build_rule(&["6 concurrent"]), 0.0, seed);
        (0..2).for_each(|_| cluster.send_request(0, 1, 600 * SECOND));
        // Every node gets a held lease, and then returns its lease to the arbiter.
        assert_eq!(cluster.send_burst(10, 1, 500 * MS), 4);
        cluster.run_for(700 * MS);
        // Some partitions last long enough for only one side to declare the other dead.
        let lasts = if seed % 4 == 0 { 400..3_000 } else { 3_000..3_500 };
        let lasts = cluster.rng.random_range(lasts) * MS;
        cluster.inject(&Fault::Partition {
            side: Vec::from_iter(3 + seed as usize % 2..5),
            one_way: false,
            lasts,
        });
        cluster.send_request(4, 1, MS);
        cluster.run_for(lasts + 6 * SECOND);
        let before = cluster.admitted_count();
        for node in (0..5).cycle().take(9) {
            cluster.send_request(node, 1, 600 * SECOND);
            cluster.run_until_decided();
        }
        assert_eq!(cluster.admitted_count() - before, 4, "seed {seed}, {lasts:?}");
    }
}

#[test]
fn no_slot_leaks_under_random_disconnects_crashes_and_partitions() {
    for seed in 0..6 {
        let limits = ["15 concurrent", "queue 20 for 300ms"];
        let mut cluster =
            Cluster::with_rule((5, 4), build_rule(&limits[..1 + seed as usize % 2]), 0.05, seed);
        let mut crashed = None;
        for step in 0..8_000 {
            let alive = cluster.world.alive();
            let node = alive[cluster.rng.random_range(0..alive.len())];
            let request = Request {
                stays: cluster.rng.random_range(0..100) * MS,
                ..Request::with_one_charge(build_charge(1), Duration::ZERO)
            };
            let lasts = cluster.rng.random_range(0..200) * MS;
            cluster
                .world
                .send_request_with_duration(node, request, lasts)
                .unwrap();
            cluster.run_for(3 * MS);
            match (step % 2_000, crashed) {
                (100, _) => cluster.inject(&Fault::Crash {
                    node: *crashed.insert(node),
                }),
                (900, Some(node)) => cluster.inject(&Fault::Restart { node }),
                (1_500, _) => cluster.inject(&Fault::Partition {
                    side: vec![node],
                    one_way: step > 4_000,
                    lasts: 1_500 * MS,
                }),
                _ => {}
            }
        }
        assert!(cluster.world.waits().gone > 100 && cluster.world.faults().lost > 0);
        cluster.run_for(6 * SECOND);
        assert_eq!(cluster.send_burst(45, 1, 60 * SECOND), 15, "seed {seed}");
    }
}

#[test]
fn a_queue_paces_a_bucket_and_serves_every_node() {
    for size in CLUSTER_SIZES_AND_RTTS {
        for skew in [0.0, 0.9] {
            let mut cluster = Cluster::new(size, &["50/second burst 10", "queue 200 for 1s"]);
            let arrivals = cluster.send_traffic(150.0, 10 * SECOND, skew, Duration::ZERO);
            let ratio =
                cluster.admitted_count() as f64 / exact_bucket_admissions(&arrivals, 50.0, 10.0, SECOND);
            assert!((0.98..=1.02).contains(&ratio), "{skew} on {size:?}: {ratio}");
            let times: Vec<_> = cluster.admissions().map(|(at, _)| at).collect();
            let quickest = times.windows(64).map(|run| run[63] - run[0]).min().unwrap();
            assert!(
                quickest > SECOND,
                "more than rate and burst in {quickest:?} on {size:?}"
            );
            let longest = cluster.world.waits().percentile(100).unwrap();
            assert!(
                longest <= SECOND + 3 * size.1 * MS + 10 * MS,
                "{longest:?} on {size:?}"
            );
            let mut nodes = (0..size.0).filter(|_| skew == 0.0 || size.0 <= 10);
            assert!(nodes.all(|node| cluster.admissions().any(|(_, at)| at == node)));
        }
    }
}

#[test]
fn a_queue_with_a_burst_of_one_reaches_its_rate() {
    for size in [(1, 0), (3, 1), (10, 4)] {
        for rate in [300_u32, 700] {
            let limit = format!("{rate}/second burst 1");
            let mut cluster = Cluster::new(size, &[&limit, "queue 5000 for 10s"]);
            let started = cluster.world.now();
            assert_eq!(
                cluster.send_burst(2 * rate as usize, 1, Duration::ZERO),
                2 * u64::from(rate)
            );
            let took = (cluster.world.now() - started).as_secs_f64();
            assert!((1.96..=2.04).contains(&took), "{limit} on {size:?}: {took}");
        }
    }
}

#[test]
fn retry_after_covers_all_limits_of_a_request() {
    for limits in [
        &["1/second", "1/minute burst 1"][..],
        &["1/minute", "1/second burst 1"],
        &["1/minute", "ban 1s after 1/hour"],
    ] {
        for size in [(1, 0), (3, 1)] {
            let mut cluster = Cluster::new(size, limits);
            assert_eq!(cluster.send_and_await_decision(0).outcome, Outcome::Admitted);
            cluster.run_for(200 * MS);
            // The second denial is by the ban.
            let denials = [(); 2].map(|()| cluster.send_and_await_decision(size.0 - 1));
            cluster.run_for(Duration::from_secs(denials[1].denier().unwrap().reset_seconds));
            assert_eq!(
                cluster.send_and_await_decision(0).outcome,
                Outcome::Admitted,
                "{limits:?} on {size:?}"
            );
        }
    }
}

#[test]
fn a_queue_is_bounded_and_charges_nothing_to_clients_that_disconnect() {
    for size in [(1, 0), (3, 1), (10, 40)] {
        for limit in ["1/2s burst 1", "1 concurrent", "1/2s"] {
            let mut cluster = Cluster::new(size, &[limit, "queue 3 for 30s"]);
            let node = size.0 - 1;
            cluster.send_request(node, 1, 2 * SECOND);
            cluster.run_for(300 * MS);
            for _ in 0..5 {
                let request = Request {
                    stays: 500 * MS,
                    ..Request::with_one_charge(build_charge(1), Duration::ZERO)
                };
                cluster.world.arrive(node, request).unwrap();
            }
            cluster.run_for(400 * MS);
            assert_eq!(cluster.world.waiting(), 3, "{limit} on {size:?}");
            cluster.run_for(200 * MS);
            cluster.send_request(0, 1, SECOND);
            cluster.run_for(1_500 * MS);
            assert_eq!(
                (cluster.admitted_count(), cluster.world.waiting()),
                (2, 0),
                "{limit} on {size:?}"
            );
        }
    }
}

#[test]
fn a_queue_for_a_window_uses_every_window_and_serves_every_node() {
    for (size, algorithm) in [
        ((3, 1), Algorithm::Fixed),
        ((3, 20), Algorithm::Sliding),
        ((10, 4), Algorithm::Fixed),
    ] {
        let mut queued = build_rule(&["5/second", "queue 50 for 3s"]);
        queued.options.algorithm = algorithm;
        let mut cluster = Cluster::with_rule(size, queued, 0.0, 4);
        cluster.send_traffic(30.0, 30 * SECOND, 0.0, Duration::ZERO);
        let admitted = cluster.admitted_count();
        assert!(
            (150..=170).contains(&admitted),
            "{algorithm} on {size:?}: {admitted}"
        );
        let share = |node| cluster.admissions().filter(|(_, at)| *at == node).count();
        let shares: Vec<_> = (0..size.0).map(share).collect();
        assert!(shares.iter().all(|share| share * size.0 * 5 >= 150), "{shares:?}");
    }
}

#[test]
fn a_request_that_one_limit_denies_costs_nothing_under_the_others() {
    for size in [(1, 0), (3, 1), (10, 40)] {
        let mut cluster = Cluster::new(size, &["20/year", "1/hour burst 12", "5 concurrent"]);
        let mut admitted = Vec::new();
        for _ in 0..4 {
            admitted.push(cluster.send_burst(10, 1, SECOND));
            cluster.run_for(3 * SECOND);
        }
        assert_eq!(admitted, [5, 5, 2, 0], "{size:?}");
        assert_eq!(cluster.send_and_await_decision(0).windows[0].remaining, 8);
    }
}

#[test]
fn a_ban_reaches_all_nodes_outlives_them_and_can_be_lifted() {
    for size in [(3, 1), (10, 40)] {
        let mut cluster = Cluster::new(size, &["1/second burst 1", "ban 10m after 5/hour"]);
        for node in (0..size.0).cycle().take(6) {
            assert!(
                cluster.world.nodes[node]
                    .limiter
                    .bans(cluster.wall_time())
                    .is_empty()
            );
            cluster.send_and_await_decision(node);
            cluster.run_for(size.1 * MS);
        }
        let until = cluster.world.nodes[0].limiter.bans(cluster.wall_time())[0].until;
        let is_banned = |cluster: &mut Cluster, node| {
            cluster
                .send_and_await_decision(node)
                .denier()
                .is_some_and(|state| state.is_ban())
        };
        assert!((0..size.0).all(|node| is_banned(&mut cluster, node)));
        cluster.replace_nodes();
        let nodes = cluster.world.alive();
        assert!(nodes.iter().all(|node| is_banned(&mut cluster, *node)));
        let (limiter, now) = (&cluster.world.nodes[nodes[0]].limiter, cluster.wall_time());
        assert_eq!(
            limiter.bans(now)[0].until,
            until,
            "denials under a ban do not extend it"
        );
        assert!(limiter.lift_ban(0, KEY, now));
        cluster.run_for(200 * MS);
        assert_eq!(
            cluster.send_and_await_decision(nodes[1]).outcome,
            Outcome::Admitted
        );
        // The count of denials is reset.
        let bans: Vec<_> = (0..6).map(|_| is_banned(&mut cluster, nodes[2])).collect();
        assert_eq!(bans, [false, false, false, false, false, true]);
        cluster.run_for(601 * SECOND);
        assert_eq!(
            cluster.send_and_await_decision(nodes[0]).outcome,
            Outcome::Admitted
        );
    }
}

#[test]
fn hits_refunded_on_another_node_can_be_spent_again_exactly_once() {
    for size in [(3, 1), (10, 40)] {
        let service = Rule {
            count_by: CountBy::Descriptor,
            ..build_rule(&["100000/year"])
        };
        let mut cluster = Cluster::with_rule(size, service, 0.0, 5);
        assert_eq!(cluster.send_burst(30, 10_000, Duration::ZERO), 10);
        cluster.run_for(SECOND);
        for (refund, used, admitted) in [(35_000, 65_000, 3), (1_000_000, 0, 10)] {
            let limiter = &cluster.world.nodes[1].limiter;
            let usage = limiter.adjust(0, KEY, Adjustment::Refund(refund), cluster.wall_time());
            assert_eq!(usage.used[..], [used]);
            cluster.run_for(SECOND);
            assert_eq!(
                cluster.send_burst(30, 10_000, Duration::ZERO),
                admitted,
                "{size:?}"
            );
            cluster.run_for(SECOND);
        }
    }
}

#[test]
fn leases_follow_a_limit_that_requests_state() {
    let service = Rule {
        count_by: CountBy::Descriptor,
        ..build_rule(&["1/year"])
    };
    let mut cluster = Cluster::with_rule((10, 4), service, 0.0, 6);
    for (limit, admitted) in [(0, 0), (25, 25), (40, 15), (30, 0)] {
        for node in &cluster.world.nodes {
            node.limiter.state_limit(0, KEY, Some(limit), cluster.wall_time());
        }
        assert_eq!(
            cluster.send_burst(100, 1, Duration::ZERO),
            admitted,
            "limit {limit}"
        );
        cluster.run_for(SECOND);
    }
}

#[test]
fn queued_requests_follow_a_change_of_their_rule() {
    for size in [(1, 0), (3, 1)] {
        for (before, after, admitted) in [
            ("1 concurrent", Some("3 concurrent"), 3),
            ("1 concurrent", None, 4),
            ("1/minute burst 1", None, 4),
            ("1/minute", Some("3/minute"), 3),
        ] {
            let mut cluster = Cluster::new(size, &[before, "queue 9 for 5m"]);
            (0..4).for_each(|_| cluster.send_request(size.0 - 1, 1, 600 * SECOND));
            cluster.run_for(SECOND);
            assert_eq!(cluster.admitted_count(), 1);
            for node in &cluster.world.nodes {
                let rules = after.map(|limit| build_rule(&[limit, "queue 9 for 5m"]));
                node.limiter
                    .set_rules(rules.into_iter().collect(), cluster.wall_time());
            }
            cluster.run_for(SECOND);
            assert_eq!(
                cluster.admitted_count(),
                admitted,
                "{before} to {after:?} on {size:?}"
            );
        }
    }
}

#[test]
fn a_lowered_limit_applies_although_a_holder_gets_no_new_request() {
    let mut cluster = Cluster::new((3, 1), &["20 concurrent"]);
    (0..5).for_each(|_| cluster.send_request(1, 1, 600 * SECOND));
    cluster.run_for(SECOND);
    for node in &cluster.world.nodes {
        node.limiter
            .set_rules(vec![build_rule(&["6 concurrent"])], cluster.wall_time());
    }
    cluster.run_for(SECOND);
    for _ in 0..10 {
        cluster.send_request(2, 1, 600 * SECOND);
        cluster.run_for(100 * MS);
    }
    assert_eq!(cluster.admitted_count(), 6);
}

#[test]
fn requests_that_waited_for_a_slot_are_still_paced() {
    let mut cluster = Cluster::new((3, 1), &["5/second burst 1", "1 concurrent", "queue 50 for 1m"]);
    cluster.send_request(0, 1, 5 * SECOND);
    cluster.run_for(100 * MS);
    assert_eq!(cluster.send_burst(12, 1, MS), 12);
    let times: Vec<_> = cluster.admissions().map(|(at, _)| at).collect();
    assert!(
        times.windows(2).all(|pair| pair[1] - pair[0] > 190 * MS),
        "{times:?}"
    );
}
