//! The token bucket of a rule: its shape for each client, and the transfer of its levels when the rule changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{
    CompanionKind, KeyHash, LimitKind, Period, RowKey, RuleId, RuleIdHasher, SyncMode, UnixMillis,
    WindowLimit,
};

use super::balance::PoolShape;
use crate::clients::{ClientId, OverrideKind};
use crate::counters::Counters;
use crate::lease::pool::{Pool, PoolKey, PoolSharing};
use crate::table::register::Registers;

/// Changes of per-client limits are batched for this long, because each update reads all of them.
const CLIENT_SHAPE_REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// The buckets of all rules, by ID.
pub(crate) type Buckets = BTreeMap<RuleId, Bucket>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bucket {
    pub(crate) id: RuleId,
    pub(crate) shape: PoolShape,
    pub(crate) mode: SyncMode,
    /// The rule's family ID, if per-client limits can override the rule.
    pub(crate) family_id: Option<RuleId>,
}

/// A snapshot of the shapes (burst and rate) of all buckets, including per-client runtime limits.
///
/// A bucket's replicated register stores a time, so converting it to tokens requires the rate. Nodes apply a rate change at
/// different times, so only the arbiter of a key converts the key's register. The arbiter uses the shapes in this snapshot,
/// regardless of the shapes that lease holders report.
#[derive(Default)]
pub(crate) struct BucketShapes {
    buckets: Arc<Buckets>,
    /// The buckets by the ID of their level rows.
    by_level_id: Buckets,
    client_shapes: BTreeMap<PoolKey, PoolShape>,
    /// The version of the per-client limits, and the earliest expiry among them.
    client_limits_version: u64,
    next_override_expires_at: Option<UnixMillis>,
    updated_at: UnixMillis,
}

impl BucketShapes {
    pub(crate) fn get(&self, key: PoolKey) -> Option<PoolShape> {
        let base = self.buckets.get(&key.rule)?.shape;
        Some(self.client_shapes.get(&key).copied().unwrap_or(base))
    }

    pub(crate) fn mode(&self, key: PoolKey) -> Option<SyncMode> {
        Some(self.buckets.get(&key.rule)?.mode)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    /// Returns the pool whose level is in `row`, and its bucket with the client's shape.
    pub(crate) fn bucket_of_level_row(&self, row: &RowKey) -> Option<(PoolKey, Bucket)> {
        let bucket = *self.by_level_id.get(&row.rule)?;
        let key = PoolKey {
            rule: bucket.id,
            key: row.key,
        };
        let shape = self.get(key)?;
        Some((key, Bucket { shape, ..bucket }))
    }

    /// Returns a new snapshot at `now`, or `None` if this one is still current.
    pub(crate) fn rebuild_if_stale(&self, counters: &Counters, now: UnixMillis) -> Option<Self> {
        let store = counters.client_store();
        let new_buckets = counters.pools().buckets_if_changed(&self.buckets);
        let version = store.limit_overrides_version();
        let clients_changed = version != self.client_limits_version
            || self.next_override_expires_at.is_some_and(|at| at <= now);
        let is_recent = (self.updated_at..self.updated_at.plus(CLIENT_SHAPE_REFRESH_INTERVAL)).contains(&now);
        if new_buckets.is_none() && (!clients_changed || is_recent) {
            return None;
        }
        let buckets = new_buckets.unwrap_or_else(|| Arc::clone(&self.buckets));
        let mut families: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for bucket in buckets.values() {
            if let Some(family) = bucket.family_id {
                families.entry(family).or_default().push(*bucket);
            }
        }
        let (mut clients, mut expires_at) = (BTreeMap::new(), None);
        if !families.is_empty() {
            store.for_each(OverrideKind::Limits, now, |record| {
                for bucket in families.get(&record.client.rule_family()).into_iter().flatten() {
                    let mut limits = record.limits.0.iter();
                    if let Some(shape) = limits.find_map(|limit| override_shape(bucket.shape, limit)) {
                        let (rule, key) = (bucket.id, record.client.key());
                        clients.insert(PoolKey { rule, key }, shape);
                        expires_at = expires_at.into_iter().chain([record.expires_at()]).min();
                    }
                }
            });
        }
        Some(Self {
            by_level_id: buckets
                .values()
                .map(|bucket| (bucket.id.companion(CompanionKind::BucketLevel), *bucket))
                .collect(),
            buckets,
            client_shapes: clients,
            client_limits_version: version,
            next_override_expires_at: expires_at,
            updated_at: now,
        })
    }

    /// Returns whether any bucket has an ID that `old` lacks.
    pub(crate) fn has_new_bucket_ids(&self, old: &Self) -> bool {
        self.buckets.keys().any(|id| !old.buckets.contains_key(id))
    }

    /// Returns whether a bucket of `old` has another mode or shape now.
    pub(crate) fn has_changed_buckets(&self, old: &Self) -> bool {
        let has_changed = |new: &Bucket, old: &Bucket| (new.mode, new.shape) != (old.mode, old.shape);
        self.buckets
            .iter()
            .any(|(id, bucket)| old.buckets.get(id).is_some_and(|old| has_changed(bucket, old)))
    }

    /// Converts the levels of the clients whose own limit has changed since `old`. A shared bucket is converted only if this
    /// node `arbitrates` its key.
    pub(crate) fn convert_client_levels(
        &self,
        old: &Self,
        counters: &Counters,
        arbitrates: impl Fn(KeyHash) -> bool,
        now: UnixMillis,
    ) {
        let keys = BTreeSet::from_iter(self.client_shapes.keys().chain(old.client_shapes.keys()).copied());
        for key in keys {
            let shapes = old.get(key).zip(self.get(key)).filter(|(from, to)| from != to);
            let Some(((from, to), bucket)) = shapes.zip(self.buckets.get(&key.rule)) else {
                continue;
            };
            let registers = Registers::for_pool(counters, key, bucket.mode);
            let previous = old.buckets.get(&key.rule);
            let has_same_rule = previous.is_some_and(|previous| previous.shape == bucket.shape);
            if bucket.is_shared_with_peers(counters) {
                if arbitrates(key.key) {
                    convert_level((registers, from), (registers, to), true, now);
                }
            } else if has_same_rule && registers.bucket_level(from.level_scale(), now).full_at > now {
                // Only the client's limit has changed. Convert now, because a pool with the old shape may no longer exist at
                // the client's next request.
                let convert = |pool: &mut Pool, _| pool.convert_shape(registers, [from, to], now);
                counters.pools().with_pool(key, Some((from, now)), convert);
            }
        }
    }
}

impl Bucket {
    /// Returns the bucket's shape for the client `key`, with its runtime limit applied.
    pub(crate) fn shape_of(self, counters: &Counters, key: KeyHash, now: UnixMillis) -> PoolShape {
        client_shape(self.shape, self.family_id, counters, key, now)
    }

    pub(super) fn is_shared_with_peers(self, counters: &Counters) -> bool {
        counters.pools().is_shared(self.mode == SyncMode::Gossip)
    }

    /// Returns the keys that have a level register. Scans the counter table.
    fn saved_keys(self, counters: &Counters) -> BTreeSet<KeyHash> {
        let (levels, mut keys) = (self.id.companion(CompanionKind::BucketLevel), BTreeSet::new());
        counters.for_each_live_row(|_, view| keys.extend((view.key.rule == levels).then_some(view.key.key)));
        keys
    }

    /// Takes over the levels of `previous`, which is this bucket before its rule changed. If the bucket ID changed, every node
    /// copies the levels. If the ID is the same and the bucket is shared, the conversion is left to the arbiters. A node that
    /// may yet find peers leaves it to its first sweep. The caller must request a rescan, which sends the new levels.
    pub(crate) fn inherit_levels(self, previous: Self, counters: &Counters, now: UnixMillis) {
        if previous.id != self.id {
            counters.pools().save_bucket_levels(previous, counters, now);
        } else if previous.shape == self.shape
            || self.is_shared_with_peers(counters)
            || self.mode == SyncMode::Gossip && counters.pools().is_discovering_peers()
        {
            return;
        }
        // Levels left from an earlier use of this ID are obsolete, because they are stored as refill times at an old rate.
        let is_obsolete =
            previous.id == self.id || counters.pools().record_bucket_id_change(previous.id, self.id);
        let mut keys = previous.saved_keys(counters);
        if is_obsolete && previous.id != self.id {
            keys.extend(self.saved_keys(counters));
        }
        for key in keys {
            let [mut from, to] = [previous, self].map(|bucket| {
                let mut registers =
                    Registers::for_pool(counters, PoolKey { rule: bucket.id, key }, self.mode);
                registers.is_sent_by_rescan = true;
                (registers, bucket.shape_of(counters, key, now))
            });
            if previous.id == self.id
                && !counters.audits_local_mode()
                && from.0.bucket_level(from.1.level_scale(), now).full_at > now
            {
                // After a switch back from local mode, the new epoch also replaces the levels of peers. With an audit, those are
                // the levels of separate buckets.
                from.0.mode = SyncMode::Gossip;
            }
            convert_level(from, to, is_obsolete, now);
            let pool = PoolKey { rule: self.id, key };
            if previous.id != self.id && self.is_shared_with_peers(counters) {
                // A lease from an earlier use of this ID ignores the new level.
                counters
                    .pools()
                    .with_pool(pool, None, |pool, _| pool.reset_held_lease());
            } else if previous.id != self.id {
                // An unshared bucket has no arbiter. Load the level into the pool now, because a later change of the client's
                // limit converts only the pool.
                let (registers, shape) = to;
                counters.pools().with_pool(pool, Some((shape, now)), |pool, _| {
                    pool.advance_to(shape, now);
                    pool.load(registers, PoolSharing::default(), now);
                });
            }
        }
    }
}

/// Copies a bucket's deficit from the `source` registers to the `target` registers.
///
/// Nodes that applied the rule change earlier may already have spent tokens from the target, so the target's level is normally
/// only lowered. The level is overwritten if it `is_obsolete`, or if the source has a newer epoch.
fn convert_level(
    (source, from): (Registers<'_>, PoolShape),
    (target, to): (Registers<'_>, PoolShape),
    is_obsolete: bool,
    now: UnixMillis,
) {
    let (mut balance, saved) = (
        source.load_balance(from, now),
        target.bucket_level(to.level_scale(), now),
    );
    balance.resize(from, to);
    balance.needs_new_epoch = is_obsolete || balance.saved_level.epoch > saved.epoch;
    balance.saved_level = saved;
    target.save_balance(&mut balance, to, Duration::ZERO, now);
}

/// Returns the `base` shape of a pool, or its override if the client `key` has a runtime limit in the rule `family`.
pub(crate) fn client_shape(
    base: PoolShape,
    family: Option<RuleId>,
    counters: &Counters,
    key: KeyHash,
    now: UnixMillis,
) -> PoolShape {
    let store = counters.client_store();
    let client = family.map(|family| ClientId::new(family, key));
    let custom = client.and_then(|client| store.find_limit(client, now, |limit| override_shape(base, limit)));
    custom.unwrap_or(base)
}

/// Returns the shape of a client's `limit` if it can override the `base` shape.
fn override_shape(base: PoolShape, limit: &WindowLimit) -> Option<PoolShape> {
    match limit.kind() {
        LimitKind::Bucket { burst } if base.is_bucket() => {
            Some(bucket_shape(*limit, burst)).filter(|shape| shape.period_millis == base.period_millis)
        }
        LimitKind::Concurrency if !base.is_bucket() => Some(PoolShape::slots(limit.limit.hits())),
        _ => None,
    }
}

/// Returns the ID of a rule's bucket. It depends on the `period`, which is the unit of the level.
pub(crate) fn bucket_id(ids: RuleIdHasher, period: Period) -> RuleId {
    ids.id(&format!("rate/{period}"))
}

pub(crate) fn bucket_shape(rate: WindowLimit, burst: u64) -> PoolShape {
    PoolShape {
        capacity: burst,
        tokens_per_period: rate.limit.hits(),
        period_millis: u64::try_from(rate.period.nominal().as_millis()).unwrap_or(u64::MAX),
    }
}
