//! A bounded map of mergeable records, with a log of their changes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bincode::{Decode, Encode};
use weir_rules::{KeyHash, RuleId, UnixMillis};

use super::record::ClientId;

/// The most log entries that one batch covers.
const BATCH_ENTRIES_MAX: usize = 64;
/// The most memory that decoding one record may claim.
const RECORD_BYTES_MAX: usize = 16 << 10;
/// The source of a change that this node made.
pub(super) const LOCAL: u64 = 0;

/// A value of a state-based CRDT.
pub(super) trait Record: Clone + Encode + Decode<()> + Send + Sync {
    fn client(&self) -> ClientId;
    /// Merges `other` into this record, and returns whether it changed.
    fn merge(&mut self, other: Self) -> bool;
    fn is_expired(&self, now: UnixMillis) -> bool;
    /// Returns whether it may be dropped early, to make room.
    fn is_dispensable(&self, now: UnixMillis) -> bool;
    /// Checks the bounds of a record from a peer.
    fn is_valid(&self) -> bool;
    fn remove_name(&mut self);
}

/// A table as replication and snapshots see it.
pub(crate) trait Stream {
    /// Returns the version of the newest change.
    fn head(&self) -> u64;
    /// Encodes the records whose versions follow `versions.start`, up to and including `versions.end`. Returns them with the
    /// last version that they cover.
    fn read(&self, versions: Range<u64>, options: ReadOptions) -> (Vec<u8>, u64);
    /// Merges the output of [`Stream::read`] from the peer `source`. Returns false if it is malformed.
    fn merge_encoded(&self, bytes: &[u8], source: u64, now: UnixMillis) -> bool;
    /// Removes the expired records of one shard. Each `turn` selects another.
    fn sweep(&self, turn: usize, now: UnixMillis);
}

/// The arguments of [`Stream::read`].
#[derive(Clone, Copy)]
pub(crate) struct ReadOptions {
    /// A single record can exceed this.
    pub(crate) bytes_max: usize,
    /// Omit the records that came from this peer.
    pub(crate) except_from: Option<u64>,
    pub(crate) has_names: bool,
}

/// Records with their versions.
type Shard<R> = BTreeMap<ClientId, (R, u64)>;

/// See the module. A shard is locked before the log.
pub(super) struct Table<R> {
    shards: Box<[RwLock<Shard<R>>]>,
    /// The client and the source of each record, by version.
    log: Mutex<BTreeMap<u64, (ClientId, u64)>>,
    head: AtomicU64,
    len: AtomicUsize,
    len_max: usize,
    /// The rules that have had a record since the start.
    families: RwLock<BTreeSet<RuleId>>,
}

impl<R: Record> Table<R> {
    pub(super) fn new(shards: usize, len_max: usize) -> Self {
        Self {
            shards: (0..shards).map(|_| RwLock::default()).collect(),
            log: Mutex::default(),
            head: AtomicU64::new(0),
            len: AtomicUsize::new(0),
            len_max,
            families: RwLock::default(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len.load(Relaxed)
    }

    pub(super) fn families(&self) -> RwLockReadGuard<'_, BTreeSet<RuleId>> {
        read(&self.families)
    }

    /// Calls `look` with the record of `client`, if there is one.
    pub(super) fn get<T>(&self, client: ClientId, look: impl FnOnce(&R) -> T) -> Option<T> {
        let shard = read(self.shard(client.key()));
        shard.get(&client).map(|(record, _)| look(record))
    }

    /// Returns the first result of `look` for the records of `key` under all rules.
    pub(super) fn find_by_key<T>(&self, key: KeyHash, look: impl Fn(&R) -> Option<T>) -> Option<T> {
        let all = ClientId::new(RuleId(0), key)..=ClientId::new(RuleId(u64::MAX), key);
        let shard = read(self.shard(key));
        shard.range(all).find_map(|(_, (record, _))| look(record))
    }

    pub(super) fn for_each(&self, mut visit: impl FnMut(&R)) {
        for shard in &self.shards {
            read(shard).values().for_each(|(record, _)| visit(record));
        }
    }

    /// Merges `record`. Returns false if the table has no room for it.
    pub(super) fn merge(&self, record: R, source: u64, now: UnixMillis) -> bool {
        if record.is_expired(now) {
            return true;
        }
        let client = record.client();
        let mut shard = write(self.shard(client.key()));
        if let Some((known, version)) = shard.get_mut(&client) {
            if known.merge(record) {
                // The result can contain more than the source sent, so it goes to every peer.
                *version = self.append(Some(*version), client, LOCAL);
            }
            return true;
        }
        if self.len() >= self.len_max && !self.drop_oldest_dispensable(&mut shard, now) {
            return false;
        }
        if !self.families().contains(&client.family()) {
            write(&self.families).insert(client.family());
        }
        self.len.fetch_add(1, Relaxed);
        shard.insert(client, (record, self.append(None, client, source)));
        true
    }

    /// Looks at a few records only, because a full table can be hit on every request.
    fn drop_oldest_dispensable(&self, shard: &mut Shard<R>, now: UnixMillis) -> bool {
        let sample = shard.iter().take(BATCH_ENTRIES_MAX);
        let dispensable = sample.filter(|(_, (record, _))| record.is_dispensable(now));
        let oldest = dispensable
            .map(|(client, (_, version))| (*version, *client))
            .min();
        let Some((version, client)) = oldest else {
            return false;
        };
        shard.remove(&client);
        self.unlog(version);
        true
    }

    fn append(&self, replaced: Option<u64>, client: ClientId, source: u64) -> u64 {
        let mut log = self.log();
        if let Some(replaced) = replaced {
            log.remove(&replaced);
        }
        let version = self.head.fetch_add(1, SeqCst) + 1;
        log.insert(version, (client, source));
        version
    }

    fn unlog(&self, version: u64) {
        self.log().remove(&version);
        self.len.fetch_sub(1, Relaxed);
    }

    fn shard(&self, key: KeyHash) -> &RwLock<Shard<R>> {
        &self.shards[key.0 as usize % self.shards.len()]
    }

    fn log(&self) -> MutexGuard<'_, BTreeMap<u64, (ClientId, u64)>> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<R: Record> Stream for Table<R> {
    fn head(&self) -> u64 {
        self.head.load(SeqCst)
    }

    fn read(&self, versions: Range<u64>, options: ReadOptions) -> (Vec<u8>, u64) {
        let range = (Bound::Excluded(versions.start), Bound::Included(versions.end));
        let entries: Vec<_> = {
            let log = self.log();
            let entries = log.range(range).take(BATCH_ENTRIES_MAX);
            entries.map(|(version, entry)| (*version, *entry)).collect()
        };
        let (mut bytes, mut covered) = (Vec::new(), versions.start);
        for &(version, (client, source)) in &entries {
            if options.except_from != Some(source)
                && let Some(mut record) = self.get(client, R::clone)
            {
                if !options.has_names {
                    record.remove_name();
                }
                let length = bytes.len();
                bincode::encode_into_std_write(record, &mut bytes, bincode::config::standard())
                    .expect("writing to a Vec does not fail");
                if length > 0 && bytes.len() > options.bytes_max {
                    bytes.truncate(length);
                    return (bytes, covered);
                }
            }
            covered = version;
        }
        let is_complete = entries.len() < BATCH_ENTRIES_MAX;
        (bytes, if is_complete { versions.end } else { covered })
    }

    fn merge_encoded(&self, mut bytes: &[u8], source: u64, now: UnixMillis) -> bool {
        let config = bincode::config::standard().with_limit::<RECORD_BYTES_MAX>();
        while !bytes.is_empty() {
            match bincode::decode_from_slice::<R, _>(bytes, config) {
                Ok((record, used)) if record.is_valid() => {
                    self.merge(record, source, now);
                    bytes = bytes.get(used..).unwrap_or_default();
                }
                _ => return false,
            }
        }
        true
    }

    fn sweep(&self, turn: usize, now: UnixMillis) {
        if self.len() == 0 {
            return;
        }
        write(&self.shards[turn % self.shards.len()]).retain(|_, (record, version)| {
            let is_expired = record.is_expired(now);
            if is_expired {
                self.unlog(*version);
            }
            !is_expired
        });
    }
}

// A panic under one of these locks leaves every record whole.
fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
}
