//! Conditions of this node that would make the proxy refuse the configuration from Kubernetes resources.
//!
//! The proxy accepts a configuration only as a whole. The translation is therefore told about each condition, and confines it to
//! the resources that it affects.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use weir_config::Config;
use weir_core::Windows;
use weir_core::decide::Limiter;
use weir_io::sockets;
use weir_kubernetes::ControllerOptions as Options;
use weir_proxy::{ReloadError, TlsError};

pub(super) struct Obstacles {
    limiter: Arc<Limiter>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// Addresses that could not be bound.
    occupied: BTreeSet<SocketAddr>,
    lacks_system_roots: bool,
    /// The runtime overrides that conflicted with their rules in the last translation.
    overrides: Vec<(String, Windows)>,
}

impl Obstacles {
    pub(super) fn new(limiter: Arc<Limiter>) -> Self {
        Self {
            limiter,
            known: Mutex::default(),
        }
    }

    /// Records the cause of a refused reload. Returns whether a new translation can avoid it.
    pub(super) fn note(&self, error: &ReloadError) -> bool {
        match error {
            ReloadError::Listen { address, error } if error.kind() == std::io::ErrorKind::AddrInUse => {
                self.known().occupied.insert(*address)
            }
            ReloadError::Tls(TlsError::NoSystemRoots) => {
                !std::mem::replace(&mut self.known().lacks_system_roots, true)
            }
            // The override or the mode was set after the translation, which reads both.
            ReloadError::Live(_) | ReloadError::Mode(_) => true,
            _ => false,
        }
    }

    /// Adds the causes of refused reloads to `options`.
    pub(super) fn put_into(&self, options: &mut Options) {
        let known = self.known();
        options
            .reserved_ports
            .extend(known.occupied.iter().map(SocketAddr::port));
        options.has_system_roots = !known.lacks_system_roots;
    }

    /// Returns the rules of `config` whose runtime overrides conflict with them.
    pub(super) fn conflicting_overrides(&self, config: &Config) -> BTreeSet<String> {
        let mut overrides = self.limiter.live_windows();
        let mode = self.limiter.mode();
        overrides.retain(|one| {
            config
                .objection_to_live(std::slice::from_ref(one), mode)
                .is_some()
        });
        let names = overrides.iter().map(|(name, _)| name.clone()).collect();
        self.known().overrides = overrides;
        names
    }

    /// Forgets the ports that are free again. Returns whether any port or conflicting override is gone.
    pub(super) fn recheck(&self) -> bool {
        let live = self.limiter.live_windows();
        let mut known = self.known();
        let before = known.occupied.len();
        known.occupied.retain(|address| sockets::probe(*address).is_err());
        known.occupied.len() < before || known.overrides.iter().any(|one| !live.contains(one))
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
