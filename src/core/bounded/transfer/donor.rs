//! Answers the token requests of peers. A grant is deducted before it is sent.

use smallvec::SmallVec;
use weir_rules::Now;

use super::account::RowAccount;
use crate::bounded::priority;
use crate::bounded::tokens::{Answer, Ask};
use crate::bounded::transfer::{Known, Transfers, nothing};
use crate::gossip::codec::TransferKind;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::Origin;
use crate::replica::ReplicaId;
use crate::table::{RowRef, RowView};

impl Transfers {
    /// Answers `asker`. What is granted was deducted before this returns.
    pub(crate) fn handle_ask(
        &mut self,
        known: Known<'_>,
        asker: OriginIndex,
        row: RowRef,
        ask: Ask,
        now: Now,
    ) -> Answer {
        let view = known.counters.view(row).filter(|view| view.bounded);
        let Some((view, asker)) = view.zip(known.origins.get(asker)) else {
            return nothing(true);
        };
        self.raise(known, row, &view);
        let answer = self.grant(known, asker, row, &view, ask);
        // Windows that were not decided in time have no rights to give, and are soon decided.
        let may_grow = self.holdings.may_grow(view.key.window.start, now);
        let empty = answer.empty && (self.leaving || !may_grow);
        if let Some(transfers) = self.rows.get_mut(&row) {
            transfers.note_told(asker.hash(), empty);
        }
        Answer { empty, ..answer }
    }

    fn grant(&mut self, known: Known<'_>, asker: &Origin, row: RowRef, view: &RowView, ask: Ask) -> Answer {
        if !self.holdings.exist() {
            return nothing(true);
        }
        let transfers = self.rows.entry(row).or_default();
        let before = transfers.given_to(asker.hash());
        if self.leaving || !transfers.may_grant_to(asker.hash()) {
            return Answer {
                granted: before,
                empty: true,
            };
        }
        let asker_first = goes_first(asker.id(), known.origins.me(), view);
        let waiting = known.counters.waiting().largest(row);
        let mut account = RowAccount {
            counters: known.counters,
            row,
        };
        let answer = transfers.handle_ask((asker.hash(), ask), asker_first, waiting, &mut account);
        if answer.granted > before {
            self.stats.granted += answer.granted - before;
            self.show_peers(known, row);
        }
        answer
    }

    /// Tells those who were told that there is nothing here that there is now: `left`. Where that is too little for
    /// a request that waits here, only those to whom this replica would yield it.
    pub(crate) fn tell_askers(&mut self, known: Known<'_>, row: RowRef, view: &RowView, left: u64) {
        if self.leaving || !self.holdings.exist() {
            return;
        }
        let largest = known.counters.waiting().largest(row);
        if left == 0 || left == largest {
            return;
        }
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let live = |asker| {
            let mut live = known.origins.live();
            live.find(|(_, origin)| origin.hash() == asker)
        };
        let mut told: SmallVec<[(OriginIndex, u64); 2]> = SmallVec::new();
        for asker in transfers.take_told_empty(|asker| live(asker).is_some()) {
            let Some((peer, origin)) = live(asker) else {
                continue;
            };
            if left < largest && !goes_first(origin.id(), known.origins.me(), view) {
                transfers.note_told(asker, true);
                continue;
            }
            told.push((peer, transfers.given_to(asker)));
        }
        for (peer, granted) in told {
            let empty = false;
            self.tell(peer, view.key, TransferKind::Answer(Answer { granted, empty }));
        }
    }
}

/// Of two that both lack rights of a row, whether it is `asker` that gets what the other has.
fn goes_first(asker: &ReplicaId, me: &ReplicaId, view: &RowView) -> bool {
    let rank = |id| (priority(id, view.key.key, view.key.window), id);
    rank(asker) > rank(me)
}
