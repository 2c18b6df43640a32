//! The exchanges that hold concurrency slots, as the upstream would count them.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_core::limit::Permit;

use super::oracle::Violation;
use super::world::{Event, World};

/// See the module.
#[derive(Default)]
pub(super) struct Slots {
    /// Each with its node.
    held: BTreeMap<u64, (usize, Permit)>,
    serial: u64,
    /// The most exchanges that were in flight at once.
    pub(super) peak: usize,
}

impl Slots {
    /// Ends the exchanges of a node that has stopped.
    pub(super) fn abandon(&mut self, node: usize) {
        self.held.retain(|_, (holder, _)| *holder != node);
    }
}

impl World {
    /// Keeps the slots of `permit` for as long as its exchange `lasts`.
    pub(super) fn hold_slots(&mut self, node: usize, permit: Permit, lasts: Duration) {
        if permit.is_empty() {
            return;
        }
        let slots = &mut self.waits.slots;
        slots.serial += 1;
        slots.held.insert(slots.serial, (node, permit));
        slots.peak = slots.peak.max(slots.held.len());
        let holder = slots.serial;
        self.after(lasts, Event::Release { holder });
    }

    pub(super) fn release_slots(&mut self, holder: u64) -> Result<(), Violation> {
        let Some((node, mut permit)) = self.waits.slots.held.remove(&holder) else {
            return Ok(());
        };
        if permit.release() {
            self.announce(node, &[])
        } else {
            Ok(())
        }
    }
}
