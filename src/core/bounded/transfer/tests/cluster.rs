//! A small in-memory cluster: real limiters, wait queues and replication cores on a network that loses, duplicates and reorders
//! frames. It counts admissions independently, and checks them against the limit at every step.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use weir_rules::{GossipSendThresholds, Hits, KeyHash, Now, Rule, SyncMode, UnixMillis, Window};

use crate::bounded::{Membership, ShareTable};
use crate::decide::{Charge, Limiter, Outcome, WaitHandle, WakeReason};
use crate::gossip::{Replication, ReplicationConfig};
use crate::replica::{Generation, ReplicaId};

/// The start of a minute.
pub(crate) const WINDOW_START: UnixMillis = UnixMillis(1_767_614_400_000);
pub(crate) const WINDOW: Window = Window {
    start: WINDOW_START,
    end: UnixMillis(WINDOW_START.0 + 60_000),
};
/// How long a request waits for tokens.
const TOKEN_WAIT: Duration = Duration::from_millis(20);
const TIME_STEP: Duration = Duration::from_millis(1);

/// The faults of the network.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Faults {
    /// The percentages of frames that are lost and that are duplicated.
    pub(crate) loss_percent: u32,
    pub(crate) duplicate_percent: u32,
    /// The longest delay of a frame, in milliseconds. The shortest is 1.
    pub(crate) delay_max_millis: u64,
}

pub(crate) const NO_FAULTS: Faults = Faults {
    loss_percent: 0,
    duplicate_percent: 0,
    delay_max_millis: 1,
};

pub(crate) struct Node {
    pub(crate) id: ReplicaId,
    pub(crate) replication: Replication,
    pub(crate) shares: Arc<ShareTable>,
    /// The milliseconds by which the node's wall clock is ahead.
    pub(crate) skew_millis: i64,
    pub(crate) is_alive: bool,
}

/// A waiting request.
struct Waiter<'a> {
    node: usize,
    charge: Charge,
    deadline: Duration,
    wait_handle: Pin<Box<WaitHandle<'a>>>,
}

/// The number of requests with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestCounts {
    pub(crate) admitted: u64,
    pub(crate) waited: u64,
    pub(crate) timed_out: u64,
    pub(crate) denied_exhausted: u64,
    pub(crate) denied: u64,
}

pub(crate) struct TestCluster<'a> {
    limiters: &'a [Limiter],
    pub(crate) nodes: Vec<Node>,
    pub(crate) faults: Faults,
    /// The links (from, to) that drop all frames.
    pub(crate) cut_links: Vec<(usize, usize)>,
    pub(crate) elapsed: Duration,
    pub(crate) request_counts: RequestCounts,
    pub(crate) rng: SmallRng,
    limit: u64,
    waiters: Vec<Waiter<'a>>,
    frames_in_transit: Vec<(Duration, usize, Vec<u8>)>,
    admitted_hits: BTreeMap<u128, u64>,
}

/// Returns `count` limiters, each with one rule of `limit` per minute.
pub(crate) fn build_limiters(count: usize, limit: u64) -> Vec<Limiter> {
    let limiter = |_| {
        let rule = Rule::new("a", [format!("{limit}/minute").parse().unwrap()]);
        Limiter::new(
            vec![rule],
            SyncMode::Bounded,
            GossipSendThresholds::default(),
            1 << 12,
        )
    };
    (0..count).map(limiter).collect()
}

pub(crate) fn key_hash(key: u128) -> KeyHash {
    KeyHash(key.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
}

fn node_address(index: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 7000 + u16::try_from(index).unwrap()))
}

impl<'a> TestCluster<'a> {
    /// Creates live nodes that know each other and have no shares yet.
    pub(crate) fn new(limiters: &'a [Limiter], limit: u64, seed: u64) -> Self {
        Self::started_at(limiters, limit, seed, UnixMillis(0))
    }

    /// Like [`TestCluster::new`], for nodes that started at `boot`.
    pub(crate) fn started_at(limiters: &'a [Limiter], limit: u64, seed: u64, boot: UnixMillis) -> Self {
        let node = |(index, limiter): (usize, &Limiter)| {
            let id = ReplicaId {
                node: format!("n{index}").parse().unwrap(),
                generation: Generation(boot.0 * 1_000 + index as u64),
            };
            let shares = Arc::new(ShareTable::new(id.clone()));
            let counters = Arc::clone(limiter.counters());
            let config = ReplicationConfig::default();
            let mut core = Replication::new(id.clone(), counters, config, seed + index as u64);
            core.set_bounded(Arc::clone(&shares));
            Node {
                id,
                replication: core,
                shares,
                skew_millis: 0,
                is_alive: true,
            }
        };
        let mut cluster = Self {
            nodes: limiters.iter().enumerate().map(node).collect(),
            limiters,
            faults: NO_FAULTS,
            cut_links: Vec::new(),
            elapsed: Duration::from_secs(1),
            request_counts: RequestCounts::default(),
            rng: SmallRng::seed_from_u64(seed),
            limit,
            waiters: Vec::new(),
            frames_in_transit: Vec::new(),
            admitted_hits: BTreeMap::new(),
        };
        cluster.announce_members();
        cluster
    }

    /// Makes every node take its share of the window.
    pub(crate) fn assign_all_shares(&mut self) {
        for index in 0..self.nodes.len() {
            self.assign_share(index);
        }
    }

    pub(crate) fn membership(&self, holder: usize) -> Arc<Membership> {
        let members = self.nodes.iter().map(|node| node.id.clone());
        Arc::new(Membership::try_new(WINDOW_START, &self.nodes[holder].id, members).unwrap())
    }

    pub(crate) fn assign_share(&mut self, index: usize) {
        let membership = self.membership(index);
        let node = &mut self.nodes[index];
        node.shares.replace([membership]);
        node.replication.reassess(WINDOW_START);
    }

    pub(crate) fn now(&self, node: usize) -> Now {
        let wall = WINDOW_START.0 + (self.elapsed - Duration::from_secs(1)).as_millis() as u64;
        Now {
            monotonic: self.elapsed,
            wall: UnixMillis(wall.checked_add_signed(self.nodes[node].skew_millis).unwrap()),
        }
    }

    /// Sends every node the list of live nodes.
    pub(crate) fn announce_members(&mut self) {
        for index in 0..self.nodes.len() {
            let live = self.nodes.iter().enumerate();
            let live: Vec<_> = live
                .filter(|(other, node)| *other != index && node.is_alive)
                .map(|(other, node)| (node.id.clone(), node_address(other)))
                .collect();
            let now = self.now(index);
            self.nodes[index].replication.handle_membership(&live, now);
        }
    }

    pub(crate) fn limiter(&self, node: usize) -> &'a Limiter {
        &self.limiters[node]
    }

    /// Returns the hits admitted for `key` so far.
    pub(crate) fn admitted_hits(&self, key: u128) -> u64 {
        self.admitted_hits.get(&key).copied().unwrap_or(0)
    }

    /// Sends a request to `node`. It waits for tokens if necessary.
    pub(crate) fn submit_request(&mut self, node: usize, key: u128, hits: u32) {
        let charge = Charge {
            rule: 0,
            key: key_hash(key),
            hits: Hits::try_new(hits).unwrap(),
        };
        let now = self.now(node);
        let decision = self.limiters[node].check(&[charge], now.wall);
        if self.record_outcome(&charge, decision.outcome) {
            return;
        }
        let Some(waiting) = self.limiters[node].waiting().enter(&decision.short) else {
            self.request_counts.denied += 1;
            return;
        };
        let waiter = Waiter {
            node,
            charge,
            deadline: self.elapsed + TOKEN_WAIT,
            wait_handle: Box::pin(waiting),
        };
        if decision.short.is_empty() {
            self.request_counts.denied += 1;
        } else if let Some(waiter) = self.retry_waiter(waiter) {
            self.request_counts.waited += 1;
            self.waiters.push(waiter);
        }
    }

    /// Counts admitted hits independently of the limiters.
    fn record_outcome(&mut self, charge: &Charge, outcome: Outcome) -> bool {
        let is_admitted = outcome == Outcome::Admitted;
        if is_admitted {
            let key = charge.key.0.wrapping_mul(key_multiplier_inverse());
            let sum = self.admitted_hits.entry(key).or_default();
            *sum += u64::from(charge.hits.get());
            assert!(*sum <= self.limit, "{sum} of {} for {key}", self.limit);
            self.request_counts.admitted += u64::from(charge.hits.get());
        }
        is_admitted
    }

    /// Decides a waiting request again. Returns it if it must keep waiting.
    fn retry_waiter(&mut self, waiter: Waiter<'a>) -> Option<Waiter<'a>> {
        let now = self.now(waiter.node);
        let decision = self.limiters[waiter.node].check(&[waiter.charge], now.wall);
        if self.record_outcome(&waiter.charge, decision.outcome) {
            return None;
        }
        if decision.short.is_empty() {
            self.request_counts.denied_exhausted += 1;
            return None;
        }
        assert!(self.limiters[waiter.node].want(&decision.short));
        Some(waiter)
    }

    fn poll_waiters(&mut self) {
        let mut context = Context::from_waker(Waker::noop());
        for mut waiter in std::mem::take(&mut self.waiters) {
            match waiter.wait_handle.as_mut().poll(&mut context) {
                Poll::Ready(WakeReason::Exhausted) => self.request_counts.denied_exhausted += 1,
                _ if self.elapsed >= waiter.deadline => self.request_counts.timed_out += 1,
                Poll::Ready(WakeReason::Retry) => {
                    if let Some(waiter) = self.retry_waiter(waiter) {
                        self.waiters.push(waiter);
                    }
                }
                Poll::Pending => self.waiters.push(waiter),
            }
        }
    }

    /// Advances by one millisecond: delivers frames, and polls the cores and the waiting requests.
    pub(crate) fn step(&mut self) {
        self.elapsed += TIME_STEP;
        let due;
        (due, self.frames_in_transit) = std::mem::take(&mut self.frames_in_transit)
            .into_iter()
            .partition(|(at, ..)| *at <= self.elapsed);
        for (_, to, frame) in due {
            let now = self.now(to);
            if self.nodes[to].is_alive {
                self.nodes[to].replication.handle_datagram(&frame, now).unwrap();
            }
        }
        for index in 0..self.nodes.len() {
            let now = self.now(index);
            let node = &mut self.nodes[index];
            if !node.is_alive {
                continue;
            }
            node.replication.handle_local_change(now);
            if node.replication.poll_timeout() <= now.monotonic {
                node.replication.handle_timeout(now);
            }
            let sent: Vec<_> = std::iter::from_fn(|| node.replication.poll_transmit()).collect();
            for transmit in sent {
                for to in transmit.to.iter().map(|to| usize::from(to.port() - 7000)) {
                    self.send(index, to, &transmit.payload);
                }
            }
        }
        self.poll_waiters();
    }

    fn send(&mut self, from: usize, to: usize, payload: &[u8]) {
        assert!(payload.len() <= ReplicationConfig::default().frame_bytes_max);
        let copies = match self.rng.random_range(0..100) {
            chance if chance < self.faults.loss_percent => 0,
            chance if chance < self.faults.loss_percent + self.faults.duplicate_percent => 2,
            _ => 1,
        };
        if self.cut_links.contains(&(from, to)) {
            return;
        }
        for _ in 0..copies {
            let delay = self.rng.random_range(1..=self.faults.delay_max_millis);
            self.frames_in_transit
                .push((self.elapsed + Duration::from_millis(delay), to, payload.to_vec()));
        }
    }

    pub(crate) fn run_for_millis(&mut self, millis: u64) {
        for _ in 0..millis {
            self.step();
        }
    }

    /// Returns the token requests that all nodes have sent.
    pub(crate) fn token_request_count(&self) -> u64 {
        let token_requests = self
            .nodes
            .iter()
            .map(|node| node.replication.transfer_stats().asks);
        token_requests.sum()
    }

    pub(crate) fn waiter_count(&self) -> usize {
        self.waiters.len()
    }
}

/// Returns the inverse, modulo 2^128, of the odd multiplier that spreads keys (Newton's iteration).
fn key_multiplier_inverse() -> u128 {
    let odd = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835_u128;
    (0..7).fold(odd, |x, _| {
        x.wrapping_mul(2_u128.wrapping_sub(odd.wrapping_mul(x)))
    })
}
