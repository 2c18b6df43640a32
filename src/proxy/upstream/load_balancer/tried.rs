//! The endpoints at which one request has failed.

use std::rc::Rc;
use std::time::Instant;

use smallvec::SmallVec;

use crate::upstream::pool::endpoint_pool::EndpointPool;

/// The failed endpoints of one request, without repetitions.
#[derive(Default)]
pub(crate) struct TriedEndpoints {
    pools: SmallVec<[Rc<EndpointPool>; 3]>,
    has_unreachable: bool,
}

impl TriedEndpoints {
    pub(crate) fn add(&mut self, pool: &Rc<EndpointPool>) {
        if !self.contains(pool) {
            self.pools.push(Rc::clone(pool));
        }
    }

    /// Adds an endpoint to which no connection could be made.
    pub(crate) fn add_unreachable(&mut self, pool: &Rc<EndpointPool>) {
        self.add(pool);
        self.has_unreachable = true;
    }

    pub(crate) fn contains(&self, pool: &Rc<EndpointPool>) -> bool {
        self.pools.iter().any(|tried| Rc::ptr_eq(tried, pool))
    }

    pub(crate) fn count(&self) -> usize {
        self.pools.len()
    }

    pub(crate) fn has_unreachable(&self) -> bool {
        self.has_unreachable
    }

    /// Ends the ejection of the endpoint of `pool`, if that endpoint served the request because another endpoint was
    /// unreachable.
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub(crate) fn readmit_fallback_endpoint(&self, pool: &EndpointPool) {
        if self.has_unreachable {
            pool.upstream_state.readmit(&pool.endpoint, Instant::now());
        }
    }
}
