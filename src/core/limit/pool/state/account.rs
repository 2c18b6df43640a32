//! The holder's side of the lease of a pool: reports, grants and recalls. Pure.

use std::time::Duration;

use weir_rules::UnixMillis;

use super::{Pool, Sharing, Urgency};
use crate::limit::lease;
use crate::limit::pool::level::{Level, Shape};
use crate::limit::pool::message::{PoolGrant, PoolReport, Refunds};
use crate::limit::pool::waiters::Waiter;

/// An idle node asks to return to its implicit lease at most this often while the pool stays exhausted.
const CLOSE_INTERVAL: Duration = Duration::from_secs(5);

/// An explicit lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Account {
    /// The serial number of its first report; zero before that.
    term: u64,
    unused: u64,
    granted: u64,
    may_keep: bool,
    round: u64,
    /// The serial numbers of the newest report, and of the newest that was answered.
    sent: u64,
    acknowledged: u64,
}

impl Account {
    pub(super) fn new(unused: u64) -> Self {
        Self {
            term: 0,
            unused,
            granted: 0,
            may_keep: true,
            round: 0,
            sent: 0,
            acknowledged: 0,
        }
    }

    pub(super) fn unused(&self) -> u64 {
        self.unused
    }

    pub(super) fn may_keep(&self) -> bool {
        self.may_keep
    }

    pub(super) fn consume(&mut self, amount: u64) {
        self.unused = self.unused.saturating_sub(amount);
    }

    /// Takes back slots that requests have released. Returns false if they go to the arbiter instead.
    pub(super) fn release(&mut self, slots: u64) -> bool {
        self.unused = self.unused.saturating_add(if self.may_keep { slots } else { 0 });
        self.may_keep
    }
}

impl Pool {
    pub(crate) fn has_account(&self) -> bool {
        self.account.is_some()
    }

    /// Returns whether the arbiter must hear of the pool now, or by the next tick if this `is_tick`.
    pub(crate) fn needs_report(&self, is_tick: bool) -> bool {
        self.unreported >= if is_tick { Urgency::NextTick } else { Urgency::Now }
    }

    /// Returns whether a report is unacknowledged or requests wait, so that reports must be repeated.
    pub(crate) fn awaits_answer(&self) -> bool {
        self.waiters.len() > 0 || !self.is_acknowledged()
    }

    /// Returns whether the arbiter knows all waiting requests, and all of them are in the rule's queue.
    pub(crate) fn is_parked(&self) -> bool {
        self.is_acknowledged() && self.waiters.queued() == self.waiters.len()
    }

    /// Returns whether no request on any node depends on its next report.
    pub(crate) fn is_background(&self) -> bool {
        self.waiters.len() == 0 && self.held() == 0 && self.account.as_ref().is_some_and(Account::may_keep)
    }

    /// The gossip thread sends the report that is due at a later time.
    pub(crate) fn defer_report(&mut self) {
        self.unreported = Urgency::Never;
    }

    /// Returns its shape and the slots that this node may be using, if they exceed the implicit lease.
    pub(crate) fn slots_beyond_implicit(&self, sharing: Sharing) -> Option<(Shape, u64)> {
        let slots = self.held() + self.account.as_ref()?.unused;
        let exceeds = !self.shape.is_bucket() && slots > lease::implicit(self.shape.capacity, sharing.nodes);
        exceeds.then_some((self.shape, slots))
    }

    fn is_acknowledged(&self) -> bool {
        self.account
            .as_ref()
            .is_none_or(|account| account.acknowledged >= account.sent)
    }

    /// Returns when to ask for the implicit lease again; `None` while slots are in use.
    pub(crate) fn close_after(&self) -> Option<Duration> {
        let half_full = self.level.wait_for(self.shape, self.shape.capacity.div_ceil(2));
        (self.held() == 0).then(|| half_full.max(CLOSE_INTERVAL))
    }

    /// Returns the next report. If it `may_close`, it asks for the implicit lease where nothing speaks against it.
    pub(crate) fn report(
        &mut self,
        serial: u64,
        may_close: bool,
        sharing: Sharing,
        now: UnixMillis,
    ) -> PoolReport {
        self.update(self.shape, now);
        let (has_waiters, is_bucket) = (self.waiters.len() > 0, self.shape.is_bucket());
        let is_closing = may_close && !has_waiters && self.held() == 0;
        let implicit = lease::implicit(self.shape.capacity, sharing.nodes);
        let account = self.open(sharing);
        if has_waiters {
            // The rest is too small for the first of them.
            account.unused = 0;
        } else if is_closing || is_bucket {
            account.unused = account.unused.min(implicit);
        }
        if account.term == 0 {
            account.term = serial;
        }
        account.sent = serial;
        let (term, round, unused, granted) = (account.term, account.round, account.unused, account.granted);
        self.unreported = Urgency::Never;
        PoolReport {
            shape: self.shape,
            serial,
            term,
            round,
            used: self.used,
            charged: self.charged,
            unused,
            granted,
            wanted: self.waiters.cost(),
            next_cost: self.waiters.next_cost(),
            nanos_to_full: self.own_level().unwrap_or_default().nanos_to_full(self.shape),
            idle_millis: now.0.saturating_sub(self.spent_at.0).min(1_000),
            has_mixed_costs: has_waiters && self.waiters.has_mixed_costs(),
            has_queued: self.waiters.queued() > 0,
            needs_decision: self.waiters.queued() < self.waiters.len(),
            is_closing,
            refunds: self.reported_refunds(),
        }
    }

    /// Returns zeros before the first refund, because the arbiter needs them only for refunds.
    fn reported_refunds(&self) -> Refunds {
        if self.refunds.refunded > 0 {
            self.refunds
        } else {
            Refunds::default()
        }
    }

    /// Returns the answer to a recall from a node that is not this node's arbiter.
    pub(crate) fn report_to_other(&self, serial: u64, round: u64, now: UnixMillis) -> PoolReport {
        // This node's arbiter may never charge these tokens. They are reported as a lease and not in the level, so they are
        // neither granted again nor charged twice when this node changes to the recalling arbiter.
        let uncharged = u64::try_from(self.uncharged())
            .ok()
            .filter(|_| self.shape.is_bucket() && self.account.is_some())
            .map_or(0, |tokens| tokens.min(self.shape.capacity));
        let mut level = self.own_level().unwrap_or_default();
        level.refill(self.shape, now);
        level.spend(self.shape, -uncharged.cast_signed());
        PoolReport {
            nanos_to_full: level.nanos_to_full(self.shape),
            shape: self.shape,
            serial,
            round,
            unused: uncharged,
            used: self.held().cast_signed(),
            ..PoolReport::default()
        }
    }

    /// Applies a grant, and serves or denies waiting requests. Returns false if it belongs to another term.
    pub(crate) fn handle_grant(&mut self, grant: &PoolGrant, sharing: Sharing, now: UnixMillis) -> bool {
        let Some(account) = self
            .account
            .as_mut()
            .filter(|account| account.term == grant.term && grant.term > 0)
        else {
            return false;
        };
        let is_newest = grant.serial >= account.acknowledged && grant.granted >= account.granted;
        let gained = grant.granted.saturating_sub(account.granted);
        account.unused = account.unused.saturating_add(gained);
        account.granted += gained;
        if is_newest {
            (account.acknowledged, account.may_keep) = (grant.serial, grant.may_keep);
            (self.charged, self.others, self.answered_at) = (grant.charged, grant.others, Some(now));
        }
        // The ledger of a bucket expires by itself, and an implicit lease of zero needs no permission.
        let needs_no_lease = sharing.is_alias
            || self.shape.is_bucket() && lease::implicit(self.shape.capacity, sharing.nodes) == 0;
        let is_closed = (grant.is_closed || needs_no_lease) && grant.serial == account.sent;
        let (unreported, used) = (self.unreported, self.used);
        self.serve_fitting(grant.serial, sharing, now);
        if sharing.is_grant_late && self.shape.is_bucket() {
            self.discard_prepaid(grant.charged, sharing);
        }
        self.serve_fitting(u64::MAX, sharing, now);
        // The arbiter has accounted for the requests that were served.
        self.unreported = unreported;
        let mut has_denied = self.waiters.deny(grant.denied_before, grant.available);
        if is_newest {
            self.is_level_saved = false;
            self.level = Level::full_in(self.shape, grant.nanos_to_full, now);
            self.level.spend(self.shape, self.uncharged());
            has_denied |= self.deny_hopeless(now);
        }
        if has_denied {
            self.serve(sharing, now);
        }
        if self.shape.is_bucket() && self.uncharged() != 0 {
            self.report_by(Urgency::NextTick);
        } else if self.shape.is_bucket() && self.waiters.len() == 0 {
            // The grant may be for a larger burst, and the next ledger assumes only the implicit lease.
            let implicit = lease::implicit(self.shape.capacity, sharing.nodes);
            let account = self.open(sharing);
            account.unused = account.unused.min(implicit);
        }
        let may_return = self.refunds.refunded > 0 || self.waiters.has_mixed_costs();
        if self.used != used && may_return {
            // Until the next report, the arbiter leaves room for these tokens in the bucket.
            self.report_by(Urgency::NextTick);
        }
        let has_new_head = gained > 0 && self.waiters.has_mixed_costs();
        if self.waiters.len() > 0 && (has_new_head || has_denied || grant.denied_before > 0) {
            self.report_by(Urgency::Now);
        }
        if self.account.as_ref().is_some_and(|account| !account.may_keep) {
            self.surrender();
        }
        let is_in_use = self.waiters.len() > 0 || self.held() > 0 || self.reported_refunds().pending > 0;
        if is_closed && self.unreported == Urgency::Never && !is_in_use {
            (self.account, self.others) = (None, 0);
            if grant.may_keep {
                // The arbiter no longer tells this node of refunds, and the bucket is not contended.
                self.answered_at = None;
            }
        }
        true
    }

    /// Serves the requests that are older than `serial`. Outside the rule's queue, cheap requests pass one that does not fit.
    fn serve_fitting(&mut self, serial: u64, sharing: Sharing, now: UnixMillis) {
        self.serve_before(serial, sharing, now);
        let unused = self.open(sharing).unused;
        let cost = self.waiters.remove_fitting(serial, unused);
        if cost > 0 {
            self.open(sharing).consume(cost);
            self.spend(cost, sharing, now);
        }
    }

    /// Denies the queued requests that the bucket cannot serve in time. They would block cheaper ones on all nodes until then.
    fn deny_hopeless(&mut self, now: UnixMillis) -> bool {
        let is_late =
            |waiter: &Waiter| self.level.wait_for(self.shape, waiter.cost) > waiter.deadline.since(now);
        let has_denied = self.shape.is_bucket() && self.waiters.deny_late(is_late);
        if has_denied {
            self.report_by(Urgency::Now);
        }
        has_denied
    }

    /// Discards the tokens that were `charged` for requests which have stopped waiting. The bucket has refilled since, so
    /// they would add to its burst.
    fn discard_prepaid(&mut self, charged: i64, sharing: Sharing) {
        let prepaid = u64::try_from(charged.wrapping_sub(self.used)).unwrap_or(0);
        let account = self.open(sharing);
        let tokens = prepaid.min(account.unused);
        account.consume(tokens);
        self.used = self.used.wrapping_add(tokens.cast_signed());
    }

    /// Returns all unused slots and tokens, now and until a grant says otherwise. `round` is that of this node's arbiter.
    pub(crate) fn handle_recall(&mut self, round: Option<u64>, sharing: Sharing) {
        let account = self.open(sharing);
        account.may_keep = false;
        if let Some(round) = round {
            account.round = round;
            self.report_by(Urgency::Now);
        }
        self.surrender();
    }

    /// The arbiter has changed. Grants of the previous one no longer apply.
    pub(crate) fn restart(&mut self) {
        if let Some(account) = &mut self.account {
            *account = Account::new(0);
            self.report_by(Urgency::Now);
        }
    }

    /// The number of nodes or the limit has changed, and with it the implicit lease.
    pub(in crate::limit::pool) fn handle_membership(&mut self, sharing: Sharing) {
        if !sharing.is_shared() {
            (self.account, self.unreported, self.charged) = (None, Urgency::Never, self.used);
            self.waiters.wake_first();
        } else if self.waiters.len() > 0
            || self.account.is_none() && self.held() > lease::implicit(self.shape.capacity, sharing.nodes)
        {
            self.report_demand(sharing);
        }
    }

    pub(super) fn surrender(&mut self) {
        if let Some(account) = &mut self.account
            && std::mem::take(&mut account.unused) > 0
        {
            self.report_by(Urgency::Now);
        }
    }
}
