//! One worker's load balancer for one upstream: selects an endpoint, and reserves a connection to it.
//!
//! - `view`: follows changes of the endpoints, and reloads.

#![expect(clippy::disallowed_methods, reason = "reads the clock and randomness")]

mod view;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use rand::Rng as _;
use rand::rngs::SmallRng;
use tokio::net::TcpStream;
use weir_config::{Balance, UpstreamProtocol};

use super::algorithms::{RoundRobin, pick_least_request};
use super::hash_key::HashInput;
use super::tried::TriedEndpoints;
use crate::runtime::ticks::TickClock;
use crate::upstream::client::pending_queue::PendingQueue;
use crate::upstream::cluster::persistent::WorkerCounters;
use crate::upstream::cluster::snapshot::EndpointSnapshot;
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::cluster::target::HttpVersion;
use crate::upstream::error::UpstreamError;
use crate::upstream::pool::connect::connect_socket;
use crate::upstream::pool::endpoint_pool::{Checkout, EndpointPool};
use crate::upstream::pool::permit_wait::{PermitWait, RECHECK_INTERVAL};
use crate::upstream::timeouts::Timeouts;

/// One worker's load balancer and connection pools for one upstream.
pub(crate) struct WorkerUpstream {
    pub(crate) state: Arc<UpstreamState>,
    worker_index: usize,
    tick_clock: Rc<TickClock>,
    queue: Rc<PendingQueue>,
    view: RefCell<EndpointView>,
    rng: RefCell<SmallRng>,
    /// The number of mirrored requests in flight to the upstream.
    pub(crate) mirrors_in_flight: Rc<Cell<u32>>,
    /// Whether a reload has changed or removed the upstream. Only requests that began earlier still use this version.
    is_replaced: Cell<bool>,
}

/// The maximum number of connection attempts for one TLS passthrough connection. Attempts that are rejected at once do not
/// count.
const TCP_ATTEMPTS_MAX: usize = 3;

/// Bounds the connection attempts of one request when thousands of endpoints are down.
const FAST_FAILED_CONNECTS_MAX: usize = 32;

/// One worker's cached view of an upstream's endpoints. It is rebuilt when the endpoints change.
struct EndpointView {
    snapshot: Arc<EndpointSnapshot>,
    /// The connection pool of each endpoint, in order.
    pools: Vec<Rc<EndpointPool>>,
    /// The weight of each endpoint. Endpoints with weight zero are not used.
    weights: Vec<u32>,
    /// The indices of the endpoints with a nonzero weight.
    usable_indices: Vec<usize>,
    round_robin: RoundRobin,
    /// The time at which the view must be rebuilt, even if the generation is unchanged.
    valid_until: Option<Instant>,
}

/// A request's criteria for selecting an endpoint and a connection.
pub(crate) struct ConnectionRequest<'t> {
    /// The request's hash for consistent hashing, if it has one.
    pub(crate) balancing_hash: Option<u64>,
    /// The endpoints to skip while others are available.
    pub(crate) tried: &'t TriedEndpoints,
    /// Whether the request needs a new connection instead of a pooled one.
    pub(crate) needs_new_conn: bool,
    /// The HTTP version that the connection must use, if it matters.
    pub(crate) required_version: Option<HttpVersion>,
}

impl EndpointView {
    /// Returns the pools that [`WorkerUpstream::choose_pool`] accepts once they have capacity, rotated by `offset`.
    fn eligible_pools(
        &self,
        tried: &TriedEndpoints,
        offset: usize,
    ) -> impl Iterator<Item = &Rc<EndpointPool>> {
        let count = self.pools.len();
        let is_new = move |index: usize| !tried.contains(&self.pools[index]);
        let must_be_new = tried.has_unreachable() && (0..count).any(is_new);
        let allows_fallback = must_be_new && !self.usable_indices.iter().copied().any(is_new);
        (0..count)
            .map(move |index| (offset % count + index) % count)
            .filter(move |&index| {
                (allows_fallback || self.weights[index] > 0) && (!must_be_new || is_new(index))
            })
            .map(|index| &self.pools[index])
    }
}

impl WorkerUpstream {
    /// Returns the upstream's timeouts, for requests without a route.
    pub(crate) fn timeouts(&self) -> Timeouts {
        Timeouts::new(&self.state.config)
    }

    /// Whether the upstream uses only HTTP/1.
    pub(crate) fn is_http1_only(&self) -> bool {
        self.state.config.protocol == UpstreamProtocol::Http1
    }

    /// Returns the upstream's state that all workers share.
    pub(crate) fn state(&self) -> &Arc<UpstreamState> {
        &self.state
    }

    /// Counts a failed request, unless the client caused it. Logs the error, unless one was logged recently.
    pub(crate) fn record_failure(&self, error: &UpstreamError) {
        let Some(failure) = error.failure_label() else {
            return;
        };
        self.counters().record_failure(failure);
        let now = Instant::now();
        self.state.persistent.failure_streak.record_failure(error, now);
        if self.state.persistent.failure_streak.claim_log_line(now) {
            let upstream = &self.state.config.name;
            weir_telemetry::log::warn!(upstream, %error, "upstream requests are failing");
        }
    }

    pub(crate) fn balances_by_hash(&self) -> bool {
        matches!(self.state.config.balance, Balance::Hash(_))
    }

    /// Returns a request's hash for consistent hashing. Returns `None` if the upstream uses another algorithm, or the request
    /// lacks the hashed attribute.
    pub(crate) fn hash_request(&self, input: &HashInput<'_>) -> Option<u64> {
        match &self.state.config.balance {
            Balance::Hash(by) => input.hash(by),
            Balance::RoundRobin | Balance::LeastRequest => None,
        }
    }

    /// Closes connections that have been idle for `idle_ticks_max` or are dead.
    pub(crate) fn close_idle_connections(&self, idle_ticks_max: u32) {
        for pool in &self.view.borrow().pools {
            pool.close_idle_connections(idle_ticks_max);
        }
    }

    /// Returns this worker's counters for the upstream.
    pub(crate) fn counters(&self) -> &WorkerCounters {
        self.state.worker_counters(self.worker_index)
    }

    /// Returns a random duration of up to `max`.
    pub(crate) fn random_jitter(&self, max: Duration) -> Duration {
        max.mul_f64(self.rng.borrow_mut().random_range(0.0..=1.0))
    }

    /// Reserves a connection, or a permit to open one, and waits if there is no capacity. `now` is the current time, and is
    /// updated after a wait.
    ///
    /// # Errors
    /// [`UpstreamError::NameUnresolved`] without endpoints, [`UpstreamError::NoConnectionCapacity`] without capacity.
    pub(crate) async fn reserve(
        &self,
        request: &ConnectionRequest<'_>,
        now: &mut Instant,
    ) -> Result<Checkout, UpstreamError> {
        if let Some(reserved) = self.reserve_now(request, *now) {
            return Ok(reserved);
        }
        let reserved = self.wait_for_capacity(request).await;
        *now = Instant::now();
        reserved
    }

    /// Like [`Self::reserve`], but returns `None` instead of waiting.
    pub(crate) fn reserve_now(&self, request: &ConnectionRequest<'_>, now: Instant) -> Option<Checkout> {
        self.refresh_endpoint_view(now);
        self.may_skip_queue().then(|| self.try_reserve(request)).flatten()
    }

    /// Whether a new request cannot take what an earlier one waits for. HTTP/1 connections go directly to waiting requests.
    fn may_skip_queue(&self) -> bool {
        self.queue.is_empty() || self.is_http1_only()
    }

    /// Opens a TCP connection outside the pools, for TLS passthrough. Nothing is sent yet, so a failure is always safe to retry.
    ///
    /// # Errors
    /// There is no endpoint, or none of those tried accepts the connection.
    pub(crate) async fn connect_tcp(&self, hash: Option<u64>) -> Result<TcpStream, UpstreamError> {
        self.wait_for_first_lookup().await;
        let (mut tried, mut left, started) = (TriedEndpoints::default(), TCP_ATTEMPTS_MAX, Instant::now());
        let mut error = UpstreamError::NameUnresolved(std::io::ErrorKind::NotFound.into());
        while left > 0 {
            let request = ConnectionRequest {
                balancing_hash: hash,
                tried: &tried,
                needs_new_conn: true,
                required_version: None,
            };
            let pool = self.choose_pool(&mut self.view.borrow_mut(), &request);
            let Some(pool) = pool.filter(|pool| !tried.contains(pool)) else {
                break;
            };
            let target = &self.state.config.targets[pool.endpoint.target_index];
            let connecting = connect_socket(target, pool.endpoint.address);
            let connecting = tokio::time::timeout(self.state.config.connect_timeout, connecting);
            error = match connecting.await {
                Ok(Ok(stream)) => {
                    pool.endpoint.server.record_success();
                    tried.readmit_fallback_endpoint(&pool);
                    return Ok(stream);
                }
                Ok(Err(error)) => error,
                Err(_) => UpstreamError::ConnectTimeout,
            };
            pool.record_connect_failure(&error);
            tried.add_unreachable(&pool);
            left -= usize::from(!self.is_exempt_from_attempt_limit(&tried, &error, started));
        }
        self.record_failure(&error);
        Err(error)
    }

    /// Returns whether a failed connection attempt is exempt from the limit on attempts. It is exempt if it failed before the
    /// connect timeout and an untried endpoint remains.
    pub(crate) fn is_exempt_from_attempt_limit(
        &self,
        tried: &TriedEndpoints,
        error: &UpstreamError,
        started: Instant,
    ) -> bool {
        matches!(error, UpstreamError::Connect(_))
            && tried.count() < FAST_FAILED_CONNECTS_MAX
            && started.elapsed() < self.state.config.connect_timeout
            && self.view.borrow().pools.iter().any(|pool| !tried.contains(pool))
    }

    /// Returns whether an endpoint that `request` has not tried could take it now.
    pub(crate) fn has_untried_endpoint(&self, request: &ConnectionRequest<'_>, now: Instant) -> bool {
        self.refresh_endpoint_view(now);
        let view = self.view.borrow();
        let mut pools = view
            .usable_indices
            .iter()
            .filter_map(|index| view.pools.get(*index));
        pools.any(|pool| !request.tried.contains(pool) && pool.has_capacity(request.required_version))
    }

    async fn wait_for_capacity(&self, request: &ConnectionRequest<'_>) -> Result<Checkout, UpstreamError> {
        self.wait_for_first_lookup().await;
        if self.view.borrow().pools.is_empty() {
            return Err(UpstreamError::NameUnresolved(std::io::ErrorKind::NotFound.into()));
        }
        let counters = self.counters();
        let mut changes = self.state.endpoint_changes();
        if self.may_skip_queue()
            && let Some(reserved) = self.try_reserve(request)
        {
            return Ok(reserved);
        }
        let Some(entry) = self.queue.enter(self.state.config.pending_max) else {
            counters.pending_queue_overflows.add(1);
            return Err(UpstreamError::NoConnectionCapacity);
        };
        let waiting = async {
            let mut permits = PermitWait::default();
            let offset = self.rng.borrow_mut().random::<u32>() as usize;
            loop {
                permits.set_pools(
                    self.view.borrow().eligible_pools(request.tried, offset),
                    request.required_version,
                );
                let _grant = tokio::select! {
                    // Polling the permits first takes the places in their queues.
                    biased;
                    grant = permits.next_grant() => Some(grant),
                    () = entry.wait_for_capacity() => None,
                    Ok(()) = changes.changed() => None,
                    () = tokio::time::sleep(RECHECK_INTERVAL), if permits.is_partial() => None,
                };
                self.refresh_endpoint_view(Instant::now());
                if let Some(reserved) = self.try_reserve(request) {
                    return reserved;
                }
            }
        };
        let reserved = tokio::time::timeout(self.state.config.pending_timeout, waiting).await;
        drop(entry);
        // Wake the next queued request if capacity remains. It may have been queued while this request was waking up, and no
        // other event would wake it.
        let has_capacity = |pool: &Rc<EndpointPool>| pool.has_capacity(None);
        if self.view.borrow().pools.iter().any(has_capacity) {
            self.queue.wake_one();
        }
        reserved.map_err(|_| {
            counters.pending_queue_timeouts.add(1);
            UpstreamError::NoConnectionCapacity
        })
    }

    /// Waits for the first lookup of the upstream's names if there are no endpoints yet, for at most the connect timeout.
    async fn wait_for_first_lookup(&self) {
        let mut changes = self.state.endpoint_changes();
        let looked_up = async {
            loop {
                self.refresh_endpoint_view(Instant::now());
                if !self.view.borrow().snapshot.is_awaiting_first_lookup || changes.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(self.state.config.connect_timeout, looked_up).await;
    }

    fn try_reserve(&self, request: &ConnectionRequest<'_>) -> Option<Checkout> {
        let pool = self.choose_pool(&mut self.view.borrow_mut(), request)?;
        pool.reserve(request.needs_new_conn, request.required_version)
    }

    /// Returns the pool of the next endpoint that has capacity, preferring endpoints that the request has not tried. After a
    /// connection failure, untried standby, ejected and unhealthy endpoints are also preferred to tried ones.
    fn choose_pool(
        &self,
        view: &mut EndpointView,
        request: &ConnectionRequest<'_>,
    ) -> Option<Rc<EndpointPool>> {
        let (snapshot, pools, weights) = (&view.snapshot, &view.pools, &view.weights);
        let (usable, round_robin) = (&view.usable_indices, &mut view.round_robin);
        let mut choose_among = |fits: &dyn Fn(usize) -> bool| {
            if let Some((ring, hash)) = snapshot.ring.as_deref().zip(request.balancing_hash) {
                let is_used = |index: &usize| weights.get(*index).is_some_and(|weight| *weight > 0);
                return ring.walk(hash).find(|index| is_used(index) && fits(*index));
            }
            if self.state.config.balance == Balance::LeastRequest {
                let load = |index: usize| pools[index].endpoint.server.requests_in_flight.load(Relaxed);
                return pick_least_request(usable, weights, load, fits, &mut *self.rng.borrow_mut());
            }
            round_robin.next(weights, fits)
        };
        let version = request.required_version;
        let has_room = |index: usize| pools.get(index).is_some_and(|pool| pool.has_capacity(version));
        let is_new = |index: &usize| !request.tried.contains(&pools[*index]);
        let chosen = if request.tried.count() == 0 {
            choose_among(&has_room)
        } else if let Some(index) = choose_among(&|index| has_room(index) && is_new(&index)) {
            Some(index)
        } else if !request.tried.has_unreachable() || !(0..pools.len()).any(|index| is_new(&index)) {
            choose_among(&has_room)
        } else if usable.iter().any(is_new) {
            // Wait for a busy, untried endpoint instead of retrying an endpoint that has already failed.
            None
        } else {
            let fallbacks = (0..pools.len()).filter(|index| is_new(index) && has_room(*index));
            let mut rng = self.rng.borrow_mut();
            fallbacks.min_by_key(|index| (snapshot.endpoints[*index].fallback_rank(), rng.random::<u32>()))
        };
        chosen.and_then(|index| pools.get(index).cloned())
    }
}
