//! The exchanges that hold concurrency slots, as the upstream would count them.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_core::limit::{KeyHash, Permit};

use super::oracle::Violation;
use super::world::{Event, World};

/// See the module.
#[derive(Default)]
pub(super) struct Slots {
    /// Each with its node and its client.
    held: BTreeMap<u64, (usize, KeyHash, Permit)>,
    in_flight: BTreeMap<KeyHash, usize>,
    serial: u64,
    /// The most exchanges of one client that were in flight at once.
    pub(super) peak: usize,
}

impl Slots {
    /// Ends the exchanges of a node that has stopped.
    pub(super) fn abandon(&mut self, node: usize) {
        for (_, client, _) in self.held.values().filter(|(holder, ..)| *holder == node) {
            self.in_flight.entry(*client).and_modify(|count| *count -= 1);
        }
        self.held.retain(|_, (holder, ..)| *holder != node);
    }
}

impl World {
    /// Keeps the slots of `permit` for as long as its exchange `lasts`.
    pub(super) fn hold_slots(&mut self, node: usize, client: KeyHash, permit: Permit, lasts: Duration) {
        if permit.is_empty() {
            return;
        }
        let slots = &mut self.waits.slots;
        slots.serial += 1;
        slots.held.insert(slots.serial, (node, client, permit));
        let in_flight = slots.in_flight.entry(client).or_default();
        *in_flight += 1;
        slots.peak = slots.peak.max(*in_flight);
        let holder = slots.serial;
        self.after(lasts, Event::Release { holder });
    }

    pub(super) fn release_slots(&mut self, holder: u64) -> Result<(), Violation> {
        let Some((node, client, mut permit)) = self.waits.slots.held.remove(&holder) else {
            return Ok(());
        };
        self.waits
            .slots
            .in_flight
            .entry(client)
            .and_modify(|count| *count -= 1);
        if permit.release() {
            self.announce(node, &[])
        } else {
            Ok(())
        }
    }
}
