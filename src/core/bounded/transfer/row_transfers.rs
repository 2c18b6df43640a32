//! The transfer state of one row.

use std::time::Duration;

use smallvec::SmallVec;

use crate::bounded::tokens::{TokenAccount, TokenReply, TokenRequest, TokenExchange};
use crate::gossip::codec::{GRANTS_MAX, Grant};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::LOCAL;

/// What is left of a row here, and what is looked for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenDemand {
    /// Rights left.
    pub(super) remaining: u64,
    /// Hits of the largest request that rights are looked for.
    pub(super) largest_cost: u64,
    /// Hits of the largest request that waits.
    pub(super) largest_waiter: u64,
    /// Below so many rights left peers are asked, even if nobody needs more.
    pub(super) low_water: u64,
    /// How much an ask is for where nobody needs more.
    pub(super) batch_size: u64,
}

/// The transfers of one row: this replica's, and what the rows of others say of theirs. Replicas are named by
/// their hash, which is theirs for good, where an index is another's after its owner was forgotten.
#[derive(Debug, Default)]
pub(super) struct RowTransfers {
    /// What this replica asked, received and granted.
    exchange: TokenExchange<u64>,
    /// Every live peer has said that it is empty, and nothing was heard since.
    is_exhausted: bool,
    /// Since when every live peer is known to be empty.
    empty_since: Option<Duration>,
    /// When the row looks again for rights that somebody waits for.
    retry_at: Option<Duration>,
    /// Hits of the largest request that was denied for want of rights.
    demand: u64,
    /// Until when that is believed to be of use: its client waits no longer, or comes again.
    demand_until: Duration,
    /// Hits admitted here when rights were last looked for ahead of need.
    admitted_at_prefetch: u64,
    /// Who asked this replica and was told that it is empty.
    replied_empty_to: SmallVec<[u64; 2]>,
    /// What the rows of peers say that they granted. Each peer has a count in the row, so its index is its own.
    peer_grants: SmallVec<[(OriginIndex, Grant); 2]>,
}

impl RowTransfers {
    /// Takes in what the row of `giver` says. True when it is news.
    pub(super) fn merge_grant(&mut self, grantor: OriginIndex, grant: Grant) -> bool {
        let of_giver =
            |(other, known): &&mut (OriginIndex, Grant)| *other == grantor && known.taker == grant.taker;
        if let Some((_, known)) = self.peer_grants.iter_mut().find(of_giver) {
            let rises = known.hits < grant.hits;
            known.hits = known.hits.max(grant.hits);
            return rises;
        }
        // No giver has more takers; one that says so is not believed.
        let recipients = self.peer_grants.iter().filter(|(other, _)| *other == grantor).count();
        let has_room = recipients < GRANTS_MAX;
        if has_room {
            self.peer_grants.push((grantor, grant));
        }
        has_room
    }

    /// A row of `giver` says that it granted `hits` in all to this replica. Returns what that gained.
    pub(super) fn receive_grant(&mut self, grantor: u64, hits: u64) -> u64 {
        self.exchange.handle_grant(grantor, hits)
    }

    /// `giver` answered. Returns the hits gained.
    pub(super) fn handle_reply(&mut self, grantor: u64, reply: TokenReply, now: Duration) -> u64 {
        self.exchange.handle_answer(grantor, reply, now)
    }

    /// `peer` may have gained rights: that it was empty proves nothing any more.
    pub(super) fn record_gain(&mut self, peer: u64) {
        self.exchange.handle_gain_of(peer);
    }

    /// All that was granted to this replica.
    pub(super) fn received(&self) -> u64 {
        self.exchange.allowance(0)
    }

    /// Whom to ask for what.
    pub(super) fn poll_requests(
        &mut self,
        demand: &TokenDemand,
        peers: impl Iterator<Item = (u64, u64)>,
        now: Duration,
    ) -> SmallVec<[(u64, TokenRequest); 3]> {
        self.exchange.set_largest_waiter(demand.largest_cost);
        let bounds = (demand.low_water, demand.batch_size);
        let requests = self.exchange.poll_asks(now, demand.remaining, bounds, peers);
        self.exchange.set_largest_waiter(demand.largest_waiter);
        requests
    }

    /// When whoever was asked is to be asked again.
    pub(super) fn next_request_at(&self, now: Duration) -> Option<Duration> {
        self.exchange.poll_timeout(now)
    }

    /// Whether all of `peers` have said that they are empty, and nothing was heard since.
    pub(super) fn are_peers_empty(&self, peers: impl Iterator<Item = u64>) -> bool {
        self.exchange.is_exhausted(peers)
    }

    /// Answers `asker` out of `account`, while the largest request that waits here is for `largest_waiter` hits.
    pub(super) fn handle_request(
        &mut self,
        (requester, request): (u64, TokenRequest),
        has_priority: bool,
        waiting: u64,
        account: &mut impl TokenAccount,
    ) -> TokenReply {
        self.exchange.set_largest_waiter(waiting);
        self.exchange.handle_ask(requester, request, has_priority, account)
    }

    /// Whether this replica has granted something.
    pub(super) fn has_granted(&self) -> bool {
        self.exchange.granted().next().is_some()
    }

    /// What this replica itself has granted to `taker`.
    pub(super) fn granted_locally_to(&self, recipient: u64) -> u64 {
        self.exchange.granted_to(recipient)
    }

    /// What `subject` granted of the row, sorted by taker.
    pub(super) fn grants_of(&self, subject: OriginIndex) -> Vec<Grant> {
        let mut grants: Vec<Grant> = if subject == LOCAL {
            let granted = self.exchange.granted();
            granted.map(|(recipient, hits)| Grant { taker: recipient, hits }).collect()
        } else {
            let of_subject = self.peer_grants.iter().filter(|(grantor, _)| *grantor == subject);
            of_subject.map(|(_, grant)| *grant).collect()
        };
        grants.sort_unstable();
        grants
    }

    /// Notes what `asker` was told.
    pub(super) fn record_reply(&mut self, requester: u64, empty: bool) {
        self.replied_empty_to.retain(|peer| *peer != requester);
        if empty {
            self.replied_empty_to.push(requester);
        }
    }

    /// Those who believe that this replica is empty and can be told otherwise now.
    pub(super) fn take_peers_to_notify(&mut self, is_live: impl Fn(u64) -> bool) -> SmallVec<[u64; 2]> {
        let (live, others) = self.replied_empty_to.drain(..).partition(|requester| is_live(*requester));
        self.replied_empty_to = others;
        live
    }

    /// Whether this replica may grant to `taker`: a row names so many takers and no more.
    pub(super) fn may_grant_to(&self, recipient: u64) -> bool {
        let others = self.exchange.granted().filter(|(other, _)| *other != recipient);
        others.count() < GRANTS_MAX
    }

    /// All that anybody, this replica included, is known to have granted to `taker`.
    pub(super) fn granted_to(&self, recipient: u64) -> u64 {
        let reported = self.peer_grants.iter().filter(|(_, grant)| grant.taker == recipient);
        reported
            .map(|(_, grant)| grant.hits)
            .fold(self.exchange.granted_to(recipient), u64::saturating_add)
    }

    /// `taker` is gone, and consumed so much before this replica had the rights to it: grants it in arrears what no
    /// grant covers, and returns that. Nothing where the row names as many takers as it can.
    pub(super) fn grant_retroactively(&mut self, recipient: u64, consumed: u64) -> u64 {
        let uncovered = consumed.saturating_sub(self.granted_to(recipient));
        if uncovered == 0 || !self.may_grant_to(recipient) {
            return 0;
        }
        self.exchange.grant_in_arrears(recipient, uncovered);
        uncovered
    }

    /// All grants known, this replica's included.
    pub(super) fn total_granted(&self) -> u64 {
        let own = self.exchange.granted().map(|(_, hits)| hits);
        let reported = self.peer_grants.iter().map(|(_, grant)| grant.hits);
        own.chain(reported).fold(0, u64::saturating_add)
    }

    /// A request of `hits` was denied for want of rights.
    pub(super) fn record_demand(&mut self, hits: u64, until: Duration) {
        self.demand = self.demand.max(hits);
        self.demand_until = until;
    }

    /// Every live peer `is_empty`, or not, at `now`: from when on that will have stood for `patience`.
    pub(super) fn empty_settles_at(
        &mut self,
        is_empty: bool,
        now: Duration,
        settle_time: Duration,
    ) -> Option<Duration> {
        self.empty_since = is_empty.then(|| self.empty_since.unwrap_or(now));
        self.empty_since.map(|since| since + settle_time)
    }

    /// Somebody gained rights: what is lacking may be found again. True if that was held to be certain not to be.
    pub(super) fn clear_exhausted(&mut self) -> bool {
        self.empty_since = None;
        std::mem::take(&mut self.is_exhausted)
    }

    /// It is certain that nobody has anything left. True if that is news.
    pub(super) fn mark_exhausted(&mut self) -> bool {
        !std::mem::replace(&mut self.is_exhausted, true)
    }

    /// Whether it is certain that nobody has anything left.
    pub(super) fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// Has the row look for rights again at `at`, and returns when it would have.
    pub(super) fn set_retry(&mut self, at: Option<Duration>) -> Option<Duration> {
        std::mem::replace(&mut self.retry_at, at)
    }

    /// When the row looks for rights again.
    pub(super) fn retry_at(&self) -> Option<Duration> {
        self.retry_at
    }

    /// The hits that rights are looked for, where `largest_waiter` is the largest request that waits.
    pub(super) fn current_demand(&mut self, waiting: u64, left: u64, now: Duration) -> u64 {
        if self.demand <= left || self.demand_until <= now {
            self.demand = 0;
        }
        self.demand.max(waiting)
    }

    /// Whether more was admitted here since rights were last looked for ahead of need. Each admission looks once,
    /// and a grant to a peer does not: or two that run low would pass the last rights to and fro.
    pub(super) fn has_new_admissions(&mut self, own: u64) -> bool {
        let admitted = self.exchange.admitted(own);
        let rose = admitted > self.admitted_at_prefetch;
        self.admitted_at_prefetch = self.admitted_at_prefetch.max(admitted);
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
        let grant = |recipient, hits| Grant { taker: recipient, hits };
        let reported = [(7, 5), (7, 3), (7, 5), (2, 4), (7, 6)].map(|(t, h)| transfers.merge_grant(grantor, grant(t, h)));
        assert_eq!(reported, [true, false, false, true, true]);
        assert_eq!(transfers.grants_of(grantor), [grant(2, 4), grant(7, 6)]);
        assert_eq!((transfers.granted_to(7), transfers.total_granted()), (6, 10));
        let taken = (100..).take_while(|recipient| transfers.merge_grant(grantor, grant(*recipient, 1)));
        assert_eq!(taken.count(), GRANTS_MAX - 2);
        assert!(transfers.merge_grant(OriginIndex(4), grant(100, 1)));
        assert!(transfers.grants_of(LOCAL).is_empty());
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
}
