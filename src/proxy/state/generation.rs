//! The active configuration, and its replacement while workers serve.
//!
//! An [`Edition`] is immutable. A reload publishes the next one; each worker derives its own [`Plan`] from it when its next
//! request begins, or when it is woken. A request keeps the plan that it began with.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

use arc_swap::ArcSwap;
use tokio::sync::watch;
use weir_config::Config;
use weir_node::memory::deferred_drop::Heavy;

use super::jwks::IssuerWatch;
use super::listeners::{Bound, Listening};
use super::shared::ProxyShared;
use crate::runtime::ticks::Ticks;
use crate::transport::tls::{Terminator, Watch};
use crate::upstream::{Attendance, Upstream};

/// What connections to one listener begin with.
pub(crate) struct Terms {
    /// Ends their TLS; without it they are plain.
    pub(crate) tls: Option<Arc<Terminator>>,
    /// They begin with a PROXY header.
    pub(crate) proxy_protocol: bool,
    /// Some of its routes have `tls_passthrough`.
    pub(crate) has_passthrough: bool,
}

impl Terms {
    /// Those of each listener of `config`, whose TLS is that of `certificates`.
    pub(crate) fn of(config: &Config, certificates: &Watch) -> Vec<Self> {
        let passthrough: Vec<_> = config
            .routes
            .iter()
            .filter(|route| route.terms.tls_passthrough)
            .collect();
        let with_tls = config.listen.iter().zip(certificates.terminators());
        let is_auth = |index| config.downstream.forward_auth.contains(&index);
        let terms = with_tls.enumerate().map(|(index, (listener, terminator))| Self {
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
        terms.collect()
    }
}

/// What all workers go by.
pub(crate) struct Edition {
    /// Whoever is the last to go by it frees nothing of it: that may be a worker.
    pub(crate) shared: Heavy<ProxyShared>,
    /// Where clients connect, in the order of the configuration.
    pub(crate) listeners: Vec<Arc<Listening>>,
    /// The TLS of its listeners, whose files are followed.
    pub(crate) certificates: Arc<Watch>,
    /// Looks after its upstreams.
    pub(crate) _attendance: Option<Attendance>,
    /// Reads the keys that issuers of tokens publish.
    pub(crate) _issuers: Option<IssuerWatch>,
}

/// The edition in force.
pub(crate) struct InForce {
    /// The listeners of all editions.
    pub(crate) bound: Bound,
    edition: ArcSwap<Edition>,
    generation: AtomicU64,
    winds_down: AtomicBool,
    changes: watch::Sender<()>,
}

impl InForce {
    /// Begins with `edition`, whose listeners are `bound`.
    pub(crate) fn new(edition: Edition, bound: Bound) -> Self {
        Self {
            bound,
            edition: ArcSwap::from_pointee(edition),
            generation: AtomicU64::new(0),
            winds_down: AtomicBool::new(false),
            changes: watch::channel(()).0,
        }
    }

    pub(crate) fn edition(&self) -> Arc<Edition> {
        self.edition.load_full()
    }

    /// Changes with the edition.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Acquire)
    }

    /// Puts `edition` in force, and wakes the workers.
    pub(crate) fn publish(&self, edition: Edition) {
        let former = self.edition.swap(Arc::new(edition));
        // After the edition: who sees the new number finds what it stands for.
        self.generation.fetch_add(1, Release);
        self.changes.send_replace(());
        let edition = self.edition();
        let is_kept = |one: &Arc<Listening>| edition.listeners.iter().any(|kept| Arc::ptr_eq(kept, one));
        // A worker that has not heard of one yet never will.
        for gone in former.listeners.iter().filter(|one| !is_kept(one)) {
            gone.close();
        }
    }

    /// Asks clients, from now on, to go elsewhere with what follows, and wakes the workers.
    pub(crate) fn wind_down(&self) {
        self.winds_down.store(true, Release);
        self.changes.send_replace(());
    }

    /// Whether clients are asked to go elsewhere.
    pub(crate) fn winds_down(&self) -> bool {
        self.winds_down.load(Acquire)
    }

    /// Tells of every change from now on.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }
}

/// An edition as one worker uses it.
pub(crate) struct Plan {
    pub(crate) shared: Heavy<ProxyShared>,
    /// In the order of the configuration.
    pub(crate) upstreams: Vec<Rc<Upstream>>,
    /// Where clients connect, in the order of the configuration.
    pub(crate) listeners: Vec<Arc<Listening>>,
    /// Of each listener, in the same order.
    pub(crate) terms: Vec<Rc<Terms>>,
    /// At least as old as the edition, so that no successor is missed.
    pub(crate) generation: u64,
}

impl Plan {
    /// The plan of the worker number `index` for what is in force. It keeps those of the `known` upstreams that the
    /// edition has kept, with their connections.
    pub(crate) fn new(in_force: &InForce, index: usize, ticks: &Rc<Ticks>, known: &[Rc<Upstream>]) -> Self {
        // Read before the edition is.
        let generation = in_force.generation();
        let edition = in_force.edition();
        let shared = edition.shared.clone();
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
        let terms = Terms::of(shared.config(), &edition.certificates);
        Self {
            upstreams: upstreams.collect(),
            listeners: edition.listeners.clone(),
            terms: terms.into_iter().map(Rc::new).collect(),
            generation,
            shared,
        }
    }
}
