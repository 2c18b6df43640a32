//! Caches the parsed rosters, handoff records and runtime limits that peers publish.
//!
//! Does no I/O. Each version of a value is parsed once, because views are rebuilt far more often than records change.

use std::collections::BTreeMap;
use std::sync::Arc;

use weir_core::bounded::{HandoffRecord, RosterRecord};
use weir_core::membership::LimitChanges;
use weir_core::replica::ReplicaId;
use weir_telemetry::log::debug;

/// The version and text of a chitchat value, if its key is present.
pub(crate) type VersionedValue<'a> = Option<(u64, &'a str)>;

/// The cache of the parsed records of each replica.
#[derive(Debug, Default)]
pub(crate) struct PeerRecords {
    rosters: BTreeMap<ReplicaId, CachedRecord<RosterRecord>>,
    handoffs: BTreeMap<ReplicaId, CachedRecord<HandoffRecord>>,
    limit_changes: BTreeMap<ReplicaId, CachedRecord<LimitChanges>>,
    malformed_count: u64,
}

/// The last seen version of a value, and the last record that was parsed successfully.
#[derive(Debug)]
struct CachedRecord<T> {
    version: u64,
    record: Option<Arc<T>>,
}

impl PeerRecords {
    /// Returns the roster record in `value`, or the previous record if `value` is malformed.
    pub(crate) fn roster(
        &mut self,
        owner: &ReplicaId,
        value: VersionedValue<'_>,
    ) -> Option<Arc<RosterRecord>> {
        let parse = |text: &str| RosterRecord::from_text(text).map_err(|error| error.to_string());
        get_or_parse(&mut self.rosters, owner, value, parse, &mut self.malformed_count)
    }

    /// Like [`PeerRecords::roster`], for handoff records.
    pub(crate) fn handoff(
        &mut self,
        owner: &ReplicaId,
        value: VersionedValue<'_>,
    ) -> Option<Arc<HandoffRecord>> {
        let parse = |text: &str| HandoffRecord::from_text(text).map_err(|error| error.to_string());
        get_or_parse(&mut self.handoffs, owner, value, parse, &mut self.malformed_count)
    }

    /// Like [`PeerRecords::roster`], for runtime limit overrides.
    pub(crate) fn limit_changes(
        &mut self,
        owner: &ReplicaId,
        value: VersionedValue<'_>,
    ) -> Option<Arc<LimitChanges>> {
        let parse = LimitChanges::from_text;
        let cache = &mut self.limit_changes;
        get_or_parse(cache, owner, value, parse, &mut self.malformed_count)
    }

    /// Removes the records of all replicas that are not `known`.
    pub(crate) fn retain(&mut self, known: impl Fn(&ReplicaId) -> bool) {
        self.rosters.retain(|replica, _| known(replica));
        self.handoffs.retain(|replica, _| known(replica));
        self.limit_changes.retain(|replica, _| known(replica));
    }

    /// Returns the number of malformed values since startup.
    pub(crate) fn malformed_count(&self) -> u64 {
        self.malformed_count
    }
}

fn get_or_parse<T>(
    cache: &mut BTreeMap<ReplicaId, CachedRecord<T>>,
    owner: &ReplicaId,
    value: VersionedValue<'_>,
    parse: impl FnOnce(&str) -> Result<T, String>,
    malformed: &mut u64,
) -> Option<Arc<T>> {
    let (version, text) = value?;
    if let Some(cached) = cache.get(owner).filter(|cached| cached.version == version) {
        return cached.record.clone();
    }
    let record = match parse(text) {
        Ok(record) => Some(Arc::new(record)),
        Err(error) => {
            debug!(replica = %owner, %error, "ignoring invalid record from peer");
            *malformed += 1;
            cache.get(owner).and_then(|cached| cached.record.clone())
        }
    };
    let result = record.clone();
    cache.insert(owner.clone(), CachedRecord { version, record });
    result
}

#[cfg(test)]
mod tests {
    use weir_core::replica::Generation;

    use super::*;

    #[test]
    fn a_record_is_read_once_per_version_and_one_that_cannot_be_read_changes_nothing() {
        let owner = ReplicaId {
            node: "a".parse().unwrap(),
            generation: Generation(1),
        };
        let mut records = PeerRecords::default();
        assert_eq!(records.roster(&owner, None), None);
        let first = records.roster(&owner, Some((4, "{\"version\":7}"))).unwrap();
        assert_eq!(first.version, 7);
        let again = records.roster(&owner, Some((4, "{\"version\":7}"))).unwrap();
        assert!(Arc::ptr_eq(&first, &again));
        for _ in 0..2 {
            let kept = records.roster(&owner, Some((5, "{"))).unwrap();
            assert_eq!((kept.version, records.malformed_count()), (7, 1));
        }
        assert_eq!(
            records
                .roster(&owner, Some((6, "{\"version\":8}")))
                .unwrap()
                .version,
            8
        );
        assert_eq!(records.handoff(&owner, Some((6, "[]"))), None);
        records.retain(|_| false);
        assert_eq!(records.malformed_count(), 2);
        assert!(records.rosters.is_empty() && records.handoffs.is_empty());
    }
}
