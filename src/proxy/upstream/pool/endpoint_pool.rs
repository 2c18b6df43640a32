//! One worker's connections to one endpoint. HTTP/1 connections serve one request at a time; HTTP/2 connections are shared.
//!
//! The most recently used idle connection is reused first, so surplus connections age and are closed.
//!
//! - `sharing`: passes idle connections to other workers near the limit.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

mod sharing;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;
use weir_config::Balance;

use super::lease::{Connection, Lease};
use super::restart::watch_for_restart;
use crate::runtime::ticks::TickClock;
use crate::telemetry::metrics::UpstreamFailure;
use crate::upstream::client::connection_count::ConnectionCountGuard;
use crate::upstream::client::connection_limit::{ConnectionLimit, ConnectionPermit};
use crate::upstream::client::http1::Http1Connection;
use crate::upstream::client::http2;
use crate::upstream::client::http2::liveness::ServerSilenceTimer;
use crate::upstream::client::http2::multiplexed::{Http2Connection, is_past};
use crate::upstream::client::pending_queue::PendingQueue;
use crate::upstream::cluster::endpoint::Endpoint;
use crate::upstream::cluster::persistent::WorkerCounters;
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::cluster::target::{HttpVersion, TargetAddressing};
use crate::upstream::error::UpstreamError;

/// An idle connection is not reused within this margin before the server's keep-alive timeout, because the request could arrive
/// after the timeout. The margin is capped at half of the timeout.
const KEEP_ALIVE_MARGIN: Duration = Duration::from_secs(1);

/// One worker's connections to one endpoint.
pub(crate) struct EndpointPool {
    pub(crate) upstream_state: Arc<UpstreamState>,
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) queue: Rc<PendingQueue>,
    worker_index: usize,
    connections: Rc<Connections>,
    /// The permit that a request has waited for, while that request selects its endpoint.
    pub(super) granted_permit: RefCell<Option<ConnectionPermit>>,
    pub(super) tick_clock: Rc<TickClock>,
}

/// One worker's connections to one server. The pools of successive configurations share them, so every field outlives a reload.
#[derive(Default)]
struct Connections {
    idle: RefCell<Vec<IdleConnection>>,
    http2_conns: RefCell<Vec<Rc<Http2Connection>>>,
    /// The number of connections that are open or being opened.
    open_connection_count: Rc<Cell<usize>>,
    /// The task that gives up idle connections when other workers need them.
    shortage_watcher: RefCell<Option<JoinHandle<()>>>,
    /// Whether some of the endpoint's spare connections may come from this pool.
    has_spares: Cell<bool>,
    /// Whether the pool is opening a connection that may use HTTP/2. Other requests could share such a connection.
    is_opening_http2: Cell<bool>,
    protocol: Cell<Option<HttpVersion>>,
    /// Whether the server was removed, or needs other connections. A retired pool stores no connections.
    is_retired: Cell<bool>,
}

struct IdleConnection {
    connection: Http1Connection,
    idle_since_tick: u32,
    /// The time at which the server's keep-alive timeout or the configured idle timeout expires the connection.
    expires_at: Option<Instant>,
}

impl IdleConnection {
    fn is_unusable(&self) -> bool {
        is_past(self.expires_at) || self.connection.is_unusable()
    }
}

/// Returns how long a connection may stay idle if the server closes it after `keep_alive`.
fn safe_idle_time(keep_alive: Duration) -> Duration {
    keep_alive - KEEP_ALIVE_MARGIN.min(keep_alive / 2)
}

/// The result of a pool checkout: an open connection, or a permit to open one.
pub(crate) enum Checkout {
    Lease(Lease),
    PermitToConnect(ConnectPermit),
}

impl EndpointPool {
    pub(crate) fn new(
        state: &Arc<UpstreamState>,
        endpoint: &Arc<Endpoint>,
        queue: &Rc<PendingQueue>,
        worker: usize,
        ticks: &Rc<TickClock>,
    ) -> Rc<Self> {
        let pool = Self {
            endpoint: Arc::clone(endpoint),
            queue: Rc::clone(queue),
            worker_index: worker,
            connections: Rc::default(),
            granted_permit: RefCell::default(),
            tick_clock: Rc::clone(ticks),
            upstream_state: Arc::clone(state),
        };
        pool.connections.protocol.set(pool.target().http_version);
        Rc::new(pool)
    }

    /// Returns a pool that has the same connections, for another endpoint of the same server.
    pub(crate) fn successor(&self, state: &Arc<UpstreamState>, endpoint: &Arc<Endpoint>) -> Rc<Self> {
        let pool = Rc::new(Self {
            upstream_state: Arc::clone(state),
            endpoint: Arc::clone(endpoint),
            queue: Rc::clone(&self.queue),
            worker_index: self.worker_index,
            connections: Rc::clone(&self.connections),
            granted_permit: RefCell::default(),
            tick_clock: Rc::clone(&self.tick_clock),
        });
        for connection in pool.connections.http2_conns.borrow().iter() {
            connection.server_silence_max.set(state.config.response_timeout);
        }
        // The task would keep the previous configuration in memory.
        if let Some(watcher) = pool.connections.shortage_watcher.take() {
            watcher.abort();
            pool.watch_for_shortage();
        }
        pool
    }

    /// Whether one of the two pools is a successor of the other, or both are the same.
    pub(crate) fn shares_connections_with(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.connections, &other.connections)
    }

    pub(crate) fn target(&self) -> &TargetAddressing {
        &self.upstream_state.targets[self.endpoint.target_index]
    }

    pub(super) fn limit(&self) -> &ConnectionLimit {
        &self.endpoint.server.connection_limit
    }

    pub(super) fn is_retired(&self) -> bool {
        self.connections.is_retired.get()
    }

    /// Records a failed request to the endpoint. `cause` is `None` for a response with a failing status.
    pub(crate) fn record_failure(&self, cause: Option<UpstreamFailure>) {
        self.endpoint.server.record_cause(cause);
        if self.upstream_state.record_failure(&self.endpoint, Instant::now) {
            tokio::spawn(watch_for_restart(
                Arc::clone(&self.upstream_state.persistent),
                Arc::clone(&self.endpoint.server),
            ));
        }
    }

    /// Records a failed attempt to connect to the endpoint.
    pub(crate) fn record_connect_failure(&self, error: &UpstreamError) {
        self.record_failure(error.failure_label());
        if matches!(error, UpstreamError::Connect(_)) {
            self.upstream_state
                .record_probe(&self.endpoint, false, Instant::now());
        }
    }

    /// Returns whether load balancing uses the number of requests in flight.
    pub(super) fn tracks_requests_in_flight(&self) -> bool {
        self.upstream_state.config.balance == Balance::LeastRequest
    }

    pub(crate) fn counters(&self) -> &WorkerCounters {
        self.upstream_state.worker_counters(self.worker_index)
    }

    /// Returns whether a request can be sent now, or a connection can be opened for it. `protocol` is the required HTTP
    /// version, if any.
    pub(crate) fn has_capacity(&self, protocol: Option<HttpVersion>) -> bool {
        self.connections
            .http2_conns
            .borrow_mut()
            .retain(|it| !it.is_unusable());
        let can_share = |it: &Rc<Http2Connection>| protocol != Some(HttpVersion::Http1) && it.has_capacity();
        // An idle connection that turns out to be closed frees capacity for a new one.
        !self.connections.idle.borrow().is_empty()
            || self.connections.http2_conns.borrow().iter().any(can_share)
            || self.needs_only_permit(protocol)
                && (self.limit().has_free_permit()
                    || self.granted_permit.borrow().is_some()
                    || self.is_exempt_from_limit(protocol))
    }

    /// Returns a connection that can take a request now, or a permit to open one; `None` if the pool is at capacity. With
    /// `needs_new`, idle HTTP/1 connections are not reused.
    pub(crate) fn reserve(
        self: &Rc<Self>,
        needs_new: bool,
        protocol: Option<HttpVersion>,
    ) -> Option<Checkout> {
        let may_share = protocol != Some(HttpVersion::Http1);
        let shared = || may_share.then(|| self.checkout_http2()).flatten();
        let lease = if needs_new {
            // The idle connections may all be closed, like the one that just failed.
            self.connections.idle.borrow_mut().pop();
            shared()
        } else {
            self.checkout_idle().or_else(shared)
        };
        lease
            .map(Checkout::Lease)
            .or_else(|| self.add_connection(needs_new, protocol))
    }

    /// Returns a spare connection or a permit to open one, if the endpoint's limit allows this worker another connection.
    #[cold]
    fn add_connection(self: &Rc<Self>, needs_new: bool, protocol: Option<HttpVersion>) -> Option<Checkout> {
        if !self.needs_only_permit(protocol) {
            return None;
        }
        let permit = self.granted_permit.take().or_else(|| self.limit().try_acquire());
        if permit.is_none() && !self.is_exempt_from_limit(protocol) {
            return None;
        }
        // With `needs_new`, the spare is closed to make room.
        let spare = permit
            .as_ref()
            .and_then(|_| self.take_spare())
            .filter(|_| !needs_new);
        let guard = ConnectionCountGuard::new(&self.connections.open_connection_count, &self.queue, permit);
        Some(match spare {
            Some(stream) => {
                let connection = Connection::Http1(Http1Connection::new(stream, Some(guard)));
                Checkout::Lease(Lease::new(self, connection, true))
            }
            None => Checkout::PermitToConnect(ConnectPermit::new(self, protocol, guard)),
        })
    }

    fn checkout_http2(self: &Rc<Self>) -> Option<Lease> {
        let shared = self.connections.http2_conns.borrow();
        let connection = shared.iter().find(|connection| connection.has_capacity())?;
        Some(Lease::shared(self, connection, true))
    }

    /// Takes the most recently used idle connection that is still open, and drops any closed ones that it finds.
    fn checkout_idle(self: &Rc<Self>) -> Option<Lease> {
        let mut pooled = self.connections.idle.borrow_mut();
        let idle = std::iter::from_fn(|| pooled.pop()).find(|idle| !idle.is_unusable())?;
        Some(Lease::new(self, Connection::Http1(idle.connection), true))
    }

    /// Returns whether a request with a permit may connect. Requests that can use HTTP/2 must wait instead while a potential
    /// HTTP/2 connection is still opening or its stream limit is unknown.
    pub(super) fn needs_only_permit(&self, protocol: Option<HttpVersion>) -> bool {
        let shared = self.connections.http2_conns.borrow();
        let is_settled = |it: &Rc<Http2Connection>| it.is_stream_limit_known.get() || it.sender.is_closed();
        let none_pending = || !self.connections.is_opening_http2.get() && shared.iter().all(is_settled);
        protocol == Some(HttpVersion::Http1) || none_pending()
    }

    /// Returns whether a connection needs no permit. A worker cannot use the HTTP/2 connections of the others, which may never
    /// become idle, so it can always open one.
    fn is_exempt_from_limit(&self, protocol: Option<HttpVersion>) -> bool {
        self.is_exempt_if_http2(protocol)
            && (self.target().http_version == Some(HttpVersion::Http2) || self.limit().is_http2())
    }

    pub(super) fn is_exempt_if_http2(&self, protocol: Option<HttpVersion>) -> bool {
        protocol.or(self.target().http_version) != Some(HttpVersion::Http1)
            && self.connections.open_connection_count.get() == 0
    }

    /// Returns an HTTP/1 connection to the pool. `keep_alive` is the idle timeout that the server announced, if any.
    pub(super) fn return_connection(self: &Rc<Self>, line: Http1Connection, keep_alive: Option<Duration>) {
        if line.is_closing() || self.connections.is_retired.get() {
            return;
        }
        let config = &self.upstream_state.config;
        let bounds = [keep_alive.map(safe_idle_time), config.idle_connection_timeout];
        let idle_max = bounds.into_iter().flatten().min();
        let idle = IdleConnection {
            connection: line,
            idle_since_tick: self.tick_clock.now(),
            expires_at: idle_max.and_then(|idle_max| Instant::now().checked_add(idle_max)),
        };
        if self.limit().is_scarce() {
            self.add_spare(idle);
        } else if self.connections.idle.borrow().len() < config.idle_connections {
            self.connections.idle.borrow_mut().push(idle);
            self.watch_for_shortage();
            self.queue.wake_one();
        }
    }

    /// Closes connections that have been idle for `idle_ticks_max` or are dead.
    pub(crate) fn close_idle_connections(&self, idle_ticks_max: u32) {
        let now = self.tick_clock.now();
        let keep = |idle: &IdleConnection| {
            !idle.is_unusable() && now.wrapping_sub(idle.idle_since_tick) < idle_ticks_max
        };
        self.connections.idle.borrow_mut().retain(keep);
        self.connections.http2_conns.borrow_mut().retain(|connection| {
            let is_idle = connection.active_streams.get() == 0;
            let is_old = now.wrapping_sub(connection.idle_since_tick.get()) >= idle_ticks_max;
            !(connection.sender.is_closed() || is_idle && is_old || connection.is_idle_expired())
        });
        self.close_old_spares(idle_ticks_max);
    }

    /// Retires the pool: closes idle connections and stores no more. Requests in flight run to
    /// completion.
    pub(crate) fn retire(&self) {
        self.connections.is_retired.set(true);
        self.connections.idle.borrow_mut().clear();
        self.connections.http2_conns.borrow_mut().clear();
        self.close_old_spares(0);
        self.connections
            .shortage_watcher
            .take()
            .iter()
            .for_each(JoinHandle::abort);
    }
}

/// A permit to open a connection. It counts toward the endpoint's connection limit until it is dropped.
pub(crate) struct ConnectPermit {
    pub(crate) pool: Rc<EndpointPool>,
    /// The HTTP version that the connection must use, if one is required.
    pub(crate) required_version: Option<HttpVersion>,
    may_be_http2: bool,
    /// Counts the connection for as long as it is open.
    count_guard: Option<ConnectionCountGuard>,
}

impl ConnectPermit {
    fn new(
        pool: &Rc<EndpointPool>,
        protocol: Option<HttpVersion>,
        count_guard: ConnectionCountGuard,
    ) -> Self {
        let is_shared = protocol.or(pool.connections.protocol.get()) != Some(HttpVersion::Http1);
        if is_shared {
            pool.connections.is_opening_http2.set(true);
        }
        Self {
            pool: Rc::clone(pool),
            required_version: protocol,
            may_be_http2: is_shared,
            count_guard: Some(count_guard),
        }
    }

    /// Takes the guard that counts the connection as open. The caller drops it when the connection closes.
    pub(crate) fn take_count_guard(&mut self) -> Option<ConnectionCountGuard> {
        self.count_guard.take()
    }

    /// Returns a lease of the newly opened HTTP/1 connection.
    pub(crate) fn lease_http1(self, line: Http1Connection) -> Lease {
        if self.required_version.is_none() {
            self.pool.connections.protocol.set(Some(HttpVersion::Http1));
            self.pool.limit().set_http2(false);
        }
        Lease::new(&self.pool, Connection::Http1(line), false)
    }

    /// Adds the newly opened HTTP/2 connection to the pool, and returns a lease of one of its streams together with the
    /// connection. `silence` tracks the time since the server last sent data.
    pub(crate) fn lease_http2(
        self,
        sender: http2::RequestSender,
        silence: Rc<ServerSilenceTimer>,
    ) -> (Lease, Rc<Http2Connection>) {
        let pool = &self.pool;
        pool.connections.protocol.set(Some(HttpVersion::Http2));
        pool.limit().set_http2(true);
        let connection = Rc::new(Http2Connection {
            sender,
            active_streams: Cell::new(0),
            streams_max: Cell::new(1),
            is_stream_limit_known: Cell::new(false),
            has_received_goaway: Cell::new(false),
            silence_timer: silence,
            server_silence_max: Cell::new(pool.upstream_state.config.response_timeout),
            idle_since_tick: Cell::new(pool.tick_clock.now()),
            was_used: Cell::new(false),
            idle_deadline: Cell::default(),
        });
        if !pool.connections.is_retired.get() {
            pool.connections
                .http2_conns
                .borrow_mut()
                .push(Rc::clone(&connection));
            pool.watch_for_shortage();
        }
        (Lease::shared(pool, &connection, false), connection)
    }
}

impl Drop for ConnectPermit {
    fn drop(&mut self) {
        if self.may_be_http2 {
            self.pool.connections.is_opening_http2.set(false);
            self.pool.queue.wake_all();
        }
    }
}
