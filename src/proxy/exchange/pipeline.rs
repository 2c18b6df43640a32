//! Decides whether a request goes to an upstream, and to which: routing, authentication and admission in sequence.

use http::Request;

use super::admission::admit::{Admission, admit};
use super::admission::target::Target;
use super::auth::consumer::{Identified, identify, try_identify};
use super::auth::{basic, external, failed_logins};
use super::llm::admit;
use super::report::Report;
use super::request::context::Received;
use super::response::build::OwnReply;
use super::routing::{Routed, route};
use crate::protocol::body::Inbound;
use crate::route::Destination;
use crate::runtime::deferred::{done, later};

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

/// Admits an authenticated request for `destination`.
#[inline]
pub(super) fn dispatch<'r, 'c>(
    identified: Identified<'r, 'c>,
    destination: &'c Destination,
    report: &'r mut Report<'c>,
) -> Admission<'r, 'c> {
    report.bound_for(destination);
    if destination.plan.identity_headers().is_empty() {
        return admit(identified, destination, &mut report.bill);
    }
    later(async move {
        let request = identified.with_identity_headers(destination);
        let mut identified = identified;
        identified.routed.request = &request;
        admit(identified, destination, &mut report.bill).await
    })
}
