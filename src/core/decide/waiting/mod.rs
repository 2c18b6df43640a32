//! Requests that wait for rights: who they are, in the order they came, and how they are woken.
//!
//! Owns no rights: whoever is woken decides again, and may be too late. Promises that rights which came while
//! somebody waited are tried by somebody until one finds too few of them, and that the room is bounded.
//!
//! The order that loses nothing is: enter the room, decide once more, and only then wait. Rights that come
//! after the decision find the request in the room.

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

use crate::table::tokens::Shortfall;
use crate::table::{RowRef, RowWatcher};

pub(crate) use self::leases::LeaseDemand;

/// Most that wait for one row: a hot key does not fill the room, and whoever comes later than so many would
/// hardly be served within the time that requests wait.
const ROW_WAITERS_MAX: usize = 256;
/// Most that wait in all: of the order of the requests that a node has in flight, at some 200 bytes each.
const TOKEN_WAITERS_MAX: usize = 4096;
/// Most that wait for leases, for one row or in all. That takes a few round trips, and whoever is turned away may pass
/// a limit, so there is room for a burst of all connections that a node has.
const LEASE_WAITERS_MAX: usize = 1 << 16;
/// Few threads meet in one shard, and there is no more than a cache line's worth of rows to one.
const SHARDS: usize = 64;

/// Where requests wait for rights that peers may grant.
#[derive(Debug)]
pub struct WaitQueues {
    shards: Box<[Mutex<Shard>]>,
    waiter_count: AtomicUsize,
    /// Of those who wait for leases.
    lease_waiter_count: AtomicUsize,
    next_sequence: AtomicU64,
    rejected: AtomicU64,
    /// Rows whose demand for a lease has changed. A queue adds its row once until that is taken.
    changed_rows: SegQueue<RowRef>,
}

/// What is waited for, and with it for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WaitKind {
    /// Rights that others may grant.
    Tokens,
    /// A lease.
    Lease,
    /// A lease, for a request that must pass other limits first.
    TentativeLease,
}

impl WaitKind {
    fn row_max(self) -> usize {
        match self {
            Self::Tokens => ROW_WAITERS_MAX,
            Self::Lease | Self::TentativeLease => LEASE_WAITERS_MAX,
        }
    }
}

/// Those who wait for each row.
type Shard = HashMap<RowRef, RowQueue>;

/// Those who wait for one row.
#[derive(Debug, Default)]
struct RowQueue {
    /// In the order they came.
    waiters: VecDeque<Waiter>,
    /// The hits of those that are [`Waiter::is_certain`].
    certain_hits: u64,
    /// The most hits that one of them has wanted.
    largest_cost: u64,
    /// The row is in [`WaitQueues::changed_rows`].
    is_announced: bool,
}

#[derive(Clone, Debug)]
struct Waiter {
    sequence: u64,
    hits: u64,
    /// It waits for no other row, so it spends its hits as soon as it can.
    is_certain: bool,
    signal: Arc<WakeSignal>,
}

/// How one waiting request is reached.
#[derive(Debug, Default)]
struct WakeSignal {
    state: Mutex<SignalState>,
    /// The request is being decided, so its hits may already be in the count.
    is_deciding: AtomicBool,
}

#[derive(Debug, Default)]
struct SignalState {
    reason: Option<WakeReason>,
    /// The row whose limit has no room for it.
    denied_by: Option<RowRef>,
    waker: Option<Waker>,
}

type Wakers = SmallVec<[Waker; 8]>;

/// Why a waiting request was woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeReason {
    /// Rights have come: decide again. Others may have been quicker; then wait on.
    Retry,
    /// Nobody has any rights left: deny.
    Exhausted,
}

/// What happens in the room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitingStats {
    /// Requests that wait now.
    pub waiting: usize,
    /// Requests that found the room full since the start.
    pub turned_away: u64,
}

/// A place in the room, to be awaited as often as it says [`WakeReason::Retry`]. Dropping it leaves the room.
#[derive(Debug)]
#[must_use = "dropping it leaves the room"]
pub struct WaitHandle<'r> {
    queues: QueuesRef<'r>,
    kind: WaitKind,
    rows: SmallVec<[RowRef; 2]>,
    sequence: u64,
    /// The most it wants of one row.
    hits: u64,
    signal: Arc<WakeSignal>,
    /// It was told to decide again, and what came of it is not known yet.
    is_retrying: bool,
}

/// The room that a place is in, for as long as it is borrowed or for good.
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
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            waiter_count: AtomicUsize::new(0),
            lease_waiter_count: AtomicUsize::new(0),
            next_sequence: AtomicU64::new(0),
            rejected: AtomicU64::new(0),
            changed_rows: SegQueue::new(),
        }
    }
}

/// The side that requests use.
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
    /// Enters a request that lacks rights of these rows. From now on it is woken when they come, so it has to
    /// decide once more before it waits. `None` when too many wait already.
    pub fn enter(&self, shortfall: &[Shortfall]) -> Option<WaitHandle<'_>> {
        self.enqueue(shortfall, QueuesRef::Borrowed(self), WaitKind::Tokens)
    }

    /// Enters a request that lacks only leases. More of these may wait.
    pub fn enter_briefly(&self, shortfall: &[Shortfall]) -> Option<WaitHandle<'_>> {
        self.enqueue(shortfall, QueuesRef::Borrowed(self), WaitKind::Lease)
    }

    /// As [`WaitQueues::enter`], for a place that outlives the borrow.
    pub fn enter_shared(self: &Arc<Self>, shortfall: &[Shortfall]) -> Option<WaitHandle<'static>> {
        self.enqueue(shortfall, QueuesRef::Shared(Arc::clone(self)), WaitKind::Tokens)
    }

    /// As [`WaitQueues::enter_briefly`], for a place that outlives the borrow.
    pub fn enter_shared_briefly(self: &Arc<Self>, shortfall: &[Shortfall]) -> Option<WaitHandle<'static>> {
        self.enqueue(shortfall, QueuesRef::Shared(Arc::clone(self)), WaitKind::Lease)
    }

    fn enqueue<'r>(&self, shortfall: &[Shortfall], queues: QueuesRef<'r>, kind: WaitKind) -> Option<WaitHandle<'r>> {
        let (count, max) = self.waiter_count(kind);
        let one_more = |count| (count < max).then_some(count + 1);
        if count.fetch_update(Relaxed, Relaxed, one_more).is_err() {
            self.rejected.fetch_add(1, Relaxed);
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
        if shortfall
            .iter()
            .all(|shortfall| handle.push_to_row(*shortfall, is_alone, kind.row_max()))
        {
            return Some(handle);
        }
        self.rejected.fetch_add(1, Relaxed);
        // Dropped here, it leaves the rows that it has entered.
        None
    }

    /// How many are in the room for such a stay, and how many may be.
    fn waiter_count(&self, kind: WaitKind) -> (&AtomicUsize, usize) {
        match kind {
            WaitKind::Tokens => (&self.waiter_count, TOKEN_WAITERS_MAX),
            WaitKind::Lease | WaitKind::TentativeLease => (&self.lease_waiter_count, LEASE_WAITERS_MAX),
        }
    }

    /// Totals for metrics.
    #[must_use]
    pub fn stats(&self) -> WaitingStats {
        WaitingStats {
            waiting: self.waiter_count.load(Relaxed),
            turned_away: self.rejected.load(Relaxed),
        }
    }
}

/// The side that replication uses.
impl WaitQueues {
    /// Hits of the largest request that waits for `row`; 0 when none does.
    #[must_use]
    pub fn largest(&self, row: RowRef) -> u64 {
        let shard = self.shard(row);
        let hits = waiters(&shard, row).map(|waiter| waiter.hits);
        hits.max().unwrap_or(0)
    }

    /// `gained` more hits may be spent in `row`: wakes as many of those who wait for it as that may serve, and
    /// at least one, first come first.
    pub fn rights_came(&self, row: RowRef, gained: u64) {
        let mut wakers = Wakers::new();
        let mut left = gained.max(1);
        for waiter in waiters(&self.shard(row), row) {
            if left == 0 {
                break;
            }
            if waiter.signal.signal_retry(&mut wakers) {
                left = left.saturating_sub(waiter.hits);
            }
        }
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Nobody has rights of `row` left: whoever waits for it is to be denied now.
    pub fn exhausted(&self, row: RowRef) {
        let Some(queue) = self.shard(row).remove(&row) else {
            return;
        };
        queue.waiters.iter().for_each(|waiter| waiter.deny(None));
    }

    fn shard(&self, row: RowRef) -> MutexGuard<'_, Shard> {
        let shard = &self.shards[row.slot as usize % SHARDS];
        // Nothing in here panics while a shard is half changed.
        shard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets the first that waits for `row`, arrived at `from` or later and is `suited` decide again. If it was told to already, it passes on
    /// when it has: those who come later do not overtake it.
    fn wake_next(&self, row: RowRef, from: u64, is_eligible: impl Fn(&Waiter) -> bool) {
        let mut wakers = Wakers::new();
        let shard = self.shard(row);
        // Threads enter a queue almost in the order of arrival, so the search starts a little early.
        let earlier = shard.get(&row).map_or(0, |queue| {
            let earlier = queue.waiters.partition_point(|waiter| waiter.sequence < from);
            earlier.saturating_sub(ROW_WAITERS_MAX)
        });
        let mut later = shard
            .get(&row)
            .into_iter()
            .flat_map(|queue| queue.waiters.range(earlier..));
        if let Some(first) = later.find(|waiter| waiter.sequence >= from && is_eligible(waiter)) {
            first.signal.signal_retry(&mut wakers);
        }
        drop(shard);
        wakers.into_iter().for_each(Waker::wake);
    }
}

/// Those who wait for `row`, in the order they came.
fn waiters(shard: &Shard, row: RowRef) -> impl Iterator<Item = &Waiter> {
    shard.get(&row).into_iter().flat_map(|queue| &queue.waiters)
}

impl Waiter {
    fn certain_hits(&self) -> u64 {
        if self.is_certain { self.hits } else { 0 }
    }

    fn is_deciding(&self) -> bool {
        self.signal.is_deciding.load(SeqCst)
    }

    /// Tells it that it waits in vain.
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

    /// Tells it to decide again; false when it has been told something and has not heard yet.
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
    /// Whether it waits for these rows and no others.
    #[must_use]
    pub fn is_for(&self, shortfall: &[Shortfall]) -> bool {
        self.rows.iter().eq(shortfall.iter().map(|shortfall| &shortfall.row))
    }

    /// Whether nobody waits longer for one of its rows: others need not ask for what it asks for.
    #[must_use]
    pub fn is_first(&self) -> bool {
        let leads = |row: &RowRef| {
            let shard = self.queues.shard(*row);
            let first = waiters(&shard, *row).next();
            first.is_none_or(|first| first.sequence == self.sequence)
        };
        self.rows.iter().any(leads)
    }

    /// Waits for `short` from now on: the request decided again, and lacks other rows than before. It keeps its place,
    /// however full the room is. As after [`WaitQueues::enter`], it has to decide once more before it waits.
    pub fn turn_to(&mut self, shortfall: &[Shortfall]) {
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

    /// Enters the row of `short` as the last, unless `most` wait for it already. If `is_alone`, it waits for no other.
    fn push_to_row(&mut self, shortfall: Shortfall, is_alone: bool, max: usize) -> bool {
        let mut shard = self.queues.shard(shortfall.row);
        let queue = shard.entry(shortfall.row).or_default();
        let has_room = queue.waiters.len() < max;
        if has_room {
            queue.certain_hits += if is_alone { shortfall.hits } else { 0 };
            queue.largest_cost = queue.largest_cost.max(shortfall.hits);
            queue.waiters.push_back(Waiter {
                sequence: self.sequence,
                hits: shortfall.hits,
                is_certain: is_alone,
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
                // Those who leave are the first as a rule.
                let mut waiters = queue.waiters.iter();
                if let Some(at) = waiters.position(|waiter| waiter.sequence == self.sequence)
                    && let Some(left) = queue.waiters.remove(at)
                {
                    queue.certain_hits -= left.certain_hits();
                }
                if queue.waiters.is_empty() {
                    shard.remove(row);
                }
            }
        }
        // What it was woken for and did not take, or not all of it, is for the next. Where nothing is left, that
        // costs one decision in vain for each that was served.
        let reason = self.signal.lock().reason;
        if self.is_retrying || reason == Some(WakeReason::Retry) {
            for row in &rows {
                self.queues.wake_next(*row, 0, |_| true);
            }
        }
    }

    /// It decided again and found too few rights. They may do for those who came later and want less, or whose
    /// rows are not the one that this request still lacks.
    fn resume_waiting(&mut self) {
        self.is_retrying = false;
        let waits_for_several = self.rows.len() > 1;
        if !waits_for_several && self.hits <= 1 {
            return;
        }
        for row in &self.rows {
            self.queues.wake_next(*row, self.sequence + 1, |waiter| {
                waits_for_several || waiter.hits < self.hits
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
