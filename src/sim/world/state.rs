//! The state of a simulation: nodes, network, virtual time and pending events.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::{Charge, Decision, Outcome};
use weir_core::gossip::Replication;
use weir_core::membership::ClusterView;
use weir_core::{Hits, KeyHash, RowKey, Rule, SyncMode};

use super::config::WorldConfig;
use super::deployment::Deployment;
use super::event::{Event, MembershipMailbox};
use crate::checks::bounded_limit::LimitChecker;
use crate::checks::eviction::{CounterTableChecker, TouchedRow};
use crate::checks::oracle::{Oracle, Violation};
use crate::checks::propagation::PropagationTracker;
use crate::cluster::fault::FaultReport;
use crate::cluster::network::Network;
use crate::cluster::node::{ClockError, Host, Node, NodeConfig};
use crate::requests::waiting::RequestTracker;

/// The number of trace lines retained for a failure report.
const TRACE_LINES_MAX: usize = 4_000;

/// A simulated cluster that runs in virtual time.
pub struct World {
    pub(crate) config: WorldConfig,
    pub(crate) rng: SmallRng,
    pub(crate) now: Duration,
    last_event_id: u64,
    pub(super) events: BinaryHeap<Reverse<(Duration, u64, Event)>>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) network: Network,
    pub(crate) faults: FaultReport,
    /// The times at which nodes stopped.
    pub(super) node_stop_times: Vec<Duration>,
    trace: VecDeque<String>,
    /// The true admitted counts.
    pub oracle: Oracle,
    pub(crate) table_checker: CounterTableChecker,
    pub(super) propagation: PropagationTracker,
    pub(crate) limit_checker: LimitChecker,
    pub(crate) waits: RequestTracker,
    pub(crate) mailbox: MembershipMailbox,
    pub(crate) deployment: Deployment,
    /// When the operator first switched the mode.
    pub(crate) first_mode_switch_at: Duration,
    /// The mode in the configuration of nodes that start from now on.
    pub(crate) configured_mode: SyncMode,
    /// The longest that requests wait for a lease.
    pub(crate) lease_wait: Duration,
    /// Membership ignores partitions until this time, also when it handles another change.
    pub(crate) partitions_detected_at: Duration,
}

impl World {
    /// Creates a cluster whose random choices are all determined by `seed`.
    #[must_use]
    pub fn new(config: WorldConfig, seed: u64) -> Self {
        let mut world = Self {
            rng: SmallRng::seed_from_u64(seed),
            network: Network::new(config.link, config.mtu),
            now: Duration::ZERO,
            last_event_id: 0,
            events: BinaryHeap::new(),
            nodes: Vec::new(),
            faults: FaultReport::default(),
            node_stop_times: Vec::new(),
            trace: VecDeque::new(),
            oracle: Oracle::default(),
            table_checker: CounterTableChecker::default(),
            propagation: PropagationTracker::default(),
            limit_checker: LimitChecker::new(config.mode),
            waits: RequestTracker::default(),
            mailbox: MembershipMailbox::default(),
            deployment: Deployment::default(),
            first_mode_switch_at: Duration::MAX,
            configured_mode: config.mode,
            lease_wait: Duration::ZERO,
            partitions_detected_at: Duration::ZERO,
            config,
        };
        for _ in 0..world.config.nodes {
            world.start_new_node();
        }
        for node in 0..world.nodes.len() {
            world.update_membership(node);
        }
        world
    }

    /// Enables burst protection: requests of [`World::arrive`] wait up to `wait` for a lease.
    pub fn set_confirmation_patience(&mut self, wait: Duration) {
        self.lease_wait = wait;
        for node in &mut self.nodes {
            node.set_lease_wait(wait);
        }
    }

    /// Returns the current virtual time.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Returns the indexes of the nodes that are running and not hostile.
    #[must_use]
    pub fn alive(&self) -> Vec<usize> {
        let nodes = 0..self.nodes.len();
        nodes.filter(|node| self.is_alive(*node)).collect()
    }

    /// Returns the number of nodes that are running, or stopped within the last `since`.
    pub(crate) fn count_recently_alive_nodes(&self, since: Duration) -> usize {
        let up = self.nodes.iter().filter(|node| node.is_alive).count();
        let just_gone = self.node_stop_times.iter().filter(|at| **at + since > self.now);
        up + just_gone.count()
    }

    /// The replication core of a node.
    #[must_use]
    pub fn replication(&self, node: usize) -> &Replication {
        &self.nodes[node].replication
    }

    /// Returns the rule at `index`.
    #[must_use]
    pub fn rule(&self, index: usize) -> &Rule {
        &self.config.rules[index]
    }

    /// Faults that happened so far.
    #[must_use]
    pub fn faults(&self) -> FaultReport {
        let traffic = self.network.traffic;
        let row_counts = || self.nodes.iter().map(Node::evicted_and_rejected_rows);
        FaultReport {
            evicted: self.faults.evicted + row_counts().map(|(evicted, _)| evicted).sum::<u64>(),
            refused: self.faults.refused + row_counts().map(|(_, refused)| refused).sum::<u64>(),
            cut: traffic.cut,
            lost: self.faults.lost + traffic.lost,
            duplicated: traffic.duplicated,
            reordered: traffic.reordered,
            oversized: traffic.oversized,
            ..self.faults
        }
    }

    /// Bytes that all nodes sent.
    #[must_use]
    pub fn bytes_sent(&self) -> u64 {
        self.network.traffic.bytes
    }

    /// Datagrams that all nodes sent.
    #[must_use]
    pub fn datagrams_sent(&self) -> u64 {
        self.network.traffic.sent
    }

    /// All hits of `row` that `node` knows of.
    #[must_use]
    pub fn known(&self, node: usize, row: &RowKey) -> u64 {
        let counters = self.nodes[node].limiter.counters();
        let view = counters.find(row).and_then(|found| counters.view(found));
        view.map_or(0, |view| view.own + view.peers)
    }

    /// Tracks the current count of `row` on `node` until every live node knows of it. Does nothing if enough samples are
    /// already tracked.
    pub fn follow(&mut self, node: usize, row: RowKey) {
        self.propagation.track_admission(&self.nodes, node, row, self.now);
    }

    /// Returns whether a count tracked by [`World::follow`] has yet to reach a node.
    #[must_use]
    pub fn is_following(&self) -> bool {
        self.propagation.has_pending_samples()
    }

    /// Returns the time that each tracked count took to reach all nodes, or its age if it is still pending.
    #[must_use]
    pub fn convergence_times(&self) -> Vec<Duration> {
        self.propagation.latencies_including_pending(self.now)
    }

    /// The last lines of the trace.
    pub fn trace(&self) -> impl Iterator<Item = &str> {
        self.trace.iter().map(String::as_str)
    }

    /// Decides a request on `node` immediately, without waiting.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn request(
        &mut self,
        node: usize,
        rule: usize,
        key: KeyHash,
        hits: Hits,
    ) -> Result<Decision, Violation> {
        self.oracle.offered += 1;
        let at = &self.nodes[node];
        let wall = at.now(self.now).wall;
        let decision = at.limiter.check(&[Charge { rule, key, hits }], wall);
        #[cfg(test)]
        crate::digest::record_decision(self.now, node, &decision);
        let mut touched = Vec::new();
        for state in decision.windows.iter().filter(|state| state.is_window()) {
            let (rule, window) = (at.limiter.rules()[rule].id(state.period), state.window);
            let key = at.limiter.counters().present_key(rule, window, key);
            let row = RowKey { rule, window, key };
            let count_in_frame = None;
            touched.push(TouchedRow { row, count_in_frame });
        }
        if decision.outcome == Outcome::Admitted {
            for touched in &touched {
                self.oracle.admit(touched.row, &at.replica, u64::from(hits.get()));
            }
        }
        let due = decision.due.is_due();
        let short_key = key.0 & 0xffff;
        self.add_trace(|| format!("n{node} {:?} key {short_key:x} due {due}", decision.outcome));
        if due {
            let now = self.nodes[node].now(self.now);
            self.nodes[node].replication.handle_local_change(now);
        }
        self.gossip_and_check_rows(node, &touched)?;
        Ok(decision)
    }

    /// Sends a request to `node`, which decides it as soon as it is not paused and has caught up with its peers.
    pub fn knock(&mut self, node: usize, rule: usize, key: KeyHash) {
        self.schedule(self.now, Event::Request { node, rule, key });
    }

    pub(super) fn try_request(&mut self, node: usize, rule: usize, key: KeyHash) -> Result<(), Violation> {
        if !self.is_alive(node) {
            return Ok(());
        }
        let now = self.nodes[node].now(self.now);
        if self.nodes[node].limiter.is_in_touch(now.wall) {
            return self.request(node, rule, key, Hits::ONE).map(|_| ());
        }
        self.nodes[node].replication.handle_local_change(now);
        self.flush(node);
        self.schedule_in(Duration::from_millis(1), Event::Request { node, rule, key });
        Ok(())
    }

    /// Resets the usage of the client `key` through `node`, as an operator would.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn reset(&mut self, node: usize, rule: usize, key: KeyHash) -> Result<(), Violation> {
        let at = &self.nodes[node];
        let now = at.now(self.now);
        let windows = at.limiter.reset(rule, key, now.wall);
        let windows = windows.map_err(|error| self.violation(error.to_string()))?;
        let mut touched = Vec::new();
        for state in &windows {
            let id = at.limiter.rules()[rule].id(state.period);
            let row = id.resets_of(key, state.window);
            self.oracle.count(row, &at.replica, 1);
            let count_in_frame = None;
            touched.push(TouchedRow { row, count_in_frame });
        }
        self.add_trace(|| format!("n{node} resets key {:x}", key.0 & 0xffff));
        self.nodes[node].replication.handle_local_change(now);
        self.gossip_and_check_rows(node, &touched)
    }

    /// Delivers `frame` to every live node now. Disables the per-event checks, which would report its counts as false.
    pub(crate) fn deliver_to_all_nodes(&mut self, frame: &[u8]) {
        self.config.judge = false;
        for node in self.alive() {
            let now = self.nodes[node].now(self.now);
            let outcome = self.nodes[node].replication.handle_datagram(frame, now);
            self.add_trace(|| format!("n{node} <- replay {outcome:?}"));
            self.flush(node);
        }
    }

    pub(crate) fn node(&self, node: usize) -> &Node {
        &self.nodes[node]
    }

    pub(crate) fn violation(&self, what: String) -> Violation {
        Violation { at: self.now, what }
    }

    pub(super) fn is_alive(&self, node: usize) -> bool {
        let node = self.nodes.get(node);
        node.is_some_and(|node| node.is_alive && !node.is_hostile)
    }

    pub(super) fn node_config(&mut self) -> NodeConfig {
        NodeConfig {
            rules: self.config.rules.clone(),
            mode: self.configured_mode,
            roster: self.next_roster_config(),
            send_thresholds: self.config.significance,
            max_keys: self.config.max_keys,
            replication: self.config.replication.clone(),
            wall_clock_origin: self.config.starts_at,
        }
    }

    pub(super) fn start_new_node(&mut self) {
        let (skew, drift) = (i64::from(self.config.skew_ms), i64::from(self.config.drift_ppm));
        let clock = ClockError {
            skew_ms: self.rng.random_range(-skew..=skew),
            drift_ppm: self.rng.random_range(-drift..=drift),
        };
        let index = self.nodes.len();
        let config = self.node_config();
        let node = Node::start(Host::new(index), &config, clock, self.rng.random(), self.now);
        self.nodes.push(node);
        self.nodes[index].set_lease_wait(self.lease_wait);
        self.start_membership(index);
        self.flush(index);
    }

    /// Schedules a membership update on every live node, each after its own detection delay.
    pub(crate) fn schedule_membership_detection(&mut self) {
        let (least, most) = self.config.detection;
        for node in self.alive() {
            let delay = self.rng.random_range(least..=most);
            self.schedule_in(delay, Event::DetectMembershipChange { node });
        }
    }

    /// Updates the membership of `node`: a peer is live if the node can receive from it.
    pub(super) fn update_membership(&mut self, node: usize) {
        if !self.is_alive(node) {
            return;
        }
        let seems_dead = |peer: &Node| {
            let cpu = peer.cpu.as_ref();
            cpu.is_some_and(|cpu| cpu.is_declared_dead(self.now))
                || self.deployment.is_irregular && peer.paused_until > self.now
        };
        let live: Vec<_> = (0..self.nodes.len())
            .filter(|peer| self.nodes[*peer].is_alive && !seems_dead(&self.nodes[*peer]))
            .filter(|peer| *peer != node)
            .filter(|peer| self.now < self.partitions_detected_at || !self.network.is_cut(*peer, node))
            .collect();
        if self.config.bounded.is_some() {
            self.add_trace(|| format!("n{node} sees {live:?}"));
            self.set_live_peers(node, &live);
            self.update_membership_view(node);
            return self.flush(node);
        }
        let member = |peer: usize| (self.nodes[peer].replica.clone(), self.nodes[peer].host.address());
        let live: Vec<_> = live.into_iter().map(member).collect();
        self.add_trace(|| format!("n{node} sees {live:?}"));
        let now = self.nodes[node].now(self.now);
        let at = &mut self.nodes[node];
        at.replication.handle_membership(&live, now);
        at.limiter.set_replicas(at.replication.replicas());
        let view = ClusterView {
            peers: live,
            ..ClusterView::default()
        };
        self.handle_cluster_view(node, &view);
        self.flush(node);
    }

    pub(crate) fn schedule_in(&mut self, delay: Duration, event: Event) {
        self.schedule(self.now + delay, event);
    }

    pub(crate) fn schedule(&mut self, at: Duration, event: Event) {
        self.last_event_id += 1;
        self.events.push(Reverse((at, self.last_event_id, event)));
    }

    /// Removes and returns the trace.
    #[cfg(test)]
    pub(crate) fn take_trace(&mut self) -> impl Iterator<Item = String> {
        self.trace.drain(..)
    }

    pub(crate) fn add_trace(&mut self, line: impl FnOnce() -> String) {
        if self.config.trace {
            if self.trace.len() == TRACE_LINES_MAX {
                self.trace.pop_front();
            }
            self.trace
                .push_back(format!("[{:>10.6}] {}", self.now.as_secs_f64(), line()));
        }
    }
}
