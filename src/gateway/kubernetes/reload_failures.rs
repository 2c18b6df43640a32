//! Tracks local conditions, such as ports in use, that make the proxy reject a configuration from Kubernetes resources.
//!
//! The proxy accepts or rejects a configuration as a whole. These conditions are therefore passed to the translation, so that
//! only the affected resources fail.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::slice;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use weir_config::Config;
use weir_core::WindowLimits;
use weir_core::decide::Limiter;
use weir_io::sockets;
use weir_kubernetes::ControllerOptions as Options;
use weir_proxy::{ReloadError, TlsError};

pub(super) struct ReloadBlockers {
    limiter: Arc<Limiter>,
    state: Mutex<BlockerState>,
}

#[derive(Default)]
struct BlockerState {
    /// Addresses that could not be bound.
    ports_in_use: BTreeSet<SocketAddr>,
    lacks_system_root_cas: bool,
    /// The runtime overrides that conflicted with their rules in the last translation.
    conflicting_overrides: Vec<(String, WindowLimits)>,
}

impl ReloadBlockers {
    pub(super) fn new(limiter: Arc<Limiter>) -> Self {
        Self {
            limiter,
            state: Mutex::default(),
        }
    }

    /// Records the cause of a rejected reload. Returns whether a new translation can avoid it.
    pub(super) fn record(&self, error: &ReloadError) -> bool {
        match error {
            ReloadError::Listen { address, error } if error.kind() == std::io::ErrorKind::AddrInUse => {
                self.state().ports_in_use.insert(*address)
            }
            ReloadError::Tls(TlsError::NoSystemRoots) => {
                !std::mem::replace(&mut self.state().lacks_system_root_cas, true)
            }
            // A runtime override or the sync mode changed after the last translation. A new translation takes both into
            // account.
            ReloadError::Live(_) | ReloadError::Mode(_) => true,
            _ => false,
        }
    }

    /// Adds the causes of rejected reloads to `options`.
    pub(super) fn apply_to(&self, options: &mut Options) {
        let state = self.state();
        let ports = state.ports_in_use.iter().map(SocketAddr::port);
        options.reserved_ports.extend(ports);
        options.has_system_roots = !state.lacks_system_root_cas;
    }

    /// Returns the rules of `config` whose runtime overrides conflict with them.
    pub(super) fn rules_with_conflicting_overrides(&self, config: &Config) -> BTreeSet<String> {
        let mut overrides = self.limiter.live_windows();
        let mode = self.limiter.mode();
        overrides.retain(|one| config.override_conflict(slice::from_ref(one), mode).is_some());
        let names = overrides.iter().map(|(name, _)| name.clone()).collect();
        self.state().conflicting_overrides = overrides;
        names
    }

    /// Forgets the ports that are free again. Returns whether any port or conflicting override is gone.
    pub(super) fn remove_resolved(&self) -> bool {
        let live = self.limiter.live_windows();
        let mut state = self.state();
        let before = state.ports_in_use.len();
        let is_in_use = |address: &SocketAddr| sockets::probe(*address).is_err();
        state.ports_in_use.retain(is_in_use);
        state.ports_in_use.len() < before || state.conflicting_overrides.iter().any(|one| !live.contains(one))
    }

    fn state(&self) -> MutexGuard<'_, BlockerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
