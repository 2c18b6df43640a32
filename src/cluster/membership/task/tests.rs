//! Tests chitchat together with the replication core, in virtual time, on an in-memory network with loss, delays and
//! partitions.
//!
//! The seed determines the network faults. chitchat picks its peers with its own random generator, so a seed reproduces the
//! faults but not the exact run.

#![expect(
    clippy::disallowed_methods,
    reason = "the clock is virtual, and this file runs it"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use async_trait::async_trait;
use chitchat::transport::{Socket, Transport};
use chitchat::{Chitchat, ChitchatMessage, Deserializable, Serializable};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use weir_core::decide::{Charge, Outcome};
use weir_core::gossip::{Replication, ReplicationConfig};
use weir_core::replica::Generation;
use weir_core::{GossipSendThresholds, Hits, KeyHash, Now, Rule, UnixMillis};

use super::*;

const EPOCH: UnixMillis = UnixMillis(1_767_614_400_000);
const KEY_COUNT: u64 = 20;
const DELAY_MILLIS: std::ops::Range<u64> = 1..30;
const LOSS_RATE: f64 = 0.1;
const SEND_ALL_COUNTS: GossipSendThresholds = GossipSendThresholds {
    alpha_permille: 200,
    epsilon_permille: 0,
};

type Packet = (SocketAddr, Vec<u8>);

/// The two receive queues of one address, which share one socket in a real process.
struct Mailbox {
    chitchat_messages: UnboundedSender<Packet>,
    frames: UnboundedSender<Packet>,
}

/// The numbers of packets that the network dropped, by cause.
#[derive(Clone, Copy, Debug, Default)]
struct DroppedPackets {
    lost_count: u64,
    partitioned_count: u64,
}

struct Network {
    rng: SmallRng,
    mailboxes: BTreeMap<SocketAddr, Mailbox>,
    /// The addresses on the far side of a partition.
    partitioned_addresses: BTreeSet<SocketAddr>,
    dropped_packets: DroppedPackets,
}

type SharedNetwork = Arc<Mutex<Network>>;

fn with_network<T>(network: &SharedNetwork, act: impl FnOnce(&mut Network) -> T) -> T {
    act(&mut network.lock().unwrap_or_else(PoisonError::into_inner))
}

fn new_network(seed: u64) -> SharedNetwork {
    Arc::new(Mutex::new(Network {
        rng: SmallRng::seed_from_u64(seed),
        mailboxes: BTreeMap::new(),
        partitioned_addresses: BTreeSet::new(),
        dropped_packets: DroppedPackets::default(),
    }))
}

/// Sends a chitchat message or a replication frame through the network.
fn send_packet(network: &SharedNetwork, from: SocketAddr, to: SocketAddr, bytes: Vec<u8>, is_frame: bool) {
    let delay = with_network(network, |net| {
        if net.partitioned_addresses.contains(&from) != net.partitioned_addresses.contains(&to) {
            net.dropped_packets.partitioned_count += 1;
            None
        } else if net.rng.random_bool(LOSS_RATE) {
            net.dropped_packets.lost_count += 1;
            None
        } else {
            Some(Duration::from_millis(net.rng.random_range(DELAY_MILLIS)))
        }
    });
    let Some(delay) = delay else { return };
    let network = Arc::clone(network);
    tokio::spawn(async move {
        tokio::time::sleep(delay).await;
        with_network(&network, |net| {
            if let Some(mailbox) = net.mailboxes.get(&to) {
                let queue = if is_frame {
                    &mailbox.frames
                } else {
                    &mailbox.chitchat_messages
                };
                // A node that stopped reading has crashed.
                let _ = queue.send((from, bytes));
            }
        });
    });
}

struct InMemoryTransport {
    network: SharedNetwork,
    address: SocketAddr,
    inbox: Mutex<Option<UnboundedReceiver<Packet>>>,
}

struct InMemorySocket {
    network: SharedNetwork,
    address: SocketAddr,
    inbox: UnboundedReceiver<Packet>,
}

#[async_trait]
impl Transport for InMemoryTransport {
    async fn open(&self, _listen_addr: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let inbox = self.inbox.lock().unwrap_or_else(PoisonError::into_inner).take();
        Ok(Box::new(InMemorySocket {
            network: Arc::clone(&self.network),
            address: self.address,
            inbox: inbox.expect("opened once"),
        }))
    }
}

#[async_trait]
impl Socket for InMemorySocket {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        send_packet(&self.network, self.address, to, message.serialize_to_vec(), false);
        Ok(())
    }

    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        match self.inbox.recv().await {
            Some((from, bytes)) => Ok((from, ChitchatMessage::deserialize(&mut bytes.as_slice())?)),
            // The node was killed, so its chitchat receives nothing more.
            None => std::future::pending().await,
        }
    }
}

fn replica_id(index: u16, generation: u64) -> ReplicaId {
    ReplicaId {
        node: format!("n{index}").parse().expect("a node id"),
        generation: Generation(generation),
    }
}

/// Starts chitchat as a node does. Returns its handle and the queue of received replication frames.
async fn start_chitchat(
    network: &SharedNetwork,
    me: &ReplicaId,
    at: SocketAddr,
    gossip_interval: Duration,
) -> (ChitchatHandle, UnboundedReceiver<Packet>) {
    let (messages, inbox) = unbounded_channel();
    let (frames, arriving) = unbounded_channel();
    with_network(network, |net| {
        net.mailboxes.insert(
            at,
            Mailbox {
                chitchat_messages: messages,
                frames,
            },
        )
    });
    let config = MembershipConfig {
        me: me.clone(),
        cluster_id: "together".to_owned(),
        advertise: at,
        gossip_interval,
        replicas_min: 1,
        attributes: Attributes {
            frame_version: Some(2),
            ..Attributes::default()
        },
    };
    let transport = InMemoryTransport {
        network: Arc::clone(network),
        address: at,
        inbox: Mutex::new(Some(inbox)),
    };
    let published = attributes::to_key_values(&config.attributes);
    let chitchat = spawn_chitchat(chitchat_config(&config), published, &transport)
        .await
        .expect("an open transport");
    (chitchat, arriving)
}

/// One run of a simulated node: a chitchat instance, and a task that drives the replication core like the real event loop.
struct Incarnation {
    limiter: Arc<Limiter>,
    hit_sender: UnboundedSender<KeyHash>,
    peer_count: watch::Receiver<usize>,
    chitchat: ChitchatHandle,
    task: JoinHandle<()>,
}

impl Incarnation {
    async fn start(network: &SharedNetwork, index: u16, generation: u64, began: Instant) -> Self {
        let me = replica_id(index, generation);
        let at = node_address(index);
        let (chitchat, arriving) = start_chitchat(network, &me, at, Duration::from_millis(100)).await;
        let limiter = Arc::new(new_limiter());
        let counters = Arc::clone(limiter.counters());
        let (hits, asked) = unbounded_channel();
        let (count, peers) = watch::channel(0);
        let replication = ReplicationConfig {
            significance: SEND_ALL_COUNTS,
            ..ReplicationConfig::default()
        };
        let node = NodeTask {
            replication: Replication::new(me.clone(), counters, replication, generation),
            member_table: MemberTable::new(me, 1),
            network: Arc::clone(network),
            address: at,
            started_at: began,
            limiter: Arc::clone(&limiter),
            chitchat: chitchat.chitchat(),
            peer_records: PeerRecords::default(),
            peer_count: count,
        };
        Self {
            limiter,
            hit_sender: hits,
            peer_count: peers,
            chitchat,
            task: tokio::spawn(node.run(arriving, asked)),
        }
    }

    /// Simulates a crash, which loses all unsent counts.
    fn kill(&self) {
        self.task.abort();
        self.chitchat.abort();
    }

    fn total_hits_by_key(&self) -> BTreeMap<u128, u64> {
        let mut totals = BTreeMap::new();
        self.limiter.counters().for_each_live(|_, view| {
            totals.insert(view.key.key.0, view.own + view.peers);
        });
        totals
    }
}

struct NodeTask {
    replication: Replication,
    member_table: MemberTable,
    network: SharedNetwork,
    address: SocketAddr,
    started_at: Instant,
    limiter: Arc<Limiter>,
    chitchat: Arc<tokio::sync::Mutex<Chitchat>>,
    peer_records: PeerRecords,
    peer_count: watch::Sender<usize>,
}

impl NodeTask {
    async fn run(mut self, mut frames: UnboundedReceiver<Packet>, mut hits: UnboundedReceiver<KeyHash>) {
        let mut refresh = tokio::time::interval(Duration::from_millis(50));
        loop {
            // Sleep briefly even if the deadline has passed, so that virtual time advances.
            let wake = (self.started_at + self.replication.poll_timeout())
                .max(Instant::now() + Duration::from_micros(50));
            tokio::select! {
                Some((_, frame)) = frames.recv() => {
                    let now = self.now();
                    self.replication.handle_datagram(&frame, now).expect("peers send frames");
                }
                Some(key) = hits.recv() => {
                    let now = self.now();
                    let charge = Charge { rule: 0, key, hits: Hits::ONE };
                    let decision = self.limiter.check(&[charge], now.wall);
                    assert_eq!(decision.outcome, Outcome::Admitted, "the limit is out of reach");
                    self.replication.handle_local_change(now);
                }
                () = tokio::time::sleep_until(wake) => {
                    let now = self.now();
                    self.replication.handle_timeout(now);
                }
                _ = refresh.tick() => self.refresh_view().await,
            }
            while let Some(transmit) = self.replication.poll_transmit() {
                for to in transmit.to.iter() {
                    send_packet(&self.network, self.address, *to, transmit.payload.clone(), true);
                }
            }
        }
    }

    async fn refresh_view(&mut self) {
        let seen = read_members(&*self.chitchat.lock().await, &mut self.peer_records);
        let now = self.now();
        let view = self.member_table.build_cluster_view(seen, now.monotonic);
        self.replication.set_frame_versions(&view);
        self.replication.handle_membership(&view.peers, now);
        self.peer_count
            .send_if_modified(|known| std::mem::replace(known, view.peers.len()) != view.peers.len());
    }

    fn now(&self) -> Now {
        let elapsed = self.started_at.elapsed();
        Now {
            monotonic: elapsed,
            wall: EPOCH.plus(elapsed),
        }
    }
}

fn new_limiter() -> Limiter {
    let rule = Rule::new("together", ["500/year".parse().expect("a limit")]);
    Limiter::new(vec![rule], SyncMode::Gossip, SEND_ALL_COUNTS, 4_096)
}

fn node_address(index: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 7000 + index))
}

/// A cluster of simulated nodes, and the hits that they admitted.
struct TestCluster {
    network: SharedNetwork,
    started_at: Instant,
    nodes: Vec<Incarnation>,
    admitted_hits_by_key: BTreeMap<u128, u64>,
    rng: SmallRng,
}

impl TestCluster {
    async fn start(nodes: u16, seed: u64) -> Self {
        let mut together = Self {
            network: new_network(seed),
            started_at: Instant::now(),
            nodes: Vec::new(),
            admitted_hits_by_key: BTreeMap::new(),
            rng: SmallRng::seed_from_u64(!seed),
        };
        for index in 0..nodes {
            together.start_node(index, 1).await;
        }
        together.wait_for_peers(usize::from(nodes) - 1).await;
        together
    }

    async fn start_node(&mut self, index: u16, generation: u64) {
        let life = Incarnation::start(&self.network, index, generation, self.started_at).await;
        // Contact the seeds repeatedly, as discovery does until a seed responds.
        for _ in 0..5 {
            life.chitchat.gossip(node_address(0)).expect("it runs");
            life.chitchat.gossip(node_address(1)).expect("it runs");
        }
        match self.nodes.get_mut(usize::from(index)) {
            Some(former) => *former = life,
            None => self.nodes.push(life),
        }
    }

    /// Sends `count` hits to random live nodes, over one second.
    async fn send_hits(&mut self, count: usize, nodes: std::ops::Range<usize>) {
        for _ in 0..count {
            let node = self.rng.random_range(nodes.clone());
            let key = u128::from(self.rng.random_range(1..=KEY_COUNT))
                .wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
            *self.admitted_hits_by_key.entry(key).or_default() += 1;
            self.nodes[node].hit_sender.send(KeyHash(key)).expect("it runs");
            tokio::time::sleep(Duration::from_secs(1) / u32::try_from(count).expect("few")).await;
        }
    }

    async fn wait_for_peers(&mut self, others: usize) {
        self.wait_until(&format!("all see {others} others"), |together| {
            together
                .nodes
                .iter()
                .all(|life| *life.peer_count.borrow() == others)
        })
        .await;
    }

    async fn wait_for_convergence(&mut self) {
        self.wait_until("all hold the truth", |together| {
            together
                .nodes
                .iter()
                .all(|life| life.total_hits_by_key() == together.admitted_hits_by_key)
        })
        .await;
    }

    /// Waits for `condition` for up to 30 seconds of virtual time, which is far more than any step needs.
    async fn wait_until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(30);
        while !condition(self) {
            assert!(
                Instant::now() < deadline,
                "not within 30 s: {what}: {:?}; truth {:?}, held {:?}",
                self.nodes
                    .iter()
                    .map(|life| *life.peer_count.borrow())
                    .collect::<Vec<_>>(),
                self.admitted_hits_by_key.values().sum::<u64>(),
                self.nodes
                    .iter()
                    .map(|life| life.total_hits_by_key().values().sum::<u64>())
                    .collect::<Vec<_>>(),
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Runs five nodes through cluster formation, a partition, a restart and healing, while they count hits. Asserts after each
/// completed stage that every node has exactly the admitted counts.
async fn run_fault_scenario(seed: u64) -> DroppedPackets {
    let mut together = TestCluster::start(5, seed).await;
    together.send_hits(200, 0..5).await;
    together.wait_for_convergence().await;

    let island = BTreeSet::from([node_address(3), node_address(4)]);
    with_network(&together.network, |net| net.partitioned_addresses = island);
    together.send_hits(200, 0..5).await;
    together
        .wait_until("each side sees itself alone", |together| {
            let seen: Vec<usize> = together
                .nodes
                .iter()
                .map(|life| *life.peer_count.borrow())
                .collect();
            seen == [2, 2, 2, 1, 1]
        })
        .await;
    together.send_hits(200, 0..5).await;
    with_network(&together.network, |net| net.partitioned_addresses.clear());
    together.wait_for_peers(4).await;
    together.wait_for_convergence().await;

    // All peers have this node's counts, so its crash loses no hits.
    together.nodes[2].kill();
    together.start_node(2, 2).await;
    together.send_hits(100, 0..2).await;
    together.wait_for_peers(4).await;
    together.send_hits(200, 0..5).await;
    together.wait_for_convergence().await;
    together.nodes.iter().for_each(Incarnation::kill);
    with_network(&together.network, |net| net.dropped_packets)
}

#[tokio::test(start_paused = true)]
async fn chitchat_and_the_core_converge_through_loss_a_partition_and_a_restart() {
    for seed in 0..10 {
        let faults = run_fault_scenario(seed).await;
        println!("seed {seed}: {faults:?}");
        assert!(
            faults.lost_count > 100 && faults.partitioned_count > 100,
            "seed {seed}: {faults:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_dead_are_forgotten_though_some_node_restarts_all_the_time() {
    const NODE_COUNT: u16 = 5;
    let network = new_network(1);
    let mut lives = BTreeMap::new();
    for life in 0..12 * u64::from(NODE_COUNT) {
        let index = u16::try_from(life % u64::from(NODE_COUNT)).expect("few");
        let me = replica_id(index, life);
        let (chitchat, _frames) =
            start_chitchat(&network, &me, node_address(index), Duration::from_secs(1)).await;
        for other in (0..NODE_COUNT).filter(|other| *other != index) {
            chitchat.gossip(node_address(other)).expect("it runs");
        }
        if let Some(former) = lives.insert(index, chitchat) {
            former.abort();
        }
        tokio::time::sleep(Duration::from_secs(20)).await;
    }
    for (index, chitchat) in lives {
        let known = chitchat
            .with_chitchat(|chitchat| chitchat.node_states().len())
            .await;
        assert!(
            (5..=8).contains(&known),
            "n{index} carries {known} lives of {NODE_COUNT} nodes"
        );
        chitchat.abort();
    }
}
