//! A hash map that grows, and can be scanned, one small part at a time.

use std::collections::hash_map::Entry;
use std::hash::Hash;

use super::{SLICE_POOLS, count_access};
use crate::IdMap;

/// A million entries make shards of about 2,000.
const SHARD_COUNT: usize = 512;
/// A larger shard frees its memory when it becomes empty.
const EMPTY_SHARD_CAPACITY_MAX: usize = 64;

/// A key of a [`ShardedMap`].
pub(crate) trait ShardKey: Copy + Ord + Hash {
    /// Returns evenly distributed bits that depend only on the key, so that simulations are reproducible.
    fn shard_bits(&self) -> usize;
}

/// A map that is split into many hash maps. A single one would move all its entries each time it doubles.
pub(crate) struct ShardedMap<K, V> {
    /// Empty until the first insertion.
    shards: Vec<IdMap<K, V>>,
    len: usize,
}

/// The position of a scan of a [`ShardedMap`]. The default is the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardCursor(usize);

impl<K, V> Default for ShardedMap<K, V> {
    fn default() -> Self {
        Self {
            shards: Vec::new(),
            len: 0,
        }
    }
}

impl<K: ShardKey, V> ShardedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.shards.get(shard_index(key))?.get(key)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.shards.get_mut(shard_index(key))?.get_mut(key)
    }

    pub(crate) fn get_or_insert_with(&mut self, key: K, create: impl FnOnce() -> V) -> &mut V {
        self.shards.resize_with(SHARD_COUNT, IdMap::default);
        let entry = self.shards[shard_index(&key)].entry(key);
        self.len += usize::from(matches!(entry, Entry::Vacant(_)));
        entry.or_insert_with(create)
    }

    pub(crate) fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let shard = self.shards.get_mut(shard_index(key))?;
        let value = shard.remove(key)?;
        if shard.is_empty() && shard.capacity() > EMPTY_SHARD_CAPACITY_MAX {
            shard.shrink_to_fit();
        }
        self.len -= 1;
        Some(value)
    }

    /// Removes the entries for whose keys `keep` returns false.
    pub(crate) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        for shard in &mut self.shards {
            shard.retain(|key, _| keep(key));
        }
        self.len = self.shards.iter().map(IdMap::len).sum();
    }

    /// Returns all keys, in no particular order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = K> {
        self.shards
            .iter()
            .flat_map(IdMap::keys)
            .inspect(|_| count_access())
            .copied()
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.shards
            .iter_mut()
            .flat_map(IdMap::values_mut)
            .inspect(|_| count_access())
    }

    /// Returns the sorted keys of the slice at `cursor`, and the position of the next slice, if any. A scan returns each key that
    /// stays in the map exactly once.
    pub(crate) fn key_slice(&self, cursor: ShardCursor) -> (Vec<K>, Option<ShardCursor>) {
        let (mut keys, mut next) = (Vec::new(), cursor.0);
        while let Some(shard) = self.shards.get(next).filter(|_| keys.len() < SLICE_POOLS) {
            keys.extend(shard.keys().copied());
            next += 1;
        }
        keys.sort_unstable();
        (keys, (next < self.shards.len()).then_some(ShardCursor(next)))
    }
}

fn shard_index(key: &impl ShardKey) -> usize {
    count_access();
    key.shard_bits() % SHARD_COUNT
}

impl ShardKey for weir_rules::RowKey {
    fn shard_bits(&self) -> usize {
        self.key.0 as usize
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    impl ShardKey for usize {
        fn shard_bits(&self) -> usize {
            *self
        }
    }

    #[test]
    fn a_scan_returns_each_lasting_key_once_while_the_map_changes() {
        let mut map = ShardedMap::<usize, ()>::default();
        let lasting: BTreeSet<_> = (0..20_000).map(|key| 3 * key).collect();
        for key in &lasting {
            map.get_or_default(*key);
        }
        let (mut cursor, mut seen, mut added) = (Some(ShardCursor::default()), BTreeSet::new(), 0);
        while let Some(at) = cursor {
            let (keys, next) = map.key_slice(at);
            assert!(keys.is_sorted() && keys.len() < 2 * SLICE_POOLS);
            assert!(keys.into_iter().all(|key| seen.insert(key)));
            for _ in 0..100 {
                added += 1;
                map.get_or_default(3 * added + 1);
                map.get_or_default(3 * added + 2);
                assert_eq!(map.remove(&(3 * added + 2)), Some(()));
            }
            cursor = next;
        }
        assert!(seen.is_superset(&lasting));
        assert_eq!(map.len(), lasting.len() + added);
        map.retain(|key| key % 3 == 0);
        assert_eq!(map.len(), lasting.len());
    }
}
