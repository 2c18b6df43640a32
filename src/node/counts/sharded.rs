//! Counters by route or rule name, sharded by worker. They survive a reload if their name is still configured.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The maximum number of names with dedicated counters. Further names share the counters of the empty name. Each name costs at
/// least two cache lines per worker, and about twenty lines in a scrape.
const DISTINCT_KEYS_MAX: usize = 500;

/// A map from route or rule names to their sharded counters.
pub struct ShardedMap<K, T> {
    worker_count: usize,
    by_name: Mutex<BTreeMap<K, Arc<Sharded<T>>>>,
}

/// The counters of one name, with one shard per worker.
#[derive(Default)]
pub struct Sharded<T>(Box<[PaddedShard<T>]>);

/// A shard that is aligned so that it shares no cache line with another shard.
#[derive(Default)]
#[repr(align(128))]
struct PaddedShard<T>(T);

impl<K: Ord + Clone + Default, T: Default> ShardedMap<K, T> {
    /// Creates an empty set of counters for `workers`.
    #[must_use]
    pub fn new(workers: usize) -> Self {
        Self {
            worker_count: workers,
            by_name: Mutex::default(),
        }
    }

    /// Returns the counters of `name`, which are the same on each call.
    pub fn get_or_create(&self, name: &K) -> Arc<Sharded<T>> {
        let mut by_name = self.by_name.lock().unwrap_or_else(PoisonError::into_inner);
        let has_room = by_name.len() < DISTINCT_KEYS_MAX || by_name.contains_key(name);
        let name = if has_room { name.clone() } else { K::default() };
        let entry = by_name.entry(name);
        Arc::clone(entry.or_insert_with(|| Arc::new(Sharded::new(self.worker_count))))
    }

    /// Removes the names for which `is_current` is false, and returns their counters. The empty name is always kept. After a
    /// reload, call this before [`ShardedMap::get_or_create`].
    pub fn retain(&self, is_current: impl Fn(&K) -> bool) -> Vec<Arc<Sharded<T>>> {
        let mut by_name = self.by_name.lock().unwrap_or_else(PoisonError::into_inner);
        let removed = by_name.extract_if(.., |name, _| *name != K::default() && !is_current(name));
        removed.map(|(_, tally)| tally).collect()
    }

    /// Passes the shards of each name to `read`, and returns the results.
    pub fn map_shards_per_key<R>(&self, read: impl Fn(&K, &mut dyn Iterator<Item = &T>) -> R) -> Vec<R> {
        let by_name = self.by_name.lock().unwrap_or_else(PoisonError::into_inner);
        let read_shards = |(name, tally): (&K, &Arc<Sharded<T>>)| read(name, &mut tally.shards());
        by_name.iter().map(read_shards).collect()
    }
}

impl<T: Default> Sharded<T> {
    pub(crate) fn new(workers: usize) -> Self {
        Self((0..workers.max(1)).map(|_| PaddedShard::default()).collect())
    }
}

impl<T> Sharded<T> {
    /// Returns the shard of `worker`.
    #[must_use]
    pub fn shard(&self, worker: usize) -> Option<&T> {
        self.0.get(worker % self.0.len().max(1)).map(|shard| &shard.0)
    }

    /// Returns the shards of all workers.
    pub fn shards(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|shard| &shard.0)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU64;
    use std::sync::atomic::Ordering::Relaxed;

    use super::*;

    #[test]
    fn a_name_keeps_its_counters_and_too_many_share_those_without_one() {
        let tallies: ShardedMap<String, AtomicU64> = ShardedMap::new(2);
        for name in 0..DISTINCT_KEYS_MAX + 50 {
            tallies
                .get_or_create(&name.to_string())
                .shard(name)
                .unwrap()
                .fetch_add(1, Relaxed);
        }
        tallies
            .get_or_create(&"7".to_owned())
            .shard(1)
            .unwrap()
            .fetch_add(1, Relaxed);
        let sums = tallies.map_shards_per_key(|name, shards| {
            (name.clone(), shards.map(|count| count.load(Relaxed)).sum::<u64>())
        });
        assert!(sums.len() <= DISTINCT_KEYS_MAX + 1);
        let sum = |name: &str| sums.iter().find(|(found, _)| found == name).unwrap().1;
        assert_eq!((sum("7"), sum("")), (2, 50));
    }
}
