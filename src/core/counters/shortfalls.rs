//! The bounded rows that deny below their limit, because part of their allowance is lost or unreachable.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use weir_rules::{RuleId, UnixMillis};

use crate::table::RowRef;

/// Leaves room for retries under a small limit.
const EXCUSED_DENIALS_MIN: u64 = 100;

/// Shared by the gossip thread, bans and findings.
#[derive(Default)]
pub(crate) struct AllowanceShortfalls(Mutex<State>);

#[derive(Default)]
struct State {
    /// The admitted hits of the exhausted rows, which count missing tokens as spent.
    admitted_hits: HashMap<RowRef, u64>,
    /// The number of requests that this node has denied below the limit.
    early_denials: HashMap<RowRef, u64>,
    reported_until: BTreeMap<RuleId, UnixMillis>,
}

impl AllowanceShortfalls {
    /// Records a denial of `hits`, and returns whether it is the client's own excess; `None` unless `row` is exhausted.
    ///
    /// After a loss, no client can reach its limit. Early denials therefore become an excess once their number exceeds the limit.
    pub(crate) fn record_denial(&self, row: RowRef, hits: u64, limit: u64) -> Option<bool> {
        let mut state = self.lock();
        if state.admitted_hits.get(&row)?.saturating_add(hits) > limit {
            return Some(true);
        }
        let denied = state.early_denials.entry(row).or_default();
        *denied = denied.saturating_add(1);
        Some(*denied > limit.max(EXCUSED_DENIALS_MIN))
    }

    /// Returns the hits that the cluster has admitted in `row`, if it is exhausted.
    pub(crate) fn admitted_hits(&self, row: RowRef) -> Option<u64> {
        self.lock().admitted_hits.get(&row).copied()
    }

    pub(crate) fn set_admitted_hits(&self, row: RowRef, hits: u64) {
        self.lock().admitted_hits.insert(row, hits);
    }

    pub(crate) fn clear_admitted_hits(&self, row: RowRef) {
        self.lock().admitted_hits.remove(&row);
    }

    pub(crate) fn remove_row(&self, row: RowRef) {
        let mut state = self.lock();
        state.admitted_hits.remove(&row);
        state.early_denials.remove(&row);
    }

    /// Reports that `rule` has denied a client below its limit.
    pub(crate) fn report(&self, rule: RuleId, until: UnixMillis, now: UnixMillis) {
        let rules = &mut self.lock().reported_until;
        if rules.insert(rule, until).is_none() {
            rules.retain(|_, until| now < *until);
        }
    }

    pub(crate) fn is_reported(&self, rule: RuleId, now: UnixMillis) -> bool {
        self.lock()
            .reported_until
            .get(&rule)
            .is_some_and(|until| now < *until)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No update panics halfway.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
