//! Pools: the token buckets and concurrency limits of all keys on this node (docs/internals/adr/0043).
//!
//! This file has the bounded table. Request threads and the gossip thread lock one of its shards to update a single
//! key. In reading order:
//!
//! - `key`, `state`: the identity and the state of one key.
//! - `permit`, `waiters`: one request, and the requests that wait.
//! - `message`: the lease protocol, which `model` checks.
//! - `holder`, `backlog`: this node's reports to arbiters, and their order under load.
//! - `ledger`, `arbiter`: an arbiter's rules, and their connection to the transport.

pub(crate) mod arbiter;
mod backlog;
pub(crate) mod holder;
mod key;
pub(crate) mod ledger;
mod message;
#[cfg(test)]
mod model;
mod permit;
mod state;
mod waiters;

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::ArcSwap;
use crossbeam_queue::SegQueue;
use weir_rules::{RuleId, SyncMode, UnixMillis};

use super::bucket::shape::{Bucket, Buckets, client_shape};
use super::peers::congestion::BATCH_REPORTS;
use crate::IdMap;
use crate::counters::Counters;
use crate::slicing::{SLICE_ROWS, count_access};
use crate::table::register::Registers;
use state::ReportUrgency;

pub(crate) use self::key::PoolKey;
pub(crate) use self::message::{PoolGrant, PoolRecall, PoolReport, TokenHolds};
pub use self::permit::Permit;
pub(crate) use self::permit::{PoolRef, PoolRequest, PoolStatus, WaitPolicy};
pub(crate) use self::state::{Pool, PoolSharing, QueueLimit, RequestState};
pub(crate) use super::bucket::balance::{PoolShape, REPLICATED_REFILL_TIME_MIN};

const SHARD_COUNT: usize = 64;
/// A pool takes about four times the memory of a counter row.
const POOL_SIZE_IN_ROWS: u32 = 4;
/// The minimum capacity of a shard, so that a small `limits.max_keys` does not limit the number of keys with requests in
/// flight.
const POOLS_PER_SHARD_MIN: usize = 1 << 10;
/// The number of old pools checked for removal on each insert: normally, and in a full shard.
const POOLS_SWEPT_PER_INSERT: usize = 2;
const POOLS_SWEPT_WHEN_FULL: usize = 32;

/// The parameters of the pools of one limit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct PoolLimit {
    pub(crate) shape: PoolShape,
    pub(crate) mode: SyncMode,
    /// The rule's family ID, if per-client limits can override the rule.
    pub(crate) family_id: Option<RuleId>,
}

/// The bounded, sharded table of all token buckets and concurrency limits on this node.
pub(crate) struct Pools {
    shards: Box<[Mutex<Shard>]>,
    shard_capacity: usize,
    /// The source of tickets and of the serial numbers of reports.
    serial_counter: AtomicU64,
    node_count: AtomicU64,
    has_implicit_leases: AtomicBool,
    is_discovering_peers: AtomicBool,
    /// Whether the size or mode of a pool has changed. Its arbiter may still assume the lease that it had before.
    has_changed_limits: AtomicBool,
    urgent_report_queue: SegQueue<PoolKey>,
    soon_report_queue: SegQueue<PoolKey>,
    next_tick_report_queue: SegQueue<PoolKey>,
    dropped_level_count: AtomicU64,
    configured_buckets: ArcSwap<Buckets>,
    /// The IDs that buckets had before their period was changed. The set grows only when an operator changes a period.
    former_bucket_ids: Mutex<BTreeSet<RuleId>>,
}

#[derive(Default)]
struct Shard {
    pools: IdMap<PoolKey, Box<ShardEntry>>,
    /// All keys of the shard, in the order in which they are checked for removal.
    sweep_order: VecDeque<PoolKey>,
}

struct ShardEntry {
    pool: Pool,
    /// Whether the pool's limit was in gossip mode when the pool was last updated.
    is_gossip: bool,
    /// The number of requests that refer to the pool.
    ref_count: u32,
    /// The most urgent report queue that the pool is in.
    queued_report_urgency: ReportUrgency,
}

impl Pools {
    /// Creates a table sized for a counter table of `rows` rows.
    pub(crate) fn new(rows: u32) -> Self {
        Self {
            shards: (0..SHARD_COUNT).map(|_| Mutex::default()).collect(),
            shard_capacity: ((rows / POOL_SIZE_IN_ROWS) as usize / SHARD_COUNT).max(POOLS_PER_SHARD_MIN),
            serial_counter: AtomicU64::new(1),
            node_count: AtomicU64::new(0),
            has_implicit_leases: AtomicBool::new(false),
            is_discovering_peers: AtomicBool::new(false),
            has_changed_limits: AtomicBool::new(false),
            urgent_report_queue: SegQueue::new(),
            soon_report_queue: SegQueue::new(),
            next_tick_report_queue: SegQueue::new(),
            dropped_level_count: AtomicU64::new(0),
            configured_buckets: ArcSwap::default(),
            former_bucket_ids: Mutex::default(),
        }
    }

    /// Returns the maximum number of pools.
    pub(crate) fn capacity(&self) -> usize {
        self.shard_capacity * SHARD_COUNT
    }

    /// Returns the number of non-full buckets whose level was lost, because there was no space in this table or in a replicated
    /// register.
    pub(crate) fn dropped_level_count(&self) -> u64 {
        self.dropped_level_count.load(Relaxed)
    }

    pub(crate) fn record_dropped_level(&self) {
        self.dropped_level_count.fetch_add(1, Relaxed);
    }

    /// Returns the next serial number. Call it under the lock of a pool, so that its requests and reports are in order.
    pub(crate) fn next_serial(&self) -> u64 {
        self.serial_counter.fetch_add(1, Relaxed)
    }

    /// Sets the number of nodes that share pools, and whether implicit leases apply. Returns whether the number has changed, so
    /// that [`Pools::apply_sharing`] must follow.
    pub(crate) fn set_sharing(&self, nodes: u64, has_implicit: bool) -> bool {
        self.has_implicit_leases.store(has_implicit, Relaxed);
        self.node_count.swap(nodes, Relaxed) != nodes
    }

    /// Adapts a slice of the pools to the number of nodes, starting at the shard `from`. Returns the shard at which to continue.
    fn apply_sharing(&self, from: usize) -> Option<usize> {
        let mut pools = 0;
        for (index, shard) in self.shards.iter().enumerate().skip(from) {
            if pools >= SLICE_ROWS {
                return Some(index);
            }
            pools += self.update_shard(shard, |_, entry| {
                entry.pool.handle_sharing_change(self.sharing(entry.is_gossip));
            });
        }
        None
    }

    /// Updates every pool after a change of the rules. Not for the gossip thread.
    fn update_all(&self, mut update: impl FnMut(PoolKey, &mut ShardEntry)) {
        for shard in &self.shards {
            if self.update_shard(shard, &mut update) >= SLICE_ROWS {
                // On a busy host, this thread would otherwise lose its core while requests wait for its lock.
                std::thread::yield_now();
            }
        }
    }

    /// Returns the number of pools that were updated.
    fn update_shard(&self, shard: &Mutex<Shard>, mut update: impl FnMut(PoolKey, &mut ShardEntry)) -> usize {
        let pools = &mut lock(shard).pools;
        for (key, entry) in &mut *pools {
            count_access();
            update(*key, entry);
            self.queue_report(*key, entry);
        }
        pools.len()
    }

    /// Applies changed rules to the pools that are in use. `limit_of` returns `None` if a limit is gone.
    pub(crate) fn set_limits(
        &self,
        limit_of: impl Fn(RuleId) -> Option<PoolLimit>,
        counters: &Counters,
        now: UnixMillis,
    ) {
        self.update_all(|key, entry| {
            let Some(limit) = limit_of(key.rule) else {
                return entry.pool.admit_all_waiters(now);
            };
            let shape = client_shape(limit.shape, limit.family_id, counters, key.key, now);
            let is_gossip = limit.mode == SyncMode::Gossip;
            if entry.is_gossip && !is_gossip {
                entry
                    .pool
                    .save_unreported_costs(arbiter::registers(counters, key), now);
            }
            if (entry.pool.shape(), entry.is_gossip) != (shape, is_gossip) {
                self.has_changed_limits.fetch_or(is_gossip, Relaxed);
                entry.is_gossip = is_gossip;
                entry.pool.refill_until(now);
                entry.pool.resize(shape);
                entry.pool.handle_sharing_change(self.sharing(is_gossip));
            }
            // The register has been converted to the rule's shape. A per-client limit is applied only in the next gossip
            // iteration.
            if !self.is_shared(is_gossip) && shape == limit.shape {
                let registers = Registers::for_pool(counters, key, limit.mode);
                entry.pool.load(registers, PoolSharing::default(), now);
            }
        });
    }

    /// Publishes the buckets of the current rules to the gossip thread.
    pub(crate) fn set_configured_buckets(&self, buckets: impl Iterator<Item = Bucket>) {
        let buckets: Buckets = buckets.map(|bucket| (bucket.id, bucket)).collect();
        if buckets != **self.configured_buckets.load() {
            self.configured_buckets.store(Arc::new(buckets));
        }
    }

    /// Returns the buckets of the current rules, or `None` if they are still the `known` ones.
    pub(crate) fn buckets_if_changed(&self, known: &Arc<Buckets>) -> Option<Arc<Buckets>> {
        let buckets = self.configured_buckets.load();
        (!Arc::ptr_eq(&buckets, known)).then(|| Arc::clone(&buckets))
    }

    /// Records that a bucket moves from one ID to another. Returns whether the new ID was used before.
    pub(crate) fn record_bucket_id_change(&self, from: RuleId, to: RuleId) -> bool {
        let mut former_ids = lock(&self.former_bucket_ids);
        former_ids.insert(from);
        former_ids.remove(&to)
    }

    /// Writes the level of every key of `bucket` to its replicated register, even for keys that will be full again soon.
    pub(crate) fn save_bucket_levels(&self, bucket: Bucket, counters: &Counters, now: UnixMillis) {
        self.update_all(|key, entry| {
            if key.rule == bucket.id {
                entry.pool.resize(bucket.shape_of(counters, key.key, now));
                let registers = Registers::for_pool(counters, key, bucket.mode);
                entry.pool.save_level_before_move(registers, now);
            }
        });
    }

    /// Gives up the unused slots and tokens of all held leases, and the grants in transit.
    pub(crate) fn reset_held_leases(&self) {
        for shard in &self.shards {
            self.update_shard(shard, |_, entry| entry.pool.reset_held_lease());
        }
    }

    pub(crate) fn has_urgent_reports(&self) -> bool {
        !self.urgent_report_queue.is_empty() || !self.soon_report_queue.is_empty()
    }

    /// Returns the pools whose reports have this `urgency`, sorted by key: all for the tick, and otherwise a slice.
    fn take_pools_to_report(&self, urgency: ReportUrgency) -> Vec<PoolKey> {
        let list = self.report_queue(urgency);
        let max = match urgency {
            ReportUrgency::Now => BATCH_REPORTS as usize,
            // These only move to the backlog.
            ReportUrgency::Soon => SLICE_ROWS,
            ReportUrgency::NextTick | ReportUrgency::Never => usize::MAX,
        };
        let mut keys: Vec<_> = (0..list.len().min(max)).filter_map(|_| list.pop()).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Calls `work` on a pool for the gossip thread. If `new` is set, a missing pool is created from it.
    pub(crate) fn with_pool<T>(
        &self,
        key: PoolKey,
        new: Option<(PoolShape, UnixMillis)>,
        work: impl FnOnce(&mut Pool, PoolSharing) -> T,
    ) -> Option<T> {
        let mut shard = self.lock_shard(key);
        let entry = match new {
            Some((shape, now)) => self.get_or_insert_entry(&mut shard, key, shape, now)?,
            None => shard.pools.get_mut(&key)?,
        };
        let result = work(&mut entry.pool, self.sharing(entry.is_gossip));
        if entry.pool.report_urgency(self.sharing(entry.is_gossip)) < entry.queued_report_urgency {
            entry.queued_report_urgency = ReportUrgency::Never;
        }
        self.queue_report(key, entry);
        Some(result)
    }

    /// Calls `visit` for every pool. It runs under the lock of the pool's shard, so it must be quick.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(PoolKey, &Pool)) {
        for shard in &self.shards {
            for (key, entry) in &lock(shard).pools {
                visit(*key, &entry.pool);
            }
        }
    }

    /// Calls `read` on the pool of `key`, if it exists.
    pub(crate) fn inspect<T>(&self, key: PoolKey, read: impl FnOnce(&Pool) -> T) -> Option<T> {
        self.lock_shard(key)
            .pools
            .get(&key)
            .map(|entry| read(&entry.pool))
    }

    /// Returns whether this node has just started and is still alone, so that unknown peers may own its levels.
    pub(crate) fn is_discovering_peers(&self) -> bool {
        self.is_discovering_peers.load(Relaxed)
    }

    pub(crate) fn is_shared(&self, is_gossip: bool) -> bool {
        self.sharing(is_gossip).is_shared()
    }

    fn sharing(&self, is_gossip: bool) -> PoolSharing {
        PoolSharing {
            node_count: if is_gossip {
                self.node_count.load(Relaxed)
            } else {
                0
            },
            has_implicit_leases: self.has_implicit_leases.load(Relaxed),
            ..PoolSharing::default()
        }
    }

    /// Queues a pool for a report by the gossip thread if necessary. Returns whether that thread must be woken.
    fn queue_report(&self, key: PoolKey, entry: &mut ShardEntry) -> bool {
        let urgency = entry.pool.report_urgency(self.sharing(entry.is_gossip));
        if urgency > entry.queued_report_urgency {
            entry.queued_report_urgency = urgency;
            self.report_queue(urgency).push(key);
        }
        // A dropped request may have queued the pool without waking the gossip thread.
        urgency >= ReportUrgency::Soon
    }

    /// Returns the entry of `key`, creating it if the shard has room.
    fn get_or_insert_entry<'s>(
        &self,
        shard: &'s mut Shard,
        key: PoolKey,
        shape: PoolShape,
        now: UnixMillis,
    ) -> Option<&'s mut ShardEntry> {
        if !shard.pools.contains_key(&key) {
            for _ in 0..POOLS_SWEPT_PER_INSERT {
                shard.evict_next_if(|pool| pool.is_idle(now));
            }
            for _ in 0..POOLS_SWEPT_WHEN_FULL {
                if shard.pools.len() < self.shard_capacity {
                    break;
                }
                // Evicting a pool loses little: the arbiter polls the holders of slots, and a bucket's level is in its
                // register unless the bucket is nearly full or its report is still in the backlog.
                if let Some(dropped) = shard.evict_next_if(|_| true)
                    && dropped.has_unsaved_level(self.is_shared(dropped.is_gossip), now)
                {
                    self.record_dropped_level();
                }
            }
            if shard.pools.len() >= self.shard_capacity {
                return None;
            }
            shard.sweep_order.push_back(key);
        }
        let entry = shard.pools.entry(key).or_insert_with(|| {
            Box::new(ShardEntry {
                pool: Pool::new(shape),
                is_gossip: true,
                ref_count: 0,
                queued_report_urgency: ReportUrgency::Never,
            })
        });
        Some(entry)
    }

    fn lock_shard(&self, key: PoolKey) -> MutexGuard<'_, Shard> {
        lock(&self.shards[key.key.0 as usize % SHARD_COUNT])
    }

    fn report_queue(&self, urgency: ReportUrgency) -> &SegQueue<PoolKey> {
        match urgency {
            ReportUrgency::Now => &self.urgent_report_queue,
            ReportUrgency::Soon => &self.soon_report_queue,
            ReportUrgency::NextTick | ReportUrgency::Never => &self.next_tick_report_queue,
        }
    }
}

impl ShardEntry {
    fn has_unsaved_level(&self, is_shared: bool, now: UnixMillis) -> bool {
        let full_at = self.pool.full_at();
        let is_unsaved = if is_shared {
            self.pool.uncharged_usage() > 0
        } else {
            full_at <= now.plus(REPLICATED_REFILL_TIME_MIN)
        };
        now < full_at && is_unsaved
    }
}

impl Shard {
    /// Removes and returns the next pool in order if no request refers to it and it `is_evictable`.
    fn evict_next_if(&mut self, is_evictable: impl Fn(&Pool) -> bool) -> Option<Box<ShardEntry>> {
        let key = self.sweep_order.pop_front()?;
        let entry = self.pools.get(&key);
        if entry.is_none_or(|entry| entry.ref_count == 0 && is_evictable(&entry.pool)) {
            return self.pools.remove(&key);
        }
        self.sweep_order.push_back(key);
        None
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No update panics halfway.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
