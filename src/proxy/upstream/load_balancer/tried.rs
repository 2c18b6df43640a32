//! The endpoints at which one request has failed.

use std::rc::Rc;
use std::time::Instant;

use smallvec::SmallVec;

use crate::upstream::pool::endpoint_pool::Pool;

/// The failed endpoints of one request, without repetitions.
#[derive(Default)]
pub(crate) struct TriedEndpoints {
    pools: SmallVec<[Rc<Pool>; 3]>,
    has_unreachable: bool,
}

impl TriedEndpoints {
    pub(crate) fn add(&mut self, pool: &Rc<Pool>) {
        if !self.contains(pool) {
            self.pools.push(Rc::clone(pool));
        }
    }

    /// Adds an endpoint to which no connection could be made.
    pub(crate) fn add_unreachable(&mut self, pool: &Rc<Pool>) {
        self.add(pool);
        self.has_unreachable = true;
    }

    pub(crate) fn contains(&self, pool: &Rc<Pool>) -> bool {
        self.pools.iter().any(|tried| Rc::ptr_eq(tried, pool))
    }

    pub(crate) fn count(&self) -> usize {
        self.pools.len()
    }

    pub(crate) fn has_unreachable(&self) -> bool {
        self.has_unreachable
    }

    /// Ends the ejection of an endpoint that served the request in place of an unreachable one.
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub(crate) fn record_success(&self, pool: &Pool) {
        if self.has_unreachable {
            pool.state.readmit(&pool.endpoint, Instant::now());
        }
    }
}
