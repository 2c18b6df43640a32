//! What a node says of its counts to an operator: plain numbers, for shells that do not know each other.

use weir_rules::UnixMillis;

use crate::replica::ReplicaId;

/// What one replica did with a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowCount {
    /// Who.
    pub replica: ReplicaId,
    /// It is the node that was asked.
    pub is_own: bool,
    /// Hits that it admitted.
    pub admitted: u64,
    /// Rights that it granted to others, in bounded mode.
    pub granted: u64,
}

/// The counts of one row by replica.
pub type RowCounts = Vec<RowCount>;

/// How the snapshots of a node went so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotStats {
    /// Snapshots written.
    pub written: u64,
    /// Snapshots that failed.
    pub failed: u64,
    /// Counts in the last one.
    pub rows: u64,
    /// When the last one was begun; 0 before the first.
    pub written_at: UnixMillis,
}
