//! The state of a client connection that its requests and its worker share: progress, signals and lifecycle.
//!
//! - `worker`: the state of all connections on one thread.
//! - `listener`: a worker's view of a listener.
//! - `io_state`: the I/O counters of a connection.
//! - `timeouts`: idle, header, body and send timeouts.
//! - `overload`: closes connections when memory is exhausted.

pub(crate) mod io_state;
pub(crate) mod listener;
pub(crate) mod overload;
pub(crate) mod timeouts;
pub(crate) mod worker;

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;
use std::time::Instant;

use http::HeaderMap;
use weir_node::admission::Slots;

use crate::connection::worker::Worker;
use crate::protocol::body::{ActiveUploads, UploadMonitor};
use crate::protocol::headers::forwarded::ClientPeer;
use crate::protocol::http1::Violation;
use crate::protocol::http2::{RecentValues, reallocate_header_values};
use crate::runtime::memory_budget::Pressure;
use crate::state::connection_limit::ClientPermit;
use crate::state::connection_slots::Urgency;
use crate::state::generation::WorkerConfig;
use crate::upstream::{PinnedConnection, TunnelStream};
use io_state::ConnectionIo;
use listener::WorkerListener;
use timeouts::{ActivityTracker, BUSY_IDLE_TIME_MAX, EvictableIdleTicks, TimeoutStatus, TimeoutTicks};

/// The estimated buffer sizes of a blocked body, of incomplete request headers, and of an idle connection. Load shedding uses
/// these estimates only to choose which connections to close, and how many. The next memory sample shows how much was actually
/// freed.
const BLOCKED_BODY_ESTIMATED_BYTES: u64 = 128 << 10;
const PARTIAL_HEAD_ESTIMATED_BYTES: u64 = 64 << 10;
const IDLE_CONNECTION_ESTIMATED_BYTES: u64 = 16 << 10;
/// One in this many HTTP/2 responses of a connection adds all its header values to the HPACK table.
const RESPONSES_PER_FULL_HPACK_INDEXING: u32 = 256;

/// A command from the worker to a connection. Later variants override earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Signal {
    /// Continue serving.
    Serve,
    /// Ask the client to use another connection for further requests, without failing any: with a GOAWAY in HTTP/2, and with
    /// the next response in HTTP/1.
    DiscourageReuse,
    /// Close to make room for a new client, but first serve a request of which any part has arrived.
    Evict,
    /// Finish the requests in flight, then close.
    Drain,
    /// Close immediately, for example because no complete request arrived in time.
    Close,
}

/// The state of a client connection, shared by its requests and its worker.
pub(super) struct Connection {
    worker: Rc<Worker>,
    listener: Rc<WorkerListener>,
    /// The remote end of the socket.
    socket_peer: ClientPeer,
    /// The client's identity, if it came from a PROXY header or a TLS handshake rather than from the socket alone.
    peer: OnceCell<Box<ClientPeer>>,
    signal: Cell<Signal>,
    waker: RefCell<Option<Waker>>,
    requests_in_flight: Cell<u32>,
    /// The number of responses started.
    response_count: Cell<u32>,
    /// The time of the last HTTP/1 response.
    last_response_at: Cell<Option<Instant>>,
    recent_header_values: OnceCell<Box<RecentValues>>,
    activity: ActivityTracker,
    io_state: Arc<ConnectionIo>,
    tunnel: RefCell<Option<Box<Tunnel>>>,
    /// The HTTP/2 request bodies in progress.
    uploads: Rc<ActiveUploads>,
    /// The buffered bytes of HTTP/2 request bodies that wait for their upstreams.
    buffered_upload_bytes: Cell<usize>,
    /// Whether the current HTTP/1 request is waiting for a rate limit decision.
    pub(super) is_request_queued: Cell<bool>,
    queued_request_bytes: Cell<usize>,
    /// Whether all requests so far may have come from an untrusted proxy.
    pub(super) may_be_untrusted_proxy: Cell<bool>,
    /// The upstream connection that is pinned to this client, if any.
    pinned_upstream: Rc<PinnedConnection>,
}

/// The upstream side of a connection that has switched protocols.
pub(super) struct Tunnel {
    /// `None` if there is no upstream connection to take over.
    pub(super) upstream: Option<TunnelStream>,
    pub(super) _request_guard: RequestGuard,
}

impl Connection {
    /// Creates a connection of `worker` to `peer`, accepted on `listener`. Unused request bodies are discarded for up to
    /// `discard_timeout`.
    pub(super) fn new(
        (worker, listener): (Rc<Worker>, Rc<WorkerListener>),
        peer: ClientPeer,
        discard_timeout: Duration,
    ) -> Self {
        Self {
            activity: ActivityTracker::new(worker.tick_clock.now()),
            worker,
            listener,
            socket_peer: peer,
            peer: OnceCell::new(),
            signal: Cell::new(Signal::Serve),
            waker: RefCell::new(None),
            requests_in_flight: Cell::new(0),
            response_count: Cell::new(0),
            last_response_at: Cell::new(None),
            recent_header_values: OnceCell::new(),
            io_state: Arc::default(),
            tunnel: RefCell::new(None),
            uploads: Rc::new(ActiveUploads::new(discard_timeout)),
            buffered_upload_bytes: Cell::new(0),
            is_request_queued: Cell::new(false),
            queued_request_bytes: Cell::new(0),
            may_be_untrusted_proxy: Cell::new(true),
            pinned_upstream: Rc::default(),
        }
    }

    pub(super) fn pinned_upstream(&self) -> &Rc<PinnedConnection> {
        &self.pinned_upstream
    }

    pub(super) fn worker(&self) -> &Rc<Worker> {
        &self.worker
    }

    pub(super) fn listener(&self) -> &Rc<WorkerListener> {
        &self.listener
    }

    /// Returns the configuration for a new request: the current one, or the last one that included this connection's listener.
    pub(super) fn config(&self) -> Rc<WorkerConfig> {
        let plan = self.worker.config();
        self.listener.config_before_removal().cloned().unwrap_or(plan)
    }

    /// Returns whether a client that closes this connection while it is idle gets a reset instead of a FIN.
    ///
    /// Otherwise a proxy cannot reuse its port during `TIME_WAIT`, and Traefik closes all but two idle connections. Only
    /// forward-auth listeners do this, because some systems discard unread data on a reset (docs/internals/adr/0071).
    pub(super) fn resets_after_idle_close(&self) -> bool {
        let generation = self.config();
        let listeners = &generation.shared.config().downstream.forward_auth_listeners;
        listeners.contains(&self.listener.index())
    }

    pub(super) fn peer(&self) -> &ClientPeer {
        self.peer.get().map_or(&self.socket_peer, |peer| peer)
    }

    /// Records the identified client once HTTP can begin, and restarts the timeout for request headers.
    pub(super) fn set_peer(&self, peer: ClientPeer) {
        if self.peer.set(Box::new(peer)).is_ok() {
            self.activity.begin_http(self.worker.tick_clock.now());
        }
    }

    /// Sends `signal` to the connection's task.
    pub(super) fn signal(&self, signal: Signal) {
        if signal > self.signal.get() {
            self.signal.set(signal);
            if signal >= Signal::Drain {
                self.uploads.set_closing();
            }
            self.wake();
        }
    }

    /// Returns the number of requests whose responses have not ended.
    pub(super) fn requests_in_flight(&self) -> u32 {
        self.requests_in_flight.get()
    }

    /// Whether the connection closes after its requests in flight.
    pub(super) fn is_draining(&self) -> bool {
        self.signal.get() >= Signal::Drain
    }

    /// Whether the connection may wait for another request.
    pub(super) fn allows_keep_alive(&self) -> bool {
        self.signal.get() < Signal::Evict
    }

    /// Returns the ticks for which this has been an idle keep-alive connection, if it may be closed for a new client.
    fn evictable_idle_ticks(&self, idle_min: EvictableIdleTicks, urgency: Urgency) -> Option<u32> {
        let is_unused =
            self.requests_in_flight.get() == 0 && self.uploads.is_empty() && self.allows_keep_alive();
        let now = self.worker.tick_clock.now();
        let ticks = self.activity.keep_alive_ticks(&self.io_state, now)?;
        (is_unused && self.activity.is_evictable(ticks, idle_min, urgency)).then_some(ticks)
    }

    /// Wakes the connection's task, unless it is the task that `cx` belongs to.
    pub(super) fn wake_unless_current_task(&self, cx: &Context<'_>) {
        let waker = self.waker.borrow();
        let others = waker.iter().filter(|waker| !waker.will_wake(cx.waker()));
        others.for_each(Waker::wake_by_ref);
    }

    /// Wakes the connection's task.
    pub(super) fn wake(&self) {
        self.waker.borrow().iter().for_each(Waker::wake_by_ref);
    }

    /// Counts this connection toward its client's limit. Returns `None` if the client has too many. A trusted proxy
    /// represents many clients, and has no limit.
    pub(super) fn acquire_client_permit(&self) -> Option<Option<ClientPermit>> {
        match self.worker.client_connection_limit() {
            Some(limit) if !self.peer().is_trusted => limit.try_acquire(self.peer().address).map(Some),
            _ => Some(None),
        }
    }

    /// Closes the connection if it exceeds `timeouts` or falls below their minimum data rates. Must be called at each tick.
    pub(super) fn check_timeouts(&self, timeouts: &TimeoutTicks) {
        let now = self.worker.tick_clock.now();
        self.uploads.check_rates(timeouts.body, timeouts.body_bytes_min);
        if self.requests_in_flight.get() == 0 && !self.uploads.is_empty() {
            // An HTTP/2 upload that outlasts its response keeps the connection from being idle.
            self.activity.end_request(&self.io_state, now);
        }
        let mut timeouts = *timeouts;
        if self.is_draining() {
            timeouts.discard_input = timeouts.discard_while_draining;
        }
        let (activity, in_flight) = (&self.activity, self.requests_in_flight.get());
        match activity.check_timeouts(&self.io_state, in_flight, now, &timeouts) {
            // Polling a blocked connection records how much the client has received.
            TimeoutStatus::Active if self.io_state.is_write_blocked() => self.wake(),
            // Wake the connection so that it can check whether its upload window may grow again.
            TimeoutStatus::Active if self.buffered_upload_bytes.get() > 0 => self.wake(),
            TimeoutStatus::Active => {}
            TimeoutStatus::Idle => self.signal(Signal::Drain),
            TimeoutStatus::Expired => self.abort(),
            TimeoutStatus::SlowBody => {
                self.io_state.fail_body(Violation::BodyTooSlow);
                self.wake();
            }
        }
    }

    /// Closes the connection now, even with requests in flight.
    pub(super) fn abort(&self) {
        self.io_state.abort();
        self.signal(Signal::Close);
    }

    /// Records the bytes of HTTP/2 request bodies that wait for their upstreams.
    pub(super) fn set_buffered_upload_bytes(&self, bytes: usize) {
        let before = self.buffered_upload_bytes.replace(bytes);
        self.worker.memory().update_buffered_upload_bytes(before, bytes);
    }

    /// Records the bytes that are buffered for requests that are not being forwarded yet.
    #[inline]
    pub(super) fn set_queued_request_bytes(&self, bytes: usize) {
        let before = self.queued_request_bytes.replace(bytes);
        if before != bytes {
            self.worker.memory().update_waiting_body_bytes(before, bytes);
        }
    }

    /// Estimates the memory that closing this connection frees. Zero if it has requests and none of them is blocked.
    pub(super) fn reclaimable_bytes(&self) -> u64 {
        let io_state = &self.io_state;
        if io_state.is_aborted() {
            return 0;
        }
        let writes = u32::from(io_state.is_write_blocked());
        let responses = self.activity.blocked_response_count().max(writes);
        let requests = u32::from(io_state.is_receiving_body() && !io_state.awaits_body());
        let blocked = u64::from(responses + requests) * BLOCKED_BODY_ESTIMATED_BYTES
            + self.buffered_upload_bytes.get() as u64;
        match self.requests_in_flight.get() {
            0 if self.activity.has_read_since_request(io_state) => blocked + PARTIAL_HEAD_ESTIMATED_BYTES,
            0 => blocked + IDLE_CONNECTION_ESTIMATED_BYTES,
            _ => blocked,
        }
    }

    /// Records that the client uses HTTP/2.
    pub(super) fn set_http2(&self) {
        self.activity.set_http2();
    }

    /// Returns whether the next HTTP/2 response adds all its headers to the HPACK table, including those with unique values.
    /// Later responses can then refer to the header names by index.
    pub(super) fn should_index_all_headers(&self) -> bool {
        let response_count = self.response_count.get();
        response_count.is_multiple_of(RESPONSES_PER_FULL_HPACK_INDEXING)
    }

    /// Records an HTTP/1 response at `now` to a request from `started_at`, and returns whether it should end the connection to
    /// make room for a waiting client. A busy client keeps its slot, because it would only join those that wait.
    pub(super) fn yields_slot(&self, started_at: Instant, now: Instant) -> bool {
        let (slots, previous) = (
            self.worker.connection_slots(),
            self.last_response_at.replace(Some(now)),
        );
        if previous.is_some_and(|at| started_at <= at + BUSY_IDLE_TIME_MAX) {
            return false;
        }
        if previous.is_some() {
            slots.record_resumption(now);
        }
        slots.has_waiting_clients()
    }

    pub(super) fn count_response(&self) {
        self.response_count.set(self.response_count.get().wrapping_add(1));
    }

    /// Prepares an upstream's response headers for the HPACK table of this connection.
    pub(super) fn prepare_for_hpack(&self, headers: &mut HeaderMap) {
        if !self.should_index_all_headers() {
            let recent = self.recent_header_values.get_or_init(Box::default);
            recent.index_only_repeated(headers);
        }
        reallocate_header_values(headers);
    }

    /// Records that a part of a response body starts or stops waiting for the client.
    pub(super) fn set_response_blocked(&self, is_waiting: bool) {
        self.activity.set_response_blocked(is_waiting);
    }

    /// The HTTP/2 request bodies in progress.
    pub(super) fn uploads(&self) -> &Rc<ActiveUploads> {
        &self.uploads
    }

    /// Records the start of a response. `upload` is the request body, if that is an HTTP/2 stream.
    pub(super) fn begin_response(&self, upload: Option<&UploadMonitor>) {
        match upload {
            Some(upload) => upload.record_response_start(),
            None => self.activity.begin_response(),
        }
    }

    /// Makes the connection a tunnel once its response has switched protocols.
    pub(super) fn become_tunnel(&self, tunnel: Tunnel) {
        *self.tunnel.borrow_mut() = Some(Box::new(tunnel));
        self.activity.begin_tunnel(self.worker.tick_clock.now());
    }

    /// Whether the connection becomes a tunnel after the current response.
    pub(super) fn has_pending_tunnel(&self) -> bool {
        self.tunnel.borrow().is_some()
    }

    /// Takes the tunnel, once HTTP processing has ended.
    pub(super) fn take_tunnel(&self) -> Option<Box<Tunnel>> {
        self.tunnel.take()
    }

    /// Returns the I/O state that is shared with the transport.
    pub(super) fn io_state(&self) -> &Arc<ConnectionIo> {
        &self.io_state
    }

    /// Returns the worker's current signal, and registers the calling task to be woken by the next one.
    pub(super) fn poll_signal(&self, cx: &Context<'_>) -> Signal {
        self.worker.count_io_step();
        let mut waker = self.waker.borrow_mut();
        if !waker.as_ref().is_some_and(|known| known.will_wake(cx.waker())) {
            *waker = Some(cx.waker().clone());
        }
        self.signal.get()
    }
}

/// Counts a request as in flight, from its headers to the end of its response.
pub(super) struct RequestGuard {
    connection: Rc<Connection>,
    /// Whether the request is one of the reserved number of requests that the node admits even at critical memory pressure.
    uses_memory_reserve: bool,
    /// The request's concurrency slots, which are released when the exchange ends.
    pub(super) slots: Slots,
}

impl RequestGuard {
    pub(super) fn new(connection: &Rc<Connection>) -> Self {
        let worker = &connection.worker;
        let is_critical = worker.memory().pressure() >= Pressure::Critical;
        let uses_reserve = is_critical && worker.memory().try_enter_reserve();
        worker.is_over_memory_reserve.set(is_critical && !uses_reserve);
        Self::begin(connection, uses_reserve)
    }

    /// Creates the guard of an established tunnel. A tunnel does not use the node's reserve of requests for critical memory
    /// pressure.
    pub(super) fn for_tunnel(connection: &Rc<Connection>) -> Self {
        Self::begin(connection, false)
    }

    fn begin(connection: &Rc<Connection>, uses_memory_reserve: bool) -> Self {
        connection.requests_in_flight.update(|count| count + 1);
        connection.worker.metrics_shard().requests_in_flight.add(1);
        Self {
            connection: Rc::clone(connection),
            uses_memory_reserve,
            slots: Slots::default(),
        }
    }

    /// Returns the connection of the request.
    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let connection = &self.connection;
        if self.uses_memory_reserve {
            connection.worker.memory().leave_reserve();
        }
        connection.requests_in_flight.update(|count| count - 1);
        let now = connection.worker.tick_clock.now();
        connection.activity.end_request(&connection.io_state, now);
        connection.worker.metrics_shard().requests_in_flight.sub(1);
    }
}
