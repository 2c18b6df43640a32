//! The [`Limiter`], which owns the active rules and their counters. Its methods are grouped by job:
//!
//! - `check`, `bucket_fast_path`: the decision of a request.
//! - `waits`: the queries of requests that wait.
//! - `usage`: costs that are known later, refunds and stated limits.
//! - `bans_and_pools`: bans, buckets and concurrency limits outside of an admission.
//! - `configuration`: changes of the rules and of the sync mode.

mod bans_and_pools;
mod bucket_fast_path;
mod check;
mod configuration;
mod usage;
mod waits;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex};

use arc_swap::{ArcSwap, Guard};
use smallvec::SmallVec;
use weir_rules::{Hits, KeyHash, RowKey, Rule, SendThresholds, SyncMode, UnixMillis};

use super::decision::{Charge, WindowState};
use super::resets::ResetError;
use super::rules::active::Rules;
use super::rules::amendment::RuleInputs;
use super::rules::compiled::RuleTable;
use super::rules::non_window::ExtraLimits;
use super::rules::window::WindowEntry;
use crate::clients::{DeniedKeys, KeyNames};
use crate::counters::Counters;

pub use self::bans_and_pools::{Ban, BanStats, KeyLoad};
pub use self::usage::{Adjustment, KeyUsage};

/// Decides requests against the rules, and counts what it admits.
pub struct Limiter {
    /// The rules in force, as decisions read them.
    table: ArcSwap<RuleTable>,
    /// The generation of `table`, raised before rows are marked for replication.
    generation: AtomicU64,
    /// What the rules in force are made of. Held while those or the mode change; never by a decision.
    source: Mutex<RuleInputs>,
    counters: Arc<Counters>,
    significance: SendThresholds,
    replicas: AtomicU32,
    names: KeyNames,
    denied_keys: DeniedKeys,
    bans_issued: AtomicU64,
    bans_dropped: AtomicU64,
}

/// Names kept for the operator: at 128 bytes each, some 3 MB.
const NAMES_MAX: usize = 16_384;

impl Limiter {
    /// A limiter with `rules` under the cluster-wide `mode`, holding at most `max_keys` rows (at least
    /// 64, at most 2^30).
    #[must_use]
    pub fn new(rules: Vec<Rule>, mode: SyncMode, significance: SendThresholds, max_keys: u32) -> Self {
        let source = RuleInputs::new(rules.clone());
        let table = RuleTable::new(Rules::new(rules), mode);
        let counters = Arc::new(Counters::new(max_keys));
        counters.set_schedules(table.schedules());
        counters.client_store().configure(table.families());
        let buckets = table.all_extra_limits().filter_map(|(_, extra)| extra.bucket_definition());
        counters.pools().set_buckets(buckets);
        Self {
            table: ArcSwap::from_pointee(table),
            generation: AtomicU64::new(0),
            source: Mutex::new(source),
            counters,
            significance,
            replicas: AtomicU32::new(1),
            names: KeyNames::new(NAMES_MAX),
            denied_keys: DeniedKeys::default(),
            bans_issued: AtomicU64::new(0),
            bans_dropped: AtomicU64::new(0),
        }
    }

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
            let mut pools = table.extra_limits(charge.rule).into_iter().flat_map(ExtraLimits::pool_limits);
            table.windows(charge.rule).iter().any(is_gossip)
                || pools.any(|(_, limit)| limit.mode == SyncMode::Gossip)
        })
    }

    pub(crate) fn table(&self) -> Guard<Arc<RuleTable>> {
        self.table.load()
    }

    /// Tells how many replicas share the limits (at least 1): the divisor of [`SendThresholds`].
    pub fn set_replicas(&self, replicas: u32) {
        self.replicas.store(replicas.max(1), Relaxed);
    }

    /// Resets the client of `key` in every window of the rule at `place` that runs at `now`, fills its bucket, lifts
    /// its ban, and returns how its limits stand. The caller then wakes replication, and other nodes follow as soon as they hear of it.
    ///
    /// # Errors
    /// [`ResetError`]; nothing changed.
    pub fn reset(
        &self,
        index: usize,
        key: KeyHash,
        now: UnixMillis,
    ) -> Result<SmallVec<[WindowState; 4]>, ResetError> {
        let table = self.table.load();
        let mut rows: SmallVec<[RowKey; 4]> = SmallVec::new();
        for entry in table.windows(index) {
            let window = entry.period.window_at(now);
            if entry.schedule.at(window.start).mode == SyncMode::Bounded {
                return Err(ResetError::Bounded(entry.period));
            }
            rows.push(entry.id.resets_of(key, window));
        }
        let extra = table.extra_limits(index);
        if rows.is_empty() && extra.is_none() {
            return Err(ResetError::NoRule);
        }
        let reset = self.counters.record_resets(&rows, now);
        reset.map_err(|_| ResetError::TooMany(self.counters.live_resets()))?;
        if let Some(extra) = extra {
            self.reset_extra_limits(extra, key, now);
        }
        let charge = Charge {
            rule: index,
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
            .map(|(index, rule)| (table.windows(index).iter().map(rows).sum::<u32>(), &rule.name));
        let (rows, name) = sizes.max()?;
        (rows >= self.counters.capacity() / 10).then(|| name.clone())
    }

    /// The table of counters, shared with replication.
    #[must_use]
    pub fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }
}
