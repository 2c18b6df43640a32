//! Requests tokens from peers, ahead of demand or for waiting requests, and denies those once no peer has any.

use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{Now, RowKey, UnixMillis};

use super::row_transfers::{RowTransfers, Search};
use crate::bounded::tokens::{Answer, Rights};
use crate::bounded::transfer::{Known, Transfers};
use crate::gossip::codec::{COUNT_MAX, TransferKind};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::Origin;
use crate::table::tokens::Short;
use crate::table::{RowRef, RowView};

/// A replica without a share of a window that has just begun first waits so long for its own: the roster decides
/// when the window starts, and until then others' rights are not needed.
const OWN_SHARE_PATIENCE: Duration = Duration::from_millis(10);

/// So long a denied request counts as one that rights are looked for, whether it waits or comes again.
const WANT_LASTS: Duration = Duration::from_millis(100);

/// Rights on their way from one peer to another are with neither of them. That all are empty has to stand for so
/// long, some round trips of one data centre, where a request wants several hits: parts of them may be anywhere. A
/// single right is soon spent where it went.
const EMPTY_STANDS: Duration = Duration::from_millis(5);

/// Rows that look again in one go, so that frames from peers are not kept waiting.
const RETRIES_MAX: usize = 1 << 12;

/// Why a row is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It admitted something: it asks before it runs dry.
    Ahead,
    /// Somebody wants more than there is.
    Need,
}

/// A peer that may be asked.
struct Candidate {
    index: OriginIndex,
    hash: u64,
    /// What it may have left by all that was heard of it.
    believed: u64,
}

impl Transfers {
    /// Membership changed: what was certain may not be any more, and what was not may be.
    pub(crate) fn review_certainty(&mut self, known: Known<'_>, now: Now) {
        let live: SmallVec<[u64; 16]> = known.origins.live().map(|(_, origin)| origin.hash()).collect();
        let is_concerned = |_: &RowRef, transfers: &RowTransfers| {
            if transfers.is_exhausted() {
                !transfers.are_empty(live.iter().copied())
            } else {
                transfers.retry_at().is_some()
            }
        };
        for row in self.rows_where(is_concerned) {
            self.reopen(known, row);
            self.look_for_rights(known, row, Purpose::Need, now);
        }
    }

    /// A bounded row has admitted hits: asks for more where it runs low.
    pub(crate) fn look_ahead(&mut self, known: Known<'_>, row: RowRef, view: &RowView, now: Now) {
        let low = view
            .limit
            .map_or(0, |limit| Rights::<u64>::low_water(batch(known, limit)));
        if view.rights() >= low || !self.may_ask(known) {
            return;
        }
        let transfers = self.rows.entry(row).or_default();
        if transfers.admitted_since(view.own) {
            self.look_for_rights(known, row, Purpose::Ahead, now);
        }
    }

    /// A request found too few rights of a row.
    pub(crate) fn note_wanted(&mut self, short: Short, now: Now) {
        let transfers = self.rows.entry(short.row).or_default();
        transfers.want(short.hits, now.monotonic + WANT_LASTS);
    }

    /// Looks for rights of a row of which more are wanted than there are.
    pub(crate) fn look_for_wanted(&mut self, known: Known<'_>, row: RowRef, now: Now) {
        self.look_for_rights(known, row, Purpose::Need, now);
    }

    /// Repeats what was not answered, where somebody still waits; where all were empty a while ago, the next who
    /// wants rights has them asked once more.
    pub(crate) fn retry(&mut self, known: Known<'_>, now: Now) {
        for _ in 0..RETRIES_MAX {
            let first = self.retries.first().copied();
            let Some((_, row)) = first.filter(|(at, _)| *at <= now.monotonic) else {
                return;
            };
            self.schedule(row, None);
            self.reopen(known, row);
            self.look_for_rights(known, row, Purpose::Need, now);
        }
    }

    /// What a peer answered.
    pub(crate) fn handle_answer(
        &mut self,
        known: Known<'_>,
        peer: OriginIndex,
        key: &RowKey,
        answer: Answer,
        now: Now,
    ) {
        let Some(peer) = known.origins.get(peer) else {
            return;
        };
        let Some(row) = known.counters.find(key) else {
            return;
        };
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let gained = transfers.handle_answer(peer.hash(), answer, now.monotonic);
        self.stats.received += gained;
        self.stats.answers_empty += u64::from(answer.empty);
        if gained > 0 || !answer.empty {
            self.reopen(known, row);
        }
        self.look_for_rights(known, row, Purpose::Need, now);
    }

    /// Asks for what `row` lacks, and denies those who wait once it is certain that nobody has it.
    pub(crate) fn look_for_rights(&mut self, known: Known<'_>, row: RowRef, purpose: Purpose, now: Now) {
        let view = known.counters.view(row).filter(|view| view.bounded);
        let Some((view, limit)) = view.and_then(|view| Some((view, view.limit?))) else {
            return self.schedule(row, None);
        };
        let window = view.key.window;
        if window.end <= now.wall {
            return;
        }
        let left = self.raise(known, row, &view);
        if !self.holdings.exist() {
            return;
        }
        let waiting = known.counters.waiting().largest(row);
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let need = transfers.need(waiting, left, now.monotonic);
        let lacks = need > left;
        if !lacks && purpose == Purpose::Need {
            return self.schedule(row, None);
        }
        let own_share_by = window.start.plus(OWN_SHARE_PATIENCE);
        if self.holdings.may_grow(window.start, now) && now.wall < own_share_by {
            return self.schedule(row, Some(now.monotonic + own_share_by.since(now.wall)));
        }
        if self.may_ask(known) {
            let batch = batch(known, limit);
            let search = Search {
                left,
                need,
                waiting,
                low_water: match purpose {
                    Purpose::Ahead => Rights::<u64>::low_water(batch),
                    Purpose::Need => 0,
                },
                batch,
            };
            self.ask_peers(known, row, &view, &search, now);
        }
        if lacks {
            self.deny_or_retry(known, row, window.start, need, now);
        }
    }

    fn ask_peers(&mut self, known: Known<'_>, row: RowRef, view: &RowView, search: &Search, now: Now) {
        let candidates = self.candidates(known, row, view, search.batch);
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let peers = candidates.iter().map(|peer| (peer.hash, peer.believed));
        for (hash, mut ask) in transfers.poll_asks(search, peers, now.monotonic) {
            (ask.target, ask.need) = (ask.target.min(COUNT_MAX), ask.need.min(COUNT_MAX));
            if let Some(peer) = candidates.iter().find(|peer| peer.hash == hash) {
                self.stats.asks += 1;
                self.tell(peer.index, view.key, TransferKind::Ask(ask));
            }
        }
    }

    /// The live peers, and what each may have left: the share that this replica would give it (a `batch` where it
    /// has none to go by), and its grants, less what it is known to have consumed.
    fn candidates(
        &self,
        known: Known<'_>,
        row: RowRef,
        view: &RowView,
        batch: u64,
    ) -> SmallVec<[Candidate; 16]> {
        let transfers = self.rows.get(&row);
        let state = known.rows.get(row);
        let candidate = |(index, origin): (OriginIndex, &Origin)| {
            let share = view
                .limit
                .and_then(|limit| self.holdings.estimate(origin.id(), limit, view));
            let granted = transfers.map_or(0, |transfers| transfers.granted_to(origin.hash()));
            let consumed = state
                .and_then(|state| state.peer(index))
                .map_or(0, |peer| peer.count());
            let all = share.unwrap_or(batch).saturating_add(granted);
            Candidate {
                index,
                hash: origin.hash(),
                believed: all.saturating_sub(consumed),
            }
        };
        known.origins.live().map(candidate).collect()
    }

    /// Rights are lacking, and whoever could be asked was: those who wait are denied if nobody has any, and else
    /// the row looks again when the next ask is overdue. Of what was certain once it is certain for a while only.
    fn deny_or_retry(&mut self, known: Known<'_>, row: RowRef, start: UnixMillis, need: u64, now: Now) {
        let may_ask = self.may_ask(known);
        let may_grow = self.holdings.may_grow(start, now);
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let are_empty = transfers.are_empty(known.origins.live().map(|(_, origin)| origin.hash()));
        if let Some(stands_at) = transfers.stands_empty(
            are_empty,
            now.monotonic,
            EMPTY_STANDS.max(known.counters.round_trip()),
        ) && need > 1
            && may_ask
            && !transfers.is_exhausted()
            && stands_at > now.monotonic
        {
            return self.schedule(row, Some(stands_at));
        }
        let retry = transfers.next_ask_at(now.monotonic);
        if may_grow || may_ask && !are_empty {
            return self.schedule(row, retry);
        }
        if are_empty && transfers.close() {
            self.stats.exhausted += 1;
            self.show_peers(known, row);
        }
        self.schedule(row, retry.filter(|_| may_ask));
        known.counters.waiting().exhausted(row);
    }

    /// Whether peers can be asked at all.
    fn may_ask(&self, known: Known<'_>) -> bool {
        self.are_open() && !self.leaving && known.origins.has_peers()
    }

    fn schedule(&mut self, row: RowRef, at: Option<Duration>) {
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        if let Some(former) = transfers.set_retry(at) {
            self.retries.remove(&(former, row));
        }
        if let Some(at) = at {
            self.retries.insert((at, row));
        }
    }
}

/// How much an ask is for where nobody needs more: an even part of the limit.
fn batch(known: Known<'_>, limit: u64) -> u64 {
    (limit / u64::from(known.origins.replicas())).max(1)
}
