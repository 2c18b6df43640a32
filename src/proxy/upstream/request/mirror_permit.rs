//! Limits the mirrored requests in flight to one upstream. No client waits for them, so they need their own limit.

use std::rc::Rc;

use crate::upstream::load_balancer::worker::Upstream;

/// Most copies that one worker has under way to one upstream, so that one that hangs holds few bodies and connections.
const UNDER_WAY_MAX: u32 = 100;

/// A copy that is under way, until this is dropped.
pub(crate) struct Copying(Rc<Upstream>);

impl Copying {
    /// `None` while there are enough.
    pub(crate) fn begin(upstream: &Rc<Upstream>) -> Option<Self> {
        let others = upstream.copies.get();
        (others < UNDER_WAY_MAX).then(|| {
            upstream.copies.set(others + 1);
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

impl Drop for Copying {
    fn drop(&mut self) {
        self.0.copies.set(self.0.copies.get() - 1);
    }
}
