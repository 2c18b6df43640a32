//! One key of a token bucket or a concurrency limit on this node. Pure.
//!
//! Without peers it runs the exact single-node algorithm. With peers it spends only the slots or tokens that it has leased
//! from the arbiter of the key; `account.rs` has that side.

mod account;

use std::task::Waker;
use std::time::Duration;

use weir_rules::UnixMillis;

use self::account::Account;
use super::level::{Level, Outstanding, Shape};
use super::message::Refunds;
use super::waiters::{Waiter, Waiters};
use crate::limit::lease;

/// A node denies requests by the arbiter's last word on a bucket for this long. Then it asks again, because other nodes
/// may have returned tokens.
pub(in crate::limit) const ESTIMATE_LASTS: Duration = Duration::from_millis(250);
/// Requests that wait for the arbiter of one key: as many as a node has connections.
const WAITERS_MAX: usize = 1 << 16;

/// How the nodes share a pool.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sharing {
    /// Less than two if this node decides alone.
    pub(crate) nodes: u64,
    /// False shortly after a change of membership, until the arbiter has accounted for the new implicit leases.
    pub(crate) has_implicit: bool,
    pub(crate) round_trip: Duration,
    /// The bucket can have refilled while the current grant was unread.
    pub(crate) is_grant_late: bool,
    /// This node has the bucket in other units, so no new request uses this pool.
    pub(crate) is_alias: bool,
}

impl Sharing {
    pub(crate) fn is_shared(self) -> bool {
        self.nodes > 1
    }
}

/// The queue of a rule.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Queue {
    pub(crate) wait: Duration,
    pub(crate) requests_max: u64,
}

/// The state of a request for slots or tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::limit) enum Progress {
    Granted,
    Denied,
    /// It is woken when that changes, or must be polled again after the duration.
    Waiting(Option<Duration>),
}

/// When the arbiter must hear of a pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Urgency {
    #[default]
    Never,
    NextTick,
    Now,
}

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Pool {
    shape: Shape,
    /// Slots in use, or tokens spent so far.
    used: i64,
    /// The part of the spent tokens that no arbiter still has to learn of.
    charged: i64,
    refunds: Refunds,
    spent_at: UnixMillis,
    /// With peers, the arbiter's last word less the tokens spent here since.
    level: Level,
    /// The level derives from the register, whose writer may have had another rate. It is not passed on.
    is_level_saved: bool,
    /// The slots in use on other nodes, by the arbiter's last word.
    others: u64,
    answered_at: Option<UnixMillis>,
    /// `None` under an implicit lease.
    account: Option<Account>,
    waiters: Waiters,
    unreported: Urgency,
}

impl Pool {
    pub(crate) fn new(shape: Shape, level: Level) -> Self {
        Self {
            shape,
            level,
            ..Self::default()
        }
    }

    /// Creates a pool with the level of its register.
    pub(super) fn from_saved(shape: Shape, saved: Level) -> Self {
        Self {
            is_level_saved: saved.tokens(shape) < shape.capacity && shape.is_bucket(),
            ..Self::new(shape, saved)
        }
    }

    /// Brings the pool up to `now` under the current parameters of its limit.
    pub(crate) fn update(&mut self, shape: Shape, now: UnixMillis) {
        self.level.refill_for(self.shape, self.queued_cost(), now);
        self.resize(shape);
    }

    /// Refills the bucket until its limit changes at `then`.
    pub(super) fn refill_until(&mut self, then: UnixMillis) {
        self.level.refill_until(self.shape, self.queued_cost(), then);
    }

    fn queued_cost(&self) -> u64 {
        if self.waiters.queued() > 0 {
            self.waiters.cost()
        } else {
            0
        }
    }

    /// Applies new parameters. The waiting requests are decided by them.
    pub(super) fn resize(&mut self, shape: Shape) {
        if std::mem::replace(&mut self.shape, shape) == shape {
            return;
        }
        self.surrender();
        self.waiters.deny_above(shape.capacity);
        self.waiters.wake_first();
        if self.account.is_some() {
            self.report_by(Urgency::Now);
        }
    }

    /// The limit is gone: grants all waiting requests.
    pub(super) fn admit_all(&mut self, sharing: Sharing, now: UnixMillis) {
        while let Some(&Waiter { ticket, cost, .. }) = self.waiters.first() {
            self.waiters.remove(ticket);
            self.spend(cost, sharing, now);
            if self.account.is_some() {
                self.report_by(Urgency::Now);
            }
        }
    }

    /// The bucket has a new ID. Waiting requests move to it in order, and the arbiter must charge the spent tokens first.
    pub(super) fn retire(&mut self) {
        self.waiters.wake_first();
        if self.account.is_some() && self.uncharged() != 0 {
            self.report_by(Urgency::Now);
        }
    }

    /// Returns whether the level of the bucket is recent enough to deny by.
    pub(super) fn knows_level(&self, sharing: Sharing, now: UnixMillis) -> bool {
        let is_recent = |at: UnixMillis| at <= now && now.since(at) < ESTIMATE_LASTS + sharing.round_trip;
        !sharing.is_shared() || self.answered_at.is_some_and(is_recent)
    }

    /// Forgets the level, because the bucket has had another ID since it was last used.
    pub(super) fn clear_level(&mut self, shape: Shape) {
        (self.level, self.is_level_saved) = (Level::default(), false);
        self.resize(shape);
    }

    /// Lowers the level to that of the register.
    pub(super) fn lower_to_saved(&mut self, saved: Level) {
        let before = self.level;
        self.level.lower_to(saved);
        self.is_level_saved |= self.level.tokens(self.shape) < before.tokens(self.shape);
    }

    /// Returns the level as far as this node knows it apart from the register.
    pub(super) fn own_level(&self) -> Option<Level> {
        (!self.is_level_saved).then_some(self.level)
    }

    /// Returns the spent tokens that the arbiter has not charged. Refunds can make them negative.
    fn uncharged(&self) -> i64 {
        self.used.wrapping_sub(self.charged)
    }

    pub(super) fn lower_level(&mut self, level: Level) {
        self.level.lower_to(level);
    }

    /// Takes `cost` if no other request waits and no answer of the arbiter is needed.
    pub(crate) fn try_take(&mut self, cost: u64, sharing: Sharing, now: UnixMillis) -> bool {
        self.serve(sharing, now);
        self.waiters.len() == 0 && self.take(cost, sharing, now)
    }

    /// Takes `cost` if it fits by the last word of the arbiter, which learns of it afterwards.
    pub(super) fn take_unleased(&mut self, cost: u64, sharing: Sharing, now: UnixMillis) -> bool {
        let fits = sharing.is_shared() && cost <= self.available(sharing);
        if fits {
            self.spend(cost, sharing, now);
        }
        if sharing.is_shared() {
            self.open(sharing).consume(if fits { cost } else { 0 });
            self.report_by(if fits { Urgency::Now } else { Urgency::NextTick });
        }
        fits
    }

    /// Decides a request that an overloaded arbiter has not answered. Of all requests that wait now, only the `overdraft` is
    /// admitted, or else the key's first request on this node.
    pub(super) fn take_overdraft(
        &mut self,
        (ticket, cost): (u64, u64),
        overdraft: u64,
        sharing: Sharing,
        now: UnixMillis,
    ) -> bool {
        self.waiters.deny_beyond(overdraft);
        let is_denied = self.waiters.take_denial(ticket);
        if is_denied {
            self.report_demand(sharing);
            return false;
        }
        // Slots would add up over several timeouts.
        let slots_max = lease::implicit(self.shape.capacity, sharing.nodes) + overdraft;
        let fits = self.used <= 0 || cost <= overdraft && self.held() < slots_max;
        self.cancel(ticket, sharing) || fits && self.take_unleased(cost, sharing, now)
    }

    /// Lets a request wait, unless it is certain to be denied.
    pub(crate) fn enqueue(
        &mut self,
        (ticket, cost): (u64, u64),
        queue: Option<Queue>,
        sharing: Sharing,
        now: UnixMillis,
    ) -> bool {
        let patience = queue.map_or(Duration::ZERO, |queue| queue.wait) + sharing.round_trip;
        // The arbiter may deny the requests ahead, and still have tokens for a cheaper one.
        let wait = || {
            if self.waiters.differs_from(cost) && self.is_first_undecided(sharing) {
                self.level.wait_for(self.shape, cost)
            } else {
                self.retry_after(cost)
            }
        };
        let is_hopeless = cost > self.shape.capacity
            || self.shape.is_bucket() && self.knows_level(sharing, now) && wait() > patience;
        let has_room = match queue {
            // Requests that the pool has room for only wait for the arbiter's answer.
            Some(queue) => {
                let is_covered = sharing.is_shared() && self.waiters.cost() + cost <= self.available(sharing);
                is_covered || (self.waiters.queued() as u64) < queue.requests_max
            }
            None => sharing.is_shared(),
        };
        if is_hopeless || !has_room || self.waiters.len() >= WAITERS_MAX {
            return false;
        }
        self.waiters.push(Waiter {
            ticket,
            cost,
            is_queued: queue.is_some(),
            deadline: now.plus(patience),
            waker: None,
        });
        self.report_demand(sharing);
        true
    }

    /// Returns whether the first request waits for the arbiter's decision, and not for the refill.
    fn is_first_undecided(&self, sharing: Sharing) -> bool {
        let first = self.waiters.first().filter(|_| sharing.is_shared());
        first.is_some_and(|first| self.waiters.queued() == 0 || first.cost <= self.available(sharing))
    }

    pub(super) fn poll(&mut self, ticket: u64, waker: &Waker, sharing: Sharing, now: UnixMillis) -> Progress {
        self.serve(sharing, now);
        if !sharing.is_shared() {
            // The peers have gone while requests waited for the arbiter.
            self.waiters.deny(u64::MAX, 0);
        }
        if self.waiters.take_denial(ticket) {
            return Progress::Denied;
        }
        if !self.waiters.set_waker(ticket, waker) {
            return Progress::Granted;
        }
        // Without an arbiter the first request waits for the refill, and then wakes the next.
        let first = self.waiters.first().filter(|first| first.ticket == ticket);
        let first = first.filter(|_| self.shape.is_bucket() && !sharing.is_shared());
        Progress::Waiting(first.map(|first| self.level.wait_for(self.shape, first.cost)))
    }

    /// The time of a request in the rule's queue is over.
    pub(super) fn unqueue(&mut self, ticket: u64, sharing: Sharing) {
        self.waiters.unqueue(ticket);
        self.report_demand(sharing);
    }

    /// Ends the wait of a request. Returns whether it has been granted meanwhile.
    pub(crate) fn cancel(&mut self, ticket: u64, sharing: Sharing) -> bool {
        let was_waiting = self.waiters.remove(ticket).is_some();
        if was_waiting {
            self.waiters.wake_first();
            self.report_demand(sharing);
        }
        !was_waiting && !self.waiters.take_denial(ticket)
    }

    /// Releases slots, or returns tokens.
    pub(crate) fn give_back(&mut self, amount: u64, sharing: Sharing) {
        if self.shape.is_bucket() {
            return self.refund(amount, sharing);
        }
        self.used -= amount.cast_signed();
        let is_idle = self.used == 0;
        if let Some(account) = &mut self.account {
            if !account.release(amount) {
                self.report_by(Urgency::Now);
            } else if is_idle {
                self.report_by(Urgency::NextTick);
            }
        }
        self.serve(sharing, self.spent_at);
    }

    /// Returns the tokens of a request that was not admitted.
    fn refund(&mut self, tokens: u64, sharing: Sharing) {
        self.refunds.pending = self.refunds.pending.saturating_sub(tokens);
        self.refunds.refunded = self.refunds.refunded.saturating_add(tokens);
        let before = self.level;
        self.charge(-tokens.cast_signed(), sharing);
        if !sharing.is_shared() {
            // The bucket has refilled while requests held tokens. Those and its level must not exceed the burst.
            let outstanding = Outstanding {
                tokens: self.refunds.pending,
                queued: self.queued_cost(),
                transit: Duration::ZERO,
            };
            let gained = self.level.gain_over(before);
            self.level.leave_room(self.shape, outstanding, gained);
        }
        self.waiters.wake_first();
    }

    /// Records that the request which took `tokens` is admitted.
    pub(super) fn commit(&mut self, tokens: u64) {
        self.refunds.pending = self.refunds.pending.saturating_sub(tokens);
        if self.refunds.refunded > 0 && self.account.is_some() {
            self.report_by(Urgency::NextTick);
        }
    }

    /// Takes `tokens` from the bucket regardless of its level, or returns them if negative.
    pub(super) fn charge(&mut self, tokens: i64, sharing: Sharing) {
        self.used = self.used.wrapping_add(tokens);
        self.level.spend(self.shape, tokens);
        if sharing.is_shared() {
            self.open(sharing).consume(u64::try_from(tokens).unwrap_or(0));
            self.report_by(Urgency::Now);
        } else {
            self.charged = self.used;
        }
    }

    /// Returns the free slots or the tokens, as far as this node knows.
    pub(super) fn available(&self, sharing: Sharing) -> u64 {
        if self.shape.is_bucket() {
            return self.level.tokens(self.shape);
        }
        let others = if sharing.is_shared() { self.others } else { 0 };
        self.shape
            .capacity
            .saturating_sub(self.held().saturating_add(others))
    }

    /// Returns the time until the bucket has `cost` tokens after serving the waiting requests.
    pub(super) fn retry_after(&self, cost: u64) -> Duration {
        self.level.wait_for(self.shape, self.waiters.cost() + cost)
    }

    pub(super) fn spent_at(&self) -> UnixMillis {
        self.spent_at
    }

    pub(super) fn level(&self) -> Level {
        self.level
    }

    pub(crate) fn shape(&self) -> Shape {
        self.shape
    }

    /// Returns the slots in use on this node.
    pub(crate) fn held(&self) -> u64 {
        if self.shape.is_bucket() {
            0
        } else {
            self.used.cast_unsigned()
        }
    }

    /// Returns the slots in use on this node, or the tokens that it has spent.
    #[cfg(test)]
    pub(crate) fn used(&self) -> i64 {
        self.used
    }

    pub(super) fn queued(&self) -> usize {
        self.waiters.queued()
    }

    pub(super) fn unreported(&self) -> Urgency {
        self.unreported
    }

    /// Returns whether a new pool would be in the same state.
    pub(super) fn is_idle(&self, now: UnixMillis) -> bool {
        self.account.is_none() && self.level.full_at(self.shape) <= now
    }

    /// Grants the waiting requests that fit, in order.
    fn serve(&mut self, sharing: Sharing, now: UnixMillis) {
        self.serve_before(u64::MAX, sharing, now);
    }

    /// Like [`Pool::serve`], for the requests that are older than the `serial` number.
    fn serve_before(&mut self, serial: u64, sharing: Sharing, now: UnixMillis) {
        let mut has_served = false;
        while let Some(&Waiter { ticket, cost, .. }) = self.waiters.first()
            && ticket < serial
            && self.take(cost, sharing, now)
        {
            self.waiters.remove(ticket);
            has_served = true;
        }
        if has_served && !sharing.is_shared() {
            self.waiters.wake_first();
        }
    }

    fn take(&mut self, cost: u64, sharing: Sharing, now: UnixMillis) -> bool {
        let fits = if !sharing.is_shared() {
            cost <= self.available(sharing)
        } else if self.account.is_none()
            && !self.shape.is_bucket()
            && self.held() + cost <= self.implicit(sharing)
        {
            true
        } else {
            let (implicit, account) = (self.implicit(sharing), self.open(sharing));
            let fits = account.unused() >= cost;
            if fits {
                account.consume(cost);
                let is_low = 2 * account.unused() <= implicit;
                if is_low && implicit > 0 && account.may_keep() {
                    self.report_by(Urgency::Now);
                } else if self.shape.is_bucket() {
                    self.report_by(Urgency::NextTick);
                }
            }
            fits
        };
        if fits {
            self.spend(cost, sharing, now);
        }
        fits
    }

    fn spend(&mut self, cost: u64, sharing: Sharing, now: UnixMillis) {
        self.used = self.used.wrapping_add(cost.cast_signed());
        self.level.spend(self.shape, cost.cast_signed());
        self.spent_at = now;
        if self.shape.is_bucket() {
            self.refunds.pending = self.refunds.pending.saturating_add(cost);
        }
        if !sharing.is_shared() {
            (self.charged, self.is_level_saved) = (self.used, false);
        }
    }

    /// Returns the slots or tokens that this node holds without an account.
    fn implicit(&self, sharing: Sharing) -> u64 {
        if sharing.has_implicit && self.level.is_half_full(self.shape) {
            lease::implicit(self.shape.capacity, sharing.nodes)
        } else {
            0
        }
    }

    /// Returns the account, opening it with the rest of the implicit lease if necessary.
    fn open(&mut self, sharing: Sharing) -> &mut Account {
        if self.account.is_none() {
            self.report_by(Urgency::NextTick);
        }
        let unused = self.implicit(sharing).saturating_sub(self.held());
        self.account.get_or_insert_with(|| Account::new(unused))
    }

    fn report_demand(&mut self, sharing: Sharing) {
        if sharing.is_shared() {
            self.open(sharing);
            self.report_by(Urgency::Now);
        }
    }

    fn report_by(&mut self, urgency: Urgency) {
        self.unreported = self.unreported.max(urgency);
    }
}
