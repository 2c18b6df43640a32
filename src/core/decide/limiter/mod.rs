//! The limiter: how a request is decided, and what else is asked of it.
//!
//! Owns the rules in force and what they count. A decision over one window is one compare-and-swap; one
//! over several reserves in each, then counts in all or gives back, so replication and other decisions
//! see a request in every window or in none.

pub(super) mod bans_and_pools;
mod bucket_fast_path;
mod usage;
mod waits;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::admission::Admission;
use super::decision::{Charge, Decision, DenialReason, Due, Outcome, WindowState};
use super::denial::{denial, glance};
use super::fail_policy::Failing;
use super::headers::HeaderNames;
use super::resets::ResetError;
use super::rules::active::Rules;
use super::rules::amendment::{Amended, Amendment};
use super::rules::compiled::{RuleTable, WindowEntry};
use super::rules::non_window::Gate;
use super::window_check::{Answer, Held, Hold, Step, Stop, Terms};
use crate::clients::denied_keys::DeniedKeys;
use crate::clients::key_names::KeyNames;
use crate::gossip::push::urgency::{Change, Urgency};
use crate::lease::pool::Permit;
use crate::lease::window::participants::Lead;
use crate::lease::window::size;
use crate::table::storage::slot::{Counts, Taking};
use crate::table::{Backoff, Counters};
use arc_swap::{ArcSwap, Guard};
use smallvec::SmallVec;
use weir_rules::{
    Hits, KeyHash, Overflow, Period, RowKey, Rule, Significance, SyncMode, UnixMillis, Windows, WithoutShare,
};

pub use self::usage::{Adjustment, KeyUsage};
pub use bans_and_pools::{Ban, BanStats, KeyLoad};

/// Decides requests against the rules, and counts what it admits.
pub struct Limiter {
    /// The rules in force, as decisions read them.
    table: ArcSwap<RuleTable>,
    /// The generation of `table`, raised before rows are marked for replication.
    generation: AtomicU64,
    /// What the rules in force are made of. Held while those or the mode change; never by a decision.
    amended: Mutex<Amended>,
    counters: Arc<Counters>,
    significance: Significance,
    replicas: AtomicU32,
    names: KeyNames,
    denied_keys: DeniedKeys,
    bans_issued: AtomicU64,
    bans_dropped: AtomicU64,
}

/// Names kept for the operator: at 128 bytes each, some 3 MB.
const NAMES_MAX: usize = 16_384;
/// Times that a decision gives way to others that reserved before it. Those need a microsecond unless
/// the scheduler takes them off their core; beyond this, it denies: early, never late.
const CONTENTION_ROUNDS_MAX: u32 = 1_000;

impl Limiter {
    /// A limiter with `rules` under the cluster-wide `mode`, holding at most `max_keys` rows (at least
    /// 64, at most 2^30).
    #[must_use]
    pub fn new(rules: Vec<Rule>, mode: SyncMode, significance: Significance, max_keys: u32) -> Self {
        let amended = Amended::new(rules.clone());
        let table = RuleTable::new(Rules::new(rules), mode);
        let counters = Arc::new(Counters::new(max_keys));
        counters.set_schedules(table.schedules());
        counters.client_store().configure(&table);
        let buckets = table.gates().filter_map(|(_, gate)| gate.definition());
        counters.pools().set_buckets(buckets);
        Self {
            table: ArcSwap::from_pointee(table),
            generation: AtomicU64::new(0),
            amended: Mutex::new(amended),
            counters,
            significance,
            replicas: AtomicU32::new(1),
            names: KeyNames::new(NAMES_MAX),
            denied_keys: DeniedKeys::default(),
            bans_issued: AtomicU64::new(0),
            bans_dropped: AtomicU64::new(0),
        }
    }

    // A decision, in the order that it is made.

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

    /// [`Limiter::check`], which also returns the concurrency slots of an admitted request.
    #[must_use]
    pub fn acquire(&self, charges: &[Charge], now: UnixMillis) -> (Decision, Permit) {
        Admission::decide_now(self, &self.table.load_full(), charges, now)
    }

    /// [`Limiter::check`] with burst protection, for a request that can wait: pass [`Counters::lead`]. If the decision lists
    /// rows in [`Decision::short`], it is not final, and an [`Admission`](super::Admission) continues it. That is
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
    fn counted(&self, table: &RuleTable, step: &Step<'_>, terms: Terms, slot: u32, counts: Counts) -> Due {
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
    fn due(&self, step: &Step<'_>, terms: Terms, counts: Counts) -> Due {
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

    // A node that stood still.

    /// Whether a request may be decided at `now` by what is known of the peers. If not, and
    /// [`Limiter::relies_on_peers`], it waits until this says otherwise.
    #[inline]
    #[must_use]
    pub fn is_in_touch(&self, now: UnixMillis) -> bool {
        self.counters.pulse().is_good(now)
    }

    /// Whether what peers counted has a part in the decision of `charges`. In bounded mode rights have, and those that
    /// this node holds stay its own however long it stands still.
    #[must_use]
    pub fn relies_on_peers<'c>(
        &self,
        charges: impl IntoIterator<Item = &'c Charge>,
        now: UnixMillis,
    ) -> bool {
        let table = self.table.load();
        let is_gossip = |entry: &WindowEntry| {
            let window = entry.period.window_at(now);
            entry.schedule.at(window.start).mode == SyncMode::Gossip
        };
        charges.into_iter().any(|charge| {
            let mut pools = table.gate(charge.rule).into_iter().flat_map(Gate::shapes);
            table.windows(charge.rule).iter().any(is_gossip)
                || pools.any(|(_, limit)| limit.mode == SyncMode::Gossip)
        })
    }

    // The rules in force, and what changes them in a running node.

    /// The rules in force, by their places.
    #[must_use]
    pub fn rules(&self) -> Rules {
        self.table.load().rules.clone()
    }

    /// The header names of the rules in force, for [`super::headers::apply`].
    #[must_use]
    pub fn header_names(&self) -> Arc<HeaderNames> {
        Arc::clone(&self.table.load().header_names)
    }

    /// The rule `name` as it is configured, whatever was changed of it since.
    #[must_use]
    pub fn configured_rule(&self, name: &str) -> Option<Rule> {
        self.amended().configured_rule(name).cloned()
    }

    /// The windows that rules have been given live, by the names of the rules.
    #[must_use]
    pub fn live_windows(&self) -> Vec<(String, Windows)> {
        self.amended().live_windows()
    }

    /// Puts other rules in force: at once, but where the old or the new mode of a window is bounded, as
    /// [`Limiter::set_mode`] has it. What [`Limiter::amend`] says of them goes on to hold. Counts stay with the rules
    /// that keep their name, what they count by and their periods. The caller then wakes replication.
    pub fn set_rules(&self, rules: Vec<Rule>, from: UnixMillis) {
        self.change(|amended, table| {
            let (rules, starts) = amended.configure(rules, from);
            table.with_rules(rules, &starts, Arc::clone(&table.client_rules))
        });
    }

    /// Changes rules by name, in place of all that was changed before: at once, but where bounded mode is involved.
    /// A name without a rule waits for one. The caller then wakes replication.
    pub fn amend(&self, amendments: BTreeMap<String, Amendment>) {
        self.change(|amended, table| {
            let (rules, starts) = amended.amend(amendments);
            table.with_rules(rules, &starts, Arc::clone(&table.client_rules))
        });
    }

    /// The cluster-wide mode as last set.
    #[must_use]
    pub fn mode(&self) -> SyncMode {
        self.table.load().mode
    }

    /// Changes the cluster-wide mode: at once, but where the old or the new one is bounded. There, windows that
    /// start at or before `from` keep the mode they have, and later ones have the new one, those that have begun
    /// too: what was admitted in them stays, and a bounded one has no rights but by shares and grants. The caller
    /// then wakes replication, which finds every row in [`Counters::take_changed`].
    pub fn set_mode(&self, mode: SyncMode, from: UnixMillis) {
        self.change(|_, table| table.with_mode(mode, from));
    }

    /// The periods of which a window that has not ended by `now`, or one that is to come, is in bounded mode:
    /// those that a share may be taken of. Each once, in rising order.
    #[must_use]
    pub fn bounded_periods(&self, now: UnixMillis) -> Vec<Period> {
        self.table.load().bounded_periods(now)
    }

    /// Says what becomes of a request under a bounded rule that finds no room to count in, where the rule does not: it
    /// is denied, until this is called.
    pub fn set_overflow(&self, overflow: Overflow) {
        self.set_failing(|failing| Failing { overflow, ..failing });
    }

    /// Says what becomes of a request under a bounded rule while this replica has taken no share of its window, where
    /// the rule does not: it is denied unless peers grant rights, until this is called.
    pub fn set_without_share(&self, without_share: WithoutShare) {
        self.set_failing(|failing| Failing {
            without_share,
            ..failing
        });
    }

    fn set_failing(&self, next: impl Fn(Failing) -> Failing) {
        // Reloads say the same again and again, and a change costs a walk over all rows.
        let known = self.table.load().failing;
        if next(known) != known {
            self.change(|_, table| table.with_failing(next(table.failing)));
        }
    }

    pub(crate) fn table(&self) -> Guard<Arc<RuleTable>> {
        self.table.load()
    }

    pub(crate) fn change(&self, next: impl FnOnce(&mut Amended, &RuleTable) -> RuleTable) {
        let mut amended = self.amended();
        let table = next(&mut amended, &self.table.load());
        let invalidates_leases = table.invalidates_leases(&self.table.load());
        let shapes: HashMap<_, _> = table.gates().flat_map(|(_, gate)| gate.shapes()).collect();
        self.counters.set_schedules(table.schedules());
        self.counters.client_store().configure(&table);
        let (pools, now) = (self.counters.pools(), self.counters.last_told());
        let previous = self.table.load_full();
        let previous: HashMap<_, _> = previous.gates().map(|(_, gate)| (gate.turn_id(), gate)).collect();
        for (_, gate) in table.gates() {
            let previous = previous.get(&gate.turn_id()).and_then(|gate| gate.definition());
            if let Some((bucket, previous)) = gate.definition().zip(previous) {
                bucket.inherit_levels(previous, &self.counters, now);
            }
        }
        pools.set_buckets(table.gates().filter_map(|(_, gate)| gate.definition()));
        self.generation.store(table.generation, SeqCst);
        self.table.store(Arc::new(table));
        // A decision under the former table may count a row as local after this walk passed it. It reads
        // the generation after counting, and then hands the row to replication itself.
        self.counters.mark_all_changed();
        pools.set_limits(|id| shapes.get(&id).copied(), &self.counters, now);
        if invalidates_leases {
            self.counters.revoke_leases();
        }
    }

    fn amended(&self) -> MutexGuard<'_, Amended> {
        // A panic in a change leaves the former table in force.
        self.amended.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells how many replicas share the limits (at least 1): the divisor of [`Significance`].
    pub fn set_replicas(&self, replicas: u32) {
        self.replicas.store(replicas.max(1), Relaxed);
    }

    // Clients: how one starts anew, and what they are called.

    /// Resets the client of `key` in every window of the rule at `place` that runs at `now`, fills its bucket, lifts
    /// its ban, and returns how its limits stand. The caller then wakes replication, and other nodes follow as soon as they hear of it.
    ///
    /// # Errors
    /// [`ResetError`]; nothing changed.
    pub fn reset(
        &self,
        place: usize,
        key: KeyHash,
        now: UnixMillis,
    ) -> Result<SmallVec<[WindowState; 4]>, ResetError> {
        let table = self.table.load();
        let mut rows: SmallVec<[RowKey; 4]> = SmallVec::new();
        for entry in table.windows(place) {
            let window = entry.period.window_at(now);
            if entry.schedule.at(window.start).mode == SyncMode::Bounded {
                return Err(ResetError::Bounded(entry.period));
            }
            rows.push(entry.id.resets_of(key, window));
        }
        let gate = table.gate(place);
        if rows.is_empty() && gate.is_none() {
            return Err(ResetError::NoRule);
        }
        let reset = self.counters.count_resets(&rows, now);
        reset.map_err(|_| ResetError::TooMany(self.counters.live_resets()))?;
        if let Some(gate) = gate {
            self.reset_gate(gate, key, now);
        }
        let charge = Charge {
            rule: place,
            key,
            hits: Hits::ONE,
        };
        Ok(self.peek(&[charge], now).windows)
    }

    /// The names of recent keys. Whoever asked for a decision that [`Decision::created`] a row records
    /// them.
    #[must_use]
    pub fn names(&self) -> &KeyNames {
        &self.names
    }

    /// Who was denied how often. Whoever refuses a request counts it: a decision may be tried again, or only shadow.
    #[must_use]
    pub fn denied_keys(&self) -> &DeniedKeys {
        &self.denied_keys
    }

    /// Returns the name of the rule with the most counters in its current windows, if they take a tenth of the table.
    #[doc(hidden)]
    #[must_use]
    pub fn largest_rule(&self, now: UnixMillis) -> Option<String> {
        let table = self.table.load();
        let rows = |entry: &WindowEntry| {
            let group = self.counters.find_group(entry.id, entry.period.window_at(now));
            group.map_or(0, |group| group.len())
        };
        let sizes = table
            .rules
            .iter()
            .map(|(place, rule)| (table.windows(place).iter().map(rows).sum::<u32>(), &rule.name));
        let (rows, name) = sizes.max()?;
        (rows >= self.counters.capacity() / 10).then(|| name.clone())
    }

    /// The table of counters, shared with replication.
    #[must_use]
    pub fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }
}

/// Whether the row holds no other hits of this node: peers may have made it, and do not know the name.
fn is_first(counts: Counts, charge: &Charge) -> bool {
    counts.own == u64::from(charge.hits.get())
}
