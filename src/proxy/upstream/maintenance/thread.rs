//! The node's thread for DNS resolution, Service endpoints, health checks and TLS reloads. Workers read its results, and
//! never wait for it.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use weir_io::resolver::NameServers;

use super::{health_check, tls_reload};
use crate::runtime::background::BackgroundThread;
use crate::telemetry::metrics::ProxyMetrics;
use crate::upstream::Upstreams;
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::discovery::dns;
use crate::upstream::discovery::services::{service_targets, watch_services};

/// A handle to the upstream maintenance thread. Dropping it stops the thread.
pub(crate) struct MaintenanceThread {
    _thread: BackgroundThread,
}

impl MaintenanceThread {
    /// Starts the maintenance thread for `upstreams`. Returns `None` if no upstream needs it.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub(crate) fn start(upstreams: &Arc<Upstreams>, metrics: &Arc<ProxyMetrics>) -> io::Result<Option<Self>> {
        let needs_thread = |state: &Arc<UpstreamState>| {
            let has_names = dns::dns_targets(&state.config).next().is_some();
            let has_services = service_targets(&state.config).next().is_some();
            has_names || has_services || state.config.health.is_some() || state.has_tls_files()
        };
        if !upstreams.states().iter().any(needs_thread) {
            return Ok(None);
        }

        let (upstreams, metrics) = (Arc::clone(upstreams), Arc::clone(metrics));
        let run = move || spawn_tasks(&upstreams, &metrics);
        let thread = BackgroundThread::spawn("weir-upstreams", run, |error| {
            weir_telemetry::log::error!(%error, "failed to start upstream maintenance: DNS resolution, health checks and certificate reloads \
             are disabled");
        })?;
        Ok(Some(Self { _thread: thread }))
    }
}

fn spawn_tasks(upstreams: &Upstreams, metrics: &Arc<ProxyMetrics>) {
    let servers = NameServers::new(&upstreams.dns.servers, None);
    let servers = Rc::new(RefCell::new(servers));
    let services = upstreams.service_addresses.get().cloned();
    tokio::task::spawn_local(watch_services(upstreams.states().to_vec(), services));
    let states = upstreams.states().iter();
    let names =
        states.flat_map(|state| dns::dns_targets(&state.config).map(move |(target, _)| (state, target)));
    let names: Vec<_> = names.collect();
    for (position, &(state, target)) in names.iter().enumerate() {
        let phase = (position + 1) as f64 / names.len() as f64;
        let (servers, config) = (Rc::clone(&servers), upstreams.dns.clone());
        tokio::task::spawn_local(dns::resolve_loop(
            servers,
            Arc::clone(state),
            target,
            phase,
            config,
        ));
    }
    for state in upstreams.states() {
        if state.config.health.is_some() {
            tokio::task::spawn_local(health_check::run_health_checks(Arc::clone(state)));
        }
        if state.has_tls_files() {
            tokio::task::spawn_local(tls_reload::poll_tls_files(Arc::clone(state), Arc::clone(metrics)));
        }
    }
}
