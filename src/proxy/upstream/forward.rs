//! One request to an upstream: over an idle connection or a new one, again when that is safe.
//!
//! A connection that cannot be made is always tried elsewhere: nothing was sent. Beyond that, safe means that
//! the effect of twice is that of once: the request was never written, or the server says that it did not begin
//! with it (RFC 9113 §6.8, §8.7) or had none of it (RFC 9110 §15.5.9, `wire`), or it is idempotent (RFC 9110 §9.2.2,
//! RFC 9112 §9.3.1); and its body was kept, if it has one. Retries are bounded by tries and by the upstream's budget;
//! only refused connections and the replacement of one dead connection from the pool are free.
//! Once the head of a response has been passed on,
//! nothing is tried again.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: requests are timed by a real clock, and retries spread by chance"
)]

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

use super::super::body::{Progress, RequestBody};
use super::super::headers::{has, says_close};
use super::super::metrics::Shard;
use super::budget::RetryPermit;
use super::events;
use super::exchange::{Answer, Exchanged, Manner, Patience, Sent};
use super::failure::{Loss, UpstreamError};
use super::local::{Upstream, Wish};
use super::personal::{Personal, asks_to_sign_in, signs_in};
use super::pool::{By, Lease, Pool, Reserved, Ticket};
use super::spare::{KeptBody, copy_of, is_idempotent};
use super::target::Speaks;
use super::timeouts::Timeouts;
use super::tried::Tried;
use crate::deferred::{Deferred, boxed, done, later};
use weir_settings::config::{UpstreamConfig, UpstreamProtocol};

/// Longest pause before the first retry; it doubles with each, and is drawn between nothing and all of it, so
/// that requests that failed together do not come back together.
const BACKOFF: Duration = Duration::from_millis(25);

/// How a request goes upstream.
pub(crate) struct Journey<'r> {
    /// The ID of the client's request, for debug events.
    pub(crate) request_id: &'r HeaderValue,
    /// Whether this is a mirrored copy of the client's request.
    pub(crate) is_mirror: bool,
    /// Path and query, to be put below the target's base path.
    pub(crate) path: Cow<'r, PathAndQuery>,
    /// What sorts it, by [`Upstream::hash`].
    pub(crate) hash: Option<u64>,
    pub(crate) shard: &'r Shard,
    /// The connection that the client has for itself, if it has one.
    pub(crate) personal: &'r Rc<Personal>,
    /// When it began.
    pub(crate) started: Instant,
    pub(crate) timeouts: Timeouts,
    pub(crate) manner: Manner,
}

/// A request, and the tries to have it answered by one of the endpoints of an upstream.
///
/// It has the request for itself, so that the futures below are small: each is copied as a whole before it runs.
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
    /// Retries that were made, beside those of connecting.
    retries: u32,
    tried: Tried,
    /// A connection from the pool was dead, and was replaced; from then on each has to be new.
    is_fresh: bool,
    /// The HTTP that it has to be sent over, where that matters.
    speaks: Option<Speaks>,
    /// It signs its connection in, which nobody else may use from then on.
    signs_in: bool,
    /// Leave for the retry under way.
    permit: Option<RetryPermit<'r>>,
    /// The answer has taken over what is in flight.
    has_answered: bool,
}

impl Drop for Tries<'_> {
    fn drop(&mut self) {
        let slot = self.upstream.slot();
        slot.in_flight.sub(u64::from(!self.has_answered));
    }
}

/// What follows a try: what came of the request, or a pause before what has become the next is sent.
type Next = ControlFlow<Result<Answer, UpstreamError>, Duration>;

impl<'r> Tries<'r> {
    /// `request` is in flight to `upstream` from now on.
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
        // Nor connections that are one user's.
        let signs_in = signs_in(request.headers());
        let is_open = config.protocol == UpstreamProtocol::Auto;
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
            speaks: ((is_upgrade || signs_in) && is_open).then_some(Speaks::Http1),
            signs_in,
            permit: None,
            has_answered: false,
        }
    }

    /// When the request was ready to go.
    pub(crate) fn started(&self) -> Instant {
        self.journey.started
    }

    /// Notes for operators why it failed.
    pub(crate) fn note_failure(&self, error: &UpstreamError) {
        self.upstream.note_failure(error);
    }

    fn config(&self) -> &'r UpstreamConfig {
        &self.upstream.state.config
    }

    /// Sends the request, and waits for the head of the response.
    ///
    /// # Errors
    /// [`UpstreamError`] when no endpoint gave one in time.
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
            let Some(lease) = self.lease(&mut now).await? else {
                continue;
            };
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
        events::selected(&self.journey, self.upstream, lease.pool(), lease.is_reused);
        lease
    }

    /// Waits for the connection to which the client `is_pinned`, or for room in a pool.
    async fn wait_for_lease(
        &mut self,
        is_pinned: bool,
        now: &mut Instant,
    ) -> Result<Option<Lease>, UpstreamError> {
        if is_pinned && let Some(lease) = self.journey.personal.lease(self.upstream).await {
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
        events::selected(&self.journey, self.upstream, &pool, false);
        match ticket.connect().await {
            Ok(lease) => {
                self.journey.shard.upstream_connections.add(1);
                // The server's time to answer begins with the connection.
                *now = Instant::now();
                Ok(Some(lease))
            }
            // It may speak HTTP/2 alone. Then the request goes there without an upgrade, as any server may have it (RFC 9110
            // §7.8).
            Err(error @ UpstreamError::TlsHandshake(_)) if self.speaks.take().is_some() => {
                events::retrying(&self.journey, &pool, &error);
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
                events::retrying(&self.journey, &pool, &error);
                *now = Instant::now();
                Ok(None)
            }
        }
    }

    /// Sends the request over `lease`, as its endpoint wants it, and keeps what it takes to do so again.
    fn send(&mut self, lease: &Lease, now: Instant) -> impl Future<Output = Sent> + use<> {
        if (lease.speaks() == Speaks::Http2 || lease.is_reused) && !self.journey.manner.is_memory_short {
            let bytes_max = self.config().retries.body_bytes_max;
            self.request.body_mut().keep(bytes_max);
        }
        let kept = self.wants_spare(lease).then(|| KeptBody::of(self.request.body()));
        self.kept = kept.flatten();
        let (target, path, manner) = (lease.pool().target(), &self.journey.path, &self.journey.manner);
        match lease.by() {
            By::Http1(line) => {
                target.address(&mut self.request, path, Speaks::Http1);
                let body = std::mem::take(self.request.body_mut());
                Either::Left(line.exchange(&self.request, body, manner))
            }
            By::Http2(connection, upload) => {
                let mut request = copy_of(&self.request);
                *request.body_mut() = std::mem::take(self.request.body_mut());
                target.address(&mut request, path, Speaks::Http2);
                Either::Right(boxed(connection.send(request, manner.hints.clone(), upload, now)))
            }
        }
    }

    /// What follows from what was `waited` for.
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
            Exchanged::Answered(answer) if is_reused && is_of_idle_connection(&answer) => {
                self.after_idle_timeout(answer, &pool)
            }
            Exchanged::Answered(answer) => self.after_answer(answer, &pool),
            Exchanged::Unsent(unsent) => self.after_unsent(unsent, &pool),
            Exchanged::Failed(error, loss) => self.after_failure((error, loss), is_reused, &pool),
        }
    }

    /// The server's answer was on its way before it had the request, which may be sent again (RFC 9110 §15.5.9).
    #[cold]
    fn after_idle_timeout(&mut self, answer: Answer, pool: &Rc<Pool>) -> Next {
        if !self.is_fresh && self.restore() && self.replace_connection(pool) {
            events::retrying(&self.journey, pool, &"idle connection timed out (408)");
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
        // The last of these breaks off the body that is still on its way.
        if self.is_idempotent
            && self.is_cause(status)
            && self.kept.is_some()
            && self.may_retry()
            && self.restore()
        {
            events::retrying(&self.journey, pool, &format_args!("status {}", status.as_u16()));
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

    /// The connection went away before a byte of the request went out.
    #[cold]
    fn after_unsent(&mut self, body: RequestBody, pool: &Rc<Pool>) -> Next {
        if !self.replace_connection(pool) {
            let error = io::Error::from(io::ErrorKind::ConnectionReset);
            return Next::Break(Err(UpstreamError::Connect(error)));
        }
        events::retrying(&self.journey, pool, &"connection closed before sending");
        self.prepare_retry(body);
        Next::Continue(Duration::ZERO)
    }

    /// Gives the request its `body` back, and removes the Host that an endpoint has added.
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
                events::retrying(&self.journey, pool, &error);
                return Next::Continue(Duration::ZERO);
            }
            if self.config().retries.on_reset && self.may_retry() {
                events::retrying(&self.journey, pool, &error);
                return Next::Continue(self.retry(pool));
            }
        }
        Next::Break(Err(error))
    }

    /// Makes what was kept of the request under way the next one to send; false if there is nothing.
    #[cold]
    fn restore(&mut self) -> bool {
        let body = self.kept.take().and_then(KeptBody::into_body);
        body.map(|body| self.prepare_retry(body)).is_some()
    }

    /// Whether to try again over a new connection, since that of `pool` came to an end before a server began with the
    /// request: once for nothing, then as often as a connection may fail to be made.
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

    fn is_cause(&self, status: StatusCode) -> bool {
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
            events::budget_exhausted(&self.journey);
            self.upstream.slot().retries_refused.add(1);
        }
        self.permit.is_some()
    }

    /// Notes that `pool` has failed. Returns how long to wait before the next try.
    #[cold]
    fn retry(&mut self, pool: &Rc<Pool>) -> Duration {
        self.upstream.slot().retries.add(1);
        self.tried.add(pool);
        let longest = BACKOFF.saturating_mul(1 << self.retries.min(5));
        self.retries += 1;
        self.upstream.by_chance(longest)
    }

    /// Whether to keep what it takes to send the request again over another connection than `lease`: that may turn out to be
    /// safe, and come to be done.
    fn wants_spare(&self, lease: &Lease) -> bool {
        let is_worth_it = self.left > 0 && retries_responses(self.config());
        // Over HTTP/2 a server may say that it did not begin with a request, and a connection that was idle may have ended
        // before it came.
        let may_be_lost = lease.speaks() == Speaks::Http2 || lease.is_reused;
        may_be_lost || self.is_idempotent && is_worth_it
    }
}

/// Whether an answer says that the server did not wait for a request any longer, and closes the connection. Without the
/// latter it may be an application's, which has begun with the request.
fn is_of_idle_connection(Answer { response, lease }: &Answer) -> bool {
    let waits_for_client = lease.request().is_some_and(Progress::waits_for_client);
    response.status() == StatusCode::REQUEST_TIMEOUT && says_close(response.headers()) && !waits_for_client
}

fn retries_responses(config: &UpstreamConfig) -> bool {
    let retries = &config.retries;
    retries.tries > 1 && (retries.on_reset || !retries.on_statuses.is_empty())
}
