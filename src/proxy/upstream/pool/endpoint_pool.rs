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
use crate::runtime::ticks::TickClock;
use crate::upstream::client::connection_count::CountGuard;
use crate::upstream::client::http1::Http1Connection;
use crate::upstream::client::http2;
use crate::upstream::client::http2::liveness::SilenceTimer;
use crate::upstream::client::http2::multiplexed::{Http2Connection, is_past};
use crate::upstream::client::pending_queue::PendingQueue;
use crate::upstream::cluster::endpoint::Endpoint;
use crate::upstream::cluster::state::{WorkerCounters, UpstreamState};
use crate::upstream::cluster::target::{HttpVersion, TargetInfo};

/// A connection is not used in the last second before its server would end it, or in the last half of less: a request may be
/// on its way for so long.
const KEEP_ALIVE_MARGIN: Duration = Duration::from_secs(1);

/// One worker's connections to one endpoint.
pub(crate) struct Pool {
    pub(crate) state: Arc<UpstreamState>,
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) queue: Rc<PendingQueue>,
    worker: usize,
    idle: RefCell<Vec<IdleConnection>>,
    shared: RefCell<Vec<Rc<Http2Connection>>>,
    /// Connections that are open or being opened.
    open_count: Rc<Cell<usize>>,
    open_max: usize,
    /// One is being opened that others may share.
    is_opening_shared: Cell<bool>,
    protocol: Cell<Option<HttpVersion>>,
    /// The endpoint is gone: nothing is kept any more.
    is_retired: Cell<bool>,
    pub(super) ticks: Rc<TickClock>,
}

struct IdleConnection {
    connection: Http1Connection,
    since_tick: u32,
    /// When it is over before that is too long ago.
    expires_at: Option<Instant>,
}

impl IdleConnection {
    fn is_unusable(&self) -> bool {
        is_past(self.expires_at) || self.connection.is_unusable()
    }
}

/// How long a connection may be idle whose server ends it after `said`.
fn safe_idle_time(keep_alive: Duration) -> Duration {
    keep_alive - KEEP_ALIVE_MARGIN.min(keep_alive / 2)
}

/// A connection, or leave to make one.
pub(crate) enum Checkout {
    Lease(Lease),
    Connect(ConnectPermit),
}

impl Pool {
    pub(crate) fn new(
        state: &Arc<UpstreamState>,
        endpoint: &Arc<Endpoint>,
        queue: &Rc<PendingQueue>,
        (worker, workers): (usize, usize),
        ticks: &Rc<TickClock>,
    ) -> Rc<Self> {
        let connections_max = state.config.connections_max as usize;
        let share = connections_max / workers + usize::from(worker < connections_max % workers);
        let pool = Self {
            endpoint: Arc::clone(endpoint),
            queue: Rc::clone(queue),
            worker,
            idle: RefCell::default(),
            shared: RefCell::default(),
            open_count: Rc::default(),
            open_max: share.max(1),
            is_opening_shared: Cell::new(false),
            protocol: Cell::new(None),
            is_retired: Cell::new(false),
            ticks: Rc::clone(ticks),
            state: Arc::clone(state),
        };
        pool.protocol.set(pool.target().version);
        Rc::new(pool)
    }

    pub(crate) fn target(&self) -> &TargetInfo {
        &self.state.targets[self.endpoint.target]
    }

    /// Whether it is of the upstream of `state`, and still in use.
    pub(crate) fn belongs_to(&self, state: &Arc<UpstreamState>) -> bool {
        !self.is_retired.get() && Arc::ptr_eq(&self.state, state)
    }

    /// Notes that a request to the endpoint failed.
    pub(crate) fn record_failure(&self) {
        self.state.record_failure(&self.endpoint, Instant::now);
    }

    /// Whether the choice goes by requests in flight.
    pub(super) fn tracks_load(&self) -> bool {
        self.state.config.balance == Balance::LeastRequest
    }

    pub(crate) fn slot(&self) -> &WorkerCounters {
        self.state.worker_counters(self.worker)
    }

    /// Whether a request can be sent now, or a connection be opened for it; over HTTP that `protocol` so, where that matters.
    pub(crate) fn has_capacity(&self, protocol: Option<HttpVersion>) -> bool {
        self.shared
            .borrow_mut()
            .retain(|connection| !connection.is_unusable());
        // Those that turn out to be over make room for another.
        !self.idle.borrow().is_empty()
            || self
                .shared
                .borrow()
                .iter()
                .any(|connection| protocol != Some(HttpVersion::Http1) && connection.has_capacity())
            || self.may_open(protocol)
    }

    /// A connection that can take a request now, or leave to open one; `is_fresh` wants a new one. `None` when
    /// there is no room.
    pub(crate) fn reserve(self: &Rc<Self>, needs_new: bool, protocol: Option<HttpVersion>) -> Option<Checkout> {
        let may_share = protocol != Some(HttpVersion::Http1);
        let shared = || may_share.then(|| self.checkout_shared()).flatten();
        let lease = if needs_new {
            // Its idle connections may all be as dead as the one that was tried.
            self.idle.borrow_mut().pop();
            shared()
        } else {
            self.checkout_idle().or_else(shared)
        };
        let permit = || {
            self.may_open(protocol)
                .then(|| Checkout::Connect(ConnectPermit::new(self, protocol)))
        };
        lease.map(Checkout::Lease).or_else(permit)
    }

    fn checkout_shared(self: &Rc<Self>) -> Option<Lease> {
        let shared = self.shared.borrow();
        let connection = shared.iter().find(|connection| connection.has_capacity())?;
        Some(Lease::shared(self, connection, true))
    }

    /// The most recently used idle connection that is still open. Closed ones on the way are dropped.
    fn checkout_idle(self: &Rc<Self>) -> Option<Lease> {
        let mut pooled = self.idle.borrow_mut();
        let idle = std::iter::from_fn(|| pooled.pop()).find(|idle| !idle.is_unusable())?;
        Some(Lease::new(self, Connection::Http1(idle.connection), true))
    }

    /// A connection that others could share is waited for rather than joined by another, until it is known how
    /// many can.
    fn may_open(&self, protocol: Option<HttpVersion>) -> bool {
        let shared = self.shared.borrow();
        let is_settled = |it: &Rc<Http2Connection>| it.has_settings.get() || it.sender.is_closed();
        let none_pending = || !self.is_opening_shared.get() && shared.iter().all(is_settled);
        self.open_count.get() < self.open_max && (protocol == Some(HttpVersion::Http1) || none_pending())
    }

    /// Takes back a connection whose server ends it after `keep_alive` without a request, if it says so.
    pub(super) fn release(&self, line: Http1Connection, keep_alive: Option<Duration>) {
        let mut idle = self.idle.borrow_mut();
        let config = &self.state.config;
        let is_wanted = !self.is_retired.get() && idle.len() < config.idle_connections;
        if !line.is_closing() && (is_wanted || !self.queue.is_empty()) {
            let bounds = [keep_alive.map(safe_idle_time), config.idle_connection_timeout];
            let idle_max = bounds.into_iter().flatten().min();
            idle.push(IdleConnection {
                connection: line,
                since_tick: self.ticks.now(),
                expires_at: idle_max.and_then(|idle_max| Instant::now().checked_add(idle_max)),
            });
        }
        drop(idle);
        self.queue.wake_one();
    }

    /// Closes connections that have been idle for `idle_ticks_max` or are dead.
    pub(crate) fn sweep(&self, idle_ticks_max: u32) {
        let now = self.ticks.now();
        let keep = |idle: &IdleConnection| !idle.is_unusable() && now.wrapping_sub(idle.since_tick) < idle_ticks_max;
        self.idle.borrow_mut().retain(keep);
        self.shared.borrow_mut().retain(|connection| {
            let is_idle = connection.active_streams.get() == 0;
            let is_old = now.wrapping_sub(connection.idle_since_tick.get()) >= idle_ticks_max;
            !(connection.sender.is_closed() || is_idle && is_old || connection.is_idle_expired())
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
pub(crate) struct ConnectPermit {
    pub(crate) pool: Rc<Pool>,
    /// The HTTP that it has to carry, where that matters.
    pub(crate) protocol: Option<HttpVersion>,
    is_shared: bool,
    /// Counts the connection for as long as it is open.
    counter: Option<CountGuard>,
}

impl ConnectPermit {
    fn new(pool: &Rc<Pool>, protocol: Option<HttpVersion>) -> Self {
        let is_shared = protocol.or(pool.protocol.get()) != Some(HttpVersion::Http1);
        if is_shared {
            pool.is_opening_shared.set(true);
        }

        Self {
            pool: Rc::clone(pool),
            protocol,
            is_shared,
            counter: Some(CountGuard::new(&pool.open_count, &pool.queue)),
        }
    }

    /// What counts the connection: to be dropped when that has ended.
    pub(crate) fn take_counter(&mut self) -> Option<CountGuard> {
        self.counter.take()
    }

    /// A lease of the connection that was opened.
    pub(crate) fn lease_http1(self, line: Http1Connection) -> Lease {
        if self.protocol.is_none() {
            self.pool.protocol.set(Some(HttpVersion::Http1));
        }
        Lease::new(&self.pool, Connection::Http1(line), false)
    }

    /// The same, for one that others share; `silence` is its server's.
    pub(crate) fn lease_http2(self, sender: http2::Sender, silence: Rc<SilenceTimer>) -> (Lease, Rc<Http2Connection>) {
        let pool = &self.pool;
        pool.protocol.set(Some(HttpVersion::Http2));
        let connection = Rc::new(Http2Connection {
            sender,
            active_streams: Cell::new(0),
            streams_max: Cell::new(1),
            has_settings: Cell::new(false),
            has_goaway: Cell::new(false),
            silence,
            silence_max: pool.state.config.response_timeout,
            idle_since_tick: Cell::new(pool.ticks.now()),
            idle_deadline: Cell::default(),
        });
        if !pool.is_retired.get() {
            pool.shared.borrow_mut().push(Rc::clone(&connection));
        }
        (Lease::shared(pool, &connection, false), connection)
    }
}

impl Drop for ConnectPermit {
    fn drop(&mut self) {
        if self.is_shared {
            self.pool.is_opening_shared.set(false);
            self.pool.queue.wake_all();
        }
    }
}
