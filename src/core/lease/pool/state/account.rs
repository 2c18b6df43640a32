//! The holder's side of the lease of a pool: reports, grants and recalls. Pure.

use std::time::Duration;

use weir_rules::UnixMillis;

use super::{Pool, PoolSharing, ReportUrgency};
use crate::lease::pool::message::{IDLE_MILLIS_MAX, PoolGrant, PoolReport};
use crate::lease::window::size;

/// An idle node asks to return to its implicit lease at most this often while the pool stays exhausted.
const ACCOUNT_CLOSE_INTERVAL: Duration = Duration::from_secs(5);

/// The holder's state of an explicit lease from the arbiter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PoolAccount {
    /// The serial number of the account's first report; zero before that.
    term: u64,
    unused: u64,
    granted: u64,
    may_keep_unused: bool,
    recall_round: u64,
    /// The serial numbers of the newest report, and of the newest that was answered.
    sent_serial: u64,
    acknowledged_serial: u64,
}

impl PoolAccount {
    pub(super) fn new(unused: u64) -> Self {
        Self {
            unused,
            may_keep_unused: true,
            ..Self::default()
        }
    }

    pub(super) fn unused(&self) -> u64 {
        self.unused
    }

    pub(super) fn may_keep_unused(&self) -> bool {
        self.may_keep_unused
    }

    pub(super) fn consume(&mut self, amount: u64) {
        self.unused = self.unused.saturating_sub(amount);
    }

    /// Takes back slots that requests have released. Returns false if they go to the arbiter instead.
    pub(super) fn release(&mut self, slots: u64) -> bool {
        let kept = if self.may_keep_unused { slots } else { 0 };
        self.unused = self.unused.saturating_add(kept);
        self.may_keep_unused
    }
}

impl Pool {
    pub(crate) fn has_account(&self) -> bool {
        self.account.is_some()
    }

    /// Returns whether the pool must be reported to the arbiter now. Nonurgent reports count only if `is_tick`.
    pub(crate) fn needs_report(&self, is_tick: bool) -> bool {
        self.report_urgency == ReportUrgency::Now || is_tick && self.report_urgency == ReportUrgency::NextTick
    }

    /// Returns whether a report is unacknowledged or requests wait, so that reports must be repeated.
    pub(crate) fn awaits_reply(&self) -> bool {
        self.waiters.len() > 0 || !self.is_acknowledged()
    }

    /// Returns whether no decision depends on a report: the pool is idle, or all waiters are queued and known to the arbiter.
    pub(crate) fn can_delay_reports(&self) -> bool {
        let is_idle = !self.is_in_use() && self.account.as_ref().is_some_and(PoolAccount::may_keep_unused);
        is_idle || self.is_acknowledged() && self.waiters.queued_count() == self.waiters.len()
    }

    /// Returns the slots that this node may be using, or the tokens that its running requests hold, if they exceed the implicit lease.
    pub(crate) fn slots_over_implicit_lease(&self, sharing: PoolSharing) -> Option<u64> {
        // A slow arbiter may also stall before it reports the tokens that it has granted to itself.
        let is_at_risk = self.has_holds || self.refunds.pending > self.shape.report_threshold();
        let unused = self.account.as_ref()?.unused;
        let amount = if self.shape.is_bucket() {
            self.refunds.pending * u64::from(is_at_risk)
        } else {
            self.slots_used() + unused
        };
        (amount > size::implicit_lease(self.shape.capacity, sharing.nodes)).then_some(amount)
    }

    fn is_in_use(&self) -> bool {
        self.waiters.len() > 0 || self.slots_used() > 0 || self.refunds.pending > 0
    }

    fn is_acknowledged(&self) -> bool {
        let account = self.account.as_ref();
        account.is_none_or(|account| account.acknowledged_serial >= account.sent_serial)
    }

    /// Returns the delay before asking to return to the implicit lease, or `None` while the pool is in use.
    pub(crate) fn account_close_delay(&self) -> Option<Duration> {
        let half = self.shape.capacity.div_ceil(2);
        let half_full = self.balance.wait_time(self.shape, half);
        (!self.is_in_use()).then(|| half_full.max(ACCOUNT_CLOSE_INTERVAL))
    }

    /// Returns the next report. If `may_close` is true and the pool is idle, it asks to return to the implicit lease.
    pub(crate) fn report(
        &mut self,
        serial: u64,
        may_close: bool,
        sharing: PoolSharing,
        now: UnixMillis,
    ) -> PoolReport {
        self.update(self.shape, now);
        let (has_waiters, is_bucket) = (self.waiters.len() > 0, self.shape.is_bucket());
        let is_closing = may_close && !self.is_in_use();
        let implicit = size::implicit_lease(self.shape.capacity, sharing.nodes);
        let account = self.open_account(sharing);
        if has_waiters {
            // The unused remainder is too small for the first waiting request.
            account.unused = 0;
        } else if is_closing || is_bucket {
            account.unused = account.unused.min(implicit);
        }
        if account.term == 0 {
            account.term = serial;
        }
        account.sent_serial = serial;
        let (term, round) = (account.term, account.recall_round);
        let (unused, granted) = (account.unused, account.granted);
        self.report_urgency = ReportUrgency::Never;
        PoolReport {
            shape: self.shape,
            serial,
            term,
            round,
            used: self.used,
            charged: self.charged_tokens,
            unused,
            granted,
            demand: self.waiters.cost(),
            next_cost: self.waiters.next_cost(),
            nanos_to_full: self.balance.to_nanos(self.shape, 0)[0],
            idle_millis: now.0.saturating_sub(self.last_spent_at.0).min(IDLE_MILLIS_MAX),
            has_mixed_costs: has_waiters && self.waiters.has_mixed_costs(),
            has_queued: self.waiters.queued_count() > 0,
            needs_decision: self.waiters.queued_count() < self.waiters.len(),
            is_closing,
            refunds: self.refunds,
        }
    }

    /// Returns the answer to a recall from a node that is not this node's arbiter.
    pub(crate) fn report_to_non_arbiter(&self, serial: u64, round: u64, now: UnixMillis) -> PoolReport {
        // This node's arbiter may never charge these tokens. They are reported as a lease and not in the level, so they are
        // neither granted again nor charged twice when this node changes to the recalling arbiter.
        let (mut balance, is_bucket) = (self.balance, self.shape.is_bucket());
        balance.refill(self.shape, 0, now);
        balance.charge(self.shape, self.charged_tokens.wrapping_sub(self.spent()).min(0));
        PoolReport {
            nanos_to_full: balance.to_nanos(self.shape, 0)[0],
            shape: self.shape,
            serial,
            round,
            unused: self.uncharged_usage().min(self.shape.capacity) * u64::from(is_bucket),
            used: self.slots_used().cast_signed(),
            ..PoolReport::default()
        }
    }

    /// Applies a grant, and serves or denies waiting requests. Returns false if it belongs to another term.
    pub(crate) fn handle_grant(&mut self, grant: &PoolGrant, sharing: PoolSharing, now: UnixMillis) -> bool {
        let is_bucket = self.shape.is_bucket();
        let implicit = size::implicit_lease(self.shape.capacity, sharing.nodes);
        let account = self.account.as_mut();
        let Some(account) = account.filter(|account| account.term == grant.term && grant.term > 0) else {
            return false;
        };
        let is_newest = grant.serial >= account.acknowledged_serial && grant.granted >= account.granted;
        let is_latest = grant.serial == account.sent_serial;
        let gained = grant.granted.saturating_sub(account.granted);
        account.unused = account.unused.saturating_add(gained);
        account.granted += gained;
        if is_newest {
            (account.acknowledged_serial, account.may_keep_unused) = (grant.serial, grant.may_keep);
            (self.charged_tokens, self.used_by_others, self.replied_at) =
                (grant.charged, grant.used_by_others, Some(now));
        }
        // The ledger of a bucket expires by itself, and an implicit lease of zero needs no permission.
        let is_closed = (grant.is_closed || is_bucket && implicit == 0) && is_latest;
        let unused_max = if account.may_keep_unused { implicit } else { 0 };
        let (unreported, used) = (self.report_urgency, self.used);
        self.serve_fitting_waiters(sharing, now);
        // The arbiter has accounted for the requests that were served.
        self.report_urgency = unreported;
        let mut has_denied = self.waiters.deny(grant.denied_before, grant.available);
        if is_bucket && is_newest {
            // The holds can include costs that the arbiter has not charged yet, and a partial grant that this node returns.
            let returned = self.waiters.cost() * u64::from(self.waiters.has_mixed_costs());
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
        if is_bucket {
            self.cap_unused_lease(unused_max);
        }
        self.serve_waiters(sharing, now);
        if is_bucket && self.used != used {
            self.schedule_report(ReportUrgency::NextTick);
        }
        let has_new_head = gained > 0 && self.waiters.has_mixed_costs();
        if self.waiters.len() > 0 && (has_new_head || has_denied || grant.denied_before > 0) {
            self.schedule_report(ReportUrgency::Now);
        }
        let account = self.account.as_ref();
        if account.is_some_and(|account| !account.may_keep_unused) {
            self.cap_unused_lease(0);
        }
        if is_closed && self.report_urgency == ReportUrgency::Never && !self.is_in_use() {
            (self.account, self.used_by_others) = (None, 0);
            if grant.may_keep {
                // The bucket is not contended, and the holds of other nodes may be refunded.
                self.replied_at = None;
            }
        }
        true
    }

    /// Serves the waiting requests that fit. Outside the rule's queue, cheaper requests overtake one that does not fit.
    fn serve_fitting_waiters(&mut self, sharing: PoolSharing, now: UnixMillis) {
        self.serve_waiters(sharing, now);
        let unused = self.open_account(sharing).unused;
        let cost = self.waiters.remove_fitting(unused);
        if cost > 0 {
            self.open_account(sharing).consume(cost);
            self.spend(cost, now);
        }
    }

    /// Denies the queued requests that the bucket cannot serve in time. The last one also waits for the refill that goes to
    /// `others`, and earlier ones for a proportional part of it, because nodes are served round robin.
    fn deny_late_waiters(&mut self, others: Duration, now: UnixMillis) -> bool {
        let (shape, total) = (self.shape, self.waiters.cost());
        let others = if self.has_holds { 0.0 } else { others.as_secs_f64() };
        let to_full = self.balance.without_holds().wait_time(shape, shape.capacity);
        let to_empty = to_full.as_secs_f64() - shape.fill_time().as_secs_f64();
        let per_token = shape.period_millis as f64 / 1_000.0 / shape.rate as f64;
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
        let account = self.open_account(sharing);
        account.may_keep_unused = false;
        if let Some(round) = round {
            account.recall_round = round;
            self.schedule_report(ReportUrgency::Now);
        }
        self.cap_unused_lease(0);
    }

    /// Resets the account after a change of arbiter. The grants of the previous arbiter no longer apply.
    pub(crate) fn reset_account(&mut self) {
        if let Some(account) = &mut self.account {
            *account = PoolAccount::new(0);
            self.schedule_report(ReportUrgency::Now);
        }
    }

    /// Adapts the pool to a new implicit lease, after the number of nodes or the limit has changed.
    pub(crate) fn handle_membership(&mut self, sharing: PoolSharing) {
        self.is_authoritative &= !sharing.is_shared();
        if !sharing.is_shared() {
            (self.account, self.report_urgency) = (None, ReportUrgency::Never);
            self.waiters.wake_first();
        } else if self.waiters.len() > 0
            || self.refunds.pending > 0
            || self.account.is_none()
                && self.slots_used() > size::implicit_lease(self.shape.capacity, sharing.nodes)
        {
            self.report_demand(sharing);
        }
    }

    /// Gives the unused slots or tokens above `max` back to the arbiter.
    pub(super) fn cap_unused_lease(&mut self, max: u64) {
        if let Some(account) = self.account.as_mut().filter(|account| account.unused > max) {
            account.unused = max;
            self.schedule_report(ReportUrgency::Now);
        }
    }
}
