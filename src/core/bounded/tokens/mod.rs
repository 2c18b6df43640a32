//! The rules for transferring the tokens of one row between replicas: requests, grants and final denials.
//!
//! This is a bounded counter (Balegas et al. 2015). A replica's tokens are its share plus the grants that it received, less
//! what it consumed. Granting counts as consuming. The grantor deducts first, from the same account that decisions spend from,
//! so network faults can delay tokens but never duplicate them.

use std::time::Duration;

use smallvec::SmallVec;

use super::safety_rules::ActiveSafetyRules;

/// The maximum number of peers with an outstanding token request. One grant from each of them is enough, and asking more peers
/// would scatter the remaining tokens.
const OPEN_REQUESTS_MAX: usize = 3;

/// The initial timeout before an unanswered token request is repeated; `RETRY_DELAY_MAX` is the longest. It covers a few round
/// trips in one data centre, and allows several attempts before a waiting client request times out.
pub(super) const RETRY_DELAY_MIN: Duration = Duration::from_millis(5);
pub(super) const RETRY_DELAY_MAX: Duration = Duration::from_millis(80);

/// The delay before a peer that reported having no tokens is asked again. The retry is needed because the peer's notification
/// of new tokens may have been lost. One message per second is cheap compared to the requests that are denied meanwhile.
pub(super) const EMPTY_PEER_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns the total tokens that a replica may consume in one row. The total is the sum of its own and inherited shares, plus
/// the grants to it and its predecessors, minus the tokens that its predecessors `consumed`.
pub fn token_allowance(
    shares: u64,
    grants: impl IntoIterator<Item = u64>,
    consumed: impl IntoIterator<Item = u64>,
) -> u64 {
    let all = grants.into_iter().fold(shares, u64::saturating_add);
    consumed.into_iter().fold(all, u64::saturating_sub)
}

/// The token balance of one row. Both rate limit decisions and grants to peers spend from it.
pub trait TokenAccount {
    /// Returns the hits that this replica can still admit.
    fn left(&self) -> u64;
    /// Consumes up to `hits`, atomically with respect to concurrent decisions. Returns the number consumed.
    fn deduct(&mut self, hits: u64) -> u64;
}

/// A request for tokens of one row. It is idempotent: the grantor grants nothing until the requester has received all earlier
/// grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TokenRequest {
    /// The cumulative tokens that the requester has received from this grantor.
    pub held: u64,
    /// The cumulative tokens that the requester wants to have received from this grantor; the desired value of `held`.
    pub target: u64,
    /// The number of tokens that the requester lacks for its largest waiting client request; 0 for a prefetch.
    pub need: u64,
}

/// The reply to a token request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TokenReply {
    /// The cumulative tokens granted to the requester in this row. The grantor's replicated row also carries this value.
    pub granted: u64,
    /// Whether the grantor has no tokens left.
    pub empty: bool,
}

/// One replica's token requests and grants for one row. It exists only for rows with a sent or received token request. `P`
/// identifies a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TokenExchange<P> {
    received_by_peer: SmallVec<[(P, u64); 2]>,
    granted_by_peer: SmallVec<[(P, u64); 2]>,
    open_requests: SmallVec<[(P, RequestState); OPEN_REQUESTS_MAX]>,
    max_waiting_cost: u64,
    /// The time until which a grant of this replica may be in transit or unspent, although a peer replies that it is empty.
    recheck_at: Option<Duration>,
    safety_rules: ActiveSafetyRules,
}

/// The state of the token requests to one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct RequestState {
    /// The earliest time of the next request.
    retry_at: Option<Duration>,
    /// The number of unanswered requests.
    attempts: u8,
    /// Whether the peer's last reply said that it has no tokens, and the peer is not known to have gained any since.
    is_peer_out_of_tokens: bool,
    /// Whether the peer has gained tokens since the last request, so that an empty reply may be out of date.
    has_peer_gained: bool,
    /// Whether no client request waited for the last request.
    is_prefetch: bool,
}

impl RequestState {
    /// Allows the next request at once. A gain is remembered until then, because its news can overtake an empty reply.
    fn close_request(&mut self) {
        *self = Self {
            has_peer_gained: self.has_peer_gained,
            ..Self::default()
        };
    }
}

impl<P: Copy + Ord> TokenExchange<P> {
    /// Creates the state of a row without transfers.
    #[must_use]
    pub fn new() -> Self {
        Self {
            received_by_peer: SmallVec::new(),
            granted_by_peer: SmallVec::new(),
            open_requests: SmallVec::new(),
            max_waiting_cost: 0,
            recheck_at: None,
            safety_rules: ActiveSafetyRules::ALL,
        }
    }

    /// Returns the total that may be consumed: `share` plus all received grants.
    #[must_use]
    pub fn allowance(&self, share: u64) -> u64 {
        let received = self.received_by_peer.iter().map(|(_, hits)| *hits);
        received.fold(share, u64::saturating_add)
    }

    /// Returns the grants to publish with the row, as recipient and cumulative tokens. The amounts only increase.
    pub fn granted(&self) -> impl Iterator<Item = (P, u64)> {
        self.granted_by_peer.iter().copied().filter(|(_, hits)| *hits > 0)
    }

    /// Returns the part of `consumed` that this replica admitted rather than granted to peers.
    #[must_use]
    pub fn admitted(&self, consumed: u64) -> u64 {
        let granted = self.granted_by_peer.iter().map(|(_, hits)| *hits);
        granted.fold(consumed, u64::saturating_sub)
    }

    /// Returns the tokens that this replica has granted to `recipient`.
    #[must_use]
    pub fn granted_to(&self, recipient: P) -> u64 {
        let grant = self.granted_by_peer.iter().find(|(peer, _)| *peer == recipient);
        grant.map_or(0, |(_, hits)| *hits)
    }

    /// Records a retroactive grant of `hits` tokens to `recipient`. The recipient spent these tokens before this replica became
    /// their owner. The caller must deduct the same amount from this replica's balance.
    pub fn grant_in_arrears(&mut self, recipient: P, hits: u64) {
        let granted = entry_or_default(&mut self.granted_by_peer, recipient);
        *granted = granted.saturating_add(hits);
    }

    /// Sets the cost of the largest request that waits for tokens; 0 if none waits.
    pub fn set_largest_waiter(&mut self, hits: u64) {
        self.max_waiting_cost = hits;
    }

    /// Returns the balance below which a replica requests tokens ahead of demand: an eighth of its share.
    #[must_use]
    pub fn low_water(share: u64) -> u64 {
        (share / 8).max(1)
    }

    /// Records that `grantor` has granted this replica `cumulative` tokens in total. Returns the increase of the allowance.
    /// Tolerates lost, duplicated and reordered updates.
    pub fn handle_grant(&mut self, grantor: P, cumulative: u64) -> u64 {
        let known = entry_or_default(&mut self.received_by_peer, grantor);
        let gained = cumulative.saturating_sub(*known);
        *known += gained;
        if gained > 0 {
            // The grant probably includes any known gain. Asking again could outlast the waits of requests that fit.
            *entry_or_default(&mut self.open_requests, grantor) = RequestState::default();
        }
        gained
    }

    /// Handles a peer's reply to a token request. Returns the tokens gained.
    pub fn handle_answer(&mut self, grantor: P, reply: TokenReply, now: Duration) -> u64 {
        let gained = self.handle_grant(grantor, reply.granted);
        if !reply.empty {
            self.handle_gain_of(grantor);
            return gained;
        }
        let state = entry_or_default(&mut self.open_requests, grantor);
        state.close_request();
        if !state.has_peer_gained {
            state.is_peer_out_of_tokens = true;
            let recheck_at = self.recheck_at.filter(|at| *at > now);
            state.retry_at = recheck_at.or(Some(now.saturating_add(EMPTY_PEER_RETRY_DELAY)));
        }
        gained
    }

    /// Stops treating `peer` as out of tokens. Called when the peer has received a grant or a handoff, or has been unreachable.
    pub fn handle_gain_of(&mut self, peer: P) {
        if let Some((_, state)) = self.open_requests.iter_mut().find(|(other, _)| *other == peer) {
            if state.is_peer_out_of_tokens {
                state.close_request();
            }
            state.has_peer_gained = true;
        }
    }

    /// Allows the next request to `peer` no later than `at`. An empty peer still counts as empty, so no client waits for it.
    /// An empty reply that arrives before `at` also expires then, because its sender may not have received the grant yet.
    pub(super) fn allow_retry_by(&mut self, peer: P, at: Duration) {
        self.recheck_at = Some(at);
        if let Some((_, state)) = self.open_requests.iter_mut().find(|(other, _)| *other == peer) {
            state.retry_at = state.retry_at.min(Some(at));
        }
    }

    /// Handles a peer's token request. `has_priority` is true if the requester has the higher
    /// [`super::token_contention_priority`] for this row. The grant is deducted from `account` before this returns.
    pub fn handle_ask(
        &mut self,
        requester: P,
        request: TokenRequest,
        has_priority: bool,
        account: &mut impl TokenAccount,
    ) -> TokenReply {
        let deduct = self.safety_rules.get().deduct_before_grant;
        let left = account.left();
        let offer = self.grantable_tokens(left, request.need, has_priority);
        let granted = entry_or_default(&mut self.granted_by_peer, requester);
        if request.held == *granted {
            let hits = offer.min(request.target.saturating_sub(request.held));
            *granted += if deduct { account.deduct(hits) } else { hits };
        }
        TokenReply {
            granted: *granted,
            empty: account.left() == 0,
        }
    }

    /// Returns the maximum number of tokens to grant: half of `left`, or `need` if that is larger, but never more than `left`.
    ///
    /// For a prefetch, the half is rounded down, so that the last token moves only when it is needed. If both replicas lack
    /// tokens for a waiting request, the one with the lower priority grants all its tokens and the other grants none. Granting
    /// halves would move tokens back and forth forever.
    fn grantable_tokens(&self, left: u64, need: u64, has_priority: bool) -> u64 {
        let is_short = self.max_waiting_cost > left;
        match (is_short, need > 0 && has_priority) {
            (true, true) => left,
            (true, false) => 0,
            (false, _) if need == 0 => left / 2,
            (false, _) => need.max(left.div_ceil(2)).min(left),
        }
    }

    /// Returns the token requests to send now. Returns none while enough tokens are left or all requests are in flight.
    ///
    /// `batch` is the default amount to request, an even part of the limit. More is requested if a waiting client request needs
    /// it. `peers` are the live peers, each with an estimate of its remaining tokens.
    pub fn poll_asks(
        &mut self,
        now: Duration,
        left: u64,
        (low_water, batch): (u64, u64),
        peers: impl IntoIterator<Item = (P, u64)>,
    ) -> SmallVec<[(P, TokenRequest); OPEN_REQUESTS_MAX]> {
        let need = self.max_waiting_cost.saturating_sub(left);
        if need == 0 && left >= low_water {
            return SmallVec::new();
        }
        // A peer keeps its last token from a prefetch, whose backoff must not delay a client request.
        for (_, state) in &mut self.open_requests {
            if need > 0 && state.is_prefetch {
                state.close_request();
            }
        }
        let states = self.open_requests.iter().map(|(_, state)| state);
        let pending = states.filter(|state| !state.is_peer_out_of_tokens && state.retry_at > Some(now));
        let in_flight = pending.count();
        let mut richest: SmallVec<[(u64, P); 16]> = peers
            .into_iter()
            .filter(|(peer, estimate)| (need > 0 || *estimate > 0) && self.may_request(*peer, now))
            .map(|(peer, estimate)| (estimate, peer))
            .collect();
        richest.sort_unstable_by(|a, b| b.cmp(a));
        richest.truncate(OPEN_REQUESTS_MAX.saturating_sub(in_flight));
        richest
            .into_iter()
            .map(|(_, peer)| (peer, self.new_request(peer, now, need, batch)))
            .collect()
    }

    /// Returns the next time after `now` at which an unanswered request is repeated, or a peer without tokens may be asked
    /// again.
    #[must_use]
    pub fn poll_timeout(&self, now: Duration) -> Option<Duration> {
        let retries = self.open_requests.iter().filter_map(|(_, state)| state.retry_at);
        retries.filter(|at| *at > now).min()
    }

    /// Returns whether every live peer has replied that it has no tokens, with no gain reported since. Waiting requests can
    /// then be denied at once.
    pub fn is_exhausted(&self, live: impl IntoIterator<Item = P>) -> bool {
        self.unanswered_requests(live.into_iter()).is_none()
    }

    /// Returns the fewest unanswered requests to any live peer that may have tokens; `None` if there is no such peer.
    pub(super) fn unanswered_requests(&self, live: impl Iterator<Item = P>) -> Option<u8> {
        let states = live.map(|peer| {
            let state = self.open_requests.iter().find(|(other, _)| *other == peer);
            state.map_or_else(RequestState::default, |(_, state)| *state)
        });
        let pending = states.filter(|state| !state.is_peer_out_of_tokens);
        pending.map(|state| state.attempts).min()
    }

    /// Returns whether this replica has ever asked `peer` for tokens of the row.
    pub(super) fn has_asked(&self, peer: P) -> bool {
        self.open_requests.iter().any(|(other, _)| *other == peer)
    }

    fn may_request(&self, peer: P, now: Duration) -> bool {
        let state = self.open_requests.iter().find(|(other, _)| *other == peer);
        let state = state.map(|(_, state)| state);
        state.is_none_or(|state| state.retry_at <= Some(now))
    }

    fn new_request(&mut self, peer: P, now: Duration, need: u64, batch: u64) -> TokenRequest {
        let state = entry_or_default(&mut self.open_requests, peer);
        // A peer without tokens is unlikely to have gained any, and no request waits for its reply.
        let timeout = if state.is_peer_out_of_tokens {
            EMPTY_PEER_RETRY_DELAY
        } else {
            let backoff = RETRY_DELAY_MIN.saturating_mul(1 << state.attempts.min(4));
            backoff.min(RETRY_DELAY_MAX)
        };
        state.retry_at = Some(now.saturating_add(timeout));
        state.attempts = state.attempts.saturating_add(1);
        state.has_peer_gained = false;
        state.is_prefetch = need == 0 && !state.is_peer_out_of_tokens;
        let held = *entry_or_default(&mut self.received_by_peer, peer);
        TokenRequest {
            held,
            target: held.saturating_add(need.max(batch).max(1)),
            need,
        }
    }

    #[cfg(test)]
    pub(super) fn with_safety_rules(mut self, rules: impl Into<ActiveSafetyRules>) -> Self {
        self.safety_rules = rules.into();
        self
    }
}

impl<P: Copy + Ord> Default for TokenExchange<P> {
    fn default() -> Self {
        Self::new()
    }
}

/// Returns the value for `peer`, inserting the default if it is absent.
fn entry_or_default<const N: usize, P: Copy + PartialEq, V: Default>(
    map: &mut SmallVec<[(P, V); N]>,
    peer: P,
) -> &mut V {
    let index = map.iter().position(|(other, _)| *other == peer);
    let index = index.unwrap_or_else(|| {
        map.push((peer, V::default()));
        map.len() - 1
    });
    &mut map[index].1
}

#[cfg(test)]
mod tests;
