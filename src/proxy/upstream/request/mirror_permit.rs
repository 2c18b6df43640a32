//! Limits the mirrored requests in flight to one upstream. No client waits for them, so they need their own limit.

use std::rc::Rc;

use crate::upstream::load_balancer::worker::WorkerUpstream;

/// The maximum number of mirrored requests in flight per worker and upstream. It limits the bodies and connections that a
/// stalled upstream can hold.
const MIRRORS_IN_FLIGHT_MAX: u32 = 100;

/// A permit for one mirrored request in flight, released on drop.
pub(crate) struct MirrorPermit(Rc<WorkerUpstream>);

impl MirrorPermit {
    /// Returns a permit, or `None` if `upstream` is at the limit.
    pub(crate) fn try_acquire(upstream: &Rc<WorkerUpstream>) -> Option<Self> {
        let in_flight = upstream.mirrors_in_flight.get();
        (in_flight < MIRRORS_IN_FLIGHT_MAX).then(|| {
            upstream.mirrors_in_flight.set(in_flight + 1);
            Self(Rc::clone(upstream))
        })
    }

    /// Returns the upstream that receives the mirrored request.
    pub(crate) fn upstream(&self) -> &WorkerUpstream {
        &self.0
    }

    /// Returns the largest body that is buffered for mirroring, which is the same limit as for retries.
    pub(crate) fn body_bytes_max(&self) -> usize {
        self.0.state.config.retries.body_bytes_max
    }
}

impl Drop for MirrorPermit {
    fn drop(&mut self) {
        self.0.mirrors_in_flight.set(self.0.mirrors_in_flight.get() - 1);
    }
}
