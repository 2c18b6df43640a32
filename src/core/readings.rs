//! Counter and snapshot statistics for operators, as plain data that independent I/O crates can share.

use weir_rules::UnixMillis;

use crate::replica::ReplicaId;

/// One replica's counts for a rule, window and key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowCount {
    /// The replica that these counts belong to.
    pub replica: ReplicaId,
    /// Whether the replica is the node that answered the query.
    pub is_own: bool,
    /// The hits that the replica admitted.
    pub admitted: u64,
    /// The tokens that the replica granted to others, in bounded mode.
    pub granted: u64,
}

/// The counts of one row by replica.
pub type RowCounts = Vec<RowCount>;

/// Statistics of the counter snapshots that a node has written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotStats {
    /// The number of snapshots written.
    pub written: u64,
    /// The number of snapshots that failed.
    pub failed: u64,
    /// The number of rows in the last snapshot.
    pub rows: u64,
    /// The start time of the last snapshot; 0 before the first.
    pub written_at: UnixMillis,
}
