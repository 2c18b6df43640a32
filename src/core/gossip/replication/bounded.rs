//! Connects bounded mode to replication: token transfers, shares and handoffs.

use std::sync::Arc;

use weir_rules::{Now, RowKey, UnixMillis};

use super::Replication;
use crate::bounded::{TokenReply, TokenRequest, Escrow, LogProgress, EscrowChanges, ShareTable, transfer};
use crate::gossip::codec::{Transfer, TransferKind};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::Origin;
use crate::replica::ReplicaId;

impl Replication {
    pub(super) fn handle_transfers(&mut self, sender: Option<OriginIndex>, transfers: &[Transfer], now: Now) {
        let live = |sender: &OriginIndex| self.origins.get(*sender).is_some_and(Origin::is_live);
        let Some(sender) = sender.filter(live).filter(|_| self.transfers.is_enabled()) else {
            return;
        };
        for Transfer { key, kind } in transfers {
            match kind {
                TransferKind::Ask(ask) => {
                    let answer = self.handle_token_request(sender, key, *ask, now);
                    self.transfers.send(sender, *key, TransferKind::Answer(answer));
                }
                TransferKind::Answer(answer) => {
                    let (transfers, known) = self.borrow_transfers();
                    transfers.handle_reply(known, sender, key, *answer, now);
                }
            }
        }
    }

    fn handle_token_request(&mut self, requester: OriginIndex, key: &RowKey, ask: TokenRequest, now: Now) -> TokenReply {
        if key.window.start > now.wall {
            // The peer's clock is ahead. There will be something to give.
            return transfer::zero_grant(false);
        }
        if key.window.end <= now.wall {
            return transfer::zero_grant(true);
        }
        let Some(row) = self.find_or_insert(key, now) else {
            // No row, no rights: there is none to be had where the table is full.
            return transfer::zero_grant(true);
        };
        let (transfers, known) = self.borrow_transfers();
        transfers.handle_request(known, requester, row, ask, now)
    }

    /// Lets rights move: `shares` says what this replica holds, and what rows begin with from now on. Called once,
    /// before anything else happens; without it rows carry grants, and nobody is asked or given anything.
    pub fn set_bounded(&mut self, shares: Arc<ShareTable>) {
        self.counters.set_shares(Box::new(Arc::clone(&shares)));
        self.transfers.set_shares(shares);
    }

    /// Lets `escrow` do what is due at `now`, and tells the rows what came of it. Cheap when nothing is due.
    pub fn advance_escrow(&mut self, escrow: &mut Escrow, now: UnixMillis) -> EscrowChanges {
        if escrow.awaits_release()
            && let Some(version) = self.released_version()
        {
            escrow.handle_released(version, self);
        }
        if !escrow.is_due(now) {
            return EscrowChanges::default();
        }
        let outcome = escrow.advance(now, self);
        // Rows that exist are told here. New ones ask the table of shares, which has been replaced before.
        if !outcome.inherited.is_empty() {
            self.inherit(&outcome.inherited);
        }
        for start in &outcome.decided {
            self.reassess(*start);
        }
        if !outcome.heirs.is_empty() {
            self.note_heirs(&outcome.heirs);
        }
        outcome
    }

    /// A share of the windows that start at `start` was decided: rows that were made before get theirs, and
    /// whoever was told that there is nothing here hears that there is.
    pub fn reassess(&mut self, start: UnixMillis) {
        let (transfers, known) = self.borrow_transfers();
        transfers.apply_share(known, start);
    }

    /// From now on the rows of these replicas are this one's own, whose wills it has executed: it spends what
    /// they held and did not consume.
    ///
    /// It does not matter whether [`ShareTable::replace`] was called with their memberships before or after: a
    /// row that is made begins with this replica's own share, and what it inherited is added here alone, where
    /// it is known what the others consumed. Rows that look for rights are told at once; the others when they
    /// run low.
    pub fn inherit(&mut self, replicas: &[ReplicaId]) {
        let (transfers, known) = self.borrow_transfers();
        transfers.inherit(known, replicas);
    }

    /// These replicas have inherited: that they were empty proves nothing any more.
    pub fn note_heirs(&mut self, heirs: &[ReplicaId]) {
        let (transfers, known) = self.borrow_transfers();
        transfers.record_successors(known, heirs);
    }
}

/// What wills have to know of logs.
impl LogProgress for Replication {
    fn held(&self, log: &ReplicaId) -> u64 {
        Replication::held(self, log)
    }

    fn has_rows(&self, replica: &ReplicaId) -> bool {
        self.rows_of(replica) > 0
    }
}
