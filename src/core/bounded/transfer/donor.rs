//! Answers the token requests of peers. A grant is deducted before it is sent.

use smallvec::SmallVec;
use weir_rules::Now;

use super::account::RowAccount;
use crate::bounded::token_contention_priority;
use crate::bounded::tokens::{RETRY_DELAY_MAX, TokenReply, TokenRequest};
use crate::bounded::transfer::{KnownState, TokenTransfers, zero_grant};
use crate::gossip::codec::TransferKind;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::Origin;
use crate::replica::ReplicaId;
use crate::table::{RowRef, RowView};

impl TokenTransfers {
    /// Handles a token request from `requester`. The grant is deducted before this returns.
    pub(crate) fn handle_request(
        &mut self,
        context: KnownState<'_>,
        requester: OriginIndex,
        row: RowRef,
        request: TokenRequest,
        now: Now,
    ) -> TokenReply {
        let view = context.counters.view(row).filter(|view| view.bounded);
        let Some((view, requester)) = view.zip(context.origins.get(requester)) else {
            return zero_grant(true);
        };
        let left = self.raise_allowance(context, row, &view);
        let reply = self.grant(context, requester, row, &view, request, now);
        // Tokens are worth waiting for if the successor is about to inherit them, or the window's share is not decided yet.
        let are_coming = if self.has_stopped {
            left > 0
        } else {
            self.holdings.is_share_pending(view.key.window.start, now)
        };
        let empty = reply.empty && !are_coming;
        if let Some(transfers) = self.rows.get_mut(&row) {
            transfers.record_sent_reply(requester.id_hash(), empty);
        }
        TokenReply { empty, ..reply }
    }

    fn grant(
        &mut self,
        context: KnownState<'_>,
        requester: &Origin,
        row: RowRef,
        view: &RowView,
        request: TokenRequest,
        now: Now,
    ) -> TokenReply {
        if !self.holdings.has_shares() {
            return zero_grant(true);
        }
        let transfers = self.rows.get_or_default(row);
        let before = transfers.granted_locally_to(requester.id_hash());
        if self.has_stopped || !transfers.may_grant_to(requester.id_hash()) {
            return TokenReply {
                granted: before,
                empty: true,
            };
        }
        let has_priority = outranks(requester.id(), context.origins.local_id(), view);
        let waiting = context.counters.waiting().largest(row);
        let mut account = RowAccount {
            counters: context.counters,
            row,
        };
        let peer_request = (requester.id_hash(), request);
        let reply = transfers.handle_request(peer_request, has_priority, waiting, &mut account);
        let granted = reply.granted - before;
        self.stats.granted += granted;
        // The requester announces no tokens that its waiting request can spend, although another window may still deny that
        // request. Asking for them at once would make two nodes swap their tokens until their requests time out.
        if (1..=granted).contains(&request.need) {
            // Two nodes that ask at the same time swap again, so one goes first. The order must be the same in every window.
            let goes_second = requester.id() < context.origins.local_id();
            let retry_at = now.monotonic + RETRY_DELAY_MAX + RETRY_DELAY_MAX / 2 * u32::from(goes_second);
            transfers.allow_retry_by(requester.id_hash(), retry_at);
            if transfers.retry_at() > Some(retry_at) {
                self.schedule_retry(row, Some(retry_at));
            }
        }
        self.recompute_peer_hits(context, row);
        reply
    }

    /// Notifies peers that `left` tokens are now available, if the last reply to them said that there were none. If a local
    /// waiting request needs more than `left` tokens, only peers with a higher priority are notified.
    pub(crate) fn notify_tokens_available(
        &mut self,
        context: KnownState<'_>,
        row: RowRef,
        view: &RowView,
        left: u64,
    ) {
        if self.has_stopped || !self.holdings.has_shares() {
            return;
        }
        let largest = context.counters.waiting().largest(row);
        if left == 0 || left == largest {
            return;
        }
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let live = |requester| {
            let mut live = context.origins.live();
            live.find(|(_, origin)| origin.id_hash() == requester)
        };
        let mut notified: SmallVec<[OriginIndex; 2]> = SmallVec::new();
        for requester in transfers.take_peers_awaiting_tokens(|requester| live(requester).is_some()) {
            let Some((peer, origin)) = live(requester) else {
                continue;
            };
            if left < largest && !outranks(origin.id(), context.origins.local_id(), view) {
                transfers.record_sent_reply(requester, true);
                continue;
            }
            notified.push(peer);
        }
        for peer in notified {
            // No total: a new process at the peer's address would take it for its own, if it runs a version up to 0.8.0.
            self.send(peer, view.key, TransferKind::Answer(zero_grant(false)));
        }
    }
}

/// Returns whether `requester` has priority over `me` when both lack tokens for a row.
fn outranks(requester: &ReplicaId, me: &ReplicaId, view: &RowView) -> bool {
    let rank = |id| (token_contention_priority(id, view.key.key, view.key.window), id);
    rank(requester) > rank(me)
}
