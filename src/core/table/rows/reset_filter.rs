//! A counting filter of the clients that were reset. `decide/resets.rs` explains resets.
//!
//! Without resets, it costs a decision one relaxed load. With resets it costs two, and only clients that were reset or share a
//! cell with one need a table lookup.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use weir_rules::KeyHash;

/// The number of cells (4 KiB). With a hundred resets, one client in ten is a false positive.
const CELLS: usize = 1024;
/// The most active resets. Hundreds a day would indicate a script, and each one is exempt from eviction.
const RESETS_MAX: u32 = 4096;

/// The number of active resets, in total and per cell, which the client's key selects.
pub(crate) struct ResetFilter {
    active_resets: AtomicU32,
    cells: Box<[AtomicU32]>,
    capacity: u32,
}

impl ResetFilter {
    /// Returns a filter for a table of `rows` rows. Local resets may take an eighth of them, and peers' resets another eighth.
    pub(crate) fn new(rows: u32) -> Self {
        Self {
            active_resets: AtomicU32::new(0),
            cells: (0..CELLS).map(|_| AtomicU32::new(0)).collect(),
            capacity: RESETS_MAX.min(rows / 8),
        }
    }

    /// Returns whether the client `key` may have been reset.
    #[inline]
    pub(crate) fn may_contain(&self, key: KeyHash) -> bool {
        self.active_resets.load(Relaxed) > 0 && self.cell(key).load(Relaxed) > 0
    }

    #[inline]
    fn cell(&self, key: KeyHash) -> &AtomicU32 {
        &self.cells[key.0 as usize % CELLS]
    }

    /// Returns the number of active resets: one per client and window.
    pub(crate) fn active_resets(&self) -> u32 {
        self.active_resets.load(Relaxed)
    }

    /// Returns whether operators may add `new` more resets.
    pub(crate) fn has_room_for(&self, new: usize) -> bool {
        new == 0 || self.active_resets() as usize + new <= self.capacity as usize
    }

    /// Returns whether there is room for one more reset received from a peer.
    pub(crate) fn has_room_for_peers(&self) -> bool {
        self.active_resets.load(Relaxed) < self.capacity * 2
    }

    /// Adds the reset row of `key`. Must be called before the row becomes visible.
    pub(crate) fn add(&self, key: KeyHash) {
        self.cell(key).fetch_add(1, SeqCst);
        self.active_resets.fetch_add(1, SeqCst);
    }

    /// Removes the reset row of `key`.
    pub(crate) fn remove(&self, key: KeyHash) {
        self.active_resets.fetch_sub(1, SeqCst);
        self.cell(key).fetch_sub(1, SeqCst);
    }
}
