//! One worker's connections to one endpoint: made, lent to one request at a time, kept while idle; or, with
//! HTTP/2, shared by many.
//!
//! Never shared between threads, so nothing here locks. Idle connections are lent last in, first out: the
//! warmest first, and those that traffic no longer needs grow old and are closed.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: failures are timed by a real clock"
)]

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use http::Request;
use tokio::task::spawn_local;

use super::pending_queue::Queue;
use super::pinned::Personal;
use crate::protocol::body::{Progress, RequestBody};
use crate::protocol::http2::responder::Reply;
use crate::runtime::ticks::Ticks;
use crate::telemetry::metrics::registry::UpstreamFailure;
use crate::upstream::client::body_timeout::Watch;
use crate::upstream::client::http1::{FarEnd, Line};
use crate::upstream::client::http2;
use crate::upstream::client::http2::liveness::Silence;
use crate::upstream::client::late_upload::LateUpload;
use crate::upstream::cluster::endpoint::Endpoint;
use crate::upstream::cluster::state::{Slot, UpstreamState};
use crate::upstream::cluster::target::{Speaks, TargetInfo};
use crate::upstream::load_balancer::worker::Upstream;
use crate::upstream::request::attempt::Sent;
use weir_settings::config::Balance;

/// Most requests that share one HTTP/2 connection, if the server allows as many: the least that RFC 9113 §6.5.2
/// recommends. More would share one window, and one processor of the server.
pub(crate) const STREAMS_MAX: usize = 100;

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
    open: Cell<usize>,
    open_max: usize,
    /// One is being opened that others may share.
    opens_shared: Cell<bool>,
    speaks: Cell<Option<Speaks>>,
    /// The endpoint is gone: nothing is kept any more.
    is_retired: Cell<bool>,
    ticks: Rc<Ticks>,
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

fn is_past(until: Option<Instant>) -> bool {
    until.is_some_and(|until| until <= Instant::now())
}

/// How long a connection may be idle whose server ends it after `said`.
fn before_end(said: Duration) -> Duration {
    said - END_MARGIN.min(said / 2)
}

/// An HTTP/2 connection.
pub(crate) struct Multiplexed {
    sender: http2::Sender,
    in_use: Cell<usize>,
    /// Streams that the server allows; one until it has said.
    streams_max: Cell<usize>,
    /// The server has said how many, or took too long to.
    is_settled: Cell<bool>,
    /// The server has said GOAWAY.
    is_leaving: Cell<bool>,
    /// A server that is silent for as long as a response may take gets no further requests, until it says anything.
    silence: Rc<Silence>,
    silence_max: Duration,
    idle_since: Cell<u32>,
    /// When it is over, once it is idle, before that is too long ago.
    idle_until: Cell<Option<Instant>>,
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
            open: Cell::new(0),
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

    /// Whether it is of `upstream`, and still in use.
    pub(crate) fn serves(&self, upstream: &Upstream) -> bool {
        !self.is_retired.get() && Arc::ptr_eq(&self.state, &upstream.state)
    }

    /// Notes that a request to the endpoint failed.
    pub(crate) fn failed(&self) {
        self.state.failed(&self.endpoint, Instant::now);
    }

    /// Whether the choice goes by requests in flight.
    fn counts_load(&self) -> bool {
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
    fn release(&self, line: Line, keep_alive: Option<Duration>) {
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

impl Multiplexed {
    /// Whether it is known how many streams the server allows.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled.get()
    }

    /// Whether h2 opens no further streams.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    fn has_room(&self) -> bool {
        self.in_use.get() < self.streams_max.get() && !self.is_closing()
    }

    /// Whether it takes no further requests, as far as is known.
    fn is_closing(&self) -> bool {
        self.sender.is_closed()
            || self.is_leaving.get()
            || self.silence.lasts(self.silence_max)
            || self.is_past()
    }

    /// Whether it has been idle for as long as the configuration allows.
    fn is_past(&self) -> bool {
        self.in_use.get() == 0 && is_past(self.idle_until.get())
    }

    /// Whether it is of no use to anybody.
    fn is_over(&self) -> bool {
        self.sender.is_closed() || self.in_use.get() == 0 && self.is_closing()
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
        pool.open.set(pool.open.get() + 1);
        Self {
            pool: Rc::clone(pool),
            speaks,
            is_shared,
            open: Some(Open(Rc::clone(pool))),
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

/// One connection, counted for as long as it is open.
pub(crate) struct Open(Rc<Pool>);

impl Open {
    /// The server allows this many streams on `connection`.
    pub(crate) fn allow_streams(&self, connection: &Multiplexed, streams: usize) {
        let former = connection.streams_max.replace(streams.min(STREAMS_MAX));
        if connection.streams_max.get() != former {
            self.settle(connection);
        }
    }

    /// What is known of `connection` now is all that will be.
    pub(crate) fn settle(&self, connection: &Multiplexed) {
        connection.is_settled.set(true);
        self.0.queue.room_for_many();
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.set(self.0.open.get() - 1);
        self.0.queue.room_for_one();
    }
}

/// A connection lent to one request. Dropping it closes the connection, unless others share it.
pub(crate) struct Lease {
    /// `None` once it was given back.
    connection: Option<Connection>,
    pool: Rc<Pool>,
    /// It has carried a request before, and may have died since.
    pub(crate) is_reused: bool,
    /// When the response has to have ended.
    pub(crate) deadline: Option<Instant>,
    /// The longest pause in the body of the response.
    pub(crate) idle_timeout: Duration,
    /// The request is in flight until this is dropped.
    pub(crate) carries_request: bool,
    /// How far the body of the request has come, if it has one.
    pub(crate) request: Option<Rc<Progress>>,
    /// The server has answered in HTTP/1.0, which has no way to send a body whose
    /// length is not known.
    pub(crate) is_last: bool,
    /// The response is a redirect or an error, so the server may not want the rest of the request.
    pub(crate) is_rejected: bool,
    /// How long the server keeps the connection without a request, if it says so.
    pub(crate) keep_alive: Option<Duration>,
    /// Whose it is from now on: somebody has signed in on it.
    pub(crate) owner: Option<Rc<Personal>>,
}

enum Connection {
    Http1(Line),
    Http2(Rc<Multiplexed>, http2::Upload),
}

impl Lease {
    fn new(pool: &Rc<Pool>, connection: Connection, is_reused: bool) -> Self {
        if pool.counts_load() {
            pool.endpoint.in_flight.fetch_add(1, Relaxed);
        }
        Self {
            connection: Some(connection),
            is_reused,
            deadline: None,
            idle_timeout: pool.state.config.idle_timeout,
            carries_request: false,
            request: None,
            is_last: false,
            is_rejected: false,
            keep_alive: None,
            owner: None,
            pool: Rc::clone(pool),
        }
    }

    /// A connection on which `owner` has signed in before.
    pub(crate) fn personal(pool: &Rc<Pool>, line: Line, owner: &Rc<Personal>) -> Self {
        let mut lease = Self::new(pool, Connection::Http1(line), true);
        lease.owner = Some(Rc::clone(owner));
        lease
    }

    fn shared(pool: &Rc<Pool>, connection: &Rc<Multiplexed>, is_reused: bool) -> Self {
        connection.in_use.set(connection.in_use.get() + 1);
        let connection = Connection::Http2(Rc::clone(connection), http2::Upload::default());
        Self::new(pool, connection, is_reused)
    }

    pub(crate) fn pool(&self) -> &Rc<Pool> {
        &self.pool
    }

    pub(crate) fn speaks(&self) -> Speaks {
        match self.connection {
            Some(Connection::Http2(..)) => Speaks::Http2,
            _ => Speaks::Http1,
        }
    }

    /// By which requests are sent.
    pub(crate) fn by(&self) -> By<'_> {
        match self
            .connection
            .as_ref()
            .expect("only giving it back takes it away")
        {
            Connection::Http1(line) => By::Http1(line),
            Connection::Http2(connection, upload) => By::Http2(connection, upload),
        }
    }

    /// Whether the request body is still being sent.
    pub(crate) fn is_uploading(&self) -> bool {
        match self.by() {
            By::Http1(line) => !line.is_ready(),
            By::Http2(_, upload) => upload.is_running(),
        }
    }

    /// Reports that the response has been read to its end. The connection is returned once the request has ended too.
    pub(crate) fn release(mut self) {
        let Some(progress) = self.request.take().filter(|_| self.is_uploading()) else {
            return self.give_back();
        };
        let upload = LateUpload {
            progress,
            is_rejected: self.is_rejected,
            idle_timeout: self.pool.state.config.idle_timeout,
            deadline: self.deadline,
        };
        if self.owner.is_some()
            && let By::Http1(line) = self.by()
        {
            // The client's next request must find its pinned connection, and waits for the upload there.
            spawn_local(line.supervise(upload));
            return self.give_back();
        }
        spawn_local(async move {
            let has_ended = match self.by() {
                By::Http1(line) => line.supervise(upload).await,
                By::Http2(_, task) => upload.supervise(task.ended()).await,
            };
            if has_ended {
                self.give_back();
            }
        });
    }

    fn give_back(mut self) {
        let is_last = self.is_last;
        if let Some(Connection::Http1(line)) = self.connection.take_if(|it| it.is_http1() && !is_last) {
            match self.owner.take() {
                Some(owner) => owner.keep(&self.pool, line),
                None => self.pool.release(line, self.keep_alive),
            }
        }
    }

    /// The server's end of the connection, which has switched protocols; `None` where it cannot have, or is closed.
    pub(crate) fn into_tunnel(mut self) -> Option<FarEnd> {
        match self.connection.take_if(|it| it.is_http1()) {
            Some(Connection::Http1(line)) => line.into_tunnel(),
            _ => None,
        }
    }

    /// How far the body of the request has come, if it has one.
    pub(crate) fn request(&self) -> Option<&Progress> {
        self.request.as_deref()
    }

    /// Whether no byte of the request had reached the server when it responded or ended the connection.
    pub(crate) fn is_undelivered(&self) -> bool {
        matches!(&self.connection, Some(Connection::Http1(line)) if line.is_undelivered())
    }

    /// Notes that the server takes no further requests over this connection.
    pub(crate) fn leave(&self) {
        if let Some(Connection::Http2(connection, _)) = &self.connection {
            connection.is_leaving.set(true);
        }
    }

    /// Notes that the server broke off a response.
    pub(crate) fn failed(&self) {
        self.pool.failed();
    }

    /// Counts a response that did not come to its end, whoever is to blame.
    pub(crate) fn count(&self, failure: UpstreamFailure) {
        self.pool.slot().failed(failure);
    }

    /// Watches over the body of the response.
    pub(crate) fn watch(&self) -> Watch {
        Watch::new(self.idle_timeout, self.deadline)
    }
}

/// By which requests are sent.
pub(crate) enum By<'l> {
    Http1(&'l Line),
    Http2(&'l Multiplexed, &'l http2::Upload),
}

impl Multiplexed {
    /// Sends `request` at `now`, and returns a future for the response headers.
    pub(crate) fn send(
        &self,
        request: Request<RequestBody>,
        hints: Option<Arc<Reply>>,
        upload: &http2::Upload,
        now: Instant,
    ) -> impl Future<Output = Sent> + use<> {
        self.silence.ask(now);
        self.sender.send(request, hints, upload)
    }
}

impl Connection {
    fn is_http1(&self) -> bool {
        matches!(self, Self::Http1(_))
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let pool = &self.pool;
        pool.slot().in_flight.sub(u64::from(self.carries_request));
        if pool.counts_load() {
            pool.endpoint.in_flight.fetch_sub(1, Relaxed);
        }
        if let Some(Connection::Http2(connection, _)) = self.connection.take() {
            connection.in_use.set(connection.in_use.get() - 1);
            connection.idle_since.set(pool.ticks.now());
            let longest = pool.state.config.idle_connection_timeout;
            connection
                .idle_until
                .set(longest.map(|longest| Instant::now() + longest));
            pool.queue.room_for_one();
        }
    }
}
