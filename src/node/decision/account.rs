//! Accounts for a final decision: metrics, client names, shadow rules and usage reports.
//!
//! Only the `billed` charges of [`Decider::bill`] and [`Decider::hold`] reach a usage report. A request that is counted but not
//! served, such as a failed login, has none.

use weir_core::decide::{Adjustment, Charge, Decision, Outcome, Reservation, SyncAction};
use weir_core::{Identity, KeyHash, UnixMillis};
use weir_telemetry::clock::wall_clock;

use super::Decider;
use super::slots::Slots;
use crate::counts::rules::RuleCounters;
use crate::history::RequestDetails;

/// A request with its final decision.
#[derive(Clone, Copy)]
pub struct DecidedRequest<'a> {
    /// The decision of the enforced rules.
    pub decision: &'a Decision,
    /// The charges of all rules.
    pub charges: &'a [Charge],
    /// The attributes to remember if the request is denied.
    pub details: RequestDetails<'a>,
    /// The shard of the counters.
    pub worker: usize,
    /// Whether a rule may record the name and the tier of every client.
    pub tracks_clients: bool,
}

/// Receives the rule index, the key and the unhashed identity of a charge.
type IdentityVisitor<'v> = &'v dyn Fn(usize, KeyHash, &Identity<'_>);

impl Decider {
    /// Counts the outcome of `request`, and names its client. `identities` is called only if a name is needed.
    #[inline]
    pub fn record(
        &self,
        counters: &RuleCounters,
        request: DecidedRequest<'_>,
        identities: impl Fn(IdentityVisitor<'_>),
    ) {
        let DecidedRequest {
            decision,
            charges,
            worker,
            ..
        } = request;
        let mut is_new = decision.created;
        match decision.outcome {
            Outcome::Admitted => counters.count_admitted(charges.iter().map(|charge| charge.rule), worker),
            Outcome::Denied { .. } => {
                let denied = self.limiter.denied_charge(decision, charges);
                is_new |= counters.record_denied(decision, denied, request.details, worker);
            }
        }
        if request.tracks_clients {
            let now = wall_clock();
            identities(&|rule, key, identity| self.limiter.clients().track_client(rule, key, identity, now));
        }
        if is_new {
            identities(&|rule, key, identity| self.limiter.clients().record_name(rule, key, identity));
            if decision.outcome != Outcome::Admitted {
                self.limiter
                    .clients()
                    .replicate_denied_name(decision, charges, wall_clock());
            }
        }
    }

    /// Counts the `charges` of a shadow rule and its tiers for a request that the enforced rules have admitted. Never waits.
    #[must_use]
    pub fn count_shadow(&self, charges: &[Charge], slots: &mut Slots, now: UnixMillis) -> Decision {
        let (decision, permit) = self.limiter.acquire(charges, now);
        slots.add(permit, &self.gossip_waker);
        drop(self.start_gossip_flush(decision.due));
        decision
    }

    /// Adds the final cost of each of `charges` that is also in `billed` to its usage report. The `decision` of a shadow rule
    /// can be a denial.
    pub fn bill(&self, charges: &[Charge], billed: &[Charge], decision: &Decision, now: UnixMillis) {
        self.record_usage((charges, billed), decision, None, now);
    }

    /// Holds the hits that `decision` has counted for `charges` until their cost is known. The cost is then added to the usage
    /// report of each rule that is also in `billed`, whose hits no limit caps.
    #[must_use]
    pub fn hold(
        &self,
        charges: &[Charge],
        billed: &[Charge],
        decision: &Decision,
        now: UnixMillis,
    ) -> Reservation {
        let mut reservation = self.limiter.reserve_counted(charges, decision, now);
        self.record_usage((charges, billed), decision, Some(&mut reservation), now);
        reservation.let_in();
        reservation
    }

    /// Counts the `cost` of `charges` that had no hold, regardless of their limits. `billed` is as in [`Decider::hold`].
    #[must_use]
    pub fn count_deferred(
        &self,
        charges: &[Charge],
        billed: &[Charge],
        cost: u64,
        now: UnixMillis,
    ) -> SyncAction {
        // Hold hits and settle them immediately, so that the cost reaches the same counter as a cost held at admission.
        let held =
            self.limiter
                .adjust_charges(charges, |charge| Adjustment::Count(charge.hits.get().into()), now);
        let decision = Decision {
            windows: held.windows,
            ..Decision::default()
        };
        let reservation = self.hold(charges, billed, &decision, now);
        held.due
            .max(self.limiter.settle(reservation, &mut [], |_, _| cost))
    }

    fn record_usage(
        &self,
        (charges, billed): (&[Charge], &[Charge]),
        decision: &Decision,
        mut reservation: Option<&mut Reservation>,
        now: UnixMillis,
    ) {
        let clients = self.limiter.clients();
        if billed.is_empty() && !clients.has_client_tracking_rules() {
            return;
        }
        for charge in charges.iter().filter(|it| clients.is_rule_metered(it.rule)) {
            match billed
                .iter()
                .find(|it| (it.rule, it.key) == (charge.rule, charge.key))
            {
                Some(billed) => clients.record_usage(billed, decision, reservation.as_deref_mut(), now),
                None => clients.record_unbilled(charge.rule, now),
            }
        }
    }
}
