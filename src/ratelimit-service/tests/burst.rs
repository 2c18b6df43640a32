//! Simultaneous calls on several replicas, in a seeded order of events.

use std::collections::VecDeque;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use weir_core::decide::{Adjustment, Outcome as Verdict};
use weir_core::gossip::codec::FRAME_VERSION_NEWEST;
use weir_core::gossip::{Replication, ReplicationConfig};
use weir_core::replica::{Generation, ReplicaId};
use weir_core::{KeyHash, Now};
use weir_node::admission::WaitMetricsRecorder as _;
use weir_telemetry::clock::wall_clock;

use super::*;
use crate::decision::envoy_counting::{CounterAction, CounterUpdate};

const CALLS_PER_BURST: usize = 30;
/// The number of replicas, the limit, and the cost of a call.
const REPLICAS_LIMIT_COST_CASES: [(usize, u64, u64); 5] =
    [(3, 2, 1), (3, 20, 1), (3, 100, 7), (10, 5, 1), (10, 10, 3)];
/// Random seeds for which a timeout on one of ten replicas exhausts the limit before two other replicas have used their leases.
const MUTUAL_DENIAL_SEEDS: [u64; 3] = [379, 438, 2_284];
const KEY: KeyHash = KeyHash(7);

/// A replica with its own runtime, so that its calls run only when the test lets them.
struct Replica {
    evaluator: Arc<Evaluator>,
    runtime: Runtime,
    replication: Replication,
    inbox: VecDeque<Vec<u8>>,
    call_tasks: Vec<JoinHandle<bool>>,
}

struct TestCluster {
    replicas: Vec<Replica>,
    elapsed: Duration,
}

fn replica_id_and_address(index: usize) -> (ReplicaId, SocketAddr) {
    let id = ReplicaId {
        node: format!("replica-{index}").parse().unwrap(),
        generation: Generation(1),
    };
    (id, ([127, 0, 0, 1], u16::try_from(index).unwrap()).into())
}

impl Replica {
    fn new(index: usize, count: usize, config: &Config, now: Now) -> Self {
        let (rules, sync) = (config.limiter_rules(), &config.sync);
        let limiter = Arc::new(Limiter::new(rules, sync.mode, sync.significance, 64));
        let counters = Arc::clone(limiter.counters());
        let mut replication = Replication::new(
            replica_id_and_address(index).0,
            counters,
            ReplicationConfig::default(),
            index as u64,
        );
        replication.set_frame_version(FRAME_VERSION_NEWEST);
        replication.set_confirmation_patience(LEASE_WAIT_MAX);
        let peers: Vec<_> = (0..count)
            .filter(|peer| *peer != index)
            .map(replica_id_and_address)
            .collect();
        replication.handle_membership(&peers, now);
        limiter.set_replicas(replication.replicas());
        let on_due: GossipWaker = Arc::new(|| Box::pin(std::future::ready(())));
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        Self {
            evaluator: Arc::new(Evaluator::new(limiter, on_due, config, None)),
            runtime: runtime.enable_time().start_paused(true).build().unwrap(),
            replication,
            inbox: VecDeque::new(),
            call_tasks: Vec::new(),
        }
    }

    fn spawn_call(&mut self, cost: u64) {
        let judge = Arc::clone(&self.evaluator);
        let demand = CounterUpdate {
            rule_index: 0,
            key: KEY,
            limit: None,
            action: CounterAction::AddHits(cost),
        };
        let is_admitted = async move {
            judge.count_each(vec![demand], None).await[0].decision.outcome == Verdict::Admitted
        };
        self.call_tasks.push(self.runtime.spawn(is_admitted));
        self.run_calls(Duration::ZERO);
    }

    /// Advances the replica's clock by `time`, and runs the calls that are ready.
    fn run_calls(&self, time: Duration) {
        self.runtime.block_on(async {
            tokio::time::advance(time).await;
            for _ in 0..4 {
                tokio::task::yield_now().await;
            }
        });
    }

    fn are_calls_finished(&self) -> bool {
        self.call_tasks.iter().all(JoinHandle::is_finished)
    }

    fn known_hit_count(&self) -> u64 {
        let limiter = self.evaluator.limiter();
        limiter.adjust(0, KEY, Adjustment::Count(0), wall_clock()).used[0]
    }
}

impl TestCluster {
    fn new(count: usize, limit: u64) -> Self {
        let yaml = format!(
            "node_id: a\nratelimit: {{listen: '127.0.0.1:0', domains: [{{domain: edge, descriptors: [{{key: k, windows: [{limit}/year]}}]}}]}}"
        );
        let config = Config::from_yaml("w.yaml", &yaml).unwrap();
        let mut replicas = Self {
            replicas: Vec::new(),
            elapsed: Duration::ZERO,
        };
        let now = replicas.now();
        replicas.replicas = (0..count)
            .map(|index| Replica::new(index, count, &config, now))
            .collect();
        replicas.run_idle_for(Duration::from_millis(300));
        replicas
    }

    fn now(&self) -> Now {
        Now {
            monotonic: self.elapsed,
            wall: wall_clock(),
        }
    }

    /// Runs one iteration of a replica's gossip loop, which receives at most `frames` frames.
    fn run_gossip_iteration(&mut self, index: usize, frames: usize) {
        let now = self.now();
        let Replica {
            replication, inbox, ..
        } = &mut self.replicas[index];
        for frame in inbox.drain(..frames.min(inbox.len())) {
            replication.handle_datagram(&frame, now).unwrap();
        }
        replication.handle_local_change(now);
        if now.monotonic >= replication.poll_timeout() {
            replication.handle_timeout(now);
        }
        while let Some(transmit) = self.replicas[index].replication.poll_transmit() {
            for to in &*transmit.to {
                self.replicas[usize::from(to.port())]
                    .inbox
                    .push_back(transmit.payload.clone());
            }
        }
    }

    fn run_idle_for(&mut self, time: Duration) {
        let (step, end) = (Duration::from_millis(20), self.elapsed + time);
        while self.elapsed < end {
            self.elapsed += step;
            for index in 0..self.replicas.len() {
                self.replicas[index].run_calls(step);
                self.run_gossip_iteration(index, usize::MAX);
            }
        }
    }

    /// Runs a burst of calls, and returns how many were admitted. Waits for leases time out only if `with_timeouts` is set.
    fn run_burst(&mut self, cost: u64, with_timeouts: bool, rng: &mut StdRng) -> u64 {
        let (mut started, deadline) = (0, self.elapsed + Duration::from_millis(150));
        while started < CALLS_PER_BURST || !self.replicas.iter().all(Replica::are_calls_finished) {
            self.elapsed += Duration::from_micros(10);
            assert!(self.elapsed < deadline, "calls are stuck");
            let index = rng.random_range(0..self.replicas.len());
            match rng.random_range(0..10) {
                0..3 if started < CALLS_PER_BURST => {
                    self.replicas[index].spawn_call(cost);
                    started += 1;
                }
                // Run the calls of replica 1 only rarely, so that they are slow to use their leases.
                3 if index != 1 || rng.random_bool(0.1) => {
                    // Once a replica has answered all its calls, advance its clock far ahead of the other replicas.
                    let is_ahead = started == CALLS_PER_BURST && self.replicas[index].are_calls_finished();
                    let millis = if is_ahead || with_timeouts && rng.random_bool(0.5) {
                        6
                    } else {
                        0
                    };
                    self.replicas[index].run_calls(Duration::from_millis(millis));
                }
                _ => self.run_gossip_iteration(index, 2),
            }
        }
        let admitted = |replica: &mut Replica| {
            let calls = replica.call_tasks.drain(..);
            calls
                .map(|call| u64::from(replica.runtime.block_on(call).unwrap()))
                .sum::<u64>()
        };
        self.replicas.iter_mut().map(admitted).sum()
    }
}

#[test]
fn a_burst_gets_exactly_the_limit_and_all_its_hits_are_counted() {
    for (count, limit, cost) in REPLICAS_LIMIT_COST_CASES {
        for seed in 0..10 {
            let case = format!("{count} replicas, limit {limit}, cost {cost}, seed {seed}");
            let mut replicas = TestCluster::new(count, limit);
            let admitted = replicas.run_burst(cost, false, &mut StdRng::seed_from_u64(seed));
            assert_eq!(admitted, limit / cost, "{case}");
            replicas.run_idle_for(Duration::from_secs(1));
            for replica in &replicas.replicas {
                assert_eq!(replica.known_hit_count(), CALLS_PER_BURST as u64 * cost, "{case}");
            }
        }
    }
}

#[test]
fn lease_timeouts_add_at_most_one_call_each_and_never_reduce_the_limit() {
    let mut all_timeouts = 0;
    for (count, limit, cost) in REPLICAS_LIMIT_COST_CASES {
        for seed in (0..30).chain(MUTUAL_DENIAL_SEEDS) {
            let mut replicas = TestCluster::new(count, limit);
            let admitted = replicas.run_burst(cost, true, &mut StdRng::seed_from_u64(seed));
            let overdue = |replica: &Replica| replica.evaluator.metrics.confirmations().overdue();
            let timeouts: u64 = replicas.replicas.iter().map(overdue).sum();
            assert!(
                (limit / cost..=limit / cost + timeouts).contains(&admitted),
                "{count} replicas, limit {limit}, cost {cost}, seed {seed}: {admitted} admitted, {timeouts} timeouts"
            );
            all_timeouts += timeouts;
        }
    }
    assert!(all_timeouts > 150, "{all_timeouts}");
}

#[test]
fn a_call_waits_ten_milliseconds_for_a_frozen_arbiter_and_counts_the_timeout() {
    // The first replica is the arbiter, and no gossip reaches it from here on.
    let mut replicas = TestCluster::new(3, 2);
    let asked = &mut replicas.replicas[1];
    asked.spawn_call(1);
    let state = |replica: &Replica| {
        (
            replica.are_calls_finished(),
            replica.evaluator.metrics.confirmations().overdue(),
        )
    };
    asked.run_calls(Duration::from_millis(9));
    assert_eq!(state(asked), (false, 0));
    asked.run_calls(Duration::from_millis(2));
    assert_eq!(state(asked), (true, 1));
}
