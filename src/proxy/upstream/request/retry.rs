//! Sends one request to an upstream over an idle or a new connection, and retries it when that is safe.
//!
//! A failed connection attempt is always retried on another endpoint, because nothing was sent. Any other retry requires that
//! the body, if any, was buffered, and that one of these conditions holds:
//!
//! - The request was never written.
//! - The server reports that it did not process the request (RFC 9113 §6.8, §8.7).
//! - The server received no part of the request (RFC 9110 §15.5.9, `client::socket`).
//! - The request is idempotent (RFC 9110 §9.2.2, RFC 9112 §9.3.1).
//!
//! Retries are limited by the number of attempts and by the upstream's retry budget. Refused connections and the first
//! replacement of a closed pooled connection do not count toward these limits. There is no retry after the response headers
//! have been forwarded.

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
use weir_telemetry::clock::wall_clock;

use super::attempt::{AttemptResult, ResponseTimer, UpstreamResponse};
use super::debug_events;
use super::replay::{RetryBody, clone_head, is_idempotent};
use super::retry_after::requested_pause;
use crate::protocol::body::{BodyProgress, RequestBody};
use crate::protocol::headers::hop_by_hop::{has_connection_close, has_header};
use crate::runtime::deferred::{Deferred, boxed, ready_later, ready_now};
use crate::telemetry::metrics::WorkerCounters;
use crate::upstream::client::message::{SendOptions, SendResult};
use crate::upstream::cluster::retry_budget::RetryPermit;
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::cluster::target::HttpVersion;
use crate::upstream::error::{RequestLossReason, UpstreamError};
use crate::upstream::load_balancer::tried::TriedEndpoints;
use crate::upstream::load_balancer::worker::{ConnectionRequest, WorkerUpstream};
use crate::upstream::pool::endpoint_pool::{Checkout, ConnectPermit, EndpointPool};
use crate::upstream::pool::lease::{Connection, Lease};
use crate::upstream::pool::pinned::{PinnedConnection, has_connection_auth, requests_connection_auth};
use crate::upstream::timeouts::Timeouts;

/// The maximum jitter of the first retry, which doubles with each retry. The actual jitter is random between zero and the
/// maximum, so that requests that failed together are not retried together.
const BASE_BACKOFF: Duration = Duration::from_millis(25);

/// The longest wait for the end of a `Retry-After`. A longer pause is left to the client, because a waiting request holds a permit
/// of the retry budget.
const PAUSE_WAIT_MAX: Duration = Duration::from_secs(2);

/// The parameters for forwarding a request.
pub(crate) struct ForwardParams<'r> {
    /// The ID of the client's request, for debug events.
    pub(crate) request_id: &'r HeaderValue,
    /// Whether this is a mirrored copy of the client's request.
    pub(crate) is_mirror: bool,
    /// The path and query, which are appended to the target's base path.
    pub(crate) path: Cow<'r, PathAndQuery>,
    /// The load balancing hash, from [`WorkerUpstream::hash_request`].
    pub(crate) balancing_hash: Option<u64>,
    pub(crate) metrics_shard: &'r WorkerCounters,
    /// The upstream connection that is pinned to the client, if any.
    pub(crate) pinned: &'r Rc<PinnedConnection>,
    /// The time at which forwarding began.
    pub(crate) started_at: Instant,
    pub(crate) timeouts: Timeouts,
    pub(crate) options: SendOptions,
}

/// A request, and the state of the attempts to send it to the endpoints of an upstream.
///
/// This struct owns the request so that the futures of its methods stay small. Their size matters because each future is copied
/// as a whole before it runs.
pub(crate) struct RequestAttempts<'r> {
    upstream: &'r WorkerUpstream,
    params: ForwardParams<'r>,
    /// The request to send. Each attempt takes the body and leaves the headers.
    request: Request<RequestBody>,
    /// Whether the client sent a `Host` header. If not, each attempt sets the header for its endpoint.
    has_client_host_header: bool,
    /// The body of the current attempt, if it may be sent again.
    retry_body: Option<RetryBody>,
    is_idempotent: bool,
    /// The number of attempts that remain, including the next one.
    attempts_left: u32,
    /// The number of retries so far, excluding those of connection attempts.
    retry_count: u32,
    tried: TriedEndpoints,
    /// Whether a closed pooled connection was replaced. All further attempts then need a new connection.
    needs_new_conn: bool,
    /// The required HTTP version, if any.
    required_version: Option<HttpVersion>,
    /// Whether the request uses connection-based authentication (NTLM or Negotiate). If so, no other client may use the
    /// connection afterward.
    has_connection_auth: bool,
    /// The budget permit for the current retry.
    permit: Option<RetryPermit<'r>>,
    /// Whether a response was received. From then on, the response is responsible for counting the request as in flight.
    has_response: bool,
}

impl Drop for RequestAttempts<'_> {
    fn drop(&mut self) {
        let slot = self.upstream.counters();
        slot.requests_in_flight.sub(u64::from(!self.has_response));
    }
}

/// The step after an attempt: the final result of the request, or the delay before the next attempt.
type StepAfterAttempt = ControlFlow<Result<UpstreamResponse, UpstreamError>, Duration>;

impl<'r> RequestAttempts<'r> {
    /// Prepares the attempts, and starts counting `request` as in flight to `upstream`.
    pub(crate) fn new(
        upstream: &'r WorkerUpstream,
        params: ForwardParams<'r>,
        mut request: Request<RequestBody>,
    ) -> Self {
        upstream.counters().requests_in_flight.add(1);
        let config = &upstream.state.config;
        let is_idempotent = is_idempotent(request.method());
        if is_idempotent && retries_sent_requests(&upstream.state) && !params.options.is_memory_low {
            request.body_mut().enable_replay(config.retries.body_bytes_max);
        }
        // HTTP/2 has no upgrades (RFC 9113 §8.6).
        let is_upgrade = has_header(request.headers(), &header::UPGRADE);
        // HTTP/2 has no connection-based authentication either.
        let authenticates = has_connection_auth(request.headers());
        let needs_http1 = (is_upgrade || authenticates) && config.protocol == UpstreamProtocol::Auto;
        Self {
            upstream,
            params,
            is_idempotent,
            has_client_host_header: has_header(request.headers(), &header::HOST),
            request,
            retry_body: None,
            attempts_left: config.retries.tries,
            retry_count: 0,
            tried: TriedEndpoints::default(),
            needs_new_conn: false,
            required_version: needs_http1.then_some(HttpVersion::Http1),
            has_connection_auth: authenticates,
            permit: None,
            has_response: false,
        }
    }

    /// Returns the time at which the request was ready to be sent.
    pub(crate) fn started_at(&self) -> Instant {
        self.params.started_at
    }

    /// Records the cause of the failure for operators.
    pub(crate) fn record_failure(&self, error: &UpstreamError) {
        self.upstream.record_failure(error);
    }

    fn config(&self) -> &'r UpstreamConfig {
        &self.upstream.state.config
    }

    /// Sends the request, and waits for the head of the response.
    ///
    /// # Errors
    /// [`UpstreamError`] if no endpoint responded in time.
    pub(crate) async fn fetch_response(&mut self) -> Result<UpstreamResponse, UpstreamError> {
        let Some(timeout) = self.params.timeouts.total else {
            return self.run_retry_loop().await;
        };
        let deadline = self.params.started_at + timeout;
        let reply = boxed(tokio::time::timeout_at(deadline.into(), self.run_retry_loop())).await;
        let mut reply = reply.map_err(|_| UpstreamError::TotalTimeout)??;
        reply.lease.response_deadline = Some(deadline);
        Ok(reply)
    }

    async fn run_retry_loop(&mut self) -> Result<UpstreamResponse, UpstreamError> {
        let mut now = self.params.started_at;
        loop {
            self.attempts_left = self.attempts_left.saturating_sub(1);
            let Some(mut lease) = self.acquire_connection(&mut now).await? else {
                continue;
            };
            lease.body_idle_timeout = self.params.timeouts.idle;
            let progress = self.request.body().progress();
            let timer = ResponseTimer {
                timeout: self.params.timeouts.response,
                started_at: now,
            };
            // This block drops the large response before the next `await`, so that the future does not have to store it.
            let pause = {
                let outcome = {
                    let sent = pin!(self.send_attempt(&lease, now));
                    timer.wait_for_response(sent, progress.as_deref()).await
                };
                match self.decide_next_step(outcome, lease, progress) {
                    StepAfterAttempt::Break(result) => return result,
                    StepAfterAttempt::Continue(pause) => pause,
                }
            };
            if !pause.is_zero() {
                boxed(tokio::time::sleep(pause)).await;
            }
            now = Instant::now();
        }
    }

    /// Returns a connection to the next endpoint, or `None` if another endpoint must be tried.
    fn acquire_connection<'a>(
        &'a mut self,
        now: &'a mut Instant,
    ) -> Deferred<'a, Result<Option<Lease>, UpstreamError>> {
        let is_pinned = self.params.pinned.has_connection() && !self.needs_new_conn;
        let reserved = (!is_pinned).then(|| self.upstream.reserve_now(&self.connection_request(), *now));
        match reserved.flatten() {
            Some(Checkout::Lease(lease)) => ready_now(Ok(Some(self.log_selected_endpoint(lease)))),
            Some(Checkout::PermitToConnect(permit)) => ready_later(self.connect(permit, now)),
            None => ready_later(self.wait_for_lease(is_pinned, now)),
        }
    }

    fn connection_request(&self) -> ConnectionRequest<'_> {
        ConnectionRequest {
            balancing_hash: self.params.balancing_hash,
            tried: &self.tried,
            needs_new_conn: self.needs_new_conn,
            required_version: self.required_version,
        }
    }

    fn log_selected_endpoint(&self, lease: Lease) -> Lease {
        debug_events::log_selected_endpoint(&self.params, self.upstream, lease.pool(), lease.is_reused);
        lease
    }

    /// Waits for the client's pinned connection if `is_pinned`, or else for capacity in a pool.
    async fn wait_for_lease(
        &mut self,
        is_pinned: bool,
        now: &mut Instant,
    ) -> Result<Option<Lease>, UpstreamError> {
        let current_pool = |pool: &Rc<EndpointPool>| self.upstream.current_pool(pool);
        if is_pinned && let Some(lease) = self.params.pinned.take_lease(current_pool).await {
            return Ok(Some(self.log_selected_endpoint(lease)));
        }
        let reserved = self.upstream.reserve(&self.connection_request(), now).await?;
        match reserved {
            Checkout::Lease(lease) => Ok(Some(self.log_selected_endpoint(lease))),
            Checkout::PermitToConnect(permit) => boxed(self.connect(permit, now)).await,
        }
    }

    async fn connect(
        &mut self,
        permit: ConnectPermit,
        now: &mut Instant,
    ) -> Result<Option<Lease>, UpstreamError> {
        let pool = Rc::clone(&permit.pool);
        debug_events::log_selected_endpoint(&self.params, self.upstream, &pool, false);
        match permit.connect().await {
            Ok(lease) => {
                self.params.metrics_shard.upstream_connections_opened.add(1);
                // The response timeout starts once the connection is established.
                *now = Instant::now();
                Ok(Some(lease))
            }
            // The endpoint may support only HTTP/2. The request is then sent without the upgrade, which any server may
            // ignore (RFC 9110 §7.8).
            Err(error @ UpstreamError::TlsHandshake(_)) if self.required_version.take().is_some() => {
                debug_events::log_retry(&self.params, &pool, &error);
                self.attempts_left = self.attempts_left.saturating_add(1);
                *now = Instant::now();
                Ok(None)
            }
            Err(error) => {
                pool.record_connect_failure(&error);
                self.tried.add_unreachable(&pool);
                let (upstream, started) = (self.upstream, self.params.started_at);
                let is_free = upstream.is_exempt_from_attempt_limit(&self.tried, &error, started);
                self.attempts_left += u32::from(is_free && self.config().retries.tries > 1);
                if !error.is_connect_failure() || self.attempts_left == 0 {
                    return Err(error);
                }
                debug_events::log_retry(&self.params, &pool, &error);
                let backoff = upstream.state.config.retries.backoff;
                if !is_free && !backoff.is_zero() {
                    boxed(tokio::time::sleep(backoff)).await;
                }
                *now = Instant::now();
                Ok(None)
            }
        }
    }

    /// Addresses the request to the endpoint of `lease`, sends it, and buffers the body for a retry.
    fn send_attempt(&mut self, lease: &Lease, now: Instant) -> impl Future<Output = SendResult> + use<> {
        if (lease.protocol() == HttpVersion::Http2 || lease.is_reused) && !self.params.options.is_memory_low {
            let bytes_max = self.config().retries.body_bytes_max;
            self.request.body_mut().enable_replay(bytes_max);
        }
        let should_buffer = self.should_buffer_body(lease);
        let retry_body = should_buffer.then(|| RetryBody::new(self.request.body()));
        self.retry_body = retry_body.flatten();
        let (target, path, options) = (lease.pool().target(), &self.params.path, &self.params.options);
        match lease.connection() {
            Connection::Http1(line) => {
                target.prepare_request(&mut self.request, path, HttpVersion::Http1);
                let body = std::mem::take(self.request.body_mut());
                Either::Left(line.start_exchange(&self.request, body, options))
            }
            Connection::Http2(connection, upload) => {
                let mut request = clone_head(&self.request);
                *request.body_mut() = std::mem::take(self.request.body_mut());
                target.prepare_request(&mut request, path, HttpVersion::Http2);
                let responder = options.interim_responder.clone();
                Either::Right(boxed(connection.send(request, responder, upload, now)))
            }
        }
    }

    /// Decides the next step from the result of an attempt.
    fn decide_next_step(
        &mut self,
        outcome: Result<SendResult, UpstreamError>,
        lease: Lease,
        progress: Option<Rc<BodyProgress>>,
    ) -> StepAfterAttempt {
        let pool = Rc::clone(lease.pool());
        let is_reused = lease.is_reused;
        let mut result = AttemptResult::new(outcome, lease, progress);
        if let AttemptResult::Response(UpstreamResponse { response, lease }) = &mut result {
            let is_challenge = || {
                response.status() == StatusCode::UNAUTHORIZED && requests_connection_auth(response.headers())
            };
            if self.has_connection_auth || is_challenge() {
                lease.pinned_connection = Some(Rc::clone(self.params.pinned));
            }
        }
        match result {
            AttemptResult::Response(reply) if is_reused && is_idle_408_response(&reply) => {
                self.on_idle_408_response(reply, &pool)
            }
            AttemptResult::Response(reply) => self.on_response(reply, &pool),
            AttemptResult::Unsent(unsent) => self.on_unsent_request(unsent, &pool),
            AttemptResult::Failed(error, loss) => self.on_failure((error, loss), is_reused, &pool),
        }
    }

    /// Handles a 408 response that may only mean that the idle connection timed out (RFC 9110 §15.5.9). An application can also
    /// send 408 after processing the request, so only an idempotent or undelivered request is retried.
    #[cold]
    fn on_idle_408_response(&mut self, reply: UpstreamResponse, pool: &Rc<EndpointPool>) -> StepAfterAttempt {
        let is_safe = self.is_idempotent || reply.lease.is_request_undelivered();
        if is_safe && !self.needs_new_conn && self.restore_buffered_body() && self.replace_connection(pool) {
            debug_events::log_retry(&self.params, pool, &"idle connection timed out (408)");
            return StepAfterAttempt::Continue(Duration::ZERO);
        }
        self.on_response(reply, pool)
    }

    fn on_response(&mut self, mut reply: UpstreamResponse, pool: &Rc<EndpointPool>) -> StepAfterAttempt {
        let status = reply.response.status();
        if self.config().ejection.statuses.contains(&status) {
            pool.record_failure(None);
        } else {
            pool.endpoint.server.record_success();
            self.tried.readmit_fallback_endpoint(pool);
        }
        // `restore_buffered_body` comes last, because it aborts an upload that is still in progress.
        if self.is_idempotent
            && self.is_retry_status(status)
            && self.retry_body.is_some()
            && let Some(pause) = self.plan_retry(pool, Some(&reply))
            && self.restore_buffered_body()
        {
            debug_events::log_retry(&self.params, pool, &format_args!("status {}", status.as_u16()));
            if reply.response.body().is_end_stream() && !reply.lease.is_uploading() {
                reply.lease.release();
            }
            return StepAfterAttempt::Continue(pause + self.begin_retry());
        }
        self.upstream.state.persistent.failure_streak.record_success();
        self.has_response = true;
        reply.lease.is_counted_in_flight = true;
        StepAfterAttempt::Break(Ok(reply))
    }

    /// Handles a connection that closed before any byte of the request was sent.
    #[cold]
    fn on_unsent_request(&mut self, body: RequestBody, pool: &Rc<EndpointPool>) -> StepAfterAttempt {
        if !self.replace_connection(pool) {
            let error = io::Error::from(io::ErrorKind::ConnectionReset);
            return StepAfterAttempt::Break(Err(UpstreamError::Connect(error)));
        }
        debug_events::log_retry(&self.params, pool, &"connection closed before sending");
        self.prepare_retry(body);
        StepAfterAttempt::Continue(Duration::ZERO)
    }

    /// Restores the `body` of the request, and removes the Host that an endpoint has added.
    fn prepare_retry(&mut self, body: RequestBody) {
        *self.request.body_mut() = body;
        if !self.has_client_host_header {
            self.request.headers_mut().remove(header::HOST);
        }
    }

    #[cold]
    fn on_failure(
        &mut self,
        (error, loss): (UpstreamError, Option<RequestLossReason>),
        is_reused: bool,
        pool: &Rc<EndpointPool>,
    ) -> StepAfterAttempt {
        let is_retriable_timeout =
            self.upstream.state.config.retries.on_timeout && matches!(error, UpstreamError::ResponseTimeout);
        let (is_safe, is_free) = match loss {
            Some(RequestLossReason::GoAway | RequestLossReason::Undelivered) => (true, true),
            Some(RequestLossReason::RefusedStream) => (true, false),
            Some(RequestLossReason::Unknown) => (self.is_idempotent, is_reused && !self.needs_new_conn),
            None => (is_retriable_timeout && self.is_idempotent, false),
        };
        if error.failure_label().is_some() && !is_free {
            pool.record_failure(error.failure_label());
        }
        if is_safe && self.restore_buffered_body() {
            if is_free && self.replace_connection(pool) {
                debug_events::log_retry(&self.params, pool, &error);
                return StepAfterAttempt::Continue(Duration::ZERO);
            }
            if (is_retriable_timeout || self.config().retries.on_reset)
                && let Some(pause) = self.plan_retry(pool, None)
            {
                debug_events::log_retry(&self.params, pool, &error);
                return StepAfterAttempt::Continue(pause + self.begin_retry());
            }
        }
        StepAfterAttempt::Break(Err(error))
    }

    /// Restores the buffered body for the next attempt. Returns false if there is none.
    #[cold]
    fn restore_buffered_body(&mut self) -> bool {
        let body = self.retry_body.take().and_then(RetryBody::into_body);
        body.map(|body| self.prepare_retry(body)).is_some()
    }

    /// Returns whether to retry over a new connection after a connection of `pool` closed before the server processed the
    /// request. The first such retry does not count as an attempt. Later retries are limited like failed connection attempts.
    fn replace_connection(&mut self, pool: &Rc<EndpointPool>) -> bool {
        if !self.needs_new_conn {
            self.needs_new_conn = true;
            self.attempts_left = self.attempts_left.saturating_add(1);
            return true;
        }
        if self.attempts_left > 0 {
            self.tried.add(pool);
        }
        self.attempts_left > 0
    }

    fn is_retry_status(&self, status: StatusCode) -> bool {
        self.config().retries.on_statuses.contains(&status)
    }

    /// Records a failure on `pool`. If a retry is allowed, returns the time that it must wait because of a `Retry-After`.
    #[cold]
    fn plan_retry(&mut self, pool: &Rc<EndpointPool>, reply: Option<&UpstreamResponse>) -> Option<Duration> {
        let now = Instant::now();
        self.tried.add(pool);
        if let Some(UpstreamResponse { response, .. }) = reply
            && let Some(pause) = requested_pause(response.headers(), wall_clock())
        {
            self.tried.add_paused(pool, response.status(), now + pause);
        }
        let mut pause = Duration::ZERO;
        if let Some(until) = self.tried.paused_until()
            && !self
                .upstream
                .has_untried_endpoint(&self.connection_request(), now)
        {
            pause = until.saturating_duration_since(now);
            let timeout = self.params.timeouts.total;
            if pause > PAUSE_WAIT_MAX
                || timeout.is_some_and(|timeout| until >= self.params.started_at + timeout)
            {
                return None;
            }
        }
        self.may_retry().then_some(pause)
    }

    /// Returns whether attempts remain and the retry budget allows another.
    #[cold]
    fn may_retry(&mut self) -> bool {
        if self.attempts_left == 0 {
            return false;
        }
        let state = &self.upstream.state;
        if self.permit.is_none() {
            let (budget, retries) = (&state.persistent.retry_budget, &state.config.retries);
            self.permit = budget.try_acquire(
                state.requests_in_flight(),
                retries.budget_permille,
                retries.budget_min,
            );
        }
        if self.permit.is_none() {
            debug_events::log_retry_budget_exhausted(&self.params);
            self.upstream.counters().retries_over_budget.add(1);
        }
        self.permit.is_some()
    }

    /// Records a retry. Returns the backoff before the next attempt.
    #[cold]
    fn begin_retry(&mut self) -> Duration {
        self.upstream.counters().retries.add(1);
        let delay_max = BASE_BACKOFF.saturating_mul(1 << self.retry_count.min(5));
        self.retry_count += 1;
        self.upstream.state.config.retries.backoff + self.upstream.random_jitter(delay_max)
    }

    /// Returns whether to buffer the request body. Buffering is useful only if the request might be retried after the attempt
    /// on `lease`.
    fn should_buffer_body(&self, lease: &Lease) -> bool {
        let has_retries = self.attempts_left > 0 && retries_sent_requests(&self.upstream.state);
        // An HTTP/2 server may report that it did not process a request, and an idle connection may have closed before the
        // request arrived.
        let may_be_lost = lease.protocol() == HttpVersion::Http2 || lease.is_reused;
        may_be_lost || self.is_idempotent && has_retries
    }
}

/// Returns whether a response is a 408 with `Connection: close`, which servers send when they close an idle connection.
fn is_idle_408_response(UpstreamResponse { response, lease }: &UpstreamResponse) -> bool {
    let progress = lease.upload_progress();
    let waits_for_client = progress.is_some_and(BodyProgress::awaits_client);
    let is_timeout = response.status() == StatusCode::REQUEST_TIMEOUT;
    is_timeout && has_connection_close(response.headers()) && !waits_for_client
}

fn retries_sent_requests(state: &UpstreamState) -> bool {
    let retries = &state.config.retries;
    retries.tries > 1 && (retries.on_reset || !retries.on_statuses.is_empty() || retries.on_timeout)
}
