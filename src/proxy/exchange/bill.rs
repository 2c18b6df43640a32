//! The rate limit state of one request: its decision, and the costs that depend on its response.
//!
//! Such a cost is reserved at admission, and corrected before the response is sent, so that the client's next request finds the
//! count on any node. Shadow rules are decided last and separately, and count only admitted requests.

use std::sync::Arc;

use http::{HeaderMap, Request, StatusCode};
use smallvec::SmallVec;

use super::receive::Received;
use crate::ProxyShared;
use crate::access_log::{Counted, Denial, Verdict};
use crate::body::Inbound;
use crate::charge::{ChargePlan, Charges, Subject};
use crate::fields::Fields;
use crate::respond::Refusal;
use weir_core::limit::headers::{FieldSink as _, X_WEIR_DENIED, explanation, tell};
use weir_core::limit::{
    Charge, Decision, DenialReason, Due, Identity, Outcome, Reservation, UnixMillis, WindowState,
};
use weir_io::clock::wall_clock;
use weir_node::admission::Slots;
use weir_node::{Announcement, Attempt, WaitBudget};

/// The rule name for a list that applies to all rules.
const ALL_RULES: &str = "*";

/// The rate limit state of a request.
#[derive(Default)]
pub(super) struct Bill<'c> {
    /// The decision, if any rule applies.
    pub(super) decision: Option<Decision>,
    /// The rule that rejects the request regardless of its counts, and the reason.
    barred: Option<(&'c str, DenialReason)>,
    /// The reservations of rules that count by the response.
    held: SmallVec<[Held; 1]>,
    /// The places of the shadow rules that would have denied the request.
    shadowed: SmallVec<[usize; 2]>,
    /// The due count that the response waits for.
    announcement: Option<Announcement>,
    /// Whether a log or a trace needs the counted client.
    names_counted: bool,
    counted: Option<Box<Counted>>,
    /// Its concurrency slots, until the response takes them over.
    pub(super) slots: Slots,
}

/// Hits that are reserved until the response is known.
struct Held {
    reservation: Reservation,
    /// Whether its windows are in the decision. Those of shadow rules are not.
    is_enforced: bool,
}

/// Counts all of `charges`, or none, and puts the concurrency slots into `slots`. Waits for peers and in queues.
pub(super) async fn check(
    received: &Received<'_>,
    charges: &[Charge],
    slots: &mut Slots,
    now: UnixMillis,
) -> Decision {
    let decider = received.shared().decider();
    let pending = match decider.attempt(charges, now) {
        Attempt::Decided(decision) => return decision,
        Attempt::Pending(pending) => pending,
    };
    received.connection.waits_for_limits.set(true);
    // Boxed to keep the future of other requests small.
    let (decision, held) = Box::pin(decider.finish(charges, pending, WaitBudget::FULL)).await;
    received.connection.waits_for_limits.set(false);
    *slots = held;
    decision
}

impl<'c> Bill<'c> {
    /// Creates the state of a request. With `names_counted`, it records the counted client.
    pub(super) fn new(names_counted: bool) -> Self {
        Self {
            names_counted,
            ..Self::default()
        }
    }

    /// Returns the charges of `plan` for the request of `subject`.
    ///
    /// # Errors
    /// A rule, or a list for all rules, rejects the request.
    pub(super) fn charges(
        &mut self,
        received: &Received<'c>,
        plan: &ChargePlan,
        subject: &Subject<'_>,
    ) -> Result<Charges, Refusal> {
        let shared = received.shared();
        let mut shadowed = SmallVec::new();
        let charges = plan.charges(subject, shared.hasher(), &mut shadowed);
        let charges = charges.map_err(|(barred, rule)| {
            let rule = rule.and_then(|place| shared.rules.get(place));
            let rule = rule.map_or(ALL_RULES, |rule| rule.name.as_str());
            shared.counters.rejected(rule, barred.reason());
            self.barred = Some((rule, barred.reason()));
            Refusal::Barred(barred)
        })?;
        for rule in shadowed {
            self.note_shadowed(shared, rule);
        }
        Ok(charges)
    }

    /// Decides `charges` that include shadow rules or variable costs.
    pub(super) async fn decide_by_options(
        &mut self,
        received: &Received<'c>,
        charges: &[Charge],
        request: &Request<Inbound>,
    ) -> Decision {
        let (mut enforced, mut later, mut shadows) = (Charges::new(), Charges::new(), Charges::new());
        let shared = received.shared();
        // Includes runtime overrides, because the current limit caps the cost.
        let rules = shared.limiter().rules();
        for charge in charges {
            let Some(rule) = rules.get(charge.rule) else {
                continue;
            };
            let hits = rule.hits_of(request.method(), request.headers());
            let charge = Charge { hits, ..*charge };
            if rule.options.shadow {
                shadows.push(charge);
                continue;
            }
            enforced.push(charge);
            if rule.options.hits.is_known_later() {
                later.push(charge);
            }
        }
        let mut decision = check(received, &enforced, &mut self.slots, wall_clock()).await;
        if decision.outcome == Outcome::Admitted {
            self.hold(shared, &later, &decision, true);
            for charge in &shadows {
                decision.created |= self.shadow(shared, charge);
            }
        }
        decision
    }

    /// Keeps the hits that `decision` has counted for `charges` open until the response is known.
    fn hold(&mut self, shared: &ProxyShared, charges: &[Charge], decision: &Decision, is_enforced: bool) {
        if !charges.is_empty() {
            let mut reservation = shared.limiter().reserve_counted(charges, decision, wall_clock());
            reservation.let_in();
            self.held.push(Held {
                reservation,
                is_enforced,
            });
        }
    }

    /// Counts the charge of a shadow rule. Returns whether it created a row.
    fn shadow(&mut self, shared: &ProxyShared, charge: &Charge) -> bool {
        let Some(rule) = shared.rules.get(charge.rule) else {
            return false;
        };
        let (decision, permit) = shared.limiter().acquire(&[*charge], wall_clock());
        self.slots.add(permit, shared.on_due());
        if rule.options.hits.is_known_later() {
            self.hold(shared, &[*charge], &decision, false);
        }
        // A shadow rule never delays the response.
        drop(shared.decider().announce(decision.due));
        if decision.outcome != Outcome::Admitted {
            self.note_shadowed(shared, charge.rule);
        }
        decision.created
    }

    /// Records that the shadow rule at the place `rule` would have denied the request.
    pub(super) fn note_shadowed(&mut self, shared: &ProxyShared, rule: usize) {
        self.shadowed.push(rule);
        shared.counters.shadowed(rule);
    }

    /// Announces and records the `decision` on the `charges` of `plan`.
    ///
    /// # Errors
    /// The request is denied.
    pub(super) fn decided(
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
        let worker = received.connection.worker().index();
        let decision = &*self.decision.insert(decision);
        if self.names_counted {
            self.counted = name_counted(shared, decision, charges, plan, subject);
        }
        let Outcome::Denied { window } = decision.outcome else {
            shared
                .counters
                .admitted(charges.iter().map(|charge| charge.rule), worker);
            return Ok(());
        };
        if shared.counters.denied_one_of(decision, charges, worker) {
            record_names();
        }
        let rule = decision
            .windows
            .get(window)
            .and_then(|state| shared.rules.get(state.rule));
        Err(Refusal::Denied(rule.map_or_else(Arc::default, |rule| {
            Arc::clone(&rule.options.denied)
        })))
    }

    /// Counts the costs that depend on the status and headers of the `response`.
    pub(super) fn settle<'r>(
        &mut self,
        received: &Received<'c>,
        response: impl FnOnce() -> (StatusCode, &'r HeaderMap),
    ) {
        if !self.held.is_empty() {
            self.settle_held(received.shared(), response());
        }
    }

    /// Waits until a due count is sent. Normally it was sent while the upstream answered.
    pub(super) async fn count_sent(&mut self) {
        if let Some(announcement) = self.announcement.take() {
            announcement.sent().await;
        }
    }

    fn settle_held(&mut self, shared: &ProxyShared, (status, headers): (StatusCode, &HeaderMap)) {
        let mut due = Due::No;
        for held in self.held.drain(..) {
            let windows = self.decision.as_mut().filter(|_| held.is_enforced);
            let windows = windows.map_or(&mut [][..], |decision| decision.windows.as_mut_slice());
            let settled = shared.limiter().settle(held.reservation, windows, |rule, hits| {
                let rule = shared.rules.get(rule);
                rule.map_or(0, |rule| rule.options.hits.by_response(hits, status, headers))
            });
            due = due.max(settled);
        }
        if let Some(announcement) = shared.decider().announce(due) {
            self.announcement = Some(announcement);
        }
    }

    /// Sets the rate limit headers of the response. Returns the decision, if there was one.
    pub(super) fn tell(&self, shared: &ProxyShared, fields: &mut Fields<'_>) -> Option<&Decision> {
        let settings = shared.config().limits.headers;
        if let Some((rule, reason)) = self.barred
            && settings.explains_denials
        {
            fields.set(&X_WEIR_DENIED, &explanation(rule, None, reason));
        }
        let decision = self.decision.as_ref()?;
        tell(decision, shared.header_names(), settings, fields);
        Some(decision)
    }

    /// Returns the outcome for the access log, if any rule applies.
    pub(super) fn verdict(&self, shared: &ProxyShared) -> Option<Verdict> {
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
    pub(super) fn counted(&self) -> Option<Counted> {
        self.counted.as_deref().cloned()
    }

    /// Returns the shadow rules that would have denied the request.
    pub(super) fn shadowed(&self, shared: &ProxyShared) -> Vec<String> {
        let names = self.shadowed.iter().map(|place| rule_name(shared, *place));
        names.collect()
    }
}

/// Computes the value of [`Bill::counted`].
#[cold]
fn name_counted(
    shared: &ProxyShared,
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
    let place = tightest?.rule;
    let bytes_max = shared.config().limits.name_bytes;
    let mut value = None;
    plan.identities(charges, subject, |charge, identity| {
        if charge.rule == place && bytes_max > 0 {
            value = Some(identity.printable(bytes_max));
        }
    });
    let rule = rule_name(shared, place);
    value.map(|value| Box::new(Counted { rule, value }))
}

fn rule_name(shared: &ProxyShared, place: usize) -> String {
    let rule = shared.rules.get(place);
    rule.map(|rule| rule.name.clone()).unwrap_or_default()
}
