//! Admitted: the limits have room for a request, and have counted it.

use http::HeaderValue;
use http::uri::PathAndQuery;

use super::answer::OwnReply;
use super::bill::{Bill, check};
use super::identify::Identified;
use crate::charge::Subject;
use crate::respond::Refusal;
use crate::route::{Destination, Forwarding, RouteState, Step, host_name};
use crate::wait::wall_clock;
use weir_io::admission::get_in_touch;
use weir_settings::consumers::Caller;

/// A request that may go to its upstream.
pub(super) struct Admitted<'c> {
    pub(super) target: Target<'c>,
    /// The host that it is for.
    pub(super) host: Option<HeaderValue>,
}

/// Where a request goes.
pub(super) struct Target<'c> {
    pub(super) route: &'c RouteState,
    pub(super) forwarding: &'c Forwarding,
    /// What it asks the upstream for.
    pub(super) path: PathAndQuery,
    /// The value for `X-Forwarded-Prefix`.
    pub(super) prefix: Option<Box<HeaderValue>>,
    /// Whom it is from, where the route asks.
    pub(super) caller: Option<Caller<'c>>,
}

/// Charges a request that is for `destination` to its limits, and waits for rights where only those are lacking.
///
/// # Errors
/// They deny it, or its route answers it by itself.
pub(super) async fn admit<'c>(
    identified: &Identified<'_, 'c>,
    destination: &'c Destination,
    bill: &mut Bill<'c>,
) -> Result<Target<'c>, OwnReply> {
    let routed = identified.routed;
    let (received, request, plan) = (routed.received, routed.request, &destination.plan);
    if plan.is_empty() {
        return target(identified, routed.step(destination)?);
    }
    let host = host_name(routed.host);
    let subject = Subject {
        caller: identified.caller.clone(),
        ..routed.subject(destination, &host)
    };
    let charges = bill.charges(received, plan, &subject)?;
    if charges.is_empty() {
        return target(identified, routed.step(destination)?);
    }
    let (limiter, mut now) = (received.shared().limiter(), wall_clock());
    limiter.prefetch(&charges, now);
    // Worked out while the counters are on their way. What cannot be passed on is not counted.
    let step = routed.step(destination)?;
    if !limiter.is_in_touch(now) {
        // Boxed, as what follows.
        Box::pin(get_in_touch(limiter, received.shared().on_due(), &charges)).await;
        now = wall_clock();
    }
    let decision = if plan.decides_plainly() {
        check(received, &charges, &mut bill.slots, now).await
    } else {
        // Boxed, so that other requests carry none of it.
        Box::pin(bill.decide_by_options(received, &charges, request)).await
    };
    bill.decided(received, decision, &charges, plan, &subject)?;
    target(identified, step)
}

/// Where a request goes that may take `step`.
fn target<'c>(identified: &Identified<'_, 'c>, step: Step<'c>) -> Result<Target<'c>, OwnReply> {
    match step {
        Step::Forward(forwarding, path) => Ok(Target {
            route: identified.routed.route,
            forwarding,
            path,
            prefix: forwarding.forwarded_prefix(identified.routed.matched, identified.routed.path.normal()),
            caller: identified.caller.clone(),
        }),
        Step::Answer(own) => Err(OwnReply::Route(own)),
        Step::Refuse(status) => Err(Refusal::NoUpstream(status).into()),
    }
}
