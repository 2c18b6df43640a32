//! The arbiter's side of one token bucket or concurrency limit. Does no I/O.
//!
//! It runs the single-node algorithm. Invariant: it grants only what is left after the leases of all nodes, and a node
//! without an entry counts with an implicit lease. Before it denies, it recalls those leases in a round (`rounds`).

mod entry;
mod rounds;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use weir_rules::{Now, UnixMillis};

use super::message::{PoolGrant, PoolReport};
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::LOCAL;
use crate::lease::bucket::balance::{Balance, PoolShape};
use crate::lease::peers::cluster::Cluster;
use crate::lease::window::size;
use entry::LedgerEntry;
use rounds::RecallRound;

/// How long a pool stays contended after a request last had to wait. During that time, nodes return unused slots and tokens.
///
/// A node that has not reported for this long is assumed to hold at least an implicit lease. It may have fallen back to that
/// lease during an undetected partition.
const CONTENTION_PERIOD: Duration = Duration::from_secs(1);
/// Nodes with slots or holds are polled after this much silence, in case they have moved to another arbiter.
const HOLDER_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// The messages to send.
pub(crate) type Messages = Vec<(OriginIndex, LeaseMessage)>;

/// The arbiter's state of one token bucket or concurrency limit: the leases and the demand of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct PoolLedger {
    /// The pool's parameters: from the arbiter's own limits if it has this bucket, and otherwise from the reports.
    pub(crate) shape: PoolShape,
    /// The bucket's balance, including leased tokens that are not known to be spent.
    pub(crate) balance: Balance,
    /// The time at which the bucket is full, according to the last level that was pushed urgently.
    pub(crate) last_pushed_full_at: UnixMillis,
    /// The state of each node that has reported, sorted by node.
    entries: Vec<LedgerEntry>,
    /// The nodes with waiting requests, which are served round robin.
    waiting_nodes: VecDeque<OriginIndex>,
    /// The cost of the requests that the last allocation left in the rule's queues.
    pub(crate) queued_cost: u64,
    /// Whether another arbiter may have served this key recently.
    had_other_arbiter: bool,
    /// Whether holders have chosen this node as the arbiter before the node itself has.
    pub(crate) precedes_takeover: bool,
    /// Whether the last report waited for a tick, which shows that its sender is not quiet.
    pub(crate) was_report_batched: bool,
    recall_round: Option<RecallRound>,
    next_recall_round_at: Duration,
    contended_until: Duration,
    /// Whether a recall round has ended in the current period of contention.
    has_finished_recall: bool,
}

/// The cluster as the arbiter of a pool sees it.
#[derive(Clone, Copy)]
pub(crate) struct ArbiterClusterView<'a> {
    pub(crate) cluster: Cluster<'a>,
    /// The nodes that do not answer, but whose requests may still hold slots.
    pub(crate) suspects: &'a [OriginIndex],
    /// The nodes that start no more requests.
    pub(crate) leaving_nodes: &'a [OriginIndex],
    /// Returns the number of slots or held tokens that the given node has reported to this node as its standby arbiter.
    pub(crate) standby_slots: &'a dyn Fn(OriginIndex) -> u64,
}

impl PoolLedger {
    pub(crate) fn new(shape: PoolShape, is_successor: bool) -> Self {
        Self {
            shape,
            had_other_arbiter: is_successor,
            ..Self::default()
        }
    }

    /// Marks all reports as stale, because another arbiter may have served this key since.
    pub(crate) fn mark_reports_stale(&mut self) {
        self.had_other_arbiter = true;
        self.precedes_takeover = false;
        self.entries
            .iter_mut()
            .for_each(|entry| entry.is_report_stale = true);
        if self.recall_round.take().is_some() {
            self.entries
                .iter_mut()
                .for_each(|entry| entry.demand_before_recall = 0);
        }
    }

    pub(crate) fn handle_report(&mut self, node: OriginIndex, report: &PoolReport, now: Now) {
        let at = self.entry_index(node).unwrap_or_else(|at| {
            self.entries.insert(at, LedgerEntry::new(node));
            at
        });
        let entry = &mut self.entries[at];
        if report.serial <= entry.report.serial {
            return;
        }
        // A node without requests still reports the limit that the client had before a change.
        let last = &entry.report;
        let is_active =
            last.serial > 0 && (last.shape != report.shape || last.used_capacity < report.used_capacity);
        if !report.shape.is_bucket() && (report.demand > 0 || is_active) {
            self.shape = report.shape;
        }
        entry.set_report(report, now.monotonic);
        entry.last_spent_at = now.wall.minus(Duration::from_millis(report.idle_millis));
        // The replicated level can lack the last costs spent under the previous arbiter, so use the level in the node's first
        // report. Later reports only repeat this ledger's level.
        if std::mem::take(&mut entry.is_report_stale) && self.had_other_arbiter && report.shape == self.shape
        {
            // The previous arbiter has already spent the refill since the node's last request on the costs of other nodes.
            entry.last_spent_at = now.wall;
            let uncharged = report.spent().wrapping_sub(report.charged_tokens);
            let uncharged = uncharged.max(0).cast_unsigned();
            if node == LOCAL || !self.balance.has_new_epoch(now.wall) {
                self.balance
                    .lower_to(self.shape, report.nanos_to_full, uncharged, now.wall);
            }
        }
        if entry.unmet_demand() > 0 && !self.waiting_nodes.contains(&node) {
            self.waiting_nodes.push_back(node);
        }
    }

    /// Removes a departed `node`, with its slots and holds.
    pub(crate) fn remove_node(&mut self, node: OriginIndex) {
        self.entries.retain(|entry| entry.node != node);
        self.waiting_nodes.retain(|queued| *queued != node);
    }

    /// Returns the nodes whose slots or held tokens may exceed the implicit lease, with those amounts.
    pub(crate) fn slots_over_implicit_lease(
        &self,
        node_count: u64,
    ) -> impl Iterator<Item = (OriginIndex, u64)> {
        let implicit = size::implicit_lease(self.shape.capacity, node_count);
        self.entries.iter().filter_map(move |entry| {
            let amount = if self.shape.is_bucket() {
                entry.held_tokens
            } else {
                entry.slots(self.shape).saturating_add(entry.unused_lease())
            };
            (amount > implicit).then_some((entry.node, amount.min(self.shape.capacity)))
        })
    }

    /// Grants, recalls and denies leases. Returns when it must be called again.
    pub(crate) fn allocate_leases(
        &mut self,
        mut view: ArbiterClusterView<'_>,
        now: Now,
        messages: &mut Messages,
    ) -> Option<Duration> {
        // A single lagging node is normally the previous arbiter, whose slots are known to its standby. If several nodes lag,
        // they must be polled for their slots.
        let lagging = view.cluster.lagging_nodes;
        if !self.shape.is_bucket()
            && lagging.len() > 1
            && lagging.iter().any(|node| self.has_unknown_usage(*node))
        {
            view.cluster.lagging_nodes = &[];
        }
        self.update_balance(view.cluster, now.wall);
        self.mark_possible_implicit_leases(view.cluster, now.monotonic);
        let is_round_over = self.continue_round(view, now.monotonic, messages);
        let (mut free, is_overcommitted) = self.unleased_capacity(view);
        // The first round may have overtaken grants of tokens, which the next one returns.
        let is_last_round = self.has_finished_recall || !self.shape.is_bucket();
        let is_final = (is_round_over && is_last_round || !self.has_unused_leases(view.cluster))
            && self.returnable_tokens(view.cluster) == 0;
        self.serve_waiting_nodes(&mut free, is_final, view.cluster);
        let returnable = self.returnable_tokens(view.cluster);
        if is_final && returnable > 0 {
            // Waiting nodes must learn of the partial grant, so that they deny the requests that cannot wait for its remainder.
            for entry in &mut self.entries {
                entry.needs_reply |= entry.needs_decision();
            }
        }
        if !self.waiting_nodes.is_empty() || is_overcommitted {
            self.contended_until = now.monotonic + CONTENTION_PERIOD;
        }
        let is_contended = now.monotonic < self.contended_until;
        if is_round_over {
            self.end_round(view.cluster, returnable, now.monotonic);
        }
        self.has_finished_recall &= is_contended;
        self.deny_without_recall(view.cluster, returnable);
        let wants_round = self.needs_recall_round(view.cluster, is_overcommitted, returnable, now.monotonic);
        if wants_round && now.monotonic >= self.next_recall_round_at {
            self.start_round(view, now.monotonic, messages);
        }
        let may_keep = !is_contended
            && self.recall_round.is_none()
            && self.balance.has_headroom(self.shape, view.cluster.node_count);
        let queued_costs = self.entries.iter().map(LedgerEntry::queued_cost);
        self.queued_cost = queued_costs.fold(0, u64::saturating_add);
        self.send_grants(free, returnable, may_keep, view, messages);
        self.next_timeout(wants_round, view, now.monotonic)
    }

    /// Advances a bucket to `now`, and charges the costs and holds from the latest reports. A new arbiter delays charging until
    /// all nodes have reported their bucket levels, because adopting a lower level would overwrite the charges.
    fn update_balance(&mut self, cluster: Cluster<'_>, now: UnixMillis) {
        let (shape, queued) = (self.shape, self.queued_cost);
        if !self.any_usage_unknown(cluster) {
            for entry in &mut self.entries {
                // Tokens that were spent a while ago have partly been refilled.
                self.balance
                    .refill_until(shape, queued, entry.last_spent_at.min(now));
                entry.charge_reported_usage(&mut self.balance, shape);
            }
        }
        let open = self.entries.iter().map(|entry| entry.held_tokens);
        self.balance
            .cap_held_tokens(shape, open.fold(0, u64::saturating_add));
        self.balance.refill(shape, queued, now);
    }

    /// Marks the nodes that have not reported recently as possibly holding an implicit lease. Only nodes that the next recall
    /// round waits for are marked, so the assumed lease causes no denial.
    fn mark_possible_implicit_leases(&mut self, cluster: Cluster<'_>, now: Duration) {
        if self.recall_round.is_some() {
            return;
        }
        for entry in &mut self.entries {
            entry.may_hold_implicit_lease =
                now >= entry.reported_at + CONTENTION_PERIOD && cluster.is_responsive(entry.node);
        }
    }

    /// Returns the total cost of the other nodes' queued requests that will be served before the last queued request of
    /// `entry`.
    fn queued_cost_ahead(&self, entry: &LedgerEntry) -> u64 {
        let (mut turns, mut ahead) = (entry.queued_cost(), 0_u64);
        for other in self.waiting_nodes.iter().filter_map(|node| self.entry(*node)) {
            if other.node == entry.node {
                turns = turns.saturating_sub(entry.smallest_grant());
            } else {
                ahead = ahead.saturating_add(other.queued_cost().min(turns));
            }
        }
        ahead
    }

    /// Returns the slots or tokens that no node has leased, and whether the leases exceed the pool.
    fn unleased_capacity(&self, view: ArbiterClusterView<'_>) -> (u64, bool) {
        let size = if self.shape.is_bucket() {
            self.balance.available_tokens(self.shape)
        } else {
            self.shape.capacity
        };
        let leased = self.total_leased(view);
        let free = if self.any_usage_unknown(view.cluster) {
            0
        } else {
            size.saturating_sub(leased)
        };
        (free, leased > size)
    }

    fn total_leased(&self, view: ArbiterClusterView<'_>) -> u64 {
        self.leased_to(view.cluster.reachable_nodes, view)
    }

    /// Returns the leases of `nodes` and of the suspected nodes.
    fn leased_to(&self, nodes: &[OriginIndex], view: ArbiterClusterView<'_>) -> u64 {
        let cluster = view.cluster;
        let implicit = size::implicit_lease(self.shape.capacity, cluster.node_count);
        let lease = |&node: &OriginIndex| {
            let is_leaving = view.leaving_nodes.contains(&node);
            if is_leaving && !self.shape.is_bucket() {
                // A node without a term does not report the end of its requests.
                return self
                    .entry(node)
                    .filter(|entry| entry.report.term > 0)
                    .map_or(0, |entry| entry.slots(self.shape));
            }
            let has_no_report =
                self.has_unknown_usage(node) || self.shape.is_bucket() && view.suspects.contains(&node);
            // The requests of a slow or silent node keep their slots and holds, but its implicit lease is written off.
            let written_off =
                self.unused_lease_of(node, cluster).min(implicit) * u64::from(!cluster.is_responsive(node));
            let known_as_standby = (view.standby_slots)(node) * u64::from(has_no_report && !is_leaving);
            (self.lease_of(node, cluster) - written_off).max(known_as_standby)
        };
        let nodes = nodes.iter().chain(view.suspects);
        nodes.map(lease).fold(0, u64::saturating_add)
    }

    /// Returns whether `node` may have usage from a previous arbiter that it has not reported yet. That usage is either
    /// concurrency slots, or a lower bucket level. After the pause of a takeover, in which levels arrive, the level matters only
    /// while requests are waiting.
    fn has_unknown_usage(&self, node: OriginIndex) -> bool {
        self.had_other_arbiter
            && !(self.shape.is_bucket() && self.waiting_nodes.is_empty() && !self.precedes_takeover)
            && self.entry(node).is_none_or(|entry| entry.is_report_stale)
    }

    fn any_usage_unknown(&self, cluster: Cluster<'_>) -> bool {
        self.had_other_arbiter && cluster.responsive().any(|node| self.has_unknown_usage(node))
    }

    /// Returns the slots that `node` may be using, or the tokens that it may still spend.
    fn lease_of(&self, node: OriginIndex, cluster: Cluster<'_>) -> u64 {
        let held = self.entry(node).map_or(0, |entry| entry.slots(self.shape));
        held.saturating_add(self.unused_lease_of(node, cluster))
    }

    fn unused_lease_of(&self, node: OriginIndex, cluster: Cluster<'_>) -> u64 {
        let implicit = size::implicit_lease(self.shape.capacity, cluster.node_count);
        match self.entry(node) {
            Some(entry) if entry.is_lease_closed => entry.unused_lease().max(implicit),
            Some(entry) if entry.may_hold_implicit_lease => {
                let rest = implicit.saturating_sub(entry.slots(self.shape));
                entry.unused_lease().max(rest)
            }
            Some(entry) => entry.unused_lease(),
            None => implicit,
        }
    }

    /// Grants the `free` slots or tokens to waiting requests, round robin by node. Requests that arrived before the current
    /// recall round are served first.
    fn serve_waiting_nodes(&mut self, free: &mut u64, is_final: bool, cluster: Cluster<'_>) {
        for is_overdue in [true, false] {
            let mut skipped = 0;
            while let Some(&node) = self.waiting_nodes.get(skipped) {
                let at = self.entry_index(node).ok().filter(|at| {
                    self.entries[*at].unmet_demand() > 0
                        && cluster.reachable_nodes.binary_search(&node).is_ok()
                });
                let Some(entry) = at.map(|at| &mut self.entries[at]) else {
                    self.waiting_nodes.remove(skipped);
                    continue;
                };
                let wanted = if is_overdue {
                    entry.demand_before_recall
                } else {
                    entry.unmet_demand()
                };
                let amount = entry.grant_size(wanted, *free, is_final);
                if amount > 0 {
                    *free -= amount;
                    entry.grant_to_waiters(amount, wanted);
                    entry.charge_reported_usage(&mut self.balance, self.shape);
                    self.waiting_nodes.remove(skipped);
                    self.waiting_nodes.push_back(node);
                } else {
                    // Cheaper requests must not starve an expensive one in the rule's queue.
                    *free *= u64::from(is_overdue || !entry.report.has_queued_requests);
                    skipped += 1;
                }
            }
        }
    }

    /// Replies to the reports, and tops up the leases of their nodes while the pool has headroom.
    fn send_grants(
        &mut self,
        mut free: u64,
        returnable: u64,
        may_keep: bool,
        view: ArbiterClusterView<'_>,
        messages: &mut Messages,
    ) {
        let cluster = view.cluster;
        let silent_slots = (!self.shape.is_bucket()).then(|| self.leased_to(&[], view));
        let (shape, available) = (self.shape, free);
        let implicit = size::implicit_lease(shape.capacity, cluster.node_count);
        let slots = self.entries.iter().map(|entry| entry.slots(shape));
        let slots = slots.fold(0, u64::saturating_add);
        for at in 0..self.entries.len() {
            if !self.entries[at].needs_reply {
                continue;
            }
            // Ignore other nodes' queues during a recall round, because they still include requests that the recalled tokens
            // will serve.
            let ahead = self.queued_cost_ahead(&self.entries[at]) * u64::from(self.recall_round.is_none());
            let entry = &mut self.entries[at];
            let lacking = implicit.saturating_sub(entry.unused_lease());
            if may_keep && lacking <= free {
                free -= lacking;
                entry.grant(lacking);
            }
            entry.needs_reply = false;
            entry.is_lease_closed = entry.report.is_closing_lease
                && (implicit == 0 || may_keep && entry.unused_lease() >= implicit);
            // Nodes apply a change of the rate at different times.
            let [nanos_to_full, held] = self.balance.deficit_and_hold_nanos(entry.report.shape, ahead);
            let of_others = returnable.saturating_sub(entry.returnable_tokens(shape, cluster));
            let grant = PoolGrant {
                acknowledged_serial: entry.report.serial,
                term: entry.report.term,
                granted_total: entry.granted_total,
                charged_tokens: entry.charged_tokens,
                nanos_to_full: silent_slots.unwrap_or(nanos_to_full),
                used_by_others: if shape.is_bucket() {
                    held
                } else {
                    slots.saturating_sub(entry.slots(shape))
                },
                deny_before_serial: std::mem::take(&mut entry.deny_before_serial),
                available_capacity: available.saturating_add(of_others),
                may_keep_unused: may_keep,
                is_lease_closed: entry.is_lease_closed,
            };
            messages.push((entry.node, LeaseMessage::PoolGrant(grant)));
        }
    }

    fn next_timeout(
        &self,
        wants_round: bool,
        view: ArbiterClusterView<'_>,
        now: Duration,
    ) -> Option<Duration> {
        let mut waiting = self.waiting_nodes.iter().filter_map(|node| self.entry(*node));
        let first = waiting.find(|entry| self.shape.is_bucket() && entry.queued_cost() > 0);
        let refill = first.map(|first| {
            let tokens = self.total_leased(view).saturating_add(first.smallest_grant());
            let wait = self.balance.wait_time(self.shape, tokens);
            now + wait.max(Duration::from_millis(1))
        });
        let holder_poll = self.next_holder_poll();
        let audit = holder_poll.filter(|_| self.recall_round.is_none() && !wants_round);
        let timers = [self.round_timeout(wants_round), refill, audit];
        timers.into_iter().flatten().min()
    }

    /// Returns when to next poll the nodes that hold tokens or may hold slots. The ledger is kept as long as there are such
    /// nodes.
    fn next_holder_poll(&self) -> Option<Duration> {
        let may_have_slots =
            |entry: &LedgerEntry| !self.shape.is_bucket() && !entry.is_lease_closed && entry.report.term > 0;
        let entries = self.entries.iter();
        let open = entries.filter(|entry| entry.held_tokens > 0 || may_have_slots(entry));
        let oldest = open.map(|entry| entry.reported_at).min()?;
        Some(oldest.max(self.next_recall_round_at) + HOLDER_POLL_INTERVAL)
    }

    fn entry_index(&self, node: OriginIndex) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&node, |entry| entry.node)
    }

    fn entry(&self, node: OriginIndex) -> Option<&LedgerEntry> {
        self.entry_index(node).ok().map(|at| &self.entries[at])
    }
}
