//! A counting filter of the clients that were reset. `decide/resets.rs` explains resets.
//!
//! While there is none, that costs a decision one relaxed load. While there are some, it costs two, but for the
//! clients that were reset and those that share a place with one.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use weir_rules::KeyHash;

/// Places of the filter: 4 KiB. With a hundred resets, one client in ten looks in vain.
const CELLS: usize = 1024;
/// Most resets that operators may have in force: hundreds a day are a script, and each is spared from eviction.
const RESETS_MAX: u32 = 4096;

/// How many resets there are, in all and by a part of the client's key.
pub(crate) struct ResetFilter {
    live: AtomicU32,
    cells: Box<[AtomicU32]>,
    capacity: u32,
}

impl ResetFilter {
    /// For a table of `rows` rows: resets take an eighth of it at most, and those of peers as much again.
    pub(crate) fn new(rows: u32) -> Self {
        Self {
            live: AtomicU32::new(0),
            cells: (0..CELLS).map(|_| AtomicU32::new(0)).collect(),
            capacity: RESETS_MAX.min(rows / 8),
        }
    }

    /// Whether a client may have been reset.
    #[inline]
    pub(crate) fn may_contain(&self, key: KeyHash) -> bool {
        self.live.load(Relaxed) > 0 && self.cell(key).load(Relaxed) > 0
    }

    #[inline]
    fn cell(&self, key: KeyHash) -> &AtomicU32 {
        &self.cells[key.0 as usize % CELLS]
    }

    /// How many are in force: one for each client and window.
    pub(crate) fn live(&self) -> u32 {
        self.live.load(Relaxed)
    }

    /// Whether operators may have `new` more in force.
    pub(crate) fn has_room_for(&self, new: usize) -> bool {
        new == 0 || self.live() as usize + new <= self.capacity as usize
    }

    /// Whether the row of another client finds room, which a peer told of.
    pub(crate) fn has_room_for_peers(&self) -> bool {
        self.live.load(Relaxed) < self.capacity * 2
    }

    /// A row of resets comes to life; before anybody can find it.
    pub(crate) fn add(&self, key: KeyHash) {
        self.cell(key).fetch_add(1, SeqCst);
        self.live.fetch_add(1, SeqCst);
    }

    /// It is gone.
    pub(crate) fn remove(&self, key: KeyHash) {
        self.live.fetch_sub(1, SeqCst);
        self.cell(key).fetch_sub(1, SeqCst);
    }
}
