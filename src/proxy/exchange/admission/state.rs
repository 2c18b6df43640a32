//! The rate limit state of one request: its decision, and the costs that depend on its response.
//!
//! Such a cost is reserved at admission, and corrected before the response is sent, so that the client's next request finds
//! the count on any node. A [`Meter`] handles a cost in the response body. Shadow rules are decided last and separately, and
//! count only admitted requests.

use std::sync::Arc;

use http::{HeaderMap, Request, StatusCode};
use smallvec::SmallVec;
use weir_config::Barred;
use weir_core::decide::headers::{FieldSink as _, X_WEIR_DENIED, explanation, tell};
use weir_core::decide::{Charge, Decision, DenialReason, Due, Outcome, Reservation, WindowState};
use weir_core::{DeniedAnswer, HeaderStyle, Hits, Identity, Money, UnixMillis};
use weir_node::admission::Slots;
use weir_node::{Announcement, Attempt, Pending, WaitBudget};
use weir_telemetry::clock::wall_clock;

use super::deferred_cost::Unheld;
use crate::exchange::request::context::Received;
use crate::exchange::response::reply::{Answered, Said};
use crate::local_reply::{LlmError, Refusal};
use crate::protocol::body::Inbound;
use crate::protocol::headers::writer::Fields;
use crate::rate_limit::charge::{ChargePlan, Charges, Subject};
use crate::rate_limit::metering::{Ending, Estimate, Meter};
use crate::state::shared::ProxyShared;
use crate::telemetry::access_log::{Counted, Denial, Verdict};
use crate::upstream::UpstreamError;

/// The rule name for a list that applies to all rules.
const ALL_RULES: &str = weir_node::RuleCounters::ALL_RULES;

/// The rate limit state of a request.
#[derive(Default)]
pub(crate) struct Bill<'c> {
    /// The decision, if any rule applies.
    pub(crate) decision: Option<Decision>,
    /// The rule that rejects the request regardless of its counts, and the reason.
    barred: Option<(&'c str, DenialReason)>,
    /// The reservations of rules that count by the response.
    held: Vec<Held>,
    unheld: Option<Box<Unheld>>,
    /// The reservations of rules with `hits.usage`, until the response body takes them over.
    pub(crate) meter: Option<Box<Meter>>,
    /// The cost under each other rule. Fixed costs are recorded only for a log.
    costs: SmallVec<[Cost; 2]>,
    /// The indices of the shadow rules that would have denied the request.
    shadowed: SmallVec<[usize; 2]>,
    /// The count update that must be sent to peers before the response.
    announcement: Option<Announcement>,
    /// Whether a log or a trace needs the counted client.
    records_client: bool,
    counted: Option<Box<Counted>>,
    /// Its concurrency slots, until the response takes them over.
    pub(crate) slots: Slots,
}

/// Hits that are reserved until the response is known.
struct Held {
    reservation: Reservation,
    /// Whether its windows are in the decision. Those of shadow rules are not.
    is_enforced: bool,
}

/// The cost of an admitted request under the rule at index `rule`.
struct Cost {
    rule: usize,
    held: Hits,
    charged: u64,
}

impl Cost {
    fn of(charge: &Charge) -> Self {
        Self {
            rule: charge.rule,
            held: charge.hits,
            charged: charge.hits.get().into(),
        }
    }
}

/// Counts all of `charges`, or none, and puts the concurrency slots into `slots`. Waits for peers and in queues.
pub(crate) async fn check(
    received: &Received<'_>,
    charges: &[Charge],
    slots: &mut Slots,
    now: UnixMillis,
) -> Decision {
    match received.shared().decider().attempt(charges, now) {
        Attempt::Decided(decision) => decision,
        Attempt::Pending(pending) => wait(received, charges, pending, slots).await,
    }
}

/// Completes a [`check`] whose first attempt is `pending`.
pub(crate) async fn wait(
    received: &Received<'_>,
    charges: &[Charge],
    pending: Pending,
    slots: &mut Slots,
) -> Decision {
    let decider = received.shared().decider();
    received.connection.waits_for_limits.set(true);
    // Boxed, because most callers do not get here.
    let (decision, held) = Box::pin(decider.finish(charges, pending, WaitBudget::FULL)).await;
    received.connection.waits_for_limits.set(false);
    *slots = held;
    decision
}

impl<'c> Bill<'c> {
    /// Creates the state of a request. With `records_client`, it records the counted client.
    pub(crate) fn new(records_client: bool) -> Self {
        Self {
            records_client,
            ..Self::default()
        }
    }

    /// Returns the charges of `plan` for the request of `subject`.
    ///
    /// # Errors
    /// A rule, or a list for all rules, rejects the request.
    pub(crate) fn charges(
        &mut self,
        received: &Received<'c>,
        plan: &ChargePlan,
        subject: &Subject<'_>,
    ) -> Result<Charges, Refusal> {
        let shared = received.shared();
        let mut shadowed = SmallVec::new();
        let charges = plan.charges(subject, shared.hasher(), &mut shadowed);
        let charges = charges.map_err(|(barred, rule)| {
            let rule = rule.and_then(|index| shared.rules.get(index));
            let rule = rule.map_or(ALL_RULES, |rule| rule.name.as_str());
            let reason = match barred {
                Barred::Listed => DenialReason::DenyList,
                Barred::Unidentified => DenialReason::Unidentified,
            };
            shared.counters.rejected(rule, reason);
            self.barred = Some((rule, reason));
            Refusal::Barred(barred)
        })?;
        for rule in shadowed {
            self.note_shadowed(shared, rule);
        }
        Ok(charges)
    }

    /// Decides `charges` that include shadow rules or variable costs.
    pub(crate) async fn decide_by_options(
        &mut self,
        received: &Received<'c>,
        charges: &[Charge],
        plan: &ChargePlan,
        request: &Request<Inbound>,
    ) -> Decision {
        let (mut enforced, mut shadows) = (Charges::new(), Charges::new());
        // The charges for usage reports, which no limit caps.
        let mut stated = Charges::new();
        let shared = received.shared();
        // Includes runtime overrides, because the current limit caps the cost.
        let (rules, now) = (shared.limiter().rules(), wall_clock());
        for charge in charges {
            // A reload may have removed the rule since the request was routed.
            let Some(rule) = rules.get(charge.rule).or_else(|| shared.rules.get(charge.rule)) else {
                continue;
            };
            let (route, head) = (
                plan.route_cost(charge.rule),
                (request.method(), request.headers()),
            );
            let hits = shared.limiter().hits_of((rule, charge), route, head, now);
            let charge = Charge { hits, ..*charge };
            if plan.tracks_clients() && shared.limiter().clients().is_metered(charge.rule) {
                let cost = rule
                    .options
                    .hits
                    .stated(route.unwrap_or(rule.hits), head.0, head.1);
                let hits = cost.unwrap_or(hits).max(hits);
                stated.push(Charge { hits, ..charge });
            }
            if rule.options.shadow {
                shadows.push(charge);
            } else {
                enforced.push(charge);
            }
        }
        let unheld = Unheld::take_from(shared, [&mut enforced, &mut shadows]);
        let mut decision = check(received, &enforced, &mut self.slots, now).await;
        if decision.outcome == Outcome::Admitted {
            // The decision may have waited.
            let now = wall_clock();
            self.hold(received, (&enforced, &stated), &decision, true, now);
            for charge in &shadows {
                decision.created |= self.shadow(received, charge, &stated, now);
            }
            if let Some(unheld) = unheld {
                unheld.add_to(&mut decision);
                self.costs.extend(unheld.charges.iter().map(|charge| Cost {
                    charged: 0,
                    ..Cost::of(of_same_rule(&stated, charge).unwrap_or(charge))
                }));
                self.unheld = Some(unheld);
            }
        }
        decision
    }

    /// Records the `charges` that `decision` has admitted, and reserves those whose cost depends on the response. Meters those that are
    /// also in `stated`.
    fn hold(
        &mut self,
        received: &Received<'c>,
        (charges, stated): (&[Charge], &[Charge]),
        decision: &Decision,
        is_enforced: bool,
        now: UnixMillis,
    ) {
        let shared = received.shared();
        let meter = |charge: &Charge, reservation: Option<&mut Reservation>| {
            if let Some(charge) = of_same_rule(stated, charge) {
                shared
                    .limiter()
                    .clients()
                    .meter(charge, decision, reservation, now);
            }
        };
        let reserve = |charges: &[Charge]| {
            let mut reservation = shared.limiter().reserve_counted(charges, decision, now);
            for charge in charges {
                meter(charge, Some(&mut reservation));
            }
            reservation.let_in();
            reservation
        };
        let mut by_headers = Charges::new();
        for charge in charges {
            if shared.metering.reads_usage(charge.rule) {
                let new = || Box::new(Meter::new(&shared.metering, received.connection.worker().index()));
                self.meter
                    .get_or_insert_with(new)
                    .hold(charge, reserve(&[*charge]));
                continue;
            }
            self.costs.push(Cost::of(charge));
            let rule = shared.rules.get(charge.rule);
            if rule.is_some_and(|rule| rule.options.hits.is_known_later()) {
                by_headers.push(*charge);
            } else {
                meter(charge, None);
            }
        }
        if !by_headers.is_empty() {
            self.held.push(Held {
                reservation: reserve(&by_headers),
                is_enforced,
            });
        }
    }

    /// Returns whether a cost depends on the status or the headers of the response.
    pub(crate) fn awaits_headers(&self) -> bool {
        !self.held.is_empty() || self.unheld.is_some()
    }

    /// Counts the charge of a shadow rule. Returns whether it created a row.
    fn shadow(
        &mut self,
        received: &Received<'c>,
        charge: &Charge,
        stated: &[Charge],
        now: UnixMillis,
    ) -> bool {
        let shared = received.shared();
        let (decision, permit) = shared.limiter().acquire(&[*charge], now);
        self.slots.add(permit, shared.on_due());
        let is_admitted = decision.outcome == Outcome::Admitted;
        if !is_admitted {
            self.note_shadowed(shared, charge.rule);
        }
        if is_admitted || of_same_rule(stated, charge).is_some() {
            self.hold(received, (&[*charge], stated), &decision, false, now);
        }
        // A shadow rule never delays the response.
        drop(shared.decider().announce(decision.due));
        decision.created
    }

    /// Records that the shadow rule at index `rule` would have denied the request.
    pub(crate) fn note_shadowed(&mut self, shared: &ProxyShared, rule: usize) {
        self.shadowed.push(rule);
        shared.counters.shadowed(rule);
    }

    /// Records the cost of `charge` for a request that authentication rejected with `status`.
    pub(crate) fn note_rejection_cost(&mut self, shared: &ProxyShared, charge: &Charge, status: StatusCode) {
        if let Some(rule) = shared.rules.get(charge.rule) {
            self.costs.push(Cost {
                charged: rule
                    .options
                    .hits
                    .by_response(charge.hits, status, &HeaderMap::new()),
                ..Cost::of(charge)
            });
        }
    }

    /// Announces and records the `decision` on the `charges` of `plan`.
    ///
    /// # Errors
    /// The request is denied.
    pub(crate) fn decided(
        &mut self,
        received: &Received<'c>,
        decision: Decision,
        charges: &[Charge],
        plan: &ChargePlan,
        subject: &Subject<'_>,
    ) -> Result<(), Refusal> {
        let shared = received.shared();
        let record_names = || {
            let names = shared.limiter().names();
            let note = |charge: &Charge, identity: &Identity<'_>| names.record(charge.key, identity);
            plan.identities(charges, subject, note);
        };
        self.announcement = shared.decider().announce(decision.due);
        if decision.created {
            record_names();
        }
        if plan.tracks_clients() {
            let (clients, now) = (shared.limiter().clients(), wall_clock());
            plan.identities(charges, subject, |charge, identity| {
                clients.track(charge.rule, charge.key, identity, now);
                if plan.decides_plainly() && decision.outcome == Outcome::Admitted {
                    clients.meter(charge, &decision, None, now);
                }
            });
        }
        let worker = received.connection.worker().index();
        let decision = &*self.decision.insert(decision);
        if self.records_client {
            self.counted = counted_client(received, decision, charges, plan, subject);
            if plan.decides_plainly() && decision.outcome == Outcome::Admitted {
                self.costs.extend(charges.iter().map(Cost::of));
            }
        }
        let Outcome::Denied { window } = decision.outcome else {
            shared
                .counters
                .admitted(charges.iter().map(|charge| charge.rule), worker);
            return Ok(());
        };
        if shared.counters.denied_one_of(decision, charges, worker) || decision.created {
            record_names();
            shared
                .limiter()
                .clients()
                .share_if_limited(decision, charges, wall_clock());
        }
        let rule = decision
            .windows
            .get(window)
            .and_then(|state| shared.rules.get(state.rule));
        Err(Refusal::Denied(rule.map_or_else(Arc::default, |rule| {
            Arc::clone(&rule.options.denied)
        })))
    }

    /// Counts the costs that depend on the status and headers of the response.
    #[inline]
    pub(crate) fn settle(&mut self, received: &Received<'c>, answered: &Answered) {
        if self.awaits_headers() {
            self.settle_held(received, Some((answered.status(), answered.headers())));
        }
        if let Some(meter) = &mut self.meter {
            begin_response(meter, answered);
        }
    }

    /// Counts the costs of a request whose client disconnected before the response.
    #[cold]
    pub(crate) fn abandon(&mut self, received: &Received<'c>) {
        if !self.held.is_empty() {
            self.settle_held(received, None);
        }
        if let Some(meter) = &mut self.meter {
            meter.settle(Ending::Interrupted(Estimate::Disconnect));
        }
    }

    /// Returns the count update that the response must wait for. Normally it was sent during the wait for the upstream.
    pub(crate) fn take_announcement(&mut self) -> Option<Announcement> {
        self.announcement.take()
    }

    /// Without a `response`, each reservation is charged in full.
    fn settle_held(&mut self, received: &Received<'c>, response: Option<(StatusCode, &HeaderMap)>) {
        let (shared, worker) = (received.shared(), received.connection.worker().index());
        for cost in &mut self.costs {
            let Some(hits) = shared.rules.get(cost.rule).map(|rule| &rule.options.hits) else {
                continue;
            };
            if let Some((status, headers)) = response {
                cost.charged = hits.by_response(cost.held, status, headers);
            }
            if let Some(counts) = shared.metering.counts(cost.rule, worker) {
                counts.charged_by_header(cost.charged, hits, response);
            }
        }
        let mut due = Due::No;
        for held in self.held.drain(..) {
            let windows = self.decision.as_mut().filter(|_| held.is_enforced);
            let windows = windows.map_or(&mut [][..], |decision| decision.windows.as_mut_slice());
            let settled = shared.limiter().settle(held.reservation, windows, |rule, hits| {
                let known = shared.rules.get(rule).zip(response);
                known.map_or(hits.get().into(), |(rule, (status, headers))| {
                    rule.options.hits.by_response(hits, status, headers)
                })
            });
            due = due.max(settled);
        }
        if let (Some(unheld), Some(decision)) = (self.unheld.take(), &mut self.decision) {
            let cost = |charge: &Charge| {
                self.costs
                    .iter()
                    .find(|cost| cost.rule == charge.rule)
                    .map_or(0, |cost| cost.charged)
            };
            due = due.max(unheld.count(shared, &mut decision.windows, cost));
        }
        if let Some(announcement) = shared.decider().announce(due) {
            self.announcement = Some(announcement);
        }
    }

    /// Sets the rate limit headers of the response. Returns the decision, if there was one.
    pub(crate) fn tell(&self, shared: &ProxyShared, fields: &mut Fields<'_>) -> Option<&Decision> {
        let settings = shared.config().limits.headers;
        if let Some((rule, reason)) = self.barred
            && settings.explains_denials
        {
            fields.set(&X_WEIR_DENIED, &explanation(rule, None, reason));
        }
        let decision = self.decision.as_ref()?;
        tell(decision, &shared.header_names, settings, fields);
        Some(decision)
    }

    /// Describes `refusal` for the SDK of an LLM API. A denial names its limit, unless the rule has its own message.
    #[cold]
    pub(crate) fn llm_error(&self, shared: &ProxyShared, refusal: &Refusal) -> LlmError {
        let mut error = LlmError::of(refusal);
        if let Some(decision) = &self.decision
            && let Outcome::Denied { window } = decision.outcome
            && let Some(state) = decision.windows.get(window)
            && let Some(rule) = shared.rules.get(state.rule)
        {
            let headers = shared.config().limits.headers;
            let is_hidden =
                headers.hidden || rule.options.headers.unwrap_or(headers.style) == HeaderStyle::None;
            let is_money = shared.metering.counts_money(state.rule);
            let amount = if is_money {
                Money(state.limit).to_string()
            } else {
                state.limit.to_string()
            };
            let limit = match state.is_window() && !is_hidden {
                true => format!("{amount}/{}", state.label()),
                false => state.label(),
            };
            let is_held = decision.reason == DenialReason::InFlight;
            let cause = if is_held {
                "; requests in progress hold the remainder"
            } else {
                ""
            };
            if error.message == DeniedAnswer::default().message {
                error.message += &format!(" for `{}` ({limit}){cause}", rule.name);
            }
            if is_money && state.is_window() && decision.reason == DenialReason::Limit {
                error.code = Some("insufficient_quota");
            }
        }
        error
    }

    /// Returns the outcome for the access log, if any rule applies.
    pub(crate) fn verdict(&self, shared: &ProxyShared) -> Option<Verdict> {
        if let Some((rule, reason)) = self.barred {
            return Some(Verdict::Denied(Denial {
                rule: rule.to_owned(),
                window: None,
                reason: reason.label(),
            }));
        }
        let decision = self.decision.as_ref()?;
        let Outcome::Denied { window } = decision.outcome else {
            return Some(Verdict::Admitted);
        };
        let denying = decision.windows.get(window);
        Some(Verdict::Denied(Denial {
            rule: denying
                .map(|state| rule_name(shared, state.rule))
                .unwrap_or_default(),
            window: denying.map(WindowState::label),
            reason: decision.reason.label(),
        }))
    }

    /// Returns the client as counted by the rule that denied the request, or has the least remaining.
    pub(crate) fn counted(&self) -> Option<Counted> {
        self.counted.as_deref().cloned()
    }

    /// Returns the cost under each rule without `hits.usage`, by the rule's name.
    pub(crate) fn costs(&self, shared: &ProxyShared) -> Vec<(String, u64)> {
        let named = |cost: &Cost| (rule_name(shared, cost.rule), cost.charged);
        self.costs.iter().map(named).collect()
    }

    /// Returns the shadow rules that would have denied the request.
    pub(crate) fn shadowed(&self, shared: &ProxyShared) -> Vec<String> {
        let names = self.shadowed.iter().map(|index| rule_name(shared, *index));
        names.collect()
    }
}

/// Passes the upstream's status and headers to `meter`. A response from Weir itself settles it.
#[cold]
fn begin_response(meter: &mut Meter, answered: &Answered) {
    let ending = match &answered.said {
        Said::Upstream(_) => {
            return meter.response_began(
                answered.status(),
                answered.headers(),
                &answered.response.body().lines,
            );
        }
        Said::Weir(Refusal::Upstream(UpstreamError::ResponseTimeout | UpstreamError::TotalTimeout)) => {
            Ending::Interrupted(Estimate::Timeout)
        }
        Said::Weir(Refusal::Upstream(UpstreamError::ClientGone)) => Ending::Interrupted(Estimate::Disconnect),
        Said::Weir(Refusal::Upstream(error)) if error.may_follow_processing() => {
            Ending::Interrupted(Estimate::Aborted)
        }
        Said::Weir(_) | Said::Route => Ending::Unserved,
    };
    meter.settle(ending);
}

/// Computes the value of [`Bill::counted`].
#[cold]
fn counted_client(
    received: &Received<'_>,
    decision: &Decision,
    charges: &[Charge],
    plan: &ChargePlan,
    subject: &Subject<'_>,
) -> Option<Box<Counted>> {
    let tightest = match decision.outcome {
        Outcome::Denied { window } => decision.windows.get(window),
        Outcome::Admitted => {
            let left = |state: &&WindowState| {
                u128::from(state.remaining) * 1_000_000 / u128::from(state.limit.max(1))
            };
            decision.windows.iter().min_by_key(left)
        }
    };
    let (index, shared, peer) = (tightest?.rule, received.shared(), received.connection.peer());
    let bytes_max = shared.config().limits.name_bytes;
    let mut value = None;
    plan.identities(charges, subject, |charge, identity| {
        if charge.rule == index && bytes_max > 0 {
            let is_peer = matches!(identity, Identity::Ip(address) if *address == peer.address);
            let known = peer
                .value
                .to_str()
                .ok()
                .filter(|text| is_peer && text.len() <= bytes_max);
            value = Some(known.map_or_else(|| identity.printable(bytes_max), str::to_owned));
        }
    });
    let rule = rule_name(shared, index);
    value.map(|value| Box::new(Counted { rule, value }))
}

fn of_same_rule<'a>(charges: &'a [Charge], charge: &Charge) -> Option<&'a Charge> {
    charges.iter().find(|other| other.rule == charge.rule)
}

fn rule_name(shared: &ProxyShared, index: usize) -> String {
    let rule = shared.rules.get(index);
    rule.map(|rule| rule.name.clone()).unwrap_or_default()
}
