//! The active configuration, and its replacement while workers serve requests.
//!
//! A [`ConfigGeneration`] is immutable. A reload publishes the next one; each worker derives its own [`WorkerConfig`] from it
//! when its next request begins, or when it is woken. A request keeps the configuration that it began with.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

use arc_swap::ArcSwap;
use tokio::sync::watch;
use weir_config::Config;
use weir_node::memory::deferred_drop::DeferredDropArc;

use super::jwks::JwksRefresher;
use super::listeners::{BoundListener, ListenerSet};
use super::shared::ProxyShared;
use crate::runtime::ticks::TickClock;
use crate::transport::tls::{TlsTerminator, TlsWatcher};
use crate::upstream::{MaintenanceTasks, UpstreamState, WorkerUpstream};

/// The settings for new connections to one listener.
pub(crate) struct ListenerOptions {
    /// Terminates TLS; `None` for a plaintext listener.
    pub(crate) tls: Option<Arc<TlsTerminator>>,
    /// Whether connections begin with a PROXY protocol header.
    pub(crate) proxy_protocol: bool,
    /// Whether any route of the listener has `tls_passthrough`.
    pub(crate) has_tls_passthrough: bool,
}

impl ListenerOptions {
    /// Returns the options of each listener in `config`, with its TLS terminator from `certificates`.
    pub(crate) fn from_config(config: &Config, certificates: &TlsWatcher) -> Vec<Self> {
        let routes = config.routes.iter();
        let passthrough: Vec<_> = routes.filter(|route| route.terms.tls_passthrough).collect();
        let with_tls = config.listen.iter().zip(certificates.terminators());
        let is_auth = |index| config.downstream.forward_auth_listeners.contains(&index);
        let options = with_tls.enumerate().map(|(index, (listener, terminator))| Self {
            tls: terminator.cloned(),
            proxy_protocol: listener.proxy_protocol,
            has_tls_passthrough: !is_auth(index)
                && passthrough.iter().any(|route| {
                    let name = listener.name.as_ref();
                    route.listeners.is_empty() || name.is_some_and(|name| route.listeners.contains(name))
                }),
        });
        options.collect()
    }
}

/// One immutable version of the configuration, shared by all workers.
pub(crate) struct ConfigGeneration {
    /// The compiled configuration. Its last user may be a worker, so it is freed on another thread.
    pub(crate) shared: DeferredDropArc<ProxyShared>,
    /// The listeners, in configuration order.
    pub(crate) listeners: Vec<Arc<BoundListener>>,
    /// The TLS state of the listeners, whose files are watched for changes.
    pub(crate) tls_watcher: Arc<TlsWatcher>,
    /// Keeps the background tasks of the upstreams running.
    pub(crate) upstream_tasks: Option<MaintenanceTasks>,
    /// Keeps the JWKS of token issuers up to date.
    pub(crate) _jwks_refresher: Option<JwksRefresher>,
}

/// Holds the active configuration generation, and notifies workers when it changes.
pub(crate) struct ActiveConfig {
    /// The bound listeners of all generations.
    pub(crate) listeners: ListenerSet,
    current: ArcSwap<ConfigGeneration>,
    generation: AtomicU64,
    is_draining: AtomicBool,
    changes: watch::Sender<()>,
}

impl ActiveConfig {
    /// Creates the holder with its first generation and the listeners that are already bound.
    pub(crate) fn new(current: ConfigGeneration, listeners: ListenerSet) -> Self {
        Self {
            listeners,
            current: ArcSwap::from_pointee(current),
            generation: AtomicU64::new(0),
            is_draining: AtomicBool::new(false),
            changes: watch::channel(()).0,
        }
    }

    pub(crate) fn current(&self) -> Arc<ConfigGeneration> {
        self.current.load_full()
    }

    /// Returns a number that increases with each published configuration.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Acquire)
    }

    /// Activates a new configuration generation, and wakes the workers.
    pub(crate) fn publish(&self, next: ConfigGeneration) {
        let previous = self.current.swap(Arc::new(next));
        // Incremented after the swap, so that a reader of the new number also sees the new configuration.
        self.generation.fetch_add(1, Release);
        self.changes.send_replace(());
        let next = self.current();
        let is_kept = |one: &Arc<BoundListener>| next.listeners.iter().any(|kept| Arc::ptr_eq(kept, one));
        // Closes the sockets of removed listeners that no worker has taken yet, because no worker will take them now.
        for removed in previous.listeners.iter().filter(|one| !is_kept(one)) {
            removed.close();
        }
    }

    /// Starts asking clients to send further requests elsewhere, and wakes the workers.
    pub(crate) fn start_draining(&self) {
        self.is_draining.store(true, Release);
        self.changes.send_replace(());
    }

    /// Whether clients are asked to send further requests elsewhere.
    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(Acquire)
    }

    /// Returns a receiver that is notified of every later change.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }
}

/// One worker's view of a configuration generation.
pub(crate) struct WorkerConfig {
    pub(crate) shared: DeferredDropArc<ProxyShared>,
    /// The worker's load balancers, in configuration order.
    pub(crate) upstreams: Vec<Rc<WorkerUpstream>>,
    /// The listeners, in configuration order.
    pub(crate) listeners: Vec<Arc<BoundListener>>,
    /// The options of each listener, in the same order.
    pub(crate) listener_options: Vec<Rc<ListenerOptions>>,
    /// The generation number at which this view was built. It may lag behind the configuration but is never ahead of it, so the
    /// worker cannot miss a reload.
    pub(crate) generation: u64,
}

impl WorkerConfig {
    /// Builds the view of worker `index` from the active configuration. The `known` upstreams pass their connections on, or
    /// close them.
    pub(crate) fn new(
        active: &ActiveConfig,
        index: usize,
        ticks: &Rc<TickClock>,
        known: &[Rc<WorkerUpstream>],
    ) -> Self {
        // The number must be read before the configuration.
        let generation = active.generation();
        let current = active.current();
        let shared = current.shared.clone();
        let identity = |state: &UpstreamState| Arc::as_ptr(&state.persistent);
        let mut known: HashMap<_, _> = known.iter().map(|it| (identity(it.state()), it)).collect();
        let upstream = |state: &Arc<UpstreamState>| match known.remove(&identity(state)) {
            Some(known) if Arc::ptr_eq(known.state(), state) => Rc::clone(known),
            Some(known) => Rc::new(known.hand_over_to(state)),
            None => Rc::new(WorkerUpstream::new(state, index, ticks)),
        };
        let upstreams = shared.upstreams.states().iter().map(upstream).collect();
        known.into_values().for_each(|removed| removed.retire());
        let options = ListenerOptions::from_config(shared.config(), &current.tls_watcher);
        Self {
            upstreams,
            listeners: current.listeners.clone(),
            listener_options: options.into_iter().map(Rc::new).collect(),
            generation,
            shared,
        }
    }
}
