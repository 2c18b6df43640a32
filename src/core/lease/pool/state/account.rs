//! The holder's side of the lease of a pool: reports, grants and recalls. Does no I/O.

use std::time::Duration;

use weir_rules::UnixMillis;

use super::{Pool, PoolSharing, ReportUrgency};
use crate::lease::pool::message::{PoolGrant, PoolReport, REPORTED_IDLE_MILLIS_MAX};
use crate::lease::window::size;
use crate::table::register::Registers;

/// The time after which an idle node returns to the implicit lease of a bucket, or asks again to return to that of slots.
const LEASE_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// A bucket below half keeps its explicit lease longer, but not so long that the leases of a flood accumulate.
const LOW_BUCKET_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The holder's state of an explicit lease from the arbiter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct HeldPoolLease {
    /// The lease term, which is the serial number of this held lease's first report. Zero until that report is sent.
    term: u64,
    unused_lease: u64,
    granted_total: u64,
    may_keep_unused: bool,
    recall_round: u64,
    /// The serial numbers of the newest report, and of the newest that was answered.
    last_report_serial: u64,
    acknowledged_serial: u64,
    /// The newest report with a former shape. The levels in the replies up to it are for another rate.
    former_shape_serial: u64,
}

impl HeldPoolLease {
    pub(super) fn new(unused: u64) -> Self {
        Self {
            unused_lease: unused,
            may_keep_unused: true,
            ..Self::default()
        }
    }

    pub(super) fn unused_lease(&self) -> u64 {
        self.unused_lease
    }

    pub(super) fn may_keep_unused(&self) -> bool {
        self.may_keep_unused
    }

    pub(super) fn handle_resize(&mut self) {
        self.former_shape_serial = self.last_report_serial;
    }

    pub(super) fn consume(&mut self, amount: u64) {
        self.unused_lease = self.unused_lease.saturating_sub(amount);
    }

    /// Takes back slots that requests have released. Returns false if they go to the arbiter instead.
    pub(super) fn try_keep_released_slots(&mut self, slots: u64) -> bool {
        let kept = if self.may_keep_unused { slots } else { 0 };
        self.unused_lease = self.unused_lease.saturating_add(kept);
        self.may_keep_unused
    }
}

impl Pool {
    pub(crate) fn has_held_lease(&self) -> bool {
        self.held_lease.is_some()
    }

    /// Returns whether the pool must be reported to the arbiter now. Nonurgent reports count only if `is_tick`.
    pub(crate) fn needs_report(&self, is_tick: bool) -> bool {
        self.report_urgency == ReportUrgency::Now || is_tick && self.report_urgency == ReportUrgency::NextTick
    }

    /// Returns how soon the pool must be reported. The first report of a lease can yield to others, unless it answers a recall.
    pub(crate) fn report_urgency(&self, sharing: PoolSharing) -> ReportUrgency {
        let is_new = |lease: &HeldPoolLease| lease.acknowledged_serial == 0 && lease.may_keep_unused;
        match self.report_urgency {
            ReportUrgency::Now
                if self.held_lease.as_ref().is_some_and(is_new) && self.fits_implicit_lease(sharing) =>
            {
                ReportUrgency::Soon
            }
            urgency => urgency,
        }
    }

    /// Returns whether no request waits, and the node has no more than an arbiter assumes without a report: the implicit lease,
    /// or the one request that it admits after a timeout.
    pub(crate) fn fits_implicit_lease(&self, sharing: PoolSharing) -> bool {
        let unused = self.held_lease.as_ref().map_or(0, HeldPoolLease::unused_lease);
        let was_reset = self.shape.is_bucket() && self.spent().wrapping_sub(self.charged_tokens) < 0;
        let implicit = size::implicit_lease(self.shape.capacity, sharing.node_count);
        self.waiters.len() == 0
            && !was_reset
            && self.uncharged_usage().saturating_add(unused) <= implicit.max(1)
    }

    /// Returns whether a report is unacknowledged or requests wait, so that reports must be repeated.
    pub(crate) fn awaits_reply(&self) -> bool {
        self.waiters.len() > 0 || !self.is_acknowledged()
    }

    /// Returns whether no decision depends on a report: the pool is idle, or all waiters are queued and known to the arbiter.
    pub(crate) fn can_delay_reports(&self) -> bool {
        let lease = self.held_lease.as_ref();
        let is_idle = !self.is_in_use() && lease.is_some_and(HeldPoolLease::may_keep_unused);
        is_idle || self.is_acknowledged() && self.waiters.rule_queue_len() == self.waiters.len()
    }

    /// Returns the amount that this node may be using, or `None` if it fits the implicit lease. The amount is the leased slots
    /// of a concurrency limit, or the bucket tokens held by running requests.
    pub(crate) fn slots_over_implicit_lease(&self, sharing: PoolSharing) -> Option<u64> {
        // A slow arbiter may also stall before it reports the tokens that it has granted to itself.
        let is_at_risk = self.has_holds || self.token_holds.pending > self.shape.unreported_tokens_max();
        let unused = self.held_lease.as_ref()?.unused_lease;
        let amount = if self.shape.is_bucket() {
            self.token_holds.pending * u64::from(is_at_risk)
        } else {
            self.slots_used() + unused
        };
        (amount > size::implicit_lease(self.shape.capacity, sharing.node_count)).then_some(amount)
    }

    fn is_in_use(&self) -> bool {
        self.waiters.len() > 0 || self.slots_used() > 0 || self.token_holds.pending > 0
    }

    fn is_acknowledged(&self) -> bool {
        let account = self.held_lease.as_ref();
        account.is_none_or(|account| account.acknowledged_serial >= account.last_report_serial)
    }

    /// Returns the delay before asking to return to the implicit lease, or `None` while the pool is in use.
    pub(crate) fn lease_close_delay(&self) -> Option<Duration> {
        let half = self.shape.capacity.div_ceil(2);
        let half_full = self.balance.wait_time(self.shape, half);
        (!self.is_in_use()).then(|| half_full.clamp(LEASE_IDLE_TIMEOUT, LOW_BUCKET_IDLE_TIMEOUT))
    }

    /// Returns a bucket to its implicit lease if there is nothing to report. Call it after [`Pool::lease_close_delay`]. It needs
    /// no message, because an arbiter assumes that lease for every node that has been silent for a second.
    pub(crate) fn close_idle_lease(&mut self) {
        if self.is_settled_bucket() {
            self.held_lease = None;
        }
    }

    /// Returns whether this node holds the lease of a bucket only because it was polled, so that a new arbiter needs no report.
    pub(crate) fn was_only_polled(&self) -> bool {
        self.is_settled_bucket() && self.used_capacity == 0
    }

    fn is_settled_bucket(&self) -> bool {
        let is_reported = self.is_acknowledged() && !self.needs_report(true);
        self.shape.is_bucket() && !self.is_in_use() && is_reported && self.spent() == self.charged_tokens
    }

    /// Returns the next report. If `may_close` is true and the pool is idle, it asks to return to the implicit lease.
    pub(crate) fn next_report(
        &mut self,
        serial: u64,
        may_close: bool,
        sharing: PoolSharing,
        now: UnixMillis,
    ) -> PoolReport {
        self.advance_to(self.shape, now);
        let (has_waiters, is_bucket) = (self.waiters.len() > 0, self.shape.is_bucket());
        let is_closing = may_close && !self.is_in_use();
        let implicit = size::implicit_lease(self.shape.capacity, sharing.node_count);
        let account = self.open_held_lease(sharing);
        if has_waiters {
            // The unused remainder is too small for the first waiting request.
            account.unused_lease = 0;
        } else if is_closing || is_bucket {
            account.unused_lease = account.unused_lease.min(implicit);
        }
        if account.term == 0 {
            account.term = serial;
        }
        account.last_report_serial = serial;
        let (term, round) = (account.term, account.recall_round);
        let (unused, granted) = (account.unused_lease, account.granted_total);
        self.report_urgency = ReportUrgency::Never;
        let idle_millis = now.0.saturating_sub(self.last_spent_at.0);
        PoolReport {
            shape: self.shape,
            serial,
            term,
            recall_round: round,
            used_capacity: self.used_capacity,
            charged_tokens: self.charged_tokens,
            unused_lease: unused,
            granted_total: granted,
            demand: self.waiters.total_cost(),
            next_waiter_cost: self.waiters.next_cost(),
            nanos_to_full: self.balance.deficit_and_hold_nanos(self.shape, 0)[0],
            idle_millis: idle_millis.min(REPORTED_IDLE_MILLIS_MAX),
            has_mixed_costs: has_waiters && self.waiters.has_mixed_costs(),
            has_queued_requests: self.waiters.rule_queue_len() > 0,
            needs_decision: self.waiters.rule_queue_len() < self.waiters.len(),
            is_closing_lease: is_closing,
            token_holds: self.token_holds,
        }
    }

    /// Returns the answer to a recall from a node that is not this node's arbiter.
    pub(crate) fn report_to_non_arbiter(&self, serial: u64, round: u64, now: UnixMillis) -> PoolReport {
        // This node's arbiter may never charge the tokens spent here. Report them as a lease, and exclude them from the level.
        // If the recalling node becomes this node's arbiter, it then neither grants them again nor charges them twice.
        let (mut balance, is_bucket) = (self.balance, self.shape.is_bucket());
        balance.refill(self.shape, 0, now);
        balance.charge(self.shape, self.charged_tokens.wrapping_sub(self.spent()).min(0));
        PoolReport {
            nanos_to_full: balance.deficit_and_hold_nanos(self.shape, 0)[0],
            shape: self.shape,
            serial,
            recall_round: round,
            unused_lease: self.uncharged_usage().min(self.shape.capacity) * u64::from(is_bucket),
            used_capacity: self.slots_used().cast_signed(),
            ..PoolReport::default()
        }
    }

    /// Applies a grant, and serves or denies waiting requests. Returns false if it belongs to another term.
    pub(crate) fn handle_grant(&mut self, grant: &PoolGrant, sharing: PoolSharing, now: UnixMillis) -> bool {
        let is_bucket = self.shape.is_bucket();
        let implicit = size::implicit_lease(self.shape.capacity, sharing.node_count);
        let uncharged = |charged| self.spent().wrapping_sub(charged).unsigned_abs();
        let charges_less = uncharged(grant.charged_tokens) > uncharged(self.charged_tokens);
        let account = self.held_lease.as_mut();
        let Some(account) = account.filter(|account| account.term == grant.term && grant.term > 0) else {
            return false;
        };
        // A new arbiter answers a report again once it has charged its costs, and the two replies can be reordered.
        let is_newest = grant.acknowledged_serial
            >= account.acknowledged_serial.saturating_add(charges_less.into())
            && grant.acknowledged_serial > account.former_shape_serial
            && grant.granted_total >= account.granted_total;
        let is_latest = grant.acknowledged_serial == account.last_report_serial;
        let gained = grant.granted_total.saturating_sub(account.granted_total);
        account.unused_lease = account.unused_lease.saturating_add(gained);
        account.granted_total += gained;
        if is_newest {
            (account.acknowledged_serial, account.may_keep_unused) =
                (grant.acknowledged_serial, grant.may_keep_unused);
            (self.charged_tokens, self.used_by_others, self.arbiter_replied_at) =
                (grant.charged_tokens, grant.used_by_others, Some(now));
        }
        // The ledger of a bucket expires by itself, and an implicit lease of zero needs no permission.
        let is_closed = (grant.is_lease_closed || is_bucket && implicit == 0) && is_latest;
        let unused_max = if account.may_keep_unused { implicit } else { 0 };
        let (unreported, used) = (self.report_urgency, self.used_capacity);
        self.serve_fitting_waiters(sharing, now);
        // The arbiter has accounted for the requests that were served.
        self.report_urgency = unreported;
        let (serial, available) = (grant.deny_before_serial, grant.available_capacity);
        let mut has_denied = self.waiters.deny_unaffordable_before(serial, available);
        if is_bucket && is_newest {
            has_denied |= self.handle_returnable_tokens(grant, now);
            // The holds can include costs that the arbiter has not charged yet, and a partial grant that this node returns.
            let returned = self.waiters.total_cost() * u64::from(self.waiters.has_mixed_costs());
            let outstanding = self.spent().wrapping_sub(self.charged_tokens);
            let uncharged = outstanding.max(0).cast_unsigned() + returned;
            let own_nanos = self.shape.refill_nanos(uncharged);
            let others = grant.used_by_others.saturating_sub(own_nanos);
            self.balance
                .replace(self.shape, [grant.nanos_to_full, others], now);
            self.balance.charge(self.shape, outstanding);
            // The answer to an earlier report can be for a longer queue.
            has_denied |= self.deny_late_waiters(Duration::from_nanos(others) * u32::from(is_latest), now);
        }
        // The replies to later reports may complete a grant that serves no request. If this node returned each part at once,
        // the arbiter would grant it again, and the parts would never add up.
        let is_unchanged = self.used_capacity == used && !has_denied && serial == 0;
        if is_unchanged && !is_latest && self.waiters.len() > 0 && self.waiters.has_mixed_costs() {
            return true;
        }
        if is_bucket {
            let urgency = self.report_urgency;
            self.cap_unused_lease(unused_max);
            // An arbiter that assumes a larger burst or fewer nodes would answer each report with the same surplus.
            if grant.may_keep_unused && is_newest && self.waiters.len() == 0 {
                self.report_urgency = urgency;
            }
        }
        self.serve_waiters(sharing, now);
        if is_bucket && self.used_capacity != used {
            self.schedule_report(ReportUrgency::NextTick);
        }
        let has_new_head = gained > 0 && self.waiters.has_mixed_costs();
        if self.waiters.len() > 0 && (has_new_head || has_denied || grant.deny_before_serial > 0) {
            self.schedule_report(ReportUrgency::Now);
        }
        let account = self.held_lease.as_ref();
        if account.is_some_and(|account| !account.may_keep_unused) {
            self.cap_unused_lease(0);
        }
        // A new arbiter confirms costs in a later reply. Without the lease, this node would miss it and report them again.
        let is_settled = !self.is_in_use() && self.uncharged_usage() == 0;
        if is_closed && self.report_urgency == ReportUrgency::Never && is_settled {
            (self.held_lease, self.used_by_others) = (None, 0);
            if grant.may_keep_unused {
                // The bucket is not contended, and the holds of other nodes may be refunded.
                self.arbiter_replied_at = None;
            }
        }
        true
    }

    /// Records the tokens that `grant` counts both as held and as available, because another node may return them. Denies the
    /// requests that cannot wait for those, and returns whether there were any.
    fn handle_returnable_tokens(&mut self, grant: &PoolGrant, now: UnixMillis) -> bool {
        let mut stated = self.balance;
        stated.replace(self.shape, [grant.nanos_to_full, grant.used_by_others], now);
        let unheld = stated.available_tokens(self.shape);
        let returnable = grant.available_capacity.saturating_sub(unheld);
        self.returnable_tokens = if self.has_short_waits { 0 } else { returnable };
        self.has_short_waits
            && returnable > 0
            && self
                .waiters
                .deny_unaffordable_before(grant.acknowledged_serial, unheld)
    }

    /// Serves the waiting requests that fit the lease. Among requests that are not in the rule's queue, a cheaper request can
    /// overtake one that does not fit.
    fn serve_fitting_waiters(&mut self, sharing: PoolSharing, now: UnixMillis) {
        self.serve_waiters(sharing, now);
        let unused = self.open_held_lease(sharing).unused_lease;
        let cost = self.waiters.remove_fitting(unused);
        if cost > 0 {
            self.open_held_lease(sharing).consume(cost);
            self.record_usage(cost, now);
        }
    }

    /// Denies the queued requests that the bucket cannot serve before their deadline. `others` is the refill time that other
    /// nodes use. Nodes are served round robin, so the last request waits for all of that time, and earlier requests for a
    /// proportional part.
    fn deny_late_waiters(&mut self, others: Duration, now: UnixMillis) -> bool {
        let (shape, total) = (self.shape, self.waiters.total_cost());
        let others = if self.has_holds { 0.0 } else { others.as_secs_f64() };
        let to_full = self.balance.without_holds().wait_time(shape, shape.capacity);
        let to_empty = to_full.as_secs_f64() - shape.fill_time().as_secs_f64();
        let per_token = shape.period_millis as f64 / 1_000.0 / shape.tokens_per_period as f64;
        let has_denied = self.waiters.deny_late(|waiter, ahead| {
            let part = if total > waiter.cost {
                ahead as f64 / (total - waiter.cost) as f64
            } else {
                1.0
            };
            let wait = to_empty + (ahead + waiter.cost) as f64 * per_token + others * part;
            wait > waiter.deadline.since(now).as_secs_f64()
        });
        if has_denied {
            self.schedule_report(ReportUrgency::Now);
        }
        has_denied
    }

    /// Returns all unused slots and tokens to the arbiter until a grant allows keeping them. `round` is set if the recall came
    /// from this node's arbiter.
    pub(crate) fn handle_recall(&mut self, round: Option<u64>, sharing: PoolSharing) {
        let account = self.open_held_lease(sharing);
        account.may_keep_unused = false;
        if let Some(round) = round {
            account.recall_round = round;
            self.schedule_report(ReportUrgency::Now);
        }
        self.cap_unused_lease(0);
    }

    /// Returns whether the client's next response may depend on costs that the arbiter has yet to charge.
    pub(crate) fn has_uncharged_costs_near_limit(&self, sharing: PoolSharing) -> bool {
        self.shape.is_bucket()
            && self.spent() != self.charged_tokens
            && self.balance.is_near_limit(self.shape, sharing.node_count)
    }

    /// Reports at once that a request has spent tokens, if other nodes have leases. Until then the replicated level lacks those
    /// tokens, so those nodes would state too many, and could miss that the client is near its limit.
    pub(crate) fn report_spent_tokens(&mut self, sharing: PoolSharing) {
        if self.has_held_lease() {
            self.report_costs(size::implicit_lease(self.shape.capacity, sharing.node_count) > 0);
        }
    }

    /// Handles a new replicated level, which supersedes the arbiter's last reply if this node can spend or has unreported
    /// tokens. Near the limit, it reports those at once.
    pub(crate) fn handle_new_level(
        &mut self,
        registers: Registers<'_>,
        sharing: PoolSharing,
        now: UnixMillis,
    ) {
        // Without leases, every request asks the arbiter. Its reply includes granted tokens, which the level lacks.
        if size::implicit_lease(self.shape.capacity, sharing.node_count) == 0 {
            return;
        }
        let is_unreported = self.needs_report(true);
        if is_unreported
            || self
                .held_lease
                .as_ref()
                .is_none_or(|lease| lease.unused_lease > 0)
        {
            self.arbiter_replied_at = None;
        }
        if is_unreported {
            self.load(registers, sharing, now);
            if self.balance.is_near_limit(self.shape, sharing.node_count) {
                self.schedule_report(ReportUrgency::Now);
            }
        }
    }

    /// Resets the held lease after a change of arbiter. The grants of the previous arbiter no longer apply.
    pub(crate) fn reset_held_lease(&mut self) {
        if let Some(account) = &mut self.held_lease {
            *account = HeldPoolLease::new(0);
            self.schedule_report(ReportUrgency::Now);
        }
    }

    /// Adapts the pool to a new implicit lease, after the number of nodes or the limit has changed.
    pub(crate) fn handle_sharing_change(&mut self, sharing: PoolSharing) {
        self.is_authoritative &= !sharing.is_shared();
        if !sharing.is_shared() {
            (self.held_lease, self.report_urgency) = (None, ReportUrgency::Never);
            self.waiters.wake_first();
        } else if self.waiters.len() > 0
            || self.token_holds.pending > 0
            || self.held_lease.is_none()
                && self.slots_used() > size::implicit_lease(self.shape.capacity, sharing.node_count)
        {
            self.report_demand(sharing);
        }
    }

    /// Gives the unused slots or tokens above `max` back to the arbiter.
    pub(super) fn cap_unused_lease(&mut self, max: u64) {
        if let Some(account) = &mut self.held_lease
            && account.unused_lease > max
        {
            account.unused_lease = max;
            self.schedule_report(ReportUrgency::Now);
        }
    }
}
