//! The replicas that rows come from, this node among them: which are alive, and which still have counts.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::net::SocketAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use siphasher::sip::SipHasher24;
use weir_rules::{Now, UnixMillis};

use super::row::{Merge, RowState};
use crate::bounded::replica_hash;
use crate::gossip::codec::Version;
use crate::gossip::config::ReplicationConfig;
use crate::gossip::log::version_log::OriginIndex;
use crate::replica::ReplicaId;

/// This node's own place among the origins.
pub(crate) const OWN: OriginIndex = OriginIndex(0);

/// Stands for the count that a row inherited after an eviction. No replica has this index.
pub(crate) const INHERITED: OriginIndex = OriginIndex(u16::MAX);

/// Most replicas known at once, including dead ones whose rows still count: 89 new pods a day under a yearly quota.
pub(crate) const ORIGINS_MAX: usize = 1 << 15;

/// So many of them are reserved for replicas that membership shows: twice the largest cluster.
const RESERVED_FOR_MEMBERS: usize = 2_048;

/// A dead replica is part of every round of repair for this long. Its log rarely changes afterwards.
const RECENTLY_ACTIVE: Duration = Duration::from_secs(60);

/// Most other dead replicas that one tick looks after.
const MAINTAINED_PER_TICK: usize = 128;

/// How long a dead replica without rows is remembered, so that a late frame finds it.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// A dead replica still counts as one that shares the limit for this long: it may only be slow.
const RECENTLY_LIVE: Duration = Duration::from_secs(10);

/// Two buckets of this length hold the clock offset samples.
const OFFSET_BUCKET: Duration = Duration::from_secs(10);

/// Digests to one peer leave at least this far apart, but for the next after a paused answer: two nodes
/// that lack something of each other must not answer digests with digests at the speed of the network.
const DIGEST_GAP: Duration = Duration::from_millis(10);

/// One replica.
#[derive(Debug)]
pub(crate) struct Origin {
    id: ReplicaId,
    /// What grants name it by.
    hash: u64,
    /// Where it is reached while it lives.
    address: Option<SocketAddr>,
    live_until: Option<Duration>,
    last_heard: Option<Duration>,
    clock_offset: ClockOffset,
    /// Rows that carry a count of it.
    rows: usize,
    /// Rows that it sent and that were refused.
    refused: u64,
    /// Up to where it holds our own log, by its last digest.
    acknowledged: Version,
    digest_sent: Option<Duration>,
    /// When its last digest came, if that was the same as this node's.
    agreed: Option<Duration>,
}

impl Origin {
    fn new(id: ReplicaId) -> Self {
        Self {
            hash: replica_hash(&id),
            id,
            address: None,
            live_until: None,
            last_heard: None,
            clock_offset: ClockOffset::default(),
            rows: 0,
            refused: 0,
            acknowledged: 0,
            digest_sent: None,
            agreed: None,
        }
    }

    pub(crate) fn id(&self) -> &ReplicaId {
        &self.id
    }

    /// What grants name it by.
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Where it is reached while it lives.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Membership says it is alive.
    pub(crate) fn is_live(&self) -> bool {
        self.address.is_some()
    }

    /// When the last frame came from it.
    pub(crate) fn last_heard(&self) -> Option<Duration> {
        self.last_heard
    }

    /// Milliseconds that its wall clock is ahead of ours.
    pub(crate) fn clock_offset_ms(&self) -> Option<i64> {
        self.clock_offset.millis()
    }

    /// Rows that carry a count of it.
    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// Rows that it sent and that were refused.
    pub(crate) fn refused(&self) -> u64 {
        self.refused
    }

    /// Up to where it holds our own log, by its last digest.
    pub(crate) fn acknowledged(&self) -> Version {
        self.acknowledged
    }

    /// Notes that it says that it holds our own log up to `version`.
    pub(crate) fn acknowledge(&mut self, version: Version) {
        self.acknowledged = self.acknowledged.max(version);
    }

    /// When it was last sent a digest.
    pub(crate) fn digest_sent(&self) -> Option<Duration> {
        self.digest_sent
    }

    /// When its last digest came, if that was the same as this node's.
    pub(crate) fn agreed(&self) -> Option<Duration> {
        self.agreed
    }

    pub(crate) fn set_agreed(&mut self, agreed: Option<Duration>) {
        self.agreed = agreed;
    }

    /// Notes that a row that it sent found no place here.
    pub(crate) fn note_refusal(&mut self) {
        self.refused += 1;
    }

    /// Notes that it is sent a digest.
    pub(crate) fn note_digest(&mut self, now: Duration) {
        self.digest_sent = Some(now);
    }

    /// Whether it was sent a digest so recently that another one would tell it nothing.
    pub(crate) fn has_fresh_digest(&self, now: Duration) -> bool {
        self.digest_sent.is_some_and(|at| at + DIGEST_GAP > now)
    }
}

/// Estimates how far a peer's wall clock is ahead of ours. A frame's delay only ever makes the difference
/// smaller, so the largest recent sample is the closest (the clock filter of NTP, RFC 5905 §10).
#[derive(Clone, Copy, Debug, Default)]
struct ClockOffset {
    bucket: u64,
    current: Option<i64>,
    former: Option<i64>,
}

impl ClockOffset {
    /// Takes in the time that a peer wrote into a frame.
    fn sample(&mut self, sent_at: UnixMillis, now: Now) {
        let bucket = now.monotonic.as_secs() / OFFSET_BUCKET.as_secs();
        if bucket != self.bucket {
            self.former = self.current.take().filter(|_| bucket == self.bucket + 1);
            self.bucket = bucket;
        }
        let ahead = i128::from(sent_at.0) - i128::from(now.wall.0);
        let ahead = i64::try_from(ahead).unwrap_or(if ahead > 0 { i64::MAX } else { i64::MIN });
        self.current = Some(self.current.map_or(ahead, |known| known.max(ahead)));
    }

    /// Milliseconds that the peer's clock is ahead.
    fn millis(self) -> Option<i64> {
        self.current.max(self.former)
    }
}

/// What a change of membership came to.
#[derive(Debug, Default)]
pub(crate) struct Turnover {
    /// They lived before.
    pub(crate) gone: Vec<OriginIndex>,
    /// They did not.
    pub(crate) fresh: Vec<OriginIndex>,
}

/// All replicas by a small index, this node at [`OWN`].
#[derive(Debug)]
pub(crate) struct Origins {
    slots: Vec<Option<Origin>>,
    by_id: BTreeMap<ReplicaId, OriginIndex>,
    vacant: Vec<OriginIndex>,
    /// This node, the live replicas and those that died within [`RECENTLY_ACTIVE`], in the order of IDs. The work of a
    /// tick is in proportion to these, however many replicas have died before.
    active: Vec<OriginIndex>,
    /// The slot at which [`Origins::next_maintained`] continues.
    maintenance_cursor: usize,
    /// How often a replica was ignored at the bound, since [`Origins::take_ignored`].
    ignored: u64,
    /// Live peers' addresses, and those of them that bulk goes to.
    everybody: Arc<[SocketAddr]>,
    nearest: Arc<[SocketAddr]>,
    push_fanout: usize,
    /// How many replicas share the limits, as of the last time they were counted.
    sharing: u32,
    min_replicas: u32,
}

impl Origins {
    /// This node alone.
    pub(crate) fn new(me: ReplicaId, config: &ReplicationConfig) -> Self {
        Self {
            by_id: BTreeMap::from([(me.clone(), OWN)]),
            slots: vec![Some(Origin::new(me))],
            vacant: Vec::new(),
            active: vec![OWN],
            maintenance_cursor: 0,
            ignored: 0,
            everybody: Arc::from([]),
            nearest: Arc::from([]),
            push_fanout: config.push_fanout,
            sharing: 1,
            min_replicas: config.min_replicas,
        }
    }

    /// Membership shows these replicas as alive, and no others.
    pub(crate) fn handle_membership(&mut self, live: &[(ReplicaId, SocketAddr)], now: Duration) -> Turnover {
        let living: BTreeMap<&ReplicaId, SocketAddr> = live.iter().map(|(id, at)| (id, *at)).collect();
        let mut turnover = Turnover::default();
        let mut active = std::mem::take(&mut self.active);
        for &index in &active {
            let Some(origin) = self.get_mut(index) else {
                continue;
            };
            if index != OWN && !living.contains_key(&origin.id) && origin.address.take().is_some() {
                origin.live_until = Some(now);
                turnover.gone.push(index);
            }
        }
        for (id, address) in living {
            let Some(index) = self
                .index_or_insert(id, ORIGINS_MAX)
                .filter(|index| *index != OWN)
            else {
                continue;
            };
            let Some(origin) = self.get_mut(index) else {
                continue;
            };
            if origin.address.replace(address).is_none() {
                turnover.fresh.push(index);
            }
        }
        active.extend(&turnover.fresh);
        active.sort_unstable_by_key(|index| self.get(*index).map(Origin::id));
        active.dedup();
        self.active = active;
        self.everybody = self.live().filter_map(|(_, origin)| origin.address).collect();
        self.nearest = self.nearest_peers();
        turnover
    }

    /// The live peers that rank first for this node by rendezvous hash (Thaler and Ravishankar
    /// 1998). The same ones as long as they live, so that they hold our log without gaps; each node ranks
    /// the others differently, so that the pushes of all form a random graph.
    fn nearest_peers(&self) -> Arc<[SocketAddr]> {
        let me = &self.me().node;
        let mut ranked: Vec<_> = self
            .live()
            .filter_map(|(_, origin)| {
                let mut hasher = SipHasher24::new();
                (me.as_str(), origin.id.node.as_str()).hash(&mut hasher);
                Some((hasher.finish(), origin.address?))
            })
            .collect();
        ranked.sort_unstable();
        let nearest = ranked.into_iter().take(self.push_fanout);
        nearest.map(|(_, address)| address).collect()
    }

    /// Where every live peer is reached.
    pub(crate) fn everybody(&self) -> &Arc<[SocketAddr]> {
        &self.everybody
    }

    /// Where those are reached that bulk is pushed to.
    pub(crate) fn nearest(&self) -> &Arc<[SocketAddr]> {
        &self.nearest
    }

    /// Whether anybody else lives.
    pub(crate) fn has_peers(&self) -> bool {
        !self.everybody.is_empty()
    }

    /// How many times more live peers there are than bulk is pushed to.
    pub(crate) fn crowd(&self) -> u32 {
        u32::try_from(self.everybody.len() / self.push_fanout.max(1)).unwrap_or(u32::MAX)
    }

    /// Whether every peer is pushed everything.
    pub(crate) fn are_few(&self) -> bool {
        self.everybody.len() <= self.push_fanout
    }

    /// Counts anew how many replicas share the limits: this one, the live and the recently live.
    pub(crate) fn count_sharing(&mut self, now: Duration) {
        let lived_within =
            |origin: &Origin, time| origin.is_live() || origin.live_until.is_some_and(|at| at + time > now);
        let mut active = std::mem::take(&mut self.active);
        active.retain(|index| {
            *index == OWN
                || self
                    .get(*index)
                    .is_some_and(|origin| lived_within(origin, RECENTLY_ACTIVE))
        });
        self.active = active;
        let others = self
            .active()
            .filter(|(_, origin)| lived_within(origin, RECENTLY_LIVE));
        self.sharing = u32::try_from(1 + others.count()).unwrap_or(u32::MAX);
    }

    /// How many replicas share the limits, as far as counted, and at least the configured minimum.
    pub(crate) fn replicas(&self) -> u32 {
        self.sharing.max(self.min_replicas)
    }

    pub(crate) fn index_of(&self, id: &ReplicaId) -> Option<OriginIndex> {
        self.by_id.get(id).copied()
    }

    /// A frame came from `id`, which wrote it at `sent_at` by its own clock, if that is a usable sample.
    pub(crate) fn hear_from(
        &mut self,
        id: &ReplicaId,
        sent_at: Option<UnixMillis>,
        now: Now,
    ) -> Option<OriginIndex> {
        let sender = self.index_of(id)?;
        if let Some(origin) = self.get_mut(sender) {
            origin.last_heard = Some(now.monotonic);
            if let Some(sent_at) = sent_at {
                origin.clock_offset.sample(sent_at, now);
            }
        }
        Some(sender)
    }

    /// The index of a replica that a frame names, made if need be; `None` at the bound.
    pub(crate) fn hear_of(&mut self, id: &ReplicaId) -> Option<OriginIndex> {
        self.index_or_insert(id, ORIGINS_MAX - RESERVED_FOR_MEMBERS)
    }

    fn index_or_insert(&mut self, id: &ReplicaId, most: usize) -> Option<OriginIndex> {
        if let Some(index) = self.index_of(id) {
            return Some(index);
        }
        if self.by_id.len() >= most {
            self.ignored += 1;
            return None;
        }
        let index = match self.vacant.pop() {
            Some(index) => index,
            None => OriginIndex(u16::try_from(self.slots.len()).ok()?),
        };
        let origin = Some(Origin::new(id.clone()));
        match self.slots.get_mut(usize::from(index.0)) {
            Some(slot) => *slot = origin,
            None => self.slots.push(origin),
        }
        self.by_id.insert(id.clone(), index);
        Some(index)
    }

    /// Returns how often a replica was ignored at the bound since the last call.
    pub(crate) fn take_ignored(&mut self) -> u64 {
        std::mem::take(&mut self.ignored)
    }

    pub(crate) fn get(&self, index: OriginIndex) -> Option<&Origin> {
        self.slots.get(usize::from(index.0))?.as_ref()
    }

    pub(crate) fn get_mut(&mut self, index: OriginIndex) -> Option<&mut Origin> {
        self.slots.get_mut(usize::from(index.0))?.as_mut()
    }

    /// This node.
    pub(crate) fn own(&self) -> &Origin {
        self.get(OWN)
            .expect("our own origin is made first and never dropped")
    }

    /// This replica.
    pub(crate) fn me(&self) -> &ReplicaId {
        &self.own().id
    }

    /// This node, the live replicas and the recently dead, in the order of IDs.
    pub(crate) fn active(&self) -> impl Iterator<Item = (OriginIndex, &Origin)> {
        self.active
            .iter()
            .filter_map(|index| Some((*index, self.get(*index)?)))
    }

    /// Returns the number of replicas that are known but not [`Origins::active`].
    pub(crate) fn inactive(&self) -> usize {
        self.by_id.len() - self.active.len()
    }

    /// Returns the replicas that this tick looks after: the active ones, and some of the others in turn.
    pub(crate) fn next_maintained(&mut self) -> Vec<OriginIndex> {
        let from = self.maintenance_cursor;
        let to = self.slots.len().min(from + MAINTAINED_PER_TICK);
        self.maintenance_cursor = to % self.slots.len();
        let in_turn = (from..to)
            .filter_map(|at| u16::try_from(at).ok())
            .map(OriginIndex);
        let mut maintained: Vec<_> = in_turn.filter(|index| self.get(*index).is_some()).collect();
        maintained.extend(&self.active);
        maintained.sort_unstable();
        maintained.dedup();
        maintained
    }

    /// Returns the known replica that precedes `id`.
    pub(crate) fn before(&self, id: &ReplicaId) -> Option<&ReplicaId> {
        self.by_id.range(..id).next_back().map(|(id, _)| id)
    }

    /// Every replica in the order of ids.
    pub(crate) fn sorted(&self) -> impl Iterator<Item = (OriginIndex, &Origin)> {
        self.by_id
            .values()
            .filter_map(|index| Some((*index, self.get(*index)?)))
    }

    /// Every replica above `id` in the order of ids; all of them for `None`.
    pub(crate) fn above(&self, id: Option<&ReplicaId>) -> impl Iterator<Item = (OriginIndex, &Origin)> {
        let from = id.map_or(Bound::Unbounded, Bound::Excluded);
        self.by_id
            .range((from, Bound::Unbounded))
            .filter_map(|(_, index)| Some((*index, self.get(*index)?)))
    }

    /// The others that are alive.
    pub(crate) fn live(&self) -> impl Iterator<Item = (OriginIndex, &Origin)> {
        self.active().filter(|(_, origin)| origin.is_live())
    }

    /// A row carries a count of `subject`, by what became of it in a merge.
    pub(crate) fn note_merge(&mut self, subject: OriginIndex, merge: Merge) {
        if matches!(merge, Merge::New(_))
            && let Some(origin) = self.get_mut(subject)
        {
            origin.rows += 1;
        }
    }

    /// A row is gone, and with it the counts that it carried.
    pub(crate) fn note_removal(&mut self, former: &RowState) {
        for peer in former.peers() {
            if let Some(origin) = self.get_mut(peer.origin()) {
                origin.rows = origin.rows.saturating_sub(1);
            }
        }
    }

    /// Drops the dead `among` these replicas that nothing is left of, and returns the indices that are free now. `told_at` says when something
    /// of a replica's log last came; `None` as long as rows stand in it.
    pub(crate) fn take_forgotten(
        &mut self,
        among: &[OriginIndex],
        now: Duration,
        told_at: impl Fn(OriginIndex) -> Option<Duration>,
    ) -> Vec<OriginIndex> {
        let is_forgotten = |index, origin: &Origin| {
            let heard = origin.live_until.max(origin.last_heard).unwrap_or_default();
            let is_over = |told: Duration| told.max(heard) + FORGET_AFTER < now;
            !origin.is_live() && origin.rows == 0 && told_at(index).is_some_and(is_over)
        };
        let mut forgotten = Vec::new();
        for &index in among.iter().filter(|index| **index != OWN) {
            let slot = self.slots.get_mut(usize::from(index.0));
            if let Some(origin) = slot.and_then(|slot| slot.take_if(|origin| is_forgotten(index, origin))) {
                self.by_id.remove(&origin.id);
                forgotten.push(index);
            }
        }
        self.active.retain(|index| !forgotten.contains(index));
        self.vacant.extend(&forgotten);
        forgotten
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::Generation;

    fn replica(generation: u64) -> ReplicaId {
        ReplicaId {
            node: "n0".parse().expect("a valid id"),
            generation: Generation(generation),
        }
    }

    #[test]
    fn former_replicas_leave_room_for_members_and_each_bound_is_counted() {
        let mut origins = Origins::new(replica(0), &ReplicationConfig::default());
        let former = (ORIGINS_MAX - RESERVED_FOR_MEMBERS) as u64;
        assert!((1..former).all(|generation| origins.hear_of(&replica(generation)).is_some()));
        assert_eq!(origins.take_ignored(), 0);
        assert_eq!(origins.hear_of(&replica(former)), None);
        assert_eq!(origins.take_ignored(), 1);

        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let members: Vec<_> = (former..=ORIGINS_MAX as u64)
            .map(|at| (replica(at), address))
            .collect();
        let fresh = origins.handle_membership(&members, Duration::ZERO).fresh;
        assert_eq!((fresh.len(), origins.take_ignored()), (RESERVED_FOR_MEMBERS, 1));
    }

    #[test]
    fn dead_replicas_are_maintained_in_turn_and_their_places_serve_again() {
        let mut origins = Origins::new(replica(0), &ReplicationConfig::default());
        (1..1_000).for_each(|generation| _ = origins.hear_of(&replica(generation)));
        for _ in 0..1_000_usize.div_ceil(MAINTAINED_PER_TICK) {
            let maintained = origins.next_maintained();
            assert!(maintained.len() <= MAINTAINED_PER_TICK + 1);
            origins.take_forgotten(&maintained, 2 * FORGET_AFTER, |_| Some(Duration::ZERO));
        }
        assert_eq!(origins.inactive(), 0);
        assert!(origins.hear_of(&replica(1_000)).unwrap().0 < 1_000);
    }
}
