//! The active configuration, and its replacement while workers serve.
//!
//! An [`ConfigGeneration`] is immutable. A reload publishes the next one; each worker derives its own [`WorkerConfig`] from it when its next
//! request begins, or when it is woken. A request keeps the plan that it began with.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

use arc_swap::ArcSwap;
use tokio::sync::watch;
use weir_config::Config;
use weir_node::memory::deferred_drop::DeferredArc;

use super::jwks::JwksRefresher;
use super::listeners::{ListenerSet, BoundListener};
use super::shared::ProxyShared;
use crate::runtime::ticks::TickClock;
use crate::transport::tls::{TlsTerminator, TlsWatcher};
use crate::upstream::{MaintenanceThread, Upstream};

/// What connections to one listener begin with.
pub(crate) struct ListenerOptions {
    /// Ends their TLS; without it they are plain.
    pub(crate) tls: Option<Arc<TlsTerminator>>,
    /// They begin with a PROXY header.
    pub(crate) proxy_protocol: bool,
    /// Some of its routes have `tls_passthrough`.
    pub(crate) has_passthrough: bool,
}

impl ListenerOptions {
    /// Those of each listener of `config`, whose TLS is that of `certificates`.
    pub(crate) fn from_config(config: &Config, certificates: &TlsWatcher) -> Vec<Self> {
        let passthrough: Vec<_> = config
            .routes
            .iter()
            .filter(|route| route.terms.tls_passthrough)
            .collect();
        let with_tls = config.listen.iter().zip(certificates.terminators());
        let is_auth = |index| config.downstream.forward_auth.contains(&index);
        let options = with_tls.enumerate().map(|(index, (listener, terminator))| Self {
            tls: terminator.cloned(),
            proxy_protocol: listener.proxy_protocol,
            has_passthrough: !is_auth(index)
                && passthrough.iter().any(|route| {
                    route.listeners.is_empty()
                        || listener
                            .name
                            .as_ref()
                            .is_some_and(|name| route.listeners.contains(name))
                }),
        });
        options.collect()
    }
}

/// What all workers go by.
pub(crate) struct ConfigGeneration {
    /// Whoever is the last to go by it frees nothing of it: that may be a worker.
    pub(crate) shared: DeferredArc<ProxyShared>,
    /// Where clients connect, in the order of the configuration.
    pub(crate) listeners: Vec<Arc<BoundListener>>,
    /// The TLS of its listeners, whose files are followed.
    pub(crate) certificates: Arc<TlsWatcher>,
    /// Looks after its upstreams.
    pub(crate) _upstream_tasks: Option<MaintenanceThread>,
    /// Reads the keys that issuers of tokens publish.
    pub(crate) _issuers: Option<JwksRefresher>,
}

/// The edition in force.
pub(crate) struct ActiveConfig {
    /// The listeners of all editions.
    pub(crate) listeners: ListenerSet,
    current: ArcSwap<ConfigGeneration>,
    generation: AtomicU64,
    is_draining: AtomicBool,
    changes: watch::Sender<()>,
}

impl ActiveConfig {
    /// Begins with `current`, whose listeners are `listeners`.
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

    /// Changes with the edition.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Acquire)
    }

    /// Puts `current` in force, and wakes the workers.
    pub(crate) fn publish(&self, next: ConfigGeneration) {
        let previous = self.current.swap(Arc::new(next));
        // After the edition: who sees the new number finds what it stands for.
        self.generation.fetch_add(1, Release);
        self.changes.send_replace(());
        let next = self.current();
        let is_kept = |one: &Arc<BoundListener>| next.listeners.iter().any(|kept| Arc::ptr_eq(kept, one));
        // A worker that has not heard of one yet never will.
        for removed in previous.listeners.iter().filter(|one| !is_kept(one)) {
            removed.close();
        }
    }

    /// Asks clients, from now on, to go elsewhere with what follows, and wakes the workers.
    pub(crate) fn start_draining(&self) {
        self.is_draining.store(true, Release);
        self.changes.send_replace(());
    }

    /// Whether clients are asked to go elsewhere.
    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(Acquire)
    }

    /// Tells of every change from now on.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }
}

/// An edition as one worker uses it.
pub(crate) struct WorkerConfig {
    pub(crate) shared: DeferredArc<ProxyShared>,
    /// In the order of the configuration.
    pub(crate) upstreams: Vec<Rc<Upstream>>,
    /// Where clients connect, in the order of the configuration.
    pub(crate) listeners: Vec<Arc<BoundListener>>,
    /// Of each listener, in the same order.
    pub(crate) options: Vec<Rc<ListenerOptions>>,
    /// At least as old as the edition, so that no successor is missed.
    pub(crate) generation: u64,
}

impl WorkerConfig {
    /// The plan of the worker number `index` for what is in force. It keeps those of the `known` upstreams that the
    /// edition has kept, with their connections.
    pub(crate) fn new(active: &ActiveConfig, index: usize, ticks: &Rc<TickClock>, known: &[Rc<Upstream>]) -> Self {
        // Read before the edition is.
        let generation = active.generation();
        let current = active.current();
        let shared = current.shared.clone();
        let workers = shared.config().proxy.workers;
        let known: HashMap<_, _> = known
            .iter()
            .map(|upstream| (Arc::as_ptr(upstream.state()), upstream))
            .collect();
        let upstreams = shared.upstreams.states().iter().map(|state| {
            let kept = known.get(&Arc::as_ptr(state)).copied();
            let new = || Rc::new(Upstream::new(state, (index, workers), ticks));
            kept.cloned().unwrap_or_else(new)
        });
        let options = ListenerOptions::from_config(shared.config(), &current.certificates);
        Self {
            upstreams: upstreams.collect(),
            listeners: current.listeners.clone(),
            options: options.into_iter().map(Rc::new).collect(),
            generation,
            shared,
        }
    }
}
