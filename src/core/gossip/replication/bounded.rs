//! Connects bounded mode to replication: token transfers, shares and handoffs.

use std::sync::Arc;

use weir_rules::{Now, RowKey, UnixMillis};

use super::Replication;
use crate::bounded::transfer::recipient::is_recipient;
use crate::bounded::{Escrow, EscrowChanges, LogProgress, ShareTable, TokenReply, TokenRequest, transfer};
use crate::gossip::codec::{Transfer, TransferKind};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::push::urgency::PushUrgency;
use crate::gossip::rows::origin::Origin;
use crate::replica::ReplicaId;

impl Replication {
    pub(super) fn handle_transfers(
        &mut self,
        sender: Option<OriginIndex>,
        sent_at: UnixMillis,
        transfers: &[Transfer],
        now: Now,
    ) {
        let live = |sender: &OriginIndex| self.origins.get(*sender).is_some_and(Origin::is_live);
        let Some(sender) = sender.filter(live).filter(|_| self.transfers.is_enabled()) else {
            return;
        };
        // For a frame without a recipient, the sender's clock is the best evidence.
        let has_started = sent_at.0 >= self.me().generation.0 / 1_000;
        let owns_replies = is_recipient(transfers, self.origins.local().id_hash()).unwrap_or(has_started);
        for Transfer { key, kind } in transfers {
            match kind {
                TransferKind::Ask(ask) => {
                    let answer = self.handle_token_request(sender, key, *ask, now);
                    self.transfers.send(sender, *key, TransferKind::Answer(answer));
                }
                TransferKind::Answer(_) if !owns_replies => {}
                TransferKind::Answer(answer) => {
                    let (transfers, known) = self.borrow_transfers();
                    transfers.handle_reply(known, sender, key, *answer, now);
                }
            }
        }
    }

    fn handle_token_request(
        &mut self,
        requester: OriginIndex,
        key: &RowKey,
        ask: TokenRequest,
        now: Now,
    ) -> TokenReply {
        if key.window.start > now.wall {
            // The peer's clock is ahead. There will be tokens to grant once the window starts.
            return transfer::zero_grant(false);
        }
        if key.window.end <= now.wall {
            return transfer::zero_grant(true);
        }
        let Some(row) = self.find_or_insert_row(key, now) else {
            // The table is full, and without a row there are no tokens.
            return transfer::zero_grant(true);
        };
        let (transfers, known) = self.borrow_transfers();
        let reply = transfers.handle_request(known, requester, row, ask, now);
        // The requester is about to deny, and needs this count to distinguish the client's excess from lost tokens.
        if reply.empty
            && self
                .counters
                .view(row)
                .is_some_and(|view| view.rights() == 0 && view.own > view.published)
        {
            self.push_queue.enqueue(row, PushUrgency::Now, &mut self.rows);
        }
        reply
    }

    /// Enables token transfers. `shares` holds this replica's shares, which new rows start with. Call it once, before any other
    /// method. Without it, rows still carry grants, but no tokens are requested or granted.
    pub fn set_bounded(&mut self, shares: Arc<ShareTable>) {
        self.counters.set_shares(Box::new(Arc::clone(&shares)));
        self.transfers.set_shares(shares);
    }

    /// Advances `escrow` to `now`, and applies the result to the rows. Cheap when no deadline has passed.
    pub fn advance_escrow(&mut self, escrow: &mut Escrow, now: UnixMillis) -> EscrowChanges {
        let (transfers, known) = self.borrow_transfers();
        transfers.apply_suspension(known);
        if escrow.awaits_release()
            && let Some(version) = self.released_version()
        {
            escrow.handle_released(version, self);
        }
        if !escrow.is_due(now) {
            return EscrowChanges::default();
        }
        let outcome = escrow.advance(now, self);
        // Existing rows are updated here. New rows read the share table, which has already been replaced.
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

    /// Applies a newly decided share of tokens to the existing rows of the windows that begin at `start`. Also notifies the
    /// peers whose token requests this node answered with "no tokens".
    pub fn reassess(&mut self, start: UnixMillis) {
        let (transfers, known) = self.borrow_transfers();
        transfers.apply_decided_share(known, start);
    }

    /// Takes over the rows of the departed `replicas` after their handoffs are complete, so that this replica can spend their
    /// unused tokens.
    ///
    /// [`ShareTable::replace`] may be called with the memberships of `replicas` before or after this method. A new row starts
    /// with this replica's own share. Only replication adds inherited tokens, because it knows how many tokens the departed
    /// replicas consumed. Rows that are waiting for tokens are updated immediately. Other rows are updated when they run low on
    /// tokens.
    pub fn inherit(&mut self, replicas: &[ReplicaId]) {
        let (transfers, known) = self.borrow_transfers();
        transfers.inherit_rows_of(known, replicas);
    }

    /// Records that these replicas have inherited tokens, so their earlier `empty` replies no longer apply.
    pub fn note_heirs(&mut self, heirs: &[ReplicaId]) {
        let (transfers, known) = self.borrow_transfers();
        transfers.record_successors(known, heirs);
    }
}

/// Exposes the state of the version logs to token handoffs.
impl LogProgress for Replication {
    fn held(&self, log: &ReplicaId) -> u64 {
        Replication::held(self, log)
    }

    fn has_rows(&self, replica: &ReplicaId) -> bool {
        self.rows_of(replica) > 0
    }
}
