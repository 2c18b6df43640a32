//! The active rules and the sync mode, and their changes in a running node.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, MutexGuard, PoisonError};

use weir_rules::{OverflowPolicy, Period, Rule, SyncMode, UnixMillis, Windows, NoSharePolicy};

use super::Limiter;
use crate::decide::fail_policy::FailureModes;
use crate::decide::headers::HeaderNames;
use crate::decide::rules::active::Rules;
use crate::decide::rules::amendment::{RuleInputs, Amendment};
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
        self.lock_source().configured_rule(name).cloned()
    }

    /// The windows that rules have been given live, by the names of the rules.
    #[must_use]
    pub fn live_windows(&self) -> Vec<(String, Windows)> {
        self.lock_source().live_windows()
    }

    /// Puts other rules in force: at once, but where the old or the new mode of a window is bounded, as
    /// [`Limiter::set_mode`] has it. What [`Limiter::amend`] says of them goes on to hold. Counts stay with the rules
    /// that keep their name, what they count by and their periods. The caller then wakes replication.
    pub fn set_rules(&self, rules: Vec<Rule>, from: UnixMillis) {
        self.update_table(|source, table| {
            let (rules, starts) = source.configure(rules, from);
            table.with_rules(rules, &starts, Arc::clone(&table.client_rules))
        });
    }

    /// Changes rules by name, in place of all that was changed before: at once, but where bounded mode is involved.
    /// A name without a rule waits for one. The caller then wakes replication.
    pub fn amend(&self, amendments: BTreeMap<String, Amendment>) {
        self.update_table(|source, table| {
            let (rules, starts) = source.amend(amendments);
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
        self.update_table(|_, table| table.with_mode(mode, from));
    }

    /// The periods of which a window that has not ended by `now`, or one that is to come, is in bounded mode:
    /// those that a share may be taken of. Each once, in rising order.
    #[must_use]
    pub fn bounded_periods(&self, now: UnixMillis) -> Vec<Period> {
        self.table.load().bounded_periods(now)
    }

    /// Says what becomes of a request under a bounded rule that finds no room to count in, where the rule does not: it
    /// is denied, until this is called.
    pub fn set_overflow(&self, overflow: OverflowPolicy) {
        self.set_failure_modes(|modes| FailureModes { overflow, ..modes });
    }

    /// Says what becomes of a request under a bounded rule while this replica has taken no share of its window, where
    /// the rule does not: it is denied unless peers grant rights, until this is called.
    pub fn set_without_share(&self, without_share: NoSharePolicy) {
        self.set_failure_modes(|modes| FailureModes {
            without_share,
            ..modes
        });
    }

    fn set_failure_modes(&self, next: impl Fn(FailureModes) -> FailureModes) {
        // Reloads say the same again and again, and a change costs a walk over all rows.
        let known = self.table.load().on_failure;
        if next(known) != known {
            self.update_table(|_, table| table.with_failure_modes(next(table.on_failure)));
        }
    }

    pub(crate) fn update_table(&self, next: impl FnOnce(&mut RuleInputs, &RuleTable) -> RuleTable) {
        let mut source = self.lock_source();
        let table = next(&mut source, &self.table.load());
        let invalidates_leases = table.invalidates_leases(&self.table.load());
        let shapes: HashMap<_, _> = table.all_extra_limits().flat_map(|(_, extra)| extra.pool_limits()).collect();
        self.counters.set_schedules(table.schedules());
        self.counters.client_store().configure(table.families());
        let (pools, now) = (self.counters.pools(), self.counters.last_time());
        let previous = self.table.load_full();
        let previous: HashMap<_, _> = previous.all_extra_limits().map(|(_, extra)| (extra.queue_id(), extra)).collect();
        for (_, extra) in table.all_extra_limits() {
            let previous = previous.get(&extra.queue_id()).and_then(|extra| extra.bucket_definition());
            if let Some((bucket, previous)) = extra.bucket_definition().zip(previous) {
                bucket.inherit_levels(previous, &self.counters, now);
            }
        }
        pools.set_buckets(table.all_extra_limits().filter_map(|(_, extra)| extra.bucket_definition()));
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

    fn lock_source(&self) -> MutexGuard<'_, RuleInputs> {
        // A panic in a change leaves the former table in force.
        self.source.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
