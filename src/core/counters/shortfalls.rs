//! The bounded rows that deny below their limit, because part of their allowance is lost or unreachable.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use weir_rules::{RuleId, UnixMillis};

use crate::table::RowRef;

/// Written by the gossip thread, and read for bans and findings.
#[derive(Default)]
pub(crate) struct AllowanceShortfalls(Mutex<State>);

#[derive(Default)]
struct State {
    /// The admitted hits of the exhausted rows, which count missing tokens as spent.
    admitted_hits: HashMap<RowRef, u64>,
    reported_until: BTreeMap<RuleId, UnixMillis>,
}

impl AllowanceShortfalls {
    /// Returns the hits that `row` has admitted, if it is exhausted. Its count in the table can be higher.
    pub(crate) fn admitted_hits(&self, row: RowRef) -> Option<u64> {
        self.lock().admitted_hits.get(&row).copied()
    }

    pub(crate) fn set_admitted_hits(&self, row: RowRef, hits: u64) {
        self.lock().admitted_hits.insert(row, hits);
    }

    pub(crate) fn remove_row(&self, row: RowRef) {
        self.lock().admitted_hits.remove(&row);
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
