//! Answers the surveys of peers, and detects overrides of single clients that are not enforced.

use std::sync::Arc;

use tokio::task::spawn_blocking;
use weir_core::UnixMillis;
use weir_core::clients::{Answer, Question};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::{Problem, listed};

use super::Monitor;

impl Monitor {
    /// Returns this node's answer to `question`.
    pub async fn answer(self: &Arc<Self>, question: Question) -> Answer {
        let monitor = Arc::clone(self);
        // It can scan all token buckets.
        let answered = spawn_blocking(move || {
            let mut answer = monitor.limiter.clients().answer(&question, wall_clock());
            for totals in monitor.sources.decisions.iter().map(|counts| counts.totals()) {
                answer.admitted += totals.admitted;
                answer.denied += totals.denied;
            }
            answer
        });
        answered.await.unwrap_or_default()
    }

    /// Answers the questions of peers until the gossip thread stops.
    pub(crate) async fn answer_peers(self: Arc<Self>) {
        let Some(mut inquiries) = self.cluster.take_inquiries() else {
            return;
        };
        while let Some(inquiry) = inquiries.recv().await {
            let mut answer = self.answer(inquiry.question.clone()).await;
            if inquiry.question.change.is_some() {
                answer.is_change_refused |= self.cluster.save_client_changes().await.is_err();
            }
            if self.cluster.answer(inquiry, answer).await.is_err() {
                return;
            }
        }
    }

    pub(super) fn client_problems(&self, now: UnixMillis) -> Vec<Problem> {
        let (clients, mut problems) = (self.limiter.clients(), Vec::new());
        let rules = clients.rules_with_unenforced_limits(now);
        if !rules.is_empty() {
            let rules = listed(rules.into_iter());
            problems.push(Problem::ClientLimitsNotEnforced { rules });
        }
        let peers = self.cluster.peers_without_client_records();
        if !peers.is_empty() && (clients.are_tracked() || clients.has_overrides(now)) {
            let peers = listed(peers.iter().map(|peer| peer.node.to_string()));
            problems.push(Problem::PeersIgnoreClients { peers });
        }
        problems
    }
}
