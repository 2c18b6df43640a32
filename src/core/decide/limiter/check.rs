//! Decides a request against the windows of its rules.
//!
//! A decision over one window is one compare-and-swap. One over several reserves in each, then counts in all or gives back,
//! so replication and other decisions see a request in every window or in none.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use smallvec::SmallVec;
use weir_rules::{SyncMode, UnixMillis};

use super::Limiter;
use crate::decide::decision::{Charge, Decision, DenialReason, Due, Outcome};
use crate::decide::denial::{denial, glance};
use crate::decide::rules::compiled::RuleTable;
use crate::decide::rules::window::WindowEntry;
use crate::decide::window_check::{Answer, Held, Hold, Step, Stop, Terms};
use crate::gossip::push::urgency::{Change, Urgency};
use crate::lease::window::participants::Lead;
use crate::lease::window::size;
use crate::table::Backoff;
use crate::table::storage::slot::{Counts, Taking};

/// Times that a decision gives way to others that reserved before it. Those need a microsecond unless
/// the scheduler takes them off their core; beyond this, it denies: early, never late.
const CONTENTION_ROUNDS_MAX: u32 = 1_000;

impl Limiter {
    /// Begins to fetch from memory what [`Limiter::check`] of the same charges will read. For a caller that has
    /// other work to do in between: with a million keys, that wait is most of a decision. Changes nothing.
    #[inline]
    pub fn prefetch(&self, charges: &[Charge], now: UnixMillis) {
        let table = self.table.load();
        for charge in charges {
            for entry in table.windows(charge.rule) {
                let lead = Lead::FREE;
                Step { entry, charge, lead }.prefetch(&self.counters, now);
            }
        }
    }

    /// Decides one request: all of `charges` are counted, or none. A charge of a rule that is not in
    /// force counts nothing.
    ///
    /// Exact under concurrency: however many threads call it, no window admits more than its limit on
    /// this node. Takes no lock for rules with only windows. Never queues, and keeps no concurrency slot.
    #[must_use]
    pub fn check(&self, charges: &[Charge], now: UnixMillis) -> Decision {
        let mut decision = Decision::default();
        self.decide::<false>(charges, Lead::FREE, now, &mut decision);
        decision
    }

    /// [`Limiter::check`] with burst protection, for a request that can wait: pass [`Counters::lead`](crate::counters::Counters::lead). If the decision lists
    /// rows in [`Decision::short`], it is not final, and an [`Admission`](crate::decide::Admission) continues it. That is
    /// always so for rules with more than windows.
    #[must_use]
    pub fn check_with(&self, charges: &[Charge], lead: Lead, now: UnixMillis) -> Decision {
        let mut decision = Decision::default();
        self.decide::<true>(charges, lead, now, &mut decision);
        decision
    }

    /// Fills in an admission of nothing: a decision is too large to be moved on its way to the caller.
    #[inline(never)]
    fn decide<const CAN_WAIT: bool>(
        &self,
        charges: &[Charge],
        lead: Lead,
        now: UnixMillis,
        decision: &mut Decision,
    ) {
        let table = self.table.load();
        if let [charge] = charges
            && let Some(entry) = table.single_window(charge.rule)
        {
            self.check_one(&table, (entry, charge), lead, now, decision);
        } else if charges.iter().all(|charge| table.gate(charge.rule).is_none()) {
            *decision = self.check_all(&table, charges, lead, now);
        } else if CAN_WAIT {
            *decision = Decision::undecided();
        } else {
            *decision = self.acquire(charges, now).0;
        }
    }

    /// The common case: one rule with one window.
    #[inline(always)]
    fn check_one(
        &self,
        table: &RuleTable,
        (entry, charge): (&WindowEntry, &Charge),
        lead: Lead,
        now: UnixMillis,
        decision: &mut Decision,
    ) {
        let step = Step { entry, charge, lead };
        let mut backoff = Backoff::default();
        for _ in 0..CONTENTION_ROUNDS_MAX {
            let state = match step.offer(&self.counters, Taking::Count, now) {
                Answer::Contended => {
                    backoff.wait();
                    continue;
                }
                Answer::Taken {
                    slot,
                    counts,
                    window,
                    terms,
                    created,
                } => {
                    step.note_hit(&self.counters, slot, window, now);
                    decision.due = self.counted(table, &step, terms, slot, counts);
                    decision.created = created || is_first(counts, charge);
                    step.state(window, terms.limit, terms.remaining(counts), now)
                }
                Answer::Uncounted { window, terms } => step.uncounted(window, terms, now),
                Answer::Refused {
                    window,
                    terms,
                    created,
                    is_reached: true,
                } if !entry.adjusts => {
                    decision.outcome = Outcome::Denied { window: 0 };
                    decision.created = created;
                    step.state(window, terms.limit, 0, now)
                }
                Answer::Refused { created, .. } => {
                    *decision = denial(&[step], &self.counters, Stop::Full(0), created, now);
                    return;
                }
            };
            decision.windows.push(state);
            return;
        }
        *decision = denial(&[step], &self.counters, Stop::Contended(0), false, now);
    }

    /// Reserves in every window; then counts in all, or gives back and denies.
    #[inline(never)]
    pub(crate) fn check_all(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        lead: Lead,
        now: UnixMillis,
    ) -> Decision {
        if let Some(state) = table.operator_ban(&self.counters, charges, now) {
            return Decision::denied_by(state, DenialReason::DenyList);
        }
        let steps = table.steps(charges, lead);
        steps.iter().for_each(|step| step.prefetch(&self.counters, now));
        let mut backoff = Backoff::default();
        let mut created_any = false;
        let mut stop = Stop::Contended(0);
        for _ in 0..CONTENTION_ROUNDS_MAX {
            match self.reserve(&steps, now, &mut created_any) {
                Ok(held) => return self.commit(table, &steps, &held, created_any, now),
                Err(full @ Stop::Full(_)) => return denial(&steps, &self.counters, full, created_any, now),
                Err(contended @ Stop::Contended(_)) => {
                    stop = contended;
                    backoff.wait();
                }
            }
        }
        denial(&steps, &self.counters, stop, created_any, now)
    }

    /// Reserves the hits of all `steps`, or of none.
    fn reserve(&self, steps: &[Step<'_>], now: UnixMillis, created_any: &mut bool) -> Result<Held, Stop> {
        let mut held = Held::new();
        for (at, step) in steps.iter().enumerate() {
            let stop = match step.offer(&self.counters, Taking::Reserve, now) {
                Answer::Taken {
                    slot,
                    window,
                    terms,
                    created,
                    ..
                } => {
                    *created_any |= created;
                    let slot = Some(slot);
                    held.push(Hold { slot, window, terms });
                    continue;
                }
                Answer::Uncounted { window, terms } => {
                    held.push(Hold {
                        slot: None,
                        window,
                        terms,
                    });
                    continue;
                }
                Answer::Refused { created, .. } => {
                    *created_any |= created;
                    Stop::Full(at)
                }
                Answer::Contended => Stop::Contended(at),
            };
            for (hold, step) in held.iter().zip(steps) {
                if let Some(slot) = hold.slot {
                    self.counters.release(slot, step.charge.hits);
                }
            }
            return Err(stop);
        }
        Ok(held)
    }

    fn commit(
        &self,
        table: &RuleTable,
        steps: &[Step<'_>],
        held: &Held,
        mut created: bool,
        now: UnixMillis,
    ) -> Decision {
        let mut due = Due::No;
        let windows = held.iter().zip(steps).map(|(hold, step)| {
            let Hold { slot, window, terms } = *hold;
            let Some(slot) = slot else {
                return step.uncounted(window, terms, now);
            };
            let counts = terms.seen(self.counters.commit(slot, step.charge.hits));
            step.note_hit(&self.counters, slot, window, now);
            due = due.max(self.counted(table, step, terms, slot, counts));
            created |= is_first(counts, step.charge);
            step.state(window, terms.limit, terms.remaining(counts), now)
        });
        let windows = windows.collect();
        Decision {
            outcome: Outcome::Admitted,
            windows,
            due,
            created,
            ..Decision::default()
        }
    }

    /// Hands a row that was counted in by `terms` to replication.
    #[inline(always)]
    pub(super) fn counted(
        &self,
        table: &RuleTable,
        step: &Step<'_>,
        terms: Terms,
        slot: u32,
        counts: Counts,
    ) -> Due {
        if terms.mode == SyncMode::Local {
            // The mode may have changed meanwhile, or stand in for bounded.
            if self.counters.audits_local()
                || step.entry.schedule.reported.is_some()
                || self.generation.load(SeqCst) != table.generation
                || step.entry.failing.without_share.fallback().is_some()
            {
                self.counters.mark_changed(slot);
            }
            return Due::No;
        }
        self.counters.mark_changed(slot);
        let nodes = step.lead.of();
        if terms.mode != SyncMode::Gossip
            || nodes == 0
            || counts.is_far_from_limit(counts.own, terms.room, nodes)
        {
            return self.due(step, terms, counts);
        }
        let ceiling = counts.ceiling(terms.room, nodes);
        match self.due(step, terms, counts) {
            Due::No if size::is_low(counts.own, ceiling, counts.total(), terms.room, nodes) => Due::Wake,
            due => due,
        }
    }

    /// What replication has to do with a row that was counted in by `terms`, and stands at `counts` now.
    #[inline]
    pub(super) fn due(&self, step: &Step<'_>, terms: Terms, counts: Counts) -> Due {
        if terms.mode == SyncMode::Local {
            return Due::No;
        }
        let unsent = counts.own.saturating_sub(counts.published);
        if terms.mode == SyncMode::Bounded {
            let is_due = self.significance.is_due(unsent, counts.rights(), 1);
            return if is_due { Due::Wake } else { Due::No };
        }
        let change = Change {
            unsent,
            own: Some(counts.own),
            used: terms.limit.saturating_sub(terms.remaining(counts)),
            limit: terms.limit,
            replicas: self.replicas.load(Relaxed),
        };
        match change.urgency(self.significance) {
            Urgency::Due => Due::Await,
            Urgency::Batchable if step.lead.is_free() || !self.counters.is_batching() => Due::Await,
            _ => Due::No,
        }
    }

    /// What [`Limiter::check`] would decide by what is known here. Counts nothing, and asks no peer for rights: a
    /// window of bounded mode is only full when its limit is known to be reached.
    #[must_use]
    pub fn peek(&self, charges: &[Charge], now: UnixMillis) -> Decision {
        let table = self.table.load();
        let mut decision = self.peek_windows(&table, charges, now);
        if table.has_operator_bans() || charges.iter().any(|charge| table.gate(charge.rule).is_some()) {
            self.peek_gates(&table, charges, &mut decision, now);
        }
        decision
    }

    pub(crate) fn peek_windows(&self, table: &RuleTable, charges: &[Charge], now: UnixMillis) -> Decision {
        let mut windows = SmallVec::new();
        let (mut longest, mut outcome, mut reason) = (None, Outcome::Admitted, DenialReason::default());
        for charge in charges {
            for entry in table.windows(charge.rule) {
                let lead = Lead::FREE;
                let (state, denial) = glance(&Step { entry, charge, lead }, &self.counters, now);
                let wait = Some((state.reset_seconds, state.window.end));
                if let Some(denial) = denial.filter(|_| wait > longest) {
                    (longest, outcome, reason) = (
                        wait,
                        Outcome::Denied {
                            window: windows.len(),
                        },
                        denial,
                    );
                }
                windows.push(state);
            }
        }
        Decision {
            outcome,
            reason,
            windows,
            ..Decision::default()
        }
    }
}

/// Whether the row holds no other hits of this node: peers may have made it, and do not know the name.
fn is_first(counts: Counts, charge: &Charge) -> bool {
    counts.own == u64::from(charge.hits.get())
}
