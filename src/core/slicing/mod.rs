//! Bounds the work of the gossip thread between two reads of its socket (docs/internals/adr/0090).
//!
//! Work that grows with a table does one slice at once, and one more in each call of
//! [`crate::gossip::Replication::handle_timeout`].

mod chunked_vec;
mod delayed_scan;
mod sharded_map;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub(crate) use chunked_vec::ChunkedVec;
pub(crate) use delayed_scan::DelayedScan;
pub(crate) use sharded_map::{ShardCursor, ShardKey, ShardedMap};

/// The rows or log entries in one slice, which takes one or two milliseconds.
pub(crate) const SLICE_ROWS: usize = 1 << 10;
/// The pools or ledgers in one slice. Each causes messages, and so takes about ten times as long as a row.
pub(crate) const SLICE_POOLS: usize = 64;
/// The table slots that one slice scans in search of its rows.
pub(crate) const SLICE_SLOTS: u32 = 1 << 13;
/// The time between two slices of a sweep. Only the audit waits for a sweep, so it leaves most of a core to requests.
pub(crate) const SWEEP_SLICE_INTERVAL: Duration = Duration::from_millis(5);

/// Counts one access to a slot, row or pool. Tests bound that count, and other builds ignore it.
#[inline(always)]
pub(crate) fn count_access() {
    #[cfg(test)]
    tests::ACCESSES.with(|accesses| accesses.update(|count| count + 1));
}
