//! Limits concurrent retries to a share of the requests in flight, so that retries do not multiply the load of a failing
//! upstream (Google, "Site Reliability Engineering", ch. 22; Envoy's retry budgets). Does no I/O.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

/// The limit on concurrent retries to one upstream, across all workers.
#[derive(Debug, Default)]
pub(crate) struct RetryBudget {
    active_retries: AtomicU32,
}

impl RetryBudget {
    /// Returns a permit for one more retry. Concurrent retries may number `permille` thousandths of the requests `in_flight`,
    /// and at least `min`.
    pub(crate) fn try_acquire(&self, in_flight: u64, permille: u32, min: u32) -> Option<RetryPermit<'_>> {
        let share = in_flight.saturating_mul(u64::from(permille)) / 1000;
        let max = share.max(u64::from(min));
        let increment = |now: u32| (u64::from(now) < max).then_some(now + 1);
        let acquired = self.active_retries.try_update(Relaxed, Relaxed, increment);
        acquired.ok().map(|_| RetryPermit(self))
    }
}

/// A permit for one retry, which is released when dropped.
#[derive(Debug)]
pub(crate) struct RetryPermit<'b>(&'b RetryBudget);

impl Drop for RetryPermit<'_> {
    fn drop(&mut self) {
        self.0.active_retries.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_are_bounded_by_the_share_and_the_minimum_and_come_free_again() {
        let budget = RetryBudget::default();
        let acquire = |in_flight| budget.try_acquire(in_flight, 200, 2);
        let few: Vec<_> = (0..5).filter_map(|_| acquire(4)).collect();
        assert_eq!(few.len(), 2);
        let more: Vec<_> = (0..50).filter_map(|_| acquire(100)).collect();
        assert_eq!(more.len(), 18);
        assert!(acquire(100).is_none() && acquire(105).is_some());
        drop((few, more));
        assert!(acquire(0).is_some());
        assert!(budget.try_acquire(1_000_000, 0, 0).is_none());
    }
}
