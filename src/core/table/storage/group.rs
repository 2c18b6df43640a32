//! Groups, which hold the state shared by the rows of one (rule, window), and their bounded registry.

use std::ops::Deref;
use std::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, OnceLock};

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use crossbeam_queue::SegQueue;
use weir_rules::{CompanionKind, KeyHash, RuleId, UnixMillis, Window};

use super::evicted_counts::EvictedCounts;
use super::register_format::{TIME_MAX, bucket_level_eviction_priority};
use super::slot::{LOCAL_COUNT_MAX, RowCounts};
use crate::IdMap;

/// The state shared by all rows of one (rule, window).
#[derive(Debug)]
pub(crate) struct RowGroup {
    pub(crate) rule: RuleId,
    pub(crate) window: Window,
    /// The time at which the rows expire: the end of their window or, for sliding windows, of the next one.
    expires_at: AtomicU64,
    index: u32,
    fingerprint_salt: u128,
    /// The number of rows that are live or being created, or [`CLOSED_GROUP_SENTINEL`].
    row_count: AtomicU32,
    /// The counts of evicted rows, allocated by the first eviction.
    evicted_counts: OnceLock<EvictedCounts>,
    /// Whether the newest row was created in local mode.
    is_local_mode: AtomicBool,
    has_bounded_mode_rows: AtomicBool,
    /// A removed row with at most this many hits is not among the busiest of the window.
    pub(crate) omitted_hits_max: AtomicU64,
}

const CLOSED_GROUP_SENTINEL: u32 = u32::MAX;

impl RowGroup {
    fn new(rule: RuleId, window: Window, until: UnixMillis, index: u32) -> Self {
        Self {
            rule,
            window,
            expires_at: AtomicU64::new(until.0),
            index,
            fingerprint_salt: weir_rules::counter_table_salt(rule, window),
            row_count: AtomicU32::new(0),
            evicted_counts: OnceLock::new(),
            is_local_mode: AtomicBool::new(false),
            // Reset rows are pinned like bounded ones, so that they last as long as the counts that they reset.
            has_bounded_mode_rows: AtomicBool::new(rule == RuleId::RESETS),
            omitted_hits_max: AtomicU64::new(0),
        }
    }

    pub(crate) fn expires_at(&self) -> UnixMillis {
        UnixMillis(self.expires_at.load(Relaxed))
    }

    pub(crate) fn extend_expiry(&self, until: UnixMillis) {
        self.expires_at.fetch_max(until.0, Relaxed);
    }

    /// Returns the fingerprint that identifies the row of `key` in the table. It is unique per row, because salts are 128-bit
    /// hashes of (rule, window) and keys are keyed hashes.
    #[inline]
    pub(crate) fn fingerprint(&self, key: KeyHash) -> u128 {
        key.0 ^ self.fingerprint_salt
    }

    /// Returns the salt that [`RowGroup::fingerprint`] mixes into each key.
    pub(crate) fn fingerprint_salt(&self) -> u128 {
        self.fingerprint_salt
    }

    pub(crate) fn key_of(&self, fingerprint: u128) -> KeyHash {
        KeyHash(fingerprint ^ self.fingerprint_salt)
    }

    pub(crate) fn index(&self) -> u32 {
        self.index
    }

    /// Returns the initial counts of a new row. If the key was evicted earlier, they are at least its total at that time.
    ///
    /// Except in local mode, inherited hits are stored as peer hits, which are never replicated. Every node inherits the same
    /// hits, so replicating them as local hits would count them once per node.
    pub(crate) fn counts_from_evicted_row(&self, fingerprint: u128) -> RowCounts {
        let hits = self.evicted_counts.get().map_or(0, |evicted| {
            // Holds and refunds are only valid as a pair, so a companion row never inherits the count of another key.
            if self.rule.is_companion() {
                evicted.recorded_count(fingerprint)
            } else {
                evicted.count_upper_bound(fingerprint)
            }
        });
        let mut counts = RowCounts::default();
        if self.is_local_mode.load(Relaxed) {
            counts.own = hits.min(LOCAL_COUNT_MAX);
        } else {
            counts.peers = hits.cast_signed();
        }
        counts
    }

    pub(crate) fn may_inherit_from_other_keys(&self, fingerprint: u128) -> bool {
        self.evicted_counts
            .get()
            .is_some_and(|evicted| evicted.floor(fingerprint) > 0)
    }

    /// Records the `counts` of an evicted row. Returns false if other keys may inherit them.
    pub(crate) fn record_evicted(&self, fingerprint: u128, counts: RowCounts) -> bool {
        let hits = match self.rule.companion_row_kind() {
            None | Some(CompanionKind::HeldHits | CompanionKind::Refunds)
                if self.is_local_mode.load(Relaxed) =>
            {
                counts.own
            }
            None | Some(CompanionKind::HeldHits | CompanionKind::Refunds) => counts.total(),
            Some(_) => 0,
        };
        let evicted = || self.evicted_counts.get_or_init(|| EvictedCounts::new(self.len()));
        hits == 0 || evicted().record(fingerprint, hits)
    }

    pub(crate) fn set_local_mode(&self, is_local: bool) {
        if self.is_local_mode.load(Relaxed) != is_local {
            self.is_local_mode.store(is_local, Relaxed);
        }
    }

    /// Pins the rows until the window ends, because some may have tokens. Must be called before any row receives tokens.
    pub(crate) fn mark_bounded_mode(&self) {
        if !self.has_bounded_mode_rows() {
            self.has_bounded_mode_rows.store(true, SeqCst);
        }
    }

    pub(crate) fn has_bounded_mode_rows(&self) -> bool {
        self.has_bounded_mode_rows.load(SeqCst)
    }

    /// Counts a row that is about to be created. Returns false if the group is closed.
    pub(crate) fn reserve_row(&self) -> bool {
        let one_more = |rows: u32| (rows < CLOSED_GROUP_SENTINEL - 1).then(|| rows + 1);
        self.row_count.try_update(AcqRel, Acquire, one_more).is_ok()
    }

    /// Decrements the row count for one reserved or live row.
    pub(crate) fn release_row(&self) {
        self.row_count.fetch_sub(1, AcqRel);
    }

    /// Closes the group permanently if it has no rows, so that its index can be reused. Returns whether it did.
    fn close_if_empty(&self) -> bool {
        self.row_count
            .compare_exchange(0, CLOSED_GROUP_SENTINEL, AcqRel, Acquire)
            .is_ok()
    }

    /// Returns the number of rows in the group.
    pub(crate) fn len(&self) -> u32 {
        let rows = self.row_count.load(Acquire);
        if rows == CLOSED_GROUP_SENTINEL { 0 } else { rows }
    }

    /// Returns the priority of a row with these `counts`. The row with the lowest is evicted first.
    pub(crate) fn eviction_priority(&self, counts: RowCounts, now: UnixMillis) -> u64 {
        match self.rule.companion_row_kind() {
            Some(CompanionKind::Ban | CompanionKind::Unban | CompanionKind::HoldGeneration) => u64::MAX,
            // A level is usable without its own rate label. The label of version zero is shared by all keys.
            Some(CompanionKind::BucketRate) if counts.own.max(counts.peers.unsigned_abs()) > TIME_MAX => 0,
            Some(CompanionKind::BucketLevel) => {
                bucket_level_eviction_priority(self.window, counts.own.max(counts.peers.unsigned_abs()), now)
            }
            _ => counts.total(),
        }
    }

    /// Returns whether the group's rows count client resets.
    pub(crate) fn is_for_client_resets(&self) -> bool {
        self.rule == RuleId::RESETS
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.row_count.load(Acquire) == CLOSED_GROUP_SENTINEL
    }
}

/// A borrowed reference to a group that does not touch its reference count.
pub(crate) struct GroupGuard(Guard<Option<Arc<RowGroup>>>);

impl Deref for GroupGuard {
    type Target = RowGroup;

    fn deref(&self) -> &RowGroup {
        self.0.as_ref().expect("only made of a group that is there")
    }
}

/// The reason for creating a group. The last eighth of the group capacity is reserved for local requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupCreationCause {
    /// A decision of this node.
    LocalRequest,
    /// A row received from a peer.
    PeerRow,
}

type GroupIndexChunk = Box<[ArcSwapOption<RowGroup>]>;
type GroupShard = IdMap<(RuleId, Window), Arc<RowGroup>>;

/// All groups, by (rule, window) and by index. Reading takes no lock; a change swaps in a new copy of
/// one shard.
pub(crate) struct RowGroups {
    shards: Box<[ArcSwap<GroupShard>]>,
    /// The groups by index, in chunks that are allocated on first use.
    by_index: Box<[OnceLock<GroupIndexChunk>]>,
    free_indices: SegQueue<u32>,
    next_index: AtomicU32,
    used_count: AtomicU32,
}

/// The maximum number of groups at one time. For scale, 1,000 rules with four windows each need 8,000 groups at a window
/// boundary.
pub(crate) const GROUPS_MAX: u32 = 1 << 15;
/// The number of shards. A change copies one shard, so sharding keeps changes cheap with many rules.
const SHARD_COUNT: usize = 64;
const GROUPS_PER_CHUNK: u32 = 256;

impl RowGroups {
    pub(crate) fn new() -> Self {
        Self {
            shards: (0..SHARD_COUNT).map(|_| ArcSwap::default()).collect(),
            by_index: (0..GROUPS_MAX / GROUPS_PER_CHUNK)
                .map(|_| OnceLock::new())
                .collect(),
            free_indices: SegQueue::new(),
            next_index: AtomicU32::new(0),
            used_count: AtomicU32::new(0),
        }
    }

    pub(crate) fn len(&self) -> u32 {
        self.used_count.load(Acquire)
    }

    /// Returns the group with this index.
    ///
    /// To get the group of a row, read the index from the live row, call this method, and check that the row is still live.
    /// This works because a group that has rows is never closed.
    pub(crate) fn get_by_index(&self, index: u32) -> Option<GroupGuard> {
        let chunk = self.by_index.get((index / GROUPS_PER_CHUNK) as usize)?.get()?;
        let group = chunk[(index % GROUPS_PER_CHUNK) as usize].load();
        group.is_some().then_some(GroupGuard(group))
    }

    pub(crate) fn find(&self, rule: RuleId, window: Window) -> Option<Arc<RowGroup>> {
        let shard = self.shard(rule).load();
        let group = shard.get(&(rule, window));
        group.filter(|group| !group.is_closed()).cloned()
    }

    /// Returns the group of `rule` and `window`, creating it with the given expiry if necessary. Expired groups without rows in
    /// the same shard are removed first. Returns `None` if no index is free.
    pub(crate) fn find_or_insert(
        &self,
        rule: RuleId,
        (window, until): (Window, UnixMillis),
        claim: GroupCreationCause,
        now: UnixMillis,
    ) -> Option<Arc<RowGroup>> {
        if let Some(group) = self.find(rule, window) {
            return Some(group);
        }
        self.purge_expired_in_rule_shard(rule, now);
        let group = Arc::new(RowGroup::new(rule, window, until, self.allocate_index(claim)?));
        self.store_at(group.index, Some(Arc::clone(&group)));
        let inserted = self.edit_shard_of_rule(rule, |shard| match shard.get(&(rule, window)) {
            Some(other) if !other.is_closed() => Err(Arc::clone(other)),
            _ => {
                let mut shard = shard.clone();
                let replaced = shard.insert((rule, window), Arc::clone(&group));
                Ok((shard, replaced.into_iter().collect()))
            }
        });
        match inserted {
            Ok(()) => Some(group),
            Err(other) => {
                self.release_index(group.index);
                Some(other)
            }
        }
    }

    pub(crate) fn for_each(&self, mut visit: impl FnMut(&RowGroup)) {
        for shard in &self.shards {
            shard.load().values().for_each(|group| visit(group));
        }
    }

    /// Closes and removes all groups that have expired by `now` and have no rows.
    pub(crate) fn purge_all_expired(&self, now: UnixMillis) {
        for shard in &self.shards {
            self.purge_expired_in_shard(shard, now);
        }
    }

    fn purge_expired_in_rule_shard(&self, rule: RuleId, now: UnixMillis) {
        self.purge_expired_in_shard(self.shard(rule), now);
    }

    fn purge_expired_in_shard(&self, shard: &ArcSwap<GroupShard>, now: UnixMillis) {
        let is_expired =
            |group: &RowGroup| group.is_closed() || (group.expires_at() <= now && group.close_if_empty());
        if !shard.load().values().any(|group| is_expired(group)) {
            return;
        }
        let _ = self.edit_shard(shard, |current| {
            let entries = current.iter().map(|(key, group)| (*key, Arc::clone(group)));
            let (gone, kept): (GroupShard, GroupShard) = entries.partition(|(_, group)| is_expired(group));
            Ok((kept, gone.into_values().collect::<Vec<_>>()))
        });
    }

    fn edit_shard_of_rule<F>(&self, rule: RuleId, change: F) -> Result<(), Arc<RowGroup>>
    where
        F: Fn(&GroupShard) -> Result<(GroupShard, Vec<Arc<RowGroup>>), Arc<RowGroup>>,
    {
        self.edit_shard(self.shard(rule), change)
    }

    /// Replaces a shard with a changed copy, retrying on concurrent changes. The indices of the closed groups that the change
    /// removes are released exactly once, by the thread whose swap succeeds.
    fn edit_shard<F>(&self, shard: &ArcSwap<GroupShard>, change: F) -> Result<(), Arc<RowGroup>>
    where
        F: Fn(&GroupShard) -> Result<(GroupShard, Vec<Arc<RowGroup>>), Arc<RowGroup>>,
    {
        loop {
            let current = shard.load();
            let (changed, gone) = change(&current)?;
            let previous = shard.compare_and_swap(&*current, Arc::new(changed));
            if Arc::ptr_eq(&previous, &current) {
                gone.iter().for_each(|group| self.release_index(group.index));
                return Ok(());
            }
        }
    }

    fn shard(&self, rule: RuleId) -> &ArcSwap<GroupShard> {
        &self.shards[usize::try_from(rule.0 % SHARD_COUNT as u64).expect("below the number of shards")]
    }

    fn allocate_index(&self, claim: GroupCreationCause) -> Option<u32> {
        let most = if claim == GroupCreationCause::PeerRow {
            GROUPS_MAX / 8 * 7
        } else {
            GROUPS_MAX
        };
        let one_more = |used: u32| (used < most).then(|| used + 1);
        self.used_count.try_update(AcqRel, Acquire, one_more).ok()?;
        // Incrementing `used_count` has reserved an index for this thread. Spin, because a released index may not be back in
        // the free queue yet.
        loop {
            let fresh = |next: u32| (next < GROUPS_MAX).then(|| next + 1);
            let reused = self.free_indices.pop();
            let index = reused.or_else(|| self.next_index.try_update(AcqRel, Acquire, fresh).ok());
            if index.is_some() {
                return index;
            }
            std::hint::spin_loop();
        }
    }

    fn store_at(&self, index: u32, group: Option<Arc<RowGroup>>) {
        let chunk = self.by_index[(index / GROUPS_PER_CHUNK) as usize]
            .get_or_init(|| (0..GROUPS_PER_CHUNK).map(|_| ArcSwapOption::empty()).collect());
        chunk[(index % GROUPS_PER_CHUNK) as usize].store(group);
    }

    fn release_index(&self, index: u32) {
        self.store_at(index, None);
        self.free_indices.push(index);
        self.used_count.fetch_sub(1, AcqRel);
    }
}
