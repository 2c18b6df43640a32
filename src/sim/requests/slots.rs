//! Tracks the admitted requests in flight that have concurrency slots or provisional charges (holds).

use std::collections::BTreeMap;

use weir_core::KeyHash;
use weir_core::decide::Reservation;
use weir_core::lease::Permit;

/// The admitted requests in flight that occupy concurrency slots or have provisional charges (holds).
#[derive(Default)]
pub(crate) struct ActiveExchanges {
    pub(crate) by_id: BTreeMap<u64, ActiveExchange>,
    pub(crate) in_flight_by_client: BTreeMap<KeyHash, usize>,
    pub(crate) last_id: u64,
    /// The most exchanges of one client that were in flight at once.
    pub(crate) in_flight_peak: usize,
}

pub(crate) struct ActiveExchange {
    pub(crate) node: usize,
    pub(crate) client: KeyHash,
    pub(crate) permit: Permit,
    pub(crate) reservation: Option<Reservation>,
    pub(crate) response_cost: u64,
}

impl ActiveExchanges {
    #[cfg(test)]
    pub(crate) fn has_requests(&self, node: usize) -> bool {
        self.by_id.values().any(|held| held.node == node)
    }

    /// Ends the exchanges of a node that has stopped.
    pub(crate) fn end_all_on_node(&mut self, node: usize) {
        for (_, held) in self.by_id.extract_if(.., |_, held| held.node == node) {
            let in_flight = self.in_flight_by_client.entry(held.client);
            in_flight.and_modify(|count| *count -= 1);
        }
    }
}
