//! Counts the work of each call into replication while large tables fill, move to a new node and expire.

use std::cell::Cell;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{
    FRAME_VERSION_NEWEST, GossipSendThresholds, Hits, KeyHash, Now, Rule, SyncMode, UnixMillis,
};

use crate::bounded::{Membership, ShareTable};
use crate::decide::{Charge, Limiter, Outcome};
use crate::gossip::{Replication, ReplicationConfig};
use crate::replica::{Generation, ReplicaId};

thread_local! {
    pub(super) static ACCESSES: Cell<usize> = const { Cell::new(0) };
}

/// A call that touches each row even once has this many accesses.
const CLIENTS: usize = 150_000;
const CLIENTS_PER_MILLISECOND: usize = 10;
/// The start of a minute.
const START: UnixMillis = UnixMillis(1_767_614_400_000);
/// The full datagrams that fit in the default receive buffer of Linux.
const SOCKET_FRAMES: usize = 180;

struct Node {
    limiter: Limiter,
    replication: Replication,
    shares: Arc<ShareTable>,
    socket: VecDeque<Vec<u8>>,
    is_live: bool,
}

/// Nodes whose gossip threads run one iteration per millisecond.
struct Cluster {
    nodes: Vec<Node>,
    elapsed: Duration,
}

fn replica(index: usize) -> ReplicaId {
    ReplicaId {
        node: format!("n{index}").parse().unwrap(),
        generation: Generation(index as u64),
    }
}

fn rules(limit: &str) -> Vec<Rule> {
    vec![Rule::new("all", [limit.parse().unwrap()])]
}

#[track_caller]
fn assert_sliced<T>(call: impl FnOnce() -> T) {
    ACCESSES.set(0);
    call();
    assert!(
        ACCESSES.get() < CLIENTS,
        "{} accesses in one call",
        ACCESSES.get()
    );
}

impl Cluster {
    /// Starts nodes 0 and 1. Node 2 can join later.
    fn new(limit: &str, mode: SyncMode) -> Self {
        let node = |index| {
            let limiter = Limiter::new(rules(limit), mode, GossipSendThresholds::default(), 1_000_000);
            let (counters, shares) = (
                Arc::clone(limiter.counters()),
                Arc::new(ShareTable::new(replica(index))),
            );
            let mut replication = Replication::new(
                replica(index),
                counters,
                ReplicationConfig::default(),
                index as u64,
            );
            replication.set_bounded(Arc::clone(&shares));
            replication.set_frame_version(FRAME_VERSION_NEWEST);
            replication.set_confirmation_patience(Duration::from_secs(1));
            Node {
                limiter,
                replication,
                shares,
                socket: VecDeque::new(),
                is_live: index == 0,
            }
        };
        let mut cluster = Self {
            nodes: (0..3).map(node).collect(),
            elapsed: Duration::ZERO,
        };
        cluster.set_live(1, true);
        cluster.run_for(2);
        cluster
    }

    fn now(&self) -> Now {
        Now {
            monotonic: self.elapsed,
            wall: START.plus(self.elapsed),
        }
    }

    fn set_live(&mut self, index: usize, is_live: bool) {
        self.nodes[index].is_live = is_live;
        let (live, now) = (
            Vec::from_iter((0..3).filter(|index| self.nodes[*index].is_live)),
            self.now(),
        );
        for &index in &live {
            let peers = live.iter().filter(|peer| **peer != index);
            let peers = Vec::from_iter(
                peers.map(|&peer| (replica(peer), SocketAddr::from(([127, 0, 0, 1], peer as u16)))),
            );
            assert_sliced(|| self.nodes[index].replication.handle_membership(&peers, now));
        }
    }

    fn step(&mut self) {
        self.elapsed += Duration::from_millis(1);
        let (now, mut sent) = (self.now(), Vec::new());
        for Node {
            replication, socket, ..
        } in self.nodes.iter_mut().filter(|node| node.is_live)
        {
            assert!(
                socket.len() <= SOCKET_FRAMES,
                "{} frames at once at {now:?}",
                socket.len()
            );
            for frame in socket.drain(..) {
                assert_sliced(|| replication.handle_datagram(&frame, now).unwrap());
            }
            assert_sliced(|| {
                replication.handle_turn(true, now);
                replication.handle_local_change(now);
                if now.monotonic >= replication.poll_timeout() {
                    replication.handle_timeout(now);
                }
            });
            sent.extend(std::iter::from_fn(|| replication.poll_transmit()));
        }
        for transmit in sent {
            for to in transmit.to.iter() {
                self.nodes[usize::from(to.port())]
                    .socket
                    .push_back(transmit.payload.clone());
            }
        }
    }

    fn run_for(&mut self, seconds: u64) {
        (0..1_000 * seconds).for_each(|_| self.step());
    }

    #[track_caller]
    fn run_until(&mut self, seconds_max: u64, is_done: impl Fn(&[Node]) -> bool) {
        let deadline = self.elapsed + Duration::from_secs(seconds_max);
        while !is_done(&self.nodes) {
            assert!(self.elapsed < deadline, "not done within {seconds_max} s");
            self.step();
        }
    }

    /// Divides the first window between nodes 0 and 1.
    fn assign_shares(&mut self) {
        for (index, node) in self.nodes[..2].iter_mut().enumerate() {
            let membership = Membership::try_new(START, &replica(index), (0..2).map(replica));
            node.shares.replace([Arc::new(membership.unwrap())]);
            assert_sliced(|| node.replication.reassess(START));
        }
    }

    /// Sends one request of each client to node 0.
    fn send_requests(&mut self, expected: Outcome) {
        self.send_requests_of(CLIENTS, expected);
    }

    fn send_requests_of(&mut self, clients: usize, expected: Outcome) {
        for client in 1..=clients {
            self.send_request(client, expected);
            if client % CLIENTS_PER_MILLISECOND == 0 {
                self.step();
            }
        }
    }

    fn send_request(&self, client: usize, expected: Outcome) {
        let key = KeyHash((client as u128).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
        let charge = Charge {
            rule: 0,
            key,
            hits: Hits::ONE,
        };
        let limiter = &self.nodes[0].limiter;
        let (decision, _) = limiter.acquire(&[charge], self.now().wall);
        assert_eq!(decision.outcome, expected);
        assert!(decision.short.is_empty() || limiter.want(&decision.short));
    }

    /// Node 2 joins, and node 0, which is the arbiter, leaves.
    fn replace_first_node(&mut self) {
        self.set_live(2, true);
        self.run_until(10, |nodes| nodes[2].replication.is_caught_up());
        self.run_for(2);
        let now = self.now();
        assert_sliced(|| self.nodes[0].replication.start_leaving(now));
        self.run_until(3, |nodes| nodes[0].replication.is_acknowledged());
        self.set_live(0, false);
        for node in &self.nodes[1..] {
            assert!(node.replication.rows_of(&replica(0)) >= CLIENTS);
        }
    }

    /// Runs until node 2 has removed all rows and their log entries.
    fn expire_rows(&mut self) {
        self.run_until(75, |nodes| nodes[2].limiter.counters().live_rows() == 0);
        self.run_for(1);
        assert!(self.nodes[2].replication.kept().log_entries < CLIENTS / 4);
    }
}

#[test]
fn replicated_windows_are_processed_in_slices() {
    let mut cluster = Cluster::new("20/minute", SyncMode::Gossip);
    // The second round doubles the log, which is then compacted.
    (0..2).for_each(|_| cluster.send_requests(Outcome::Admitted));
    cluster.replace_first_node();
    cluster.expire_rows();
}

#[test]
fn a_sweep_pauses_between_slices_but_stays_ahead_of_new_rows() {
    for (new_rows_per_millisecond, removed_per_second) in [(0, 50_000..52_000), (60, 120_000..150_000)] {
        let mut cluster = Cluster::new("20/minute", SyncMode::Gossip);
        cluster.send_requests(Outcome::Admitted);
        let rows = |nodes: &[Node]| nodes[0].limiter.counters().live_rows() as usize;
        cluster.run_until(75, |nodes| rows(nodes) < CLIENTS);
        let mut clients = 1..;
        for millisecond in 0..1_000 {
            let burst = if millisecond % 50 == 0 {
                50 * new_rows_per_millisecond
            } else {
                0
            };
            for client in clients.by_ref().take(burst) {
                cluster.send_request(client, Outcome::Admitted);
            }
            cluster.step();
            let now = cluster.now();
            let replication = &mut cluster.nodes[0].replication;
            replication.handle_timeout(now);
            assert!(new_rows_per_millisecond > 0 || replication.poll_timeout() > now.monotonic);
        }
        let removed = CLIENTS + 1_000 * new_rows_per_millisecond - rows(&cluster.nodes);
        assert!(removed_per_second.contains(&removed), "{removed}");
    }
}

#[test]
fn a_stall_does_not_end_the_transfer_to_a_new_node() {
    let (mut cluster, clients) = (Cluster::new("20/hour", SyncMode::Gossip), 20_000);
    cluster.send_requests_of(clients, Outcome::Admitted);
    cluster.run_for(1);
    cluster.set_live(2, true);
    cluster.step();
    cluster.elapsed += Duration::from_secs(3);
    cluster.nodes[2].socket.clear();
    cluster.run_until(10, |nodes| nodes[2].replication.is_caught_up());
    assert_eq!(cluster.nodes[2].replication.rows_of(&replica(0)), clients);
}

#[test]
fn a_new_node_waits_for_the_counts_that_it_missed_while_paused() {
    for running_millis in [&[50][..], &[450], &[50, 450]] {
        let (mut cluster, mut clients) = (Cluster::new("20/hour", SyncMode::Gossip), 0);
        cluster.set_live(2, true);
        for millis in running_millis {
            (0..*millis).for_each(|_| cluster.step());
            cluster.nodes[2].is_live = false;
            clients += 5_000;
            cluster.send_requests_of(clients, Outcome::Admitted);
            cluster.run_for(1);
            cluster.nodes[2].socket.clear();
            cluster.nodes[2].is_live = true;
        }
        cluster.run_until(10, |nodes| nodes[2].replication.is_caught_up());
        assert_eq!(
            cluster.nodes[2].replication.rows_of(&replica(0)),
            clients,
            "{running_millis:?}"
        );
    }
}

#[test]
fn a_new_node_that_keeps_stalling_catches_up() {
    for (stall_millis, running_millis) in [(200, 1), (600, 1), (600, 20), (3_000, 100)] {
        let (mut cluster, clients) = (Cluster::new("20/hour", SyncMode::Gossip), 5_000);
        cluster.send_requests_of(clients, Outcome::Admitted);
        cluster.run_for(1);
        cluster.set_live(2, true);
        let has_caught_up = (0..30).any(|_| {
            cluster.elapsed += Duration::from_millis(stall_millis);
            (0..running_millis).any(|_| {
                cluster.step();
                cluster.nodes[2].replication.is_caught_up()
            })
        });
        assert!(
            has_caught_up,
            "stalls of {stall_millis} ms, {running_millis} ms apart"
        );
        assert_eq!(cluster.nodes[2].replication.rows_of(&replica(0)), clients);
    }
}

#[test]
fn a_departure_releases_held_back_rows_in_slices() {
    let mut cluster = Cluster::new("1000/minute", SyncMode::Gossip);
    cluster.send_requests(Outcome::Admitted);
    cluster.replace_first_node();
}

#[test]
fn a_departure_is_not_paced_by_rows_that_are_never_sent() {
    let mut cluster = Cluster::new("1000/minute", SyncMode::Local);
    cluster.send_requests(Outcome::Admitted);
    let now = cluster.now();
    let replication = &mut cluster.nodes[0].replication;
    replication.start_leaving(now);
    while replication.poll_timeout() <= now.monotonic {
        assert_sliced(|| replication.handle_timeout(now));
    }
    assert_eq!(replication.released_version(), Some(0));
}

#[test]
fn a_departing_node_grants_tokens_until_its_rows_are_released() {
    let mut cluster = Cluster::new("1000/minute", SyncMode::Bounded);
    cluster.assign_shares();
    cluster.send_requests(Outcome::Admitted);
    let gets_whole_limit = |cluster: &mut Cluster, client| {
        let charge = Charge {
            rule: 0,
            key: KeyHash(client),
            hits: Hits::try_new(1_000).unwrap(),
        };
        (0..20).any(|_| {
            cluster.step();
            let limiter = &cluster.nodes[1].limiter;
            let (decision, _) = limiter.acquire(&[charge], cluster.now().wall);
            assert!(limiter.want(&decision.short));
            decision.outcome == Outcome::Admitted
        })
    };
    let now = cluster.now();
    cluster.nodes[0].replication.start_leaving(now);
    assert!(gets_whole_limit(&mut cluster, 1));
    cluster.run_until(3, |nodes| nodes[0].replication.released_version().is_some());
    let released = cluster.nodes[0].replication.released_version();
    assert_eq!(released, Some(CLIENTS as u64 + 1), "the log includes the grant");
    let empty_answers = cluster.nodes[1].replication.transfer_stats().answers_empty;
    assert!(!gets_whole_limit(&mut cluster, 2));
    assert_eq!(cluster.nodes[0].replication.released_version(), released);
    assert_eq!(
        cluster.nodes[1].replication.transfer_stats().answers_empty,
        empty_answers,
        "requests wait for the successor"
    );
}

#[test]
fn handle_leave_releases_all_rows_without_a_timeout() {
    let mut cluster = Cluster::new("1000/minute", SyncMode::Gossip);
    cluster.send_requests(Outcome::Admitted);
    let now = cluster.now();
    cluster.nodes[0].replication.handle_leave(now);
    assert_eq!(
        cluster.nodes[0].replication.released_version(),
        Some(CLIENTS as u64)
    );
}

#[test]
fn a_lower_limit_releases_held_back_rows_in_slices() {
    let mut cluster = Cluster::new("1000/minute", SyncMode::Gossip);
    cluster.send_requests(Outcome::Admitted);
    assert_sliced(|| cluster.nodes[0].limiter.set_rules(rules("20/minute"), START));
    cluster.run_until(3, |nodes| nodes[1].replication.rows_of(&replica(0)) == CLIENTS);
}

#[test]
fn buckets_are_processed_in_slices() {
    let mut cluster = Cluster::new("20/hour burst 20", SyncMode::Gossip);
    cluster.send_requests(Outcome::Admitted);
    cluster.replace_first_node();
    cluster.run_for(6);
}

#[test]
fn levels_for_a_new_rate_reach_peers_evenly() {
    let rows = levels_received_per_millisecond("40/hour burst 20");
    assert!(rows.iter().all(|rows| *rows < super::SLICE_ROWS / 2), "{rows:?}");
}

#[test]
fn levels_for_a_new_period_reach_peers_at_the_pace_of_a_rescan() {
    let rows = levels_received_per_millisecond("40/2h burst 20");
    // A rescan sends four slices in 10 ms, and one more at each end of that time. Without pacing, there are ten.
    let mut rows_per_10_ms = rows.windows(10).map(|rows| rows.iter().sum::<usize>());
    assert!(
        rows_per_10_ms.all(|rows| rows <= 6 * super::SLICE_ROWS),
        "{rows:?}"
    );
}

/// Changes a bucket to `new_limit`, and checks that a peer receives the levels of all clients.
fn levels_received_per_millisecond(new_limit: &str) -> Vec<usize> {
    let mut cluster = Cluster::new("20/hour burst 20", SyncMode::Gossip);
    let clients = 10_000;
    cluster.send_requests_of(clients, Outcome::Admitted);
    cluster.run_for(6);
    for node in &cluster.nodes {
        node.limiter.set_rules(rules(new_limit), START);
    }
    let received = |cluster: &Cluster| cluster.nodes[1].replication.rows_of(&replica(0));
    let rows_per_millisecond = Vec::from_iter((0..5_000).map(|_| {
        let before = received(&cluster);
        cluster.step();
        received(&cluster) - before
    }));
    assert!(
        rows_per_millisecond.iter().sum::<usize>() >= clients,
        "{rows_per_millisecond:?}"
    );
    rows_per_millisecond
}

#[test]
fn bounded_rows_with_transfers_are_processed_in_slices() {
    let mut cluster = Cluster::new("20/minute", SyncMode::Bounded);
    cluster.send_requests(Outcome::Denied { window: 0 });
    assert_eq!(cluster.nodes[0].replication.transfer_stats().rows, CLIENTS as u64);
    cluster.assign_shares();
    cluster.run_for(1);
    cluster.send_requests(Outcome::Admitted);
    cluster.replace_first_node();
    assert_sliced(|| cluster.nodes[1].replication.inherit(&[replica(0)]));
    assert_sliced(|| cluster.nodes[1].replication.note_heirs(&[replica(2)]));
    cluster.expire_rows();
}
