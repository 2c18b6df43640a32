//! The rate limit state of one request: its decision, and the costs that depend on its response.
//!
//! Such a cost is reserved at admission, and corrected before the response is sent, so that the client's next request finds
//! the count on any node. A [`ResponseCostMeter`] handles a cost in the response body. Shadow rules are decided last and separately, and
//! count only admitted requests.

use std::rc::Rc;
use std::sync::Arc;

use http::{HeaderMap, Request, StatusCode};
use smallvec::SmallVec;
use weir_auth::Caller;
use weir_config::DenyReason;
use weir_core::decide::headers::{HeaderSink as _, X_WEIR_DENIED, denial_explanation, write_headers};
use weir_core::decide::{Charge, Decision, DenialReason, Outcome, Reservation, SyncAction, WindowState};
use weir_core::{DenialResponse, HeaderStyle, Hits, Identity, MicroDollars, UnixMillis};
use weir_node::admission::Slots;
use weir_node::history::RequestDetails;
use weir_node::{AttemptResult, DecidedRequest, PendingDecision, PendingGossipFlush, WaitBudget};
use weir_telemetry::clock::wall_clock;

use super::deferred_cost::DeferredCharges;
use super::templated;
use crate::exchange::request::context::RequestContext;
use crate::exchange::response::reply::{ClientResponse, ResponseOrigin};
use crate::local_reply::{LlmError, Rejection};
use crate::protocol::body::InboundBody;
use crate::protocol::headers::writer::HeaderWriter;
use crate::rate_limit::body::BodyFields;
use crate::rate_limit::charge::{ChargePlan, Charges, RequestAttrs, RuleDenial};
use crate::rate_limit::metering::{Estimate, ExchangeEnd, GroupBills, ResponseCostMeter};
use crate::state::shared::ProxyShared;
use crate::telemetry::access_log::{Denial, LimitDecision, RateLimitIdentity};
use crate::upstream::UpstreamError;

/// The rule name that is reported for allow and deny lists that apply to all rules.
const ALL_RULES_LABEL: &str = weir_node::RuleCounters::ALL_RULES_LABEL;

/// The rate limit state of a request.
#[derive(Default)]
pub(crate) struct RateLimitState<'c> {
    /// The decision, if any rule applies.
    pub(crate) decision: Option<Decision>,
    /// The rule that rejects the request regardless of its counts, and the reason.
    rejecting_rule_and_reason: Option<(&'c str, DenialReason)>,
    /// The reservations for rules whose cost depends on the response's status or headers.
    holds: Vec<HeldHits>,
    deferred_charges: Option<Box<DeferredCharges>>,
    group_bills: Option<Rc<GroupBills>>,
    /// The reservations of rules with `hits.usage`, until the response body takes them over.
    pub(crate) usage_meter: Option<Box<ResponseCostMeter>>,
    /// The cost under each rule without `hits.usage`. Fixed costs are recorded only if they are logged.
    costs: SmallVec<[RuleCost; 2]>,
    /// The indices of the shadow rules that would have denied the request.
    shadow_denying_rules: SmallVec<[usize; 2]>,
    /// The count update that must be sent to peers before the response.
    pending_count_announcement: Option<PendingGossipFlush>,
    /// The charges of the decision, if it started that update.
    announced_charges: Box<[Charge]>,
    /// Whether a log or a trace needs the client identity that the request was counted by.
    should_log_client_identity: bool,
    /// The client identity under the rule that denied the request, or else under the rule that is closest to its limit.
    pub(crate) counted_client: Option<Rc<RateLimitIdentity>>,
    /// The request's concurrency slots, until the response takes them over.
    pub(crate) slots: Slots,
    /// Whether the request has passed Weir's authentication on a route with a limit on failed logins.
    pub(crate) has_logged_in: bool,
}

/// Hits that are reserved until the response is known.
struct HeldHits {
    reservation: Reservation,
    /// Whether the rule is enforced, so that its windows are part of the decision. False for shadow rules.
    is_enforced: bool,
}

/// The cost of an admitted request under the rule at index `rule`.
struct RuleCost {
    rule: usize,
    reserved_hits: Hits,
    charged_hits: u64,
}

impl RuleCost {
    fn new(charge: &Charge) -> Self {
        Self {
            rule: charge.rule,
            reserved_hits: charge.hits,
            charged_hits: charge.hits.get().into(),
        }
    }
}

/// Counts all of `charges`, or none, and puts the concurrency slots into `slots`. Waits for peers and in queues.
pub(crate) async fn check(
    context: &RequestContext<'_>,
    charges: &[Charge],
    slots: &mut Slots,
    now: UnixMillis,
) -> Decision {
    match context.shared().decider().try_decide(charges, now) {
        AttemptResult::Decided(decision) => decision,
        AttemptResult::Pending(pending) => wait(context, charges, pending, slots).await,
    }
}

/// Completes a [`check`] whose first attempt is `pending`.
pub(crate) async fn wait(
    context: &RequestContext<'_>,
    charges: &[Charge],
    pending: PendingDecision,
    slots: &mut Slots,
) -> Decision {
    let decider = context.shared().decider();
    context.connection.is_request_queued.set(true);
    // Boxed, because most callers do not get here.
    let (decision, held) = Box::pin(decider.finish(charges, pending, WaitBudget::UNLIMITED)).await;
    context.connection.is_request_queued.set(false);
    *slots = held;
    decision
}

impl<'c> RateLimitState<'c> {
    /// Creates the rate limit state of a request. If `records_client` is true, the state records the client identity that the
    /// request is counted by.
    pub(crate) fn new(records_client: bool) -> Self {
        Self {
            should_log_client_identity: records_client,
            ..Self::default()
        }
    }

    /// Returns the charges of `plan` for the request of `subject`.
    ///
    /// # Errors
    /// A rule, or a list for all rules, rejects the request.
    pub(crate) fn build_charges(
        &mut self,
        context: &RequestContext<'c>,
        plan: &ChargePlan,
        subject: &RequestAttrs<'_>,
    ) -> Result<Charges, Rejection> {
        let shared = context.shared();
        let mut shadowed = SmallVec::new();
        let charges = plan.charges(subject, shared.hasher(), &mut shadowed);
        let mut charges = charges.map_err(|denial| self.reject(context, subject, denial))?;
        if subject.body_fields.is_some() {
            plan.apply_former_keys(
                &mut charges,
                subject,
                (shared.limiter().clients(), shared.hasher()),
                wall_clock(),
            );
        }
        for rule in shadowed {
            self.shadow_denying_rules.push(rule);
            let details = context.details(subject.caller.as_ref());
            shared
                .counters
                .record_shadow_rejection(rule, Some(subject.client_ip), details);
        }
        Ok(charges)
    }

    /// Records that a rule rejects the request of `subject` regardless of its counts.
    #[cold]
    pub(super) fn reject(
        &mut self,
        context: &RequestContext<'c>,
        subject: &RequestAttrs<'_>,
        (barred, rule): RuleDenial,
    ) -> Rejection {
        let shared = context.shared();
        let rule = rule.and_then(|index| shared.rules.get(index));
        let rule = rule.map_or(ALL_RULES_LABEL, |rule| rule.name.as_str());
        let reason = match barred {
            DenyReason::Denylist => DenialReason::DenyList,
            DenyReason::MissingKey => DenialReason::Unidentified,
        };
        let details = context.details(subject.caller.as_ref());
        shared
            .counters
            .record_rejected(rule, reason, Some(subject.client_ip), details);
        self.rejecting_rule_and_reason = Some((rule, reason));
        subject
            .body_fields
            .and_then(BodyFields::rejection)
            .unwrap_or(Rejection::DeniedByRule(barred))
    }

    /// Decides `charges` that include shadow rules or variable costs.
    pub(crate) async fn decide_shadow_or_variable_cost(
        &mut self,
        context: &RequestContext<'c>,
        charges: &[Charge],
        plan: &ChargePlan,
        request: &Request<InboundBody>,
        caller: Option<&Caller<'_>>,
    ) -> Decision {
        let (mut enforced, mut shadows) = (Charges::new(), Charges::new());
        let shared = context.shared();
        // The charges for usage reports, which no limit caps.
        let families = shared.rules.families(charges);
        let mut metered: Charges = families
            .flat_map(|family| shared.limiter().billed_charges(family))
            .collect();
        // Use the limiter's rules, which include runtime overrides, because the cost is capped at the current limit.
        let (rules, now) = (shared.limiter().rules(), wall_clock());
        for charge in charges {
            // A reload may have removed the rule since the request was routed.
            let Some(rule) = rules.get(charge.rule).or_else(|| shared.rules.get(charge.rule)) else {
                continue;
            };
            let route = plan.route_cost(charge.rule);
            let head = (request.method(), request.headers());
            let hits = shared.limiter().request_cost((rule, charge), route, head, now);
            let charge = Charge { hits, ..*charge };
            if let Some(billed) = metered
                .iter_mut()
                .find(|it| (it.rule, it.key) == (charge.rule, charge.key))
            {
                let base = route.unwrap_or(rule.hits);
                let cost = rule.options.hits.uncapped_cost(base, head.0, head.1);
                billed.hits = cost.unwrap_or(hits).max(hits);
            }
            if rule.options.shadow {
                shadows.push(charge);
            } else {
                enforced.push(charge);
            }
        }
        let candidates = GroupBills::extract_candidates(shared.decider(), &mut metered);
        let deferred = DeferredCharges::extract_deferrable(shared, [&mut enforced, &mut shadows]);
        let mut decision = check(context, &enforced, &mut self.slots, now).await;
        if decision.outcome == Outcome::Admitted {
            // Read the clock again, because the decision may have waited.
            let now = wall_clock();
            self.reserve_costs(context, (&enforced, &metered), &decision, true, now);
            for family in shared.rules.families(&shadows) {
                decision.created |= self.count_shadow_charges(context, family, &metered, caller, now);
            }
            if let Some(mut deferred) = deferred {
                deferred.add_windows_to(&mut decision);
                self.costs
                    .extend(shared.rules.families(&deferred.charges).map(|family| RuleCost {
                        charged_hits: 0,
                        ..RuleCost::new(find_same_rule_charge(&metered, &family[0]).unwrap_or(&family[0]))
                    }));
                deferred.billed = metered;
                self.deferred_charges = Some(deferred);
            }
            if !candidates.is_empty() {
                let bills = GroupBills::open(shared.decider(), &candidates, &decision, now);
                if let Some(meter) = &mut self.usage_meter {
                    meter.group_bills = Some(Rc::clone(&bills));
                }
                self.group_bills = Some(bills);
            }
        }
        decision
    }

    /// Records the `charges` that `decision` has admitted. Reserves hits for each charge whose cost depends on the response.
    /// Charges that are also in `metered` are counted for usage reports.
    fn reserve_costs(
        &mut self,
        context: &RequestContext<'c>,
        (charges, metered): (&[Charge], &[Charge]),
        decision: &Decision,
        is_enforced: bool,
        now: UnixMillis,
    ) {
        let shared = context.shared();
        let decider = shared.decider();
        let mut by_headers = Charges::new();
        for family in shared.rules.families(charges) {
            let charge = &family[0];
            if shared.metering.reads_llm_usage(charge.rule) {
                let worker = context.connection.worker();
                let new = || Box::new(ResponseCostMeter::new(&shared.metering, worker.index()));
                let usage_meter = self.usage_meter.get_or_insert_with(new);
                usage_meter.add_hold(charge, decider.hold(family, metered, decision, now));
                continue;
            }
            self.costs.push(RuleCost::new(charge));
            let rule = shared.rules.get(charge.rule);
            if rule.is_some_and(|rule| rule.options.hits.is_known_later()) {
                by_headers.extend_from_slice(family);
            } else {
                decider.bill(family, metered, decision, now);
            }
        }
        if !by_headers.is_empty() {
            self.holds.push(HeldHits {
                reservation: decider.hold(&by_headers, metered, decision, now),
                is_enforced,
            });
        }
    }

    /// Returns whether a cost depends on the status or the headers of the response.
    pub(crate) fn needs_response_headers(&self) -> bool {
        !self.holds.is_empty() || self.deferred_charges.is_some() || self.group_bills.is_some()
    }

    /// Counts the charges of a shadow rule and its tiers. Returns whether the client's name must be recorded.
    fn count_shadow_charges(
        &mut self,
        context: &RequestContext<'c>,
        family: &[Charge],
        metered: &[Charge],
        caller: Option<&Caller<'_>>,
        now: UnixMillis,
    ) -> bool {
        let shared = context.shared();
        let decision = shared.decider().count_shadow(family, &mut self.slots, now);
        let denied = shared.limiter().denied_charge(&decision, family);
        let is_first_denial = denied.is_some_and(|charge| {
            self.record_shadow_denial(shared, &decision, charge, context.details(caller))
        });
        if decision.outcome == Outcome::Admitted || find_same_rule_charge(metered, &family[0]).is_some() {
            self.reserve_costs(context, (family, metered), &decision, false, now);
        }
        decision.created || is_first_denial
    }

    /// Records that a shadow rule would have denied `charge`. Returns whether the client's name must be recorded.
    pub(crate) fn record_shadow_denial(
        &mut self,
        shared: &ProxyShared,
        decision: &Decision,
        charge: &Charge,
        details: RequestDetails<'_>,
    ) -> bool {
        self.shadow_denying_rules.push(charge.rule);
        shared.counters.record_shadow_denial(decision, charge, details)
    }

    /// Records the cost of `charge` for a request that authentication rejected with `status`.
    pub(crate) fn record_auth_failure(&mut self, shared: &ProxyShared, charge: &Charge, status: StatusCode) {
        if let Some(rule) = shared.rules.get(charge.rule) {
            let (hits, mut cost) = (&rule.options.hits, RuleCost::new(charge));
            cost.charged_hits = hits.by_response(charge.hits, status, &HeaderMap::new());
            self.costs.push(cost);
        }
    }

    /// Records the `decision` on the `charges` of `plan`, and starts sending any urgent count to peers.
    ///
    /// # Errors
    /// The request is denied.
    pub(crate) fn record_decision(
        &mut self,
        context: &RequestContext<'c>,
        decision: Decision,
        charges: &[Charge],
        plan: &ChargePlan,
        subject: &RequestAttrs<'_>,
    ) -> Result<(), Rejection> {
        let shared = context.shared();
        let decider = shared.decider();
        self.pending_count_announcement = decider.start_gossip_flush(decision.due);
        if self.pending_count_announcement.is_some() {
            self.announced_charges = charges.into();
        }
        let decision = &*self.decision.insert(decision);
        let request = DecidedRequest {
            decision,
            charges,
            details: context.details(subject.caller.as_ref()),
            worker: context.connection.worker().index(),
            tracks_clients: plan.records_client_names(),
        };
        decider.record(&shared.counters, request, |visit| {
            plan.for_each_identity(charges, subject, shared.hasher(), |charge, identity| {
                visit(charge.rule, charge.key, identity);
            });
        });
        if self.should_log_client_identity {
            self.counted_client = counted_client(context, decision, charges, plan, subject);
            if plan.is_enforced_at_fixed_cost() && decision.outcome == Outcome::Admitted {
                self.costs.extend(
                    shared
                        .rules
                        .families(charges)
                        .map(|family| RuleCost::new(&family[0])),
                );
            }
        }
        let Outcome::Denied { window } = decision.outcome else {
            if plan.records_client_names() && plan.is_enforced_at_fixed_cost() {
                decider.bill(
                    charges,
                    &shared.limiter().billed_charges(charges),
                    decision,
                    wall_clock(),
                );
            }
            return Ok(());
        };
        let denying = decision.windows.get(window);
        let rule = denying.and_then(|state| shared.rules.get(state.rule));
        let response = rule.map_or_else(Arc::default, |rule| Arc::clone(&rule.options.denied));
        if let (Some(templates), Some(decision)) = (&shared.templates, &mut self.decision)
            && let Some(rendered) = templated::denial(templates, context, decision, charges)
        {
            return Err(Rejection::RateLimited(rendered.into()));
        }
        Err(Rejection::RateLimited(response))
    }

    /// Counts the costs that depend on the status and headers of the response.
    #[inline]
    pub(crate) fn count_response_costs(&mut self, context: &RequestContext<'c>, response: &ClientResponse) {
        if self.needs_response_headers() {
            self.settle_holds(context, Some((response.status(), response.headers())));
        }
        if let Some(meter) = &mut self.usage_meter {
            begin_metering_response(meter, response);
        }
    }

    /// Counts the costs of a request whose client disconnected before the response.
    #[cold]
    pub(crate) fn count_costs_on_disconnect(&mut self, context: &RequestContext<'c>) {
        if !self.holds.is_empty() || self.group_bills.is_some() {
            self.settle_holds(context, None);
        }
        if let Some(meter) = &mut self.usage_meter {
            meter.charge_final_cost(ExchangeEnd::Interrupted(Estimate::Disconnect));
        }
    }

    /// Returns the count update that the response must wait for. Normally it was sent during the wait for the upstream.
    pub(crate) fn take_count_announcement(&mut self) -> Option<PendingGossipFlush> {
        self.pending_count_announcement.take()
    }

    /// Updates the decision with the counts of peers that arrived while the response waited for the count update.
    pub(crate) fn refresh_remaining(&mut self, shared: &ProxyShared) {
        if let Some(decision) = &mut self.decision {
            shared
                .limiter()
                .refresh_remaining(&self.announced_charges, decision, wall_clock());
        }
    }

    /// Settles the reserved and deferred costs. Without a `response`, each limit keeps its hold.
    fn settle_holds(&mut self, context: &RequestContext<'c>, response: Option<(StatusCode, &HeaderMap)>) {
        let (shared, worker) = (context.shared(), context.connection.worker().index());
        for cost in &mut self.costs {
            let Some(hits) = shared.rules.get(cost.rule).map(|rule| &rule.options.hits) else {
                continue;
            };
            if let Some((status, headers)) = response {
                cost.charged_hits = hits.by_response(cost.reserved_hits, status, headers);
            }
            if let Some(counts) = shared.metering.worker_cost_counts(cost.rule, worker) {
                counts.record_header_cost(cost.charged_hits, hits, response);
            }
        }
        let mut action = SyncAction::No;
        for mut held in self.holds.drain(..) {
            if response.is_none() {
                held.reservation.mark_unanswered(&shared.rules);
            }
            let windows = self.decision.as_mut().filter(|_| held.is_enforced);
            let windows = windows.map_or(&mut [][..], |decision| decision.windows.as_mut_slice());
            let settled = shared.limiter().settle(held.reservation, windows, |rule, hits| {
                let known = shared.rules.get(rule).zip(response);
                known.map_or(hits.get().into(), |(rule, (status, headers))| {
                    rule.options.hits.by_response(hits, status, headers)
                })
            });
            action = action.max(settled);
        }
        if let (Some(deferred), Some(decision)) = (self.deferred_charges.take(), &mut self.decision) {
            let cost = |charge: &Charge| {
                let found = self.costs.iter().find(|cost| cost.rule == charge.rule);
                found.map_or(0, |cost| cost.charged_hits)
            };
            action = action.max(deferred.count_final_costs(shared, &mut decision.windows, cost));
        }
        if let Some(bills) = self.group_bills.take() {
            bills.set_costs(|charge| billed_cost(shared, charge, response));
        }
        if let Some(announcement) = shared.decider().start_gossip_flush(action) {
            self.pending_count_announcement = Some(announcement);
        }
    }

    /// Sets the rate limit headers of the response. Returns the decision, if there was one.
    pub(crate) fn set_rate_limit_headers(
        &self,
        context: &RequestContext<'_>,
        fields: &mut HeaderWriter<'_>,
    ) -> Option<&Decision> {
        let shared = context.shared();
        let settings = shared.config().limits.headers;
        if let Some((rule, reason)) = self.rejecting_rule_and_reason
            && settings.explains_denials
        {
            fields.set(&X_WEIR_DENIED, &denial_explanation(rule, None, reason));
        }
        let decision = self.decision.as_ref()?;
        let own = self
            .has_logged_in
            .then(|| self.without_unused_login_limits(shared, decision));
        let shown = own.as_ref().unwrap_or(decision);
        match &shared.templates {
            None => write_headers(shown, &shared.header_names, settings, fields),
            Some(templates) => templated::set_headers(templates, context, shown, fields.map_mut()),
        }
        Some(decision)
    }

    /// Returns `decision` without the limits on failed logins that have neither counted nor denied the request. A client would
    /// take them for its request rate.
    #[inline(never)]
    fn without_unused_login_limits(&self, shared: &ProxyShared, decision: &Decision) -> Decision {
        let is_shown = |state: &WindowState| {
            !shared.failed_login_rules.contains(&state.rule)
                || decision.denier().is_some_and(|denier| denier.rule == state.rule)
                || (self.costs.iter()).any(|cost| cost.rule == state.rule && cost.charged_hits > 0)
        };
        let mut shown = decision.clone();
        if let Outcome::Denied { window } = &mut shown.outcome {
            *window = decision
                .windows
                .iter()
                .take(*window)
                .filter(|it| is_shown(it))
                .count();
        }
        shown.windows.retain(|state| is_shown(state));
        shown
    }

    /// Describes `rejection` for the SDK of an LLM API. A denial names its limit, unless the rule has its own message.
    #[cold]
    pub(crate) fn llm_error(&self, shared: &ProxyShared, rejection: &Rejection) -> LlmError {
        let mut error = LlmError::new(rejection);
        if let Some(decision) = &self.decision
            && let Outcome::Denied { window } = decision.outcome
            && let Some(state) = decision.windows.get(window)
            && let Some(rule) = shared.rules.get(state.rule)
        {
            let headers = shared.config().limits.headers;
            let is_hidden =
                headers.hidden || rule.options.headers.unwrap_or(headers.style) == HeaderStyle::None;
            let is_money = shared.metering.counts_money(state.rule);
            let amount = match is_money {
                true => MicroDollars(state.limit).to_string(),
                false => state.limit.to_string(),
            };
            let limit = match state.is_window() && !is_hidden {
                true => format!("{amount}/{}", state.label()),
                false => state.label(),
            };
            let cause = match decision.reason {
                DenialReason::InFlight => "; requests in progress hold the remainder",
                _ => "",
            };
            if error.message == DenialResponse::default().message {
                error.message += &format!(" for `{}` ({limit}){cause}", rule.name);
            }
            if is_money && state.is_window() && decision.reason == DenialReason::Limit {
                error.code = Some("insufficient_quota");
            }
        }
        error
    }

    /// Returns the outcome for the access log, if any rule applies.
    pub(crate) fn access_log_decision(&self, shared: &ProxyShared) -> Option<LimitDecision> {
        if let Some((rule, reason)) = self.rejecting_rule_and_reason {
            return Some(LimitDecision::Denied(Denial {
                rule: rule.to_owned(),
                window: None,
                reason: reason.label(),
            }));
        }
        let decision = self.decision.as_ref()?;
        let Outcome::Denied { window } = decision.outcome else {
            return Some(LimitDecision::Admitted);
        };
        let denying = decision.windows.get(window);
        let rule = denying.map(|state| rule_name(shared, state.rule));
        Some(LimitDecision::Denied(Denial {
            rule: rule.unwrap_or_default(),
            window: denying.map(WindowState::label),
            reason: decision.reason.label(),
        }))
    }

    /// Returns the cost under each rule without `hits.usage`, by the rule's name.
    pub(crate) fn costs(&self, shared: &ProxyShared) -> Vec<(String, u64)> {
        let named = |cost: &RuleCost| (rule_name(shared, cost.rule), cost.charged_hits);
        self.costs.iter().map(named).collect()
    }

    /// Returns the shadow rules that would have denied the request.
    pub(crate) fn shadow_denying_rules(&self, shared: &ProxyShared) -> Vec<String> {
        let indices = self.shadow_denying_rules.iter();
        indices.map(|index| rule_name(shared, *index)).collect()
    }
}

/// Returns what the rule of `charge` bills for `response`, or for the lack of one. Returns `None` if the response body decides.
fn billed_cost(
    shared: &ProxyShared,
    charge: &Charge,
    response: Option<(StatusCode, &HeaderMap)>,
) -> Option<u64> {
    let hits = &shared.rules.get(charge.rule)?.options.hits;
    match response {
        _ if shared.metering.reads_llm_usage(charge.rule) => None,
        Some((status, headers)) => Some(hits.by_response(charge.hits, status, headers)),
        None if hits.has_status_filter() || shared.deferred_cost_rules.contains(&charge.rule) => Some(0),
        None => Some(charge.hits.get().into()),
    }
}

/// Passes the upstream's status and headers to `meter`. If Weir generated the response itself, settles the meter's cost
/// instead.
#[cold]
fn begin_metering_response(meter: &mut ResponseCostMeter, response: &ClientResponse) {
    let ending = match &response.origin {
        ResponseOrigin::Upstream(_) => {
            let lines = &response.response.body().header_lines;
            return meter.record_response(response.status(), response.headers(), lines);
        }
        ResponseOrigin::Rejection(Rejection::Upstream(error)) => match error {
            UpstreamError::ResponseTimeout | UpstreamError::TotalTimeout => {
                ExchangeEnd::Interrupted(Estimate::Timeout)
            }
            UpstreamError::ClientGone => ExchangeEnd::Interrupted(Estimate::Disconnect),
            _ if error.may_have_been_processed() => ExchangeEnd::Interrupted(Estimate::Aborted),
            _ => ExchangeEnd::ModelNotReached,
        },
        ResponseOrigin::Rejection(_) | ResponseOrigin::Route => ExchangeEnd::ModelNotReached,
    };
    meter.charge_final_cost(ending);
}

/// Returns the client identity under the rule that denied the request, or else under the rule that is closest to its limit.
#[cold]
fn counted_client(
    context: &RequestContext<'_>,
    decision: &Decision,
    charges: &[Charge],
    plan: &ChargePlan,
    subject: &RequestAttrs<'_>,
) -> Option<Rc<RateLimitIdentity>> {
    let tightest = match decision.outcome {
        Outcome::Denied { window } => window,
        Outcome::Admitted => {
            let left = |(_, state): &(usize, &WindowState)| {
                u128::from(state.remaining) * 1_000_000 / u128::from(state.limit.max(1))
            };
            decision.windows.iter().enumerate().min_by_key(left)?.0
        }
    };
    let (shared, peer) = (context.shared(), context.connection.peer());
    let charge = (*shared
        .limiter()
        .charges_of_states(decision, charges)
        .get(tightest)?)?;
    let index = charge.rule;
    let bytes_max = shared.config().limits.name_bytes;
    let mut value = None;
    plan.for_each_identity(&[*charge], subject, shared.hasher(), |charge, identity| {
        if bytes_max > 0 {
            if shared.limiter().clients().is_credential(index, identity) {
                value = Some(format!("key:{}", charge.key));
                return;
            }
            let is_peer = matches!(identity, Identity::Ip(address) if *address == peer.address);
            let text = peer.address_text.to_str().ok();
            let known = text.filter(|text| is_peer && text.len() <= bytes_max);
            value = Some(known.map_or_else(|| identity.printable(bytes_max), str::to_owned));
        }
    });
    let rule = rule_name(shared, index);
    value.map(|value| Rc::new(RateLimitIdentity { rule, value }))
}

fn find_same_rule_charge<'a>(charges: &'a [Charge], charge: &Charge) -> Option<&'a Charge> {
    charges
        .iter()
        .find(|other| (other.rule, other.key) == (charge.rule, charge.key))
}

fn rule_name(shared: &ProxyShared, index: usize) -> String {
    let rule = shared.rules.get(index);
    rule.map(|rule| rule.name.clone()).unwrap_or_default()
}
