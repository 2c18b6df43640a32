//! The state that the connections of one worker share: the active configuration, connection limits, the clock and random
//! numbers.
//!
//! Workers share only the configuration, the limiter and the connection limits.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderValue;
use rand::rngs::SmallRng;
use rand::{RngCore, SeedableRng};
use tokio::sync::{Notify, OwnedSemaphorePermit, watch};
use weir_config::IdGenerator;
use weir_telemetry::clock::wall_clock;

use super::listener::WorkerListener;
use super::overload::MemorySampler;
use super::timeouts::{EvictableIdleTicks, TimeoutTicks};
use super::{Connection, Signal};
use crate::protocol::headers::correlation_id::CorrelationIdGenerator;
use crate::protocol::headers::date::DateCache;
use crate::protocol::headers::forwarded::ClientPeer;
use crate::route::{SplitBalancer, WeightedSplit};
use crate::runtime::memory_budget::{MemoryBudget, Pressure, RESERVE_REQUESTS_MAX};
use crate::runtime::ticks::TickClock;
use crate::state::connection_limit::ClientConnectionLimit;
use crate::state::connection_slots::ConnectionSlots;
use crate::state::generation::{ActiveConfig, WorkerConfig};
use crate::telemetry::metrics::{ProxyMetrics, WorkerCounters};

/// The state that the connections of one worker thread share.
pub(crate) struct Worker {
    pub(crate) tick_clock: Rc<TickClock>,
    index: usize,
    active_config: Arc<ActiveConfig>,
    config: RefCell<Rc<WorkerConfig>>,
    /// The listeners, in the order of the worker's configuration.
    listeners: RefCell<Vec<Rc<WorkerListener>>>,
    metrics: Arc<ProxyMetrics>,
    connection_slots: Arc<ConnectionSlots>,
    client_connection_limit: Option<Arc<ClientConnectionLimit>>,
    connections: RefCell<HashMap<u64, Rc<Connection>>>,
    next_connection_id: Cell<u64>,
    evictable_idle_ticks: Cell<EvictableIdleTicks>,
    is_draining: Cell<bool>,
    drained_notify: Notify,
    accept_notify: Notify,
    pub(crate) memory_sampler: MemorySampler,
    /// Whether the newest request began at critical memory pressure, and found the node's reserve used up.
    pub(super) is_over_memory_reserve: Cell<bool>,
    rng: RefCell<SmallRng>,
    request_ids: CorrelationIdGenerator,
    date_cache: DateCache,
    round_robin: SplitBalancer,
}

impl Worker {
    pub(crate) fn new(active: Arc<ActiveConfig>, index: usize) -> Self {
        let ticks = Rc::<TickClock>::default();
        let plan = Rc::new(WorkerConfig::new(&active, index, &ticks, &[]));
        plan.shared.apply_memory_budget();
        Self {
            metrics: Arc::clone(plan.shared.metrics()),
            connection_slots: Arc::clone(plan.shared.connection_slots()),
            client_connection_limit: plan.shared.client_limit().cloned(),
            listeners: RefCell::new(WorkerListener::reconcile(&[], &plan, &plan)),
            config: RefCell::new(plan),
            active_config: active,
            tick_clock: ticks,
            index,
            connections: RefCell::default(),
            next_connection_id: Cell::new(0),
            evictable_idle_ticks: Cell::new(EvictableIdleTicks::NEVER),
            is_draining: Cell::new(false),
            drained_notify: Notify::new(),
            accept_notify: Notify::new(),
            memory_sampler: MemorySampler::default(),
            is_over_memory_reserve: Cell::new(false),
            rng: RefCell::new(SmallRng::from_os_rng()),
            request_ids: CorrelationIdGenerator::default(),
            date_cache: DateCache::default(),
            round_robin: SplitBalancer::default(),
        }
    }

    /// Advances the clock by one tick, and closes the connections that exceed `timeouts`.
    pub(crate) fn tick(&self, timeouts: &TimeoutTicks) {
        self.tick_clock.advance();
        self.evictable_idle_ticks.set(timeouts.evictable_idle);
        let connections = self.connections.borrow();
        connections.values().for_each(|it| it.check_timeouts(timeouts));
    }

    /// Closes as many idle keep-alive connections as new clients need, the longest idle first. Returns whether any are left.
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub(crate) fn evict_idle_connections(&self) -> bool {
        let (idle_min, urgency) = (
            self.evictable_idle_ticks.get(),
            self.connection_slots.urgency(std::time::Instant::now()),
        );
        let with_ticks = |it: Rc<Connection>| Some((it.evictable_idle_ticks(idle_min, urgency)?, it));
        let mut idle: Vec<_> = self.connections().into_iter().filter_map(with_ticks).collect();
        let count = self.connection_slots.take_demand(idle.len());
        if (1..idle.len()).contains(&count) {
            idle.select_nth_unstable_by_key(count, |(ticks, _)| Reverse(*ticks));
        }
        idle.iter()
            .take(count)
            .for_each(|(_, connection)| connection.signal(Signal::Evict));
        count < idle.len()
    }

    /// Drains all connections, and waits up to `timeout` for them to close. Returns the number still open.
    pub(crate) async fn drain(&self, timeout: Duration) -> usize {
        self.is_draining.set(true);
        self.signal_all(Signal::Drain);
        if !self.connections.borrow().is_empty() {
            let _ = tokio::time::timeout(timeout, self.drained_notify.notified()).await;
        }
        self.connections.borrow().len()
    }

    /// Subscribes to changes of the active configuration.
    pub(crate) fn config_changes(&self) -> watch::Receiver<()> {
        self.active_config.changes()
    }

    /// Sends `signal` to every connection.
    pub(crate) fn signal_all(&self, signal: Signal) {
        for connection in self.connections() {
            connection.signal(signal);
        }
    }

    /// Returns the open connections.
    pub(crate) fn connections(&self) -> Vec<Rc<Connection>> {
        self.connections.borrow().values().cloned().collect()
    }

    pub(crate) fn has_connections(&self) -> bool {
        !self.connections.borrow().is_empty()
    }

    /// Waits until at least one connection is open.
    pub(crate) async fn wait_for_connection(&self) {
        if self.connections.borrow().is_empty() {
            self.accept_notify.notified().await;
        }
    }

    pub(crate) fn memory(&self) -> &MemoryBudget {
        self.metrics.memory()
    }

    /// Counts an I/O step that may buffer data. Under memory pressure, this may close any connection, including the caller's.
    pub(crate) fn count_io_step(&self) {
        self.memory_sampler.count_io_step(self);
    }

    /// Returns whether the newest request in flight must be rejected to stay within the memory budget.
    ///
    /// At critical memory pressure, a node still admits a small reserve of requests. Tunnels and requests that began earlier,
    /// such as event streams, do not use up that reserve, because they may stay open for hours. They do count when the new
    /// request asks for a tunnel, because nothing else bounds the number of tunnels.
    pub(crate) fn is_overloaded(&self, wants_tunnel: impl FnOnce() -> bool) -> bool {
        self.is_over_memory_reserve.get() || self.rejects_tunnels() && wants_tunnel()
    }

    /// Returns whether a new tunnel must be rejected to stay within the memory budget.
    pub(crate) fn rejects_tunnels(&self) -> bool {
        self.memory().pressure() >= Pressure::Critical
            && self.metrics.sum(|shard| &shard.requests_in_flight) > RESERVE_REQUESTS_MAX
    }

    /// Sends `signal` to every connection that was accepted on `listener`.
    pub(crate) fn signal_listener_connections(&self, listener: &Rc<WorkerListener>, signal: Signal) {
        for connection in self.connections_on(listener) {
            connection.signal(signal);
        }
    }

    /// Closes every connection that was accepted on `listener`, even with requests in flight, and returns their number.
    pub(crate) fn abort_listener_connections(&self, listener: &Rc<WorkerListener>) -> usize {
        let connections = self.connections_on(listener);
        connections.iter().for_each(|connection| connection.abort());
        connections.len()
    }

    fn connections_on(&self, listener: &Rc<WorkerListener>) -> Vec<Rc<Connection>> {
        self.connections
            .borrow()
            .values()
            .filter(|connection| Rc::ptr_eq(connection.listener(), listener))
            .cloned()
            .collect()
    }

    /// Returns whether clients are being asked to send further requests elsewhere.
    pub(crate) fn is_discouraging_reuse(&self) -> bool {
        self.active_config.is_draining()
    }

    /// Returns this worker's view of the active configuration, and rebuilds it after a reload.
    pub(crate) fn config(&self) -> Rc<WorkerConfig> {
        let plan = self.config.borrow();
        if plan.generation == self.active_config.generation() {
            return Rc::clone(&plan);
        }
        drop(plan);
        self.reload_config()
    }

    #[cold]
    fn reload_config(&self) -> Rc<WorkerConfig> {
        let previous = Rc::clone(&self.config.borrow());
        let (active, ticks) = (&self.active_config, &self.tick_clock);
        let plan = Rc::new(WorkerConfig::new(active, self.index, ticks, &previous.upstreams));
        plan.shared.apply_memory_budget();
        self.config.replace(Rc::clone(&plan));
        let listeners = WorkerListener::reconcile(&self.listeners.borrow(), &previous, &plan);
        self.listeners.replace(listeners);
        plan
    }

    /// Returns the listeners, in the order of the active configuration.
    pub(crate) fn listeners(&self) -> Vec<Rc<WorkerListener>> {
        self.listeners.borrow().clone()
    }

    /// Returns the limit on the number of connections across all workers.
    pub(crate) fn connection_slots(&self) -> &ConnectionSlots {
        &self.connection_slots
    }

    /// Returns the connection counts per client, if they are limited.
    pub(crate) fn client_connection_limit(&self) -> Option<&Arc<ClientConnectionLimit>> {
        self.client_connection_limit.as_ref()
    }

    /// Registers a connection from `peer` that was accepted on `listener`, until the returned guard is dropped.
    pub(crate) fn register_connection(
        self: &Rc<Self>,
        listener: &Rc<WorkerListener>,
        peer: IpAddr,
        permit: OwnedSemaphorePermit,
    ) -> ConnectionGuard {
        let id = self.next_connection_id.get();
        self.next_connection_id.set(id.wrapping_add(1));
        let plan = self.config();
        let config = &plan.shared.config().proxy;
        let peer = ClientPeer::new(peer, config);
        let owners = (Rc::clone(self), Rc::clone(listener));
        let connection = Rc::new(Connection::new(owners, peer, config.discard_timeout));
        if self.is_draining.get() || listener.is_removed() {
            connection.signal(Signal::Drain);
        }
        self.connections.borrow_mut().insert(id, Rc::clone(&connection));
        self.metrics_shard().open_client_connections.add(1);
        self.metrics_shard().connections_accepted.add(1);
        self.accept_notify.notify_waiters();
        ConnectionGuard {
            connection,
            id,
            _permit: permit,
        }
    }

    /// Returns the index of this worker.
    pub(crate) fn index(&self) -> usize {
        self.index
    }

    /// The counters that only this worker writes.
    pub(crate) fn metrics_shard(&self) -> &WorkerCounters {
        self.metrics.worker_shard(self.index)
    }

    /// Returns the worker's random number generator, which is not cryptographically secure.
    pub(crate) fn rng(&self) -> std::cell::RefMut<'_, SmallRng> {
        self.rng.borrow_mut()
    }

    /// Returns the index of the backend in the weighted `split` that gets the next request.
    pub(crate) fn pick_backend(&self, split: &WeightedSplit) -> Option<usize> {
        self.round_robin.next(split, &mut *self.rng.borrow_mut())
    }

    /// Returns the current value for the `Date` header.
    pub(crate) fn date_header(&self) -> HeaderValue {
        self.date_cache.value_at(wall_clock())
    }

    /// A new request id: 128 random bits in hexadecimal.
    pub(crate) fn new_request_id(&self) -> HeaderValue {
        let mut bits = [0_u8; 16];
        self.rng.borrow_mut().fill_bytes(&mut bits);
        let mut text = [0_u8; 32];
        for (pair, byte) in text.as_chunks_mut::<2>().0.iter_mut().zip(bits) {
            pair[0] = b"0123456789abcdef"[usize::from(byte >> 4)];
            pair[1] = b"0123456789abcdef"[usize::from(byte & 15)];
        }
        HeaderValue::from_maybe_shared(Bytes::copy_from_slice(&text)).expect("hexadecimal is visible ASCII")
    }

    /// Generates a request ID in the format of `generator`, for a route that requires one.
    pub(crate) fn generate_id(&self, generator: IdGenerator) -> HeaderValue {
        self.request_ids.next(generator, &mut *self.rng.borrow_mut())
    }
}

/// Keeps a connection registered with its worker, and holds its permit, while the connection is open.
pub(crate) struct ConnectionGuard {
    pub(crate) connection: Rc<Connection>,
    id: u64,
    _permit: OwnedSemaphorePermit,
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let worker = self.connection.worker();
        let mut connections = worker.connections.borrow_mut();
        connections.remove(&self.id);
        worker.metrics_shard().open_client_connections.sub(1);
        if worker.is_draining.get() && connections.is_empty() {
            worker.drained_notify.notify_one();
        }
    }
}
