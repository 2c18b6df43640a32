//! Keeps the highest counts of each window when its rows are removed, for the peaks of clients (docs/internals/adr/0077).

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};

use crossbeam_queue::SegQueue;
use weir_rules::{KeyHash, RuleId, Window};

use crate::table::storage::group::RowGroup;
use crate::table::storage::slot::RowCounts;

/// The rows kept of one window: more than a list of peaks shows, so that the omitted rows rarely matter.
const ROWS_PER_WINDOW_MAX: usize = 256;
/// The most windows kept while the reader is stalled.
const WINDOWS_MAX: usize = 16_384;

/// The hits of one client in one window. Ordered by `total`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientHits {
    /// The hits of the cluster that this node knows of.
    pub total: u64,
    /// The hits that this node is known to have counted itself.
    pub own: u64,
    /// The key of the row.
    pub key: KeyHash,
}

/// The rows of one window with the most hits.
#[derive(Clone, Debug, Default)]
pub struct BusiestRows(BinaryHeap<Reverse<ClientHits>>);

/// The busiest rows by counter ID and window.
pub type BusiestWindows = HashMap<(RuleId, Window), BusiestRows>;

/// The busiest of the removed rows. Keeps nothing until it is first read.
#[derive(Default)]
pub(crate) struct RemovedRows {
    has_reader: AtomicBool,
    /// Rows that were removed while another thread held `windows`.
    pending: SegQueue<((RuleId, Window), ClientHits)>,
    windows: Mutex<BusiestWindows>,
}

impl ClientHits {
    pub(crate) fn new(group: &RowGroup, key: KeyHash, counts: RowCounts) -> Self {
        // A published count of a bounded row can include tokens that were granted to peers.
        let may_include_grants = group.has_bounded_mode_rows() && counts.published_hits > 0;
        Self {
            total: counts.total(),
            own: if may_include_grants {
                0
            } else {
                counts.own.min(counts.total())
            },
            key,
        }
    }
}

impl BusiestRows {
    pub(crate) fn add(&mut self, row: ClientHits) {
        if row.total > self.omitted_hits_max() {
            if self.0.len() == ROWS_PER_WINDOW_MAX {
                self.0.pop();
            }
            self.0.push(Reverse(row));
        }
    }

    /// Returns the rows in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = ClientHits> {
        self.0.iter().map(|row| row.0)
    }

    /// Returns an upper bound on the hits of each row that was not kept.
    #[must_use]
    pub fn omitted_hits_max(&self) -> u64 {
        let smallest = self.0.peek().filter(|_| self.0.len() == ROWS_PER_WINDOW_MAX);
        smallest.map_or(0, |row| row.0.total)
    }
}

impl RemovedRows {
    /// Records a removed row of `group`. Never blocks, and returns after one comparison for most rows of a large window.
    pub(super) fn record(&self, group: &RowGroup, key: KeyHash, counts: RowCounts) {
        if counts.total() <= group.omitted_hits_max.load(Relaxed)
            || group.rule.is_companion()
            || !self.has_reader.load(Relaxed)
        {
            return;
        }
        let id = (group.rule, group.window);
        self.pending.push((id, ClientHits::new(group, key, counts)));
        if let Ok(mut windows) = self.windows.try_lock() {
            self.add_pending(&mut windows);
            let omitted = windows.get(&id).map_or(0, BusiestRows::omitted_hits_max);
            group.omitted_hits_max.fetch_max(omitted, Relaxed);
        }
    }

    /// Returns the rows that were recorded since the last call.
    pub(crate) fn take(&self) -> BusiestWindows {
        self.has_reader.store(true, Relaxed);
        let mut windows = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
        self.add_pending(&mut windows);
        std::mem::take(&mut windows)
    }

    fn add_pending(&self, windows: &mut BusiestWindows) {
        while let Some((id, row)) = self.pending.pop() {
            if windows.len() < WINDOWS_MAX {
                windows.entry(id).or_default().add(row);
            }
        }
    }
}
