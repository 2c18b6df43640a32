//! The exchanges that have concurrency slots or holds, as the upstream would count them.

use std::collections::BTreeMap;

use weir_core::KeyHash;
use weir_core::decide::Reservation;
use weir_core::lease::Permit;

/// See the module.
#[derive(Default)]
pub(crate) struct Slots {
    pub(crate) held: BTreeMap<u64, Held>,
    pub(crate) in_flight: BTreeMap<KeyHash, usize>,
    pub(crate) serial: u64,
    /// The most exchanges of one client that were in flight at once.
    pub(crate) peak: usize,
}

pub(crate) struct Held {
    pub(crate) node: usize,
    pub(crate) client: KeyHash,
    pub(crate) permit: Permit,
    pub(crate) reservation: Option<Reservation>,
    pub(crate) cost: u64,
}

impl Slots {
    #[cfg(test)]
    pub(crate) fn has_requests(&self, node: usize) -> bool {
        self.held.values().any(|held| held.node == node)
    }

    /// Ends the exchanges of a node that has stopped.
    pub(crate) fn abandon(&mut self, node: usize) {
        for (_, held) in self.held.extract_if(.., |_, held| held.node == node) {
            self.in_flight.entry(held.client).and_modify(|count| *count -= 1);
        }
    }
}
