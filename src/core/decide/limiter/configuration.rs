//! The active rules and the sync mode, and their changes in a running node.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, MutexGuard, PoisonError};

use weir_rules::{Overflow, Period, Rule, SyncMode, UnixMillis, Windows, WithoutShare};

use super::Limiter;
use crate::decide::fail_policy::Failing;
use crate::decide::headers::HeaderNames;
use crate::decide::rules::active::Rules;
use crate::decide::rules::amendment::{Amended, Amendment};
use crate::decide::rules::compiled::RuleTable;

impl Limiter {
    /// The rules in force, by their places.
    #[must_use]
    pub fn rules(&self) -> Rules {
        self.table.load().rules.clone()
    }

    /// The header names of the rules in force, for [`crate::decide::headers::apply`].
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
    /// then wakes replication, which finds every row in [`crate::counters::Counters::take_changed`].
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

    pub(crate) fn change(&self, next: impl FnOnce(&mut Amended, &RuleTable) -> RuleTable) {
        let mut amended = self.amended();
        let table = next(&mut amended, &self.table.load());
        let invalidates_leases = table.invalidates_leases(&self.table.load());
        let shapes: HashMap<_, _> = table.gates().flat_map(|(_, gate)| gate.shapes()).collect();
        self.counters.set_schedules(table.schedules());
        self.counters.client_store().configure(table.families());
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
}
