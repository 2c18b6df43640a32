//! One request's places in the queues of the endpoints that are at their connection limit. All workers share these queues.

use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use super::endpoint_pool::EndpointPool;
use crate::runtime::deferred::{BoxedFuture, boxed};
use crate::upstream::client::connection_limit::ConnectionPermit;
use crate::upstream::cluster::target::HttpVersion;

/// The most endpoints that one request waits for, which bounds its memory.
const ENDPOINTS_MAX: usize = 32;
/// How often a request checks the endpoints beyond that number.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A wait for a permit of any of several endpoints. Dropping it passes unused permits on to the next requests.
#[derive(Default)]
pub(crate) struct PermitWait(Vec<Place>);

struct Place {
    pool: Rc<EndpointPool>,
    /// Yields `None` if the pool no longer needs a permit.
    permit: BoxedFuture<'static, Option<ConnectionPermit>>,
}

/// Lets a pool use a permit until this is dropped.
pub(crate) struct Grant(Rc<EndpointPool>);

impl PermitWait {
    /// Sets the pools to wait for. The request keeps the places that it already has in their queues.
    pub(crate) fn set_pools<'p>(
        &mut self,
        pools: impl Iterator<Item = &'p Rc<EndpointPool>>,
        protocol: Option<HttpVersion>,
    ) {
        let mut known = std::mem::take(&mut self.0);
        for pool in pools
            .filter(|pool| pool.needs_only_permit(protocol))
            .take(ENDPOINTS_MAX)
        {
            self.0.push(
                match known.iter().position(|place| Rc::ptr_eq(&place.pool, pool)) {
                    Some(index) => known.swap_remove(index),
                    None => Place {
                        pool: Rc::clone(pool),
                        permit: boxed(wait_for_permit(Rc::clone(pool), protocol)),
                    },
                },
            );
        }
    }

    /// Whether there may be further pools, whose free permits do not end the wait.
    pub(crate) fn is_partial(&self) -> bool {
        self.0.len() == ENDPOINTS_MAX
    }

    /// Waits until one of the pools has capacity. Cancel safe.
    pub(crate) async fn next_grant(&mut self) -> Grant {
        poll_fn(|cx| {
            for (index, place) in self.0.iter_mut().enumerate() {
                if let Poll::Ready(permit) = place.permit.as_mut().poll(cx) {
                    place.pool.granted_permit.replace(permit);
                    return Poll::Ready(Grant(self.0.swap_remove(index).pool));
                }
            }
            Poll::Pending
        })
        .await
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.0.granted_permit.take();
    }
}

async fn wait_for_permit(pool: Rc<EndpointPool>, protocol: Option<HttpVersion>) -> Option<ConnectionPermit> {
    // A request that cannot use its permits must not keep its timeout and other tasks from running.
    tokio::task::coop::consume_budget().await;
    tokio::select! {
        permit = pool.limit().acquire() => Some(permit),
        () = pool.limit().wait_for_http2(), if pool.is_exempt_if_http2(protocol) => None,
    }
}
