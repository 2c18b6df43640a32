//! References to rows, snapshots of rows and totals, for replication, the roster and metrics.

use weir_rules::{RowKey, SyncMode, UnixMillis};

/// Names a row for as long as it lives: a slot of the table and the epoch of its present tenant. Once
/// the row is evicted or forgotten, every use of the reference returns `None`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RowRef {
    /// Index of the slot. There are a quarter more than [`crate::counters::Counters::capacity`], so that most rows find theirs
    /// vacant.
    pub slot: u32,
    /// Counts the tenants of the slot.
    pub epoch: u32,
}

/// An observer of single rows. The table calls it only when it evicts a row or raises an allowance.
pub(crate) trait RowWatcher: Send + Sync {
    /// Returns whether eviction should spare `row`.
    fn is_watched(&self, row: RowRef) -> bool;
    /// `row` may spend `gained` more hits.
    fn allowance_raised(&self, row: RowRef, gained: u64);
}

/// A snapshot of one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowView {
    /// Which counter this is.
    pub key: RowKey,
    /// When it ceases to matter: with its window, or under a rule whose windows slide, with the next one.
    pub until: UnixMillis,
    /// Hits admitted by this node, and rights it gave away: monotone while the row lives.
    pub own: u64,
    /// Cached sum of the peers' rows, as last stored by replication.
    pub peers: u64,
    /// In bounded mode, rights that this node gave away and no peer is known to have spent: they are in `own`, and
    /// admitted by nobody. Zero where `peers` is not.
    pub outstanding: u64,
    /// Own hits already released to peers, as last stored by replication.
    pub published: u64,
    /// The limit in force; `None` when this node has no such rule.
    pub limit: Option<u64>,
    /// The mode that decides it; `None` when this node has no such rule.
    pub mode: Option<SyncMode>,
    /// Whether the row is to be replicated now: its rule is in gossip or bounded mode, or unknown here, or local mode is
    /// audited.
    pub replicated: bool,
    /// Whether its rule is in bounded mode.
    pub bounded: bool,
    /// The most that `own` may come to in bounded mode: this replica's share and the grants it received. What a
    /// fallback admitted ([`weir_rules::NoSharePolicy`]) may be more.
    pub allowance: u64,
}

impl RowView {
    /// Hits that the cluster is known to have admitted.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.own
            .saturating_add(self.peers)
            .saturating_sub(self.outstanding)
    }

    /// Whether it counts beyond its window, in the next one.
    #[must_use]
    pub fn slides(&self) -> bool {
        self.until > self.key.window.end
    }

    /// Rights left in bounded mode. What decisions under way have reserved is among them.
    #[must_use]
    pub fn rights(&self) -> u64 {
        self.allowance.saturating_sub(self.own)
    }
}

/// The table is at its bound and nothing in reach may be evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the counter table is full")]
pub struct TableFull;

/// Totals of the table, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CounterStats {
    /// Rows that live now.
    pub live: u32,
    /// (rule, window) pairs that are known now.
    pub groups: u32,
    /// Rows evicted at the bound since start: their keys may be denied a little early.
    pub evicted: u64,
    /// New rows refused at the bound since start.
    pub refused: u64,
    /// Times since start that a request under a bounded rule found no room to count in. [`weir_rules::Overflow`]
    /// says what became of it.
    pub overflowed: u64,
}
