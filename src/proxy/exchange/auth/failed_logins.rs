//! Failed logins: rules on status 401 or 403 count the requests that Weir's own authentication rejects.
//!
//! The cost is reserved before the credentials are checked. A client over the limit therefore learns nothing about its
//! guess, and concurrent guesses cannot overrun the limit. If authentication succeeds, the reservation is released, and
//! `admit` applies the same rules to the upstream's response, with the caller known.

use std::borrow::Cow;
use std::cell::Cell;
use std::rc::Rc;

use http::{HeaderMap, StatusCode};
use weir_config::RuleDefinition;
use weir_core::decide::{Charge, Decision, Outcome, Reservation};
use weir_node::admission::Slots;
use weir_node::memory::deferred_drop::DeferredDropArc;
use weir_telemetry::clock::wall_clock;

use crate::exchange::admission::deferred_cost::DeferredCharges;
use crate::exchange::admission::state::{RateLimitState, check};
use crate::exchange::response::reply::LocalReply;
use crate::exchange::routing::RoutedRequest;
use crate::local_reply::Rejection;
use crate::protocol::headers::sanitize::drop_with_aliases;
use crate::rate_limit::charge::{Charges, RequestAttrs};
use crate::route::{Destination, RequestHost};
use crate::state::shared::ProxyShared;

/// A failed login is not served, so it is on no usage report.
const NOT_BILLED: &[Charge] = &[];

/// A request whose credentials are being checked.
pub(crate) struct LoginAttempt<'c> {
    /// The destination whose charge plan identifies the client in logs and in the admin API.
    destination: &'c Destination,
    /// The charges of enforced rules, and their decision.
    charges: Charges,
    decision: Decision,
    /// The charge and the decision of each shadow rule that would have denied the request.
    shadow_denials: Vec<(Charge, Decision)>,
    outcome: Rc<LoginOutcome>,
}

/// The cost of a login, which is settled when it is dropped. A subrequest keeps it after the client has disconnected.
pub(crate) struct LoginOutcome {
    shared: DeferredDropArc<ProxyShared>,
    /// The status of the failure to count, as far as it is known.
    failure: Cell<Option<StatusCode>>,
    /// `None` once the cost is settled.
    holds: Cell<Option<LoginHolds>>,
}

struct LoginHolds {
    enforced: Reservation,
    shadows: Vec<Reservation>,
    deferred: Option<Box<DeferredCharges>>,
}

impl LoginOutcome {
    pub(crate) fn set_failure(&self, status: Option<StatusCode>) {
        self.failure
            .set(status.filter(|status| RuleDefinition::LOGIN_FAILURES.contains(status)));
    }

    /// Counts the failure, or else releases the holds, and updates `decision`. Returns the charges that had no hold.
    fn settle(&self, decision: &mut Decision) -> Charges {
        let Some(holds) = self.holds.take() else {
            return Charges::new();
        };
        let (shared, limiter) = (&*self.shared, self.shared.limiter());
        let cost = |rule, hits| {
            let failure = shared.rules.get(rule).zip(self.failure.get());
            failure.map_or(0, |(rule, status)| {
                rule.options.hits.by_response(hits, status, &HeaderMap::new())
            })
        };
        decision.due = limiter.settle(holds.enforced, &mut decision.windows, cost);
        for reservation in holds.shadows {
            decision.due = decision.due.max(limiter.settle(reservation, &mut [], cost));
        }
        let Some(deferred) = holds.deferred.filter(|_| self.failure.get().is_some()) else {
            return Charges::new();
        };
        deferred.add_windows_to(decision);
        let cost = |charge: &Charge| cost(charge.rule, charge.hits);
        let action = deferred.count_final_costs(shared, &mut decision.windows, cost);
        decision.due = decision.due.max(action);
        deferred.charges
    }
}

impl Drop for LoginOutcome {
    fn drop(&mut self) {
        let mut decision = Decision::default();
        self.settle(&mut decision);
        drop(self.shared.decider().start_gossip_flush(decision.due));
    }
}

/// Returns whether the request's route requires authentication and has a rate limit rule that counts failed logins.
#[inline]
pub(crate) fn has_failure_limit(routed: &RoutedRequest<'_, '_>) -> bool {
    let route = routed.route;
    let authenticates = route.external_auth.is_some()
        || route.basic_auth.is_some()
        || (route.authentication.as_ref()).is_some_and(|auth| !auth.exempts_method(routed.request.method()));
    let counts_failures = |to: &Destination| to.charge_plan.counts_failed_logins();
    authenticates && route.destinations().any(counts_failures)
}

/// Returns the status under which a denial by the external authentication service is counted. A redirect to a sign-in page
/// counts as 401.
pub(crate) fn denial_status(reply: &LocalReply) -> StatusCode {
    match reply {
        LocalReply::Route(_) => StatusCode::UNAUTHORIZED,
        LocalReply::Rejection(rejection) => rejection.status(),
    }
}

impl<'c> LoginAttempt<'c> {
    /// Reserves the cost of a failure. Returns `None` if no rule applies to this client.
    ///
    /// # Errors
    /// The client is over a limit, so its credentials must not be checked.
    pub(crate) async fn begin(
        routed: &RoutedRequest<'_, 'c>,
        limits: &mut RateLimitState<'c>,
    ) -> Result<Option<Box<Self>>, Rejection> {
        let shared = routed.context.shared();
        let decider = shared.decider();
        let Some((destination, all)) = failed_login_charges(routed) else {
            return Ok(None);
        };
        let is_shadow = |charge: &Charge| {
            let rule = shared.rules.get(charge.rule);
            rule.is_some_and(|rule| rule.options.shadow)
        };
        let (mut shadows, mut charges): (Charges, Charges) = all.into_iter().partition(is_shadow);
        let deferred = DeferredCharges::extract_deferrable(shared, [&mut charges, &mut shadows]);
        // `admit` takes the concurrency slots once the caller is known.
        let decision = check(routed.context, &charges, &mut Slots::default(), wall_clock()).await;
        if decision.outcome != Outcome::Admitted {
            return record_decision(routed, destination, decision, &charges, limits).map(|()| None);
        }
        let now = wall_clock();
        let reservation = decider.hold(&charges, NOT_BILLED, &decision, now);
        let mut holds = LoginHolds {
            enforced: reservation,
            shadows: Vec::new(),
            deferred,
        };
        let mut shadow_denials = Vec::new();
        for family in shared.rules.families(&shadows) {
            let decision = decider.count_shadow(family, &mut Slots::default(), now);
            let reservation = decider.hold(family, NOT_BILLED, &decision, now);
            match shared.limiter().denied_charge(&decision, family) {
                None => holds.shadows.push(reservation),
                Some(charge) => shadow_denials.push((*charge, decision)),
            }
        }
        Ok(Some(Box::new(Self {
            destination,
            charges,
            decision,
            shadow_denials,
            outcome: Rc::new(LoginOutcome {
                shared: routed.context.config.shared.clone(),
                failure: Cell::new(None),
                holds: Cell::new(Some(holds)),
            }),
        })))
    }

    pub(crate) fn outcome(&self) -> Rc<LoginOutcome> {
        Rc::clone(&self.outcome)
    }

    /// Releases the reservations without counting anything.
    pub(crate) fn release_reservations(self) {
        self.outcome.set_failure(None);
    }

    /// Counts a request that authentication rejected with `status`. An outage of the authentication service is not a failure.
    pub(crate) fn count_failure(
        mut self,
        status: StatusCode,
        routed: &RoutedRequest<'_, 'c>,
        limits: &mut RateLimitState<'c>,
    ) {
        let shared = routed.context.shared();
        if !RuleDefinition::LOGIN_FAILURES.contains(&status) {
            return self.release_reservations();
        }
        self.outcome.set_failure(Some(status));
        self.charges.extend(self.outcome.settle(&mut self.decision));
        for charge in &self.charges {
            limits.record_auth_failure(shared, charge, status);
        }
        for (charge, decision) in self.shadow_denials {
            if limits.record_shadow_denial(shared, &decision, &charge, routed.context.details(None)) {
                with_request_attrs(routed, self.destination, |subject| {
                    let plan = &self.destination.charge_plan;
                    plan.for_each_identity(&[charge], subject, shared.hasher(), |_, identity| {
                        shared
                            .limiter()
                            .clients()
                            .record_name(charge.rule, charge.key, identity);
                    });
                });
            }
        }
        // The limits admitted the attempt, so this cannot fail.
        let _ = record_decision(routed, self.destination, self.decision, &self.charges, limits);
    }
}

/// Returns the charges for a failed login, and the first destination that has any. The upstream is chosen only after
/// authentication, so the rules of all of the route's upstreams apply.
fn failed_login_charges<'c>(routed: &RoutedRequest<'_, 'c>) -> Option<(&'c Destination, Charges)> {
    let (shared, request) = (routed.context.shared(), routed.request);
    let limiter = shared.limiter();
    let rules = limiter.rules();
    let (mut first, mut all) = (None, Charges::new());
    for destination in routed.route.destinations() {
        let of_subject =
            |subject: &RequestAttrs<'_>| destination.charge_plan.login_charges(subject, shared.hasher());
        for charge in with_request_attrs(routed, destination, of_subject) {
            let is_same = |known: &Charge| (known.rule, known.key) == (charge.rule, charge.key);
            let is_new = !all.iter().any(is_same);
            if is_new && let Some(rule) = rules.get(charge.rule) {
                first.get_or_insert(destination);
                let head = (request.method(), request.headers());
                let hits = limiter.request_cost((rule, &charge), None, head, wall_clock());
                all.push(Charge { hits, ..charge });
            }
        }
    }
    Some((first?, all))
}

/// Passes `decision` on to peers, response headers, metrics and the access log.
fn record_decision<'c>(
    routed: &RoutedRequest<'_, 'c>,
    destination: &Destination,
    decision: Decision,
    charges: &[Charge],
    limits: &mut RateLimitState<'c>,
) -> Result<(), Rejection> {
    let plan = &destination.charge_plan;
    with_request_attrs(routed, destination, |subject| {
        limits.record_decision(routed.context, decision, charges, plan, subject)
    })
}

/// Calls `read` with the request as rules see it before authentication: without a caller, and without the headers that only
/// authentication may set.
fn with_request_attrs<R>(
    routed: &RoutedRequest<'_, '_>,
    destination: &Destination,
    read: impl FnOnce(&RequestAttrs<'_>) -> R,
) -> R {
    let mut headers = Cow::Borrowed(routed.request.headers());
    let services = routed.route.external_auth.iter();
    let copied = services.flat_map(|service| &service.config.copy_headers);
    for name in copied.chain(destination.charge_plan.identity_headers()) {
        if headers.contains_key(name) {
            drop_with_aliases(headers.to_mut(), name.as_str());
        }
    }
    read(&RequestAttrs {
        headers: &headers,
        ..routed.request_attrs(destination, &RequestHost::new(routed.host))
    })
}
