//! Rights: where those of bounded rows come from, and who wants more of them.
//!
//! Owns the shares that rows begin with, and the lists of rows that are short of rights or were made before their share
//! was known. The rule that spends rights stands in `slot.rs`; who may be given any, at the head of `rows/mod.rs`.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use arc_swap::ArcSwap;
use crossbeam_queue::ArrayQueue;
use weir_rules::{KeyHash, UnixMillis, Window};

use super::counter_table::CounterTable;
use super::view::{RowRef, RowView};
use crate::bounded::share_source::{NoShares, Shares};

/// A row that holds too few rights for a request, while the limit is not known to be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// The row.
    pub row: RowRef,
    /// All that the request wants of the row, what this replica could give it included.
    pub hits: u64,
}

/// Most rows that wait to be taken by replication. A request asks for a row or two and then waits some
/// milliseconds, so this is a thousand waiting requests and more.
const SHORTFALLS_MAX: usize = 4096;
/// Most rows that are remembered for having been made before their share was known: those of the requests that
/// arrive while the roster decides, which takes it a millisecond as a rule.
const UNDECIDED_MAX: usize = 4096;

/// What a row begins with.
#[derive(Clone, Copy)]
pub(super) struct InitialShare {
    pub(super) hits: u64,
    /// Nothing is to come but what peers grant.
    pub(super) is_decided: bool,
}

impl InitialShare {
    /// That of a row whose window is over.
    pub(super) const EMPTY: Self = Self {
        hits: 0,
        is_decided: true,
    };
}

/// What rows with rights have in common.
pub(super) struct TokenState {
    shares: ArcSwap<Box<dyn Shares>>,
    /// Counts the times that shares may have risen.
    round: AtomicU64,
    shortfalls: ArrayQueue<Shortfall>,
    /// Rows that were made before this replica had a share of their window.
    undecided: ArrayQueue<RowRef>,
    /// Windows that start later than this have all such rows in that list.
    all_listed_after: AtomicU64,
}

impl Default for TokenState {
    fn default() -> Self {
        Self {
            shares: ArcSwap::from_pointee(Box::new(NoShares)),
            round: AtomicU64::new(0),
            shortfalls: ArrayQueue::new(SHORTFALLS_MAX),
            undecided: ArrayQueue::new(UNDECIDED_MAX),
            all_listed_after: AtomicU64::new(0),
        }
    }
}

impl TokenState {
    /// What the row of `key` begins with, as far as is known.
    pub(super) fn initial_share(&self, limit: u64, key: KeyHash, window: Window) -> InitialShare {
        let shares = self.shares.load();
        // In this order: a share that is decided in between is missing in nothing but the list.
        let is_decided = shares.is_decided(window.start);
        let hits = shares.share(limit, key, window);
        InitialShare { hits, is_decided }
    }

    /// Shares may have risen: whoever makes a row at this time asks for its share once more.
    fn begin_round(&self) {
        self.round.fetch_add(1, SeqCst);
    }

    /// The times that shares may have risen.
    pub(super) fn round(&self) -> u64 {
        self.round.load(SeqCst)
    }

    /// Remembers that `row`, of a window that starts at `start`, was made before its share was known.
    pub(super) fn record_undecided(&self, row: RowRef, start: UnixMillis) {
        if self.undecided.push(row).is_err() {
            self.record_unlisted(start);
        }
    }

    /// As [`TokenState::record_undecided`], for a row that is to take no room in the list.
    fn record_unlisted(&self, start: UnixMillis) {
        self.all_listed_after.fetch_max(start.0, SeqCst);
    }

    /// Takes those rows out of the list that are in it now; others that are listed meanwhile come behind them.
    fn take_undecided(&self) -> impl Iterator<Item = RowRef> + '_ {
        (0..self.undecided.len()).map_while(|_| self.undecided.pop())
    }

    /// Whether all rows of windows that start at `start` were in the list whose shares were not known.
    fn is_list_complete(&self, start: UnixMillis) -> bool {
        start.0 > self.all_listed_after.load(SeqCst)
    }
}

impl CounterTable {
    /// Says from now on what shares rows begin with: none, until this is called. Rows that exist are told
    /// by [`CounterTable::apply_shares`].
    pub(crate) fn set_shares(&self, shares: Box<dyn Shares>) {
        self.tokens.shares.store(shares.into());
    }

    /// Whether this replica has a share of windows that start at `start`.
    pub(crate) fn has_share(&self, start: UnixMillis) -> bool {
        self.tokens.shares.load().is_decided(start)
    }

    /// Raises the rows that were made before this replica had a share of the windows that start at `start`, to
    /// what `allowance` says of each, and wakes who waits for them. Called after [`Shares`] began to answer for
    /// these windows. No row is missed: one that is being made asks [`Shares`] once more.
    pub(crate) fn apply_shares(&self, start: UnixMillis, mut allowance: impl FnMut(RowRef, &RowView) -> u64) {
        // A row that this misses was listed after the round began, and its maker asks again.
        self.tokens.begin_round();
        let mut raise = |row: RowRef, view: &RowView| {
            if view.bounded && view.key.window.start == start {
                self.raise_and_wake(row, view.allowance, allowance(row, view));
            }
        };
        for row in self.tokens.take_undecided() {
            let Some(view) = self.view(row) else { continue };
            raise(row, &view);
            // Those of a window that began before, and was not decided, may be so for its whole length: they are
            // looked for if it is, and take no room from others until then.
            if view.key.window.start > start {
                self.tokens.record_undecided(row, view.key.window.start);
            } else if view.key.window.start < start {
                self.tokens.record_unlisted(view.key.window.start);
            }
        }
        if !self.tokens.is_list_complete(start) {
            self.for_each_live(|row, view| raise(row, &view));
        }
    }

    /// Raises every bounded row to what `allowance` says of it, and wakes who waits for it.
    pub(crate) fn apply_all_shares(&self, mut allowance: impl FnMut(RowRef, &RowView) -> u64) {
        self.tokens.begin_round();
        self.for_each_live(|row, view| {
            if view.bounded {
                self.raise_and_wake(row, view.allowance, allowance(row, &view));
            }
        });
    }

    /// As [`CounterTable::raise_allowance`], from `before`, and wakes who waits for what was gained.
    pub(crate) fn raise_and_wake(&self, row: RowRef, before: u64, to: u64) {
        let gained = to.saturating_sub(before);
        if gained > 0 {
            self.raise_allowance(row, to);
            self.rows.watcher.allowance_raised(row, gained);
        }
    }

    /// Raises what `row` may consume to `to`: its share and all grants it received. Never lowers it, and does
    /// nothing to a row of a window that is over.
    pub(crate) fn raise_allowance(&self, row: RowRef, to: u64) {
        self.rows.raise_allowance(row, to);
    }

    /// Gives away up to `push_shortfall` of the rights left to `row`, and returns how many: `None` once it is gone. They
    /// are consumed here and now, and the row is handed out by [`CounterTable::take_changed`]; the grant may be
    /// sent at any later time, or be lost, and the limit still holds.
    pub(crate) fn take_tokens(&self, row: RowRef, amount: u64) -> Option<u64> {
        let given = self.rows.slot_of(row)?.take_tokens(row.epoch, amount)?;
        if given > 0 {
            self.mark_changed(row.slot);
        }
        Some(given)
    }

    /// Takes `hits` off the rights of `row`, whether it has so many left or not: others spent them before it had any.
    pub(crate) fn consume(&self, row: RowRef, hits: u64) {
        if let Some(slot) = self.rows.slot_of(row) {
            slot.consume(row.epoch, hits);
            self.mark_changed(row.slot);
        }
    }

    /// Stores what a bounded row shows as its peers' hits: what they are known to have spent, less the rights
    /// that this replica gave away, at least 0. Unlike [`CounterTable::store_peers`] it may lower it, since rights
    /// that were given away are not spent yet.
    pub(crate) fn replace_peers(&self, row: RowRef, sum: u64) {
        self.replace_peers_net(row, sum, 0);
    }

    /// [`CounterTable::replace_peers`] with the two apart: what the peers are known to have `spent`, and what this
    /// replica has `given` away. More may have been given than was spent; the difference is what
    /// [`RowView::outstanding`] shows, and decisions know that it is not used up.
    pub(crate) fn replace_peers_net(&self, row: RowRef, spent: u64, given: u64) {
        let most = |hits: u64| i64::try_from(hits).unwrap_or(i64::MAX);
        if let Some(slot) = self.rows.slot_of(row) {
            slot.replace_peers(row.epoch, most(spent) - most(given));
        }
    }

    /// Puts `short` in the list of wanted rows; false when that is full.
    pub(crate) fn push_shortfall(&self, shortfall: Shortfall) -> bool {
        self.tokens.shortfalls.push(shortfall).is_ok()
    }

    /// The next row that a request found [`Shortfall`]; several requests may have.
    pub(crate) fn pop_shortfall(&self) -> Option<Shortfall> {
        // Each is looked at once, so rows that are gone hold up nobody for long.
        let mut queued = std::iter::from_fn(|| self.tokens.shortfalls.pop());
        queued.find(|shortfall| self.rows.slot_of(shortfall.row).is_some())
    }
}
