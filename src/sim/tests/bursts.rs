//! Burst protection in gossip mode, with default settings: admitted hits, waits and datagrams.

use std::time::Duration;

use proptest::prelude::{ProptestConfig, prop_assert_eq, proptest};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::{Charge, WaitLimits};
use weir_core::gossip::LinkState;
use weir_core::{Algorithm, Hits, Rule, SyncMode, UnixMillis};

use super::pools::client_key;
use crate::cluster::fault::Fault;
use crate::cluster::network::LinkConfig;
use crate::requests::request::{Request, WaitReport};
use crate::world::config::WorldConfig;
use crate::world::state::World;

const MS: Duration = Duration::from_millis(1);

/// A cluster that has measured its round-trip times.
struct Cluster {
    world: World,
    round_trip: Duration,
}

fn build_rule(name: &str, limit: u32) -> Rule {
    Rule::new(name, [format!("{limit}/hour").parse().unwrap()])
}

fn world_config(nodes: usize, rules: Vec<Rule>, round_trip: Duration) -> WorldConfig {
    WorldConfig {
        link: LinkConfig {
            delay: round_trip / 2,
            jitter: round_trip / 100,
            ..LinkConfig::default()
        },
        judge: false,
        detection: (3_000 * MS, 3_500 * MS),
        ..WorldConfig::quiet(nodes, rules, SyncMode::Gossip)
    }
}

fn build_charge(rule: usize, client: u128, cost: u32) -> Charge {
    Charge {
        rule,
        key: client_key(client),
        hits: Hits::try_new(cost).unwrap(),
    }
}

impl Cluster {
    fn new(nodes: usize, limit: u32, round_trip: Duration) -> Self {
        Self::with_config(
            world_config(nodes, vec![build_rule("r", limit)], round_trip),
            WaitLimits::CAP,
            1,
        )
    }

    fn with_config(config: WorldConfig, wait: Duration, seed: u64) -> Self {
        let round_trip = 2 * config.link.delay;
        let mut world = World::new(config, seed);
        world.set_confirmation_patience(wait);
        let mut cluster = Self { world, round_trip };
        cluster.run_for(2_000 * MS);
        cluster
    }

    fn run_for(&mut self, time: Duration) {
        self.world.run_until(self.world.now() + time).unwrap();
    }

    fn send_request(&mut self, node: usize, charges: &[Charge]) {
        let request = Request {
            charges: charges.into(),
            wait: Duration::ZERO,
            stays: Duration::MAX,
        };
        self.world.arrive(node, request).unwrap();
    }

    fn run_until_decided(&mut self) {
        let deadline = self.world.now() + WaitLimits::CAP;
        while self.world.waiting() > 0 {
            assert!(self.world.now() <= deadline, "a request waits beyond the cap");
            self.run_for(self.round_trip / 4);
        }
    }

    /// Sends `requests` of one client round robin to `nodes`, evenly spread over `within`. Returns how many were admitted.
    fn send_burst(&mut self, nodes: &[usize], charge: Charge, requests: u32, within: Duration) -> u64 {
        let before = self.world.oracle.total;
        for node in nodes.iter().cycle().take(requests as usize) {
            self.send_request(*node, &[charge]);
            self.run_for(within / requests);
        }
        self.run_until_decided();
        self.world.oracle.total - before
    }

    /// Returns the total of the admitted hits over all rows.
    fn admitted_hits(&self) -> u64 {
        self.world
            .oracle
            .rows()
            .flat_map(|(_, by_node)| by_node.values())
            .sum()
    }

    fn all_nodes(&self) -> Vec<usize> {
        self.world.alive()
    }

    /// Returns a percentile of all waits, admitted or denied, in round trips.
    fn wait_percentile_round_trips(&self, percent: usize) -> f64 {
        let WaitReport { waits, in_vain, .. } = self.world.waits();
        let all = WaitReport {
            waits: [&waits[..], in_vain].concat(),
            ..WaitReport::default()
        };
        all.percentile(percent)
            .unwrap_or_default()
            .div_duration_f64(self.round_trip)
    }
}

#[test]
fn a_burst_admits_exactly_the_limit_within_two_and_a_half_round_trips() {
    for (nodes, round_trip) in [(2, MS), (3, 160 * MS), (10, 2 * MS), (20, 80 * MS), (40, MS)] {
        for limit in [1, 5, 100, 1_000] {
            let mut cluster = Cluster::new(nodes, limit, round_trip);
            let requests = (3 * limit).max(nodes as u32);
            for (client, within) in [(1, Duration::ZERO), (2, round_trip), (3, 20 * round_trip)] {
                let admitted =
                    cluster.send_burst(&cluster.all_nodes(), build_charge(0, client, 1), requests, within);
                assert_eq!(admitted, u64::from(limit), "{nodes} nodes, within {within:?}");
                cluster.run_for(500 * MS);
            }
            assert!(
                cluster.wait_percentile_round_trips(99) <= 2.5,
                "{nodes} nodes, limit {limit}: {}",
                cluster.wait_percentile_round_trips(99)
            );
            assert_eq!(cluster.world.waits().timed_out, 0);
        }
    }
}

#[test]
fn a_burst_on_two_hundred_nodes_admits_exactly_the_limit() {
    let mut cluster = Cluster::with_config(
        world_config(200, vec![build_rule("a", 100), build_rule("b", 1_000)], 2 * MS),
        WaitLimits::CAP,
        1,
    );
    for (rule, limit) in [(0, 100), (1, 1_000)] {
        let admitted = cluster.send_burst(&cluster.all_nodes(), build_charge(rule, 1, 1), 3 * limit, MS);
        assert_eq!(admitted, u64::from(limit));
    }
    assert!(
        cluster.wait_percentile_round_trips(99) <= 2.5,
        "{}",
        cluster.wait_percentile_round_trips(99)
    );
}

#[test]
fn a_burst_on_one_node_gets_the_whole_limit() {
    for node in [0, 7] {
        let mut cluster = Cluster::new(10, 1_000, 2 * MS);
        assert_eq!(
            cluster.send_burst(&[node], build_charge(0, 1, 1), 3_000, MS),
            1_000
        );
        assert!(
            cluster.wait_percentile_round_trips(100) <= 2.5,
            "{}",
            cluster.wait_percentile_round_trips(100)
        );
    }
}

#[test]
fn expensive_requests_fill_the_limit_and_cheap_ones_get_the_rest() {
    for (limit, cost) in [(100, 50), (100, 30), (1_000, 999), (150, 50)] {
        let mut cluster = Cluster::new(5, limit, 10 * MS);
        let admitted = cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, cost), 5, Duration::ZERO);
        assert_eq!(admitted, u64::from(limit / cost));
        assert!(
            cluster.wait_percentile_round_trips(100) <= 2.5,
            "{}",
            cluster.wait_percentile_round_trips(100)
        );
        assert_eq!(
            cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 50, MS),
            u64::from(limit % cost)
        );
    }
}

#[test]
fn mixed_costs_neither_exceed_the_limit_nor_leave_room_for_a_denied_request() {
    let mut rng = SmallRng::seed_from_u64(1);
    let mut cluster = Cluster::new(5, 100, 40 * MS);
    for client in 1..=300 {
        let before = cluster.admitted_hits();
        let costs: Vec<u32> = (0..rng.random_range(3..20))
            .map(|_| [1, 11, 20, 35, 50][rng.random_range(0..5)])
            .collect();
        for cost in &costs {
            cluster.send_request(rng.random_range(0..5), &[build_charge(0, client, *cost)]);
        }
        cluster.run_until_decided();
        let admitted = u32::try_from(cluster.admitted_hits() - before).unwrap();
        assert!(
            admitted <= 100 && admitted + 50 > costs.iter().sum::<u32>().min(100),
            "{admitted} of {costs:?}"
        );
        if admitted < 100 {
            let rest = build_charge(0, client, 100 - admitted);
            assert_eq!(
                cluster.send_burst(&[rng.random_range(0..5)], rest, 1, MS),
                1,
                "after {admitted} of {costs:?}"
            );
        }
    }
    assert_eq!(cluster.world.waits().timed_out, 0);
    let now = cluster.world.node(0).now(cluster.world.now());
    let requests = cluster.world.replication(0).lease_health(now).requests;
    assert!(requests < 3_000, "the arbiter asked itself {requests} times");
}

#[test]
fn requests_that_each_hold_a_lease_that_another_lacks_are_served_in_turn() {
    let mut rng = SmallRng::seed_from_u64(1);
    let rule = Rule::new("r", ["100/hour", "120/day"].map(|limit| limit.parse().unwrap()));
    let mut config = world_config(5, vec![rule], 20 * MS);
    config.link.jitter = 10 * MS;
    let mut cluster = Cluster::with_config(config, WaitLimits::CAP, 1);
    for client in 1..=300 {
        let nodes: Vec<usize> = (0..8).map(|_| rng.random_range(0..5)).collect();
        assert_eq!(
            cluster.send_burst(&nodes, build_charge(0, client, 50), 8, MS),
            2,
            "client {client}"
        );
    }
}

#[test]
fn implicit_leases_that_begin_late_do_not_exceed_the_limit() {
    // After one of the 8 nodes leaves, the limit of 7 equals the node count, so implicit leases begin.
    let mut cluster = Cluster::new(8, 7, 2 * MS);
    assert_eq!(cluster.send_burst(&[1], build_charge(0, 1, 1), 5, 50 * MS), 5);
    cluster.world.inject(&Fault::Leave { node: 7 });
    cluster.run_for(5_000 * MS);
    assert_eq!(
        cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 7, Duration::ZERO),
        2
    );
}

#[test]
fn nodes_that_learn_of_a_new_node_at_different_times_keep_the_limit() {
    for seed in 0..4 {
        // With one more node, the implicit leases fall to zero.
        let mut cluster = Cluster::with_config(
            world_config(4, vec![build_rule("r", 4)], 2 * MS),
            WaitLimits::CAP,
            seed,
        );
        cluster.world.inject(&Fault::Join);
        cluster.run_for(2_900 * MS);
        for client in 1..=40 {
            let admitted = cluster.send_burst(
                &[0, 0, 0, 0, 1, 2, 3],
                build_charge(0, 2 * client, 1),
                7,
                Duration::ZERO,
            );
            assert_eq!(admitted, 4, "seed {seed} at {:?}", cluster.world.now());
            cluster.run_for(50 * MS);
        }
    }
}

#[test]
fn nodes_that_disagree_on_the_number_of_arbiters_keep_the_limit() {
    // Without the 17th node, one arbiter replaces two. The others notice its absence within half a second of each other.
    let mut cluster = Cluster::new(17, 12, 2 * MS);
    cluster.world.inject(&Fault::Crash { node: 16 });
    cluster.run_for(2_900 * MS);
    for client in 1..=40 {
        let admitted = cluster.send_burst(&cluster.all_nodes(), build_charge(0, client, 1), 32, MS);
        assert_eq!(admitted, 12, "client {client}");
        cluster.run_for(10 * MS);
    }
}

#[test]
fn a_side_of_a_partition_without_the_oldest_nodes_keeps_the_limit() {
    let mut cluster = Cluster::new(16, 3, 2 * MS);
    cluster.world.inject(&Fault::Partition {
        side: Vec::from_iter(0..8),
        one_way: false,
        lasts: 5_000 * MS,
    });
    assert_eq!(
        cluster.send_burst(&Vec::from_iter(8..16), build_charge(0, 1, 1), 16, MS),
        3
    );
}

#[test]
fn after_a_long_stall_a_node_waits_until_all_peers_answer() {
    let mut cluster = Cluster::new(3, 12, 40 * MS);
    let (node, lasts) = (0, 2_000 * MS);
    cluster.world.inject(&Fault::Pause { node, lasts });
    // Cut the link to simulate that the next arbiter considers the paused node dead for another second.
    cluster.world.network.cut(1, node, true);
    cluster.run_for(lasts);
    for step in 1..=100 {
        cluster.run_for(20 * MS);
        if step == 50 {
            cluster.world.network.cut(1, node, false);
        }
        let stalled = cluster.world.node(node);
        let is_ready = stalled.limiter.is_in_touch(stalled.now(cluster.world.now()).wall);
        for to in [1, usize::from(!is_ready)].repeat(12) {
            cluster.send_request(to, &[build_charge(0, 2 * step, 1)]);
        }
    }
    cluster.run_until_decided();
    let oracle = &cluster.world.oracle;
    let most = oracle.rows().map(|(row, _)| oracle.admitted(row)).max().unwrap();
    assert!((12..=15).contains(&most), "{most}");
}

#[test]
fn the_grants_that_a_lagging_node_has_yet_to_read_go_to_no_other_node() {
    let mut cluster = Cluster::new(3, 40, 40 * MS);
    // A node that is leaving reports its health as lagging.
    cluster.world.inject(&Fault::Leave { node: 2 });
    cluster.run_for(100 * MS);
    for node in [2, 0] {
        (0..40).for_each(|_| cluster.send_request(node, &[build_charge(0, 1, 1)]));
        cluster.run_for(25 * MS);
    }
    cluster.run_until_decided();
    assert_eq!(cluster.world.oracle.total, 40);
}

#[test]
fn a_grant_that_a_recall_has_overtaken_raises_no_lease() {
    let mut config = world_config(5, vec![build_rule("r", 100)], 2 * MS);
    (config.link.jitter, config.link.duplication) = (30 * MS, 0.5);
    let mut cluster = Cluster::with_config(config, WaitLimits::CAP, 1);
    let durations = [50 * MS, 75 * MS, 200 * MS].into_iter().cycle();
    for (client, duration) in (1..=300).zip(durations) {
        let admitted = cluster.send_burst(
            &cluster.all_nodes(),
            build_charge(0, 2 * client, 1),
            200,
            duration,
        );
        assert!(admitted <= 100, "client {client}: {admitted}");
    }
}

#[test]
fn a_lowered_limit_revokes_leases() {
    let mut cluster = Cluster::new(8, 1_000, 2 * MS);
    assert_eq!(
        cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 480, 1_000 * MS),
        480
    );
    cluster.run_for(200 * MS);
    for node in cluster.all_nodes() {
        cluster
            .world
            .node(node)
            .limiter
            .set_rules(vec![build_rule("r", 500)], UnixMillis(0));
    }
    assert_eq!(
        cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 400, Duration::ZERO),
        20
    );
}

#[test]
fn without_a_wait_each_node_admits_the_hits_that_it_does_not_know_of() {
    let mut cluster = Cluster::with_config(
        world_config(3, vec![build_rule("r", 100)], 2 * MS),
        Duration::ZERO,
        1,
    );
    assert_eq!(
        cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 400, Duration::ZERO),
        300
    );
}

#[test]
fn no_request_waits_far_from_the_limit() {
    // One request per round trip on all nodes or on one, and one request in ten seconds.
    for (nodes, pause) in [
        (&[0, 1, 2, 3, 4, 5, 6, 7, 8, 9][..], 20 * MS),
        (&[4], 20 * MS),
        (&[4], 10_000 * MS),
    ] {
        let requests = if pause > 20 * MS { 150 } else { 1_600 };
        let mut cluster = Cluster::new(10, 2_000, 20 * MS);
        cluster.send_burst(nodes, build_charge(0, 1, 1), requests, pause * requests);
        assert_eq!(cluster.world.waits().at_once, u64::from(requests));
    }
}

#[test]
fn a_lone_request_takes_one_round_trip_and_two_datagrams_besides_its_count() {
    for nodes in [10, 20] {
        let mut cluster = Cluster::new(nodes, 5, 2 * MS);
        let mut costs = Vec::new();
        for node in 0..nodes {
            cluster.run_for(1_003 * MS);
            let before = cluster.world.datagrams_sent();
            assert_eq!(
                cluster.send_burst(&[node], build_charge(0, node as u128, 1), 1, Duration::ZERO),
                1
            );
            costs.push(cluster.world.datagrams_sent() - before);
        }
        costs.sort_unstable();
        // Use the median, because some measurements also include a digest or a probe.
        assert!(costs[nodes / 2] <= 2 + (nodes as u64 - 1), "{costs:?}");
        assert!(
            cluster.wait_percentile_round_trips(100) < 1.1,
            "{}",
            cluster.wait_percentile_round_trips(100)
        );
    }
}

#[test]
fn a_flood_of_new_clients_shares_datagrams() {
    let config = WorldConfig {
        max_keys: 20_000,
        ..world_config(10, vec![build_rule("r", 5)], MS / 2)
    };
    let mut cluster = Cluster::with_config(config, WaitLimits::CAP, 1);
    let before = cluster.world.datagrams_sent();
    for client in 0..15_000 {
        cluster.send_request(client % 10, &[build_charge(0, client as u128, 1)]);
        cluster.run_for(MS / 20);
    }
    cluster.run_until_decided();
    // The limit must hold even though the counts are replicated late.
    assert_eq!(
        cluster.send_burst(
            &cluster.all_nodes(),
            build_charge(0, 14_999, 1),
            20,
            Duration::ZERO
        ),
        4
    );
    assert_eq!(cluster.world.oracle.total, 15_004);
    let sent = cluster.world.datagrams_sent() - before;
    assert!(sent < 15_000, "{sent} datagrams");
}

#[test]
fn three_nodes_batch_their_counts_only_while_they_are_busy_and_keep_the_limit() {
    let mut cluster = Cluster::new(3, 20, MS / 2);
    let mut client = 0;
    for (interval, is_batched) in [(MS, false), (MS / 4, true), (MS, false)] {
        let before = cluster.world.datagrams_sent();
        for node in (0..3).cycle().take(1_200) {
            client += 1;
            cluster.send_request(node, &[build_charge(0, client, 1)]);
            cluster.run_for(interval);
        }
        let sent = cluster.world.datagrams_sent() - before;
        assert_eq!(sent < 1_200, is_batched, "{sent} datagrams");
        let charge = build_charge(0, client, 1);
        assert_eq!(cluster.send_burst(&[0, 1, 2], charge, 60, Duration::ZERO), 19);
        cluster.run_for(1_200 * MS);
    }
}

#[test]
fn a_flood_of_denied_requests_asks_no_arbiter() {
    let mut cluster = Cluster::new(10, 5, 2 * MS);
    cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 20, MS);
    cluster.run_for(5 * MS);
    let denied = cluster.world.waits().denied;
    cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 1_000, 1_000 * MS);
    assert_eq!(cluster.world.waits().denied - denied, 1_000);
}

#[test]
fn a_request_that_one_rule_denies_spends_nothing_of_another() {
    let mut cluster = Cluster::with_config(
        world_config(10, vec![build_rule("client", 5), build_rule("all", 100)], 2 * MS),
        WaitLimits::CAP,
        1,
    );
    // An abusive client asks for the whole shared limit, while 95 others send one request each.
    for at in 0..200 {
        cluster.send_request(at % 3, &[build_charge(0, 0, 1), build_charge(1, 0, 1)]);
    }
    for client in 1..=95 {
        cluster.send_request(
            client % 10,
            &[build_charge(0, client as u128, 1), build_charge(1, 0, 1)],
        );
    }
    cluster.run_until_decided();
    assert_eq!(cluster.world.oracle.total, 100);
    assert_eq!(cluster.world.waits().timed_out, 0);
}

#[test]
fn a_burst_under_several_windows_admits_the_smallest_limit() {
    for limits in [
        ["5/minute", "100/hour"],
        ["100/minute", "120/hour"],
        ["100/minute", "7/hour"],
    ] {
        let rule = Rule::new("r", limits.map(|limit| limit.parse().unwrap()));
        let smallest = rule
            .windows
            .iter()
            .map(|window| window.limit.hits())
            .min()
            .unwrap();
        let mut cluster = Cluster::with_config(world_config(10, vec![rule], 20 * MS), WaitLimits::CAP, 1);
        assert_eq!(
            cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 300, MS),
            smallest,
            "{limits:?}"
        );
        assert!(
            cluster.wait_percentile_round_trips(99) <= 3.5,
            "{limits:?}: {}",
            cluster.wait_percentile_round_trips(99)
        );
    }
}

#[test]
fn requests_under_several_windows_are_decided_while_the_table_is_full() {
    let rule = Rule::new(
        "r",
        ["5/minute", "7/hour", "9/day"].map(|limit| limit.parse().unwrap()),
    );
    let mut cluster = Cluster::with_config(
        WorldConfig {
            max_keys: 64,
            ..world_config(10, vec![rule], 2 * MS)
        },
        WaitLimits::CAP,
        1,
    );
    for client in 0..2_000 {
        cluster.send_request(client % 10, &[build_charge(0, client as u128, 1)]);
        cluster.run_for(MS);
    }
    cluster.run_until_decided();
    assert!(cluster.world.faults().evicted > 0);
}

#[test]
fn a_sliding_window_under_overload_admits_its_rate() {
    let mut sliding = Rule::new("r", ["50/1s".parse().unwrap()]);
    sliding.options.algorithm = Algorithm::Sliding;
    let mut cluster = Cluster::with_config(world_config(10, vec![sliding], 80 * MS), WaitLimits::CAP, 1);
    cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 5_000, 10_000 * MS);
    assert_eq!(cluster.world.waits().timed_out, 0);
    for (row, _) in cluster.world.oracle.rows() {
        assert!(cluster.world.oracle.admitted(row) <= 50, "{row:?}");
    }
    assert!(
        cluster.world.oracle.total >= 450,
        "{}",
        cluster.world.oracle.total
    );
}

#[test]
fn the_lease_of_a_client_that_disconnected_serves_the_next_request() {
    let mut cluster = Cluster::new(10, 1, 20 * MS);
    let request = Request {
        stays: MS,
        ..Request::with_one_charge(build_charge(0, 1, 1), Duration::ZERO)
    };
    cluster.world.arrive(3, request).unwrap();
    cluster.run_for(400 * MS);
    assert_eq!(
        cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 10, MS),
        1
    );
}

#[test]
fn the_limit_holds_while_a_crashed_node_still_counts_as_alive() {
    // Node 0 is the arbiter.
    for (node, limit) in [(0, 5), (0, 100), (4, 5), (4, 100)] {
        let mut cluster = Cluster::new(10, limit, 2 * MS);
        assert_eq!(
            cluster.send_burst(&[2], build_charge(0, 1, 1), limit / 2, 50 * MS),
            u64::from(limit / 2)
        );
        cluster.run_for(200 * MS);
        cluster.world.inject(&Fault::Crash { node });
        let admitted = cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 300, MS);
        assert_eq!(admitted, u64::from(limit - limit / 2), "node {node}");
        assert_eq!(cluster.world.waits().timed_out, 0);
    }
}

#[test]
fn both_sides_of_a_partition_serve_and_the_limit_is_exact_soon_after() {
    for outage in [1_500 * MS, 6_000 * MS] {
        let config = WorldConfig {
            detection: (1_000 * MS, 1_800 * MS),
            ..world_config(6, vec![build_rule("r", 100)], 20 * MS)
        };
        let mut cluster = Cluster::with_config(config, WaitLimits::CAP, 1);
        let healed_at = cluster.world.now() + outage;
        cluster.world.inject(&Fault::Partition {
            side: vec![0, 1, 2],
            one_way: false,
            lasts: outage,
        });
        assert_eq!(
            cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 600, MS),
            200
        );
        cluster.world.run_until(healed_at + 2_000 * MS).unwrap();
        assert_eq!(
            cluster.send_burst(&cluster.all_nodes(), build_charge(0, 2, 1), 600, MS),
            100
        );
    }
}

#[test]
fn a_new_client_gets_the_limit_of_one_or_both_sides_while_a_partition_heals() {
    let limits = ["60/hour", "10/hour burst 60"];
    for (seed, limit) in (0..16).zip(limits.into_iter().cycle()) {
        let rules = vec![Rule::new("r", [limit.parse().unwrap()])];
        let config = WorldConfig {
            detection: (1_000 * MS, 1_800 * MS),
            ..world_config(6, rules, 4 * MS)
        };
        let mut cluster = Cluster::with_config(config, WaitLimits::CAP, seed);
        // Each side declares the other side dead, so the nodes rejoin the membership when the partition ends.
        cluster.world.inject(&Fault::Partition {
            side: Vec::from_iter((0..6).filter(|node| (seed / 2 + 1) >> node & 1 == 1)),
            one_way: false,
            lasts: 6_000 * MS,
        });
        cluster.run_for(5_900 * MS);
        // After the rest of the outage and the detection, a node may still suspect its arbiter, which it probes every 200 ms.
        let exact_from = cluster.world.now() + (100 + 1_800 + 300) * MS;
        for client in 1..=220 {
            let most = if cluster.world.now() < exact_from { 120 } else { 60 };
            let admitted =
                cluster.send_burst(&cluster.all_nodes(), build_charge(0, 2 * client, 1), 180, 10 * MS);
            assert!(
                (60..=most).contains(&admitted),
                "seed {seed}, {limit}: {admitted} at {:?}",
                cluster.world.now()
            );
        }
    }
}

#[test]
fn the_limit_holds_through_a_rolling_restart() {
    let config = WorldConfig {
        detection: (100 * MS, 300 * MS),
        ..world_config(5, vec![build_rule("r", 1_000)], 2 * MS)
    };
    let mut cluster = Cluster::with_config(config, WaitLimits::CAP, 1);
    for node in 0..5 {
        cluster.world.inject(&Fault::Leave { node });
        cluster.run_for(1_000 * MS);
        cluster.world.inject(&Fault::Restart { node });
        cluster.run_for(1_000 * MS);
        assert_eq!(
            cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 190, MS),
            190
        );
    }
    cluster.world.inject(&Fault::Join);
    cluster.run_for(1_000 * MS);
    assert_eq!(
        cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, 1), 600, Duration::ZERO),
        50
    );
}

#[test]
fn a_blocked_link_and_dropped_large_datagrams_are_reported() {
    let states = |cluster: &Cluster, node: usize| {
        let now = cluster.world.node(node).now(cluster.world.now());
        let links = cluster.world.replication(node).lease_health(now).links;
        links.iter().map(|link| link.state).collect::<Vec<_>>()
    };
    let mut cluster = Cluster::new(3, 5, 2 * MS);
    cluster.world.network.cut(0, 1, true);
    cluster.run_for(8_000 * MS);
    assert_eq!(states(&cluster, 1), [LinkState::Unreachable, LinkState::Healthy]);
    assert_eq!(states(&cluster, 2), [LinkState::Healthy; 2]);
    cluster.world.network.cut(0, 1, false);
    cluster.run_for(500 * MS);
    assert_eq!(states(&cluster, 1), [LinkState::Healthy; 2]);

    let mut cluster = Cluster::with_config(
        WorldConfig {
            mtu: 1_000,
            ..world_config(3, vec![build_rule("r", 5)], 2 * MS)
        },
        WaitLimits::CAP,
        1,
    );
    cluster.run_for(8_000 * MS);
    assert_eq!(states(&cluster, 0), [LinkState::DropsLargeDatagrams; 2]);
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(35),
        ..ProptestConfig::with_cases(200)
    })]
    #[test]
    fn loss_duplication_and_reordering_do_not_change_the_admitted_hits(
        nodes in 1..12_usize, limit in 1..400_u32, cost in 1..6_u32, micros in 100..20_000_u64,
        delay in 50..30_000_u64, loss in 0..=10_u32, seed: u64,
    ) {
        let link = LinkConfig {
            delay: Duration::from_micros(delay),
            jitter: Duration::from_micros(delay / 2),
            loss: f64::from(loss) / 100.0,
            duplication: 0.05,
        };
        let mut cluster = Cluster::with_config(WorldConfig { link, ..world_config(nodes, vec![build_rule("r", limit)], MS) }, WaitLimits::CAP, seed);
        let admitted = cluster.send_burst(&cluster.all_nodes(), build_charge(0, 1, cost), 4 * limit, Duration::from_micros(micros));
        prop_assert_eq!(admitted, u64::from(limit / cost), "{:?}", cluster.world.waits());
    }
}
