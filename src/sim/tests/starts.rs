//! Tests that a node has what its peers know at the moment when it becomes ready, whatever disturbs its start.
//!
//! `WEIR_STARTS` sets the number of seeds, and `WEIR_SEED` the first seed.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::clients::{ClientId, Override, OverrideKind, family_id};
use weir_core::membership::LimitChanges;
use weir_core::readiness::PeerData;
use weir_core::{Hits, KeyHash, Rule, SyncMode, WindowLimit};

use super::{env_number_or, seed_count};
use crate::cluster::fault::Fault;
use crate::cluster::node::JOIN_GRACE;
use crate::world::config::{BoundedWorldConfig, WorldConfig};
use crate::world::state::World;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const RUNTIME_LIMIT: u64 = 8;

fn limit(hits: u64) -> WindowLimit {
    format!("{hits}/hour").parse().unwrap()
}

fn client_key(number: u64) -> KeyHash {
    KeyHash(u128::from(number + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
}

fn world_config(nodes: usize, mode: SyncMode) -> WorldConfig {
    WorldConfig {
        bounded: Some(BoundedWorldConfig::default()),
        detection: (100 * MILLISECOND, 300 * MILLISECOND),
        judge: false,
        ..WorldConfig::quiet(nodes, vec![Rule::new("plan", [limit(10)])], mode)
    }
}

/// A cluster that is configured for local mode. An operator has switched it to gossip mode, lowered the limit and banned clients.
struct Cluster {
    world: World,
    ban_count: u64,
    /// The nodes that are not ready yet.
    starting: Vec<usize>,
    /// For each node that has become ready, what it lacked at that moment.
    lacked: Vec<Vec<PeerData>>,
}

impl Cluster {
    fn new(nodes: usize, client_count: u64, ban_count: u64, seed: u64) -> Self {
        let mut world = World::new(world_config(nodes, SyncMode::Local), seed);
        world.deployment.has_client_records = true;
        world.schedule_membership_detection();
        world.run_until(JOIN_GRACE + SECOND).unwrap();
        let (now, node) = (world.nodes[0].now(world.now()), &mut world.nodes[0]);
        let mut changes = LimitChanges::default();
        let windows = [limit(RUNTIME_LIMIT)].into_iter().collect();
        changes
            .set("plan", Some(windows), now.wall, &node.replica.node)
            .unwrap();
        node.bounded
            .as_mut()
            .unwrap()
            .merge_limits(&changes, &node.limiter, now);
        for number in 0..ban_count {
            let client = (banned_client(&world, number), format!("client-{number}"));
            let clients = world.nodes[0].limiter.clients();
            let ban =
                clients.set_override(OverrideKind::Ban, client, Vec::new(), Override::FOREVER, now.wall);
            assert!(ban.is_ok());
        }
        world.inject(&Fault::Switch {
            mode: SyncMode::Gossip,
        });
        world.configured_mode = SyncMode::Local;
        world.run_until(world.now() + SECOND).unwrap();
        for number in 0..client_count {
            world
                .request(number as usize % nodes, 0, client_key(number), Hits::ONE)
                .unwrap();
        }
        world.run_until(world.now() + SECOND).unwrap();
        assert_eq!(world.oracle.rows().count() as u64, client_count);
        Self {
            world,
            ban_count,
            starting: Vec::new(),
            lacked: Vec::new(),
        }
    }

    fn start_node(&mut self) -> usize {
        self.world.inject(&Fault::Join);
        self.starting.push(self.world.nodes.len() - 1);
        self.world.nodes.len() - 1
    }

    /// Compares the state of `node` with what the operator and the clients did.
    fn lacking_data(&self, node: usize) -> Vec<PeerData> {
        let (world, limiter) = (&self.world, &self.world.nodes[node].limiter);
        let now = world.nodes[node].now(world.now()).wall;
        let has_counts = world.oracle.rows().all(|(row, _)| world.known(node, row) == 1);
        let clients = limiter.clients();
        let enforced = clients.limit_at(0, limit(1).period, client_key(0), now);
        let has_settings = limiter.mode() == SyncMode::Gossip && enforced == Some(RUNTIME_LIMIT);
        let is_banned = |number| {
            clients
                .get(OverrideKind::Ban, banned_client(world, number), now)
                .is_some()
        };
        let parts = [
            (has_counts, PeerData::Counts),
            (has_settings, PeerData::Settings),
            ((0..self.ban_count).all(is_banned), PeerData::ClientRecords),
        ];
        parts
            .into_iter()
            .filter(|part| !part.0)
            .map(|part| part.1)
            .collect()
    }

    /// Runs for `time`, or until all nodes are ready. Examines each node directly after the event that makes it ready.
    fn run_for(&mut self, time: Duration) {
        let until = self.world.now() + time;
        while !self.starting.is_empty() && self.world.step(until).unwrap() {
            let is_ready = |node: &mut usize| self.world.nodes[*node].readiness.is_ready();
            for node in Vec::from_iter(self.starting.extract_if(.., is_ready)) {
                self.lacked.push(self.lacking_data(node));
            }
        }
    }

    /// Pauses `node`. After a long pause, its failure detector declares some or all peers dead until their next heartbeats.
    fn pause(&mut self, node: usize, lasts: Duration, rng: &mut SmallRng) {
        self.world.inject(&Fault::Pause { node, lasts });
        self.run_for(lasts);
        if lasts > 3 * SECOND {
            let mut live = self.world.alive();
            live.retain(|peer| *peer != node && rng.random_bool(0.3));
            self.world.set_live_peers(node, &live);
            self.world.update_membership_view(node);
            self.world.schedule_membership_detection();
        }
    }
}

fn banned_client(world: &World, number: u64) -> ClientId {
    ClientId::new(family_id(world.rule(0)), client_key(1_000_000 + number))
}

#[test]
fn a_node_is_ready_only_with_what_its_peers_know_despite_pauses_and_lost_large_datagrams() {
    let first = env_number_or("WEIR_SEED", 0);
    let (mut pauses, mut oversized, mut failures) = (0, 0, Vec::new());
    for seed in first..first + env_number_or("WEIR_STARTS", seed_count(200)) {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let [clients, bans] = [[1, 10, 300], [0, 1, 60]].map(|counts| counts[rng.random_range(0..3)]);
        let mut cluster = Cluster::new(rng.random_range(1..=4), clients, bans, seed);
        if rng.random_bool(0.6) {
            cluster.world.network.mtu = rng.random_range(200..1_100);
        }
        let node = cluster.start_node();
        if rng.random_bool(0.3) {
            cluster.start_node();
        }
        for _ in 0..rng.random_range(0..=2) {
            let latest = [200, 1_000, 5_000][rng.random_range(0..3)];
            cluster.run_for(rng.random_range(0..latest) * MILLISECOND);
            if cluster.starting.contains(&node) {
                cluster.pause(node, rng.random_range(200..8_000) * MILLISECOND, rng);
            }
        }
        cluster.run_for(rng.random_range(0..4_000) * MILLISECOND);
        cluster.world.network.mtu = cluster.world.config.mtu;
        cluster.run_for(5 * SECOND);
        if !cluster.starting.is_empty() || cluster.lacked.iter().any(|it| !it.is_empty()) {
            failures.push(format!(
                "seed {seed}: {:?} are not ready, others lack {:?}",
                cluster.starting, cluster.lacked
            ));
        }
        pauses += cluster.world.faults().pauses;
        oversized += cluster.world.faults().oversized;
    }
    assert!(
        failures.is_empty(),
        "{} seeds fail: {failures:#?}",
        failures.len()
    );
    assert!(
        pauses > 0 && oversized > 0,
        "{pauses} pauses, {oversized} large datagrams"
    );
}

#[test]
fn a_node_that_never_gets_large_datagrams_gives_up_and_names_what_it_lacks() {
    let mut cluster = Cluster::new(2, 300, 60, 1);
    cluster.world.network.mtu = 250;
    let node = cluster.start_node();
    cluster.run_for(30 * SECOND);
    assert_eq!(cluster.starting, [node]);
    cluster.run_for(6 * SECOND);
    let everything = vec![PeerData::Counts, PeerData::Settings, PeerData::ClientRecords];
    assert_eq!(cluster.world.nodes[node].missing_data, everything);
    assert_eq!(cluster.lacked, [everything]);
}

#[test]
fn a_node_waits_no_longer_than_documented_for_healthy_or_silent_peers() {
    // Without any datagram that fits, only heartbeats arrive.
    for (mtu, has_peers, wait) in [
        (1_200, true, SECOND),
        (0, true, 6 * SECOND),
        (1_200, false, JOIN_GRACE + SECOND / 5),
    ] {
        let mut cluster = Cluster::new(1, 10, 1, 1);
        cluster.world.network.mtu = mtu;
        if !has_peers {
            cluster.world.inject(&Fault::Crash { node: 0 });
        }
        let node = cluster.start_node();
        cluster.run_for(wait);
        assert_eq!(
            cluster.lacked,
            [cluster.world.nodes[node].missing_data.clone()],
            "{mtu}, {has_peers}"
        );
    }
}

#[test]
fn a_pause_does_not_shorten_the_wait_of_a_founder_in_bounded_mode() {
    let mut config = world_config(1, SyncMode::Bounded);
    let roster = &mut config.bounded.as_mut().unwrap().roster;
    (roster.min_roster, roster.listen) = (1, JOIN_GRACE);
    let (mut world, lasts) = (World::new(config, 1), 2 * JOIN_GRACE);
    world.inject(&Fault::Pause { node: 0, lasts });
    for (time, has_share) in [(JOIN_GRACE - SECOND / 2, false), (JOIN_GRACE, true)] {
        world.run_until(lasts + time).unwrap();
        let escrow = &world.nodes[0].bounded.as_ref().unwrap().escrow;
        assert_eq!(
            escrow.reading().shares_decided > 0,
            has_share,
            "{time:?} after the pause"
        );
    }
}
