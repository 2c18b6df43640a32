//! The rounds in which the arbiter of a pool recalls leases, and the denials that follow them. Does no I/O.
//!
//! Slots can be released at any time, so a denial needs a round that began after the request arrived. In the first round
//! of a busy period a client can finish on one node and reuse a leased slot of another, and be counted twice. From then on
//! nodes return every slot, so later rounds are conclusive.

use std::time::Duration;

use super::entry::LedgerEntry;
use super::{ArbiterClusterView, Messages, PoolLedger};
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::lease::peers::cluster::Cluster;
use crate::lease::peers::link::backoff;
use crate::lease::pool::message::PoolRecall;

/// The minimum interval between recall rounds. It bounds the messages that a flood of denied requests causes on a fast network.
const RECALL_ROUND_INTERVAL: Duration = Duration::from_millis(4);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RecallRound {
    id: u64,
    pending_nodes: Vec<OriginIndex>,
    attempts: u32,
    retry_at: Duration,
}

impl PoolLedger {
    /// Returns the held tokens that nodes may soon return from partial grants.
    pub(super) fn returnable_tokens(&self, cluster: Cluster<'_>) -> u64 {
        let entries = self.entries.iter();
        let tokens = entries.map(|entry| entry.returnable_tokens(self.shape, cluster));
        tokens.fold(0, u64::saturating_add)
    }

    /// Returns a test of whether the tokens that other nodes return may yet serve a request of a node. A node's own remainder
    /// fits none of its waiting requests.
    fn awaits_remainder<'a>(
        &self,
        cluster: Cluster<'a>,
        returnable: u64,
    ) -> impl Fn(&LedgerEntry) -> bool + use<'a> {
        let (shape, balance) = (self.shape, self.balance);
        move |entry| {
            returnable > entry.returnable_tokens(shape, cluster)
                && balance.available_tokens(shape).saturating_add(returnable) >= entry.report.next_waiter_cost
        }
    }

    /// Denies the token requests that could not be served even if all unused leases were recalled.
    pub(super) fn deny_without_recall(&mut self, cluster: Cluster<'_>, returnable: u64) {
        if !self.shape.is_bucket() || self.waiting_nodes.is_empty() || self.has_outdated_holds() {
            return;
        }
        let tokens = self.balance.available_tokens(self.shape);
        let has_holders = self.has_unused_leases(cluster) || self.any_usage_unknown(cluster);
        let awaits_remainder = self.awaits_remainder(cluster, returnable);
        for entry in &mut self.entries {
            if (!has_holders || tokens < entry.report.next_waiter_cost) && !awaits_remainder(entry) {
                entry.deny_demand(entry.unmet_demand(), entry.report.serial);
            }
        }
    }

    /// Returns whether a node may have reported the end of its holds to another arbiter, during an undetected partition.
    fn has_outdated_holds(&self) -> bool {
        let is_outdated = |entry: &LedgerEntry| entry.held_tokens > 0 && entry.may_hold_implicit_lease;
        self.entries.iter().any(is_outdated)
    }

    pub(crate) fn has_unused_leases(&self, cluster: Cluster<'_>) -> bool {
        cluster
            .responsive()
            .any(|node| self.unused_lease_of(node, cluster) > 0)
    }

    pub(super) fn needs_recall_round(
        &self,
        cluster: Cluster<'_>,
        is_overcommitted: bool,
        returnable: u64,
        now: Duration,
    ) -> bool {
        let is_short = !self.waiting_nodes.is_empty() || is_overcommitted;
        let has_stale_slots = !self.shape.is_bucket()
            && (is_short && !self.has_finished_recall
                || self.entries.iter().any(LedgerEntry::needs_decision));
        self.recall_round.is_none()
            && (has_stale_slots
                || self.next_holder_poll().is_some_and(|at| at <= now)
                || is_short && (self.has_outdated_holds() || returnable > 0)
                || is_short && (self.has_unused_leases(cluster) || self.any_usage_unknown(cluster)))
    }

    pub(super) fn start_round(
        &mut self,
        view: ArbiterClusterView<'_>,
        now: Duration,
        messages: &mut Messages,
    ) {
        let cluster = view.cluster;
        for entry in &mut self.entries {
            entry.demand_before_recall = if entry.needs_decision() {
                entry.unmet_demand()
            } else {
                0
            };
            entry.serial_before_recall = entry.report.serial;
        }
        let holds = |node: &OriginIndex| {
            let has_holds = self.entry(*node).is_some_and(|entry| entry.held_tokens > 0);
            has_holds || self.lease_of(*node, cluster) > 0 || self.has_unknown_usage(*node)
        };
        let leaving = view.leaving_nodes.iter().copied();
        let leaving = leaving.filter(|node| self.is_leaving_holder(*node, view));
        let now_micros = u64::try_from(now.as_micros()).unwrap_or(u64::MAX);
        let id = now_micros.max(self.highest_reported_round_id() + 1);
        self.recall_round = Some(RecallRound {
            id,
            pending_nodes: cluster.responsive().filter(holds).chain(leaving).collect(),
            attempts: 0,
            retry_at: now,
        });
        self.next_recall_round_at = now + RECALL_ROUND_INTERVAL;
        self.send_recalls(cluster, now, messages);
    }

    /// Returns whether `node` is leaving, and has reported slots that may be free by now.
    fn is_leaving_holder(&self, node: OriginIndex, view: ArbiterClusterView<'_>) -> bool {
        view.leaving_nodes.contains(&node)
            && self.entry(node).is_some_and(|entry| entry.slots(self.shape) > 0)
    }

    /// Returns the highest round ID that a node has reported. IDs are times, and two rounds can start in one microsecond.
    fn highest_reported_round_id(&self) -> u64 {
        let rounds = self.entries.iter().map(|entry| entry.report.recall_round);
        rounds.max().unwrap_or(0).min(u64::MAX - 1)
    }

    /// Retransmits the recalls whose timer has expired. Returns whether the round has just ended.
    pub(super) fn continue_round(
        &mut self,
        view: ArbiterClusterView<'_>,
        now: Duration,
        messages: &mut Messages,
    ) -> bool {
        let Some(mut round) = self.recall_round.take() else {
            return false;
        };
        round.pending_nodes.retain(|node| {
            let answered = self.entry(*node).map(|entry| entry.report.recall_round);
            // A leaving node may have exited, so its recall is not repeated.
            let may_answer = now < round.retry_at && self.is_leaving_holder(*node, view);
            answered != Some(round.id) && (view.cluster.is_responsive(*node) || may_answer)
        });
        let is_over = round.pending_nodes.is_empty();
        if !is_over {
            self.recall_round = Some(round);
            self.send_recalls(view.cluster, now, messages);
        }
        is_over
    }

    fn send_recalls(&mut self, cluster: Cluster<'_>, now: Duration, messages: &mut Messages) {
        let Some(round) = &mut self.recall_round else {
            return;
        };
        let retry_at = now + backoff(cluster.retry_interval, round.attempts);
        if now < round.retry_at {
            // Allow the retry to move earlier. A new node ignores recalls until it knows this node, and its retry interval is
            // long until its round-trip time is measured.
            round.retry_at = round.retry_at.min(retry_at);
            return;
        }
        let recall = LeaseMessage::PoolRecall(PoolRecall {
            shape: self.shape,
            round: round.id,
        });
        messages.extend(round.pending_nodes.iter().map(|node| (*node, recall)));
        (round.retry_at, round.attempts) = (retry_at, round.attempts + 1);
    }

    /// Ends a recall round. Denies the requests that were waiting before the round began, unless another round can still serve
    /// them.
    pub(super) fn end_round(&mut self, cluster: Cluster<'_>, returnable: u64, now: Duration) {
        // A recall can overtake a grant. That grant is then returned only in the next round.
        let has_all_leases = if self.shape.is_bucket() {
            self.has_finished_recall || !self.has_unused_leases(cluster)
        } else {
            let mut entries = cluster.responsive().filter_map(|node| self.entry(node));
            self.has_finished_recall && entries.all(|entry| entry.spare_grants() == 0)
        };
        let is_conclusive = has_all_leases && !self.any_usage_unknown(cluster);
        self.has_finished_recall = true;
        let awaits_remainder = self.awaits_remainder(cluster, returnable);
        for entry in &mut self.entries {
            let overdue = std::mem::take(&mut entry.demand_before_recall);
            if is_conclusive && !awaits_remainder(entry) {
                entry.deny_demand(overdue, entry.serial_before_recall);
            }
        }
        if !is_conclusive {
            self.next_recall_round_at = now;
        }
    }

    /// Returns the number of nodes that have not answered the current round.
    pub(crate) fn unanswered_recall_count(&self) -> usize {
        self.recall_round
            .as_ref()
            .map_or(0, |round| round.pending_nodes.len())
    }

    /// Returns when the current round repeats its recalls, or the next one may start.
    pub(super) fn round_timeout(&self, wants_round: bool) -> Option<Duration> {
        match &self.recall_round {
            Some(round) => Some(round.retry_at),
            None => wants_round.then_some(self.next_recall_round_at),
        }
    }
}
