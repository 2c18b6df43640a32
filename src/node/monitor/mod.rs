//! Detects the problems of a node, logs them, and publishes them to its peers.
//!
//! - `cluster`, `seeds`, `split_cluster`, `duplicates`: problems in the view of the cluster.
//! - `access`: routes whose access rules differ between nodes.
//! - `leases`: the state of burst protection.
//! - `bounded`: bounded windows without an allowance or a guarantee.
//! - `capacity`: losses for lack of capacity.
//! - `clients`: surveys, and client overrides that are not enforced.

mod access;
mod bounded;
mod capacity;
mod clients;
mod cluster;
mod duplicates;
mod leases;
mod seeds;
mod split_cluster;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::MissedTickBehavior;
use weir_cluster::ClusterHandle;
use weir_config::{AccessDigest, Config};
use weir_core::SyncMode;
use weir_core::decide::Limiter;
use weir_core::replica::ReplicaId;
use weir_telemetry::clock::wall_clock;
use weir_telemetry::metrics::{Metric, gauge};
use weir_telemetry::problem::{self, Problem, Problems, join_names};

use crate::counts::{DecisionCounts, RuleStats};
use crate::history::known_nodes::KnownNodes;
use crate::history::store::History;
use seeds::ExpectedCluster;
use split_cluster::{Rejections, SplitDetector};

pub use self::capacity::CapacityStats;
pub use self::cluster::{ClusterState, ExceededLimit, periods_by_id};
pub use self::leases::LeaseStats;

/// The interval at which problems are logged and published to peers.
const PROBLEM_REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The inputs of the monitor that come from the proxy, the rate limit service or an embedding application.
#[derive(Default)]
#[non_exhaustive]
pub struct MonitorSources {
    /// The decision counters to report, one set per source of requests.
    pub decision_counts: Vec<Arc<DecisionCounts>>,
    /// Sets in which other parts of the node raise problems.
    pub problem_sets: Vec<Arc<Problems>>,
    /// Detects further problems. Called every second, and for each status request and scrape.
    pub detect_problems: Option<Box<dyn Fn() -> Vec<Problem> + Send + Sync>>,
    /// Returns the longest time that a call from Envoy may wait for a lease, if the node has limits for such calls.
    pub rls_lease_wait_max: Option<Box<dyn Fn() -> Option<Duration> + Send + Sync>>,
}

/// Detects, logs and publishes the problems of one node.
pub struct Monitor {
    replica: ReplicaId,
    limiter: Arc<Limiter>,
    cluster: Arc<ClusterHandle>,
    expected: ExpectedCluster,
    lease_wait_max: Duration,
    sources: MonitorSources,
    access_digest: Mutex<AccessDigest>,
    history: History,
    known_nodes: Mutex<KnownNodes>,
    problem_set: Problems,
    /// The senders of rejected datagrams that appear to belong to this cluster, as of the last tick.
    rejections: Mutex<Rejections>,
}

impl Monitor {
    /// The metrics of the current problems.
    pub const METRICS: &'static [Metric<Self>] = &[gauge(
        "problems",
        &["code"],
        "Findings that this node has detected, by their [code](monitoring.md#problems) in `weir status`",
        |it, to| {
            let mut counts = BTreeMap::new();
            for problem in it.problems() {
                *counts.entry(problem.code()).or_default() += 1;
            }
            to.emit_per_label(&Vec::from_iter(counts));
        },
    )];

    pub(crate) fn new(
        config: &Config,
        replica: ReplicaId,
        limiter: Arc<Limiter>,
        cluster: Arc<ClusterHandle>,
        sources: MonitorSources,
    ) -> Self {
        Self {
            history: History::new(
                Arc::clone(&limiter),
                sources.decision_counts.clone(),
                wall_clock(),
            ),
            replica,
            limiter,
            cluster,
            expected: ExpectedCluster::new(config),
            lease_wait_max: config.sync.confirmation_wait,
            sources,
            access_digest: Mutex::default(),
            known_nodes: Mutex::default(),
            problem_set: Problems::default(),
            rejections: Mutex::default(),
        }
    }

    /// Returns all problems that this node has detected.
    #[must_use]
    pub fn problems(&self) -> Vec<Problem> {
        [self.relevant_cluster_problems(), self.local_problems()].concat()
    }

    /// Returns the problems that only this node can see, and which it therefore publishes.
    #[must_use]
    pub fn local_problems(&self) -> Vec<Problem> {
        self.add_raised_problems(self.detect_problems())
    }

    /// Returns this node's view of the cluster.
    #[must_use]
    pub fn cluster_state(&self) -> ClusterState {
        ClusterState::read(self)
    }

    /// Returns the problems that each live peer has published.
    #[must_use]
    pub fn peer_problems(&self) -> BTreeMap<ReplicaId, Vec<Problem>> {
        let troubles = self.cluster.troubles().into_iter();
        let published = troubles.filter(|(replica, _)| *replica != self.replica);
        let decoded = published.map(|(replica, text)| (replica, problem::decode(&text)));
        decoded.collect()
    }

    /// Returns a set in which any holder of the monitor can raise problems.
    #[must_use]
    pub fn problem_set(&self) -> &Problems {
        &self.problem_set
    }

    /// Returns the decision counts of each rule on this node.
    #[must_use]
    pub fn rule_stats(&self) -> BTreeMap<String, RuleStats> {
        let mut stats = BTreeMap::new();
        for counts in &self.sources.decision_counts {
            counts.add_rule_stats(&mut stats);
        }
        stats
    }

    /// Returns a snapshot of the health of the lease protocol.
    #[must_use]
    pub fn lease_stats(&self) -> LeaseStats {
        let service_wait = self.sources.rls_lease_wait_max.as_ref().and_then(|wait| wait());
        let waits = (self.lease_wait_max, service_wait);
        let old_peers = self.cluster.peers_without_client_sync();
        let health = self.cluster.lease_health();
        LeaseStats::new(health, &old_peers, waits, &self.limiter, wall_clock())
    }

    /// Returns statistics on the counters, bans and other state dropped at a size limit.
    #[must_use]
    pub fn capacity_stats(&self) -> CapacityStats {
        CapacityStats::new(&self.limiter, &self.sources.decision_counts)
    }

    /// Logs and publishes problems, collects the history of clients and purges free memory, until the gossip thread stops.
    pub(crate) async fn run(self: Arc<Self>) {
        // Logs only the detected problems. A problem that is raised in another `Problems` set is logged by that set.
        let logged = Problems::default();
        let mut published = problem::encode::<Problem>(&[]);
        let mut published_periods = BTreeSet::new();
        let mut split_detector = SplitDetector::default();
        let mut ticks = tokio::time::interval(PROBLEM_REPORT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if self.cluster.has_stopped() {
                return;
            }
            crate::memory::purge::run();
            self.history.collect(wall_clock());
            self.observe_members(wall_clock());
            self.update_rejections(&mut split_detector);
            let detected = self.detect_problems();
            logged.replace_all([self.relevant_cluster_problems(), detected.clone()].concat());
            let mut local = self.add_raised_problems(detected);
            local.extend(self.cluster.superseded().then_some(Problem::DuplicateNodeId));
            // Put the most urgent problems first, because the published list has a size limit.
            local.sort_by_cached_key(|problem| Reverse(problem.finding("").urgency));
            let text = problem::encode(&local);
            if text != published && self.cluster.set_troubles(text.clone()).await.is_err() {
                return;
            }
            published = text;
            let periods = self.periods_without_share(wall_clock());
            if periods != published_periods && self.cluster.set_periods_without_share(&periods).await.is_err()
            {
                return;
            }
            published_periods = periods;
        }
    }

    /// Polls the limiter and the `MonitorSources` for new local problems.
    fn detect_problems(&self) -> Vec<Problem> {
        let (rules, now) = (self.limiter.rules(), wall_clock());
        let mut problems = self.lease_stats().problems(&self.cluster.members());
        let decisions = &self.sources.decision_counts;
        problems.extend(capacity::detect(&self.limiter, decisions, &self.problem_set, now));
        let unenforced = decisions.iter().flat_map(|it| it.unenforced_rules(&rules, now));
        let unenforced: BTreeSet<_> = unenforced.collect();
        if !unenforced.is_empty() {
            let rules = join_names(unenforced.into_iter());
            problems.push(Problem::ConcurrencyNotEnforced { rules });
        }
        problems.extend(self.bounded_mode_problems(now));
        problems.extend(self.client_problems(now));
        problems.extend(self.cluster.snapshot_problems(now));
        problems.extend(split_cluster::problems(self.rejections()));
        problems.extend(self.sources.detect_problems.iter().flat_map(|detect| detect()));
        problems
    }

    fn rejections(&self) -> Rejections {
        self.rejections
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn update_rejections(&self, detector: &mut SplitDetector) {
        let (status, members) = (self.cluster.status(), self.cluster.members());
        let silent = Vec::from_iter(status.discovery.silent_addresses().iter().map(|it| it.address));
        let peers = members.iter().filter(|member| member.is_staying_peer());
        let peers = Vec::from_iter(peers.map(|member| member.address));
        let rejections = detector.update(
            self.cluster.take_rejected_senders(),
            &silent,
            &peers,
            wall_clock(),
        );
        *self.rejections.lock().unwrap_or_else(PoisonError::into_inner) = rejections;
    }

    fn add_raised_problems(&self, mut problems: Vec<Problem>) -> Vec<Problem> {
        problems.extend(self.problem_set.current());
        problems.extend(self.sources.problem_sets.iter().flat_map(|set| set.current()));
        problems
    }

    /// Returns the cluster problems that affect this node. A node that is still joining has none. If all of the node's rules
    /// are local, only mismatches of credentials and access rules are returned.
    fn relevant_cluster_problems(&self) -> Vec<Problem> {
        if !self.cluster.ready() {
            return Vec::new();
        }
        let (rules, mode) = (self.limiter.rules(), self.limiter.mode());
        let shares_counts = rules.iter().any(|(_, it)| it.mode_in(mode) != SyncMode::Local);
        let mut problems = self.cluster_state().problems();
        problems.retain(|problem| match problem {
            Problem::CredentialsDiffer { .. } | Problem::AccessRulesDiffer { .. } => true,
            // A spare seed is normal, and must not trigger an alert.
            Problem::SeedSilent { missing: None, .. } => false,
            _ => shares_counts,
        });
        problems
    }
}
