//! The admission step: charges a request to its limits.

use std::ops::ControlFlow;

use http::HeaderMap;
use weir_node::{Attempt, Pending};
use weir_telemetry::clock::wall_clock;

use super::quota;
use super::state::{Bill, wait};
use super::target::Target;
use crate::exchange::auth::consumer::Identified;
use crate::exchange::debug_events;
use crate::exchange::report::Report;
use crate::exchange::response::reply::OwnReply;
use crate::local_reply::Refusal;
use crate::rate_limit::charge::{Charges, Subject};
use crate::route::policy::authentication;
use crate::route::{Destination, OwnAnswer, Step, host_name};
use crate::runtime::deferred::{Deferred, done, later};

/// The target of a request, or the reply that Weir sends instead.
pub(crate) type Admission<'r, 'c> = Deferred<'r, Result<Target<'c>, OwnReply>>;

/// A request whose decision may take time.
struct Undecided<'c> {
    charges: Charges,
    step: Step<'c>,
    /// `None` if rule options determine the charges, so that there has been no attempt yet.
    pending: Option<Pending>,
}

/// Charges a request for `destination` to its limits. It fails if a limit denies the request, or its route has a fixed response.
pub(crate) fn admit<'r, 'c>(
    identified: Identified<'r, 'c>,
    destination: &'c Destination,
    bill: &'r mut Bill<'c>,
) -> Admission<'r, 'c> {
    let received = identified.routed.received;
    let admitted = match attempt(&identified, destination, bill) {
        Ok(ControlFlow::Continue(undecided)) => {
            return later(async move {
                let admitted = finish(&identified, destination, undecided, bill).await;
                debug_events::limited(received, bill);
                admitted
            });
        }
        Ok(ControlFlow::Break(step)) => target(&identified, step),
        Err(reply) => Err(reply),
    };
    debug_events::limited(received, bill);
    done(admitted)
}

/// Admits the request if that needs no wait.
fn attempt<'c>(
    identified: &Identified<'_, 'c>,
    destination: &'c Destination,
    bill: &mut Bill<'c>,
) -> Result<ControlFlow<Step<'c>, Undecided<'c>>, OwnReply> {
    let (routed, plan) = (&identified.routed, &destination.plan);
    if plan.is_empty() {
        return Ok(ControlFlow::Break(routed.step(destination)?));
    }
    let (received, shared) = (routed.received, routed.received.shared());
    let host = host_name(routed.host);
    let subject = subject(identified, destination, &host);
    let charges = bill.charges(received, plan, &subject)?;
    if let Some(rules) = plan.quota_rules() {
        let body = quota::report(identified, &subject, rules);
        return Err(OwnReply::Route(Box::new(OwnAnswer::private_json(body))));
    }
    if charges.is_empty() {
        return Ok(ControlFlow::Break(routed.step(destination)?));
    }
    let now = wall_clock();
    shared.limiter().prefetch(&charges, now);
    // Computed while the counters load. A request that cannot be forwarded is not counted.
    let step = routed.step(destination)?;
    let mut pending = None;
    if plan.decides_plainly() {
        match shared.decider().attempt(&charges, now) {
            Attempt::Decided(decision) => {
                bill.decided(received, decision, &charges, plan, &subject)?;
                return Ok(ControlFlow::Break(step));
            }
            Attempt::Pending(attempted) => pending = Some(attempted),
        }
    }
    Ok(ControlFlow::Continue(Undecided {
        charges,
        step,
        pending,
    }))
}

async fn finish<'c>(
    identified: &Identified<'_, 'c>,
    destination: &'c Destination,
    undecided: Undecided<'c>,
    bill: &mut Bill<'c>,
) -> Result<Target<'c>, OwnReply> {
    let (routed, plan, charges) = (&identified.routed, &destination.plan, &undecided.charges);
    let (received, request) = (routed.received, routed.request);
    let decision = match undecided.pending {
        Some(pending) => wait(received, charges, pending, &mut bill.slots).await,
        None => bill.decide_by_options(received, charges, plan, request).await,
    };
    let host = host_name(routed.host);
    let subject = subject(identified, destination, &host);
    bill.decided(received, decision, charges, plan, &subject)?;
    target(identified, undecided.step)
}

/// Returns the request attributes that rules use.
fn subject<'a>(
    identified: &'a Identified<'_, '_>,
    destination: &'a Destination,
    host: &'a str,
) -> Subject<'a> {
    Subject {
        caller: identified.caller.clone(),
        model: identified.model,
        ..identified.routed.subject(destination, host)
    }
}

/// Returns the target of an admitted request, or the response of its route.
fn target<'c>(identified: &Identified<'_, 'c>, step: Step<'c>) -> Result<Target<'c>, OwnReply> {
    if identified.routed.received.is_forward_auth && matches!(step, Step::Forward(..)) {
        // The proxy can copy these to its request.
        let mut headers = HeaderMap::new();
        authentication::announce(identified.caller.as_ref(), &mut headers);
        return Err(OwnReply::Route(Box::new(OwnAnswer::fields(headers))));
    }
    match step {
        Step::Forward(forwarding, path) => Ok(Target {
            route: identified.routed.route,
            forwarding,
            path,
            prefix: forwarding.forwarded_prefix(identified.routed.matched, identified.routed.path.normal()),
            caller: identified.caller.clone(),
            body: None,
        }),
        Step::Answer(own) => Err(OwnReply::Route(own)),
        Step::Refuse(status) => Err(Refusal::NoUpstream(status).into()),
    }
}

/// Admits an authenticated request for `destination`.
#[inline]
pub(crate) fn dispatch<'r, 'c>(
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
