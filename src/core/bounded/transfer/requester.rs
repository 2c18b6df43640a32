//! Requests tokens from peers, as a prefetch or for waiting requests. Denies the waiting requests once no peer has tokens.

use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{Now, RowKey, UnixMillis};

use super::denial_audit::{DenialCause, UNANSWERED_REQUESTS_TO_AUDIT};
use super::row_transfers::TokenDemand;
use crate::bounded::tokens::{TokenExchange, TokenReply};
use crate::bounded::transfer::{KnownState, TokenTransfers};
use crate::gossip::codec::{COUNT_MAX, TransferKind};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::Origin;
use crate::slicing::SLICE_ROWS;
use crate::table::tokens::TokenShortfall;
use crate::table::{RowRef, RowView};

/// The time that a replica waits for its own share of a new window before it requests tokens. The roster decides shares when the
/// window starts.
const OWN_SHARE_WAIT: Duration = Duration::from_millis(10);

/// The time for which a denied request counts as demand for tokens, whether it waits or its client retries.
const DEMAND_TTL: Duration = Duration::from_millis(100);

/// How long all peers must be out of tokens before a request is denied. The value covers a few local round trips.
///
/// The delay is needed because no peer reports tokens that are in transit between two peers.
const EXHAUSTION_CONFIRM_DELAY: Duration = Duration::from_millis(5);

/// The reason to request tokens for a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestReason {
    /// The row has admitted hits, and requests tokens before it runs out.
    Prefetch,
    /// A request needs more tokens than the row has.
    TokenShortfall,
}

/// A peer from which tokens can be requested.
struct DonorCandidate {
    index: OriginIndex,
    hash: u64,
    /// An estimate of the peer's remaining tokens.
    estimated_tokens: u64,
}

impl TokenTransfers {
    /// Requests more tokens for a bounded row that has admitted hits, if it is running low.
    pub(crate) fn prefetch_tokens(&mut self, context: KnownState<'_>, row: RowRef, view: &RowView, now: Now) {
        let batch_size = view.limit.map(|limit| batch(context, limit));
        let low = batch_size.map_or(0, TokenExchange::<u64>::low_water);
        if view.rights() >= low || !self.may_request(context) {
            return;
        }
        let transfers = self.rows.get_or_default(row);
        if transfers.has_new_admissions(view.own) {
            self.request_tokens(context, row, RequestReason::Prefetch, now);
        }
    }

    /// Records that a request found too few tokens in a row.
    pub(crate) fn record_demand(&mut self, shortfall: TokenShortfall, now: Now) {
        let transfers = self.rows.get_or_default(shortfall.row);
        transfers.record_demand(shortfall.hits, now.monotonic + DEMAND_TTL);
    }

    /// Requests tokens for a row whose demand exceeds its balance.
    pub(crate) fn request_missing_tokens(&mut self, context: KnownState<'_>, row: RowRef, now: Now) {
        self.request_tokens(context, row, RequestReason::TokenShortfall, now);
    }

    /// Repeats the unanswered token requests of rows that still have demand. Also clears expired exhausted states, so that the
    /// next demand queries the peers again.
    pub(crate) fn retry_token_requests(&mut self, context: KnownState<'_>, now: Now) {
        for _ in 0..SLICE_ROWS {
            let first = self.retry_schedule.first().copied();
            let Some((_, row)) = first.filter(|(at, _)| *at <= now.monotonic) else {
                return;
            };
            self.schedule_retry(row, None);
            self.expire_exhaustion(context, row);
            self.request_tokens(context, row, RequestReason::TokenShortfall, now);
        }
    }

    /// Handles a peer's reply to a token request.
    pub(crate) fn handle_reply(
        &mut self,
        context: KnownState<'_>,
        peer: OriginIndex,
        key: &RowKey,
        reply: TokenReply,
        now: Now,
    ) {
        let Some(peer) = context.origins.get(peer) else {
            return;
        };
        let Some(row) = context.counters.find(key) else {
            return;
        };
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let gained = transfers.handle_reply(peer.id_hash(), reply, now.monotonic);
        self.stats.received += gained;
        self.stats.answers_empty += u64::from(reply.empty);
        if gained > 0 || !reply.empty {
            self.clear_exhausted(context, row);
        }
        self.request_tokens(context, row, RequestReason::TokenShortfall, now);
    }

    /// Requests the tokens that `row` lacks, and denies its waiting requests once it is certain that no peer has any.
    pub(crate) fn request_tokens(
        &mut self,
        context: KnownState<'_>,
        row: RowRef,
        reason: RequestReason,
        now: Now,
    ) {
        let view = context.counters.view(row).filter(|view| view.bounded);
        let Some((view, limit)) = view.and_then(|view| Some((view, view.limit?))) else {
            return self.schedule_retry(row, None);
        };
        let window = view.key.window;
        if window.end <= now.wall {
            return;
        }
        let left = self.raise_allowance(context, row, &view);
        if !self.holdings.has_shares() {
            return;
        }
        let waiting = context.counters.waiting().largest(row);
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let need = transfers.current_demand(waiting, left, now.monotonic);
        let lacks = need > left;
        if !lacks && reason == RequestReason::TokenShortfall {
            return self.schedule_retry(row, None);
        }
        let share_deadline = window.start.plus(OWN_SHARE_WAIT);
        if self.holdings.is_share_pending(window.start, now) && now.wall < share_deadline {
            return self.schedule_retry(row, Some(now.monotonic + share_deadline.since(now.wall)));
        }
        if self.may_request(context) {
            let batch = batch(context, limit);
            let demand = TokenDemand {
                remaining_tokens: left,
                max_unmet_cost: need,
                max_waiting_cost: waiting,
                prefetch_threshold: match reason {
                    RequestReason::Prefetch => TokenExchange::<u64>::low_water(batch),
                    RequestReason::TokenShortfall => 0,
                },
                // A batch for each round trip would be too slow for a burst.
                batch_size: batch.max(context.counters.waiting().demand(row, left).uncovered_hits),
            };
            self.send_requests(context, row, &view, &demand, now);
        }
        if lacks {
            self.deny_or_retry(context, row, window.start, need, now);
        }
    }

    fn send_requests(
        &mut self,
        context: KnownState<'_>,
        row: RowRef,
        view: &RowView,
        demand: &TokenDemand,
        now: Now,
    ) {
        let candidates = self.donor_candidates(context, row, view, demand.batch_size);
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let peers = candidates.iter().map(|peer| (peer.hash, peer.estimated_tokens));
        for (hash, mut request) in transfers.poll_requests(demand, peers, now.monotonic) {
            (request.target, request.need) = (request.target.min(COUNT_MAX), request.need.min(COUNT_MAX));
            if let Some(peer) = candidates.iter().find(|peer| peer.hash == hash) {
                self.stats.asks += 1;
                self.send(peer.index, view.key, TransferKind::Ask(request));
            }
        }
    }

    /// Returns the live peers, each with an estimate of its remaining tokens. The estimate is the peer's expected share, plus
    /// its received grants, minus its known consumption. `batch` is used if the share is unknown.
    fn donor_candidates(
        &self,
        context: KnownState<'_>,
        row: RowRef,
        view: &RowView,
        batch: u64,
    ) -> SmallVec<[DonorCandidate; 16]> {
        let transfers = self.rows.get(&row);
        let state = context.rows.get(row);
        let candidate = |(index, origin): (OriginIndex, &Origin)| {
            let estimate_share = |limit| self.holdings.estimate_share(origin.id(), limit, view);
            let share = view.limit.and_then(estimate_share);
            let granted = transfers.map_or(0, |transfers| transfers.granted_clusterwide_to(origin.id_hash()));
            let peer = state.and_then(|state| state.counts.peer(index));
            let consumed = peer.map_or(0, |peer| peer.count());
            let all = share.unwrap_or(batch).saturating_add(granted);
            DonorCandidate {
                index,
                hash: origin.id_hash(),
                estimated_tokens: all.saturating_sub(consumed),
            }
        };
        context.origins.live().map(candidate).collect()
    }

    /// Denies the requests that wait for tokens of a row, if no peer has tokens left. This exhausted state expires after a
    /// delay. If a peer may still have tokens, schedules a retry for the time when the next token request times out.
    fn deny_or_retry(
        &mut self,
        context: KnownState<'_>,
        row: RowRef,
        start: UnixMillis,
        need: u64,
        now: Now,
    ) {
        let may_request = self.may_request(context);
        let is_pending = self.holdings.is_share_pending(start, now);
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        let live = context.origins.live().map(|(_, origin)| origin.id_hash());
        let unanswered = transfers.unanswered_requests(live);
        let are_empty = unanswered.is_none();
        let settle_time = EXHAUSTION_CONFIRM_DELAY.max(context.counters.round_trip());
        if let Some(settled_at) = transfers.exhaustion_confirmed_at(are_empty, now.monotonic, settle_time)
            && may_request
            && !transfers.is_exhausted()
            && settled_at > now.monotonic
        {
            return self.schedule_retry(row, Some(settled_at));
        }
        let retry = transfers.next_request_at(now.monotonic);
        if is_pending || may_request && !are_empty {
            if unanswered >= Some(UNANSWERED_REQUESTS_TO_AUDIT) {
                self.schedule_denial_audit(row, need, DenialCause::PeersSilent, now);
            }
            return self.schedule_retry(row, retry);
        }
        if are_empty && transfers.mark_exhausted(context.counters.waiting().largest(row) > 0) {
            self.stats.exhausted += 1;
            self.schedule_denial_audit(row, need, DenialCause::PeersEmpty, now);
            self.recompute_peer_hits(context, row);
        }
        self.schedule_retry(row, retry.filter(|_| may_request));
        context.counters.waiting().exhausted(row);
    }

    /// Returns whether this replica can request tokens from peers.
    fn may_request(&self, context: KnownState<'_>) -> bool {
        self.is_enabled() && !self.has_stopped && context.origins.has_peers()
    }

    pub(super) fn schedule_retry(&mut self, row: RowRef, at: Option<Duration>) {
        let Some(transfers) = self.rows.get_mut(&row) else {
            return;
        };
        if let Some(previous) = transfers.replace_retry_at(at) {
            self.retry_schedule.remove(&(previous, row));
        }
        if let Some(at) = at {
            self.retry_schedule.insert((at, row));
        }
    }
}

/// Returns the default size of a token request: an even part of the limit.
fn batch(context: KnownState<'_>, limit: u64) -> u64 {
    (limit / u64::from(context.origins.effective_replica_count())).max(1)
}
