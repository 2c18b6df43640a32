//! The records about a client, and their merge functions. Each merge is commutative, associative and idempotent.

use std::time::Duration;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use weir_rules::{KeyHash, RuleId, UnixMillis, WindowLimit};

use super::table::Record;

/// How long an override is retained after it ends. While it is retained, a snapshot or a partitioned node cannot restore an
/// older override of the same client. A removal record is instead retained until the table is full.
pub(super) const OVERRIDE_RETENTION: Duration = Duration::from_secs(35 * 86_400);
/// The longest valid name in a record. The largest `limits.name_bytes` is below this.
const NAME_BYTES_MAX: usize = 8192;
/// The most limits in an override: twelve windows, a bucket and a concurrency limit.
const LIMITS_PER_OVERRIDE_MAX: usize = 14;

/// Identifies one client under one rule, including the rule's tiers. IDs sort by key first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct ClientId {
    key: u128,
    rule_family: u64,
}

impl ClientId {
    /// Creates the ID of `key` under the rule with this [`family_id`](super::family_id).
    #[must_use]
    pub fn new(family: RuleId, key: KeyHash) -> Self {
        Self {
            key: key.0,
            rule_family: family.0,
        }
    }

    /// Returns the client's key.
    #[must_use]
    pub fn key(self) -> KeyHash {
        KeyHash(self.key)
    }

    /// Returns the ID of the rule.
    #[must_use]
    pub fn rule_family(self) -> RuleId {
        RuleId(self.rule_family)
    }
}

/// The kind of an [`Override`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum OverrideKind {
    /// The override's limits replace the rule's limits of the same kind and period.
    Limits,
    /// All requests are denied.
    Ban,
}

/// An operator's change for one client. The latest write wins.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Override {
    /// The client.
    pub client: ClientId,
    /// The client's limits. Empty for a ban and for a removal.
    pub limits: LimitList,
    /// The client's name. Empty if it is unknown or a credential.
    pub name: String,
    pub(super) written_at_millis: u64,
    /// The end of the override in Unix milliseconds. Zero for a removal.
    pub(super) expires_at_millis: u64,
}

impl Override {
    /// The end of an override that lasts until it is removed.
    pub const FOREVER: UnixMillis = UnixMillis(u64::MAX);

    /// Returns the time of the change.
    #[must_use]
    pub fn written_at(&self) -> UnixMillis {
        UnixMillis(self.written_at_millis)
    }

    /// Returns the time at which the override ends.
    #[must_use]
    pub fn expires_at(&self) -> UnixMillis {
        UnixMillis(self.expires_at_millis)
    }

    /// Returns whether the override applies at `now`.
    #[must_use]
    pub fn is_active(&self, now: UnixMillis) -> bool {
        self.expires_at() > now
    }
}

impl Record for Override {
    const IS_OVERRIDE: bool = true;

    fn client(&self) -> ClientId {
        self.client
    }

    fn merge(&mut self, other: Self) -> bool {
        let rank = |it: &Self| {
            let times = (it.written_at_millis, it.expires_at_millis);
            (times, it.limits.to_strings(), it.name.clone())
        };
        let is_newer = rank(&other) > rank(self);
        if is_newer {
            *self = other;
        }
        is_newer
    }

    fn is_expired(&self, now: UnixMillis) -> bool {
        self.expires_at_millis != 0
            && self.written_at().max(self.expires_at()).plus(OVERRIDE_RETENTION) <= now
    }

    fn ends_at(&self) -> UnixMillis {
        self.expires_at()
    }

    fn last_used(&self) -> UnixMillis {
        self.written_at()
            .max(UnixMillis(self.expires_at_millis.saturating_sub(1)))
    }

    fn is_valid(&self) -> bool {
        self.name.len() <= NAME_BYTES_MAX
    }

    fn remove_name(&mut self) {
        self.name.clear();
    }
}

/// A list of limits, encoded as text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LimitList(pub Vec<WindowLimit>);

impl LimitList {
    /// Returns each limit as it is written in the configuration.
    #[must_use]
    pub fn to_strings(&self) -> Vec<String> {
        self.0.iter().map(ToString::to_string).collect()
    }
}

impl Encode for LimitList {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.to_strings().encode(encoder)
    }
}

impl<Context> Decode<Context> for LimitList {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let texts = Vec::<String>::decode(decoder)?;
        if texts.len() > LIMITS_PER_OVERRIDE_MAX {
            return Err(DecodeError::Other("too many limits"));
        }
        let limits: Result<_, _> = texts.iter().map(|text| text.parse()).collect();
        limits.map(Self).map_err(|_| DecodeError::Other("invalid limit"))
    }
}

bincode::impl_borrow_decode!(LimitList);

/// The name of a client, and the tier of its last request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct ClientProfile {
    /// The client, or a synthetic key under which usage reports store their labels and limits.
    pub(super) client: ClientId,
    /// The client's name. Empty if it is unknown or a credential.
    pub(super) name: String,
    pub(super) tier: TierHistory,
    pub(super) expires_at_millis: u64,
}

/// The last change of a client's tier. The latest one wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(super) struct TierHistory {
    pub(super) changed_at_millis: u64,
    pub(super) current: u64,
    pub(super) previous_tier_id: u64,
}

impl TierHistory {
    /// Returns the history after a request under `tier` at `now`.
    pub(super) fn after_request(known: Option<Self>, tier: RuleId, now: UnixMillis) -> Self {
        match known {
            Some(known) if known.current == tier.0 => known,
            known => Self {
                changed_at_millis: known.map_or(now.0, |known| {
                    now.0.max(known.changed_at_millis.saturating_add(1))
                }),
                current: tier.0,
                previous_tier_id: known.map_or(tier.0, |known| known.current),
            },
        }
    }

    pub(super) fn tier_at(self, time: UnixMillis) -> RuleId {
        RuleId(if self.changed_at_millis > time.0 {
            self.previous_tier_id
        } else {
            self.current
        })
    }
}

impl Record for ClientProfile {
    const IS_OVERRIDE: bool = false;

    fn client(&self) -> ClientId {
        self.client
    }

    fn merge(&mut self, other: Self) -> bool {
        let before = (self.tier, self.expires_at_millis);
        self.tier = self.tier.max(other.tier);
        self.expires_at_millis = self.expires_at_millis.max(other.expires_at_millis);
        // Nodes can truncate names differently.
        let has_better_name = (other.name.len(), &other.name) > (self.name.len(), &self.name);
        if has_better_name {
            self.name = other.name;
        }
        has_better_name || before != (self.tier, self.expires_at_millis)
    }

    fn is_expired(&self, now: UnixMillis) -> bool {
        self.expires_at_millis <= now.0
    }

    fn ends_at(&self) -> UnixMillis {
        UnixMillis(self.expires_at_millis)
    }

    fn last_used(&self) -> UnixMillis {
        self.ends_at()
    }

    fn is_valid(&self) -> bool {
        self.name.len() <= NAME_BYTES_MAX
    }

    fn remove_name(&mut self) {
        self.name.clear();
    }
}
