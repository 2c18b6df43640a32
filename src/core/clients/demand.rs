//! Reads the counts from which a node derives the peak demand of its clients.

use weir_rules::{RowKey, RuleId};

use super::Clients;
use crate::table::{BusiestWindows, ClientHits};

impl Clients<'_> {
    /// Returns the busiest of the rows that have expired since the last call. The first call starts the recording.
    #[must_use]
    pub fn take_busiest_expired_rows(self) -> BusiestWindows {
        self.limiter.counters().take_busiest_removed_rows()
    }

    /// Returns the busiest rows of `counter` that are still in the table. Scans the table.
    #[must_use]
    pub fn busiest_live_rows(self, counter: RuleId) -> BusiestWindows {
        self.limiter.counters().busiest_live_rows(counter)
    }

    /// Returns the hits of `row`, if it is in the table.
    #[must_use]
    pub fn hits_of_row(self, row: &RowKey) -> Option<ClientHits> {
        let counters = self.limiter.counters();
        let group = counters.find_group(row.rule, row.window)?;
        let (found, counts) = counters.peek(&group, group.fingerprint(row.key));
        found.map(|_| ClientHits::new(&group, row.key, counts))
    }

    /// Returns a number that changes whenever the active rules do.
    #[must_use]
    pub fn rules_generation(self) -> u64 {
        self.limiter.table().generation
    }

    /// Returns the length to which the names of clients are truncated; zero if none may be kept.
    #[must_use]
    pub fn name_bytes_max(self) -> usize {
        self.limiter.names().bytes_max()
    }
}
