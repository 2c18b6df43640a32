//! The true admitted counts, recorded independently of the code under test.

use std::collections::BTreeMap;
use std::time::Duration;

use thiserror::Error;
use weir_core::RowKey;
use weir_core::replica::ReplicaId;

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("at {at:?}: {what}")]
pub struct Violation {
    /// The virtual time of the violation.
    pub at: Duration,
    /// A description of the violation and its location.
    pub what: String,
}

/// The true record of all admissions, by counter and by admitting replica.
#[derive(Clone, Debug, Default)]
pub struct Oracle {
    admitted_hits: BTreeMap<RowKey, BTreeMap<ReplicaId, u64>>,
    /// The number of requests offered.
    pub offered: u64,
    /// The number of requests admitted.
    pub total: u64,
}

impl Oracle {
    /// Records an admitted request.
    pub fn admit(&mut self, row: RowKey, by: &ReplicaId, hits: u64) {
        self.count(row, by, hits);
        self.total += 1;
    }

    /// Adds `hits` to one of a request's rows, without counting the request.
    pub fn count(&mut self, row: RowKey, by: &ReplicaId, hits: u64) {
        let by_replica = self.admitted_hits.entry(row).or_default();
        *by_replica.entry(by.clone()).or_default() += hits;
    }

    /// Returns the hits that `replica` admitted for `row`.
    #[must_use]
    pub fn admitted_by(&self, row: &RowKey, replica: &ReplicaId) -> u64 {
        let hits = self.admitted_hits.get(row).and_then(|by| by.get(replica));
        hits.copied().unwrap_or(0)
    }

    /// Returns each replica that admitted hits for `row`, with their number.
    #[deprecated(note = "`rows` has it for every counter")]
    pub fn admitted_of(&self, row: &RowKey) -> impl Iterator<Item = (&ReplicaId, u64)> {
        let by = self.admitted_hits.get(row).into_iter().flatten();
        by.map(|(replica, hits)| (replica, *hits))
    }

    /// Returns the hits that all replicas admitted for `row`.
    #[must_use]
    pub fn admitted(&self, row: &RowKey) -> u64 {
        self.admitted_hits.get(row).map_or(0, |by| by.values().sum())
    }

    /// Returns every counter that has admissions, with the hits of each replica.
    pub fn rows(&self) -> impl Iterator<Item = (&RowKey, &BTreeMap<ReplicaId, u64>)> {
        self.admitted_hits.iter()
    }
}
