//! The queues of requests that wait for tokens or leases, in order of arrival.
//!
//! The queues own no tokens: a woken request decides again, and may be too late. Tokens that arrive while requests wait are
//! offered to one request after another, until one finds too few. The queues are bounded.
//!
//! To lose no wake-up, a request enters the queue, decides once more, and only then waits. Tokens that arrive after that
//! decision find it queued.

mod leases;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};
use std::ops::Deref;
use std::pin::Pin;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use crossbeam_queue::SegQueue;
use smallvec::SmallVec;

use crate::table::tokens::TokenShortfall;
use crate::table::{RowRef, RowWatcher};

pub(crate) use self::leases::{LeaseDemand, Reserve};

/// The maximum number of requests that wait for tokens of one row. It keeps one hot key from filling all queues. Requests
/// beyond this number would probably time out anyway.
const ROW_WAITERS_MAX: usize = 256;
/// The most requests that wait for tokens in total: about the number that a node has in flight, at roughly 200 bytes each.
const TOKEN_WAITERS_MAX: usize = 4096;
/// The maximum number of requests that wait for leases, both per row and in total. It is large enough for a burst from all
/// connections of a node, because a lease takes a few round trips and a request that cannot queue may exceed a limit.
const LEASE_WAITERS_MAX: usize = 1 << 16;
/// The number of shards: enough that few threads contend for one, and that each has at most a cache line of rows.
const SHARD_COUNT: usize = 64;

/// The per-row queues in which requests wait for tokens or leases from peers.
#[derive(Debug)]
pub struct WaitQueues {
    shards: Box<[Mutex<Shard>]>,
    waiter_count: AtomicUsize,
    /// The number of requests that wait for leases.
    lease_waiter_count: AtomicUsize,
    next_sequence: AtomicU64,
    rejected_requests: AtomicU64,
    /// The rows whose demand for a lease has changed. A row is listed once until it is taken.
    rows_with_changed_demand: SegQueue<RowRef>,
}

/// The resource that a request waits for, which determines the queue limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WaitKind {
    /// Tokens that peers may grant.
    Tokens,
    /// A lease.
    Lease(Reserve),
    /// A lease, for a request that must pass other limits first.
    TentativeLease,
}

impl WaitKind {
    fn row_waiters_max(self) -> usize {
        match self {
            Self::Tokens => ROW_WAITERS_MAX,
            Self::Lease(_) | Self::TentativeLease => LEASE_WAITERS_MAX,
        }
    }
}

/// The queue of each row.
type Shard = HashMap<RowRef, RowQueue>;

/// The requests that wait for one row.
#[derive(Debug, Default)]
struct RowQueue {
    /// The requests in order of arrival.
    waiters: VecDeque<Waiter>,
    /// The total hits of the requests with [`Waiter::awaits_single_row`] set.
    single_row_waiter_hits: u64,
    /// The largest cost of any request that has entered this queue.
    largest_cost: u64,
    /// Whether the row is in [`WaitQueues::rows_with_changed_demand`].
    is_demand_change_queued: bool,
}

#[derive(Clone, Debug)]
struct Waiter {
    sequence: u64,
    hits: u64,
    /// Whether the request waits for no other row, so that it spends its hits as soon as it can.
    awaits_single_row: bool,
    reserve: Reserve,
    signal: Arc<WakeSignal>,
}

/// The shared state through which a waiting request is woken.
#[derive(Debug, Default)]
struct WakeSignal {
    state: Mutex<SignalState>,
    /// Whether the request is being decided, so that its hits may already be in the count.
    is_being_decided: AtomicBool,
}

#[derive(Debug, Default)]
struct SignalState {
    reason: Option<WakeReason>,
    /// The row whose limit has no room for the request.
    denied_by: Option<RowRef>,
    waker: Option<Waker>,
}

type Wakers = SmallVec<[Waker; 8]>;

/// Why a waiting request was woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeReason {
    /// Tokens have arrived: decide again, and keep waiting if other requests took them first.
    Retry,
    /// No replica has tokens left: deny the request.
    Exhausted,
}

/// Statistics of the wait queues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitingStats {
    /// The requests that currently wait for tokens.
    pub waiting: usize,
    /// The requests that found the queues full since startup.
    pub turned_away: u64,
}

/// A request's position in the queues. Await it again after each [`WakeReason::Retry`]. Dropping it leaves the queues.
#[derive(Debug)]
#[must_use = "dropping it leaves the room"]
pub struct WaitHandle<'r> {
    queues: QueuesRef<'r>,
    kind: WaitKind,
    rows: SmallVec<[RowRef; 2]>,
    sequence: u64,
    /// The request's largest cost in any of its rows.
    hits: u64,
    signal: Arc<WakeSignal>,
    /// Whether the request was woken to decide again, and the result is not known yet.
    is_retrying: bool,
}

/// A borrowed or shared reference to the queues.
#[derive(Debug)]
enum QueuesRef<'r> {
    Borrowed(&'r WaitQueues),
    Shared(Arc<WaitQueues>),
}

impl Deref for QueuesRef<'_> {
    type Target = WaitQueues;

    fn deref(&self) -> &WaitQueues {
        match self {
            Self::Borrowed(queues) => queues,
            Self::Shared(queues) => queues,
        }
    }
}

impl Default for WaitQueues {
    fn default() -> Self {
        Self {
            shards: (0..SHARD_COUNT).map(|_| Mutex::default()).collect(),
            waiter_count: AtomicUsize::new(0),
            lease_waiter_count: AtomicUsize::new(0),
            next_sequence: AtomicU64::new(0),
            rejected_requests: AtomicU64::new(0),
            rows_with_changed_demand: SegQueue::new(),
        }
    }
}

/// The interface that the counter table uses.
impl RowWatcher for WaitQueues {
    /// Returns whether a request waits for a lease of `row`.
    fn is_watched(&self, row: RowRef) -> bool {
        self.lease_waiter_count.load(Relaxed) > 0 && waiters(&self.shard(row), row).next().is_some()
    }

    fn allowance_raised(&self, row: RowRef, gained: u64) {
        self.rights_came(row, gained);
    }
}

impl WaitQueues {
    /// Queues a request that lacks tokens in these rows. It is woken only by tokens that arrive from now on, so it must decide
    /// once more before it waits. Returns `None` if too many requests wait.
    pub fn enter(&self, shortfall: &[TokenShortfall]) -> Option<WaitHandle<'_>> {
        self.enqueue(shortfall, QueuesRef::Borrowed(self), WaitKind::Tokens)
    }

    /// Queues a request that lacks only leases. The queue limits are higher for these.
    pub fn enter_briefly(&self, shortfall: &[TokenShortfall]) -> Option<WaitHandle<'_>> {
        self.enqueue(
            shortfall,
            QueuesRef::Borrowed(self),
            WaitKind::Lease(Reserve::Ineligible),
        )
    }

    /// Like [`WaitQueues::enter`], but returns a handle that does not borrow the queues.
    pub fn enter_shared(self: &Arc<Self>, shortfall: &[TokenShortfall]) -> Option<WaitHandle<'static>> {
        self.enqueue(shortfall, QueuesRef::Shared(Arc::clone(self)), WaitKind::Tokens)
    }

    /// Like [`WaitQueues::enter_briefly`], but returns a handle that does not borrow the queues.
    pub fn enter_shared_briefly(
        self: &Arc<Self>,
        shortfall: &[TokenShortfall],
    ) -> Option<WaitHandle<'static>> {
        self.enqueue_for_lease(shortfall, Reserve::Ineligible)
    }

    fn enqueue<'r>(
        &self,
        shortfall: &[TokenShortfall],
        queues: QueuesRef<'r>,
        kind: WaitKind,
    ) -> Option<WaitHandle<'r>> {
        let (count, max) = self.waiter_count(kind);
        let one_more = |count| (count < max).then_some(count + 1);
        if count.try_update(Relaxed, Relaxed, one_more).is_err() {
            self.rejected_requests.fetch_add(1, Relaxed);
            return None;
        }
        let mut handle = WaitHandle {
            queues,
            kind,
            rows: SmallVec::new(),
            sequence: self.next_sequence.fetch_add(1, Relaxed),
            hits: 0,
            signal: Arc::default(),
            is_retrying: false,
        };
        let is_alone = shortfall.len() == 1 && kind != WaitKind::TentativeLease;
        let mut rows = shortfall.iter();
        if rows.all(|shortfall| handle.push_to_row(*shortfall, is_alone, kind.row_waiters_max())) {
            return Some(handle);
        }
        self.rejected_requests.fetch_add(1, Relaxed);
        // Dropping the handle leaves the rows that it has entered.
        None
    }

    /// Returns the counter of the waiting requests of this `kind`, and its maximum.
    fn waiter_count(&self, kind: WaitKind) -> (&AtomicUsize, usize) {
        match kind {
            WaitKind::Tokens => (&self.waiter_count, TOKEN_WAITERS_MAX),
            WaitKind::Lease(_) | WaitKind::TentativeLease => (&self.lease_waiter_count, LEASE_WAITERS_MAX),
        }
    }

    /// Returns the totals for metrics.
    #[must_use]
    pub fn stats(&self) -> WaitingStats {
        WaitingStats {
            waiting: self.waiter_count.load(Relaxed),
            turned_away: self.rejected_requests.load(Relaxed),
        }
    }
}

/// The interface that replication uses.
impl WaitQueues {
    /// Returns the cost of the largest request that waits for `row`; 0 if none does.
    #[must_use]
    pub fn largest(&self, row: RowRef) -> u64 {
        let shard = self.shard(row);
        let hits = waiters(&shard, row).map(|waiter| waiter.hits);
        hits.max().unwrap_or(0)
    }

    /// Wakes as many requests for `row` as the `gained` hits can serve, and at least one, in order of arrival.
    pub fn rights_came(&self, row: RowRef, gained: u64) {
        let mut wakers = Wakers::new();
        let mut left = gained.max(1);
        for waiter in waiters(&self.shard(row), row).filter(|waiter| !waiter.is_in_reserve()) {
            if left == 0 {
                break;
            }
            if waiter.signal.signal_retry(&mut wakers) {
                left = left.saturating_sub(waiter.hits);
            }
        }
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Denies all requests that wait for `row`, because no replica has tokens left.
    pub fn exhausted(&self, row: RowRef) {
        let Some(queue) = self.shard(row).remove(&row) else {
            return;
        };
        queue.waiters.iter().for_each(|waiter| waiter.deny(None));
    }

    fn shard(&self, row: RowRef) -> MutexGuard<'_, Shard> {
        let shard = &self.shards[row.slot as usize % SHARD_COUNT];
        // Nothing in here panics while a shard is half changed.
        shard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the first request for `row` that has a sequence number of at least `from` and satisfies `is_eligible`. If that
    /// request is already awake, it wakes the next request itself after its decision, so that it is not overtaken.
    fn wake_next(&self, row: RowRef, from: u64, is_eligible: impl Fn(&Waiter) -> bool) {
        let mut wakers = Wakers::new();
        let shard = self.shard(row);
        // Concurrent threads can enqueue slightly out of sequence order, so start the search a little earlier.
        let earlier = shard.get(&row).map_or(0, |queue| {
            let earlier = queue.waiters.partition_point(|waiter| waiter.sequence < from);
            earlier.saturating_sub(ROW_WAITERS_MAX)
        });
        let queue = shard.get(&row).into_iter();
        let mut later = queue.flat_map(|queue| queue.waiters.range(earlier..));
        if let Some(first) = later.find(|waiter| waiter.sequence >= from && is_eligible(waiter)) {
            first.signal.signal_retry(&mut wakers);
        }
        drop(shard);
        wakers.into_iter().for_each(Waker::wake);
    }
}

/// Returns the requests that wait for `row`, in order of arrival.
fn waiters(shard: &Shard, row: RowRef) -> impl Iterator<Item = &Waiter> {
    shard.get(&row).into_iter().flat_map(|queue| &queue.waiters)
}

impl Waiter {
    fn hits_if_single_row(&self) -> u64 {
        if self.awaits_single_row { self.hits } else { 0 }
    }

    fn is_in_reserve(&self) -> bool {
        self.reserve == Reserve::Waiting
    }

    fn is_being_decided(&self) -> bool {
        self.signal.is_being_decided.load(SeqCst)
    }

    /// Wakes the request with a denial.
    fn deny(&self, by: Option<RowRef>) {
        let mut signal = self.signal.lock();
        signal.denied_by = by;
        signal.reason = Some(WakeReason::Exhausted);
        let waker = signal.waker.take();
        drop(signal);
        waker.into_iter().for_each(Waker::wake);
    }
}

impl WakeSignal {
    fn lock(&self) -> MutexGuard<'_, SignalState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Signals the request to decide again. Returns false if an earlier signal is still pending.
    fn signal_retry(&self, wakers: &mut Wakers) -> bool {
        let mut signal = self.lock();
        let is_new = signal.reason.is_none();
        if is_new {
            signal.reason = Some(WakeReason::Retry);
            wakers.extend(signal.waker.take());
        }
        is_new
    }
}

impl WaitHandle<'_> {
    /// Returns whether the request waits for exactly these rows.
    #[must_use]
    pub fn is_for(&self, shortfall: &[TokenShortfall]) -> bool {
        let rows = shortfall.iter().map(|shortfall| &shortfall.row);
        self.rows.iter().eq(rows)
    }

    /// Returns whether the request was woken to decide again, and has not resumed its wait.
    pub(crate) fn is_retrying(&self) -> bool {
        self.is_retrying
    }

    /// Returns whether the request is the first in the queue of any of its rows. Later requests need not ask for the same
    /// tokens.
    #[must_use]
    pub fn is_first(&self) -> bool {
        let leads = |row: &RowRef| {
            let shard = self.queues.shard(*row);
            let first = waiters(&shard, *row).next();
            first.is_none_or(|first| first.sequence == self.sequence)
        };
        self.rows.iter().any(leads)
    }

    /// Moves the request to the queues of the rows in `shortfall`, which a new decision found to lack tokens or leases. This
    /// succeeds even if the queues are full. As after [`WaitQueues::enter`], the request must decide once more before it waits.
    pub fn turn_to(&mut self, shortfall: &[TokenShortfall]) {
        self.leave_rows();
        self.sequence = self.queues.next_sequence.fetch_add(1, Relaxed);
        self.hits = 0;
        self.signal = Arc::default();
        self.is_retrying = false;
        let is_alone = shortfall.len() == 1;
        for shortfall in shortfall {
            self.push_to_row(*shortfall, is_alone, LEASE_WAITERS_MAX);
        }
    }

    /// Appends the request to the queue of one row, unless `max` requests wait there. `is_alone` means that it waits for no
    /// other row.
    fn push_to_row(&mut self, shortfall: TokenShortfall, is_alone: bool, max: usize) -> bool {
        let mut shard = self.queues.shard(shortfall.row);
        let queue = shard.entry(shortfall.row).or_default();
        let has_room = queue.waiters.len() < max;
        if has_room {
            queue.single_row_waiter_hits += if is_alone { shortfall.hits } else { 0 };
            queue.largest_cost = queue.largest_cost.max(shortfall.hits);
            queue.waiters.push_back(Waiter {
                sequence: self.sequence,
                hits: shortfall.hits,
                awaits_single_row: is_alone,
                reserve: match self.kind {
                    WaitKind::Lease(reserve) if is_alone => reserve,
                    _ => Reserve::Ineligible,
                },
                signal: Arc::clone(&self.signal),
            });
            drop(shard);
            self.rows.push(shortfall.row);
            self.hits = self.hits.max(shortfall.hits);
        }
        has_room
    }

    fn leave_rows(&mut self) {
        let rows = std::mem::take(&mut self.rows);
        for row in &rows {
            let mut shard = self.queues.shard(*row);
            if let Some(queue) = shard.get_mut(row) {
                // A request that leaves is usually the first.
                let mut waiters = queue.waiters.iter();
                if let Some(at) = waiters.position(|waiter| waiter.sequence == self.sequence)
                    && let Some(left) = queue.waiters.remove(at)
                {
                    queue.single_row_waiter_hits -= left.hits_if_single_row();
                }
                if queue.waiters.is_empty() {
                    shard.remove(row);
                }
            }
        }
        // If this request was woken, wake the next one, which can use any tokens left over. If none are left, this costs one
        // wasted decision for each served request.
        let reason = self.signal.lock().reason;
        if self.is_retrying || reason == Some(WakeReason::Retry) {
            for row in &rows {
                self.queues.wake_next(*row, 0, |_| true);
            }
        }
    }

    /// Resumes the wait after a decision found too few tokens. Also wakes a later request that the available tokens may
    /// satisfy: one that needs fewer tokens, or does not need the row that blocks this request.
    fn resume_waiting(&mut self) {
        self.is_retrying = false;
        let waits_for_several = self.rows.len() > 1;
        if !waits_for_several && self.hits <= 1 {
            return;
        }
        for row in &self.rows {
            self.queues.wake_next(*row, self.sequence + 1, |waiter| {
                !waiter.is_in_reserve() && (waits_for_several || waiter.hits < self.hits)
            });
        }
    }
}

impl Future for WaitHandle<'_> {
    type Output = WakeReason;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<WakeReason> {
        if self.is_retrying {
            self.resume_waiting();
        }
        let mut signal = self.signal.lock();
        let Some(reason) = signal.reason else {
            signal.waker = Some(context.waker().clone());
            return Poll::Pending;
        };
        if reason == WakeReason::Retry {
            signal.reason = None;
            drop(signal);
            self.is_retrying = true;
        }
        Poll::Ready(reason)
    }
}

impl Drop for WaitHandle<'_> {
    fn drop(&mut self) {
        self.leave_rows();
        self.queues.waiter_count(self.kind).0.fetch_sub(1, Relaxed);
    }
}
