//! Keeps one worker's view of an upstream current, when its endpoints change and when a reload replaces it.

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::{EndpointView, WorkerUpstream};
use crate::runtime::ticks::TickClock;
use crate::upstream::cluster::snapshot::EndpointState;
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::load_balancer::algorithms::RoundRobin;
use crate::upstream::pool::endpoint_pool::EndpointPool;

impl WorkerUpstream {
    /// Creates the load balancer for the worker with index `worker`. Each worker starts its round robin at a different endpoint.
    pub(crate) fn new(state: &Arc<UpstreamState>, worker: usize, ticks: &Rc<TickClock>) -> Self {
        let upstream = Self::without_endpoints(state, worker, ticks);
        let mut view = upstream.next_view(&upstream.view.borrow(), Instant::now());
        view.round_robin = RoundRobin::new(&view.weights, worker);
        upstream.view.replace(view);
        upstream
    }

    fn without_endpoints(state: &Arc<UpstreamState>, worker: usize, ticks: &Rc<TickClock>) -> Self {
        let empty = EndpointView {
            snapshot: state.snapshot(),
            pools: Vec::new(),
            weights: Vec::new(),
            usable_indices: Vec::new(),
            round_robin: RoundRobin::default(),
            valid_until: None,
        };
        Self {
            state: Arc::clone(state),
            worker_index: worker,
            tick_clock: Rc::clone(ticks),
            queue: Rc::default(),
            rng: RefCell::new(SmallRng::from_os_rng()),
            view: RefCell::new(empty),
            mirrors_in_flight: Rc::default(),
            is_replaced: Cell::new(false),
        }
    }

    /// Returns the load balancer for `state`, a later version of this upstream. It takes over the connections that it can use, and
    /// the others close when their requests end.
    pub(crate) fn hand_over_to(&self, state: &Arc<UpstreamState>) -> Self {
        let mut next = Self::without_endpoints(state, self.worker_index, &self.tick_clock);
        next.mirrors_in_flight = Rc::clone(&self.mirrors_in_flight);
        let view = self.view.borrow();
        let servers: HashSet<_> = view
            .pools
            .iter()
            .map(|pool| Arc::as_ptr(&pool.endpoint.server))
            .collect();
        let remains = |it: &EndpointState| servers.contains(&Arc::as_ptr(&it.endpoint.server));
        // Requests that wait for other connections must not fill the queue of the new ones.
        if state.connection_epoch == self.state.connection_epoch
            && state.snapshot().endpoints.iter().any(remains)
        {
            next.queue = Rc::clone(&self.queue);
        }
        next.view.replace(next.next_view(&view, Instant::now()));
        self.is_replaced.set(true);
        next
    }

    /// Closes the connections of a removed upstream: idle ones now, and the others when their requests end.
    pub(crate) fn retire(&self) {
        if !self.is_replaced.replace(true) {
            self.view.borrow().pools.iter().for_each(|pool| pool.retire());
        }
    }

    /// Returns the pool of this version that has the connections of `pool`, if any.
    pub(crate) fn current_pool(&self, pool: &Rc<EndpointPool>) -> Option<Rc<EndpointPool>> {
        if Arc::ptr_eq(&pool.upstream_state, &self.state) {
            return Some(Rc::clone(pool));
        }
        let view = self.view.borrow();
        view.pools
            .iter()
            .find(|own| own.shares_connections_with(pool))
            .cloned()
    }

    /// Rebuilds the view if the endpoints have changed or it has expired.
    pub(super) fn refresh_endpoint_view(&self, now: Instant) {
        let mut view = self.view.borrow_mut();
        let is_expired = view.valid_until.is_some_and(|until| until <= now);
        if is_expired && view.snapshot.next_readmission_at.is_some_and(|at| at <= now) {
            self.state.update(|set| set.end_expired_ejections(now));
        }
        if !is_expired && view.snapshot.generation == self.state.endpoints_generation() {
            return;
        }
        *view = self.next_view(&view, now);
        drop(view);
        self.queue.wake_all();
    }

    /// Builds a view of the current endpoints. Their servers keep their turns and, if possible, their connections from `previous`.
    /// Its other pools are retired.
    fn next_view(&self, previous: &EndpointView, now: Instant) -> EndpointView {
        let snapshot = self.state.snapshot();
        // A map, because there may be thousands of endpoints.
        let servers = previous
            .pools
            .iter()
            .map(|pool| Arc::as_ptr(&pool.endpoint.server));
        let known: HashMap<_, usize> = servers.zip(0..).collect();
        let previous_index = |index: usize| {
            let server = &snapshot.endpoints.get(index)?.endpoint.server;
            known.get(&Arc::as_ptr(server)).copied()
        };
        let mut unused: Vec<_> = previous.pools.iter().map(Some).collect();
        let is_usable = |pool: &mut &Rc<EndpointPool>| {
            pool.upstream_state.connection_epoch == self.state.connection_epoch
        };
        let pool = |(index, state): (usize, &EndpointState)| match previous_index(index)
            .and_then(|index| unused[index].take_if(is_usable))
        {
            Some(pool) if Arc::ptr_eq(&pool.endpoint, &state.endpoint) => Rc::clone(pool),
            Some(pool) => pool.successor(&self.state, &state.endpoint),
            None => self.new_pool(state),
        };
        let pools = snapshot.endpoints.iter().enumerate().map(pool).collect();
        // The pools of a replaced version are already retired, or belong to the next one.
        if !self.is_replaced.get() {
            unused.into_iter().flatten().for_each(|pool| pool.retire());
        }
        let weights = snapshot.weights(self.state.config.slow_start, now);
        let has_weight = |index: &usize| weights.values.get(*index).is_some_and(|weight| *weight > 0);
        EndpointView {
            pools,
            usable_indices: (0..weights.values.len()).filter(has_weight).collect(),
            round_robin: previous.round_robin.reweighted(&weights.values, previous_index),
            weights: weights.values,
            valid_until: weights.valid_until,
            snapshot,
        }
    }

    fn new_pool(&self, state: &EndpointState) -> Rc<EndpointPool> {
        let (queue, ticks) = (&self.queue, &self.tick_clock);
        let pool = EndpointPool::new(&self.state, &state.endpoint, queue, self.worker_index, ticks);
        if self.is_replaced.get() {
            pool.retire();
        }
        pool
    }
}

impl Drop for WorkerUpstream {
    fn drop(&mut self) {
        self.retire();
    }
}
