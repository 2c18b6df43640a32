//! One worker's connections to one endpoint. HTTP/1 connections serve one request at a time; HTTP/2 connections are shared.
//!
//! The most recently used idle connection is reused first, so surplus connections age and are closed.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use weir_config::Balance;

use super::lease::{Connection, Lease};
use crate::runtime::ticks::Ticks;
use crate::upstream::client::connection_count::Open;
use crate::upstream::client::http1::Line;
use crate::upstream::client::http2;
use crate::upstream::client::http2::liveness::Silence;
use crate::upstream::client::http2::multiplexed::{Multiplexed, is_past};
use crate::upstream::client::pending_queue::Queue;
use crate::upstream::cluster::endpoint::Endpoint;
use crate::upstream::cluster::state::{Slot, UpstreamState};
use crate::upstream::cluster::target::{Speaks, TargetInfo};

/// A connection is not used in the last second before its server would end it, or in the last half of less: a request may be
/// on its way for so long.
const END_MARGIN: Duration = Duration::from_secs(1);

/// One worker's connections to one endpoint.
pub(crate) struct Pool {
    pub(crate) state: Arc<UpstreamState>,
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) queue: Rc<Queue>,
    worker: usize,
    idle: RefCell<Vec<Idle>>,
    shared: RefCell<Vec<Rc<Multiplexed>>>,
    /// Connections that are open or being opened.
    open: Rc<Cell<usize>>,
    open_max: usize,
    /// One is being opened that others may share.
    opens_shared: Cell<bool>,
    speaks: Cell<Option<Speaks>>,
    /// The endpoint is gone: nothing is kept any more.
    is_retired: Cell<bool>,
    pub(super) ticks: Rc<Ticks>,
}

struct Idle {
    line: Line,
    since: u32,
    /// When it is over before that is too long ago.
    until: Option<Instant>,
}

impl Idle {
    fn is_over(&self) -> bool {
        is_past(self.until) || self.line.is_over()
    }
}

/// How long a connection may be idle whose server ends it after `said`.
fn before_end(said: Duration) -> Duration {
    said - END_MARGIN.min(said / 2)
}

/// A connection, or leave to make one.
pub(crate) enum Reserved {
    Lease(Lease),
    Ticket(Ticket),
}

impl Pool {
    pub(crate) fn new(
        state: &Arc<UpstreamState>,
        endpoint: &Arc<Endpoint>,
        queue: &Rc<Queue>,
        (worker, workers): (usize, usize),
        ticks: &Rc<Ticks>,
    ) -> Rc<Self> {
        let connections_max = state.config.connections_max as usize;
        let share = connections_max / workers + usize::from(worker < connections_max % workers);
        let pool = Self {
            endpoint: Arc::clone(endpoint),
            queue: Rc::clone(queue),
            worker,
            idle: RefCell::default(),
            shared: RefCell::default(),
            open: Rc::default(),
            open_max: share.max(1),
            opens_shared: Cell::new(false),
            speaks: Cell::new(None),
            is_retired: Cell::new(false),
            ticks: Rc::clone(ticks),
            state: Arc::clone(state),
        };
        pool.speaks.set(pool.target().speaks);
        Rc::new(pool)
    }

    pub(crate) fn target(&self) -> &TargetInfo {
        &self.state.targets[self.endpoint.target]
    }

    /// Whether it is of the upstream of `state`, and still in use.
    pub(crate) fn serves(&self, state: &Arc<UpstreamState>) -> bool {
        !self.is_retired.get() && Arc::ptr_eq(&self.state, state)
    }

    /// Notes that a request to the endpoint failed.
    pub(crate) fn failed(&self) {
        self.state.failed(&self.endpoint, Instant::now);
    }

    /// Whether the choice goes by requests in flight.
    pub(super) fn counts_load(&self) -> bool {
        self.state.config.balance == Balance::LeastRequest
    }

    pub(crate) fn slot(&self) -> &Slot {
        self.state.slot(self.worker)
    }

    /// Whether a request can be sent now, or a connection be opened for it; over HTTP that `speaks` so, where that matters.
    pub(crate) fn has_room(&self, speaks: Option<Speaks>) -> bool {
        self.shared
            .borrow_mut()
            .retain(|connection| !connection.is_over());
        // Those that turn out to be over make room for another.
        !self.idle.borrow().is_empty()
            || self
                .shared
                .borrow()
                .iter()
                .any(|connection| speaks != Some(Speaks::Http1) && connection.has_room())
            || self.may_open(speaks)
    }

    /// A connection that can take a request now, or leave to open one; `is_fresh` wants a new one. `None` when
    /// there is no room.
    pub(crate) fn reserve(self: &Rc<Self>, is_fresh: bool, speaks: Option<Speaks>) -> Option<Reserved> {
        let may_share = speaks != Some(Speaks::Http1);
        let shared = || may_share.then(|| self.checkout_shared()).flatten();
        let lease = if is_fresh {
            // Its idle connections may all be as dead as the one that was tried.
            self.idle.borrow_mut().pop();
            shared()
        } else {
            self.checkout_idle().or_else(shared)
        };
        let ticket = || {
            self.may_open(speaks)
                .then(|| Reserved::Ticket(Ticket::new(self, speaks)))
        };
        lease.map(Reserved::Lease).or_else(ticket)
    }

    fn checkout_shared(self: &Rc<Self>) -> Option<Lease> {
        let shared = self.shared.borrow();
        let connection = shared.iter().find(|connection| connection.has_room())?;
        Some(Lease::shared(self, connection, true))
    }

    /// The most recently used idle connection that is still open. Closed ones on the way are dropped.
    fn checkout_idle(self: &Rc<Self>) -> Option<Lease> {
        let mut pooled = self.idle.borrow_mut();
        let idle = std::iter::from_fn(|| pooled.pop()).find(|idle| !idle.is_over())?;
        Some(Lease::new(self, Connection::Http1(idle.line), true))
    }

    /// A connection that others could share is waited for rather than joined by another, until it is known how
    /// many can.
    fn may_open(&self, speaks: Option<Speaks>) -> bool {
        let shared = self.shared.borrow();
        let is_settled = |it: &Rc<Multiplexed>| it.is_settled.get() || it.sender.is_closed();
        let waits_for_none = || !self.opens_shared.get() && shared.iter().all(is_settled);
        self.open.get() < self.open_max && (speaks == Some(Speaks::Http1) || waits_for_none())
    }

    /// Takes back a connection whose server ends it after `keep_alive` without a request, if it says so.
    pub(super) fn release(&self, line: Line, keep_alive: Option<Duration>) {
        let mut idle = self.idle.borrow_mut();
        let config = &self.state.config;
        let is_wanted = !self.is_retired.get() && idle.len() < config.idle_connections;
        if !line.is_last() && (is_wanted || !self.queue.is_empty()) {
            let bounds = [keep_alive.map(before_end), config.idle_connection_timeout];
            let longest = bounds.into_iter().flatten().min();
            idle.push(Idle {
                line,
                since: self.ticks.now(),
                until: longest.and_then(|longest| Instant::now().checked_add(longest)),
            });
        }
        drop(idle);
        self.queue.room_for_one();
    }

    /// Closes connections that have been idle for `idle_ticks_max` or are dead.
    pub(crate) fn sweep(&self, idle_ticks_max: u32) {
        let now = self.ticks.now();
        let keep = |idle: &Idle| !idle.is_over() && now.wrapping_sub(idle.since) < idle_ticks_max;
        self.idle.borrow_mut().retain(keep);
        self.shared.borrow_mut().retain(|connection| {
            let is_idle = connection.in_use.get() == 0;
            let is_old = now.wrapping_sub(connection.idle_since.get()) >= idle_ticks_max;
            !(connection.sender.is_closed() || is_idle && is_old || connection.is_past())
        });
    }

    /// Keeps nothing from now on: the endpoint is gone. What is lent is used to its end.
    pub(crate) fn retire(&self) {
        self.is_retired.set(true);
        self.idle.borrow_mut().clear();
        self.shared.borrow_mut().clear();
    }
}

/// Leave to open a connection. Counts as one until it is dropped.
pub(crate) struct Ticket {
    pub(crate) pool: Rc<Pool>,
    /// The HTTP that it has to carry, where that matters.
    pub(crate) speaks: Option<Speaks>,
    is_shared: bool,
    /// Counts the connection for as long as it is open.
    open: Option<Open>,
}

impl Ticket {
    fn new(pool: &Rc<Pool>, speaks: Option<Speaks>) -> Self {
        let is_shared = speaks.or(pool.speaks.get()) != Some(Speaks::Http1);
        if is_shared {
            pool.opens_shared.set(true);
        }

        Self {
            pool: Rc::clone(pool),
            speaks,
            is_shared,
            open: Some(Open::new(&pool.open, &pool.queue)),
        }
    }

    /// What counts the connection: to be dropped when that has ended.
    pub(crate) fn take_open(&mut self) -> Option<Open> {
        self.open.take()
    }

    /// A lease of the connection that was opened.
    pub(crate) fn lease_http1(self, line: Line) -> Lease {
        if self.speaks.is_none() {
            self.pool.speaks.set(Some(Speaks::Http1));
        }
        Lease::new(&self.pool, Connection::Http1(line), false)
    }

    /// The same, for one that others share; `silence` is its server's.
    pub(crate) fn lease_http2(self, sender: http2::Sender, silence: Rc<Silence>) -> (Lease, Rc<Multiplexed>) {
        let pool = &self.pool;
        pool.speaks.set(Some(Speaks::Http2));
        let connection = Rc::new(Multiplexed {
            sender,
            in_use: Cell::new(0),
            streams_max: Cell::new(1),
            is_settled: Cell::new(false),
            is_leaving: Cell::new(false),
            silence,
            silence_max: pool.state.config.response_timeout,
            idle_since: Cell::new(pool.ticks.now()),
            idle_until: Cell::default(),
        });
        if !pool.is_retired.get() {
            pool.shared.borrow_mut().push(Rc::clone(&connection));
        }
        (Lease::shared(pool, &connection, false), connection)
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if self.is_shared {
            self.pool.opens_shared.set(false);
            self.pool.queue.room_for_many();
        }
    }
}
