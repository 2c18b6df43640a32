//! A full table, a long history and many clients, with default settings.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::{Charge, WaitLimits};
use weir_core::gossip::codec::{Body, Delta, DeltaRow, Frame, Interval, encode};
use weir_core::replica::{Generation, ReplicaId};
use weir_core::table::CapacityLoss;
use weir_core::{Hits, KeyHash, RowKey, Rule, SyncMode};

use crate::cluster::fault::Fault;
use crate::requests::request::Request;
use crate::world::config::WorldConfig;
use crate::world::state::World;

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

struct Cluster {
    world: World,
    rng: SmallRng,
}

fn client_key(number: u64) -> KeyHash {
    KeyHash(SmallRng::seed_from_u64(number).random())
}

impl Cluster {
    /// Starts `nodes` nodes with one rule for each of `limits`.
    fn new(nodes: usize, max_keys: u32, limits: &[&str]) -> Self {
        let rule = |(at, limit): (usize, &&str)| Rule::new(format!("r{at}"), [limit.parse().unwrap()]);
        let rules = limits.iter().enumerate().map(rule).collect();
        let config = WorldConfig {
            max_keys,
            judge: false,
            ..WorldConfig::quiet(nodes, rules, SyncMode::Gossip)
        };
        let mut world = World::new(config, 1);
        world.set_confirmation_patience(WaitLimits::CAP);
        let rng = SmallRng::seed_from_u64(1);
        let mut cluster = Self { world, rng };
        cluster.run_for(2 * SECOND);
        cluster
    }

    fn run_for(&mut self, time: Duration) {
        self.world.run_until(self.world.now() + time).unwrap();
    }

    /// Sends one request to `node`, or to a random one.
    fn send_request(&mut self, node: Option<usize>, rule: usize, number: u64) {
        let alive = self.world.alive();
        let node = node.unwrap_or_else(|| alive[self.rng.random_range(0..alive.len())]);
        let charge = Charge {
            rule,
            key: client_key(number),
            hits: Hits::ONE,
        };
        self.world
            .arrive(node, Request::with_one_charge(charge, Duration::ZERO))
            .unwrap();
    }

    /// Sends one request for each of `clients`, `pause` apart. Returns how many were admitted.
    fn send_once_per_client(
        &mut self,
        node: Option<usize>,
        rule: usize,
        clients: impl Iterator<Item = u64>,
        pause: Duration,
    ) -> u64 {
        let before = self.world.oracle.total;
        for number in clients {
            self.send_request(node, rule, number);
            self.run_for(pause);
        }
        self.run_for(300 * MS);
        assert_eq!(self.world.waiting(), 0);
        self.world.oracle.total - before
    }

    fn client_row_key(&self, rule: usize, number: u64) -> RowKey {
        let rule = self.world.rule(rule);
        let period = rule.windows[0].period;
        RowKey {
            rule: rule.id(period),
            window: period.window_at(self.world.node(0).now(self.world.now()).wall),
            key: client_key(number),
        }
    }

    fn client_admitted_hits(&self, rule: usize, number: u64) -> u64 {
        self.world.oracle.admitted(&self.client_row_key(rule, number))
    }

    fn capacity_loss_count(&self, node: usize, loss: CapacityLoss) -> u64 {
        self.world.node(node).limiter.counters().losses().total(loss)
    }

    /// Adds a node, and returns its index once it has caught up. Calls `meanwhile` to advance the cluster while waiting.
    fn join_and_catch_up(&mut self, meanwhile: impl Fn(&mut Self, usize)) -> usize {
        self.world.inject(&Fault::Join);
        let (node, deadline) = (self.world.nodes.len() - 1, self.world.now() + 60 * SECOND);
        while self.world.replication(node).replicas() < 2 || !self.world.replication(node).is_caught_up() {
            assert!(self.world.now() < deadline, "the join does not end");
            meanwhile(self, node);
        }
        assert!(!self.world.replication(node).misses_counts());
        node
    }

    /// Gives every node the logs of `pods` former pods, each with one hit for each of the first `clients`.
    fn add_former_pod_logs(&mut self, pods: u64, clients: u64) {
        let rows: Vec<_> = (0..clients)
            .map(|number| self.client_row_key(0, number))
            .collect();
        for pod in 0..pods {
            let sender = ReplicaId {
                node: format!("weir-5d8f7c9b6d-{pod:05}").parse().unwrap(),
                generation: Generation(1_767_000_000_000_000),
            };
            let row = |(version, key): (u64, &RowKey)| DeltaRow {
                version,
                subject: None,
                key: *key,
                count: 1,
                grants: Vec::new(),
            };
            let delta = Delta {
                log: sender.clone(),
                interval: Interval {
                    after: 0,
                    to: clients,
                },
                complete_at: clients,
                paused: false,
                rows: (1..).zip(&rows).map(row).collect(),
            };
            self.world.deliver_to_all_nodes(&encode(&Frame {
                sender,
                sent_at: self.world.node(0).now(self.world.now()).wall,
                body: Body::Deltas(vec![delta]),
            }));
        }
        self.run_for(3 * SECOND);
    }

    /// Returns the datagrams that all nodes send during `act`.
    fn count_datagrams(&mut self, act: impl FnOnce(&mut Self)) -> u64 {
        let before = self.world.datagrams_sent();
        act(self);
        self.world.datagrams_sent() - before
    }
}

#[test]
fn a_table_three_times_over_admits_new_clients_and_limits_heavy_ones() {
    const HEAVY: std::ops::Range<u64> = 1_000_000..1_000_020;
    for (nodes, entry) in [(1, None), (2, None), (3, Some(0)), (5, None), (10, None)] {
        let mut cluster = Cluster::new(nodes, 1_024, &["100/hour"]);
        for visitor in 0..3_072 {
            for _ in 0..=visitor % 3 {
                cluster.send_request(entry, 0, visitor);
            }
            // Heavy clients start slowly enough to be evicted, at different rates.
            for heavy in HEAVY.filter(|heavy| visitor % (20 + 60 * (heavy % 20)) == 0) {
                cluster.send_request(None, 0, heavy);
            }
            cluster.run_for(MS);
        }
        cluster.run_for(300 * MS);
        assert!(
            (0..nodes).all(|node| cluster.capacity_loss_count(node, CapacityLoss::CounterEvicted) >= 2_048)
        );
        assert!(
            (0..3_072).all(|visitor| cluster.client_admitted_hits(0, visitor) == 1 + visitor % 3),
            "{nodes} nodes"
        );
        for heavy in HEAVY {
            let pause = if heavy % 2 == 0 { MS } else { Duration::ZERO };
            cluster.send_once_per_client(None, 0, std::iter::repeat_n(heavy, 300), pause);
            let admitted = cluster.client_admitted_hits(0, heavy);
            assert!(
                (95..=105).contains(&admitted),
                "{nodes} nodes admitted {admitted} of {heavy}"
            );
        }
    }
}

#[test]
fn new_clients_get_a_small_limit_in_full_from_a_full_table() {
    for nodes in [1, 5, 10] {
        let mut cluster = Cluster::new(nodes, 1_024, &["5/hour"]);
        assert_eq!(
            cluster.send_once_per_client(None, 0, 0..3_072, MS),
            3_072,
            "{nodes} nodes"
        );
        let newcomers = (5_000..5_020).flat_map(|number| [number; 8]);
        assert_eq!(
            cluster.send_once_per_client(None, 0, newcomers, 5 * MS),
            100,
            "{nodes} nodes"
        );
        // The first visitors have been evicted, and still have four requests left.
        let returning = (0..20).flat_map(|number| [number; 8]);
        assert_eq!(
            cluster.send_once_per_client(None, 0, returning, 5 * MS),
            80,
            "{nodes} nodes"
        );
    }
}

#[test]
fn a_crowd_under_one_rule_changes_nothing_under_another() {
    let mut cluster = Cluster::new(3, 1_024, &["5/day", "1000/hour"]);
    let twice = |clients: std::ops::Range<u64>| clients.flat_map(|number| [number; 2]);
    assert_eq!(cluster.send_once_per_client(None, 0, twice(0..100), MS), 200);
    cluster.send_once_per_client(None, 1, twice(0..20_000), MS / 10);
    assert!(cluster.capacity_loss_count(0, CapacityLoss::EvictedCountMerged) > 0);
    let users = (0..200).flat_map(|number| [number; 6]);
    assert_eq!(
        cluster.send_once_per_client(None, 0, users, MS),
        100 * 3 + 100 * 5
    );
}

#[test]
fn the_whole_table_serves_the_clients_of_one_node_and_of_its_successors() {
    let mut cluster = Cluster::new(2, 1_024, &["1/hour"]);
    assert_eq!(cluster.send_once_per_client(Some(0), 0, 0..1_024, MS), 1_024);
    cluster.world.inject(&Fault::Crash { node: 0 });
    cluster.run_for(3 * SECOND);
    let joined = cluster.join_and_catch_up(|cluster, _| cluster.run_for(20 * MS));
    for node in [1, joined] {
        assert!((0..1_024).all(|number| cluster.world.known(node, &cluster.client_row_key(0, number)) == 1));
        assert!(
            CapacityLoss::ALL
                .iter()
                .all(|loss| cluster.capacity_loss_count(node, *loss) == 0)
        );
    }
}

#[test]
fn a_full_table_keeps_its_heavy_clients_through_a_rolling_restart() {
    let mut cluster = Cluster::new(3, 1_024, &["100/hour"]);
    cluster.send_once_per_client(None, 0, 1..1_500, MS);
    assert_eq!(
        cluster.send_once_per_client(None, 0, std::iter::repeat_n(0, 60), MS),
        60
    );
    cluster.send_once_per_client(None, 0, 1_500..3_072, MS);
    for node in 0..3 {
        cluster.join_and_catch_up(|cluster, _| cluster.run_for(20 * MS));
        cluster.world.inject(&Fault::Leave { node });
        cluster.run_for(3 * SECOND);
    }
    assert_eq!(
        cluster.send_once_per_client(None, 0, std::iter::repeat_n(0, 100), MS),
        40
    );
}

#[test]
fn a_join_costs_in_proportion_to_the_history_and_an_idle_node_does_not() {
    let [(short, short_idle), (long, long_idle)] = [1_250, 5_000].map(|pods| {
        let mut cluster = Cluster::new(3, 1_024, &["6000/month"]);
        cluster.add_former_pod_logs(pods, 20);
        let join = cluster.count_datagrams(|cluster| _ = cluster.join_and_catch_up(|cluster, _| cluster.run_for(20 * MS)));
        assert!((0..20).all(|number| cluster.world.known(3, &cluster.client_row_key(0, number)) == pods));
        cluster.run_for(3 * SECOND);
        let idle = cluster.count_datagrams(|cluster| cluster.run_for(10 * SECOND));
        let leave = cluster.count_datagrams(|cluster| {
            cluster.world.inject(&Fault::Leave { node: 0 });
            cluster.run_for(2 * SECOND);
        });
        println!("{pods} former pods: {join} datagrams for a join, {leave} for a departure, {idle} in 10 idle seconds");
        assert!(leave < 1_000);
        let requests = std::iter::repeat_n(0, 5_000);
        assert_eq!(cluster.send_once_per_client(Some(3), 0, requests, MS / 10), 6_000 - pods);
        (join, idle)
    });
    assert!(long < 5 * short && long_idle < short_idle * 3 / 2 && long_idle < 600);
}

#[test]
fn a_join_after_a_long_history_completes_on_a_lossy_network() {
    let mut cluster = Cluster::new(2, 1_024, &["6000/month"]);
    cluster.add_former_pod_logs(2_000, 20);
    let link = crate::cluster::network::LinkConfig {
        loss: 0.1,
        ..cluster.world.config.link
    };
    cluster.world.set_link(link);
    let node = cluster.join_and_catch_up(|cluster, _| cluster.run_for(20 * MS));
    assert!((0..20).all(|number| cluster.world.known(node, &cluster.client_row_key(0, number)) == 2_000));
}

#[test]
fn a_throttled_node_receives_no_more_frames_for_a_join_than_a_fast_one() {
    let [fast, throttled] = [Duration::ZERO, 95 * MS].map(|lasts| {
        let mut cluster = Cluster::new(3, 65_536, &["10/hour"]);
        cluster.send_once_per_client(None, 0, 0..60_000, MS / 100);
        let repairs = |cluster: &Cluster| {
            (0..3)
                .map(|node| cluster.world.replication(node).stats().repairs)
                .sum::<u64>()
        };
        let before = repairs(&cluster);
        let node = cluster.join_and_catch_up(|cluster, node| {
            cluster.world.inject(&Fault::Pause { node, lasts });
            cluster.run_for(100 * MS);
        });
        assert_eq!(cluster.world.replication(node).stats().rows, 60_000);
        repairs(&cluster) - before
    });
    println!("{fast} frames for a fast join, {throttled} for a throttled one");
    assert!(fast < 60_000 / 40 && throttled < fast * 5 / 4);
}

#[test]
fn small_clients_share_datagrams_and_a_heavy_one_still_gets_its_limit() {
    let mut cluster = Cluster::new(10, 16_384, &["100/hour"]);
    let small = (0..12_000).map(|request| request % 4_000);
    let sent = cluster
        .count_datagrams(|cluster| assert_eq!(cluster.send_once_per_client(None, 0, small, MS / 2), 12_000));
    println!("{sent} datagrams for 12,000 requests");
    assert!(sent < 12_000 * 8 / 10);
    for (heavy, pause) in [(10_000, Duration::ZERO), (10_001, MS / 10), (10_002, 5 * MS)] {
        let mixed = (0..600).map(|request| if request % 2 == 0 { heavy } else { request });
        cluster.send_once_per_client(None, 0, mixed, pause);
        assert_eq!(cluster.client_admitted_hits(0, heavy), 100);
    }
}

#[test]
fn a_small_cluster_and_a_single_client_keep_an_exact_countdown() {
    for (nodes, limit, clients) in [(5, "10/hour", 500), (10, "50/hour", 1)] {
        let mut cluster = Cluster::new(nodes, 4_096, &[limit]);
        for request in 0..10 * clients.max(5) {
            let number = request / 10 % clients;
            cluster.send_request(Some(request as usize % nodes), 0, number);
            cluster.run_for(6 * MS);
            let (row, admitted) = (
                cluster.client_row_key(0, number),
                cluster.client_admitted_hits(0, number),
            );
            assert!(
                (0..nodes).all(|node| cluster.world.known(node, &row) == admitted),
                "request {request}"
            );
        }
    }
}

/// The maximum number of idle ledgers on an arbiter, and of requests that wait for leases.
const LEDGERS_OR_WAITERS_MAX: u64 = 1 << 16;

#[test]
fn limits_stay_exact_with_more_ledgers_than_an_arbiter_keeps() {
    // With a limit below the number of nodes, every client needs a ledger.
    let (mut cluster, clients) = (
        Cluster::new(2, 1 << 17, &["1/year"]),
        LEDGERS_OR_WAITERS_MAX + 2_000,
    );
    for number in 0..clients {
        cluster.send_request(Some(0), 0, number);
        if number % 64 == 0 {
            cluster.send_request(Some(1), 0, number);
            cluster.run_for(MS);
        }
    }
    cluster.run_for(SECOND);
    assert!((0..clients).all(|number| cluster.client_admitted_hits(0, number) == 1));
}

#[test]
fn requests_beyond_the_bound_of_waiting_ones_are_decided_by_the_counts_and_reported() {
    let mut cluster = Cluster::new(2, 1 << 17, &["1/year"]);
    let is_reported = |cluster: &Cluster| {
        let counters = cluster.world.node(1).limiter.counters();
        counters.last_lease_timeout().is_some()
    };
    (0..LEDGERS_OR_WAITERS_MAX).for_each(|number| cluster.send_request(Some(1), 0, number));
    assert_eq!((cluster.world.oracle.total, is_reported(&cluster)), (0, false));
    cluster.send_request(Some(1), 0, LEDGERS_OR_WAITERS_MAX);
    assert_eq!((cluster.world.oracle.total, is_reported(&cluster)), (1, true));
    cluster.run_for(SECOND);
    assert_eq!(cluster.world.oracle.total, LEDGERS_OR_WAITERS_MAX + 1);
}
