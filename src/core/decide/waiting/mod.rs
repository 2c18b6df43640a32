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

use crate::table::tokens::Short;
use crate::table::{RowRef, RowWatcher};

pub(crate) use self::leases::Demand;

/// Most that wait for one row: a hot key does not fill the room, and whoever comes later than so many would
/// hardly be served within the time that requests wait.
const ROW_MAX: usize = 256;
/// Most that wait in all: of the order of the requests that a node has in flight, at some 200 bytes each.
const ROOM_MAX: usize = 4096;
/// Most that wait for leases, for one row or in all. That takes a few round trips, and whoever is turned away may pass
/// a limit, so there is room for a burst of all connections that a node has.
const BRIEFLY_MAX: usize = 1 << 16;
/// Few threads meet in one shard, and there is no more than a cache line's worth of rows to one.
const SHARDS: usize = 64;

/// Where requests wait for rights that peers may grant.
#[derive(Debug)]
pub struct WaitingRoom {
    shards: Box<[Mutex<Shard>]>,
    inside: AtomicUsize,
    /// Of those who wait for leases.
    briefly_inside: AtomicUsize,
    arrivals: AtomicU64,
    turned_away: AtomicU64,
    /// Rows whose demand for a lease has changed. A queue adds its row once until that is taken.
    announced: SegQueue<RowRef>,
}

/// What is waited for, and with it for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stay {
    /// Rights that others may grant.
    ForRights,
    /// A lease.
    Briefly,
    /// A lease, for a request that must pass other limits first.
    Tentatively,
}

impl Stay {
    fn row_max(self) -> usize {
        match self {
            Self::ForRights => ROW_MAX,
            Self::Briefly | Self::Tentatively => BRIEFLY_MAX,
        }
    }
}

/// Those who wait for each row.
type Shard = HashMap<RowRef, Queue>;

/// Those who wait for one row.
#[derive(Debug, Default)]
struct Queue {
    /// In the order they came.
    waiters: VecDeque<Waiter>,
    /// The hits of those that are [`Waiter::is_certain`].
    certain: u64,
    /// The most hits that one of them has wanted.
    largest: u64,
    /// The row is in [`WaitingRoom::announced`].
    is_announced: bool,
}

#[derive(Clone, Debug)]
struct Waiter {
    arrival: u64,
    hits: u64,
    /// It waits for no other row, so it spends its hits as soon as it can.
    is_certain: bool,
    call: Arc<Call>,
}

/// How one waiting request is reached.
#[derive(Debug, Default)]
struct Call {
    state: Mutex<CallState>,
    /// The request is being decided, so its hits may already be in the count.
    is_deciding: AtomicBool,
}

#[derive(Debug, Default)]
struct CallState {
    woken: Option<Woken>,
    /// The row whose limit has no room for it.
    denied_by: Option<RowRef>,
    waker: Option<Waker>,
}

type Wakers = SmallVec<[Waker; 8]>;

/// Why a waiting request was woken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Woken {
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

/// A place in the room, to be awaited as often as it says [`Woken::Retry`]. Dropping it leaves the room.
#[derive(Debug)]
#[must_use = "dropping it leaves the room"]
pub struct Waiting<'r> {
    room: Room<'r>,
    stay: Stay,
    rows: SmallVec<[RowRef; 2]>,
    arrival: u64,
    /// The most it wants of one row.
    hits: u64,
    call: Arc<Call>,
    /// It was told to decide again, and what came of it is not known yet.
    is_retrying: bool,
}

/// The room that a place is in, for as long as it is borrowed or for good.
#[derive(Debug)]
enum Room<'r> {
    Borrowed(&'r WaitingRoom),
    Shared(Arc<WaitingRoom>),
}

impl Deref for Room<'_> {
    type Target = WaitingRoom;

    fn deref(&self) -> &WaitingRoom {
        match self {
            Self::Borrowed(room) => room,
            Self::Shared(room) => room,
        }
    }
}

impl Default for WaitingRoom {
    fn default() -> Self {
        Self {
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            inside: AtomicUsize::new(0),
            briefly_inside: AtomicUsize::new(0),
            arrivals: AtomicU64::new(0),
            turned_away: AtomicU64::new(0),
            announced: SegQueue::new(),
        }
    }
}

/// The side that requests use.
impl RowWatcher for WaitingRoom {
    /// Returns whether a request waits for a lease of `row`.
    fn is_watched(&self, row: RowRef) -> bool {
        self.briefly_inside.load(Relaxed) > 0 && waiters(&self.shard(row), row).next().is_some()
    }

    fn allowance_raised(&self, row: RowRef, gained: u64) {
        self.rights_came(row, gained);
    }
}

impl WaitingRoom {
    /// Enters a request that lacks rights of these rows. From now on it is woken when they come, so it has to
    /// decide once more before it waits. `None` when too many wait already.
    pub fn enter(&self, short: &[Short]) -> Option<Waiting<'_>> {
        self.place(short, Room::Borrowed(self), Stay::ForRights)
    }

    /// Enters a request that lacks only leases. More of these may wait.
    pub fn enter_briefly(&self, short: &[Short]) -> Option<Waiting<'_>> {
        self.place(short, Room::Borrowed(self), Stay::Briefly)
    }

    /// As [`WaitingRoom::enter`], for a place that outlives the borrow.
    pub fn enter_shared(self: &Arc<Self>, short: &[Short]) -> Option<Waiting<'static>> {
        self.place(short, Room::Shared(Arc::clone(self)), Stay::ForRights)
    }

    /// As [`WaitingRoom::enter_briefly`], for a place that outlives the borrow.
    pub fn enter_shared_briefly(self: &Arc<Self>, short: &[Short]) -> Option<Waiting<'static>> {
        self.place(short, Room::Shared(Arc::clone(self)), Stay::Briefly)
    }

    fn place<'r>(&self, short: &[Short], room: Room<'r>, stay: Stay) -> Option<Waiting<'r>> {
        let (inside, most) = self.inside(stay);
        let one_more = |inside| (inside < most).then_some(inside + 1);
        if inside.fetch_update(Relaxed, Relaxed, one_more).is_err() {
            self.turned_away.fetch_add(1, Relaxed);
            return None;
        }
        let mut waiting = Waiting {
            room,
            stay,
            rows: SmallVec::new(),
            arrival: self.arrivals.fetch_add(1, Relaxed),
            hits: 0,
            call: Arc::default(),
            is_retrying: false,
        };
        let is_alone = short.len() == 1 && stay != Stay::Tentatively;
        if short
            .iter()
            .all(|short| waiting.queue_up(*short, is_alone, stay.row_max()))
        {
            return Some(waiting);
        }
        self.turned_away.fetch_add(1, Relaxed);
        // Dropped here, it leaves the rows that it has entered.
        None
    }

    /// How many are in the room for such a stay, and how many may be.
    fn inside(&self, stay: Stay) -> (&AtomicUsize, usize) {
        match stay {
            Stay::ForRights => (&self.inside, ROOM_MAX),
            Stay::Briefly | Stay::Tentatively => (&self.briefly_inside, BRIEFLY_MAX),
        }
    }

    /// Totals for metrics.
    #[must_use]
    pub fn stats(&self) -> WaitingStats {
        WaitingStats {
            waiting: self.inside.load(Relaxed),
            turned_away: self.turned_away.load(Relaxed),
        }
    }
}

/// The side that replication uses.
impl WaitingRoom {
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
            if waiter.call.retry(&mut wakers) {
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
    fn pass_on(&self, row: RowRef, from: u64, suited: impl Fn(&Waiter) -> bool) {
        let mut wakers = Wakers::new();
        let shard = self.shard(row);
        // Threads enter a queue almost in the order of arrival, so the search starts a little early.
        let earlier = shard.get(&row).map_or(0, |queue| {
            let earlier = queue.waiters.partition_point(|waiter| waiter.arrival < from);
            earlier.saturating_sub(ROW_MAX)
        });
        let mut later = shard
            .get(&row)
            .into_iter()
            .flat_map(|queue| queue.waiters.range(earlier..));
        if let Some(first) = later.find(|waiter| waiter.arrival >= from && suited(waiter)) {
            first.call.retry(&mut wakers);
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
        self.call.is_deciding.load(SeqCst)
    }

    /// Tells it that it waits in vain.
    fn deny(&self, by: Option<RowRef>) {
        let mut call = self.call.lock();
        call.denied_by = by;
        call.woken = Some(Woken::Exhausted);
        let waker = call.waker.take();
        drop(call);
        waker.into_iter().for_each(Waker::wake);
    }
}

impl Call {
    fn lock(&self) -> MutexGuard<'_, CallState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells it to decide again; false when it has been told something and has not heard yet.
    fn retry(&self, wakers: &mut Wakers) -> bool {
        let mut call = self.lock();
        let is_new = call.woken.is_none();
        if is_new {
            call.woken = Some(Woken::Retry);
            wakers.extend(call.waker.take());
        }
        is_new
    }
}

impl Waiting<'_> {
    /// Whether it waits for these rows and no others.
    #[must_use]
    pub fn is_for(&self, short: &[Short]) -> bool {
        self.rows.iter().eq(short.iter().map(|short| &short.row))
    }

    /// Whether nobody waits longer for one of its rows: others need not ask for what it asks for.
    #[must_use]
    pub fn is_first(&self) -> bool {
        let leads = |row: &RowRef| {
            let shard = self.room.shard(*row);
            let first = waiters(&shard, *row).next();
            first.is_none_or(|first| first.arrival == self.arrival)
        };
        self.rows.iter().any(leads)
    }

    /// Waits for `short` from now on: the request decided again, and lacks other rows than before. It keeps its place,
    /// however full the room is. As after [`WaitingRoom::enter`], it has to decide once more before it waits.
    pub fn turn_to(&mut self, short: &[Short]) {
        self.leave_rows();
        self.arrival = self.room.arrivals.fetch_add(1, Relaxed);
        self.hits = 0;
        self.call = Arc::default();
        self.is_retrying = false;
        let is_alone = short.len() == 1;
        for short in short {
            self.queue_up(*short, is_alone, BRIEFLY_MAX);
        }
    }

    /// Enters the row of `short` as the last, unless `most` wait for it already. If `is_alone`, it waits for no other.
    fn queue_up(&mut self, short: Short, is_alone: bool, most: usize) -> bool {
        let mut shard = self.room.shard(short.row);
        let queue = shard.entry(short.row).or_default();
        let has_room = queue.waiters.len() < most;
        if has_room {
            queue.certain += if is_alone { short.hits } else { 0 };
            queue.largest = queue.largest.max(short.hits);
            queue.waiters.push_back(Waiter {
                arrival: self.arrival,
                hits: short.hits,
                is_certain: is_alone,
                call: Arc::clone(&self.call),
            });
            drop(shard);
            self.rows.push(short.row);
            self.hits = self.hits.max(short.hits);
        }
        has_room
    }

    fn leave_rows(&mut self) {
        let rows = std::mem::take(&mut self.rows);
        for row in &rows {
            let mut shard = self.room.shard(*row);
            if let Some(queue) = shard.get_mut(row) {
                // Those who leave are the first as a rule.
                let mut waiters = queue.waiters.iter();
                if let Some(at) = waiters.position(|waiter| waiter.arrival == self.arrival)
                    && let Some(left) = queue.waiters.remove(at)
                {
                    queue.certain -= left.certain_hits();
                }
                if queue.waiters.is_empty() {
                    shard.remove(row);
                }
            }
        }
        // What it was woken for and did not take, or not all of it, is for the next. Where nothing is left, that
        // costs one decision in vain for each that was served.
        let woken = self.call.lock().woken;
        if self.is_retrying || woken == Some(Woken::Retry) {
            for row in &rows {
                self.room.pass_on(*row, 0, |_| true);
            }
        }
    }

    /// It decided again and found too few rights. They may do for those who came later and want less, or whose
    /// rows are not the one that this request still lacks.
    fn wait_on(&mut self) {
        self.is_retrying = false;
        let waits_for_several = self.rows.len() > 1;
        if !waits_for_several && self.hits <= 1 {
            return;
        }
        for row in &self.rows {
            self.room.pass_on(*row, self.arrival + 1, |waiter| {
                waits_for_several || waiter.hits < self.hits
            });
        }
    }
}

impl Future for Waiting<'_> {
    type Output = Woken;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Woken> {
        if self.is_retrying {
            self.wait_on();
        }
        let mut call = self.call.lock();
        let Some(woken) = call.woken else {
            call.waker = Some(context.waker().clone());
            return Poll::Pending;
        };
        if woken == Woken::Retry {
            call.woken = None;
            drop(call);
            self.is_retrying = true;
        }
        Poll::Ready(woken)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.leave_rows();
        self.room.inside(self.stay).0.fetch_sub(1, Relaxed);
    }
}
