//! One worker's load balancer for one upstream: selects an endpoint, and reserves a connection to it.

#![expect(clippy::disallowed_methods, reason = "reads the clock and randomness")]

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng};
use tokio::net::TcpStream;
use weir_config::{Balance, UpstreamProtocol};

use super::algorithms::{RoundRobin, lesser_load};
use super::hash_key::Sorted;
use super::tried::Tried;
use crate::runtime::ticks::Ticks;
use crate::upstream::client::pending_queue::Queue;
use crate::upstream::cluster::endpoint::Endpoint;
use crate::upstream::cluster::snapshot::Snapshot;
use crate::upstream::cluster::state::{Slot, UpstreamState};
use crate::upstream::cluster::target::Speaks;
use crate::upstream::error::UpstreamError;
use crate::upstream::pool::connect::connect;
use crate::upstream::pool::endpoint_pool::{Pool, Reserved};
use crate::upstream::timeouts::Timeouts;

/// One upstream as one worker sees it.
pub(crate) struct Upstream {
    pub(crate) state: Arc<UpstreamState>,
    worker: usize,
    workers: usize,
    ticks: Rc<Ticks>,
    queue: Rc<Queue>,
    view: RefCell<View>,
    rng: RefCell<SmallRng>,
    /// Copies of requests that are under way to it.
    pub(crate) copies: Cell<u32>,
    /// When the log last said why a request failed.
    complained: Cell<Option<Instant>>,
}

/// How often the log says why requests to one upstream fail, for each worker: the access log has them all.
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(60);

/// The most slow failures of one passthrough connection.
const TCP_TRIES: usize = 3;

/// Bounds the connection attempts of one request when thousands of endpoints are down.
const FREE_ATTEMPTS_MAX: usize = 32;

/// The endpoints as of one generation.
struct View {
    generation: u64,
    snapshot: Arc<Snapshot>,
    /// In the order of the endpoints.
    pools: Vec<Rc<Pool>>,
    /// What they weigh; zero is not used.
    weights: Vec<u32>,
    /// The indices of those that are used.
    usable: Vec<usize>,
    turns: RoundRobin,
    /// When to look again even if the generation stays.
    until: Option<Instant>,
}

/// What is asked of the choice of an endpoint.
pub(crate) struct Wish<'t> {
    /// The hash of what the request is sorted by, if it has that.
    pub(crate) hash: Option<u64>,
    /// Endpoints to pass over while there are others.
    pub(crate) tried: &'t Tried,
    /// A connection of one's own making is wanted.
    pub(crate) is_fresh: bool,
    /// The HTTP that it has to carry, where that matters.
    pub(crate) speaks: Option<Speaks>,
}

impl Upstream {
    /// `worker` of `workers`; workers start their rounds at different endpoints.
    pub(crate) fn new(
        state: &Arc<UpstreamState>,
        (worker, workers): (usize, usize),
        ticks: &Rc<Ticks>,
    ) -> Self {
        let empty = View {
            generation: 0,
            snapshot: state.snapshot(),
            pools: Vec::new(),
            weights: Vec::new(),
            usable: Vec::new(),
            turns: RoundRobin::default(),
            until: None,
        };
        let upstream = Self {
            state: Arc::clone(state),
            worker,
            workers: workers.max(1),
            ticks: Rc::clone(ticks),
            queue: Queue::new(state.config.pending_max),
            rng: RefCell::new(SmallRng::from_os_rng()),
            view: RefCell::new(empty),
            copies: Cell::new(0),
            complained: Cell::new(None),
        };
        let mut view = upstream.look(&[], Instant::now());
        view.turns = RoundRobin::new(&view.weights, worker);
        upstream.view.replace(view);
        upstream
    }

    /// How long requests to it may take that are of no route.
    pub(crate) fn timeouts(&self) -> Timeouts {
        Timeouts::of(&self.state.config)
    }

    /// Whether it is spoken to by nothing but HTTP/1.
    pub(crate) fn is_http1(&self) -> bool {
        self.state.config.protocol == UpstreamProtocol::Http1
    }

    /// What all workers share of it.
    pub(crate) fn state(&self) -> &Arc<UpstreamState> {
        &self.state
    }

    /// Counts a request that failed, unless it was the client's doing, and says in the log why, unless it did so lately.
    pub(crate) fn note_failure(&self, error: &UpstreamError) {
        let Some(failure) = error.failure() else {
            return;
        };
        self.slot().failed(failure);
        let now = Instant::now();
        self.state.streak.failed(error, now);
        let is_late = |last| now.saturating_duration_since(last) >= COMPLAINT_INTERVAL;
        if self.complained.get().is_none_or(is_late) {
            self.complained.set(Some(now));
            let upstream = &self.state.config.name;
            weir_telemetry::log::warn!(upstream, %error, "upstream requests are failing");
        }
    }

    /// The hash that sorts a request, by what the configuration says: `None` where that is nothing, or the
    /// request does not have it.
    pub(crate) fn hash(&self, sorted: &Sorted<'_>) -> Option<u64> {
        match &self.state.config.balance {
            Balance::Hash(by) => sorted.hash(by),
            Balance::RoundRobin | Balance::LeastRequest => None,
        }
    }

    /// Closes connections that have been idle for `idle_ticks_max` or are dead.
    pub(crate) fn sweep(&self, idle_ticks_max: u32) {
        self.view
            .borrow()
            .pools
            .iter()
            .for_each(|pool| pool.sweep(idle_ticks_max));
    }

    /// What this worker counts of the upstream.
    pub(crate) fn slot(&self) -> &Slot {
        self.state.slot(self.worker)
    }

    /// Some time up to `longest`.
    pub(crate) fn by_chance(&self, longest: Duration) -> Duration {
        longest.mul_f64(self.rng.borrow_mut().random_range(0.0..=1.0))
    }

    /// A connection for a request, or leave to make one; waits for it where there is no room. `now` is when this
    /// is called, and becomes when the waiting was over.
    ///
    /// # Errors
    /// [`UpstreamError::Unresolved`] without endpoints, [`UpstreamError::Overloaded`] without room.
    pub(crate) async fn reserve(
        &self,
        wish: &Wish<'_>,
        now: &mut Instant,
    ) -> Result<Reserved, UpstreamError> {
        if let Some(reserved) = self.reserve_now(wish, *now) {
            return Ok(reserved);
        }
        let reserved = self.wait(wish).await;
        *now = Instant::now();
        reserved
    }

    /// Like [`Self::reserve`], but returns `None` instead of waiting.
    pub(crate) fn reserve_now(&self, wish: &Wish<'_>, now: Instant) -> Option<Reserved> {
        self.refresh(now);
        self.queue.is_empty().then(|| self.try_reserve(wish)).flatten()
    }

    /// Opens a TCP connection outside the pools, for TLS passthrough. Nothing is sent yet, so a failure is always safe to retry.
    ///
    /// # Errors
    /// There is no endpoint, or none of those tried accepts the connection.
    pub(crate) async fn connect_tcp(&self, hash: Option<u64>) -> Result<TcpStream, UpstreamError> {
        self.wait_for_lookup().await;
        let (mut tried, mut left, started) = (Tried::default(), TCP_TRIES, Instant::now());
        let mut error = UpstreamError::Unresolved(std::io::ErrorKind::NotFound.into());
        while left > 0 {
            let wish = Wish {
                hash,
                tried: &tried,
                is_fresh: true,
                speaks: None,
            };
            let pool = self.choose(&mut self.view.borrow_mut(), &wish);
            let Some(pool) = pool.filter(|pool| !tried.contains(pool)) else {
                break;
            };
            let connecting = connect(
                &self.state.config.targets[pool.endpoint.target],
                pool.endpoint.address,
            );
            let connecting = tokio::time::timeout(self.state.config.connect_timeout, connecting);
            error = match connecting.await {
                Ok(Ok(stream)) => {
                    pool.endpoint.succeeded();
                    tried.succeeded_at(&pool);
                    return Ok(stream);
                }
                Ok(Err(error)) => error,
                Err(_) => UpstreamError::ConnectTimeout,
            };
            pool.failed();
            tried.add_unreachable(&pool);
            left -= usize::from(!self.is_free_to_go_on(&tried, &error, started));
        }
        self.note_failure(&error);
        Err(error)
    }

    /// Whether a failed connection attempt is not counted as a try: it was rejected at once, and an untried endpoint remains.
    pub(crate) fn is_free_to_go_on(&self, tried: &Tried, error: &UpstreamError, started: Instant) -> bool {
        matches!(error, UpstreamError::Connect(_))
            && tried.count() < FREE_ATTEMPTS_MAX
            && started.elapsed() < self.state.config.connect_timeout
            && self.view.borrow().pools.iter().any(|pool| !tried.contains(pool))
    }

    async fn wait(&self, wish: &Wish<'_>) -> Result<Reserved, UpstreamError> {
        self.wait_for_lookup().await;
        if self.view.borrow().pools.is_empty() {
            let error = std::io::Error::from(std::io::ErrorKind::NotFound);
            return Err(UpstreamError::Unresolved(error));
        }
        let slot = self.slot();
        if self.queue.is_empty()
            && let Some(reserved) = self.try_reserve(wish)
        {
            return Ok(reserved);
        }
        let Some(turn) = self.queue.enter() else {
            slot.pending_refused.add(1);
            return Err(UpstreamError::Overloaded);
        };
        let in_turn = async {
            loop {
                turn.room().await;
                self.refresh(Instant::now());
                if let Some(reserved) = self.try_reserve(wish) {
                    return reserved;
                }
            }
        };
        let reserved = tokio::time::timeout(self.state.config.pending_timeout, in_turn).await;
        drop(turn);
        // Requests that came while this one was woken queued up behind it, and found nobody to wake them.
        if self.view.borrow().pools.iter().any(|pool| pool.has_room(None)) {
            self.queue.room_for_one();
        }
        reserved.map_err(|_| {
            slot.pending_timed_out.add(1);
            UpstreamError::Overloaded
        })
    }

    /// Waits for the first lookup of the upstream's names, if there are no endpoints yet: as long as for a
    /// connection.
    async fn wait_for_lookup(&self) {
        let mut changes = self.state.changes();
        let looked_up = async {
            loop {
                self.refresh(Instant::now());
                if !self.view.borrow().snapshot.is_resolving || changes.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(self.state.config.connect_timeout, looked_up).await;
    }

    fn try_reserve(&self, wish: &Wish<'_>) -> Option<Reserved> {
        let mut view = self.view.borrow_mut();
        let pool = self.choose(&mut view, wish)?;
        drop(view);
        pool.reserve(wish.is_fresh, wish.speaks)
    }

    /// Returns the next endpoint that has room. One that was tried is chosen only if there is no other. After a connection failure,
    /// the others include standbys, ejected and unhealthy endpoints.
    fn choose(&self, view: &mut View, wish: &Wish<'_>) -> Option<Rc<Pool>> {
        let View {
            snapshot,
            pools,
            weights,
            usable,
            turns,
            ..
        } = view;
        let mut choose_among = |fits: &dyn Fn(usize) -> bool| {
            let ring = snapshot.ring.as_deref().zip(wish.hash);
            if let Some((ring, hash)) = ring {
                let is_used = |index: &usize| weights.get(*index).is_some_and(|weight| *weight > 0);
                return ring.walk(hash).find(|index| is_used(index) && fits(*index));
            }
            if self.state.config.balance == Balance::LeastRequest {
                let load = |index: usize| pools[index].endpoint.in_flight.load(Relaxed);
                return lesser_load(usable, weights, load, fits, &mut *self.rng.borrow_mut());
            }
            turns.next(weights, fits)
        };
        let has_room = |index: usize| pools.get(index).is_some_and(|pool| pool.has_room(wish.speaks));
        let is_new = |index: &usize| !wish.tried.contains(&pools[*index]);
        let chosen = if wish.tried.count() == 0 {
            choose_among(&has_room)
        } else if let Some(index) = choose_among(&|index| has_room(index) && is_new(&index)) {
            Some(index)
        } else if !wish.tried.has_unreachable() || !(0..pools.len()).any(|index| is_new(&index)) {
            choose_among(&has_room)
        } else if usable.iter().any(is_new) {
            // Waiting for a busy endpoint is better than another certain failure.
            None
        } else {
            let fallbacks = (0..pools.len()).filter(|index| is_new(index) && has_room(*index));
            let mut rng = self.rng.borrow_mut();
            fallbacks.min_by_key(|index| (snapshot.places[*index].fallback_rank(), rng.random::<u32>()))
        };
        chosen.and_then(|index| pools.get(index).cloned())
    }

    /// Takes in what has changed since the last request.
    fn refresh(&self, now: Instant) {
        let mut view = self.view.borrow_mut();
        let is_over = view.until.is_some_and(|until| until <= now);
        if is_over && view.snapshot.next_return.is_some_and(|at| at <= now) {
            self.state.change(|endpoints| endpoints.take_back(now));
        }
        if !is_over && view.generation == self.state.generation() {
            return;
        }
        let new = self.look(&view.pools, now);
        // There may be thousands.
        let former = view.pools.iter().enumerate();
        let former: HashMap<_, _> = former.map(|(index, pool)| (Rc::as_ptr(pool), index)).collect();
        let was = |index: usize| former.get(&Rc::as_ptr(new.pools.get(index)?)).copied();
        let turns = view.turns.renewed(&new.weights, was);
        let kept: HashSet<_> = new.pools.iter().map(Rc::as_ptr).collect();
        let gone = view.pools.iter().filter(|pool| !kept.contains(&Rc::as_ptr(pool)));
        gone.for_each(|pool| pool.retire());
        *view = View { turns, ..new };
        drop(view);
        self.queue.room_for_many();
    }

    /// The endpoints as they stand, with the pools of those that are `known`.
    fn look(&self, known: &[Rc<Pool>], now: Instant) -> View {
        // Read before the endpoints are, so that no change between the two goes unseen.
        let generation = self.state.generation();
        let snapshot = self.state.snapshot();
        let known: HashMap<_, _> = known
            .iter()
            .map(|pool| (Arc::as_ptr(&pool.endpoint), pool))
            .collect();
        let pool = |endpoint: &Arc<Endpoint>| {
            let known = known.get(&Arc::as_ptr(endpoint)).copied();
            known.cloned().unwrap_or_else(|| {
                let of = (self.worker, self.workers);
                Pool::new(&self.state, endpoint, &self.queue, of, &self.ticks)
            })
        };
        let weights = snapshot.weights(self.state.config.slow_start, now);
        let is_usable = |index: &usize| weights.of.get(*index).is_some_and(|weight| *weight > 0);
        View {
            generation,
            pools: snapshot
                .places
                .iter()
                .map(|place| pool(&place.endpoint))
                .collect(),
            usable: (0..weights.of.len()).filter(is_usable).collect(),
            weights: weights.of,
            until: weights.until,
            turns: RoundRobin::default(),
            snapshot,
        }
    }
}

/// The configuration has it no more: what is idle is closed, what is lent is used to its end.
impl Drop for Upstream {
    fn drop(&mut self) {
        self.view.get_mut().pools.iter().for_each(|pool| pool.retire());
    }
}
