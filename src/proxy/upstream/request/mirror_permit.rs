//! Limits the mirrored requests in flight to one upstream. No client waits for them, so they need their own limit.

use std::rc::Rc;

use crate::upstream::load_balancer::worker::Upstream;

/// Most copies that one worker has under way to one upstream, so that one that hangs holds few bodies and connections.
const IN_FLIGHT_MAX: u32 = 100;

/// A copy that is under way, until this is dropped.
pub(crate) struct MirrorPermit(Rc<Upstream>);

impl MirrorPermit {
    /// `None` while there are enough.
    pub(crate) fn try_acquire(upstream: &Rc<Upstream>) -> Option<Self> {
        let in_flight = upstream.mirrors_in_flight.get();
        (in_flight < IN_FLIGHT_MAX).then(|| {
            upstream.mirrors_in_flight.set(in_flight + 1);
            Self(Rc::clone(upstream))
        })
    }

    /// Where it goes.
    pub(crate) fn upstream(&self) -> &Upstream {
        &self.0
    }

    /// The largest body that is kept for a copy: that which is kept for another try.
    pub(crate) fn body_bytes_max(&self) -> usize {
        self.0.state.config.retries.body_bytes_max
    }
}

impl Drop for MirrorPermit {
    fn drop(&mut self) {
        self.0.mirrors_in_flight.set(self.0.mirrors_in_flight.get() - 1);
    }
}
