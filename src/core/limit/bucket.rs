//! The token bucket of a rule: its shape for each client, and the transfer of its levels when the rule changes.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use weir_rules::{
    Companion, KeyHash, LimitKind, Period, Qualifier, RuleId, RuleIds, SyncMode, UnixMillis, WindowLimit,
};

use super::clients::{ClientId, OverrideKind};
use super::counters::Counters;
use super::pool::{PoolKey, Shape};
use super::register::Registers;

/// Changed limits of clients are collected for this long, because each update reads all of them.
const CLIENTS_INTERVAL: Duration = Duration::from_millis(100);

/// The IDs of the buckets in other units are cached for at most this many periods.
const ALIAS_PERIODS_MAX: usize = 64;
/// A node remembers the time zones and start days of at most this many IDs.
const QUALIFIERS_MAX: usize = 1 << 16;

/// The buckets of all rules, by ID.
pub(super) type Buckets = BTreeMap<RuleId, Bucket>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bucket {
    pub(super) id: RuleId,
    /// Derives its IDs in other units. `None` if the rule has a second bucket, which the library permits.
    pub(super) ids: Option<RuleIds>,
    /// A part of the ID, but not of the shape.
    pub(super) qualifier: Qualifier,
    pub(super) shape: Shape,
    pub(super) mode: SyncMode,
    /// Its rule counts only some statuses, so most tokens are returned.
    pub(super) has_holds: bool,
    /// The rule's family ID, if clients can have limits of their own.
    pub(super) client_limits: Option<RuleId>,
}

/// The shapes of all buckets at one time, with the runtime limits of clients.
#[derive(Default)]
pub(crate) struct BucketShapes {
    buckets: Arc<Buckets>,
    clients: BTreeMap<PoolKey, Shape>,
    /// By the length and the qualifier of a period: the ID that each bucket would have with it, and its own ID.
    aliases: BTreeMap<(u64, Qualifier), BTreeMap<RuleId, RuleId>>,
    qualifiers: Qualifiers,
    /// The version of the clients' limits, and the first end of one.
    version: u64,
    expires_at: Option<UnixMillis>,
    at: UnixMillis,
}

/// The key and the shape of one client's bucket before and after a change of the limits.
pub(crate) struct BucketChange {
    pub(crate) from: (PoolKey, Shape),
    pub(crate) to: (PoolKey, Shape),
}

/// The qualifiers of the IDs that this node or a peer has had. Clones share their content, because a request can use a new ID
/// before the gossip thread has read the new rules.
#[derive(Clone, Default)]
pub(crate) struct Qualifiers(Arc<RwLock<BTreeMap<RuleId, Qualifier>>>);

impl Qualifiers {
    pub(crate) fn of(&self, rule: RuleId) -> Qualifier {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        known.get(&rule).copied().unwrap_or_default()
    }

    pub(crate) fn insert(&self, rule: RuleId, qualifier: Qualifier) {
        if qualifier == Qualifier::NONE || self.of(rule) == qualifier {
            return;
        }
        let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= QUALIFIERS_MAX {
            known.pop_first();
        }
        known.insert(rule, qualifier);
    }
}

impl BucketShapes {
    pub(crate) fn of(&self, key: PoolKey) -> Option<Shape> {
        let usual = self.buckets.get(&key.rule)?.shape;
        Some(self.clients.get(&key).copied().unwrap_or(usual))
    }

    pub(crate) fn has_holds(&self, rule: RuleId) -> bool {
        self.buckets.get(&rule).is_some_and(|bucket| bucket.has_holds)
    }

    /// Like [`BucketShapes::of`], with the limit that the client has `now`.
    pub(crate) fn current(&self, key: PoolKey, counters: &Counters, now: UnixMillis) -> Option<Shape> {
        Some(self.buckets.get(&key.rule)?.shape_of(counters, key.key, now))
    }

    /// Returns this node's key for a bucket that a peer has in other units, as `key` with `shape`.
    pub(crate) fn resolve_alias(&mut self, key: PoolKey, shape: Shape) -> Option<PoolKey> {
        let rule = self.own_id(key.rule, shape)?;
        Some(PoolKey { rule, ..key })
    }

    pub(crate) fn qualifiers(&self) -> &Qualifiers {
        &self.qualifiers
    }

    fn own_id(&mut self, alias: RuleId, shape: Shape) -> Option<RuleId> {
        if !shape.is_bucket() || self.buckets.contains_key(&alias) {
            return None;
        }
        let units = (shape.period_millis, self.qualifiers.of(alias));
        if self.aliases.len() >= ALIAS_PERIODS_MAX && !self.aliases.contains_key(&units) {
            self.aliases.pop_first();
        }
        let aliases = self.aliases.entry(units).or_insert_with(|| {
            let buckets = self.buckets.values();
            let buckets = buckets.filter_map(|bucket| Some((bucket.ids?, bucket.id)));
            let aliases_in = |period| buckets.clone().map(move |(ids, id)| (bucket_id(ids, period), id));
            periods_of(units).flat_map(aliases_in).collect()
        });
        aliases.get(&alias).copied()
    }

    /// Returns the shapes at `now`, if they may differ from these.
    pub(crate) fn successor(&self, counters: &Counters, now: UnixMillis) -> Option<Self> {
        let (store, new_buckets) = (
            counters.client_store(),
            counters.pools().buckets_after(&self.buckets),
        );
        let version = store.limits_version();
        let has_other_clients = version != self.version || self.expires_at.is_some_and(|at| at <= now);
        let is_recent = (self.at..self.at.plus(CLIENTS_INTERVAL)).contains(&now);
        if new_buckets.is_none() && (!has_other_clients || is_recent) {
            return None;
        }
        let buckets = new_buckets.unwrap_or_else(|| Arc::clone(&self.buckets));
        let mut families: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for bucket in buckets.values() {
            if let Some(family) = bucket.client_limits {
                families.entry(family).or_default().push(*bucket);
            }
        }
        let (mut clients, mut expires_at) = (BTreeMap::new(), None);
        if !families.is_empty() {
            store.for_each(OverrideKind::Limits, now, |record| {
                for bucket in families.get(&record.client.family()).into_iter().flatten() {
                    let mut limits = record.limits.0.iter();
                    if let Some(shape) = limits.find_map(|limit| replacement(bucket.shape, limit)) {
                        let (rule, key) = (bucket.id, record.client.key());
                        clients.insert(PoolKey { rule, key }, shape);
                        expires_at = expires_at.into_iter().chain([record.until()]).min();
                    }
                }
            });
        }
        Some(Self {
            buckets,
            clients,
            aliases: BTreeMap::new(),
            qualifiers: counters.pools().qualifiers().clone(),
            version,
            expires_at,
            at: now,
        })
    }

    pub(crate) fn differs_from(&self, other: &Self) -> bool {
        self.buckets != other.buckets || self.clients != other.clients
    }

    /// Returns the keys of shared buckets that may have a register in another shape or under another ID.
    pub(crate) fn changes_since(&self, former: &mut Self, counters: &Counters) -> Vec<BucketChange> {
        let clients = self.clients.keys().chain(former.clients.keys());
        let mut keys = Vec::from_iter(clients.copied());
        // A node that decides alone converts its registers with the change.
        let is_shared = |bucket: &Bucket| counters.pools().is_shared(bucket.mode == SyncMode::Gossip);
        for (&rule, bucket) in self.buckets.iter().filter(|(_, bucket)| is_shared(bucket)) {
            let id = former.own_id(rule, bucket.shape).unwrap_or(rule);
            let Some(previous) = former.buckets.get(&id) else {
                continue;
            };
            if (previous.id, previous.shape) != (rule, bucket.shape) {
                let saved = bucket.keys_to_convert(*previous, counters);
                keys.extend(saved.into_iter().map(|key| PoolKey { rule, key }));
            }
        }
        keys.retain(|key| self.buckets.get(&key.rule).is_some_and(is_shared));
        keys.sort_unstable();
        keys.dedup();
        let changes = keys.into_iter().filter_map(|key| {
            let shape = self.of(key)?;
            let previous = former.resolve_alias(key, shape).unwrap_or(key);
            let (from, to) = ((previous, former.of(previous)?), (key, shape));
            (from != to).then_some(BucketChange { from, to })
        });
        changes.collect()
    }
}

impl Bucket {
    /// Returns its shape with the runtime limit of the client `key`.
    fn shape_of(self, counters: &Counters, key: KeyHash, now: UnixMillis) -> Shape {
        client_shape(self.shape, self.client_limits, counters, key, now)
    }

    /// Returns the keys that have a level register under its ID or that of `previous`, in order. Scans the counter table.
    fn keys_to_convert(self, previous: Self, counters: &Counters) -> Vec<KeyHash> {
        let levels = [previous.id, self.id].map(|id| id.companion(Companion::Level));
        let mut keys = Vec::new();
        counters
            .for_each_live(|_, view| keys.extend(levels.contains(&view.key.rule).then_some(view.key.key)));
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Takes over the levels of `previous`, the same bucket before a change of its rule.
    pub(super) fn inherit_levels(self, previous: Self, counters: &Counters, now: UnixMillis) {
        if (previous.id, previous.shape) == (self.id, self.shape) {
            return;
        }
        let pools = counters.pools();
        let is_shared = pools.is_shared(self.mode == SyncMode::Gossip);
        for key in self.keys_to_convert(previous, counters) {
            let registers = |rule| Registers {
                counters,
                rule,
                key,
                mode: self.mode,
            };
            let (from, to) = (
                previous.shape_of(counters, key, now),
                self.shape_of(counters, key, now),
            );
            let (source, target) = (registers(previous.id), registers(self.id));
            let level = source.level(from, now).converted(from, to);
            let saved_full_at = target.full_at(to.fill_time(), now);
            let is_due = if !is_shared {
                true
            } else if previous.id == self.id {
                // The arbiter converts the register. One of another length must not be missing until then.
                saved_full_at == UnixMillis::default()
            } else {
                // The arbiter converts the register, and may already have. Until then, the bucket must not seem full.
                saved_full_at <= now
            };
            if is_due {
                target.set_level(to, level, now);
            }
        }
        pools.convert((previous.id, previous.shape), (self.id, self.shape), now);
    }
}

/// Returns the shape of a pool with the runtime limit that the client `key` of the rule `family` has.
pub(super) fn client_shape(
    usual: Shape,
    family: Option<RuleId>,
    counters: &Counters,
    key: KeyHash,
    now: UnixMillis,
) -> Shape {
    let (store, client) = (
        counters.client_store(),
        family.map(|family| ClientId::new(family, key)),
    );
    let own = client.and_then(|client| store.find_limit(client, now, |limit| replacement(usual, limit)));
    own.unwrap_or(usual)
}

/// Returns the shape of a client's `limit`, if that replaces the `usual` one.
fn replacement(usual: Shape, limit: &WindowLimit) -> Option<Shape> {
    match limit.kind() {
        LimitKind::Bucket { burst } if usual.is_bucket() => {
            Some(bucket_shape(*limit, burst)).filter(|shape| shape.period_millis == usual.period_millis)
        }
        LimitKind::Concurrency if !usual.is_bucket() => Some(Shape::slots(limit.limit.hits())),
        _ => None,
    }
}

/// Returns the ID of a rule's bucket. It depends on the `period`, which is the unit of the level.
pub(super) fn bucket_id(ids: RuleIds, period: Period) -> RuleId {
    ids.of(&format!("rate/{period}"))
}

/// Returns the periods that can have this length and qualifier.
fn periods_of((millis, qualifier): (u64, Qualifier)) -> impl Iterator<Item = Period> {
    let length = Duration::from_millis(millis);
    qualifier
        .period(length)
        .into_iter()
        .chain(Period::try_every(length))
}

pub(super) fn bucket_shape(rate: WindowLimit, burst: u64) -> Shape {
    Shape {
        capacity: burst,
        rate: rate.limit.hits(),
        period_millis: u64::try_from(rate.period.nominal().as_millis()).unwrap_or(u64::MAX),
    }
}

#[cfg(test)]
pub(crate) fn id_and_shape(rule: &super::Rule, rate: WindowLimit, burst: u64) -> (RuleId, Shape) {
    (
        bucket_id(RuleIds::of_rule(rule), rate.period),
        bucket_shape(rate, burst),
    )
}
