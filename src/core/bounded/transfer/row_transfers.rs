//! The transfer state of one row.

use std::time::Duration;

use smallvec::SmallVec;

use crate::bounded::tokens::{TokenAccount, TokenExchange, TokenReply, TokenRequest};
use crate::gossip::codec::{GRANTS_PER_ROW_MAX, Grant};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::LOCAL;

/// The local token balance of a row and the demand for it, from which token requests are computed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenDemand {
    /// The tokens that this replica has left.
    pub(super) remaining_tokens: u64,
    /// The cost of the largest request that needs tokens, waiting or recently denied.
    pub(super) max_unmet_cost: u64,
    /// The cost of the largest waiting request.
    pub(super) max_waiting_cost: u64,
    /// The balance below which tokens are requested even without demand.
    pub(super) prefetch_threshold: u64,
    /// The number of tokens to request unless more are needed.
    pub(super) batch_size: u64,
}

/// The token transfer state of one row: this replica's requests and grants, and the grants that peers have reported. Replicas
/// are identified by their hash, because the index of a forgotten replica is reused.
#[derive(Debug, Default)]
pub(super) struct RowTransfers {
    /// This replica's token requests, and the grants that it received and made.
    exchange: TokenExchange<u64>,
    /// Whether every live peer has replied that it has no tokens, with no gain reported since.
    is_exhausted: bool,
    /// Whether the exhausted state has denied waiting requests.
    has_denied_waiters: bool,
    /// The time since which every live peer is known to have no tokens.
    peers_empty_since: Option<Duration>,
    /// The time of the next attempt to get tokens for waiting requests.
    retry_at: Option<Duration>,
    /// The cost of the largest request that was denied for lack of tokens.
    max_denied_cost: u64,
    /// The time at which `max_denied_cost` expires. By then its client has stopped waiting, or has retried.
    demand_expires_at: Duration,
    /// The hits that this replica had admitted at the last token prefetch.
    hits_at_last_prefetch: u64,
    /// The peers that were last told that this replica has no tokens.
    peers_awaiting_tokens: SmallVec<[u64; 2]>,
    /// The grants that peers have reported, each with the index of its grantor. An index is safe here: each grantor has a count
    /// in the row, which prevents its index from being reused.
    peer_grants: SmallVec<[(OriginIndex, Grant); 2]>,
}

impl RowTransfers {
    /// Merges a grant from the row of `grantor`. Returns whether anything changed.
    pub(super) fn merge_grant(&mut self, grantor: OriginIndex, grant: Grant) -> bool {
        let of_giver =
            |(other, known): &&mut (OriginIndex, Grant)| *other == grantor && known.taker == grant.taker;
        if let Some((_, known)) = self.peer_grants.iter_mut().find(of_giver) {
            let rises = known.hits < grant.hits;
            known.hits = known.hits.max(grant.hits);
            return rises;
        }
        // Ignore recipients beyond the maximum per row, because a valid grantor never exceeds it.
        let recipients = self.peer_grants.iter().filter(|(other, _)| *other == grantor);
        let recipients = recipients.count();
        let has_room = recipients < GRANTS_PER_ROW_MAX;
        if has_room {
            self.peer_grants.push((grantor, grant));
        }
        has_room
    }

    /// Records that `grantor` has granted this replica `hits` in total. Returns the tokens gained.
    pub(super) fn receive_grant(&mut self, grantor: u64, hits: u64) -> u64 {
        self.exchange.handle_grant(grantor, hits)
    }

    /// Handles a reply from `grantor`. Returns the tokens gained.
    pub(super) fn handle_reply(&mut self, grantor: u64, reply: TokenReply, now: Duration) -> u64 {
        // Versions up to 0.8.0 name no recipient. Without a request, the reply was meant for an earlier process at this address.
        if !self.exchange.has_asked(grantor) {
            return 0;
        }
        self.exchange.handle_answer(grantor, reply, now)
    }

    /// Records that `peer` may have gained tokens, and discards its last "no tokens" reply.
    pub(super) fn record_peer_gain(&mut self, peer: u64) {
        self.exchange.handle_gain_of(peer);
    }

    /// Allows the next token request to `peer` no later than `at`.
    pub(super) fn allow_retry_by(&mut self, peer: u64, at: Duration) {
        self.exchange.allow_retry_by(peer, at);
    }

    /// Returns the total tokens granted to this replica.
    pub(super) fn received_tokens(&self) -> u64 {
        self.exchange.allowance(0)
    }

    /// Returns the token requests to send now, each with the hash of its peer.
    pub(super) fn poll_requests(
        &mut self,
        demand: &TokenDemand,
        peers: impl Iterator<Item = (u64, u64)>,
        now: Duration,
    ) -> SmallVec<[(u64, TokenRequest); 3]> {
        self.exchange.set_largest_waiter(demand.max_unmet_cost);
        let bounds = (demand.prefetch_threshold, demand.batch_size);
        let tokens_left = demand.remaining_tokens;
        let requests = self.exchange.poll_asks(now, tokens_left, bounds, peers);
        self.exchange.set_largest_waiter(demand.max_waiting_cost);
        requests
    }

    /// Returns the time at which the next token request may be repeated.
    pub(super) fn next_request_at(&self, now: Duration) -> Option<Duration> {
        self.exchange.poll_timeout(now)
    }

    /// Returns whether all `peers` have replied that they have no tokens, with no gain reported since.
    pub(super) fn are_peers_empty(&self, peers: impl Iterator<Item = u64>) -> bool {
        self.exchange.is_exhausted(peers)
    }

    /// Returns the fewest unanswered requests to any of the `peers` that may have tokens; `None` if all are empty.
    pub(super) fn unanswered_requests(&self, peers: impl Iterator<Item = u64>) -> Option<u8> {
        self.exchange.unanswered_requests(peers)
    }

    /// Serves a token request from `account`. `waiting` is the cost of the largest local waiting request.
    pub(super) fn handle_request(
        &mut self,
        (requester, request): (u64, TokenRequest),
        has_priority: bool,
        waiting: u64,
        account: &mut impl TokenAccount,
    ) -> TokenReply {
        self.exchange.set_largest_waiter(waiting);
        self.exchange
            .handle_ask(requester, request, has_priority, account)
    }

    /// Returns whether this replica has granted any tokens.
    pub(super) fn has_granted(&self) -> bool {
        self.exchange.granted().next().is_some()
    }

    /// Returns the tokens that this replica has granted to `recipient`.
    pub(super) fn granted_locally_to(&self, recipient: u64) -> u64 {
        self.exchange.granted_to(recipient)
    }

    /// Returns the grants that the replica `subject` has made, sorted by recipient.
    pub(super) fn grants_made_by(&self, subject: OriginIndex) -> Vec<Grant> {
        let mut grants: Vec<Grant> = if subject == LOCAL {
            let granted = self.exchange.granted();
            granted.map(|(taker, hits)| Grant { taker, hits }).collect()
        } else {
            let of_subject = self.peer_grants.iter().filter(|(grantor, _)| *grantor == subject);
            of_subject.map(|(_, grant)| *grant).collect()
        };
        grants.sort_unstable();
        grants
    }

    /// Records whether the last reply to `requester` said that this replica has no tokens.
    pub(super) fn record_sent_reply(&mut self, requester: u64, empty: bool) {
        self.peers_awaiting_tokens.retain(|peer| *peer != requester);
        if empty {
            self.peers_awaiting_tokens.push(requester);
        }
    }

    /// Removes and returns the live peers that were last told that this replica has no tokens.
    pub(super) fn take_peers_awaiting_tokens(&mut self, is_live: impl Fn(u64) -> bool) -> SmallVec<[u64; 2]> {
        let requesters = self.peers_awaiting_tokens.drain(..);
        let (live, others) = requesters.partition(|requester| is_live(*requester));
        self.peers_awaiting_tokens = others;
        live
    }

    /// Returns whether this replica may grant to `recipient`. A row lists at most [`GRANTS_PER_ROW_MAX`] recipients.
    pub(super) fn may_grant_to(&self, recipient: u64) -> bool {
        let others = self.exchange.granted().filter(|(other, _)| *other != recipient);
        others.count() < GRANTS_PER_ROW_MAX
    }

    /// Returns the known grants to `recipient` from all replicas, including this one.
    pub(super) fn granted_clusterwide_to(&self, recipient: u64) -> u64 {
        let reported = self.peer_grants.iter();
        let reported = reported.filter(|(_, grant)| grant.taker == recipient);
        let hits = reported.map(|(_, grant)| grant.hits);
        hits.fold(self.exchange.granted_to(recipient), u64::saturating_add)
    }

    /// Records a grant to the departed `recipient` for tokens that it has already spent, and returns the amount. The amount is
    /// `consumed` minus the known grants to the recipient. Returns 0 if the row cannot list another recipient.
    pub(super) fn grant_retroactively(&mut self, recipient: u64, consumed: u64) -> u64 {
        let uncovered = consumed.saturating_sub(self.granted_clusterwide_to(recipient));
        if uncovered == 0 || !self.may_grant_to(recipient) {
            return 0;
        }
        self.exchange.grant_in_arrears(recipient, uncovered);
        uncovered
    }

    /// Returns the sum of all known grants, including this replica's.
    pub(super) fn total_granted(&self) -> u64 {
        let own = self.exchange.granted().map(|(_, hits)| hits);
        let reported = self.peer_grants.iter().map(|(_, grant)| grant.hits);
        own.chain(reported).fold(0, u64::saturating_add)
    }

    /// Returns the hits that the cluster is known to have admitted. The counts `own` and `peers` include grants.
    pub(super) fn admitted_hits(&self, own: u64, peers: u64) -> u64 {
        own.saturating_add(peers).saturating_sub(self.total_granted())
    }

    /// Records that a request of `hits` was denied for lack of tokens.
    pub(super) fn record_demand(&mut self, hits: u64, until: Duration) {
        self.max_denied_cost = self.max_denied_cost.max(hits);
        self.demand_expires_at = until;
    }

    /// Records `is_empty`, which is whether all live peers are out of tokens at `now`. If they are, returns the time at which
    /// they will have been out of tokens for `settle_time`.
    pub(super) fn exhaustion_confirmed_at(
        &mut self,
        is_empty: bool,
        now: Duration,
        settle_time: Duration,
    ) -> Option<Duration> {
        self.peers_empty_since = is_empty.then(|| self.peers_empty_since.unwrap_or(now));
        self.peers_empty_since.map(|since| since + settle_time)
    }

    /// Restarts the confirmation that all peers are out of tokens, after a replica gained some.
    pub(super) fn restart_exhaustion_delay(&mut self) {
        self.peers_empty_since = None;
    }

    /// Clears the exhausted state. Returns whether it was set.
    pub(super) fn clear_exhausted(&mut self) -> bool {
        // The demand of denied waiters would take the last tokens from cheaper requests on other nodes. Their retries can wait again.
        if std::mem::take(&mut self.has_denied_waiters) {
            self.max_denied_cost = 0;
        }
        std::mem::take(&mut self.is_exhausted)
    }

    /// Records that no replica has tokens left. Returns whether that is a change.
    pub(super) fn mark_exhausted(&mut self, has_waiters: bool) -> bool {
        self.has_denied_waiters |= has_waiters;
        !std::mem::replace(&mut self.is_exhausted, true)
    }

    /// Returns whether it is certain that no replica has tokens left.
    pub(super) fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// Sets the time of the next retry, and returns the previous one.
    pub(super) fn replace_retry_at(&mut self, at: Option<Duration>) -> Option<Duration> {
        std::mem::replace(&mut self.retry_at, at)
    }

    /// Returns the time of the next retry.
    pub(super) fn retry_at(&self) -> Option<Duration> {
        self.retry_at
    }

    /// Returns the tokens needed: the larger of the unexpired demand and `waiting`, the cost of the largest waiting request.
    pub(super) fn current_demand(&mut self, waiting: u64, left: u64, now: Duration) -> u64 {
        self.clear_met_demand(left);
        if self.demand_expires_at <= now {
            self.max_denied_cost = 0;
        }
        self.max_denied_cost.max(waiting)
    }

    /// Clears the recorded demand if `left` tokens meet it.
    pub(super) fn clear_met_demand(&mut self, left: u64) {
        if self.max_denied_cost <= left {
            self.max_denied_cost = 0;
        }
    }

    /// Returns whether this replica has admitted more hits since the last call. Grants to peers are not counted as hits. If
    /// they were, two replicas that are low on tokens would pass the last ones back and forth.
    pub(super) fn has_new_admissions(&mut self, own: u64) -> bool {
        let admitted = self.exchange.admitted(own);
        let rose = admitted > self.hits_at_last_prefetch;
        self.hits_at_last_prefetch = self.hits_at_last_prefetch.max(admitted);
        rose
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_merge_by_maximum_and_a_giver_of_too_many_is_not_believed() {
        let mut transfers = RowTransfers::default();
        let grantor = OriginIndex(3);
        let grant = |recipient, hits| Grant {
            taker: recipient,
            hits,
        };
        let reported = [(7, 5), (7, 3), (7, 5), (2, 4), (7, 6)]
            .map(|(t, h)| transfers.merge_grant(grantor, grant(t, h)));
        assert_eq!(reported, [true, false, false, true, true]);
        assert_eq!(transfers.grants_made_by(grantor), [grant(2, 4), grant(7, 6)]);
        assert_eq!(
            (transfers.granted_clusterwide_to(7), transfers.total_granted()),
            (6, 10)
        );
        let taken = (100..).take_while(|recipient| transfers.merge_grant(grantor, grant(*recipient, 1)));
        assert_eq!(taken.count(), GRANTS_PER_ROW_MAX - 2);
        assert!(transfers.merge_grant(OriginIndex(4), grant(100, 1)));
        assert!(transfers.grants_made_by(LOCAL).is_empty());
    }

    #[test]
    fn rights_are_looked_for_ahead_once_for_each_admission_and_not_for_a_grant() {
        let mut transfers = RowTransfers::default();
        assert_eq!(
            [0, 3, 3, 4, 4].map(|own| transfers.has_new_admissions(own)),
            [false, true, false, true, false]
        );
    }

    #[test]
    fn a_want_lasts_until_it_is_met_or_old() {
        let mut transfers = RowTransfers::default();
        let at = Duration::from_millis;
        transfers.record_demand(5, at(100));
        transfers.record_demand(3, at(100));
        assert_eq!(transfers.current_demand(2, 4, at(99)), 5);
        assert_eq!(transfers.current_demand(2, 5, at(99)), 2);
        transfers.record_demand(5, at(100));
        assert_eq!(transfers.current_demand(0, 4, at(100)), 0);
    }

    #[test]
    fn only_the_reply_of_a_peer_that_was_asked_adds_tokens() {
        let (mut row, now) = (RowTransfers::default(), Duration::ZERO);
        let demand = TokenDemand {
            remaining_tokens: 0,
            max_unmet_cost: 1,
            max_waiting_cost: 1,
            prefetch_threshold: 0,
            batch_size: 5,
        };
        let reply = TokenReply {
            granted: 5,
            empty: false,
        };
        assert_eq!(row.poll_requests(&demand, [(1, 10)].into_iter(), now).len(), 1);
        assert_eq!(
            [2, 2, 1].map(|peer| row.handle_reply(peer, reply, now)),
            [0, 0, 5]
        );
    }
}
