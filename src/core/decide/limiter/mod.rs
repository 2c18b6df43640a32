//! The [`Limiter`], which owns the active rules and their counters. Its methods are grouped by job:
//!
//! - `check`, `bucket_fast_path`: the decision of a request.
//! - `waits`: the queries of requests that wait.
//! - `usage`: costs that are known later, refunds and limits supplied by requests.
//! - `bans_and_pools`: bans, buckets and concurrency limits outside of an admission.
//! - `key_loads`: lists the keys that use buckets, concurrency limits and queues.
//! - `configuration`: changes of the rules and of the sync mode.

mod bans_and_pools;
mod bucket_fast_path;
mod check;
mod configuration;
mod key_loads;
mod usage;
mod waits;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex};

use arc_swap::{ArcSwap, Guard};
use smallvec::SmallVec;
use weir_rules::{GossipSendThresholds, KeyHash, RowKey, Rule, SyncMode, UnixMillis};

use super::decision::{Charge, WindowState};
use super::resets::ResetError;
use super::rules::active::Rules;
use super::rules::amendment::RuleInputs;
use super::rules::compiled::RuleTable;
use super::rules::non_window::NonWindowLimits;
use super::rules::window::CompiledWindow;
use crate::clients::{DeniedKeys, KeyNames};
use crate::counters::Counters;

pub use self::bans_and_pools::{Ban, BanStats};
pub use self::key_loads::KeyLoad;
pub use self::usage::{Adjustment, KeyUsage};

/// Decides requests against the rules, and counts what it admits.
pub struct Limiter {
    /// The active rules, compiled for decisions.
    table: ArcSwap<RuleTable>,
    /// The generation of `table`, raised before rows are marked for replication.
    rule_table_generation: AtomicU64,
    /// The configured rules and their runtime changes. Locked while the rules or the mode change, never by a decision.
    rule_inputs: Mutex<RuleInputs>,
    counters: Arc<Counters>,
    send_thresholds: GossipSendThresholds,
    replica_count: AtomicU32,
    key_names: KeyNames,
    denied_keys: DeniedKeys,
    bans_issued: AtomicU64,
    bans_dropped: AtomicU64,
}

/// The most key names stored for operators: about 3 MB at 128 bytes each.
const KEY_NAMES_MAX: usize = 16_384;

impl Limiter {
    /// Creates a limiter with `rules` under the cluster-wide `mode`. It holds at most `max_keys` rows, clamped to between 64
    /// and 2^30.
    #[must_use]
    pub fn new(rules: Vec<Rule>, mode: SyncMode, significance: GossipSendThresholds, max_keys: u32) -> Self {
        let source = RuleInputs::new(rules.clone());
        let table = RuleTable::new(Rules::new(rules), mode);
        let counters = Arc::new(Counters::new(max_keys));
        counters.set_schedules(table.schedules());
        counters
            .client_store()
            .configure(table.family_ids(), table.credential_family_ids());
        let limits = table.all_non_window_limits();
        let buckets = limits.filter_map(|(_, extra)| extra.bucket_definition());
        counters.pools().set_configured_buckets(buckets);
        Self {
            table: ArcSwap::from_pointee(table),
            rule_table_generation: AtomicU64::new(0),
            rule_inputs: Mutex::new(source),
            counters,
            send_thresholds: significance,
            replica_count: AtomicU32::new(1),
            key_names: KeyNames::new(KEY_NAMES_MAX),
            denied_keys: DeniedKeys::default(),
            bans_issued: AtomicU64::new(0),
            bans_dropped: AtomicU64::new(0),
        }
    }

    /// Returns whether the counts of peers are current enough to decide a request at `now`. If not, a request for which
    /// [`Limiter::relies_on_peers`] is true waits until they are.
    #[inline]
    #[must_use]
    pub fn is_in_touch(&self, now: UnixMillis) -> bool {
        self.counters.pulse().is_good(now)
    }

    /// Returns whether the decision of `charges` depends on the counts of peers. Bounded mode depends on tokens instead, which
    /// stay valid however long this node stalls.
    #[must_use]
    pub fn relies_on_peers<'c>(
        &self,
        charges: impl IntoIterator<Item = &'c Charge>,
        now: UnixMillis,
    ) -> bool {
        let table = self.table.load();
        let is_gossip = |entry: &CompiledWindow| {
            let window = entry.period.window_at(now);
            entry.schedule.policy_at(window.start).mode == SyncMode::Gossip
        };
        charges.into_iter().any(|charge| {
            let extra = table.non_window_limits(charge.rule);
            let mut pools = extra.into_iter().flat_map(NonWindowLimits::pool_limits);
            table.windows(charge.rule).iter().any(is_gossip)
                || pools.any(|(_, limit)| limit.mode == SyncMode::Gossip)
        })
    }

    pub(crate) fn table(&self) -> Guard<Arc<RuleTable>> {
        self.table.load()
    }

    /// Sets the number of replicas that share the limits (at least 1), which is the divisor of [`GossipSendThresholds`].
    pub fn set_replicas(&self, replicas: u32) {
        self.replica_count.store(replicas.max(1), Relaxed);
    }

    /// Resets `key` in every current window of the rule at `index`, fills its bucket and lifts its ban. Returns the new state
    /// of its limits. The caller then wakes replication, and other nodes apply the reset when they receive it.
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
            if entry.schedule.policy_at(window.start).mode == SyncMode::Bounded {
                return Err(ResetError::Bounded(entry.period));
            }
            rows.push(entry.id.resets_of(key, window));
        }
        let extra = table.non_window_limits(index);
        if rows.is_empty() && extra.is_none() {
            return Err(ResetError::NoRule);
        }
        let reset = self.counters.record_resets(&rows, now);
        reset.map_err(|_| ResetError::TooMany(self.counters.active_reset_count()))?;
        if let Some(extra) = extra {
            self.reset_non_window_limits(extra, key, now);
        }
        let charge = Charge::single_hit(index, key);
        Ok(self.peek(&[charge], now).windows)
    }

    /// Returns the names of recent keys. The caller of a decision records the name if [`Decision::created`](crate::decide::Decision::created) is set.
    #[must_use]
    pub fn names(&self) -> &KeyNames {
        &self.key_names
    }

    /// Returns the denial counts by key. Denials are recorded by the code that sends the rejection, not by the decision,
    /// because a decision may be retried or belong to a shadow rule.
    #[must_use]
    pub fn denied_keys(&self) -> &DeniedKeys {
        &self.denied_keys
    }

    /// Returns the name of the rule with the most counters in its current windows, if those counters fill at least a tenth of
    /// the table.
    #[doc(hidden)]
    #[must_use]
    pub fn largest_rule(&self, now: UnixMillis) -> Option<String> {
        let table = self.table.load();
        let rows = |entry: &CompiledWindow| {
            let group = self.counters.find_group(entry.id, entry.period.window_at(now));
            group.map_or(0, |group| group.len())
        };
        let indexed = table.rules.iter();
        let sizes =
            indexed.map(|(index, rule)| (table.windows(index).iter().map(rows).sum::<u32>(), &rule.name));
        let (rows, name) = sizes.max()?;
        (rows >= self.counters.capacity() / 10).then(|| name.clone())
    }

    /// Returns the counter table, which is shared with replication.
    #[must_use]
    pub fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }
}
