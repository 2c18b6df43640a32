//! The node's thread for DNS resolution, Service endpoints, health checks and TLS reloads. Workers read its results, and
//! never wait for it.
//!
//! The thread outlives reloads, so that they do not interrupt the health checks of an unchanged upstream.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinSet, spawn_local};
use weir_io::resolver::NameServers;

use super::{health_check, tls_reload};
use crate::runtime::background::BackgroundThread;
use crate::telemetry::metrics::ProxyMetrics;
use crate::upstream::Upstreams;
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::discovery::dns;
use crate::upstream::discovery::services::{service_targets, watch_services};

/// The background tasks of the upstreams of one configuration. Dropping this stops those that no other configuration shares.
pub(crate) struct MaintenanceTasks {
    thread: Arc<MaintenanceThread>,
    _discovery: TaskGroup,
    /// The health checks and TLS reloads of each upstream that has any, by name.
    by_upstream: HashMap<String, (Arc<UpstreamState>, Arc<TaskGroup>)>,
}

struct MaintenanceThread {
    /// Holds at most one job for each upstream of a reload.
    jobs: mpsc::UnboundedSender<Job>,
    _thread: BackgroundThread,
}

/// A function that spawns tasks, and the signal that stops them.
type Job = (Box<dyn FnOnce(&mut JoinSet<()>) + Send>, oneshot::Receiver<()>);

/// Tasks that run until this is dropped.
struct TaskGroup {
    _stop: oneshot::Sender<()>,
}

impl MaintenanceTasks {
    /// Starts the tasks for `upstreams`, and shares with `previous` those of unchanged upstreams. Returns `None` if no upstream
    /// needs any.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub(crate) fn start(
        upstreams: &Arc<Upstreams>,
        previous: Option<&Self>,
        metrics: &Arc<ProxyMetrics>,
    ) -> io::Result<Option<Self>> {
        let has_own_tasks = |state: &UpstreamState| state.config.health.is_some() || state.has_tls_files();
        let needs_thread = |state: &Arc<UpstreamState>| {
            let has_names = dns::dns_targets(&state.config).next().is_some();
            let has_services = service_targets(&state.config).next().is_some();
            has_names || has_services || has_own_tasks(state)
        };
        if !upstreams.states().iter().any(needs_thread) {
            return Ok(None);
        }
        let previous = previous.filter(|previous| !previous.thread.jobs.is_closed());
        let thread = match previous {
            Some(previous) => Arc::clone(&previous.thread),
            None => Arc::new(MaintenanceThread::spawn()?),
        };
        let all = Arc::clone(upstreams);
        let discovery = thread.run(move |tasks| spawn_discovery(&all, tasks));
        let states = upstreams.states().iter().filter(|state| has_own_tasks(state));
        let by_upstream = states.map(|state| {
            let known = previous.and_then(|previous| previous.by_upstream.get(&state.config.name));
            let kept = known.filter(|(known, _)| Arc::ptr_eq(known, state)).cloned();
            let entry = kept.unwrap_or_else(|| {
                let (own, metrics) = (Arc::clone(state), Arc::clone(metrics));
                let group = thread.run(move |tasks| spawn_checks(own, metrics, tasks));
                (Arc::clone(state), Arc::new(group))
            });
            (state.config.name.clone(), entry)
        });
        Ok(Some(Self {
            by_upstream: by_upstream.collect(),
            _discovery: discovery,
            thread,
        }))
    }
}

impl MaintenanceThread {
    fn spawn() -> io::Result<Self> {
        let (jobs, mut received) = mpsc::unbounded_channel::<Job>();
        let run_jobs = move || {
            spawn_local(async move {
                while let Some((spawn_tasks, stopped)) = received.recv().await {
                    spawn_local(async move {
                        let mut tasks = JoinSet::new();
                        spawn_tasks(&mut tasks);
                        let _ = stopped.await;
                    });
                }
            });
        };
        let thread = BackgroundThread::spawn("weir-upstreams", run_jobs, |error| {
            weir_telemetry::log::error!(%error, "failed to start upstream maintenance: DNS resolution, health checks and certificate reloads \
             are disabled");
        })?;
        Ok(Self {
            jobs,
            _thread: thread,
        })
    }

    fn run(&self, spawn_tasks: impl FnOnce(&mut JoinSet<()>) + Send + 'static) -> TaskGroup {
        let (stop, stopped) = oneshot::channel();
        // A thread that failed to start has logged that.
        let _ = self.jobs.send((Box::new(spawn_tasks), stopped));
        TaskGroup { _stop: stop }
    }
}

fn spawn_discovery(upstreams: &Upstreams, tasks: &mut JoinSet<()>) {
    let services = upstreams.service_addresses.get().cloned();
    tasks.spawn_local(watch_services(upstreams.states().to_vec(), services));
    let servers = Rc::new(RefCell::new(NameServers::new(&upstreams.dns.servers, None)));
    let states = upstreams.states().iter();
    let names =
        states.flat_map(|state| dns::dns_targets(&state.config).map(move |(target, _)| (state, target)));
    let names: Vec<_> = names.collect();
    for (position, &(state, target)) in names.iter().enumerate() {
        let phase = (position + 1) as f64 / names.len() as f64;
        let (servers, config) = (Rc::clone(&servers), upstreams.dns.clone());
        tasks.spawn_local(dns::resolve_loop(
            servers,
            Arc::clone(state),
            target,
            phase,
            config,
        ));
    }
}

fn spawn_checks(state: Arc<UpstreamState>, metrics: Arc<ProxyMetrics>, tasks: &mut JoinSet<()>) {
    if state.config.health.is_some() {
        tasks.spawn_local(health_check::run_health_checks(Arc::clone(&state)));
    }
    if state.has_tls_files() {
        tasks.spawn_local(tls_reload::poll_tls_files(state, metrics));
    }
}
