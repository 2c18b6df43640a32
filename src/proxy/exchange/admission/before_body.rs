//! Denies a request before its body is read, if no body could get it admitted. Counts nothing for the other requests.

use hyper::body::Body as _;
use weir_core::decide::{Charge, DenialReason, Outcome, WindowState};
use weir_node::AttemptResult;
use weir_telemetry::clock::wall_clock;

use super::admit::request_attrs;
use super::state::RateLimitState;
use crate::exchange::auth::consumer::AuthenticatedRequest;
use crate::local_reply::Rejection;
use crate::rate_limit::body::BodyFields;
use crate::rate_limit::charge::{Charges, RequestAttrs};
use crate::route::{Destination, RequestHost};

/// Applies the rules that do not depend on the body. The destination may depend on it, so all destinations must agree.
///
/// # Errors
/// A denylist, a ban or an exhausted limit denies the request, or a rule needs a field and cannot read this format.
pub(crate) fn check<'c>(
    authed: &AuthenticatedRequest<'_, 'c>,
    limits: &mut RateLimitState<'c>,
) -> Result<(), Rejection> {
    let (context, route) = (authed.routed.context, authed.routed.route);
    let select = |to: &Destination, subject: &RequestAttrs<'_>| {
        to.charge_plan
            .charges_before_body(subject, context.shared().hasher())
    };
    let mut others = route
        .destinations()
        .skip(1)
        .map(|to| with_request_attrs(authed, to, |subject| select(to, subject)));
    with_request_attrs(authed, &route.destination, |subject| {
        match select(&route.destination, subject) {
            Err(denial) if others.all(|other| other.is_err()) => Err(limits.reject(context, subject, denial)),
            Err(_) => Ok(()),
            Ok(mut charges) => {
                for other in others.flatten() {
                    charges.retain(|own| other.iter().any(|it| (it.rule, it.key) == (own.rule, own.key)));
                }
                deny_if_exhausted(authed, subject, charges, limits)
            }
        }
    })
}

fn deny_if_exhausted<'c>(
    authed: &AuthenticatedRequest<'_, 'c>,
    subject: &RequestAttrs<'_>,
    mut charges: Charges,
    limits: &mut RateLimitState<'c>,
) -> Result<(), Rejection> {
    let (context, request) = (authed.routed.context, authed.routed.request);
    let (shared, plan, now) = (
        context.shared(),
        &authed.routed.route.destination.charge_plan,
        wall_clock(),
    );
    let (limiter, rules) = (shared.limiter(), shared.limiter().rules());
    let is_banned = |charge: &Charge| {
        limiter
            .peek(&[*charge], now)
            .windows
            .iter()
            .any(WindowState::is_ban)
    };
    charges.retain(|charge| {
        let Some(rule) = rules.get(charge.rule) else {
            return false;
        };
        charge.hits = limiter.request_cost(
            (rule, charge),
            plan.route_cost(charge.rule),
            (request.method(), request.headers()),
            now,
        );
        // A free LLM call needs no budget.
        !shared.metering.reads_llm_usage(charge.rule) || is_banned(charge)
    });
    let expected = limiter.peek(&charges, now);
    if expected.outcome == Outcome::Admitted
        || !matches!(expected.reason, DenialReason::Limit | DenialReason::DenyList)
        || plan.quota_rules().is_some()
    {
        return Ok(());
    }
    // The decision counts the denial toward a ban. It is pending if the request may wait in a queue.
    let AttemptResult::Decided(decision) = shared.decider().try_decide(&charges, now) else {
        return Ok(());
    };
    if decision.outcome == Outcome::Admitted {
        // Another request has returned its hits in the meantime. This one is charged once its body is known.
        let reservation = shared.decider().hold(&charges, &[], &decision, now);
        drop(
            shared
                .decider()
                .start_gossip_flush(limiter.settle(reservation, &mut [], |_, _| 0)),
        );
        return Ok(());
    }
    limits.record_decision(context, decision, &charges, plan, subject)
}

/// Calls `read` with the request as the rules of `destination` see it. It has body fields only if they are all unreadable.
fn with_request_attrs<R>(
    authed: &AuthenticatedRequest<'_, '_>,
    destination: &Destination,
    read: impl FnOnce(&RequestAttrs<'_>) -> R,
) -> R {
    let (routed, host) = (&authed.routed, RequestHost::new(authed.routed.host));
    let has_identity = !destination.charge_plan.identity_headers().is_empty();
    let identified = has_identity.then(|| authed.with_identity_headers(destination));
    let settings = routed
        .route
        .read_body
        .as_ref()
        .filter(|_| routed.request.body().size_hint().lower() > 0);
    let fields = settings.and_then(|settings| BodyFields::if_unreadable(settings, routed.request));
    read(&RequestAttrs {
        headers: identified.as_ref().unwrap_or(routed.request).headers(),
        body_fields: fields.as_ref(),
        ..request_attrs(authed, destination, &host)
    })
}
