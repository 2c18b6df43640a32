//! One key of a token bucket or a concurrency limit on this node. Does no I/O.
//!
//! Without peers it runs the exact single-node algorithm. With peers it spends only the slots or tokens that it has leased
//! from the arbiter of the key; `account.rs` has that side.

mod account;

use std::task::Waker;
use std::time::Duration;

use weir_rules::UnixMillis;

use super::message::TokenHolds;
use super::waiters::{Waiter, Waiters};
use crate::lease::bucket::balance::{Balance, PoolShape};
use crate::lease::window::size;
use account::HeldPoolLease;

/// How long a node denies requests for a bucket based on the arbiter's last reply. The node then asks again, because other
/// nodes may have returned tokens. This duration is also the minimum retry interval for reports that no decision depends on.
pub(crate) const ARBITER_REPLY_TTL: Duration = Duration::from_millis(250);
/// The maximum number of requests that wait for one key: as many as a node has connections.
const WAITERS_PER_POOL_MAX: usize = 1 << 16;
/// A bucket's lease of up to this size is low after every request, so it is renewed with the tick.
const SMALL_LEASE_MAX: u64 = 2;

/// The cluster parameters that determine how a pool is shared between nodes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PoolSharing {
    /// The number of nodes that share the pool; less than two if this node decides alone.
    pub(crate) node_count: u64,
    /// Whether implicit leases apply. False after a membership change, until the arbiter has accounted for the new implicit
    /// leases.
    pub(crate) has_implicit_leases: bool,
    pub(crate) round_trip: Duration,
}

impl PoolSharing {
    pub(crate) fn is_shared(self) -> bool {
        self.node_count > 1
    }
}

/// The maximum wait time and length of a rule's request queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueLimit {
    pub(crate) wait_max: Duration,
    pub(crate) requests_max: u64,
}

/// The state of a request for slots or tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestState {
    Granted,
    Denied,
    /// The request is woken when its state changes, or must be polled again after the given duration.
    Waiting(Option<Duration>),
}

/// How soon a pool must be reported to its arbiter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ReportUrgency {
    #[default]
    Never,
    NextTick,
    /// At once, unless this node has a backlog of reports.
    Soon,
    Now,
}

/// The local state of a token bucket or a concurrency limit for one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Pool {
    pub(crate) shape: PoolShape,
    /// Whether request costs are known only with the response, so that many holds are refunded.
    pub(crate) has_holds: bool,
    /// Whether requests stop waiting too soon to wait for returnable tokens.
    pub(crate) has_short_waits: bool,
    /// Slots in use, or tokens that have been spent or are held.
    used_capacity: i64,
    /// The spent tokens that an arbiter no longer needs to be told about.
    pub(crate) charged_tokens: i64,
    pub(crate) token_holds: TokenHolds,
    pub(crate) last_spent_at: UnixMillis,
    /// The bucket's balance. With peers, an estimate: the arbiter's last reply or the register, minus tokens taken since.
    pub(crate) balance: Balance,
    /// Whether this node decides alone, so that `balance` is the authoritative level.
    pub(crate) is_authoritative: bool,
    /// The slots in use on other nodes, according to the arbiter's last reply.
    used_by_others: u64,
    /// The held tokens that other nodes may soon return, according to that reply. A request that they would fit asks the arbiter.
    returnable_tokens: u64,
    arbiter_replied_at: Option<UnixMillis>,
    /// The explicit lease; `None` under an implicit lease.
    held_lease: Option<HeldPoolLease>,
    waiters: Waiters,
    report_urgency: ReportUrgency,
}

impl Pool {
    pub(crate) fn new(shape: PoolShape) -> Self {
        Self {
            shape,
            ..Self::default()
        }
    }

    /// Brings the pool up to `now` under the current parameters of its limit.
    pub(crate) fn advance_to(&mut self, shape: PoolShape, now: UnixMillis) {
        self.balance.refill(self.shape, self.queued_cost(), now);
        self.resize(shape);
    }

    pub(crate) fn queued_cost(&self) -> u64 {
        self.waiters.total_cost() * u64::from(self.waiters.rule_queue_len() > 0)
    }

    /// Applies new parameters, which also apply to the waiting requests.
    pub(crate) fn resize(&mut self, shape: PoolShape) {
        let old = std::mem::replace(&mut self.shape, shape);
        if old == shape {
            return;
        }
        if self.is_authoritative {
            self.balance.resize(old, shape);
        } else {
            // The estimated level may come from a register that the arbiter has already converted to the new parameters.
            self.balance.clear();
            self.arbiter_replied_at = None;
        }
        self.cap_unused_lease(0);
        self.waiters.deny_above_capacity(shape.capacity);
        self.waiters.wake_first();
        if let Some(lease) = &mut self.held_lease {
            lease.handle_resize();
            self.schedule_report(ReportUrgency::Now);
        }
    }

    /// Grants all waiting requests, because the limit was removed or has a new ID.
    pub(crate) fn admit_all_waiters(&mut self, now: UnixMillis) {
        while let Some(&Waiter { ticket, cost, .. }) = self.waiters.first() {
            self.waiters.remove(ticket);
            self.record_usage(cost, now);
            if self.held_lease.is_some() {
                self.schedule_report(ReportUrgency::Now);
            }
        }
    }

    /// Returns whether the known level of the bucket is recent enough to deny requests.
    pub(crate) fn is_level_fresh(&self, sharing: PoolSharing, now: UnixMillis) -> bool {
        let is_recent =
            |at: UnixMillis| now.since(at).max(at.since(now)) < ARBITER_REPLY_TTL + sharing.round_trip;
        !sharing.is_shared() || self.arbiter_replied_at.is_some_and(is_recent)
    }

    /// Returns the tokens that this node has spent, excluding tokens that are only held provisionally.
    pub(crate) fn spent(&self) -> i64 {
        self.used_capacity
            .wrapping_sub(self.token_holds.pending.cast_signed())
    }

    /// Returns the slots in use, or the tokens that the arbiter's level does not include.
    pub(crate) fn uncharged_usage(&self) -> u64 {
        let charged = if self.shape.is_bucket() {
            self.charged_tokens
        } else {
            0
        };
        u64::try_from(self.used_capacity.wrapping_sub(charged)).unwrap_or(0)
    }

    /// Takes `cost` if no other request waits and no answer of the arbiter is needed.
    pub(crate) fn try_take(&mut self, cost: u64, sharing: PoolSharing, now: UnixMillis) -> bool {
        self.serve_waiters(sharing, now);
        if sharing.is_shared() && !self.balance.has_headroom(self.shape, sharing.node_count) {
            // Like the implicit lease, an explicit one ends here, because only the arbiter knows the exact level.
            self.cap_unused_lease(0);
        }
        self.waiters.len() == 0 && self.take_if_fits(cost, sharing, now)
    }

    /// Takes `cost` without a lease if it fits according to the arbiter's last reply, and reports it afterward.
    pub(crate) fn take_without_lease(&mut self, cost: u64, sharing: PoolSharing, now: UnixMillis) -> bool {
        let fits = sharing.is_shared() && cost <= self.available_capacity(sharing);
        if fits {
            self.record_usage(cost, now);
        }
        if sharing.is_shared() {
            self.open_held_lease(sharing).consume(if fits { cost } else { 0 });
            self.schedule_report(if fits {
                ReportUrgency::Now
            } else {
                ReportUrgency::NextTick
            });
        }
        fits
    }

    /// Adds a waiting request. Returns false if it is certain to be denied, or there is no space for it.
    pub(crate) fn enqueue(
        &mut self,
        (ticket, cost): (u64, u64),
        queue: Option<QueueLimit>,
        sharing: PoolSharing,
        now: UnixMillis,
    ) -> bool {
        let wait_max = queue.map_or(Duration::ZERO, |queue| queue.wait_max) + sharing.round_trip;
        // The arbiter may deny the requests ahead, and still have tokens for a cheaper one.
        let may_pass = self.waiters.has_other_cost(cost) && self.waiters.rule_queue_len() == 0;
        let wait = || {
            let balance = if self.has_holds && sharing.is_shared() {
                self.balance.without_holds()
            } else {
                self.balance
            };
            let cost_ahead = if may_pass { 0 } else { self.waiters.total_cost() };
            let returnable = self.returnable_tokens * u64::from(sharing.is_shared());
            balance.wait_time(self.shape, (cost + cost_ahead).saturating_sub(returnable))
        };
        let cannot_fit = cost > self.shape.capacity
            || self.shape.is_bucket() && self.is_level_fresh(sharing, now) && wait() > wait_max;
        let has_room = match queue {
            // Requests that fit in the pool wait only for the arbiter's reply.
            Some(queue) => {
                let is_covered = sharing.is_shared()
                    && self.waiters.total_cost() + cost <= self.available_capacity(sharing);
                is_covered || (self.waiters.rule_queue_len() as u64) < queue.requests_max
            }
            None => sharing.is_shared(),
        };
        if cannot_fit || !has_room || self.waiters.len() >= WAITERS_PER_POOL_MAX {
            return false;
        }
        self.waiters.push(Waiter {
            ticket,
            cost,
            is_in_rule_queue: queue.is_some(),
            deadline: now.plus(wait_max),
            waker: None,
        });
        self.report_demand(sharing);
        true
    }

    pub(crate) fn poll(
        &mut self,
        ticket: u64,
        waker: &Waker,
        sharing: PoolSharing,
        now: UnixMillis,
    ) -> RequestState {
        self.serve_waiters(sharing, now);
        if !sharing.is_shared() {
            // The peers have gone while requests waited for the arbiter.
            self.waiters.deny_unaffordable_before(u64::MAX, 0);
        }
        if self.waiters.take_denial(ticket) {
            return RequestState::Denied;
        }
        if !self.waiters.set_waker(ticket, waker) {
            return RequestState::Granted;
        }
        // Without an arbiter the first request waits for the refill, and then wakes the next.
        let first = self.waiters.first().filter(|first| first.ticket == ticket);
        let first = first.filter(|_| self.shape.is_bucket() && !sharing.is_shared());
        RequestState::Waiting(first.map(|first| self.balance.wait_time(self.shape, first.cost)))
    }

    /// Removes a request from the rule's queue after its wait time is over.
    pub(crate) fn leave_queue(&mut self, ticket: u64, sharing: PoolSharing) {
        self.waiters.leave_rule_queue(ticket);
        self.report_demand(sharing);
    }

    /// Ends the wait of a request. Returns whether it has been granted meanwhile.
    pub(crate) fn cancel_waiter(&mut self, ticket: u64, sharing: PoolSharing) -> bool {
        let was_waiting = self.waiters.remove(ticket).is_some();
        if was_waiting {
            self.waiters.wake_first();
            self.report_demand(sharing);
        }
        !was_waiting && !self.waiters.take_denial(ticket)
    }

    /// Releases slots, or returns tokens.
    pub(crate) fn return_capacity(&mut self, amount: u64, sharing: PoolSharing) {
        if self.shape.is_bucket() {
            return self.settle_hold(amount, 0, sharing);
        }
        self.used_capacity -= amount.cast_signed();
        let is_idle = self.used_capacity == 0;
        if let Some(account) = &mut self.held_lease {
            if !account.try_keep_released_slots(amount) {
                self.schedule_report(ReportUrgency::Now);
            } else if is_idle {
                self.schedule_report(ReportUrgency::NextTick);
            }
        }
        self.serve_waiters(sharing, self.last_spent_at);
    }

    /// Replaces a hold of `held` tokens by the final `cost`.
    pub(crate) fn settle_hold(&mut self, held: u64, cost: u64, sharing: PoolSharing) {
        // A full table can have dropped the pool that had the hold.
        let held = held.min(self.token_holds.pending);
        self.token_holds.pending -= held;
        self.balance.commit_held_tokens(self.shape, held.min(cost));
        if cost > held {
            self.charge((cost - held).cast_signed(), sharing);
        } else if cost < held {
            self.used_capacity = self.used_capacity.wrapping_sub((held - cost).cast_signed());
            self.token_holds.refunded = self.token_holds.refunded.saturating_add(held - cost);
            self.balance.cap_held_tokens(self.shape, self.token_holds.pending);
            self.waiters.wake_first();
            self.report_demand(sharing);
        } else if sharing.is_shared() {
            // Unreported costs are lost if this node stalls or crashes.
            self.open_held_lease(sharing);
            let is_urgent = self.uncharged_usage() > self.shape.unreported_tokens_max()
                || self.balance.is_near_limit(self.shape, sharing.node_count);
            self.report_costs(is_urgent);
        }
    }

    /// Takes `tokens` from the bucket regardless of its level. A negative value refunds spent tokens.
    pub(crate) fn charge(&mut self, tokens: i64, sharing: PoolSharing) {
        self.used_capacity = self.used_capacity.wrapping_add(tokens);
        self.balance.charge(self.shape, tokens);
        self.waiters.wake_first();
        self.report_demand(sharing);
        if let Some(account) = &mut self.held_lease {
            account.consume(u64::try_from(tokens).unwrap_or(0));
        }
    }

    /// Returns the free slots or the tokens, as far as this node knows.
    pub(crate) fn available_capacity(&self, sharing: PoolSharing) -> u64 {
        if self.shape.is_bucket() {
            return self.balance.available_tokens(self.shape);
        }
        let others = if sharing.is_shared() {
            self.used_by_others
        } else {
            0
        };
        let used = self.slots_used().saturating_add(others);
        self.shape.capacity.saturating_sub(used)
    }

    /// Returns the time until the bucket has `cost` tokens after serving the waiting requests.
    pub(crate) fn retry_after(&self, cost: u64) -> Duration {
        self.balance
            .wait_time(self.shape, self.waiters.total_cost() + cost)
    }

    pub(crate) fn shape(&self) -> PoolShape {
        self.shape
    }

    /// Returns the slots in use on this node.
    pub(crate) fn slots_used(&self) -> u64 {
        if self.shape.is_bucket() {
            0
        } else {
            self.used_capacity.cast_unsigned()
        }
    }

    /// Returns the queued requests plus the used slots or missing tokens, without the tokens that peers took since this node
    /// last read the level.
    pub(crate) fn estimated_usage(&self, now: UnixMillis) -> u64 {
        let used = if self.shape.is_bucket() {
            let mut balance = self.balance;
            balance.refill(self.shape, 0, now);
            self.shape
                .capacity
                .saturating_sub(balance.available_tokens(self.shape))
        } else {
            self.slots_used()
        };
        used.saturating_add(self.queue_len() as u64)
    }

    /// Returns the slots in use on this node, or the tokens that it has spent.
    #[cfg(test)]
    pub(crate) fn used_capacity(&self) -> i64 {
        self.used_capacity
    }

    #[cfg(test)]
    pub(crate) fn held_tokens(&self) -> u64 {
        self.token_holds.pending
    }

    pub(crate) fn queue_len(&self) -> usize {
        self.waiters.rule_queue_len()
    }

    /// Returns whether the pool is equivalent to a new one: it has no held lease and no held tokens, and its bucket is full.
    pub(crate) fn is_idle(&self, now: UnixMillis) -> bool {
        self.held_lease.is_none() && self.token_holds.pending == 0 && self.full_at() <= now
    }

    /// Grants the waiting requests that fit, in order.
    fn serve_waiters(&mut self, sharing: PoolSharing, now: UnixMillis) {
        let mut has_served = false;
        while let Some(&Waiter { ticket, cost, .. }) = self.waiters.first()
            && self.take_if_fits(cost, sharing, now)
        {
            self.waiters.remove(ticket);
            has_served = true;
        }
        if has_served && !sharing.is_shared() {
            self.waiters.wake_first();
        }
    }

    fn take_if_fits(&mut self, cost: u64, sharing: PoolSharing, now: UnixMillis) -> bool {
        let fits = if !sharing.is_shared() {
            cost <= self.available_capacity(sharing)
        } else if self.held_lease.is_none()
            && !self.shape.is_bucket()
            && self.slots_used() + cost <= self.implicit_lease(sharing)
        {
            true
        } else {
            let small_lease_max = SMALL_LEASE_MAX * u64::from(self.shape.is_bucket());
            let (implicit, account) = (self.implicit_lease(sharing), self.open_held_lease(sharing));
            let fits = account.unused_lease() >= cost;
            if fits {
                account.consume(cost);
                let is_low = 2 * account.unused_lease() <= implicit;
                if is_low && implicit > small_lease_max && account.may_keep_unused() {
                    self.schedule_report(ReportUrgency::Now);
                } else if self.shape.is_bucket() {
                    self.schedule_report(ReportUrgency::NextTick);
                }
            }
            fits
        };
        if fits {
            self.record_usage(cost, now);
        }
        fits
    }

    /// Takes slots, or holds tokens.
    fn record_usage(&mut self, cost: u64, now: UnixMillis) {
        (self.used_capacity, self.last_spent_at) = (self.used_capacity.wrapping_add(cost.cast_signed()), now);
        if self.shape.is_bucket() {
            self.balance.hold_tokens(self.shape, cost);
            self.token_holds.pending = self.token_holds.pending.saturating_add(cost);
        }
    }

    /// Returns the slots or tokens that this node may use without an explicit lease.
    fn implicit_lease(&self, sharing: PoolSharing) -> u64 {
        if sharing.has_implicit_leases && self.balance.has_headroom(self.shape, sharing.node_count) {
            size::implicit_lease(self.shape.capacity, sharing.node_count)
        } else {
            0
        }
    }

    /// Returns the held lease. If there is none, opens one that starts with the unused part of the implicit lease.
    fn open_held_lease(&mut self, sharing: PoolSharing) -> &mut HeldPoolLease {
        if self.held_lease.is_none() {
            self.schedule_report(ReportUrgency::NextTick);
        }
        let unused = self.implicit_lease(sharing).saturating_sub(self.slots_used());
        self.held_lease.get_or_insert_with(|| HeldPoolLease::new(unused))
    }

    fn report_demand(&mut self, sharing: PoolSharing) {
        if sharing.is_shared() {
            self.open_held_lease(sharing);
            self.schedule_report(ReportUrgency::Now);
        }
    }

    fn report_costs(&mut self, is_urgent: bool) {
        self.schedule_report(if is_urgent {
            ReportUrgency::Now
        } else {
            ReportUrgency::NextTick
        });
    }

    fn schedule_report(&mut self, urgency: ReportUrgency) {
        self.report_urgency = self.report_urgency.max(urgency);
    }
}
