//! Rights: where those of bounded rows come from, and who wants more of them.
//!
//! Owns the shares that rows begin with, and the lists of rows that are short of rights or were made before their share
//! was known. The rule that spends rights stands in `slot.rs`; who may be given any, at the head of `rows.rs`.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use super::view::RowRef;
use crate::bounded::share_source::{NoShares, Shares};
use crate::decide::WaitingRoom;
use arc_swap::ArcSwap;
use crossbeam_queue::ArrayQueue;
use weir_rules::{KeyHash, UnixMillis, Window};

/// A row that holds too few rights for a request, while the limit is not known to be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Short {
    /// The row.
    pub row: RowRef,
    /// All that the request wants of the row, what this replica could give it included.
    pub hits: u64,
}

/// Most rows that wait to be taken by replication. A request asks for a row or two and then waits some
/// milliseconds, so this is a thousand waiting requests and more.
const WANTED_MAX: usize = 4096;
/// Most rows that are remembered for having been made before their share was known: those of the requests that
/// arrive while the roster decides, which takes it a millisecond as a rule.
const UNDECIDED_MAX: usize = 4096;

/// What a row begins with.
#[derive(Clone, Copy)]
pub(super) struct FirstShare {
    pub(super) hits: u64,
    /// Nothing is to come but what peers grant.
    pub(super) is_decided: bool,
}

impl FirstShare {
    /// That of a row whose window is over.
    pub(super) const NOTHING: Self = Self {
        hits: 0,
        is_decided: true,
    };
}

/// What rows with rights have in common.
pub(super) struct Rights {
    shares: ArcSwap<Box<dyn Shares>>,
    /// Counts the times that shares may have risen.
    round: AtomicU64,
    wanted: ArrayQueue<Short>,
    /// Rows that were made before this replica had a share of their window.
    undecided: ArrayQueue<RowRef>,
    /// Windows that start later than this have all such rows in that list.
    all_listed_after: AtomicU64,
    waiting: Arc<WaitingRoom>,
}

impl Default for Rights {
    fn default() -> Self {
        Self {
            shares: ArcSwap::from_pointee(Box::new(NoShares)),
            round: AtomicU64::new(0),
            wanted: ArrayQueue::new(WANTED_MAX),
            undecided: ArrayQueue::new(UNDECIDED_MAX),
            all_listed_after: AtomicU64::new(0),
            waiting: Arc::default(),
        }
    }
}

impl Rights {
    /// Says from now on what shares rows begin with.
    pub(super) fn set_shares(&self, shares: Box<dyn Shares>) {
        self.shares.store(shares.into());
    }

    /// Whether this replica has a share of windows that start at `start`.
    pub(super) fn is_decided(&self, start: UnixMillis) -> bool {
        self.shares.load().is_decided(start)
    }

    /// What the row of `key` begins with, as far as is known.
    pub(super) fn first_share(&self, limit: u64, key: KeyHash, window: Window) -> FirstShare {
        let shares = self.shares.load();
        // In this order: a share that is decided in between is missing in nothing but the list.
        let is_decided = shares.is_decided(window.start);
        let hits = shares.share(limit, key, window);
        FirstShare { hits, is_decided }
    }

    /// Shares may have risen: whoever makes a row at this time asks for its share once more.
    pub(super) fn begin_round(&self) {
        self.round.fetch_add(1, SeqCst);
    }

    /// The times that shares may have risen.
    pub(super) fn round(&self) -> u64 {
        self.round.load(SeqCst)
    }

    /// Remembers that `row`, of a window that starts at `start`, was made before its share was known.
    pub(super) fn note_undecided(&self, row: RowRef, start: UnixMillis) {
        if self.undecided.push(row).is_err() {
            self.note_unlisted(start);
        }
    }

    /// As [`Rights::note_undecided`], for a row that is to take no room in the list.
    pub(super) fn note_unlisted(&self, start: UnixMillis) {
        self.all_listed_after.fetch_max(start.0, SeqCst);
    }

    /// Takes those rows out of the list that are in it now; others that are listed meanwhile come behind them.
    pub(super) fn take_undecided(&self) -> impl Iterator<Item = RowRef> + '_ {
        (0..self.undecided.len()).map_while(|_| self.undecided.pop())
    }

    /// Whether all rows of windows that start at `start` were in the list whose shares were not known.
    pub(super) fn lists_all(&self, start: UnixMillis) -> bool {
        start.0 > self.all_listed_after.load(SeqCst)
    }

    /// Puts `short` in the list of wanted rows; false when that is full.
    pub(super) fn want(&self, short: Short) -> bool {
        self.wanted.push(short).is_ok()
    }

    /// Takes the next out of that list.
    pub(super) fn take_wanted(&self) -> Option<Short> {
        self.wanted.pop()
    }

    /// Where requests wait for rights of rows.
    pub(super) fn waiting(&self) -> &Arc<WaitingRoom> {
        &self.waiting
    }
}
