//! The replicas that rows come from, this node among them: who lives, and on whose account rows are here.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::net::SocketAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use siphasher::sip::SipHasher24;

use crate::bounded::replica_hash;
use crate::limit::{Now, UnixMillis};
use crate::replica::ReplicaId;

use super::codec::Version;
use super::config::ReplicationConfig;
use super::log::OriginIndex;
use super::row::{Merge, RowState};

/// This node's own place among the origins.
pub(super) const OWN: OriginIndex = OriginIndex(0);

/// Most replicas known at once, dead ones whose rows still count included.
pub(super) const ORIGINS_MAX: usize = 4096;

/// Most of them that membership never showed here: replicas that died before this node came, or that a
/// broken peer made up.
const STRANGERS_MAX: usize = 1024;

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
pub(super) struct Origin {
    id: ReplicaId,
    /// What grants name it by.
    hash: u64,
    /// Membership has shown it.
    met: bool,
    /// Where it is reached while it lives.
    address: Option<SocketAddr>,
    live_until: Option<Duration>,
    last_heard: Option<Duration>,
    clock_offset: ClockOffset,
    /// Rows that carry a count of it.
    rows: usize,
    /// Rows that exist here only because of a count of it.
    created: usize,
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
            met: false,
            address: None,
            live_until: None,
            last_heard: None,
            clock_offset: ClockOffset::default(),
            rows: 0,
            created: 0,
            refused: 0,
            acknowledged: 0,
            digest_sent: None,
            agreed: None,
        }
    }

    pub(super) fn id(&self) -> &ReplicaId {
        &self.id
    }

    /// What grants name it by.
    pub(super) fn hash(&self) -> u64 {
        self.hash
    }

    /// Where it is reached while it lives.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Membership says it is alive.
    pub(super) fn is_live(&self) -> bool {
        self.address.is_some()
    }

    /// When the last frame came from it.
    pub(super) fn last_heard(&self) -> Option<Duration> {
        self.last_heard
    }

    /// Milliseconds that its wall clock is ahead of ours.
    pub(super) fn clock_offset_ms(&self) -> Option<i64> {
        self.clock_offset.millis()
    }

    /// Rows that carry a count of it.
    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    /// Rows that it sent and that were refused.
    pub(super) fn refused(&self) -> u64 {
        self.refused
    }

    /// Up to where it holds our own log, by its last digest.
    pub(super) fn acknowledged(&self) -> Version {
        self.acknowledged
    }

    /// Notes that it says that it holds our own log up to `version`.
    pub(super) fn acknowledge(&mut self, version: Version) {
        self.acknowledged = self.acknowledged.max(version);
    }

    /// When it was last sent a digest.
    pub(super) fn digest_sent(&self) -> Option<Duration> {
        self.digest_sent
    }

    /// When its last digest came, if that was the same as this node's.
    pub(super) fn agreed(&self) -> Option<Duration> {
        self.agreed
    }

    pub(super) fn set_agreed(&mut self, agreed: Option<Duration>) {
        self.agreed = agreed;
    }

    /// Notes that a row that it sent found no place here.
    pub(super) fn note_refusal(&mut self) {
        self.refused += 1;
    }

    /// Notes that it is sent a digest.
    pub(super) fn note_digest(&mut self, now: Duration) {
        self.digest_sent = Some(now);
    }

    /// Whether it was sent a digest so recently that another one would tell it nothing.
    pub(super) fn has_fresh_digest(&self, now: Duration) -> bool {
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
pub(super) struct Turnover {
    /// They lived before.
    pub(super) gone: Vec<OriginIndex>,
    /// They did not.
    pub(super) fresh: Vec<OriginIndex>,
}

/// All replicas by a small index, this node at [`OWN`].
#[derive(Debug)]
pub(super) struct Origins {
    slots: Vec<Option<Origin>>,
    by_id: BTreeMap<ReplicaId, OriginIndex>,
    /// Replicas that membership never showed.
    strangers: usize,
    /// Rows that exist here only because of a count of one of them.
    created_by_strangers: usize,
    /// Most rows that may be here on the account of one replica.
    share: usize,
    /// Live peers' addresses, and those of them that bulk goes to.
    everybody: Arc<[SocketAddr]>,
    nearest: Arc<[SocketAddr]>,
    push_fanout: usize,
    /// How many replicas share the limits, as of the last time they were counted.
    sharing: u32,
    min_replicas: u32,
}

impl Origins {
    /// This node alone, with a table of `capacity` rows. Half of the table is one replica's share, so that one broken
    /// peer cannot crowd out everybody else.
    pub(super) fn new(me: ReplicaId, config: &ReplicationConfig, capacity: usize) -> Self {
        Self {
            by_id: BTreeMap::from([(me.clone(), OWN)]),
            slots: vec![Some(Origin::new(me))],
            strangers: 0,
            created_by_strangers: 0,
            share: capacity / 2,
            everybody: Arc::from([]),
            nearest: Arc::from([]),
            push_fanout: config.push_fanout,
            sharing: 1,
            min_replicas: config.min_replicas,
        }
    }

    /// Membership shows these replicas as alive, and no others.
    pub(super) fn handle_membership(&mut self, live: &[(ReplicaId, SocketAddr)], now: Duration) -> Turnover {
        let living: BTreeMap<&ReplicaId, SocketAddr> = live.iter().map(|(id, at)| (id, *at)).collect();
        let mut turnover = Turnover::default();
        for index in self.indices() {
            let Some(origin) = self.get_mut(index) else {
                continue;
            };
            if index != OWN && !living.contains_key(&origin.id) && origin.address.take().is_some() {
                origin.live_until = Some(now);
                turnover.gone.push(index);
            }
        }
        for (id, address) in living {
            let Some(index) = self.meet(id).filter(|index| *index != OWN) else {
                continue;
            };
            let Some(origin) = self.get_mut(index) else {
                continue;
            };
            if origin.address.replace(address).is_none() {
                turnover.fresh.push(index);
            }
        }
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
    pub(super) fn everybody(&self) -> &Arc<[SocketAddr]> {
        &self.everybody
    }

    /// Where those are reached that bulk is pushed to.
    pub(super) fn nearest(&self) -> &Arc<[SocketAddr]> {
        &self.nearest
    }

    /// Whether anybody else lives.
    pub(super) fn has_peers(&self) -> bool {
        !self.everybody.is_empty()
    }

    /// How many times more live peers there are than bulk is pushed to.
    pub(super) fn crowd(&self) -> u32 {
        u32::try_from(self.everybody.len() / self.push_fanout.max(1)).unwrap_or(u32::MAX)
    }

    /// Whether every peer is pushed everything.
    pub(super) fn are_few(&self) -> bool {
        self.everybody.len() <= self.push_fanout
    }

    /// Counts anew how many replicas share the limits: this one, the live and the recently live.
    pub(super) fn count_sharing(&mut self, now: Duration) {
        let recently = |origin: &Origin| origin.live_until.is_some_and(|at| at + RECENTLY_LIVE > now);
        let others = self
            .sorted()
            .filter(|(index, o)| *index != OWN && (o.is_live() || recently(o)));
        self.sharing = u32::try_from(1 + others.count()).unwrap_or(u32::MAX);
    }

    /// How many replicas share the limits, as far as counted, and at least the configured minimum.
    pub(super) fn replicas(&self) -> u32 {
        self.sharing.max(self.min_replicas)
    }

    pub(super) fn index_of(&self, id: &ReplicaId) -> Option<OriginIndex> {
        self.by_id.get(id).copied()
    }

    /// A frame came from `id`, which wrote it at `sent_at` by its own clock.
    pub(super) fn hear_from(&mut self, id: &ReplicaId, sent_at: UnixMillis, now: Now) -> Option<OriginIndex> {
        let sender = self.index_of(id)?;
        if let Some(origin) = self.get_mut(sender) {
            origin.last_heard = Some(now.monotonic);
            origin.clock_offset.sample(sent_at, now);
        }
        Some(sender)
    }

    /// The index of a replica that membership shows, made if need be; `None` at the bound.
    fn meet(&mut self, id: &ReplicaId) -> Option<OriginIndex> {
        let index = self.index_or_insert(id)?;
        let origin = self.get_mut(index)?;
        let created = origin.created;
        if !std::mem::replace(&mut origin.met, true) && index != OWN {
            self.strangers = self.strangers.saturating_sub(1);
            // Or it would have one share as a stranger and another as a peer.
            self.created_by_strangers = self.created_by_strangers.saturating_sub(created);
        }
        Some(index)
    }

    /// The index of a replica that a frame names, made if need be; `None` at the bound.
    pub(super) fn hear_of(&mut self, id: &ReplicaId) -> Option<OriginIndex> {
        let known = self.index_of(id);
        if known.is_none() && self.strangers >= STRANGERS_MAX {
            return None;
        }
        known.or_else(|| self.index_or_insert(id))
    }

    /// Charges the making of a row to the replica whose count it carries. False if its share of the table is
    /// used up: those whom membership never showed have one together.
    pub(super) fn charge(&mut self, subject: OriginIndex) -> bool {
        if self.has_used_up(subject) {
            return false;
        }
        let Some(origin) = self.get_mut(subject) else {
            return false;
        };
        origin.created += 1;
        let of_stranger = usize::from(!origin.met);
        self.created_by_strangers += of_stranger;
        true
    }

    /// Whether nothing is left of the share that [`Origins::charge`] takes from.
    pub(super) fn has_used_up(&self, subject: OriginIndex) -> bool {
        let Some(origin) = self.get(subject) else {
            return false;
        };
        let used = if origin.met {
            origin.created
        } else {
            self.created_by_strangers
        };
        used >= self.share
    }

    /// Whether anybody has used up seven eighths of a share.
    pub(super) fn is_crowded(&self) -> bool {
        let most = self.share / 8 * 7;
        let mut all = self.slots.iter().flatten();
        self.created_by_strangers >= most || all.any(|origin| origin.met && origin.created >= most)
    }

    /// Takes a charge back: its row is gone, or was not made.
    pub(super) fn uncharge(&mut self, subject: OriginIndex) {
        let Some(origin) = self.get_mut(subject).filter(|origin| origin.created > 0) else {
            return;
        };
        origin.created -= 1;
        let of_stranger = usize::from(!origin.met);
        self.created_by_strangers = self.created_by_strangers.saturating_sub(of_stranger);
    }

    fn index_or_insert(&mut self, id: &ReplicaId) -> Option<OriginIndex> {
        if let Some(index) = self.index_of(id) {
            return Some(index);
        }
        let free = self.slots.iter().position(Option::is_none);
        let at = free.unwrap_or(self.slots.len());
        if at >= ORIGINS_MAX {
            return None;
        }
        let index = OriginIndex(u16::try_from(at).ok()?);
        let origin = Some(Origin::new(id.clone()));
        match self.slots.get_mut(at) {
            Some(slot) => *slot = origin,
            None => self.slots.push(origin),
        }
        self.by_id.insert(id.clone(), index);
        self.strangers += 1;
        Some(index)
    }

    pub(super) fn get(&self, index: OriginIndex) -> Option<&Origin> {
        self.slots.get(usize::from(index.0))?.as_ref()
    }

    pub(super) fn get_mut(&mut self, index: OriginIndex) -> Option<&mut Origin> {
        self.slots.get_mut(usize::from(index.0))?.as_mut()
    }

    /// This node.
    pub(super) fn own(&self) -> &Origin {
        self.get(OWN)
            .expect("our own origin is made first and never dropped")
    }

    /// This replica.
    pub(super) fn me(&self) -> &ReplicaId {
        &self.own().id
    }

    /// Every replica's index, in the order of ids.
    pub(super) fn indices(&self) -> Vec<OriginIndex> {
        self.by_id.values().copied().collect()
    }

    /// Every replica in the order of ids.
    pub(super) fn sorted(&self) -> impl Iterator<Item = (OriginIndex, &Origin)> {
        self.by_id
            .values()
            .filter_map(|index| Some((*index, self.get(*index)?)))
    }

    /// Every replica above `id` in the order of ids; all of them for `None`.
    pub(super) fn above(&self, id: Option<&ReplicaId>) -> impl Iterator<Item = (OriginIndex, &Origin)> {
        let from = id.map_or(Bound::Unbounded, Bound::Excluded);
        self.by_id
            .range((from, Bound::Unbounded))
            .filter_map(|(_, index)| Some((*index, self.get(*index)?)))
    }

    /// The others that are alive.
    pub(super) fn live(&self) -> impl Iterator<Item = (OriginIndex, &Origin)> {
        self.sorted().filter(|(_, origin)| origin.is_live())
    }

    /// A row carries a count of `subject`, by what became of it in a merge.
    pub(super) fn note_merge(&mut self, subject: OriginIndex, merge: Merge) {
        if merge == Merge::New
            && let Some(origin) = self.get_mut(subject)
        {
            origin.rows += 1;
        }
    }

    /// A row is gone, and with it the counts that it carried.
    pub(super) fn note_removal(&mut self, former: &RowState) {
        for peer in former.peers() {
            if let Some(origin) = self.get_mut(peer.origin()) {
                origin.rows = origin.rows.saturating_sub(1);
            }
        }
        self.uncharge(former.created_by());
    }

    /// Drops the dead that nothing is left of, and returns the indices that are free now. `told_at` says when something
    /// of a replica's log last came; `None` as long as rows stand in it.
    pub(super) fn take_forgotten(
        &mut self,
        now: Duration,
        told_at: impl Fn(OriginIndex) -> Option<Duration>,
    ) -> Vec<OriginIndex> {
        let is_forgotten = |index, origin: &Origin| {
            let heard = origin.live_until.max(origin.last_heard).unwrap_or_default();
            let is_over = |told: Duration| told.max(heard) + FORGET_AFTER < now;
            !origin.is_live() && origin.rows == 0 && told_at(index).is_some_and(is_over)
        };
        let mut forgotten = Vec::new();
        for (index, slot) in (0..).map(OriginIndex).zip(&mut self.slots).skip(1) {
            if let Some(origin) = slot.take_if(|origin| is_forgotten(index, origin)) {
                self.by_id.remove(&origin.id);
                self.strangers = self.strangers.saturating_sub(usize::from(!origin.met));
                forgotten.push(index);
            }
        }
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
    fn a_stranger_that_membership_shows_takes_its_charges_with_it() {
        // A table of four rows: two are one replica's share.
        let mut origins = Origins::new(replica(1), &ReplicationConfig::default(), 4);
        let flooder = origins.hear_of(&replica(2)).expect("there is room");
        let other = origins.hear_of(&replica(3)).expect("there is room");
        assert!(origins.charge(flooder) && origins.charge(flooder));
        // Strangers share: the other finds it used up.
        assert!(!origins.charge(other));
        assert_eq!(origins.meet(&replica(2)), Some(flooder));
        assert!(!origins.charge(flooder), "one share, not two");
        assert!(origins.charge(other) && origins.charge(other) && !origins.charge(other));
        origins.uncharge(flooder);
        assert!(origins.charge(flooder) && !origins.charge(flooder));
        assert!(
            !origins.charge(other),
            "a peer's row gives strangers nothing back"
        );
        origins.uncharge(other);
        assert!(origins.charge(other));
    }
}
