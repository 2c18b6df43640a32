//! Runs the steps of a request in order. Each step returns a value that the next one requires.
//!
//! The [`Report`] collects the results for response headers, metrics and logs. If the client disconnects, the future of
//! [`serve`] is dropped, and the report records that. That future holds only the state that outlasts the wait for the
//! upstream; a step that rarely waits returns a `Deferred`.

use std::ops::ControlFlow;
use std::pin::pin;
use std::rc::Rc;

use http::{Request, Response};

use super::admission::admit::{Admission, dispatch};
use super::admission::target::Target;
use super::auth::consumer::{Identified, identify, try_identify};
use super::auth::{basic, external, failed_logins};
use super::llm::admit;
use super::report::Report;
use super::request::context::Received;
use super::response::reply::OwnReply;
use super::routing::{Routed, route};
use crate::connection::{Connection, InFlight};
use crate::exchange::forward::Outbound;
use crate::exchange::response::body::ResponseBody;
use crate::exchange::response::reply::{Answered, Passed};
use crate::exchange::{debug_events, request};
use crate::protocol::body::{Inbound, discard};
use crate::runtime::deferred::{Boxed, boxed, done, later};

/// Returns the target of `request`, or the reply that Weir sends instead.
pub(super) fn decide<'r, 'c>(
    received: &'c Received<'c>,
    request: &'r Request<Inbound>,
    report: &'r mut Report<'c>,
) -> Admission<'r, 'c> {
    let routed = match check_and_route(received, request, report) {
        Ok(routed) => routed,
        Err(reply) => return done(Err(reply)),
    };
    let route = routed.route;
    let may_wait = route.basic_auth.is_some()
        || route.external_auth.is_some()
        || route.llm.is_some()
        || failed_logins::is_limited(&routed);
    match (!may_wait).then(|| try_identify(&routed, report)).flatten() {
        Some(Ok(caller)) => {
            let destination = routed.next_destination();
            dispatch(Identified::new(routed, caller), destination, report)
        }
        Some(Err(refusal)) => done(Err(refusal.into())),
        None => later(authenticate(routed, report)),
    }
}

fn check_and_route<'r, 'c>(
    received: &'c Received<'c>,
    request: &'r Request<Inbound>,
    report: &mut Report<'c>,
) -> Result<Routed<'r, 'c>, OwnReply>
where
    'c: 'r,
{
    received.check(request)?;
    let routed = route(received, request, received.host(), report)?;
    received.check_memory(request)?;
    Ok(routed)
}

/// Runs the authentication steps that may wait, and then admits the request.
async fn authenticate<'c>(routed: Routed<'_, 'c>, report: &mut Report<'c>) -> Result<Target<'c>, OwnReply> {
    let (received, request, route) = (routed.received, routed.request, routed.route);
    let mut attempt = None;
    if failed_logins::is_limited(&routed) {
        attempt = failed_logins::Attempt::begin(&routed, &mut report.bill).await?;
    }
    let mut reject = |status, routed: &Routed<'_, 'c>, report: &mut Report<'c>| {
        if let Some(attempt) = attempt.take() {
            attempt.reject(status, routed, &mut report.bill);
        }
    };
    let caller = identify(&routed, report).await;
    let caller = caller.inspect_err(|refusal| reject(refusal.status(), &routed, report))?;
    if let Some(users) = &route.basic_auth {
        let client = received.client_ip(request.headers());
        let checked = basic::check(users, request.headers(), client).await;
        checked.inspect_err(|refusal| reject(refusal.status(), &routed, report))?;
    }
    let approved;
    let mut identified = Identified::new(routed, caller);
    if let Some(service) = &route.external_auth {
        // Boxed to keep the future of other routes small.
        let checked = Box::pin(external::check(&identified, service, report)).await;
        approved = checked
            .inspect_err(|reply| reject(failed_logins::status_of(reply), &identified.routed, report))?;
        identified.routed.request = &approved;
    }
    if let Some(attempt) = attempt {
        attempt.release(received.shared());
    }
    if let Some(settings) = &route.llm {
        return Box::pin(admit::admit(identified, request.body().clone(), settings, report)).await;
    }
    let destination = identified.routed.next_destination();
    dispatch(identified, destination, report).await
}

/// The result of a request. Every failure becomes a response, except for a malformed HTTP/2 request, whose stream is reset.
pub(crate) type Served = Result<Response<ResponseBody>, h2::Error>;

/// Answers one request.
#[expect(
    clippy::manual_async_fn,
    reason = "an async function would hold the request twice, and copy both"
)]
pub(crate) fn serve(
    connection: Rc<Connection>,
    mut request: Request<Inbound>,
) -> impl Future<Output = Served> {
    async move {
        if request::validate::is_malformed(&request) {
            return Err(h2::Reason::PROTOCOL_ERROR.into());
        }
        let in_flight = InFlight::new(&connection);
        let plan = connection.plan();
        let received = Received::new(&connection, &plan, &mut request);
        debug_events::received(&received, &request);
        let mut report = Report::new(&received, &request);
        // The block keeps the reply, which is large, out of the future.
        let announcing = {
            let decided = request
                .body()
                .unless_evicted(pin!(decide(&received, &request, &mut report)))
                .await;
            let mut is_read = false;
            let reply = match decided.unwrap_or_else(|| Err(received.reject_for_memory().into())) {
                Ok(target) => Outbound::new(&target, request, &report).send(&received).await,
                Err(own) => {
                    is_read = discard(request, connection.uploads()).await;
                    Err(own)
                }
            };
            match conclude(reply, is_read, in_flight, &mut report) {
                ControlFlow::Break(response) => return Ok(response),
                ControlFlow::Continue(announcing) => announcing,
            }
        };
        Ok(announcing.await)
    }
}

/// Turns `reply` into the response, or into a future that waits until the request's count is sent. `is_read` states that the
/// body of a rejected request has been discarded.
fn conclude<'r>(
    reply: Result<Passed, OwnReply>,
    is_read: bool,
    mut in_flight: InFlight,
    report: &'r mut Report<'_>,
) -> ControlFlow<Response<ResponseBody>, Boxed<'r, Response<ResponseBody>>> {
    let received = report.received();
    // An unread body would be taken for the next request.
    let is_last = received.has_body && reply.is_err() && !is_read;
    in_flight.slots = std::mem::take(&mut report.bill.slots);
    let mut answered = Answered::new(reply, report, in_flight);
    report.bill.settle(received, &answered);
    if received.is_forward_auth
        && let Some(decision) = &mut report.bill.decision
    {
        received.shared().decider().omit_concurrency(decision);
    }
    let Some(announcement) = report.bill.take_announcement() else {
        answered.finish(received, report, is_last);
        report.log(&mut answered);
        return ControlFlow::Break(answered.response);
    };
    ControlFlow::Continue(boxed(async move {
        announcement.sent().await;
        answered.finish(received, report, is_last);
        report.log(&mut answered);
        answered.response
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiting_request_holds_little_state() {
        fn size_of_future<F>(_: fn(Rc<Connection>, Request<Inbound>) -> F) -> usize {
            size_of::<F>()
        }
        let bytes = size_of_future(serve);
        assert!(
            bytes <= 2560,
            "{bytes} bytes: keep large values out of the future"
        );
    }
}
