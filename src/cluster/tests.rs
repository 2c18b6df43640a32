//! Whole clusters in one process, over real sockets on loopback.

#![expect(
    clippy::disallowed_methods,
    reason = "tests of a shell: real sockets, real clocks"
)]

use std::net::{SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::rngs::StdRng;
use weir_config::Config;
use weir_core::decide::{Charge, Limiter, Outcome};
use weir_core::replica::{Generation, ReplicaId};
use weir_core::table::CapacityLoss;
use weir_core::{Hits, KeyHash, SyncMode};
use weir_telemetry::clock::wall_clock;

use super::*;
use crate::crypto::keyring::GossipKey;
use crate::crypto::seal::DatagramCipher;

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// One gateway node without its HTTP side.
struct Node {
    cluster: ClusterHandle,
    limiter: Arc<Limiter>,
}

/// The startup options of a test node.
#[derive(Clone)]
struct NodeOptions<'a> {
    name: &'a str,
    cluster_id: &'a str,
    gossip_key: Option<String>,
    key_file: Option<PathBuf>,
    seeds: Vec<String>,
    rate_limit: &'a str,
    mode: SyncMode,
}

fn default_node_options(name: &str) -> NodeOptions<'_> {
    NodeOptions {
        name,
        cluster_id: "test",
        gossip_key: Some(gossip_key(1)),
        key_file: None,
        seeds: Vec::new(),
        rate_limit: "5/day",
        mode: SyncMode::Gossip,
    }
}

impl NodeOptions<'_> {
    fn with_seed(mut self, seed: &Node) -> Self {
        self.seeds = vec![seed.cluster.gossip_address().to_string()];
        self
    }

    fn config(&self) -> Config {
        let text = format!(
            "node_id: {}\ncluster: {{ id: {}, gossip: 127.0.0.1:0, gossip_interval: 100ms }}\n\
             rules: [{{ name: all, by: all, windows: [{}] }}]\n\
             upstreams: [{{ name: app, targets: ['http://127.0.0.1:9'] }}]\n\
             routes: [{{ name: all, upstream: app }}]\n",
            self.name, self.cluster_id, self.rate_limit
        );
        let mut config = Config::from_yaml("test.yaml", &text).unwrap();
        config.cluster.seeds = self.seeds.clone();
        config.sync.mode = self.mode;
        config.bounded.min_roster = 2;
        config.bounded.skew = Duration::from_millis(50);
        config.cluster.key = self.gossip_key.clone().filter(|_| self.key_file.is_none());
        config.cluster.key_file = self.key_file.clone();
        config
    }

    fn start(&self) -> Node {
        Node::start(&self.config(), 4096)
    }
}

impl Node {
    fn start(config: &Config, keys_max: u32) -> Self {
        let sync = &config.sync;
        let limiter = Limiter::new(config.limiter_rules(), sync.mode, sync.significance, keys_max);
        let limiter = Arc::new(limiter);
        let me = ReplicaId {
            node: config.node_id.clone(),
            generation: next_generation(),
        };
        let cluster = Cluster::start(config, me, Arc::clone(&limiter)).unwrap();
        Self { cluster, limiter }
    }

    /// Sends one request, and returns whether it was admitted.
    fn try_admit_request(&self) -> bool {
        let charge = Charge {
            rule: 0,
            key: KeyHash(7),
            hits: Hits::ONE,
        };
        let decision = self.limiter.check(&[charge], wall_clock());
        if decision.due.is_due() {
            drop(self.cluster.flusher().request());
        }
        decision.outcome == Outcome::Admitted
    }

    fn peer_names(&self) -> Vec<String> {
        let members = self.cluster.members();
        let peers = members.iter().filter(|member| member.live && !member.is_self);
        peers.map(|member| member.replica.node.to_string()).collect()
    }

    fn dropped_datagram_count(&self, reason: &str) -> u64 {
        self.cluster.status().transport.dropped_for(reason)
    }

    fn frames_received(&self) -> u64 {
        self.cluster.status().replication.frames_received
    }
}

fn gossip_key(seed: u64) -> String {
    GossipKey::generate(&mut StdRng::seed_from_u64(seed)).to_base64()
}

fn next_generation() -> Generation {
    static NEXT_GENERATION: AtomicU64 = AtomicU64::new(1);
    Generation(NEXT_GENERATION.fetch_add(1, Ordering::Relaxed))
}

/// Polls until `condition` holds.
async fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "not within {WAIT_TIMEOUT:?}: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn start_three_nodes() -> [Node; 3] {
    let a = default_node_options("a").start();
    let b = default_node_options("b").with_seed(&a).start();
    let c = default_node_options("c").with_seed(&a).start();
    let nodes = [a, b, c];
    wait_until("three nodes see each other", || {
        nodes.iter().all(|node| node.peer_names().len() == 2)
    })
    .await;
    for node in &nodes {
        node.cluster.wait_ready().await.unwrap();
    }
    nodes
}

#[tokio::test]
async fn loading_a_snapshot_does_not_shorten_the_wait_for_peers() {
    const CLIENTS: u32 = 200_000;
    let (folder, silent_seed) = (
        tempfile::tempdir().unwrap(),
        UdpSocket::bind("127.0.0.1:0").unwrap(),
    );
    let mut config = NodeOptions {
        rate_limit: "5/month",
        ..default_node_options("a")
    }
    .config();
    config.cluster.seeds = vec![silent_seed.local_addr().unwrap().to_string()];
    config.cluster.join_grace = Duration::from_millis(200);
    config.limits.snapshot = Some(weir_config::SnapshotConfig {
        path: folder.path().join("counts"),
        interval: Duration::from_secs(60),
    });
    let Node { cluster, limiter } = Node::start(&config, 2 * CLIENTS);
    for client in 1..=u128::from(CLIENTS) {
        let charge = Charge {
            rule: 0,
            key: KeyHash(client.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)),
            hits: Hits::ONE,
        };
        assert_eq!(limiter.check(&[charge], wall_clock()).outcome, Outcome::Admitted);
    }
    let file = snapshot::SnapshotFile::from_config(&config).unwrap();
    let writer = snapshot::SnapshotWriter::new(file, Arc::new(cluster));
    writer.write_and_record_result(wall_clock(), true).await.unwrap();
    drop(writer);

    config.bounded.min_roster = 1;
    for mode in [SyncMode::Gossip, SyncMode::Bounded] {
        config.sync.mode = mode;
        let mut still_loading_at = Instant::now();
        let node = Node::start(&config, 2 * CLIENTS);
        wait_until("the node stops waiting for peers", || {
            let now = Instant::now();
            if node.limiter.counters().live_rows() < CLIENTS {
                still_loading_at = now;
            }
            node.cluster.ready() || node.cluster.status().escrow.shares_decided > 0
        })
        .await;
        // The roster counts whole milliseconds.
        assert!(
            still_loading_at.elapsed() + Duration::from_millis(1) >= config.cluster.join_grace,
            "{mode}"
        );
    }
}

#[tokio::test]
async fn three_nodes_find_each_other_and_keep_one_limit() {
    let nodes = start_three_nodes().await;
    assert!(nodes.iter().all(|node| node.cluster.replicas() == 3));
    let mut admitted = 0;
    for _ in 0..2 {
        for (index, node) in nodes.iter().enumerate() {
            admitted += u32::from(node.try_admit_request());
            // Wait until the next node has received this count before sending it a request.
            let next = &nodes[(index + 1) % nodes.len()];
            wait_until("the count arrives", || total_hits(next) == u64::from(admitted)).await;
        }
    }
    assert_eq!(admitted, 5);
    assert!(nodes.iter().all(|node| !node.try_admit_request()));
    let members = nodes[0].cluster.members();
    let digests: std::collections::BTreeSet<_> =
        members.iter().map(|m| &m.attributes.config_digest).collect();
    assert_eq!((members.len(), digests.len()), (3, 1));
}

/// Returns the total hits of the only counter on `node`.
fn total_hits(node: &Node) -> u64 {
    let mut total_hits = 0;
    node.limiter
        .counters()
        .for_each_live(|_, row| total_hits += row.own + row.peers);
    total_hits
}

#[tokio::test]
async fn a_joiner_is_ready_only_when_it_knows_what_was_counted() {
    let a = default_node_options("a").start();
    (0..5).for_each(|_| assert!(a.try_admit_request()));
    let b = default_node_options("b").with_seed(&a).start();
    b.cluster.wait_ready().await.unwrap();
    assert_eq!(total_hits(&b), 5);
    assert!(!b.try_admit_request());
    let rows = {
        let mut rows = Vec::new();
        b.limiter.counters().for_each_live(|row, _| rows.push(row));
        b.cluster.row_counts(rows).await.unwrap()
    };
    let counts: Vec<_> = rows[0]
        .iter()
        .map(|count| (count.replica.node.to_string(), count.admitted))
        .collect();
    assert!(counts.contains(&("a".to_owned(), 5)), "{counts:?}");
}

#[tokio::test]
async fn strangers_are_refused_and_counted_by_reason() {
    let a = default_node_options("a").start();
    let strangers = [
        (
            NodeOptions {
                gossip_key: Some(gossip_key(2)),
                ..default_node_options("b")
            },
            "unknown_key",
        ),
        (
            NodeOptions {
                cluster_id: "other",
                ..default_node_options("c")
            },
            "bad_tag",
        ),
        (
            NodeOptions {
                gossip_key: None,
                ..default_node_options("d")
            },
            "protection_mismatch",
        ),
    ];
    for (stranger, reason) in strangers {
        let _stranger = stranger.with_seed(&a).start();
        wait_until(reason, || a.dropped_datagram_count(reason) > 0).await;
        assert_eq!(a.peer_names().len() + a.cluster.members().len(), 1, "{reason}");
    }
    let open = NodeOptions {
        gossip_key: None,
        ..default_node_options("e")
    }
    .start();
    let neighbour = NodeOptions {
        gossip_key: None,
        cluster_id: "other",
        ..default_node_options("f")
    };
    let _neighbour = neighbour.with_seed(&open).start();
    wait_until("wrong cluster", || {
        open.dropped_datagram_count("wrong_cluster") > 0
    })
    .await;
    assert_eq!(open.cluster.members().len(), 1);
}

#[tokio::test]
async fn a_mode_set_on_one_node_reaches_all_and_those_that_join_later() {
    let [a, b, c] = start_three_nodes().await;
    let set = b.cluster.set_mode(SyncMode::Local).await.unwrap();
    assert_eq!((set.version, b.limiter.mode()), (1, SyncMode::Local));
    wait_until("the mode spreads", || {
        [&a, &c].iter().all(|node| node.cluster.mode() == set)
    })
    .await;
    assert_eq!(a.limiter.mode(), SyncMode::Local);
    // The node that set the mode leaves. The remaining nodes must pass the mode on to a new node.
    b.cluster.leave(WAIT_TIMEOUT).await.unwrap();
    let late = default_node_options("d").with_seed(&a).start();
    wait_until("a joiner adopts the mode", || {
        late.limiter.mode() == SyncMode::Local
    })
    .await;
    let back = late.cluster.set_mode(SyncMode::Gossip).await.unwrap();
    assert_eq!(back.version, 2);
    wait_until("the newer mode wins", || c.limiter.mode() == SyncMode::Gossip).await;
}

/// Returns, for each node, the number of shares into which its current window is divided.
async fn share_count_per_node(nodes: &[&Node]) -> Vec<Option<usize>> {
    let mut share_counts = Vec::new();
    for node in nodes {
        let status = node.cluster.roster().await.unwrap();
        share_counts.push(status.periods.first().and_then(|period| period.divisor));
    }
    share_counts
}

async fn wait_for_share_count(nodes: &[&Node], divisor: usize) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let share_counts = share_count_per_node(nodes).await;
        if share_counts.iter().all(|held| *held == Some(divisor)) {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "not shared by {divisor} within {WAIT_TIMEOUT:?}: {share_counts:?}"
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn three_nodes_in_bounded_mode_share_windows_and_one_that_leaves_names_an_heir() {
    let bounded = |name| NodeOptions {
        rate_limit: "30/second",
        mode: SyncMode::Bounded,
        ..default_node_options(name)
    };
    let a = bounded("a").start();
    let [b, c] = ["b", "c"].map(|name| bounded(name).with_seed(&a).start());
    wait_for_share_count(&[&a, &b, &c], 3).await;
    let left = c.cluster.leave(WAIT_TIMEOUT).await.unwrap();
    assert_eq!(left, LeaveOutcome::Acknowledged, "the heir owns its rights");
    let wills = |node: &Node| {
        let members = node.cluster.members();
        let left = members
            .into_iter()
            .find(|member| member.replica.node.as_str() == "c");
        left.and_then(|member| member.attributes.estate.clone()?.will.clone())
    };
    let will = wills(&a).or_else(|| wills(&b)).expect("the will was published");
    let heir = [&a, &b].into_iter().find(|node| {
        let own = node.cluster.members().into_iter().find(|member| member.is_self);
        own.is_some_and(|member| member.replica == will.heir)
    });
    assert!(heir.is_some(), "{will:?}");
    wait_for_share_count(&[&a, &b], 2).await;
    let status = a.cluster.roster().await.unwrap();
    let departed = status
        .members
        .iter()
        .find(|member| member.departed_until.is_some());
    assert_eq!(departed.map(|member| member.replica.node.as_str()), Some("c"));
}

#[tokio::test]
async fn a_switch_to_bounded_mode_holds_for_windows_that_start_after_it_was_announced() {
    let gossip = |name| NodeOptions {
        rate_limit: "30/second",
        ..default_node_options(name)
    };
    let a = gossip("a").start();
    let b = gossip("b").with_seed(&a).start();
    wait_until("two nodes see each other", || {
        a.peer_names() == ["b"] && b.peer_names() == ["a"]
    })
    .await;
    assert!(!a.cluster.roster().await.unwrap().involved);
    let set = b.cluster.set_mode(SyncMode::Bounded).await.unwrap();
    wait_until("the switch spreads", || a.cluster.mode() == set).await;
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        wait_for_share_count(&[&a, &b], 2).await;
        let status = a.cluster.roster().await.unwrap();
        if status.periods[0].window.start > set.from {
            break;
        }
        assert!(Instant::now() < deadline, "{status:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(a.cluster.set_mode(SyncMode::Bounded).await.unwrap(), set);
    // Nodes that join later are still configured with the old mode. They must adopt the mode switch as it was first announced,
    // regardless of which peer they learn it from.
    let first = gossip("0").with_seed(&a).start();
    wait_until("a joiner adopts the switch", || first.cluster.mode() == set).await;
    let second = gossip("1").with_seed(&first).start();
    wait_until("another one adopts it", || second.cluster.mode() == set).await;
    for joiner in [&first, &second] {
        let periods = joiner.limiter.bounded_periods(set.from);
        assert_eq!((joiner.limiter.mode(), periods.len()), (SyncMode::Bounded, 1));
    }
}

#[tokio::test]
async fn a_leaver_loses_no_count_and_is_gone_at_once() {
    let [a, b, c] = start_three_nodes().await;
    assert!(b.try_admit_request());
    assert_eq!(
        b.cluster.leave(WAIT_TIMEOUT).await.unwrap(),
        LeaveOutcome::Acknowledged
    );
    assert_eq!((total_hits(&a), total_hits(&c)), (1, 1));
    wait_until("the leaver is gone", || {
        a.peer_names() == ["c"] && c.peer_names() == ["a"]
    })
    .await;
    assert_eq!(a.cluster.replicas(), 2);
    let again = b.cluster.leave(WAIT_TIMEOUT).await;
    assert!(matches!(again, Err(ClusterError::Stopped(_))), "{again:?}");
}

#[tokio::test]
async fn a_restarted_node_takes_the_place_of_its_former_life() {
    let a = default_node_options("a").start();
    let first = default_node_options("b").with_seed(&a).start();
    wait_until("the first life joins", || a.peer_names() == ["b"]).await;
    assert!(first.try_admit_request());
    wait_until("its count arrives", || total_hits(&a) == 1).await;
    drop(first);
    let second = default_node_options("b").with_seed(&a).start();
    second.cluster.wait_ready().await.unwrap();
    wait_until("only the second life is live", || {
        let members = a.cluster.members();
        let lives: Vec<_> = members
            .iter()
            .filter(|m| m.replica.node.as_str() == "b")
            .collect();
        lives.len() == 2 && !lives[0].live && lives[1].live
    })
    .await;
    assert_eq!((total_hits(&second), total_hits(&a)), (1, 1));
    assert!(second.try_admit_request());
    wait_until("the new life counts on top", || total_hits(&a) == 2).await;
}

#[tokio::test]
async fn keys_rotate_on_a_running_cluster_without_a_lost_datagram() {
    let folder = tempfile::tempdir().unwrap();
    let ring = |keys: &[u64]| {
        keys.iter()
            .map(|seed| gossip_key(*seed) + "\n")
            .collect::<String>()
    };
    let file = |name: &str| folder.path().join(name);
    let names = ["a", "b"];
    for name in names {
        std::fs::write(file(name), ring(&[1])).unwrap();
    }
    let with_file = |name| NodeOptions {
        key_file: Some(file(name)),
        ..default_node_options(name)
    };
    let a = with_file("a").start();
    let b = with_file("b").with_seed(&a).start();
    let nodes = [a, b];
    wait_until("two nodes see each other", || {
        nodes.iter().all(|node| node.peer_names().len() == 1)
    })
    .await;
    let old = nodes[0].cluster.status().sealing_key.clone();
    for keys in [[1, 2].as_slice(), &[2, 1], &[2]] {
        for (node, name) in nodes.iter().zip(names) {
            let before: Vec<_> = nodes.iter().map(Node::frames_received).collect();
            std::fs::write(file(name), ring(keys)).unwrap();
            let promoted = keys[0] == 2;
            wait_until("the node takes up its ring", || {
                let status = node.cluster.status();
                status.key_count == keys.len() && (status.sealing_key != old) == promoted
            })
            .await;
            let heard = |(node, before): (&Node, &u64)| node.frames_received() > before + 2;
            wait_until("frames keep arriving", || nodes.iter().zip(&before).all(heard)).await;
        }
    }
    for node in &nodes {
        assert_eq!(
            node.dropped_datagram_count("unknown_key") + node.dropped_datagram_count("bad_tag"),
            0
        );
        assert_eq!(node.peer_names().len(), 1);
    }
    // A bad file changes nothing.
    std::fs::write(file("a"), "not a key").unwrap();
    let before = nodes[0].frames_received();
    // An idle node receives one frame per second and reads the key file once per second, so the frame count serves as a timer.
    wait_until("it is read again", || nodes[0].frames_received() > before + 3).await;
    assert_eq!(nodes[0].cluster.status().key_count, 1);
}

#[tokio::test]
async fn members_that_do_not_fit_a_message_are_counted_and_stop_nothing() {
    let open = |name| NodeOptions {
        gossip_key: None,
        cluster_id: "weir",
        ..default_node_options(name)
    };
    let a = open("a").start();
    let b = open("b").with_seed(&a).start();
    wait_until("two nodes see each other", || {
        a.peer_names() == ["b"] && b.peer_names() == ["a"]
    })
    .await;
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for first in [0, 400, 800] {
        let message = crate::membership::member_limit::tests::encode_test_syn(
            socket.local_addr().unwrap(),
            first..first + 400,
        );
        for (header, payload) in
            crate::transport::fragment::split_message(&message, first.into(), 60_000).unwrap()
        {
            let (mut rng, mut datagram) = (StdRng::seed_from_u64(1), Vec::new());
            DatagramCipher::open_to_all("weir").seal(&mut rng, &[header.as_slice(), payload], &mut datagram);
            socket.send_to(&datagram, a.cluster.gossip_address()).unwrap();
        }
    }
    let losses = a.limiter.counters().losses();
    wait_until("members are ignored", || {
        losses.total(CapacityLoss::MemberIgnored) > 0
    })
    .await;
    let set = a.cluster.set_mode(SyncMode::Local).await.unwrap();
    wait_until("membership still works", || b.limiter.mode() == set.mode).await;
}

#[tokio::test]
async fn garbage_on_the_socket_changes_nothing_and_stops_nothing() {
    let a = NodeOptions {
        gossip_key: None,
        ..default_node_options("a")
    }
    .start();
    let b = NodeOptions {
        gossip_key: None,
        ..default_node_options("b")
    }
    .with_seed(&a)
    .start();
    wait_until("two nodes see each other", || {
        a.peer_names() == ["b"] && b.peer_names() == ["a"]
    })
    .await;
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut rng = StdRng::seed_from_u64(5);
    let envelope = DatagramCipher::open_to_all("test");
    let mut sent = 0;
    for round in 0..2_000_usize {
        let mut bytes = vec![0; round % 700];
        rand::RngCore::fill_bytes(&mut rng, &mut bytes);
        if let Some(channel) = bytes.first_mut() {
            *channel %= 4;
        }
        let mut datagram = Vec::new();
        envelope.seal(&mut rng, &[&bytes], &mut datagram);
        if round % 3 == 0 {
            datagram = bytes;
        }
        socket.send_to(&datagram, a.cluster.gossip_address()).unwrap();
        sent += 1;
        if sent % 50 == 0 {
            let seen = a.cluster.status().transport.datagrams_received;
            wait_until("it keeps up", || {
                a.cluster.status().transport.datagrams_received > seen
            })
            .await;
        }
    }
    wait_until("all kinds of garbage were refused", || {
        let refused =
            ["too_short", "unknown_version", "malformed"].map(|reason| a.dropped_datagram_count(reason));
        refused.iter().all(|count| *count > 0) && a.cluster.status().replication.frames_refused > 0
    })
    .await;
    assert!(a.try_admit_request());
    wait_until("counts still flow", || total_hits(&b) == 1).await;
    assert_eq!(a.cluster.members().len(), 2);
}

#[test]
fn a_node_that_would_be_unreachable_or_open_to_strangers_does_not_start() {
    let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
    let start = |change: &dyn Fn(&mut Config)| {
        let mut config = default_node_options("a").config();
        change(&mut config);
        let limiter = Limiter::new(Vec::new(), SyncMode::Gossip, config.sync.significance, 4096);
        let me = ReplicaId {
            node: config.node_id.clone(),
            generation: next_generation(),
        };
        Cluster::start(&config, me, Arc::new(limiter)).err()
    };
    let wildcard: SocketAddr = ([0, 0, 0, 0], 0).into();
    let bind = start(&|config| config.cluster.gossip = taken.local_addr().unwrap());
    assert!(matches!(bind, Some(ClusterError::Bind { .. })), "{bind:?}");
    let nowhere = start(&|config| config.cluster.gossip = wildcard);
    assert!(
        matches!(nowhere, Some(ClusterError::NothingToAdvertise(_))),
        "{nowhere:?}"
    );
    let open = start(&|config| {
        config.cluster.gossip = wildcard;
        config.cluster.advertise = Some(([127, 0, 0, 1], 0).into());
        config.cluster.key = None;
    });
    assert!(matches!(open, Some(ClusterError::OpenGossip(_))), "{open:?}");
    let bad_key = start(&|config| config.cluster.key = Some("x".to_owned()));
    assert!(
        matches!(bad_key, Some(ClusterError::Keyring { .. })),
        "{bad_key:?}"
    );
    let no_file = start(&|config| config.cluster.key_file = Some("/nonexistent/keys".into()));
    assert!(
        matches!(no_file, Some(ClusterError::KeyFile { .. })),
        "{no_file:?}"
    );
    assert!(start(&|_| ()).is_none());
}
