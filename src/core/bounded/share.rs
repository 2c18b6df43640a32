//! The size of a member's share of a limit, and the table from which the limiter reads it.
//!
//! The n members of a window are ranked separately for each key. For a limit L, the member of rank r holds the tokens t < L
//! with t ≡ r (mod n): ⌊L/n⌋, plus one for the first L mod n ranks. Counting more members never increases a replica's share, so
//! shares from differing views still sum to at most L (`docs/internals/bounded.md`).

use std::cmp::Reverse;
use std::hash::Hasher as _;
use std::sync::Arc;

use arc_swap::ArcSwap;
use siphasher::sip128::{Hasher128 as _, SipHasher24};
use weir_rules::{KeyHash, UnixMillis, Window};

use super::share_source::Shares;
use crate::replica::ReplicaId;

/// One replica's immutable list of the members that divide a limit. The list applies to all windows with a given start time.
/// The replica that made the list is called the holder of the share.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Membership {
    window_start: UnixMillis,
    share_holder: usize,
    members: Arc<[Member]>,
    /// Whether the holder started as the only member while these windows were in progress. Earlier replicas may have spent
    /// tokens in them.
    joined_mid_window: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Member {
    id: ReplicaId,
    id_hash: u64,
}

impl Membership {
    /// Creates the membership for windows that start at `start`. `members` may be unordered and have duplicates. Returns `None`
    /// if `holder` is not among them.
    #[must_use]
    pub fn try_new(
        start: UnixMillis,
        holder: &ReplicaId,
        members: impl IntoIterator<Item = ReplicaId>,
    ) -> Option<Self> {
        let mut ids: Vec<ReplicaId> = members.into_iter().collect();
        ids.sort_unstable();
        ids.dedup();
        let holder = ids.binary_search(holder).ok()?;
        let hashed = |id: ReplicaId| Member {
            id_hash: replica_hash(&id),
            id,
        };
        let members = ids.into_iter().map(hashed).collect();
        Some(Self {
            window_start: start,
            share_holder: holder,
            members,
            joined_mid_window: false,
        })
    }

    /// Records that the holder started as the only member while these windows were in progress. Earlier replicas may have spent
    /// tokens in them, and that consumption must be deducted from the share.
    pub(super) fn into_joined_mid_window(self) -> Self {
        Self {
            joined_mid_window: true,
            ..self
        }
    }

    /// Returns the start time of the windows that this membership applies to.
    #[must_use]
    pub fn start(&self) -> UnixMillis {
        self.window_start
    }

    /// Returns the number of members that divide the limit.
    #[must_use]
    pub fn divisor(&self) -> usize {
        self.members.len()
    }

    /// Returns the members, sorted by ID.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &ReplicaId> {
        self.members.iter().map(|member| &member.id)
    }

    /// Returns the replica that holds the share.
    #[must_use]
    pub fn holder(&self) -> &ReplicaId {
        &self.members[self.share_holder].id
    }

    /// Returns the part of `limit`, in hits, that the holder may admit for `key` in `window`. Returns 0 if this membership is
    /// for a different window start.
    ///
    /// Does not allocate. Costs one division, plus a pass over the members if there is a remainder.
    #[must_use]
    pub fn share(&self, limit: u64, key: KeyHash, window: Window) -> u64 {
        self.share_of_index(self.share_holder, limit, key, window)
    }

    /// Returns the [`Membership::share`] of `member` according to this view, or 0 if it is not a member. This is only an
    /// estimate, and grants no tokens.
    #[must_use]
    pub fn estimate(&self, member: &ReplicaId, limit: u64, key: KeyHash, window: Window) -> u64 {
        let index = self.members.binary_search_by(|other| other.id.cmp(member));
        index.map_or(0, |index| self.share_of_index(index, limit, key, window))
    }

    fn share_of_index(&self, index: usize, limit: u64, key: KeyHash, window: Window) -> u64 {
        if window.start != self.window_start {
            return 0;
        }
        let divisor = self.members.len() as u64;
        let remainder = limit % divisor;
        let extra = remainder != 0 && (self.member_rank(index, row_salt(key, window)) as u64) < remainder;
        limit / divisor + u64::from(extra)
    }

    /// Returns the number of members that rank before the one at `index`. Hash ties are broken by ID, so that all views order
    /// any two members alike.
    fn member_rank(&self, index: usize, salt: u64) -> usize {
        let mine = fmix64(self.members[index].id_hash ^ salt);
        let before =
            |(other, member): (usize, &Member)| (fmix64(member.id_hash ^ salt), other) < (mine, index);
        let indexed = self.members.iter().enumerate();
        indexed.filter(|entry| before(*entry)).count()
    }
}

/// Returns the priority of `replica` when two replicas compete for the tokens of a key; the lower one yields. All nodes compute
/// the same value.
#[must_use]
pub fn token_contention_priority(replica: &ReplicaId, key: KeyHash, window: Window) -> u64 {
    fmix64(replica_hash(replica) ^ row_salt(key, window))
}

/// The table of one replica's own and inherited shares, stored as memberships by window start. It is read without a lock
/// whenever a row is created. An update replaces the whole table.
#[derive(Debug)]
pub struct ShareTable {
    owner: ReplicaId,
    memberships: ArcSwap<Vec<Arc<Membership>>>,
}

impl ShareTable {
    /// Creates an empty table for `owner`.
    #[must_use]
    pub fn new(owner: ReplicaId) -> Self {
        Self {
            owner,
            memberships: ArcSwap::default(),
        }
    }

    /// Replaces all memberships. The shares of memberships with the same start add up.
    pub fn replace(&self, memberships: impl IntoIterator<Item = Arc<Membership>>) {
        let mut memberships: Vec<_> = memberships.into_iter().collect();
        // Sort the newest start first, because most new rows belong to windows that have just begun.
        memberships.sort_by_key(|membership| Reverse(membership.window_start));
        self.memberships.store(Arc::new(memberships));
    }

    /// Returns the sum of the shares of `limit` whose holders satisfy `is_included`. Before spending inherited shares, the
    /// caller must deduct the consumption of their original holders.
    #[must_use]
    pub fn share_of(
        &self,
        is_included: impl Fn(&ReplicaId) -> bool,
        limit: u64,
        key: KeyHash,
        window: Window,
    ) -> u64 {
        let memberships = self.memberships.load();
        memberships_starting_at(&memberships, window.start)
            .filter(|membership| is_included(membership.holder()))
            .fold(0, |sum, membership| {
                sum.saturating_add(membership.share(limit, key, window))
            })
    }

    /// Returns whether the table has a share that `holder` took.
    #[must_use]
    pub fn holds(&self, holder: &ReplicaId) -> bool {
        let memberships = self.memberships.load();
        memberships.iter().any(|membership| membership.holder() == holder)
    }

    /// Returns whether the table's owner started as the only member while the windows that begin at `start` were in progress.
    /// Earlier replicas may have spent tokens in those windows.
    #[must_use]
    pub fn resumes(&self, start: UnixMillis) -> bool {
        let memberships = self.memberships.load();
        memberships_starting_at(&memberships, start)
            .any(|membership| membership.joined_mid_window && *membership.holder() == self.owner)
    }

    /// Estimates the initial share of `member` for `key` in `window`. Returns `None` while the table has no membership for that
    /// window start.
    #[must_use]
    pub fn estimate(&self, member: &ReplicaId, limit: u64, key: KeyHash, window: Window) -> Option<u64> {
        let memberships = self.memberships.load();
        let membership = memberships_starting_at(&memberships, window.start).next()?;
        Some(membership.estimate(member, limit, key, window))
    }
}

fn memberships_starting_at(
    memberships: &[Arc<Membership>],
    start: UnixMillis,
) -> impl Iterator<Item = &Arc<Membership>> {
    let first = memberships.partition_point(|membership| membership.window_start > start);
    let rest = memberships.get(first..).unwrap_or_default();
    rest.iter()
        .take_while(move |membership| membership.window_start == start)
}

/// Provides only this replica's own share to a new row. An inherited share must be reduced by the consumption of its original
/// holder, and the thread that creates a row does not know that amount. Replication therefore adds inherited shares later, row
/// by row.
impl Shares for ShareTable {
    fn share(&self, limit: u64, key: KeyHash, window: Window) -> u64 {
        self.share_of(|holder| *holder == self.owner, limit, key, window)
    }

    fn is_decided(&self, start: UnixMillis) -> bool {
        memberships_starting_at(&self.memberships.load(), start)
            .next()
            .is_some()
    }
}

/// Returns the rendezvous hash of `candidate` as the successor of `leaver`. All nodes compute the same value.
pub(super) fn rendezvous_hash(leaver: &ReplicaId, candidate: &ReplicaId) -> u64 {
    fmix64(replica_hash(leaver) ^ fmix64(replica_hash(candidate)))
}

/// Returns the hash that ranks replicas and identifies the recipient of a grant. It is not secret. It must be the same in every
/// version, because all members rank each other by it.
#[must_use]
pub fn replica_hash(id: &ReplicaId) -> u64 {
    let mut hasher = SipHasher24::new_with_key(b"weir member rank");
    hasher.write(id.node.as_str().as_bytes());
    hasher.write(&[0xff]);
    hasher.write(&id.generation.0.to_le_bytes());
    hasher.finish128().h1
}

fn row_salt(key: KeyHash, window: Window) -> u64 {
    let (low, high) = (key.0 as u64, (key.0 >> 64) as u64);
    fmix64(low ^ fmix64(high ^ fmix64(window.start.0 ^ fmix64(window.end.0))))
}

/// The finaliser of MurmurHash3 (fmix64): a bijection, so that distinct hashes never tie under a salt.
const fn fmix64(mut x: u64) -> u64 {
    x = (x ^ (x >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    x = (x ^ (x >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    x ^ (x >> 33)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::replica::Generation;

    const WINDOW: Window = Window {
        start: UnixMillis(60_000),
        end: UnixMillis(120_000),
    };

    fn replica(n: usize) -> ReplicaId {
        ReplicaId {
            node: format!("n{n}").parse().unwrap(),
            generation: Generation(n as u64),
        }
    }

    fn membership_of(holder: usize, members: &[usize]) -> Membership {
        Membership::try_new(
            WINDOW.start,
            &replica(holder),
            members.iter().copied().map(replica),
        )
        .unwrap()
    }

    proptest! {
        /// While a limit change propagates, some members divide the old limit and some the new one. Their shares never sum to
        /// more than the higher limit.
        #[test]
        fn members_that_go_by_two_limits_never_sum_above_the_higher(
            limits in (0..2_000_u64, 0..2_000_u64),
            informed in proptest::collection::vec(any::<bool>(), 1..20),
            key: u128,
        ) {
            let members: Vec<usize> = (0..informed.len()).collect();
            let share = |member: usize| {
                let limit = if informed[member] { limits.1 } else { limits.0 };
                membership_of(member, &members).share(limit, KeyHash(key), WINDOW)
            };
            let sum: u64 = members.iter().copied().map(share).sum();
            prop_assert!(sum <= limits.0.max(limits.1), "{sum} > {limits:?}");
        }

        /// Tests the central property of the proof. If all share holders count each other as members, their shares sum to at
        /// most the limit, even if their views otherwise differ. If their views agree, the shares sum to exactly the limit.
        #[test]
        fn views_that_contain_all_takers_never_sum_above_the_limit(
            limit in 0..2_000_u64,
            key: u128,
            takers in 1..8_usize,
            extras in proptest::collection::vec(proptest::collection::vec(8..30_usize, 0..12), 8),
        ) {
            let sum: u64 = (0..takers)
                .map(|taker| {
                    let members: Vec<usize> = (0..takers).chain(extras[taker].iter().copied()).collect();
                    membership_of(taker, &members).share(limit, KeyHash(key), WINDOW)
                })
                .sum();
            prop_assert!(sum <= limit, "{sum} > {limit}");
            let all: Vec<usize> = (0..takers).collect();
            let agreed: u64 = (0..takers).map(|t| membership_of(t, &all).share(limit, KeyHash(key), WINDOW)).sum();
            prop_assert_eq!(agreed, limit);
        }
    }

    #[test]
    fn the_remainder_goes_to_other_members_for_other_keys() {
        let members: Vec<usize> = (0..5).collect();
        let first = membership_of(0, &members);
        let keys = 5_000;
        let lucky = (0..keys)
            .filter(|key| first.share(1, KeyHash(*key), WINDOW) == 1)
            .count();
        // Binomial with p = 1/5: five standard deviations are 141.
        assert!((859..1141).contains(&lucky), "{lucky} of {keys}");
        assert_eq!(first.estimate(&replica(9), 100, KeyHash(1), WINDOW), 0);
        let estimates: u64 = members
            .iter()
            .map(|m| first.estimate(&replica(*m), 7, KeyHash(1), WINDOW))
            .sum();
        assert_eq!(estimates, 7);
    }

    #[test]
    fn a_table_gives_new_rows_the_own_share_and_keeps_inherited_ones_apart() {
        let table = ShareTable::new(replica(0));
        let key = KeyHash(1);
        assert_eq!(table.share(12, key, WINDOW), 0);
        assert!(!table.is_decided(WINDOW.start));
        assert_eq!(table.estimate(&replica(1), 12, key, WINDOW), None);
        let later = Membership::try_new(UnixMillis(120_000), &replica(0), [replica(0)]).unwrap();
        table.replace([membership_of(0, &[0, 1, 2]), membership_of(1, &[0, 1, 2]), later].map(Arc::new));
        assert_eq!(table.share(12, key, WINDOW), 4);
        assert_eq!(table.share_of(|_| true, 12, key, WINDOW), 8);
        assert_eq!(table.share_of(|id| *id == replica(1), 12, key, WINDOW), 4);
        assert_eq!(table.estimate(&replica(2), 12, key, WINDOW), Some(4));
        let starts = [0, 60_000, 60_001, 120_000, 180_000].map(UnixMillis);
        assert_eq!(
            starts.map(|start| table.is_decided(start)),
            [false, true, false, true, false]
        );
        let hour = Window {
            start: UnixMillis(120_000),
            end: UnixMillis(3_720_000),
        };
        assert_eq!(table.share(12, key, hour), 12);
        let other = Window {
            start: UnixMillis(60_001),
            end: UnixMillis(120_000),
        };
        assert_eq!(table.share(12, key, other), 0);
        assert!(Membership::try_new(WINDOW.start, &replica(3), [replica(0)]).is_none());
    }

    #[test]
    fn ranks_are_the_same_in_every_build() {
        // These values must never change, or nodes of different versions would split the remainder differently.
        let memberships: Vec<u64> = (0..4)
            .map(|n| membership_of(n, &[0, 1, 2, 3]).share(6, KeyHash(7), WINDOW))
            .collect();
        assert_eq!(memberships, [2, 1, 2, 1]);
    }
}
