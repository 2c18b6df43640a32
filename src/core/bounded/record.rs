//! The atomic, versioned record in which a replica publishes its roster.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use weir_rules::UnixMillis;

use crate::replica::{Generation, NodeId, ReplicaId};

/// One replica's published view of the roster. Only that replica changes the record, and receivers keep the highest version.
/// Each timestamp comes from the clock of the replica that first recorded it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RosterRecord {
    /// Increases with every change within one incarnation of the owner.
    pub version: u64,
    /// The members of the owner's roster, each with the time at which the owner added it. The owner's own entry has a time up
    /// to which windows start too early for it to share them.
    #[serde(default, with = "entries")]
    pub members: BTreeMap<ReplicaId, UnixMillis>,
    /// The departed replicas, each with its departure time. A replica spends no tokens in windows that start after its
    /// departure time.
    #[serde(default, with = "entries")]
    pub departed: BTreeMap<ReplicaId, UnixMillis>,
    /// The time at which the owner began to leave. It takes no share from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaving_at: Option<UnixMillis>,
    /// Whether the owner has ever taken a share.
    #[serde(default)]
    pub active: bool,
    /// The last addresses of dead members, so that nodes that join later can recognize their restarts. An entry for the owner
    /// itself says that it has joined with `min_roster: all`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "entries")]
    pub addresses: BTreeMap<ReplicaId, SocketAddr>,
}

/// The error from parsing a roster record. The previously received record stays in use.
#[derive(Debug, Error)]
pub enum RecordError {
    /// The text is longer than [`RosterRecord::BYTES_MAX`].
    #[error("roster record of {0} bytes exceeds the maximum size")]
    TooLong(usize),
    /// The record has more than [`RosterRecord::ENTRIES_MAX`] entries in one map.
    #[error("roster record with {0} entries exceeds the maximum number of entries")]
    TooMany(usize),
    /// The text is not JSON of the expected form.
    #[error("malformed roster record: {0}")]
    Malformed(#[from] serde_json::Error),
}

impl RosterRecord {
    /// The maximum number of members in a record, and also the maximum number of departed replicas. It ensures that a record
    /// fits in one membership datagram, even with the longest entries. A larger record could not be delivered.
    pub const ENTRIES_MAX: usize = 256;
    /// The maximum serialized size, assuming the longest entries: a node ID of 64 bytes and two numbers of 20 digits.
    pub const BYTES_MAX: usize = 2 * Self::ENTRIES_MAX * 112 + 256;

    /// Returns whether `owner`, whose record this is, knows every replica that may hold a share.
    pub(super) fn has_joined(&self, owner: &ReplicaId) -> bool {
        self.active || self.addresses.contains_key(owner)
    }

    /// Records that `owner` has joined, and takes no share of windows that start up to `too_early`. The marker is an address,
    /// because this released struct cannot gain a field. Every release prefers the address that membership reports.
    pub(super) fn mark_joined(&mut self, owner: &ReplicaId, too_early: UnixMillis) {
        self.addresses
            .insert(owner.clone(), (Ipv4Addr::UNSPECIFIED, 0).into());
        self.members
            .entry(owner.clone())
            .and_modify(|own| *own = too_early.max(*own));
    }

    /// Serializes the record as JSON, for a membership key-value pair. Omits the addresses if they would make it too long.
    #[must_use]
    pub fn to_text(&self) -> String {
        let write = |record: &Self| {
            serde_json::to_string(record).expect("maps are written as lists, so no key can fail to serialise")
        };
        let text = write(self);
        if text.len() <= Self::BYTES_MAX {
            return text;
        }
        write(&Self {
            addresses: BTreeMap::new(),
            ..self.clone()
        })
    }

    /// Parses a record. Unknown fields are ignored, and missing ones are empty.
    ///
    /// # Errors
    /// The text is too long, is malformed, or has too many entries.
    pub fn from_text(text: &str) -> Result<Self, RecordError> {
        if text.len() > Self::BYTES_MAX {
            return Err(RecordError::TooLong(text.len()));
        }
        let record: Self = serde_json::from_str(text)?;
        let entries = record.members.len().max(record.departed.len());
        let entries = entries.max(record.addresses.len());
        if entries > Self::ENTRIES_MAX {
            return Err(RecordError::TooMany(entries));
        }
        Ok(record)
    }
}

/// Serializes maps as lists of `[node, generation, value]`, because JSON keys must be strings. For a duplicate entry the later
/// time wins, which is the conservative choice for both members and departed replicas.
mod entries {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{BTreeMap, Generation, NodeId, ReplicaId};

    pub(super) fn serialize<S: Serializer, T: Serialize>(
        map: &BTreeMap<ReplicaId, T>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(map.iter().map(|(id, value)| (&id.node, id.generation, value)))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>, T: Deserialize<'de> + Ord + Copy>(
        deserializer: D,
    ) -> Result<BTreeMap<ReplicaId, T>, D::Error> {
        let list = Vec::<(NodeId, Generation, T)>::deserialize(deserializer)?;
        let mut map = BTreeMap::new();
        for (node, generation, value) in list {
            let entry = map.entry(ReplicaId { node, generation }).or_insert(value);
            *entry = value.max(*entry);
        }
        Ok(map)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_reads_back_and_a_later_version_of_the_format_is_understood() {
        let id = |node: &str, generation| ReplicaId {
            node: node.parse().unwrap(),
            generation: Generation(generation),
        };
        let record = RosterRecord {
            version: 7,
            members: BTreeMap::from([(id("a", 1), UnixMillis(5)), (id("a", 2), UnixMillis(6))]),
            departed: BTreeMap::from([(id("b", 1), UnixMillis(9))]),
            leaving_at: Some(UnixMillis(11)),
            active: true,
            addresses: BTreeMap::from([(id("a", 1), "[fd00::1]:7000".parse().unwrap())]),
        };
        let text = record.to_text();
        assert_eq!(RosterRecord::from_text(&text).unwrap(), record);
        let newer = text.replacen('{', "{\"later\":[1],", 1);
        assert_eq!(RosterRecord::from_text(&newer).unwrap(), record);
        let sparse = RosterRecord::from_text("{\"version\":3}").unwrap();
        assert_eq!(
            (sparse.version, sparse.members.len(), sparse.active),
            (3, 0, false)
        );
        let twice = RosterRecord::from_text("{\"version\":1,\"members\":[[\"a\",1,9],[\"a\",1,4]]}").unwrap();
        assert_eq!(twice.members[&id("a", 1)], UnixMillis(9));
    }

    #[test]
    fn the_largest_record_reads_back_and_one_entry_more_is_refused() {
        let entries = |count: usize| {
            let entry = |n| {
                let node = format!("{n:064}").parse().unwrap();
                let generation = Generation(u64::MAX);
                (ReplicaId { node, generation }, UnixMillis(u64::MAX))
            };
            (0..count).map(entry).collect::<BTreeMap<_, _>>()
        };
        let mut record = RosterRecord {
            version: u64::MAX,
            members: entries(RosterRecord::ENTRIES_MAX),
            departed: entries(RosterRecord::ENTRIES_MAX),
            leaving_at: Some(UnixMillis(u64::MAX)),
            active: true,
            addresses: BTreeMap::new(),
        };
        assert_eq!(RosterRecord::from_text(&record.to_text()).unwrap(), record);
        let address = SocketAddr::from(([10, 0, 0, 1], 7000));
        let located = RosterRecord {
            addresses: record.members.keys().map(|id| (id.clone(), address)).collect(),
            ..record.clone()
        };
        assert_eq!(RosterRecord::from_text(&located.to_text()).unwrap(), record);
        record.departed.clear();
        record.members = entries(RosterRecord::ENTRIES_MAX + 1);
        let refused = RosterRecord::from_text(&record.to_text());
        assert!(matches!(refused, Err(RecordError::TooMany(257))), "{refused:?}");
        let long = " ".repeat(RosterRecord::BYTES_MAX + 1);
        assert!(matches!(
            RosterRecord::from_text(&long),
            Err(RecordError::TooLong(_))
        ));
        assert!(RosterRecord::from_text("{\"version\":1,\"members\":[[\"bad name\",1,1]]}").is_err());
    }
}
