//! The arbiter's side of one token bucket or concurrency limit. Pure.
//!
//! It runs the single-node algorithm. Invariant: it grants only what is left after the leases of all nodes, and a node
//! without an entry counts with an implicit lease. Before it denies, it recalls those leases in a round (`rounds`).

mod rounds;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use crate::limit::pool::{Gain, Level, Outstanding, PoolGrant, PoolReport, SAVED_FROM, Shape};
use crate::limit::{Now, lease};
use crate::replication::codec::LeaseMessage;
use crate::replication::log::OriginIndex;

use self::rounds::Round;
use super::ledger::Cluster;
use super::peers::are_several;
use super::pool_entry::Entry;

/// Nodes return unused slots and tokens for this long after a request last had to wait for them.
const CONTENTION_LASTS: Duration = Duration::from_secs(1);
/// The holders of an idle concurrency limit are polled this often, in case they have moved to another arbiter.
const AUDIT_INTERVAL: Duration = Duration::from_secs(30);

/// A node that has not reported for this long counts with at least an implicit lease. It can have returned to that lease
/// during a partition that this node has not noticed, or under another ID of the bucket.
const QUIET_AFTER: Duration = Duration::from_secs(1);

/// The part of a round trip whose refill may be in transit as partial grants. In simulation, a bucket that holds one expensive
/// request passes as little as 76% of its rate with 100, and exceeds its burst with 150.
const PARTIAL_TRANSIT_PERCENT: u32 = 125;

/// The messages to send.
pub(super) type Messages = Vec<(OriginIndex, LeaseMessage)>;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PoolLedger {
    /// By the last report, or a later change of the arbiter's limits.
    shape: Shape,
    /// The burst by the arbiter's own limits, if it has the bucket. Nodes apply a change at different times.
    own_capacity: Option<u64>,
    /// Includes the leased tokens that are not known to be spent.
    level: Level,
    /// Sorted by node.
    entries: Vec<Entry>,
    /// The nodes with waiting requests, which are served in turn.
    queue: VecDeque<OriginIndex>,
    /// Another arbiter may have served this key recently.
    is_successor: bool,
    /// The tokens that nodes had spent without the previous arbiter's knowledge, while a successor polls them.
    unseen: i64,
    /// The tokens that refunds have added to the level since the last allocation.
    refunded: Gain,
    /// The refill that the bucket had room for only because undecided requests held tokens.
    surplus: Gain,
    round: Option<Round>,
    next_round_at: Duration,
    contended_until: Duration,
    /// A round has ended in this busy period.
    has_recalled: bool,
    /// When this ledger last allowed nodes to keep a lease, and when a ledger of the same bucket did.
    restored_at: Duration,
    shared_restored_at: Duration,
    audit_at: Duration,
}

/// The state that the ledgers of one bucket share.
#[derive(Clone, Copy)]
pub(super) struct BucketState {
    shape: Shape,
    level: Level,
    /// One ledger must not restore the leases that another has recalled.
    contended_until: Duration,
    /// The other ledgers must count the leases that one has restored.
    restored_at: Duration,
}

/// The cluster as the arbiter of a pool sees it.
#[derive(Clone, Copy)]
pub(super) struct PoolCluster<'a> {
    pub(super) cluster: Cluster<'a>,
    /// The nodes that do not answer, but whose requests may still hold slots.
    pub(super) suspects: &'a [OriginIndex],
    /// Returns the slots that a node has reported to this one as its standby.
    pub(super) standby_slots: &'a dyn Fn(OriginIndex) -> u64,
    pub(super) aliases: Aliases,
    /// Of the slowest peer.
    pub(super) round_trip: Duration,
}

/// The claims of the other ledgers of the same bucket.
#[derive(Clone, Copy, Default)]
pub(super) struct Aliases {
    /// Their queued requests get the next tokens.
    pub(super) have_turn: bool,
    /// The sum of their [`PoolLedger::uncharged_grants`].
    pub(super) uncharged_grants: u64,
}

impl PoolLedger {
    pub(super) fn new(shape: Shape, is_successor: bool) -> Self {
        Self {
            shape,
            own_capacity: None,
            level: Level::default(),
            entries: Vec::new(),
            queue: VecDeque::new(),
            is_successor,
            unseen: 0,
            refunded: Gain::default(),
            surplus: Gain::default(),
            round: None,
            next_round_at: Duration::ZERO,
            contended_until: Duration::ZERO,
            has_recalled: false,
            restored_at: Duration::ZERO,
            shared_restored_at: Duration::ZERO,
            audit_at: Duration::MAX,
        }
    }

    pub(super) fn shape(&self) -> Shape {
        self.shape
    }

    /// Applies a change of the arbiter's limits, until the next report.
    pub(super) fn set_shape(&mut self, shape: Shape) {
        self.shape = shape;
    }

    pub(super) fn set_own_capacity(&mut self, capacity: Option<u64>) {
        self.own_capacity = capacity;
    }

    /// Returns the shape that bounds the debt. With a node's smaller burst, that bound would return tokens to the others.
    fn charging_shape(&self) -> Shape {
        Shape {
            capacity: self.own_capacity.unwrap_or(self.shape.capacity),
            ..self.shape
        }
    }

    /// Returns the shape that bounds the grants. The register could not record the use of a node's larger burst.
    fn granting_shape(&self) -> Shape {
        Shape {
            capacity: self.charging_shape().capacity.min(self.shape.capacity),
            ..self.shape
        }
    }

    pub(super) fn level(&self) -> Level {
        self.level
    }

    /// Replaces the level with that of the same bucket in another `shape`.
    pub(super) fn set_level(&mut self, level: Level, shape: Shape) {
        self.level = level.converted(shape, self.charging_shape());
    }

    pub(super) fn bucket(&self) -> BucketState {
        BucketState {
            shape: self.shape,
            level: self.level,
            contended_until: self.contended_until,
            restored_at: self.restored_at.max(self.shared_restored_at),
        }
    }

    /// Continues from the state that the same bucket has in other units.
    pub(super) fn adopt(&mut self, other: BucketState) {
        self.set_level(other.level, other.shape);
        self.shared_restored_at = self.shared_restored_at.max(other.restored_at);
        self.contended_until = self.contended_until.max(other.contended_until);
    }

    /// Returns the time until the bucket can serve a request like the last ones.
    pub(super) fn next_wait(&self) -> Duration {
        let cost = self.entries.iter().map(Entry::cost_max).max();
        self.level
            .wait_for(self.granting_shape(), cost.unwrap_or(0).max(1))
    }

    /// Another arbiter may have served this key since the last reports.
    pub(super) fn take_over(&mut self) {
        self.is_successor = true;
        self.entries.iter_mut().for_each(|entry| entry.is_stale = true);
        if self.round.take().is_some() {
            self.entries.iter_mut().for_each(|entry| entry.overdue = 0);
        }
    }

    /// Returns whether this ledger must wait for the `lagging` nodes, because one may hold slots from another arbiter.
    pub(super) fn must_poll(&self, lagging: &[OriginIndex]) -> bool {
        !self.shape.is_bucket() && are_several(lagging) && lagging.iter().any(|node| self.is_unknown(*node))
    }

    pub(super) fn handle_report(&mut self, node: OriginIndex, report: &PoolReport, now: Now) {
        let (is_deciding, queued) = (self.is_deciding(), self.queued());
        let charging = Shape {
            capacity: self.own_capacity.unwrap_or(report.shape.capacity),
            ..report.shape
        };
        let at = self.position(node).unwrap_or_else(|at| {
            self.entries.insert(at, Entry::new(node));
            at
        });
        let entry = &mut self.entries[at];
        if report.serial <= entry.report.serial {
            return;
        }
        let is_new_term = report.term != entry.report.term || report.term == 0;
        // A node that has only answered recalls so far has reported its uncharged tokens as a lease.
        let is_first_term = is_new_term && (entry.is_stale || entry.report.term == 0);
        if is_new_term {
            (entry.granted, entry.charged, entry.overdue) = (0, report.charged, 0);
        }
        let refunded = entry.refunds_until(report);
        entry.set_report(report);
        (entry.needs_answer, entry.is_closed) = (report.term > 0, false);
        (entry.reported_at, entry.is_quiet) = (now.monotonic, false);
        // Tokens that were spent a while ago have partly been refilled.
        let spent_at = now.wall.minus(Duration::from_millis(report.idle_millis));
        if !is_deciding {
            let until = if report.wanted > 0 { now.wall } else { spent_at };
            self.level.refill_until(self.shape, queued, until);
        }
        self.shape = report.shape;
        let (mut without_refund, charged) = (self.level, entry.charged);
        entry.settle(&mut self.level, charging);
        if refunded > 0 {
            let spent = entry.charged.wrapping_sub(charged);
            without_refund.spend(charging, spent.saturating_add_unsigned(refunded));
            // The refill that is still due can make up for the refund.
            let mut with_refund = self.level;
            for level in [&mut with_refund, &mut without_refund] {
                level.refill_for(self.shape, queued, now.wall);
            }
            self.refunded.add(with_refund.gain_over(without_refund));
        }
        // Later reports only repeat this ledger's level, lower by the time in transit.
        if std::mem::take(&mut entry.is_stale) && self.is_successor {
            self.level.refill_for(self.shape, queued, now.wall);
            let mut reported = Level::full_in(self.shape, report.nanos_to_full, now.wall);
            // Within a term the level derives from this ledger, which has charged the unseen tokens.
            reported.spend(self.shape, if is_new_term { self.unseen } else { 0 });
            self.level.lower_to(reported);
        }
        if is_first_term && self.is_successor && self.shape.is_bucket() {
            let uncharged = report.used.wrapping_sub(report.charged).max(0);
            self.unseen = self.unseen.saturating_add(uncharged);
        }
        if entry.unmet() > 0 && !self.queue.contains(&node) {
            self.queue.push_back(node);
        }
        self.audit_at = now.monotonic + AUDIT_INTERVAL;
    }

    /// `node` is gone, with its slots.
    pub(super) fn forget(&mut self, node: OriginIndex) {
        self.entries.retain(|entry| entry.node != node);
        self.queue.retain(|queued| *queued != node);
    }

    /// Grants, recalls and denies. Returns when it must run again.
    pub(super) fn allocate(
        &mut self,
        view: PoolCluster<'_>,
        now: Now,
        messages: &mut Messages,
    ) -> Option<Duration> {
        if !self.is_deciding() {
            self.level.refill_for(self.shape, self.queued(), now.wall);
        }
        if !self.has_unknown(view.cluster) {
            // From now on, reported levels can derive from this ledger.
            self.unseen = 0;
        }
        self.mark_quiet_nodes(view.cluster, now.monotonic);
        self.bound_returns(view);
        let is_round_over = self.continue_round(view.cluster, now.monotonic, messages);
        let (mut free, is_overcommitted) = self.free(view);
        self.serve(&mut free, view.cluster);
        if !self.queue.is_empty() || is_overcommitted {
            self.contended_until = now.monotonic + CONTENTION_LASTS;
        }
        let is_contended = now.monotonic < self.contended_until;
        if is_round_over {
            self.end_round(view.cluster, now.monotonic);
        }
        self.has_recalled &= is_contended;
        self.deny_without_round(view.cluster);
        let wants_round = self.wants_round(view.cluster, is_overcommitted, now.monotonic);
        if wants_round && now.monotonic >= self.next_round_at {
            self.start_round(view.cluster, now.monotonic, messages);
        }
        self.correct_levels();
        let may_keep =
            !is_contended && self.round.is_none() && self.level.is_half_full(self.granting_shape());
        if may_keep && self.entries.iter().any(|entry| entry.needs_answer) {
            self.restored_at = now.monotonic;
        }
        self.answer(free, may_keep, view.cluster, messages);
        self.next_timeout(wants_round, view, now.monotonic)
    }

    /// Lowers the level by the tokens that it would have discarded, had the returned ones never left it. Otherwise tokens that
    /// are granted and returned repeatedly would accumulate beyond the burst.
    fn bound_returns(&mut self, view: PoolCluster<'_>) {
        let refunded = std::mem::take(&mut self.refunded);
        let surplus = std::mem::take(&mut self.surplus);
        let may_return = |entry: &Entry| entry.charged_partial_grants() > 0 || entry.returnable() > 0;
        if !self.shape.is_bucket() || refunded == Gain::default() && !self.entries.iter().any(may_return) {
            return;
        }
        let sum = |tokens: fn(&Entry) -> u64| {
            let entries = self
                .entries
                .iter()
                .filter(|entry| is_prompt(view.cluster, entry.node));
            entries.map(tokens).fold(0, u64::saturating_add)
        };
        let all = Outstanding {
            tokens: sum(Entry::returnable),
            queued: self.queued(),
            transit: view.round_trip,
        };
        let partial = Outstanding {
            tokens: sum(Entry::charged_partial_grants),
            transit: view.round_trip * PARTIAL_TRANSIT_PERCENT / 100,
            ..all
        };
        self.level.leave_room(self.shape, partial, Gain::MAX);
        self.surplus = self.level.discard_refunds(self.shape, all, refunded, surplus);
    }

    /// Marks only the nodes that the next round waits for, so that the assumed lease causes no denial.
    fn mark_quiet_nodes(&mut self, cluster: Cluster<'_>, now: Duration) {
        if self.round.is_some() {
            return;
        }
        for entry in &mut self.entries {
            let is_old =
                now >= entry.reported_at + QUIET_AFTER || entry.reported_at < self.shared_restored_at;
            entry.is_quiet = is_old && is_prompt(cluster, entry.node);
        }
    }

    /// Returns the cost of the requests in the rule's queues.
    pub(super) fn queued(&self) -> u64 {
        let queued = self.entries.iter().filter(|entry| entry.report.has_queued);
        queued.map(Entry::unmet).fold(0, u64::saturating_add)
    }

    /// Returns the tokens that are in transit to the requests of `reachable` nodes, but still in the level.
    pub(super) fn uncharged_grants(&self, reachable: &[OriginIndex]) -> u64 {
        let entries = reachable.iter().filter_map(|node| self.entry(*node));
        entries.map(Entry::uncharged_grants).fold(0, u64::saturating_add)
    }

    /// Returns whether a request in the rule's queue waits for the refill.
    pub(super) fn awaits_refill(&self) -> bool {
        self.first_queued().is_some()
    }

    fn first_queued(&self) -> Option<&Entry> {
        let mut waiting = self.queue.iter().filter_map(|node| self.entry(*node));
        waiting.find(|entry| entry.report.has_queued && entry.is_servable())
    }

    /// Returns the slots or tokens that no node has leased, and whether the leases exceed the pool.
    fn free(&self, view: PoolCluster<'_>) -> (u64, bool) {
        let size = if self.shape.is_bucket() {
            self.level.tokens(self.granting_shape())
        } else {
            self.shape.capacity
        };
        let leased = self.leased(view);
        let is_unknown = self.has_unknown(view.cluster);
        (
            if is_unknown || view.aliases.have_turn {
                0
            } else {
                size.saturating_sub(leased)
            },
            leased > size,
        )
    }

    fn leased(&self, view: PoolCluster<'_>) -> u64 {
        let suspects = if self.shape.is_bucket() {
            &[]
        } else {
            view.suspects
        };
        let nodes = view.cluster.reachable.iter().chain(suspects);
        nodes.fold(view.aliases.uncharged_grants, |sum: u64, node| {
            let inherited = if self.is_unknown(*node) {
                (view.standby_slots)(*node)
            } else {
                0
            };
            sum.saturating_add(self.lease_of(*node, view.cluster).max(inherited))
        })
    }

    fn has_reported(&self, node: OriginIndex) -> bool {
        self.entry(node).is_some_and(|entry| !entry.is_stale)
    }

    /// Returns whether `node` may hold any number of slots from another arbiter, or know a lower level of the bucket that
    /// requests wait for.
    fn is_unknown(&self, node: OriginIndex) -> bool {
        self.is_successor && !(self.shape.is_bucket() && self.queue.is_empty()) && !self.has_reported(node)
    }

    fn has_unknown(&self, cluster: Cluster<'_>) -> bool {
        self.is_successor && prompt(cluster).any(|node| self.is_unknown(node))
    }

    /// Returns the slots that `node` may be using, or the tokens that it may still spend.
    fn lease_of(&self, node: OriginIndex, cluster: Cluster<'_>) -> u64 {
        let held = self.entry(node).map_or(0, |entry| entry.held(self.shape));
        held.saturating_add(self.unused_of(node, cluster))
    }

    fn unused_of(&self, node: OriginIndex, cluster: Cluster<'_>) -> u64 {
        let implicit = lease::implicit(self.shape.capacity, cluster.nodes);
        match self.entry(node) {
            Some(entry) if entry.is_closed => entry.unused().max(implicit),
            Some(entry) if entry.is_quiet => {
                let rest = implicit.saturating_sub(entry.held(self.shape));
                entry.unused().max(rest)
            }
            Some(entry) => entry.unused(),
            None => implicit,
        }
    }

    /// Serves the waiting requests from `free`: those that preceded the round first, and the nodes in turn.
    fn serve(&mut self, free: &mut u64, cluster: Cluster<'_>) {
        let charging = self.charging_shape();
        for is_overdue in [true, false] {
            let mut skipped = 0;
            while skipped < self.queue.len() {
                let node = self.queue[skipped];
                let nodes = self.sharers(node, is_overdue, *free);
                let at = self.position(node).ok();
                let at = at.filter(|at| {
                    self.entries[*at].unmet() > 0 && cluster.reachable.binary_search(&node).is_ok()
                });
                let Some(entry) = at.map(|at| &mut self.entries[at]) else {
                    self.queue.remove(skipped);
                    continue;
                };
                let amount = entry.share(entry.demand(is_overdue), *free, nodes);
                if amount > 0 {
                    *free -= amount;
                    entry.serve(amount, (cluster.retry_interval)(node), &mut self.level, charging);
                    self.queue.remove(skipped);
                    self.queue.push_back(node);
                } else if !is_overdue && entry.report.has_queued && entry.is_servable() {
                    // Cheaper requests must not starve an expensive one.
                    *free = 0;
                    skipped += 1;
                } else {
                    skipped += 1;
                }
            }
        }
    }

    /// Tells the nodes about a refund that has outdated their level. A successor would adopt that level, and lose the tokens.
    /// Queues also learn of a lower level, so that they deny the requests that can no longer be served in time.
    fn correct_levels(&mut self) {
        if self.shape.is_bucket() {
            let full_at = self.level.full_at(self.shape);
            let open = self
                .entries
                .iter_mut()
                .filter(|entry| !entry.is_closed && entry.report.term > 0);
            for entry in open {
                let is_queued = entry.report.has_queued && entry.unmet() > 0;
                entry.needs_answer |= entry.full_at > full_at.plus(SAVED_FROM)
                    || is_queued && full_at > entry.full_at.plus(SAVED_FROM);
            }
        }
    }

    /// Answers the reports, and tops up the leases of those nodes while the pool has plenty.
    fn answer(&mut self, mut free: u64, may_keep: bool, cluster: Cluster<'_>, messages: &mut Messages) {
        let (shape, charging, available) = (self.shape, self.charging_shape(), free);
        let implicit = lease::implicit(shape.capacity, cluster.nodes);
        let held = self.entries.iter().map(|entry| entry.held(shape));
        let held = held.fold(0, u64::saturating_add);
        for entry in self.entries.iter_mut().filter(|entry| entry.needs_answer) {
            let lacking = implicit.saturating_sub(entry.unused());
            if may_keep && lacking <= free {
                free -= lacking;
                entry.top_up(lacking, &mut self.level, charging);
            }
            entry.needs_answer = false;
            if shape.is_bucket() {
                entry.full_at = self.level.full_at(shape);
            }
            entry.is_closed =
                entry.report.is_closing && (implicit == 0 || may_keep && entry.unused() >= implicit);
            let grant = PoolGrant {
                serial: entry.report.serial,
                term: entry.report.term,
                granted: entry.granted,
                charged: entry.charged,
                // Nodes apply a change of the rate at different times.
                nanos_to_full: self.level.nanos_to_full(entry.report.shape),
                others: held.saturating_sub(entry.held(shape)),
                denied_before: std::mem::take(&mut entry.denied_before),
                available,
                may_keep,
                is_closed: entry.is_closed,
            };
            let repeated = entry.record_grant(&grant);
            let repeated = repeated.filter(|_| shape.is_bucket() && (cluster.states_lag)(entry.node));
            let grants = repeated.into_iter().chain([grant]);
            messages.extend(grants.map(|grant| (entry.node, LeaseMessage::PoolGrant(grant))));
        }
    }

    /// Returns the number of nodes that share `free` in the turn of `node`. With mixed costs, it may get no other turn for a round
    /// trip, so only the nodes that can use a share now are counted.
    fn sharers(&self, node: OriginIndex, is_overdue: bool, free: u64) -> u64 {
        if !self.entry(node).is_some_and(|entry| entry.report.has_mixed_costs) {
            return self.queue.len() as u64;
        }
        let waiting = self.queue.iter().filter_map(|node| self.entry(*node));
        let servable = waiting.filter(|entry| entry.share(entry.demand(is_overdue), free, 1) > 0);
        servable.count().max(1) as u64
    }

    fn next_timeout(&self, wants_round: bool, view: PoolCluster<'_>, now: Duration) -> Option<Duration> {
        let other = if self.shape.is_bucket() {
            self.first_queued()
                .filter(|_| !view.aliases.have_turn)
                .map(|first| {
                    let tokens = self.leased(view).saturating_add(first.smallest_grant());
                    now + self
                        .level
                        .wait_for(self.granting_shape(), tokens)
                        .max(Duration::from_millis(1))
                })
        } else {
            let is_open = |entry: &Entry| !entry.is_closed && entry.report.term > 0;
            self.entries.iter().any(is_open).then_some(self.audit_at)
        };
        self.round_timeout(wants_round).into_iter().chain(other).min()
    }

    fn position(&self, node: OriginIndex) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&node, |entry| entry.node)
    }

    fn entry(&self, node: OriginIndex) -> Option<&Entry> {
        self.position(node).ok().map(|at| &self.entries[at])
    }
}

/// Returns the nodes that requests wait for.
fn prompt(cluster: Cluster<'_>) -> impl Iterator<Item = OriginIndex> {
    cluster
        .reachable
        .iter()
        .copied()
        .filter(move |node| !cluster.lagging.contains(node))
}

fn is_prompt(cluster: Cluster<'_>, node: OriginIndex) -> bool {
    cluster.reachable.binary_search(&node).is_ok() && !cluster.lagging.contains(&node)
}
