//! Answers the surveys of peers, and detects overrides of single clients that are not enforced.

use std::sync::{Arc, PoisonError};

use tokio::task::spawn_blocking;
use weir_cluster::Presence;
use weir_core::clients::{PeerReply, SurveyQuery};
use weir_core::readings::{GapCause, UsageGap};
use weir_core::{UnixMillis, Window};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::{Problem, join_names};

use super::{Monitor, PROBLEM_REPORT_INTERVAL};
use crate::peers::NodeState;

impl Monitor {
    /// Returns this node's reply to the survey `question`.
    pub async fn answer_survey(self: &Arc<Self>, question: SurveyQuery) -> PeerReply {
        self.build_reply(question, true).await
    }

    /// Returns the IDs of the nodes that may have served requests after `start`, within the last day.
    #[doc(hidden)]
    #[must_use]
    pub fn nodes_since(&self, start: UnixMillis) -> Vec<String> {
        // A node can serve for one more interval after it was last observed.
        self.known_nodes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .since(start.minus(PROBLEM_REPORT_INTERVAL))
    }

    /// Returns whether the cluster has `sync.min_replicas` live nodes, and this node is not cut off from the listed ones.
    #[doc(hidden)]
    #[must_use]
    pub fn is_cluster_complete(&self) -> bool {
        let cluster = self.cluster_state();
        let peer_count = cluster
            .peers
            .iter()
            .filter(|peer| peer.state != NodeState::Dead)
            .count();
        let may_be_cut_off =
            cluster.is_node_isolated || peer_count == 0 && !cluster.unresolved_discovery_names.is_empty();
        self.expected.shortfall(1 + peer_count) == 0 && !may_be_cut_off
    }

    /// Returns the gap in the usage of `window` while the cluster is below `sync.min_replicas`, and listed nodes are missing. The
    /// coverage history cannot know of a node that never connected.
    #[must_use]
    pub fn missing_nodes_gap(&self, window: Window, now: UnixMillis) -> Option<UsageGap> {
        let cluster = self.cluster_state();
        let complete_at = self.cluster.complete_at();
        let (start, end) = (window.start.max(complete_at), window.end.min(now));
        let (count, mut addresses) = (cluster.unknown_node_count, cluster.missing_addresses());
        // After a restart, these may have been silent for days.
        addresses.extend(cluster.newly_listed_addresses);
        (count > 0 && start < end && !addresses.is_empty()).then(|| {
            let message = format!(
                "hits from {start} may be missing: the cluster is smaller than `sync.min_replicas`, and no node answers at {}; \
                 export again once it has joined",
                join_names(addresses.into_iter())
            );
            UsageGap {
                missing: Some((0..count).map(|_| end.since(start)).sum()),
                ..UsageGap::new(GapCause::Pending, Window { start, end }, message)
            }
        })
    }

    pub(super) fn observe_members(&self, now: UnixMillis) {
        let members = self.cluster.members();
        let states = members.iter().map(|it| {
            (
                it.replica.node.to_string(),
                it.attributes.presence == Presence::Left,
            )
        });
        self.known_nodes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .observe(states, now);
    }

    /// Builds the reply to `question`. Its extension names clients only if `has_names` is set.
    async fn build_reply(self: &Arc<Self>, question: SurveyQuery, has_names: bool) -> PeerReply {
        let monitor = Arc::clone(self);
        // This may scan all token buckets or counters.
        let answered = spawn_blocking(move || {
            let mut answer = monitor.limiter.clients().answer_query(&question, wall_clock());
            if let Some(history) = monitor.history.answer(&question, has_names, wall_clock()) {
                answer.extension = history;
            }
            for counts in &monitor.sources.decision_counts {
                let totals = counts.totals();
                answer.admitted_request_total += totals.admitted;
                answer.denied_request_total += totals.denied;
            }
            answer
        });
        answered.await.unwrap_or_default()
    }

    /// Replies to the surveys of peers until the gossip thread stops.
    pub(crate) async fn serve_surveys(self: Arc<Self>) {
        let Some(mut inquiries) = self.cluster.take_peer_queries() else {
            return;
        };
        while let Some(inquiry) = inquiries.recv().await {
            let is_encrypted = self.cluster.status().sealing_key.is_some();
            let mut answer = self.build_reply(inquiry.question.clone(), is_encrypted).await;
            if inquiry.question.new_override.is_some() {
                answer.is_override_rejected |= self.cluster.save_client_overrides().await.is_err();
            }
            if self.cluster.answer_survey(inquiry, answer).await.is_err() {
                return;
            }
        }
    }

    pub(super) fn client_problems(&self, now: UnixMillis) -> Vec<Problem> {
        let (clients, mut problems) = (self.limiter.clients(), Vec::new());
        let rules = clients.rules_with_unenforced_limits(now);
        if !rules.is_empty() {
            let rules = join_names(rules.into_iter());
            problems.push(Problem::ClientLimitsNotEnforced { rules });
        }
        let peers = self.cluster.peers_without_client_sync();
        if !peers.is_empty() && (clients.has_client_tracking_rules() || clients.has_overrides(now)) {
            let peers = join_names(peers.iter().map(|peer| peer.node.to_string()));
            problems.push(Problem::PeersIgnoreClients { peers });
        }
        problems
    }
}
