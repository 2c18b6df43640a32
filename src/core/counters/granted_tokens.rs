//! The tokens that nodes have granted each other in the rows of bounded windows.
//!
//! The counts of such a row include them, also after its window has moved to gossip mode. Lease messages carry those counts, so
//! a holder adds the grants to the limit that it states, and subtracts them from the hits that the arbiter reports.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::slicing::ShardedMap;
use crate::table::RowRef;

/// The sum of all known grants of each row. Only the gossip thread uses it.
#[derive(Default)]
pub(crate) struct GrantedTokens(Mutex<ShardedMap<RowRef, RowGrants>>);

#[derive(Clone, Copy, Default)]
struct RowGrants {
    tokens: u64,
    /// The hits that the row carries over from an evicted row. Once grants are subtracted, its totals no longer reveal them.
    evicted_hits: u64,
}

impl GrantedTokens {
    pub(crate) fn get(&self, row: RowRef) -> u64 {
        self.lock().get(&row).map_or(0, |grants| grants.tokens)
    }

    pub(crate) fn set(&self, row: RowRef, tokens: u64) {
        self.lock().get_or_default(row).tokens = tokens;
    }

    pub(crate) fn evicted_hits(&self, row: RowRef) -> u64 {
        self.lock().get(&row).map_or(0, |grants| grants.evicted_hits)
    }

    pub(crate) fn set_evicted_hits(&self, row: RowRef, hits: u64) {
        self.lock().get_or_default(row).evicted_hits = hits;
    }

    pub(crate) fn remove_row(&self, row: RowRef) {
        self.lock().remove(&row);
    }

    fn lock(&self) -> MutexGuard<'_, ShardedMap<RowRef, RowGrants>> {
        // No update panics halfway.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
