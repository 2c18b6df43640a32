//! Maintains this node's usage history, and finds the gaps that make a usage report incomplete.

use std::sync::Arc;
use std::time::Duration;

use weir_admin::ReportCompleteness;
use weir_core::clients::family_id;
use weir_core::readings::{GapCause, UsageGap};
use weir_core::replica::ReplicaId;
use weir_core::{Period, Rule, Window};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::{Problem, Split, join_names};

use super::node::NodeParts;
use crate::kubernetes::KubernetesStatus;

/// The interval between updates of the usage history. Peers learn of a gap in the usage counts within this time. It is much
/// shorter than the time for which membership retains a dead node.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a starting node checks whether its rules have arrived. It is short because the node that this one
/// replaces may be about to leave the cluster.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(50);

impl NodeParts {
    /// Returns whether the rules from Kubernetes have arrived, if any are expected.
    pub(crate) fn has_received_rules(&self) -> bool {
        let kubernetes = self.kubernetes.as_ref();
        kubernetes.is_none_or(KubernetesStatus::has_applied_translation)
    }

    /// Waits until [`NodeParts::has_received_rules`].
    pub(crate) async fn wait_for_rules(&self) {
        while !self.has_received_rules() {
            tokio::time::sleep(STARTUP_POLL_INTERVAL).await;
        }
    }

    /// Updates the usage history periodically, and after reloads and changes of peers, until the future is dropped.
    pub(crate) async fn maintain_history(self: Arc<Self>) {
        self.wait_for_rules().await;
        self.limiter.counters().keep_ended(None);
        let _ = self.cluster.wait_ready().await;
        loop {
            let peer_change = self.cluster.peer_change();
            if self.exchange_usage_history(false).await.is_none() {
                return;
            }
            tokio::select! {
                () = tokio::time::sleep(UPDATE_INTERVAL) => {}
                // Until the peers learn that a reload has removed a report, their exports lack hits without saying so.
                () = self.reload_stats.applied.notified() => {}
                // A newcomer needs what this node knows about recent crashes, before this node stops too.
                () = peer_change => {}
            }
        }
    }

    /// Publishes the usage history of a node that is about to leave. The next periodic update would be too late, and one in
    /// progress may still be waiting for a peer.
    pub(crate) async fn publish_final_history(&self) {
        if self.cluster.ready() && self.has_received_rules() {
            // The departure reports a stopped gossip thread.
            let _ = self.cluster.publish_coverage_history().await;
        }
    }

    /// Records the IDs of the windows for which the current rules report usage.
    pub(crate) fn record_meter_ids(&self) {
        let (rules, clients) = (self.limiter.rules(), self.limiter.clients());
        let reported = rules.iter().filter(|(_, rule)| rule.overrides.is_none());
        let meters = reported.flat_map(|(_, rule)| {
            let periods = clients.reported_periods(rule).into_iter();
            periods.map(move |period| meter_id(rule, period))
        });
        if self.has_received_rules() {
            self.cluster.set_usage_meters(meters.collect());
        }
    }

    /// Waits for the peers' counts, and returns the reasons why the counts of `rule` in `windows` may be incomplete.
    pub(crate) async fn find_gaps(&self, rule: &Rule, windows: &[(Period, Window)]) -> ReportCompleteness {
        let late_peers = self.exchange_usage_history(true).await;
        let (problems, mut gaps) = (self.monitor.problems(), Vec::new());
        for &(period, window) in windows {
            let pending = self.pending_reasons(late_peers.as_deref(), &problems, window);
            let pending_gap = |message| UsageGap::new(GapCause::Pending, window, message);
            let recorded = self
                .cluster
                .usage_gaps(&meter_id(rule, period), rule, period, window)
                .await;
            let recorded = recorded.unwrap_or_else(|error| vec![pending_gap(error.to_string())]);
            let all = pending.into_iter().map(pending_gap).chain(recorded);
            let all = all.chain(self.monitor.missing_nodes_gap(window, wall_clock()));
            gaps.extend(all.map(|gap| (period, gap)));
        }
        let problems = self.cluster.snapshot_problems(wall_clock());
        let describe = |problem: Problem| problem.finding("this node").problem;
        let warnings = problems.into_iter().map(describe).collect();
        ReportCompleteness { gaps, warnings }
    }

    /// Returns the reasons why counts of `window` may have yet to arrive. `late_peers` is the result of the history's exchange.
    fn pending_reasons(
        &self,
        late_peers: Option<&[ReplicaId]>,
        problems: &[Problem],
        window: Window,
    ) -> Vec<String> {
        let mut reasons = Vec::new();
        if late_peers.is_none() {
            reasons
                .push("this node is starting or stopping, and may lack the counts of its peers".to_owned());
        }
        let late = late_peers
            .into_iter()
            .flatten()
            .filter(|peer| self.cluster.may_lack_hits_of(peer, window));
        let late = Vec::from_iter(late.map(|peer| peer.node.to_string()));
        if !late.is_empty() {
            reasons.push(format!(
                "the latest counts of {} have not arrived: such a node is starting, unreachable or not upgraded; export again",
                join_names(late.into_iter())
            ));
        }
        let splits = problems.iter().filter(|problem| match problem {
            Problem::Alone { .. } => self.cluster.complete_at() < window.end,
            other => Split::of(other.code()).is_some_and(|split| split.delays_reports),
        });
        reasons.extend(splits.map(|problem| problem.finding("this node").problem));
        reasons
    }

    /// Exchanges the usage history with the peers, and returns the peers whose counts have not arrived. Returns `None` if this
    /// node is not a ready cluster member or does not have its rules yet.
    async fn exchange_usage_history(&self, for_report: bool) -> Option<Vec<ReplicaId>> {
        if !self.cluster.ready() || !self.has_received_rules() {
            return None;
        }
        self.record_meter_ids();
        self.cluster
            .record_cluster_size(self.monitor.is_cluster_complete());
        self.cluster.exchange_coverage_history(for_report).await.ok()
    }
}

/// Returns the ID that identifies the counts of `rule` for `period` in the usage history. A rule and its tiers share the ID.
fn meter_id(rule: &Rule, period: Period) -> String {
    format!("{:x}/{period}", family_id(rule).0)
}
