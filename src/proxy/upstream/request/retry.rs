//! Sends one request to an upstream over an idle or a new connection, and retries it when that is safe.
//!
//! A failed connection attempt is always retried on another endpoint, because nothing was sent. Any other retry is safe only
//! if sending the request twice has the effect of sending it once: the request was never written, or the server reports that
//! it did not process it (RFC 9113 §6.8, §8.7) or received none of it (RFC 9110 §15.5.9, `client::socket`), or it is idempotent
//! (RFC 9110 §9.2.2, RFC 9112 §9.3.1). Its body, if any, must also have been kept. Retries are bounded by the number of
//! tries and by the upstream's budget. Only refused connections and the replacement of one closed pooled connection are not
//! counted. There is no retry after the response headers have been forwarded.

#![expect(clippy::disallowed_methods, reason = "reads the clock and randomness")]

use std::borrow::Cow;
use std::future::Future;
use std::io;
use std::ops::ControlFlow;
use std::pin::pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures_util::future::Either;
use http::uri::PathAndQuery;
use http::{HeaderValue, Request, StatusCode, header};
use hyper::body::Body as _;
use weir_config::{UpstreamConfig, UpstreamProtocol};

use super::attempt::{Answer, Exchanged, Patience};
use super::debug_events;
use super::replay::{KeptBody, copy_of, is_idempotent};
use crate::protocol::body::{Progress, RequestBody};
use crate::protocol::headers::hop_by_hop::{has, says_close};
use crate::runtime::deferred::{Deferred, boxed, done, later};
use crate::telemetry::metrics::Shard;
use crate::upstream::client::message::{Manner, Sent};
use crate::upstream::cluster::retry_budget::RetryPermit;
use crate::upstream::cluster::target::Speaks;
use crate::upstream::error::{Loss, UpstreamError};
use crate::upstream::load_balancer::tried::Tried;
use crate::upstream::load_balancer::worker::{Upstream, Wish};
use crate::upstream::pool::endpoint_pool::{Pool, Reserved, Ticket};
use crate::upstream::pool::lease::{Connection, Lease};
use crate::upstream::pool::pinned::{Personal, asks_to_sign_in, signs_in};
use crate::upstream::timeouts::Timeouts;

/// The maximum delay before the first retry, which doubles with each retry. The actual delay is random between zero and the
/// maximum, so that requests that failed together are not retried together.
const BACKOFF: Duration = Duration::from_millis(25);

/// The parameters for forwarding a request.
pub(crate) struct Journey<'r> {
    /// The ID of the client's request, for debug events.
    pub(crate) request_id: &'r HeaderValue,
    /// Whether this is a mirrored copy of the client's request.
    pub(crate) is_mirror: bool,
    /// The path and query, which are appended to the target's base path.
    pub(crate) path: Cow<'r, PathAndQuery>,
    /// The load balancing hash, from [`Upstream::hash`].
    pub(crate) hash: Option<u64>,
    pub(crate) shard: &'r Shard,
    /// The upstream connection that is pinned to the client, if any.
    pub(crate) personal: &'r Rc<Personal>,
    /// The time at which forwarding began.
    pub(crate) started: Instant,
    pub(crate) timeouts: Timeouts,
    pub(crate) manner: Manner,
}

/// A request, and the state of its tries on the endpoints of an upstream.
///
/// It owns the request to keep the futures below small, because each is copied as a whole before it runs.
pub(crate) struct Tries<'r> {
    upstream: &'r Upstream,
    journey: Journey<'r>,
    /// Each try takes its body, and leaves the headers.
    request: Request<RequestBody>,
    /// Whether the client sent a Host. Otherwise each endpoint adds its own.
    has_host: bool,
    /// The body of the current try, if it may be sent again.
    kept: Option<KeptBody>,
    is_idempotent: bool,
    /// Tries that remain, the next one included.
    left: u32,
    /// The number of retries so far, excluding those of connection attempts.
    retries: u32,
    tried: Tried,
    /// Whether a closed pooled connection was replaced. All further tries then need a new connection.
    is_fresh: bool,
    /// The required HTTP version, if any.
    speaks: Option<Speaks>,
    /// Whether the request authenticates its connection, which no other client may use afterward.
    signs_in: bool,
    /// The budget permit for the current retry.
    permit: Option<RetryPermit<'r>>,
    /// Whether the response has taken over the request's in-flight count.
    has_answered: bool,
}

impl Drop for Tries<'_> {
    fn drop(&mut self) {
        let slot = self.upstream.slot();
        slot.in_flight.sub(u64::from(!self.has_answered));
    }
}

/// The result of a try: the final result of the request, or the delay before the next try.
type Next = ControlFlow<Result<Answer, UpstreamError>, Duration>;

impl<'r> Tries<'r> {
    /// Counts `request` as in flight to `upstream` from now on.
    pub(crate) fn new(
        upstream: &'r Upstream,
        journey: Journey<'r>,
        mut request: Request<RequestBody>,
    ) -> Self {
        upstream.slot().in_flight.add(1);
        let config = &upstream.state.config;
        let is_idempotent = is_idempotent(request.method());
        if is_idempotent && retries_responses(config) && !journey.manner.is_memory_short {
            request.body_mut().keep(config.retries.body_bytes_max);
        }
        // HTTP/2 has no upgrades (RFC 9113 §8.6).
        let is_upgrade = has(request.headers(), &header::UPGRADE);
        // It has no connection-based authentication either.
        let signs_in = signs_in(request.headers());
        let is_auto_protocol = config.protocol == UpstreamProtocol::Auto;
        Self {
            upstream,
            journey,
            is_idempotent,
            has_host: has(request.headers(), &header::HOST),
            request,
            kept: None,
            left: config.retries.tries,
            retries: 0,
            tried: Tried::default(),
            is_fresh: false,
            speaks: ((is_upgrade || signs_in) && is_auto_protocol).then_some(Speaks::Http1),
            signs_in,
            permit: None,
            has_answered: false,
        }
    }

    /// Returns the time at which the request was ready to be sent.
    pub(crate) fn started(&self) -> Instant {
        self.journey.started
    }

    /// Records the cause of the failure for operators.
    pub(crate) fn note_failure(&self, error: &UpstreamError) {
        self.upstream.note_failure(error);
    }

    fn config(&self) -> &'r UpstreamConfig {
        &self.upstream.state.config
    }

    /// Sends the request, and waits for the head of the response.
    ///
    /// # Errors
    /// [`UpstreamError`] if no endpoint responded in time.
    pub(crate) async fn answer(&mut self) -> Result<Answer, UpstreamError> {
        let Some(timeout) = self.journey.timeouts.total else {
            return self.run().await;
        };
        let deadline = self.journey.started + timeout;
        let answer = boxed(tokio::time::timeout_at(deadline.into(), self.run())).await;
        let mut answer = answer.map_err(|_| UpstreamError::TotalTimeout)??;
        answer.lease.deadline = Some(deadline);
        Ok(answer)
    }

    async fn run(&mut self) -> Result<Answer, UpstreamError> {
        let mut now = self.journey.started;
        loop {
            self.left = self.left.saturating_sub(1);
            let Some(mut lease) = self.lease(&mut now).await? else {
                continue;
            };
            lease.idle_timeout = self.journey.timeouts.idle;
            let progress = self.request.body().progress();
            let patience = Patience {
                timeout: self.journey.timeouts.response,
                started: now,
            };
            // The block keeps the response, which is large, out of the future.
            let pause = {
                let waited = {
                    let sent = pin!(self.send(&lease, now));
                    patience.wait(sent, progress.as_deref()).await
                };
                match self.after(waited, lease, progress) {
                    Next::Break(result) => return result,
                    Next::Continue(pause) => pause,
                }
            };
            if !pause.is_zero() {
                boxed(tokio::time::sleep(pause)).await;
            }
            now = Instant::now();
        }
    }

    /// Returns a connection to the next endpoint, or `None` if another endpoint must be tried.
    fn lease<'a>(&'a mut self, now: &'a mut Instant) -> Deferred<'a, Result<Option<Lease>, UpstreamError>> {
        let is_pinned = self.journey.personal.is_kept() && !self.is_fresh;
        let reserved = (!is_pinned).then(|| self.upstream.reserve_now(&self.wish(), *now));
        match reserved.flatten() {
            Some(Reserved::Lease(lease)) => done(Ok(Some(self.selected(lease)))),
            Some(Reserved::Ticket(ticket)) => later(self.connect(ticket, now)),
            None => later(self.wait_for_lease(is_pinned, now)),
        }
    }

    fn wish(&self) -> Wish<'_> {
        Wish {
            hash: self.journey.hash,
            tried: &self.tried,
            is_fresh: self.is_fresh,
            speaks: self.speaks,
        }
    }

    fn selected(&self, lease: Lease) -> Lease {
        debug_events::selected(&self.journey, self.upstream, lease.pool(), lease.is_reused);
        lease
    }

    /// Waits for the connection to which the client `is_pinned`, or for room in a pool.
    async fn wait_for_lease(
        &mut self,
        is_pinned: bool,
        now: &mut Instant,
    ) -> Result<Option<Lease>, UpstreamError> {
        if is_pinned && let Some(lease) = self.journey.personal.lease(&self.upstream.state).await {
            return Ok(Some(self.selected(lease)));
        }
        let reserved = self.upstream.reserve(&self.wish(), now).await?;
        match reserved {
            Reserved::Lease(lease) => Ok(Some(self.selected(lease))),
            Reserved::Ticket(ticket) => boxed(self.connect(ticket, now)).await,
        }
    }

    async fn connect(&mut self, ticket: Ticket, now: &mut Instant) -> Result<Option<Lease>, UpstreamError> {
        let pool = Rc::clone(&ticket.pool);
        debug_events::selected(&self.journey, self.upstream, &pool, false);
        match ticket.connect().await {
            Ok(lease) => {
                self.journey.shard.upstream_connections.add(1);
                // The response timeout starts once the connection is established.
                *now = Instant::now();
                Ok(Some(lease))
            }
            // The endpoint may support only HTTP/2. The request is then sent without the upgrade, which any server may
            // ignore (RFC 9110 §7.8).
            Err(error @ UpstreamError::TlsHandshake(_)) if self.speaks.take().is_some() => {
                debug_events::retrying(&self.journey, &pool, &error);
                self.left = self.left.saturating_add(1);
                *now = Instant::now();
                Ok(None)
            }
            Err(error) => {
                pool.failed();
                self.tried.add_unreachable(&pool);
                let is_free = self
                    .upstream
                    .is_free_to_go_on(&self.tried, &error, self.journey.started);
                self.left += u32::from(is_free && self.config().retries.tries > 1);
                if !error.is_of_connecting() || self.left == 0 {
                    return Err(error);
                }
                debug_events::retrying(&self.journey, &pool, &error);
                *now = Instant::now();
                Ok(None)
            }
        }
    }

    /// Addresses the request to the endpoint of `lease`, sends it, and keeps the body for a retry.
    fn send(&mut self, lease: &Lease, now: Instant) -> impl Future<Output = Sent> + use<> {
        if (lease.speaks() == Speaks::Http2 || lease.is_reused) && !self.journey.manner.is_memory_short {
            let bytes_max = self.config().retries.body_bytes_max;
            self.request.body_mut().keep(bytes_max);
        }
        let kept = self
            .should_keep_body(lease)
            .then(|| KeptBody::of(self.request.body()));
        self.kept = kept.flatten();
        let (target, path, manner) = (lease.pool().target(), &self.journey.path, &self.journey.manner);
        match lease.by() {
            Connection::Http1(line) => {
                target.address(&mut self.request, path, Speaks::Http1);
                let body = std::mem::take(self.request.body_mut());
                Either::Left(line.exchange(&self.request, body, manner))
            }
            Connection::Http2(connection, upload) => {
                let mut request = copy_of(&self.request);
                *request.body_mut() = std::mem::take(self.request.body_mut());
                target.address(&mut request, path, Speaks::Http2);
                Either::Right(boxed(connection.send(request, manner.hints.clone(), upload, now)))
            }
        }
    }

    /// Decides the next step from the result of a try.
    fn after(
        &mut self,
        waited: Result<Sent, UpstreamError>,
        lease: Lease,
        progress: Option<Rc<Progress>>,
    ) -> Next {
        let pool = Rc::clone(lease.pool());
        let is_reused = lease.is_reused;
        let mut exchanged = Exchanged::new(waited, lease, progress);
        if let Exchanged::Answered(Answer { response, lease }) = &mut exchanged {
            let asks =
                || response.status() == StatusCode::UNAUTHORIZED && asks_to_sign_in(response.headers());
            if self.signs_in || asks() {
                lease.owner = Some(Rc::clone(self.journey.personal));
            }
        }
        match exchanged {
            Exchanged::Answered(answer) if is_reused && is_idle_timeout(&answer) => {
                self.after_idle_timeout(answer, &pool)
            }
            Exchanged::Answered(answer) => self.after_answer(answer, &pool),
            Exchanged::Unsent(unsent) => self.after_unsent(unsent, &pool),
            Exchanged::Failed(error, loss) => self.after_failure((error, loss), is_reused, &pool),
        }
    }

    /// Handles a 408 that may be the timeout of an idle connection (RFC 9110 §15.5.9). An application that has processed the
    /// request can send the same response.
    #[cold]
    fn after_idle_timeout(&mut self, answer: Answer, pool: &Rc<Pool>) -> Next {
        let is_safe = self.is_idempotent || answer.lease.is_undelivered();
        if is_safe && !self.is_fresh && self.restore() && self.replace_connection(pool) {
            debug_events::retrying(&self.journey, pool, &"idle connection timed out (408)");
            return Next::Continue(Duration::ZERO);
        }
        self.after_answer(answer, pool)
    }

    fn after_answer(&mut self, mut answer: Answer, pool: &Rc<Pool>) -> Next {
        let status = answer.response.status();
        if self.config().ejection.statuses.contains(&status) {
            pool.failed();
        } else {
            pool.endpoint.succeeded();
            self.tried.succeeded_at(pool);
        }
        // `restore` comes last, because it aborts an upload that is still in progress.
        if self.is_idempotent
            && self.is_retry_status(status)
            && self.kept.is_some()
            && self.may_retry()
            && self.restore()
        {
            debug_events::retrying(&self.journey, pool, &format_args!("status {}", status.as_u16()));
            if answer.response.body().is_end_stream() && !answer.lease.is_uploading() {
                answer.lease.release();
            }
            return Next::Continue(self.retry(pool));
        }
        self.upstream.state.streak.answered();
        self.has_answered = true;
        answer.lease.carries_request = true;
        Next::Break(Ok(answer))
    }

    /// Handles a connection that closed before any byte of the request was sent.
    #[cold]
    fn after_unsent(&mut self, body: RequestBody, pool: &Rc<Pool>) -> Next {
        if !self.replace_connection(pool) {
            let error = io::Error::from(io::ErrorKind::ConnectionReset);
            return Next::Break(Err(UpstreamError::Connect(error)));
        }
        debug_events::retrying(&self.journey, pool, &"connection closed before sending");
        self.prepare_retry(body);
        Next::Continue(Duration::ZERO)
    }

    /// Restores the `body` of the request, and removes the Host that an endpoint has added.
    fn prepare_retry(&mut self, body: RequestBody) {
        *self.request.body_mut() = body;
        if !self.has_host {
            self.request.headers_mut().remove(header::HOST);
        }
    }

    #[cold]
    fn after_failure(
        &mut self,
        (error, loss): (UpstreamError, Option<Loss>),
        is_reused: bool,
        pool: &Rc<Pool>,
    ) -> Next {
        let (is_safe, is_free) = match loss {
            Some(Loss::Unbegun | Loss::Undelivered) => (true, true),
            Some(Loss::Refused) => (true, false),
            Some(Loss::Unknown) => (self.is_idempotent, is_reused && !self.is_fresh),
            None => (false, false),
        };
        if error.failure().is_some() && !is_free {
            pool.failed();
        }
        if is_safe && self.restore() {
            if is_free && self.replace_connection(pool) {
                debug_events::retrying(&self.journey, pool, &error);
                return Next::Continue(Duration::ZERO);
            }
            if self.config().retries.on_reset && self.may_retry() {
                debug_events::retrying(&self.journey, pool, &error);
                return Next::Continue(self.retry(pool));
            }
        }
        Next::Break(Err(error))
    }

    /// Restores the kept body for the next try. Returns false if there is none.
    #[cold]
    fn restore(&mut self) -> bool {
        let body = self.kept.take().and_then(KeptBody::into_body);
        body.map(|body| self.prepare_retry(body)).is_some()
    }

    /// Returns whether to retry over a new connection, after that of `pool` closed before the server processed the request.
    /// The first replacement is not counted. Later ones have the same limit as failed connection attempts.
    fn replace_connection(&mut self, pool: &Rc<Pool>) -> bool {
        if !self.is_fresh {
            self.is_fresh = true;
            self.left = self.left.saturating_add(1);
            return true;
        }
        if self.left > 0 {
            self.tried.add(pool);
        }
        self.left > 0
    }

    fn is_retry_status(&self, status: StatusCode) -> bool {
        self.config().retries.on_statuses.contains(&status)
    }

    /// Whether there are tries left, and the budget allows one.
    #[cold]
    fn may_retry(&mut self) -> bool {
        if self.left == 0 {
            return false;
        }
        let state = &self.upstream.state;
        if self.permit.is_none() {
            self.permit = state.budget.take(state.in_flight());
        }
        if self.permit.is_none() {
            debug_events::budget_exhausted(&self.journey);
            self.upstream.slot().retries_refused.add(1);
        }
        self.permit.is_some()
    }

    /// Records that `pool` has failed. Returns the delay before the next try.
    #[cold]
    fn retry(&mut self, pool: &Rc<Pool>) -> Duration {
        self.upstream.slot().retries.add(1);
        self.tried.add(pool);
        let longest = BACKOFF.saturating_mul(1 << self.retries.min(5));
        self.retries += 1;
        self.upstream.by_chance(longest)
    }

    /// Whether to keep the body for a retry over another connection than `lease`, because a retry may be both safe and
    /// allowed.
    fn should_keep_body(&self, lease: &Lease) -> bool {
        let has_retries = self.left > 0 && retries_responses(self.config());
        // An HTTP/2 server may report that it did not process a request, and an idle connection may have closed before the
        // request arrived.
        let may_be_lost = lease.speaks() == Speaks::Http2 || lease.is_reused;
        may_be_lost || self.is_idempotent && has_retries
    }
}

/// Whether a response has the form in which servers report that they close an idle connection.
fn is_idle_timeout(Answer { response, lease }: &Answer) -> bool {
    let waits_for_client = lease.request().is_some_and(Progress::waits_for_client);
    response.status() == StatusCode::REQUEST_TIMEOUT && says_close(response.headers()) && !waits_for_client
}

fn retries_responses(config: &UpstreamConfig) -> bool {
    let retries = &config.retries;
    retries.tries > 1 && (retries.on_reset || !retries.on_statuses.is_empty())
}
