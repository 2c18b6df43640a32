//! What limits have to do with a request: what they decided, and what is still to be counted with its response.
//!
//! Rules can count in their own way: by what a request or its response says, or only to look. What is known only with the
//! response is counted provisionally, and corrected before the response goes on: a client that then asks another node comes
//! after its own count. What only shadows is decided last, so that it counts what its clients were served, and each rule by
//! itself, as if it were the only one.

use std::sync::Arc;

use http::Request;
use smallvec::SmallVec;

use super::answer::Answered;
use super::follow_up::follow_up;
use super::receive::Received;
use crate::ProxyShared;
use crate::access_log::{Counted, Denial, Verdict};
use crate::body::Inbound;
use crate::charge::{ChargePlan, Charges, Subject};
use crate::fields::Fields;
use crate::respond::Refusal;
use crate::wait::{wait_for_rights, wall_clock};
use weir_core::limit::headers::{FieldSink as _, X_WEIR_DENIED, explanation, tell};
use weir_core::limit::{
    Charge, Decision, DenialReason, Due, Identity, Outcome, Reservation, UnixMillis, WindowState,
};
use weir_io::admission::{ANNOUNCE_MAX, Announced, Slots};
use weir_io::announce::announce;

/// Stands for the name of a rule where a list holds for all of them.
const EVERYWHERE: &str = "*";

/// What a request owes its limits, and what they say of it.
#[derive(Default)]
pub(super) struct Bill<'c> {
    /// What was decided, if there was anything to decide.
    pub(super) decision: Option<Decision>,
    /// The rule that refuses it whatever is left, and why.
    barred: Option<(&'c str, DenialReason)>,
    /// What it holds of rules that count it by its response.
    held: SmallVec<[Held; 1]>,
    /// The places of the rules that would have denied it, but only shadow.
    shadowed: SmallVec<[usize; 2]>,
    /// Ends when peers have been told of it; `None` when its response waits for nothing.
    announced: Option<Announced>,
    /// Somebody is to be told who was counted.
    names_counted: bool,
    counted: Option<Box<Counted>>,
    /// Its concurrency slots, until the response takes them over.
    pub(super) slots: Slots,
}

/// Room that a request holds until its response is known.
struct Held {
    reservation: Reservation,
    /// Its windows are in the decision. Those of shadows are told to nobody.
    is_told: bool,
}

/// Counts all of `charges`, or none, and puts the concurrency slots into `slots`. Waits for peers and in queues.
pub(super) async fn check(
    received: &Received<'_>,
    charges: &[Charge],
    slots: &mut Slots,
    now: UnixMillis,
) -> Decision {
    let shared = received.shared();
    let limiter = shared.limiter();
    let decision = limiter.check_with(charges, limiter.counters().lead(), now);
    if decision.short.is_empty() {
        return decision;
    }
    let shard = received.connection.worker().shard();
    // Boxed, so that requests that wait for nothing carry none of it.
    received.connection.waits_for_limits.set(true);
    let (decision, held) = Box::pin(wait_for_rights(shared, shard, charges, decision)).await;
    received.connection.waits_for_limits.set(false);
    *slots = held;
    decision
}

impl<'c> Bill<'c> {
    /// One that notes who was counted, if a log or a trace `names_counted`.
    pub(super) fn new(names_counted: bool) -> Self {
        Self {
            names_counted,
            ..Self::default()
        }
    }

    /// What `plan` charges the request of `subject`.
    ///
    /// # Errors
    /// A rule, or a list for all of them, refuses it.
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
            let rule = rule.map_or(EVERYWHERE, |rule| rule.name.as_str());
            shared.metrics().denials().denied(rule, barred.reason());
            self.barred = Some((rule, barred.reason()));
            Refusal::Barred(barred)
        })?;
        for rule in shadowed {
            self.note_shadowed(shared, rule);
        }
        Ok(charges)
    }

    /// Decides `charges`, some of whose rules have ways of their own.
    pub(super) async fn decide_by_options(
        &mut self,
        received: &Received<'c>,
        charges: &[Charge],
        request: &Request<Inbound>,
    ) -> Decision {
        let (mut enforced, mut later, mut shadows) = (Charges::new(), Charges::new(), Charges::new());
        let shared = received.shared();
        // As they were last changed, be it live: no request costs more than its rule admits now.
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
    fn hold(&mut self, shared: &ProxyShared, charges: &[Charge], decision: &Decision, is_told: bool) {
        if !charges.is_empty() {
            let mut reservation = shared.limiter().reserve_counted(charges, decision, wall_clock());
            reservation.let_in();
            self.held.push(Held { reservation, is_told });
        }
    }

    /// Counts what denies nobody, and notes what it would have denied. Returns whether a row was made for it.
    fn shadow(&mut self, shared: &ProxyShared, charge: &Charge) -> bool {
        let Some(rule) = shared.rules.get(charge.rule) else {
            return false;
        };
        let (decision, permit) = shared.limiter().acquire(&[*charge], wall_clock());
        self.slots.add(permit, shared.on_due());
        if rule.options.hits.is_known_later() {
            self.hold(shared, &[*charge], &decision, false);
        }
        let mut is_new = false;
        // What denies nobody holds nobody up.
        drop(follow_up(&decision, shared.on_due(), || is_new = true));
        if decision.outcome != Outcome::Admitted {
            self.note_shadowed(shared, charge.rule);
        }
        is_new
    }

    /// The rule at the place `rule` would have refused the request, did it not only shadow.
    pub(super) fn note_shadowed(&mut self, shared: &ProxyShared, rule: usize) {
        self.shadowed.push(rule);
        let Some(rule) = shared.rules.get(rule) else {
            return;
        };
        if shared.metrics().denials().shadowed(&rule.name, wall_clock()) {
            weir_io::log::info!(target: "weir::proxy::service::held", rule = rule.name, "shadow rule would have denied requests");
        }
    }

    /// Does what `decision` says, on the `charges` of `plan` to the request of `subject`.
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
        self.announced = follow_up(&decision, shared.on_due(), record_names);
        let worker = received.connection.worker();
        let shard = worker.shard();
        let decision = &*self.decision.insert(decision);
        if self.names_counted {
            self.counted = name_counted(shared, decision, charges, plan, subject);
        }
        let Outcome::Denied { window } = decision.outcome else {
            shard.admitted.add(1);
            shared.admitted(charges, worker.index());
            return Ok(());
        };
        shard.denied.add(1);
        shard.denied_short.add(u64::from(!decision.short.is_empty()));
        shard
            .denied_without_share
            .add(u64::from(decision.reason == DenialReason::NoShare));
        let denying = decision.windows.get(window);
        if let Some(state) = denying
            && let Some(charge) = charges.iter().find(|charge| charge.rule == state.rule)
            && shared
                .limiter()
                .denied_keys()
                .count(charge.key, state, wall_clock())
        {
            // It may have used its limit up at other nodes.
            record_names();
        }
        let Some(rule) = denying.and_then(|state| shared.rules.get(state.rule)) else {
            return Err(Refusal::Denied(Arc::default()));
        };
        shared.metrics().denials().denied(&rule.name, decision.reason);
        Err(Refusal::Denied(Arc::clone(&rule.options.denied)))
    }

    /// Counts what the request has cost by its response, and lets all that peers are to know of it leave. The upstream has
    /// answered meanwhile, so as a rule this waits for nothing.
    pub(super) async fn settle(&mut self, received: &Received<'c>, answered: &Answered) {
        if !self.held.is_empty() {
            self.settle_held(received.shared(), answered);
        }
        if let Some(announced) = self.announced.take() {
            let _ = tokio::time::timeout(ANNOUNCE_MAX, announced).await;
        }
    }

    fn settle_held(&mut self, shared: &ProxyShared, answered: &Answered) {
        let (status, headers) = (answered.status(), answered.headers());
        let mut due = Due::No;
        for held in self.held.drain(..) {
            let windows = self.decision.as_mut().filter(|_| held.is_told);
            let windows = windows.map_or(&mut [][..], |decision| decision.windows.as_mut_slice());
            let settled = shared.limiter().settle(held.reservation, windows, |rule, hits| {
                let rule = shared.rules.get(rule);
                rule.map_or(0, |rule| rule.options.hits.by_response(hits, status, headers))
            });
            due = due.max(settled);
        }
        if let Some(announced) = announce(due, shared.on_due()) {
            self.announced = Some(announced);
        }
    }

    /// Tells the client what the limits say of its request. Returns the decision, if there was one.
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

    /// What the access log says of the limits, if they had to do with the request.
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

    /// Who was counted, by the rule that denied the request or has the least left.
    pub(super) fn counted(&self) -> Option<Counted> {
        self.counted.as_deref().cloned()
    }

    /// The rules that would have denied the request, but only shadow.
    pub(super) fn shadowed(&self, shared: &ProxyShared) -> Vec<String> {
        let names = self.shadowed.iter().map(|place| rule_name(shared, *place));
        names.collect()
    }
}

/// Whom the rule counted that tells most of `decision`.
#[cold]
fn name_counted(
    shared: &ProxyShared,
    decision: &Decision,
    charges: &[Charge],
    plan: &ChargePlan,
    subject: &Subject<'_>,
) -> Option<Box<Counted>> {
    let telling = match decision.outcome {
        Outcome::Denied { window } => decision.windows.get(window),
        Outcome::Admitted => {
            let left = |state: &&WindowState| {
                u128::from(state.remaining) * 1_000_000 / u128::from(state.limit.max(1))
            };
            decision.windows.iter().min_by_key(left)
        }
    };
    let place = telling?.rule;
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
