//! Holds the concurrency slots of a request.

use std::sync::Arc;

use weir_core::lease::Permit;

use super::announce::GossipWaker;

/// The concurrency slots of a request. Dropping this value releases the slots, and notifies the nodes that are waiting for a
/// slot.
#[derive(Default)]
pub struct Slots(Option<Box<(Permit, GossipWaker)>>);

impl Slots {
    /// Adds the slots of `permit`.
    pub fn add(&mut self, permit: Permit, wake: &GossipWaker) {
        match &mut self.0 {
            Some(held) => held.0.merge(permit),
            None if permit.is_empty() => {}
            None => self.0 = Some(Box::new((permit, Arc::clone(wake)))),
        }
    }
}

impl Drop for Slots {
    #[inline]
    fn drop(&mut self) {
        if let Some(held) = &mut self.0
            && held.0.release()
        {
            drop((held.1)());
        }
    }
}
