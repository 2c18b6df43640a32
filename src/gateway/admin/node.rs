//! Implements the admin API's `Node` trait for a running gateway.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use async_trait::async_trait;
use tokio::time::MissedTickBehavior;
use weir_admin::metrics::{Metrics, ScrapeEncoder};
use weir_admin::status::StatusInputs;
use weir_admin::views::{
    DnsNameView, ForgetView, ModeView, NodeState, NodeView, PeersView, ResetRequest, ResetView, RosterView,
    RuleView, SelfView, StatusView, UnbanView, rfc3339,
};
use weir_admin::{self, AdminError, ClientAdmin, LimitsChange, Node};
use weir_cluster::snapshot::SnapshotWriter;
use weir_cluster::{ClusterHandle, ClusterStatus, DnsNameStatus, ModeVersion, RowCounts};
use weir_config::Config;
use weir_core::decide::Limiter;
use weir_core::gossip::AuditReport;
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::table::RowRef;
use weir_core::{SyncMode, UnixMillis, WindowLimit};
use weir_node::memory::deferred_drop::DeferredDropArc;
use weir_node::peers::{self, incarnation};
use weir_node::{CapacityStats, LeaseStats, Monitor};
use weir_proxy::ProxyMetrics;
use weir_ratelimit_service::RatelimitMetrics;
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::Problem;

use super::gossip_unavailable_error;
use super::limit_metrics::LimitStats;
use super::metrics::{add_cluster_metrics, add_proxy_metrics, add_ratelimit_service_metrics, read_rules};
use super::occupancy_metrics::OccupancyGauges;
use crate::config::reload_stats::ReloadStats;
use crate::kubernetes::KubernetesStatus;
use crate::signing_keys::SigningKeyReadinessGate;

/// The interval at which a change of readiness is published.
const READINESS_PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// Handles to the parts of a running node, for the admin API.
pub(crate) struct NodeParts {
    pub(crate) config: Arc<ArcSwap<DeferredDropArc<Config>>>,
    pub(crate) reload_stats: Arc<ReloadStats>,
    pub(crate) replica: ReplicaId,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) proxy_metrics: Arc<ProxyMetrics>,
    pub(crate) ratelimit_metrics: Option<Arc<RatelimitMetrics>>,
    pub(crate) cluster: Arc<ClusterHandle>,
    pub(crate) is_draining: Arc<AtomicBool>,
    pub(crate) is_closed: AtomicBool,
    pub(crate) snapshot_writer: Option<Arc<SnapshotWriter>>,
    pub(crate) kubernetes: Option<KubernetesStatus>,
    pub(crate) occupancy_gauges: Arc<OccupancyGauges>,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) signing_key_wait: SigningKeyReadinessGate,
}

#[async_trait]
impl Node for NodeParts {
    fn now(&self) -> UnixMillis {
        wall_clock()
    }

    fn limiter(&self) -> &Limiter {
        &self.limiter
    }

    /// Returns the reasons why this node is not ready. Listeners and configuration are ready before the admin API starts.
    fn missing(&self) -> Vec<String> {
        let draining = self.is_draining.load(Ordering::Acquire).then_some("stopping");
        let missing = self.unready_reasons().into_iter().flatten().chain(draining);
        missing.map(str::to_owned).collect()
    }

    fn serves(&self) -> bool {
        self.unready_reasons() == [None; 4] && !self.is_closed.load(Ordering::Acquire)
    }

    fn peers(&self) -> PeersView {
        let status = self.cluster.status();
        PeersView {
            this: self.self_view(&status),
            peers: peers::peer_views(&self.replica, &self.cluster.members(), &status),
            names: status.discovery.names.iter().map(dns_name_view).collect(),
        }
    }

    fn status(&self) -> StatusView {
        let this = incarnation(&self.replica);
        let missing = self.cluster.missing().into_iter();
        let missing = missing.map(|(replica, missing)| (incarnation(&replica), missing));
        let inputs = StatusInputs {
            now: self.now(),
            mode_configured: (self.cluster.mode().version > 0).then_some(self.config.load().sync.mode),
            missing: missing.chain([(this.clone(), self.missing())]).collect(),
            departed: peers::departed(&self.cluster.members()),
            changed_rules: self.overridden_rule_views().collect(),
            metrics: Metrics {
                certificate_ends: self.proxy_metrics.expiring_certificates(self.now()),
                ..self.metrics()
            },
            ..StatusInputs::default()
        };
        let published = self.monitor.peer_problems().into_iter();
        let published = published.map(|(replica, problems)| (incarnation(&replica), problems));
        let local = published.chain([(this, self.monitor.local_problems())]).collect();
        let (cluster, mut view) = (self.monitor.cluster_state(), self.peers());
        for peer in &mut view.peers {
            peer.config_matches &= !cluster.has_other_access(&peer.incarnation());
        }
        let mut problems = cluster.problems();
        problems.extend(self.monitor.pending_switch(inputs.now));
        weir_admin::status::status_with(&view, &inputs, &problems, &local)
    }

    fn mode(&self) -> ModeView {
        mode_view(self.cluster.mode())
    }

    fn client_admin(&self) -> Option<&dyn ClientAdmin> {
        Some(self)
    }

    fn audit(&self) -> Arc<AuditReport> {
        Arc::clone(&self.cluster.status().audit)
    }

    fn config(&self) -> serde_json::Value {
        let mut config = self.config.load().to_json();
        if let Some(address) = config.pointer_mut("/cluster/advertise") {
            *address = self.cluster.gossip_address().to_string().into();
        }
        let live = self.overrides_json();
        if live.as_array().is_some_and(|changed| !changed.is_empty()) {
            config["live_limits"] = live;
        }
        config
    }

    fn metrics(&self) -> Metrics {
        let counters = self.limiter.counters().stats();
        let peers = self.peers().peers;
        let live = peers.iter().filter(|peer| peer.state == NodeState::Live);
        let live: Vec<_> = live.collect();
        let offset = |peer: &&NodeView| Some((peer.node_id.clone(), peer.clock_offset_ms?));
        let status = self.cluster.status();
        let live_peers = || status.peers.iter().filter(|peer| peer.live);
        let silences = live_peers().filter_map(|peer| {
            let silence = i64::try_from(peer.last_heard?.as_millis()).ok()?;
            Some((peer.replica.node.to_string(), silence))
        });
        let unacknowledged = live_peers().map(|peer| (peer.replica.node.to_string(), peer.unacknowledged));
        let mut metrics = Metrics {
            ready: self.missing().is_empty(),
            mode: self.limiter.mode(),
            keys_live: u64::from(counters.live),
            keys_evicted: counters.evicted,
            keys_refused: counters.refused,
            keys_overflowed: counters.overflowed,
            peers_live: live.len() as u64,
            peer_clock_offsets_ms: live.iter().filter_map(offset).collect(),
            peer_silences_ms: silences.collect(),
            peer_unacknowledged: unacknowledged.collect(),
            config_mismatches: live.iter().filter(|peer| !peer.config_matches).count() as u64,
            config_reloads: self.reload_stats.counts_by_outcome(),
            config_is_refused: self.reload_stats.last_error.load().is_some(),
            client_resets: u64::from(self.limiter.counters().live_resets()),
            limits_changed: self.overridden_rule_count(),
            snapshots: self.snapshot_writer.as_ref().map(|writer| writer.stats()),
            ..Metrics::default()
        };
        add_proxy_metrics(&mut metrics, &self.proxy_metrics.snapshot());
        read_rules(&mut metrics, self.monitor.rule_stats(), &self.limiter);
        if let Some(service) = &self.ratelimit_metrics {
            add_ratelimit_service_metrics(&mut metrics, &service.snapshot());
        }
        add_cluster_metrics(&mut metrics, &status);
        metrics.audited = weir_admin::audit::window_metric_samples(&status.audit, &self.limiter);
        metrics.audited_excess =
            weir_admin::audit::over_admission_metric_samples(&status.audit, &self.limiter);
        metrics
    }

    fn add_metrics(&self, scrape: &mut ScrapeEncoder<'_>) -> fmt::Result {
        let set = self.cluster.mode();
        let published = self.monitor.peer_problems().into_values().flatten();
        let unenforced =
            published.filter(|problem| matches!(problem, Problem::ConcurrencyNotEnforced { .. }));
        let stats = LimitStats {
            peers_ignoring_concurrency_limits: unenforced.count() as u64,
            is_mode_overridden: set.version > 0 && set.mode != self.config.load().sync.mode,
            peak_usage: weir_admin::audit::peak_limit_usage(&self.cluster.status().audit, &self.limiter),
        };
        scrape.add(Monitor::METRICS, &self.monitor)?;
        scrape.add(LimitStats::METRICS, &stats)?;
        scrape.add(LeaseStats::METRICS, &self.monitor.lease_stats())?;
        scrape.add(OccupancyGauges::METRICS, &self.occupancy_gauges)?;
        scrape.add(CapacityStats::METRICS, &self.monitor.capacity_stats())?;
        scrape.add(ProxyMetrics::METRICS, &self.proxy_metrics)?;
        if let Some(service) = &self.ratelimit_metrics {
            scrape.add(RatelimitMetrics::METRICS, service)?;
        }
        match &self.kubernetes {
            Some(objects) => objects.add_metrics(scrape),
            None => Ok(()),
        }
    }

    async fn row_counts(&self, rows: Vec<RowRef>) -> Vec<RowCounts> {
        // The query can fail while the node is stopping. Return no rows in that case, so that the totals can still be shown.
        self.cluster.row_counts(rows).await.unwrap_or_default()
    }

    fn mode_conflict(&self, mode: SyncMode) -> Option<String> {
        let config = self.config.load();
        config
            .describe_sync_mode_conflict(mode)
            .or_else(|| config.override_conflict(&self.limiter.live_windows(), mode))
    }

    async fn set_mode(&self, mode: SyncMode) -> Result<ModeView, AdminError> {
        if let Some(conflict) = self.mode_conflict(mode) {
            return Err(AdminError::Conflict(conflict));
        }
        let set = self.cluster.set_mode(mode).await;
        set.map(mode_view).map_err(gossip_unavailable_error)
    }

    async fn set_gossip_mode_now(&self) -> Result<ModeView, AdminError> {
        let view = self.set_mode(SyncMode::Gossip).await?;
        self.cluster
            .suspend_guarantee()
            .await
            .map_err(gossip_unavailable_error)?;
        Ok(ModeView { from: None, ..view })
    }

    fn rules(&self) -> Vec<RuleView> {
        self.rule_views()
    }

    async fn set_limits(&self, rule: &str, change: LimitsChange) -> Result<RuleView, AdminError> {
        let view = self.change_limits(rule, change, None).await?;
        self.save_snapshot().await.map(|()| view)
    }

    async fn set_limits_until(
        &self,
        rule: &str,
        change: LimitsChange,
        until: UnixMillis,
    ) -> Result<RuleView, AdminError> {
        let view = self.change_limits(rule, change, Some(until)).await?;
        self.save_snapshot().await.map(|()| view)
    }

    fn windows_after(&self, rule: &str, change: LimitsChange) -> Result<Vec<WindowLimit>, AdminError> {
        self.windows_after_change(rule, change)
    }

    async fn reset(&self, rule: &str, request: ResetRequest) -> Result<ResetView, AdminError> {
        self.reset_client(rule, request).await
    }

    async fn unban(&self, rule: &str, request: ResetRequest) -> Result<UnbanView, AdminError> {
        self.unban_client(rule, request).await
    }

    async fn roster(&self) -> Result<RosterView, String> {
        let status = self.cluster.roster().await.map_err(|error| error.to_string())?;
        Ok(super::roster::roster_view(&status))
    }

    fn roster_warnings(&self, roster: &RosterView) -> Vec<String> {
        super::roster::warnings(
            &self.config.load(),
            roster,
            self.cluster.status().discovery.addresses,
        )
    }

    async fn forget(&self, node: NodeId) -> Result<ForgetView, AdminError> {
        let dns_names = self.config.load().cluster.dns.clone();
        super::roster::forget(&self.cluster, &dns_names, node).await
    }
}

impl NodeParts {
    /// Returns the reasons why this node is not ready, other than a shutdown.
    fn unready_reasons(&self) -> [Option<&'static str>; 4] {
        let joining = !self.cluster.ready();
        let superseded = self.cluster.superseded();
        let lacks_rules = !self.has_received_rules();
        let (proxy, cluster) = (&self.proxy_metrics, &self.cluster);
        let lacks_keys =
            !joining && !lacks_rules && self.signing_key_wait.must_wait(proxy, cluster, &self.monitor);
        [
            joining.then_some("waiting for the initial counter sync with peers"),
            superseded.then_some("a newer process is running with the same node ID"),
            lacks_rules.then_some("waiting for Gateways and routes from the Kubernetes API server"),
            lacks_keys.then_some("waiting for JWT signing keys that a peer has"),
        ]
    }

    fn self_view(&self, status: &ClusterStatus) -> SelfView {
        let draining = self.is_draining.load(Ordering::Acquire);
        let config = self.config.load();
        let node = NodeView {
            node_id: self.replica.node.to_string(),
            generation: self.replica.generation.0,
            gossip_address: Some(self.cluster.gossip_address().to_string()),
            admin_address: Some(config.admin.listen.to_string()),
            listen_address: config.listen.first().map(|one| one.address.to_string()),
            state: match draining {
                true => NodeState::Leaving,
                false => NodeState::Live,
            },
            last_row_age_ms: Some(0),
            clock_offset_ms: Some(0),
            config_digest: Some(config.digest()),
            config_matches: true,
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            mode: Some(self.limiter.mode()),
        };
        SelfView {
            node,
            ready: self.missing().is_empty(),
            gossip_key: status.sealing_key.clone(),
            gossip_keys: status.key_count,
            frame_version: status.replication.frame_version,
        }
    }
}

fn mode_view(set: ModeVersion) -> ModeView {
    ModeView {
        mode: set.mode,
        version: set.version,
        from: (set.from.0 > 0).then(|| rfc3339(set.from)),
    }
}

/// Publishes this node's readiness to its peers until the future is dropped.
pub(crate) async fn publish_readiness(node: Arc<NodeParts>) {
    let mut published = None;
    let mut ticks = tokio::time::interval(READINESS_PUBLISH_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let missing = node.missing();
        if published.as_ref() != Some(&missing) && node.cluster.set_missing(&missing).await.is_err() {
            return;
        }
        published = Some(missing);
    }
}

fn dns_name_view(name: &DnsNameStatus) -> DnsNameView {
    DnsNameView {
        name: name.name.clone(),
        addresses: name.addresses.iter().map(SocketAddr::to_string).collect(),
        error: name.error.clone(),
    }
}
