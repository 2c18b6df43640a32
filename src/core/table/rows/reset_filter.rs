//! A counting filter of the clients whose counts were reset. `decide/resets.rs` explains resets.
//!
//! The filter costs each decision one relaxed load if no reset is active, and two otherwise. A table lookup is needed only for
//! a client that was reset, or that shares a filter cell with such a client.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use weir_rules::KeyHash;

/// The number of cells (4 KiB). With a hundred resets, one client in ten is a false positive.
const FILTER_CELL_COUNT: usize = 1024;
/// The maximum number of active client resets. A bound is needed because reset rows are never evicted. It is far above manual
/// use: even hundreds of resets a day would indicate a script.
const ACTIVE_RESETS_MAX: u32 = 4096;

/// A counting filter of the clients whose counts were reset. It counts the active resets in total and per cell. A client's key
/// selects its cell.
pub(crate) struct ResetFilter {
    active_resets: AtomicU32,
    reset_counts_by_cell: Box<[AtomicU32]>,
    local_resets_max: u32,
}

impl ResetFilter {
    /// Returns a filter for a table of `rows` rows. Local resets may take an eighth of them, and peers' resets another eighth.
    pub(crate) fn new(rows: u32) -> Self {
        Self {
            active_resets: AtomicU32::new(0),
            reset_counts_by_cell: (0..FILTER_CELL_COUNT).map(|_| AtomicU32::new(0)).collect(),
            local_resets_max: ACTIVE_RESETS_MAX.min(rows / 8),
        }
    }

    /// Returns whether the client `key` may have been reset.
    #[inline]
    pub(crate) fn may_contain(&self, key: KeyHash) -> bool {
        self.active_resets.load(Relaxed) > 0 && self.reset_count_cell(key).load(Relaxed) > 0
    }

    #[inline]
    fn reset_count_cell(&self, key: KeyHash) -> &AtomicU32 {
        &self.reset_counts_by_cell[key.0 as usize % FILTER_CELL_COUNT]
    }

    /// Returns the number of active resets: one per client and window.
    pub(crate) fn active_resets(&self) -> u32 {
        self.active_resets.load(Relaxed)
    }

    /// Returns whether operators may add `new` more resets.
    pub(crate) fn has_room_for_resets(&self, new: usize) -> bool {
        new == 0 || self.active_resets() as usize + new <= self.local_resets_max as usize
    }

    /// Returns whether there is room for one more reset received from a peer.
    pub(crate) fn has_room_for_peer_reset(&self) -> bool {
        self.active_resets.load(Relaxed) < self.local_resets_max * 2
    }

    /// Adds the reset row of `key`. Must be called before the row becomes visible.
    pub(crate) fn add(&self, key: KeyHash) {
        self.reset_count_cell(key).fetch_add(1, SeqCst);
        self.active_resets.fetch_add(1, SeqCst);
    }

    /// Removes the reset row of `key`.
    pub(crate) fn remove(&self, key: KeyHash) {
        self.active_resets.fetch_sub(1, SeqCst);
        self.reset_count_cell(key).fetch_sub(1, SeqCst);
    }
}
