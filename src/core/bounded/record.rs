//! The atomic, versioned record in which a replica publishes its roster.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use weir_rules::UnixMillis;

use crate::replica::{Generation, NodeId, ReplicaId};

/// What one replica says of the roster. Only its owner changes it; whoever hears two versions keeps the
/// newer one. All instants are by the clock of whoever wrote them first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RosterRecord {
    /// Rises with every change within one generation of the owner.
    pub version: u64,
    /// Whom the owner counts, and its clock when it began to.
    #[serde(default, with = "entries")]
    pub members: BTreeMap<ReplicaId, UnixMillis>,
    /// Who spends nothing in windows that start after the instant.
    #[serde(default, with = "entries")]
    pub departed: BTreeMap<ReplicaId, UnixMillis>,
    /// The owner's clock when it began to leave: it takes no share from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaving_at: Option<UnixMillis>,
    /// Whether the owner has ever taken a share.
    #[serde(default)]
    pub active: bool,
    /// Where dead members were reached: who joins later never met them, and has to know them when they are back.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", with = "entries")]
    pub addresses: BTreeMap<ReplicaId, SocketAddr>,
}

/// Why a text is no record. The record held before stays.
#[derive(Debug, Error)]
pub enum RecordError {
    /// Longer than [`RosterRecord::BYTES_MAX`].
    #[error("roster record of {0} bytes exceeds the maximum size")]
    TooLong(usize),
    /// More entries than a roster holds.
    #[error("roster record with {0} entries exceeds the maximum number of entries")]
    TooMany(usize),
    /// Not JSON of the expected form.
    #[error("malformed roster record: {0}")]
    Malformed(#[from] serde_json::Error),
}

impl RosterRecord {
    /// Most members, and most departed, that a record holds: with every entry at its longest, a record still
    /// fits one membership datagram, beyond which it would reach nobody.
    pub const ENTRIES_MAX: usize = 256;
    /// Longest text: every entry at its longest, a node id of 64 bytes and two numbers of 20 digits.
    pub const BYTES_MAX: usize = 2 * Self::ENTRIES_MAX * 112 + 256;

    /// The record as text, for a membership key-value. Addresses that would make it too long are left out.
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

    /// Reads a record; fields it does not know are ignored, those that are absent are empty.
    ///
    /// # Errors
    /// When the text is too long, malformed, or holds too many entries.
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

/// Maps as lists of `[node, generation, value]`, since JSON keys are only texts. Of a repeated entry the
/// later instant counts, which is the careful reading of both maps.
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
