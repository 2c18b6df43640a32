//! Builds the limiter, joins the cluster and leaves it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use weir_cluster::{Cluster, ClusterError, ClusterHandle, DynamicSeeds, LeaveOutcome, Member, Signals};
use weir_config::Config;
use weir_core::Rule;
use weir_core::decide::Limiter;
use weir_core::replica::{Generation, ReplicaId};
use weir_telemetry::clock::{since_epoch, wall_clock};
use weir_telemetry::metrics::micros;

use crate::decision::announce::{FlushFuture, GossipWaker};
use crate::memory::usage::default_budget_bytes;
use crate::monitor::{Monitor, MonitorSources};

/// The longest wait for peers to acknowledge the final counts and the token handoff: many anti-entropy rounds, and well below
/// the 30 s grace period of Kubernetes.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// A node that has not joined its cluster yet. Listeners are bound in this phase, so a node whose address is already in use
/// fails before any peer sees it.
pub struct Startup {
    replica: ReplicaId,
    limiter: Arc<Limiter>,
    gossip_waker: GossipWaker,
    gossip_signals: Signals,
}

/// A member of a cluster.
pub struct Node {
    replica: ReplicaId,
    limiter: Arc<Limiter>,
    gossip_waker: GossipWaker,
    cluster: Arc<ClusterHandle>,
    monitor: Arc<Monitor>,
    /// Runs the monitor; aborted on drop.
    _monitor_task: JoinSet<()>,
}

impl Startup {
    /// Builds the limiter of a new incarnation, with `rules` and the settings of `config`.
    #[must_use]
    pub fn new(config: &Config, rules: Vec<Rule>) -> Self {
        let (limits, sync) = (&config.limits, &config.sync);
        let table_size = config.table_size(memory_budget_bytes(config));
        let limiter = Limiter::new(rules, sync.mode, sync.significance, table_size);
        let traits = config.rule_properties();
        if !traits.is_empty() {
            let rules = limiter.rules().iter().map(|(_, rule)| rule.clone()).collect();
            limiter.clients().set_rules(rules, traits, wall_clock());
        }
        limiter.set_overflow(limits.overflow);
        limiter.set_without_share(config.bounded.when_without_share);
        if sync.audit {
            limiter.counters().audit_local();
        }
        let signals = Signals::default();
        let flusher = signals.flusher.clone();
        Self {
            replica: ReplicaId {
                node: config.node_id.clone(),
                generation: Generation(micros(since_epoch())),
            },
            limiter: Arc::new(limiter),
            gossip_waker: Arc::new(move || -> FlushFuture { Box::pin(flusher.request()) }),
            gossip_signals: signals,
        }
    }

    /// Returns the limiter.
    #[must_use]
    pub fn limiter(&self) -> &Arc<Limiter> {
        &self.limiter
    }

    /// Returns the function that wakes replication.
    #[must_use]
    pub fn gossip_waker(&self) -> &GossipWaker {
        &self.gossip_waker
    }

    /// Returns a flag that becomes true once the node has the counts of a peer, or has waited long enough for one.
    #[must_use]
    pub fn watch_readiness(&self) -> watch::Receiver<bool> {
        self.gossip_signals.ready.subscribe()
    }

    /// Starts gossip and the monitor, without waiting for a peer. Sets `cluster.advertise` in `config` if it is unset.
    ///
    /// # Errors
    /// Those of [`Cluster::start`]; nothing is left running.
    pub async fn join(
        mut self,
        config: &mut Config,
        seeds: Option<DynamicSeeds>,
        sources: MonitorSources,
    ) -> Result<Node, ClusterError> {
        let signals = std::mem::take(&mut self.gossip_signals);
        let cluster = Cluster::join(
            config,
            self.replica.clone(),
            Arc::clone(&self.limiter),
            signals,
            seeds,
        )
        .await?;
        Ok(self.start_monitor(config, sources, cluster))
    }

    /// Starts a node that opens no port and never has peers. `config` must have no seeds or DNS names.
    ///
    /// # Errors
    /// Those of [`Cluster::start_isolated`].
    pub fn start_isolated(mut self, config: &Config, sources: MonitorSources) -> Result<Node, ClusterError> {
        let signals = std::mem::take(&mut self.gossip_signals);
        let cluster =
            Cluster::start_isolated(config, self.replica.clone(), Arc::clone(&self.limiter), signals)?;
        Ok(self.start_monitor(config, sources, cluster))
    }

    fn start_monitor(self, config: &Config, sources: MonitorSources, cluster: ClusterHandle) -> Node {
        let (replica, limiter) = (self.replica, self.limiter);
        let cluster = Arc::new(cluster);
        let (this, handle) = (replica.clone(), Arc::clone(&cluster));
        let monitor = Monitor::new(config, this, Arc::clone(&limiter), handle, sources);
        monitor.check_table_size(config);
        let monitor = Arc::new(monitor);
        let mut monitoring = JoinSet::new();
        monitoring.spawn(Arc::clone(&monitor).run());
        monitoring.spawn(Arc::clone(&monitor).serve_surveys());
        Node {
            replica,
            limiter,
            gossip_waker: self.gossip_waker,
            cluster,
            monitor,
            _monitor_task: monitoring,
        }
    }
}

impl Node {
    /// Returns the ID of this incarnation.
    #[must_use]
    pub fn replica(&self) -> &ReplicaId {
        &self.replica
    }

    /// Returns the limiter.
    #[must_use]
    pub fn limiter(&self) -> &Arc<Limiter> {
        &self.limiter
    }

    /// Returns the function that wakes replication.
    #[must_use]
    pub fn gossip_waker(&self) -> &GossipWaker {
        &self.gossip_waker
    }

    /// Returns the handle of the gossip thread.
    #[must_use]
    pub fn cluster(&self) -> &Arc<ClusterHandle> {
        &self.cluster
    }

    /// Returns the monitor.
    #[must_use]
    pub fn monitor(&self) -> &Arc<Monitor> {
        &self.monitor
    }

    /// Sends the final counts, hands off the tokens and leaves the cluster. Nothing may be counted afterward.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] if the gossip thread had already ended.
    pub async fn leave(&self) -> Result<LeaveOutcome, ClusterError> {
        if self.cluster.members().iter().any(Member::is_staying_peer) {
            let limiter = Arc::clone(&self.limiter);
            let _ =
                spawn_blocking(move || limiter.clients().replicate_heavy_client_names(wall_clock())).await;
        }
        self.cluster.leave(LEAVE_TIMEOUT).await
    }
}

pub(crate) fn memory_budget_bytes(config: &Config) -> u64 {
    config.proxy.memory_bytes_max.unwrap_or_else(default_budget_bytes)
}
