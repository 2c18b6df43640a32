//! The requests that wait for one pool on this node, in the order of arrival.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::task::Waker;

use weir_rules::UnixMillis;

/// The wait queue of one pool. A request that is neither waiting nor denied has been served.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Waiters {
    waiting: VecDeque<Waiter>,
    denied_tickets: BTreeSet<u64>,
    total_cost: u64,
    rule_queue_len: usize,
    has_mixed_costs: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Waiter {
    /// The ID of the request, which increases in the order of arrival.
    pub(crate) ticket: u64,
    pub(crate) cost: u64,
    /// Whether the request waits in the rule's queue, and so is not denied when the pool is exhausted.
    pub(crate) is_in_rule_queue: bool,
    /// The time at which its wait in the rule's queue ends.
    pub(crate) deadline: UnixMillis,
    pub(crate) waker: Option<Waker>,
}

impl Waiter {
    fn wake(&self) {
        self.waker.iter().for_each(Waker::wake_by_ref);
    }
}

/// The model check compares the states of pools. A ticket determines the other fields.
impl PartialEq for Waiter {
    fn eq(&self, other: &Self) -> bool {
        (self.ticket, self.is_in_rule_queue) == (other.ticket, other.is_in_rule_queue)
    }
}

impl Eq for Waiter {}

impl Hash for Waiter {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.ticket, self.is_in_rule_queue).hash(state);
    }
}

impl Waiters {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn first(&self) -> Option<&Waiter> {
        self.waiting.front()
    }

    /// Returns the cost of all waiting requests.
    pub(crate) fn total_cost(&self) -> u64 {
        self.total_cost
    }

    /// Returns the smallest grant that serves a request. Only the rule's queue is served strictly in order.
    pub(crate) fn next_cost(&self) -> u64 {
        let mut costs = self.waiting.iter().map(|waiter| waiter.cost);
        let cost = if self.has_mixed_costs && self.rule_queue_len == 0 {
            costs.min()
        } else {
            costs.next()
        };
        cost.unwrap_or(0)
    }

    pub(crate) fn rule_queue_len(&self) -> usize {
        self.rule_queue_len
    }

    pub(crate) fn has_mixed_costs(&self) -> bool {
        self.has_mixed_costs
    }

    /// Returns whether some waiting request may have a cost other than `cost`.
    pub(crate) fn has_other_cost(&self, cost: u64) -> bool {
        let last = self.waiting.back();
        last.is_some_and(|last| self.has_mixed_costs || last.cost != cost)
    }

    pub(crate) fn push(&mut self, waiter: Waiter) {
        self.has_mixed_costs = self.has_other_cost(waiter.cost);
        self.total_cost += waiter.cost;
        self.rule_queue_len += usize::from(waiter.is_in_rule_queue);
        self.waiting.push_back(waiter);
    }

    /// Stores the waker of a request. Returns false if it no longer waits.
    pub(crate) fn set_waker(&mut self, ticket: u64, waker: &Waker) -> bool {
        let at = self.position(ticket);
        at.inspect(|at| self.waiting[*at].waker = Some(waker.clone()))
            .is_some()
    }

    /// Takes a request out of the rule's queue, so that the arbiter's next reply decides it.
    pub(crate) fn leave_rule_queue(&mut self, ticket: u64) {
        if let Some(at) = self.position(ticket) {
            self.rule_queue_len -= usize::from(std::mem::take(&mut self.waiting[at].is_in_rule_queue));
        }
    }

    /// Removes and wakes a request that was served or cancelled.
    pub(crate) fn remove(&mut self, ticket: u64) -> Option<Waiter> {
        let waiter = self.waiting.remove(self.position(ticket)?)?;
        self.total_cost -= waiter.cost;
        self.rule_queue_len -= usize::from(waiter.is_in_rule_queue);
        waiter.wake();
        Some(waiter)
    }

    /// Removes and wakes waiting requests outside the rule's queue, up to a total cost of `amount`. Returns their total cost.
    pub(crate) fn remove_fitting(&mut self, amount: u64) -> u64 {
        let mut cost = 0;
        if self.has_mixed_costs && amount > 0 && self.rule_queue_len < self.waiting.len() {
            self.waiting.retain(|waiter| {
                let fits = !waiter.is_in_rule_queue && waiter.cost <= amount - cost;
                if fits {
                    cost += waiter.cost;
                    waiter.wake();
                }
                !fits
            });
        }
        self.total_cost -= cost;
        cost
    }

    pub(crate) fn wake_first(&self) {
        self.first().into_iter().for_each(Waiter::wake);
    }

    /// Denies the requests before `ticket` that are not queued and cost more than `available`. Returns whether there were any.
    pub(crate) fn deny_unaffordable_before(&mut self, ticket: u64, available: u64) -> bool {
        self.rule_queue_len < self.len()
            && self.first().is_some_and(|first| first.ticket < ticket)
            && self.deny_where(|waiter| {
                waiter.ticket < ticket && !waiter.is_in_rule_queue && waiter.cost > available
            })
    }

    /// Denies the requests that cost more than `capacity`, queued or not.
    pub(crate) fn deny_above_capacity(&mut self, capacity: u64) {
        self.deny_where(|waiter| waiter.cost > capacity);
    }

    /// Denies the queued requests for which `is_late` returns true. `is_late` receives a request and the total cost of the
    /// remaining requests ahead of it. Does nothing unless the first or the last request is late. Returns whether any request
    /// was denied.
    pub(crate) fn deny_late(&mut self, is_late: impl Fn(&Waiter, u64) -> bool) -> bool {
        let is_late = |waiter: &Waiter, ahead| waiter.is_in_rule_queue && is_late(waiter, ahead);
        let (mut ahead, last) = (0, self.waiting.back());
        let has_late = self.first().is_some_and(|first| is_late(first, 0))
            || last.is_some_and(|last| is_late(last, self.total_cost - last.cost));
        has_late
            && self.deny_where(|waiter| {
                let is_denied = is_late(waiter, ahead);
                ahead += waiter.cost * u64::from(!is_denied);
                is_denied
            })
    }

    /// Denies and wakes the requests that match `is_denied`. Returns whether there were any.
    fn deny_where(&mut self, mut is_denied: impl FnMut(&Waiter) -> bool) -> bool {
        let before = self.len();
        self.waiting.retain(|waiter| {
            let is_denied = is_denied(waiter);
            if is_denied {
                self.total_cost -= waiter.cost;
                self.rule_queue_len -= usize::from(waiter.is_in_rule_queue);
                self.denied_tickets.insert(waiter.ticket);
                waiter.wake();
            }
            !is_denied
        });
        self.len() < before
    }

    /// Returns whether a request was denied, and clears the record of the denial.
    pub(crate) fn take_denial(&mut self, ticket: u64) -> bool {
        self.denied_tickets.remove(&ticket)
    }

    fn position(&self, ticket: u64) -> Option<usize> {
        let found = self.waiting.binary_search_by_key(&ticket, |waiter| waiter.ticket);
        found.ok()
    }
}
