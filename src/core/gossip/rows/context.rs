//! TODO: the job of this module.

use crate::bounded::priority;
use crate::bounded::tokens::{Ask, Rights};
use crate::bounded::transfer::account::RowAccount;
use crate::bounded::transfer::row_transfers::Search;
use crate::gossip::codec::COUNT_MAX;
use crate::gossip::rows::origin::Origins;
use crate::gossip::rows::store::RowStore;
use crate::table::Counters;
use crate::table::tokens::Short;
use weir_rules::{Now, RowKey};

/// What transfers go by: the table that requests spend from, and what is known of rows and replicas.
#[derive(Clone, Copy)]
pub(crate) struct Known<'a> {
    pub(crate) counters: &'a Counters,
    pub(crate) rows: &'a RowStore,
    pub(crate) origins: &'a Origins,
}

impl Known<'_> {
    /// Returns the hits of `key` that belong to no replica's count, because its row was evicted.
    pub(crate) fn inherited(self, key: &RowKey) -> u64 {
        let state = self.counters.find(key).and_then(|row| self.rows.get(row));
        let replicated = state.map_or(0, |state| state.peers_sum());
        self.counters.peers_of(key).saturating_sub(replicated)
    }
}
