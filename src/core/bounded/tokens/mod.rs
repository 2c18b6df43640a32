//! The rules by which the tokens (rights) of one row move between replicas: requests, grants and final denials.
//!
//! A bounded counter (Balegas et al. 2015). A replica's rights are its share plus what it was granted, less
//! what it consumed; to grant is to consume. The giver deducts first, in the same account that decisions
//! spend from, so whatever the network does with asks and grants, rights can be late but never double.

use std::time::Duration;

use smallvec::SmallVec;

use super::safety_rules::ActiveRules;

/// Most peers asked at a time: a grant of each is enough, and more would only scatter what is left.
const REQUESTS_MAX: usize = 3;

/// First and longest wait before an unanswered ask is repeated: some round trips of one data centre, and
/// short enough for several tries within a waiting request's patience.
pub(super) const RETRY_MIN: Duration = Duration::from_millis(5);
pub(super) const RETRY_MAX: Duration = Duration::from_millis(80);

/// How long after it said that it was empty a peer is asked again: that it gained since may have got lost on the
/// way, and once a second is little beside the requests that are denied meanwhile.
pub(super) const EMPTY_RETRY: Duration = Duration::from_secs(1);

/// What a replica may consume of one row in all, in its own name: the shares it took or inherited, and the
/// grants to all whose rows are its own, less what the others of them `consumed`.
pub fn allowance(
    shares: u64,
    grants: impl IntoIterator<Item = u64>,
    consumed: impl IntoIterator<Item = u64>,
) -> u64 {
    let all = grants.into_iter().fold(shares, u64::saturating_add);
    consumed.into_iter().fold(all, u64::saturating_sub)
}

/// The rights of one row that decisions spend, as the transfer rules see them.
pub trait TokenAccount {
    /// Hits that could still be admitted here.
    fn left(&self) -> u64;
    /// Consumes up to `hits` in one atomic step with concurrent decisions, and says how many it was.
    fn deduct(&mut self, hits: u64) -> u64;
}

/// A request for rights of one row. Served once: a giver moves nothing for an ask whose sender does not
/// yet hold all that it granted to it before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TokenRequest {
    /// What the asker holds of this giver's grants to it, cumulative.
    pub held: u64,
    /// Up to where the asker would have that sum raised.
    pub target: u64,
    /// Hits that the asker's largest waiting request lacks; 0 when it only looks ahead.
    pub need: u64,
}

/// What a giver answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TokenReply {
    /// All that the giver ever granted to the asker in this row; it is also part of the giver's row.
    pub granted: u64,
    /// The giver has nothing left.
    pub empty: bool,
}

/// The transfers of one row, at one replica. Exists only for rows that asked or were asked. `P` names a
/// peer: the index that the replication core gives it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TokenExchange<P> {
    received: SmallVec<[(P, u64); 2]>,
    granted: SmallVec<[(P, u64); 2]>,
    requests: SmallVec<[(P, RequestState); REQUESTS_MAX]>,
    largest_waiter: u64,
    safety_rules: ActiveRules,
}

/// What came of asking one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct RequestState {
    /// Not before.
    retry_at: Option<Duration>,
    /// Asks without an answer.
    attempts: u8,
    /// The last answer said so, and nothing was heard since.
    is_empty: bool,
}

impl<P: Copy + Ord> TokenExchange<P> {
    /// A row without transfers.
    #[must_use]
    pub fn new() -> Self {
        Self {
            received: SmallVec::new(),
            granted: SmallVec::new(),
            requests: SmallVec::new(),
            largest_waiter: 0,
            safety_rules: ActiveRules::ALL,
        }
    }

    /// What may be consumed in all: the share and every grant received.
    #[must_use]
    pub fn allowance(&self, share: u64) -> u64 {
        self.received
            .iter()
            .fold(share, |sum, (_, hits)| sum.saturating_add(*hits))
    }

    /// The grants to publish with the row: taker and cumulative hits, each only ever rising.
    pub fn granted(&self) -> impl Iterator<Item = (P, u64)> {
        self.granted.iter().copied().filter(|(_, hits)| *hits > 0)
    }

    /// Of what was consumed, the hits that were admitted here rather than granted away.
    #[must_use]
    pub fn admitted(&self, consumed: u64) -> u64 {
        self.granted
            .iter()
            .fold(consumed, |rest, (_, hits)| rest.saturating_sub(*hits))
    }

    /// What this replica has granted to `taker`.
    #[must_use]
    pub fn granted_to(&self, recipient: P) -> u64 {
        let mut granted = self.granted.iter();
        granted
            .find(|(other, _)| *other == recipient)
            .map_or(0, |(_, hits)| *hits)
    }

    /// Counts `hits` more as granted to `taker`, who had them before this replica could give them. The caller consumes
    /// as many.
    pub fn grant_in_arrears(&mut self, recipient: P, hits: u64) {
        let granted = entry_or_default(&mut self.granted, recipient);
        *granted = granted.saturating_add(hits);
    }

    /// The hits of the largest request that waits for rights; 0 when none does.
    pub fn set_largest_waiter(&mut self, hits: u64) {
        self.largest_waiter = hits;
    }

    /// Below how many rights left a replica asks before it runs dry: an eighth of its share.
    #[must_use]
    pub fn low_water(share: u64) -> u64 {
        (share / 8).max(1)
    }

    /// The row of `giver` says that it has granted `cumulative` to this replica. Gives the hits gained:
    /// the allowance has risen by that much. Lost, repeated and reordered news are all the same.
    pub fn handle_grant(&mut self, grantor: P, cumulative: u64) -> u64 {
        let known = entry_or_default(&mut self.received, grantor);
        let gained = cumulative.saturating_sub(*known);
        *known += gained;
        if gained > 0 {
            *entry_or_default(&mut self.requests, grantor) = RequestState::default();
        }
        gained
    }

    /// A peer answered an ask. Gives the hits gained.
    pub fn handle_answer(&mut self, grantor: P, reply: TokenReply, now: Duration) -> u64 {
        let gained = self.handle_grant(grantor, reply.granted);
        if reply.empty {
            *entry_or_default(&mut self.requests, grantor) = RequestState {
                is_empty: true,
                retry_at: Some(now.saturating_add(EMPTY_RETRY)),
                attempts: 0,
            };
        } else {
            self.handle_gain_of(grantor);
        }
        gained
    }

    /// `peer` was granted something, or inherited, or was out of reach: that it was empty proves nothing any more.
    pub fn handle_gain_of(&mut self, peer: P) {
        let mut state = self.requests.iter_mut();
        if let Some((_, state)) = state.find(|(other, state)| *other == peer && state.is_empty) {
            *state = RequestState::default();
        }
    }

    /// A peer asks. `asker_first` says that the asker's [`super::priority`] for this row is the higher.
    /// What the answer grants was deducted from the account before this returns.
    pub fn handle_ask(
        &mut self,
        requester: P,
        request: TokenRequest,
        has_priority: bool,
        account: &mut impl TokenAccount,
    ) -> TokenReply {
        let deduct = self.safety_rules.get().deduct_first;
        let left = account.left();
        let offer = self.grantable(left, request.need, has_priority);
        let granted = entry_or_default(&mut self.granted, requester);
        if request.held == *granted {
            let hits = offer.min(request.target.saturating_sub(request.held));
            *granted += if deduct { account.deduct(hits) } else { hits };
        }
        TokenReply {
            granted: *granted,
            empty: account.left() == 0,
        }
    }

    /// Half of what is left, and at least what the asker needs if that is there. Who only looks ahead does not
    /// get the odd one: the last right stays where it is until somebody needs it. Of two that both lack
    /// rights for a waiting request, one yields all and the other nothing: halves would go back and forth
    /// for ever.
    fn grantable(&self, left: u64, need: u64, has_priority: bool) -> u64 {
        let is_short = self.largest_waiter > left;
        match (is_short, need > 0 && has_priority) {
            (true, true) => left,
            (true, false) => 0,
            (false, _) if need == 0 => left / 2,
            (false, _) => need.max(left.div_ceil(2)).min(left),
        }
    }

    /// Whom to ask now, and for what; nothing while enough is left or every ask is still in flight.
    ///
    /// `batch` is how much an ask is for where no waiter needs more: an even part of the limit. `peers` are
    /// the live ones, with what each may have left by all that was heard of it.
    pub fn poll_asks(
        &mut self,
        now: Duration,
        left: u64,
        (low_water, batch): (u64, u64),
        peers: impl IntoIterator<Item = (P, u64)>,
    ) -> SmallVec<[(P, TokenRequest); REQUESTS_MAX]> {
        let need = self.largest_waiter.saturating_sub(left);
        if need == 0 && left >= low_water {
            return SmallVec::new();
        }
        let in_flight = self
            .requests
            .iter()
            .filter(|(_, state)| !state.is_empty && state.retry_at > Some(now))
            .count();
        let mut richest: SmallVec<[(u64, P); 16]> = peers
            .into_iter()
            .filter(|(peer, estimate)| (need > 0 || *estimate > 0) && self.may_request(*peer, now))
            .map(|(peer, estimate)| (estimate, peer))
            .collect();
        richest.sort_unstable_by(|a, b| b.cmp(a));
        richest.truncate(REQUESTS_MAX.saturating_sub(in_flight));
        richest
            .into_iter()
            .map(|(_, peer)| (peer, self.new_request(peer, now, need, batch)))
            .collect()
    }

    /// When the first of the asks that are in flight at `now` is due again, or a peer that was empty.
    #[must_use]
    pub fn poll_timeout(&self, now: Duration) -> Option<Duration> {
        let retries = self.requests.iter().filter_map(|(_, state)| state.retry_at);
        retries.filter(|at| *at > now).min()
    }

    /// Every live peer has answered that it has nothing, and nothing was heard since: what is lacking here
    /// is nowhere else, so who waits can be denied at once.
    pub fn is_exhausted(&self, live: impl IntoIterator<Item = P>) -> bool {
        let empty = |peer: P| {
            self.requests
                .iter()
                .any(|(other, state)| *other == peer && state.is_empty)
        };
        live.into_iter().all(empty)
    }

    fn may_request(&self, peer: P, now: Duration) -> bool {
        let state = self
            .requests
            .iter()
            .find(|(other, _)| *other == peer)
            .map(|(_, state)| state);
        state.is_none_or(|state| state.retry_at <= Some(now))
    }

    fn new_request(&mut self, peer: P, now: Duration, need: u64, batch: u64) -> TokenRequest {
        let state = entry_or_default(&mut self.requests, peer);
        // Of one that was empty no news is expected, and nobody waits for its answer.
        let timeout = if state.is_empty {
            EMPTY_RETRY
        } else {
            RETRY_MIN
                .saturating_mul(1 << state.attempts.min(4))
                .min(RETRY_MAX)
        };
        state.retry_at = Some(now.saturating_add(timeout));
        state.attempts = state.attempts.saturating_add(1);
        let held = *entry_or_default(&mut self.received, peer);
        TokenRequest {
            held,
            target: held.saturating_add(need.max(batch).max(1)),
            need,
        }
    }

    #[cfg(test)]
    pub(super) fn with_rules(mut self, rules: impl Into<ActiveRules>) -> Self {
        self.safety_rules = rules.into();
        self
    }
}

impl<P: Copy + Ord> Default for TokenExchange<P> {
    fn default() -> Self {
        Self::new()
    }
}

/// The value of `peer`, made if absent.
fn entry_or_default<const N: usize, P: Copy + PartialEq, V: Default>(
    map: &mut SmallVec<[(P, V); N]>,
    peer: P,
) -> &mut V {
    let index = map
        .iter()
        .position(|(other, _)| *other == peer)
        .unwrap_or_else(|| {
            map.push((peer, V::default()));
            map.len() - 1
        });
    &mut map[index].1
}

#[cfg(test)]
mod tests;
