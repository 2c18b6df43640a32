//! Starts the parts of a [`Gateway`], runs them until a signal arrives, and stops them in order.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use arc_swap::ArcSwap;
use tokio::sync::watch;
use tokio::task::JoinSet;
use weir_admin::{Admin, AdminListener};
use weir_cluster::snapshot::{SnapshotFile, SnapshotWriter};
use weir_cluster::{ClusterHandle, DynamicSeeds, LeaveOutcome};
use weir_config::Config;
use weir_core::{IdentityHasher, UnixMillis, Window};
use weir_io::sockets::raise_descriptor_limit;
use weir_node::memory::deferred_drop;
use weir_node::{Node, Startup};
use weir_proxy::{AccessLog, Proxy, ProxyMetrics, ProxyShared, RequestTracer};
use weir_ratelimit_service::RatelimitService;
use weir_ratelimit_service::standalone::Standalone;
use weir_telemetry::clock::since_epoch;
use weir_telemetry::log::{info, warn};

use crate::admin::node::NodeParts;
use crate::admin::snapshots::SnapshotTask;
use crate::config::addresses::{BoundAddresses, ConfigWithBoundAddresses};
use crate::config::reload_stats::ReloadStats;
use crate::config::source::ConfigSource;
use crate::kubernetes::KubernetesWatcher;
use crate::signals::{ControlSignals, StopSignal, StopSignals};
use crate::{admin, banner, problems, signing_keys};

/// How long the admin API may take to finish its responses after everything else has stopped.
const ADMIN_DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// The way in which a node shut down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShutdownOutcome {
    /// The node shut down gracefully after a stop signal.
    Drained,
    /// Another signal interrupted the graceful shutdown.
    Interrupted,
}

/// One running gateway node.
pub struct Gateway {
    pub(crate) config: Arc<ArcSwap<ConfigWithBoundAddresses>>,
    /// The files that the last loaded configuration refers to.
    pub(crate) referenced_files: Vec<PathBuf>,
    pub(crate) proxy: Proxy,
    pub(crate) ratelimit: Option<RatelimitService>,
    pub(crate) node: Node,
    pub(crate) cluster: Arc<ClusterHandle>,
    admin: Admin,
    /// The background tasks for readiness, usage history and occupancy metrics. Dropping the set aborts them.
    _tasks: JoinSet<()>,
    pub(crate) bound_addresses: BoundAddresses,
    snapshots: Option<SnapshotTask>,
    /// The watcher of Kubernetes resources, if it is enabled.
    pub(crate) kubernetes: Option<KubernetesWatcher>,
    pub(crate) node_parts: Arc<NodeParts>,
}

/// The parts of `weir ratelimit` that a starting node needs.
pub(crate) struct StandaloneParts {
    pub(crate) service: Arc<Standalone>,
    pub(crate) service_address: SocketAddr,
    pub(crate) seeds: DynamicSeeds,
}

impl Gateway {
    /// Runs a node in this process until SIGTERM or SIGINT, and prints its addresses once it listens. Reloads from `source` on
    /// SIGHUP, and on a file change if `reload.interval` is set.
    ///
    /// # Errors
    /// An address cannot be bound, or a part of the node failed.
    pub fn run(config: Config, source: &ConfigSource) -> anyhow::Result<ShutdownOutcome> {
        let control = ControlSignals::heeded().context("failed to install signal handlers")?;
        Self::run_with_signals(config, source, control)
    }

    /// Like [`Self::run`], with signal handlers that were installed before `config` was read.
    ///
    /// # Errors
    /// An address cannot be bound, or a part of the node failed.
    pub fn run_with_signals(
        config: Config,
        source: &ConfigSource,
        control: ControlSignals,
    ) -> anyhow::Result<ShutdownOutcome> {
        block_on(Self::run_until_signal(config, source, control))
    }

    async fn run_until_signal(
        config: Config,
        source: &ConfigSource,
        ControlSignals { mut reload, reopen }: ControlSignals,
    ) -> anyhow::Result<ShutdownOutcome> {
        let mut signals = StopSignals::install()?;
        raise_file_limit(config.proxy.connections_max);
        // Hashed now, because a file can change while the node starts.
        let files_at_load = source.file.clone().with(config.files_read_at_reload());
        let mut gateway = Self::start(config).await?;
        // Release the memory that was freed while loading the configuration, because it still counts toward the memory budget.
        deferred_drop::drop_in_background(());
        gateway.print_banner(source)?;
        gateway.reopen_log_on_signal(reopen);
        let cluster = Arc::clone(&gateway.cluster);
        let stop = tokio::select! {
            stop = signals.next() => stop,
            error = cluster.failed() => return Err(error.into()),
            // A stop does not wait for a reload, which is applied either completely or not at all.
            never = gateway.reload_on_triggers(&mut reload, source, files_at_load) => match never {},
        };
        Ok(gateway.shut_down(stop, signals).await)
    }

    /// Drains and stops the node after the signal `stop`. Each further signal skips the current phase.
    pub(crate) async fn shut_down(self, stop: StopSignal, mut signals: StopSignals) -> ShutdownOutcome {
        if stop == StopSignal::Terminate {
            tokio::select! {
                () = self.begin_drain() => {}
                stop = signals.next() => info!(signal = stop.name(), "received another signal; skipping the rest of the drain delay"),
            }
        }
        info!(signal = stop.name(), "stopping");
        tokio::select! {
            () = self.stop() => ShutdownOutcome::Drained,
            _ = signals.next() => ShutdownOutcome::Interrupted,
        }
    }

    /// Starts a node on the current tokio runtime.
    ///
    /// # Errors
    /// An address cannot be bound, or the gossip keyring is wrong. Nothing is left running.
    pub async fn start(config: Config) -> anyhow::Result<Self> {
        Self::start_with_standalone(config, None).await
    }

    /// Like [`Self::start`]. If `attachment` is set, the caller is responsible for starting the rate limit service.
    pub(crate) async fn start_with_standalone(
        config: Config,
        attachment: Option<StandaloneParts>,
    ) -> anyhow::Result<Self> {
        check_clock()?;
        if config.limits.rules.is_empty() && attachment.is_none() {
            warn!("no rules configured: requests are not rate limited (set `rules` or --limit)");
        }
        let startup = Startup::new(&config, config.limiter_rules());
        let limiter = Arc::clone(startup.limiter());
        if let Some(file) = SnapshotFile::from_config(&config) {
            let path = file.path().display();
            let folder = file.check_directory();
            folder.with_context(|| format!("cannot write snapshots to {path} (`limits.snapshot.path`)"))?;
        }
        if config.kubernetes.enabled {
            // Keep all ended windows until the Kubernetes rules arrive, because a rule may report usage for the previous
            // window. `maintain_history` then restores normal expiry.
            let (start, end) = (UnixMillis(0), UnixMillis(u64::MAX));
            limiter.counters().keep_ended(Some(Window { start, end }));
        }
        let admin = AdminListener::bind(config.admin.listen).await;
        let admin = admin.with_context(|| {
            format!(
                "cannot listen on {} for the admin API (`--admin`)",
                config.admin.listen
            )
        })?;

        let objects = match config.kubernetes.enabled {
            true => Some(KubernetesWatcher::start(&config, Arc::clone(&limiter)).await?),
            false => None,
        };
        let (proxy, proxy_metrics) = start_proxy(&config, &startup, objects.as_ref())?;
        let draining = Arc::new(AtomicBool::new(false));
        let is_ready = {
            let (ready, draining) = (startup.watch_readiness(), Arc::clone(&draining));
            Arc::new(move || *ready.borrow() && !draining.load(Ordering::Acquire))
        };
        let on_urgent = Arc::clone(startup.gossip_waker());
        let ratelimit = RatelimitService::start(&config, Arc::clone(&limiter), on_urgent, is_ready);
        let ratelimit = ratelimit.with_context(|| {
            let address = config.ratelimit.listen.map(|it| it.to_string());
            let address = address.unwrap_or_default();
            format!("cannot listen on {address} for the rate limit service")
        })?;

        // Advertises the bound addresses to peers, not the configured ones.
        let mut config = config;
        config.admin.listen = admin.address();
        for (listener, address) in config.listen.iter_mut().zip(proxy.addresses()) {
            listener.address = *address;
        }
        let attached = attachment.as_ref().map(|attachment| attachment.service_address);
        config.ratelimit.listen = ratelimit.as_ref().map(RatelimitService::address).or(attached);
        let (standalone, seeds) = attachment.map(|it| (it.service, it.seeds)).unzip();
        let ratelimit_metrics = match &standalone {
            Some(service) => Some(Arc::clone(&service.metrics)),
            None => ratelimit.as_ref().map(RatelimitService::metrics),
        };
        let reloads = Arc::<ReloadStats>::default();
        reloads.config_problems.store(problems::config_problems(&config));
        let parts = problems::ProblemSources {
            reloads: Arc::clone(&reloads),
            proxy: Arc::clone(&proxy_metrics),
            kubernetes: objects.as_ref().map(KubernetesWatcher::status),
        };
        let sources = parts.into_monitor_sources(ratelimit_metrics.clone(), standalone.as_deref());
        let node = startup.join(&mut config, seeds, sources).await;
        let node = node.context("failed to start gossip")?;
        let cluster = Arc::clone(node.cluster());
        node.monitor().set_access_digest(config.access_digest()).await?;
        // With Kubernetes, the consumers are complete only after the first reload, which publishes them.
        if objects.is_none() {
            let digest = config.credentials_digest();
            cluster.set_credentials_digest(digest).await?;
        }

        let config = Arc::new(ArcSwap::from_pointee(ConfigWithBoundAddresses::from(config)));
        reloads.record_load_time();
        let writer = SnapshotFile::from_config(&config.load())
            .map(|file| SnapshotWriter::new(file, Arc::clone(&cluster)));
        let observed = NodeParts {
            snapshot_writer: writer.map(Arc::new),
            ratelimit_metrics,
            config: Arc::clone(&config),
            reload_stats: reloads,
            replica: node.replica().clone(),
            limiter,
            proxy_metrics,
            cluster: Arc::clone(&cluster),
            is_draining: draining,
            is_closed: AtomicBool::new(false),
            kubernetes: objects.as_ref().map(KubernetesWatcher::status),
            occupancy_gauges: Arc::default(),
            signing_key_wait: signing_keys::SigningKeyReadinessGate::default(),
            monitor: Arc::clone(node.monitor()),
        };
        let addresses = BoundAddresses {
            listen: proxy.addresses().to_vec(),
            admin: config.load().admin.listen,
            gossip: cluster.gossip_address(),
            ratelimit: config.load().ratelimit.listen,
        };
        let observed = Arc::new(observed);
        observed.record_meter_ids();
        let snapshots = SnapshotTask::start(&observed);
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&observed).migrate_client_records());
        tasks.spawn(Arc::clone(&observed).maintain_history());
        tasks.spawn(admin::node::publish_readiness(Arc::clone(&observed)));
        tasks
            .spawn(Arc::clone(&observed.occupancy_gauges).sample_periodically(Arc::clone(&observed.limiter)));
        let admin = admin.serve(Arc::clone(&observed) as _, config.load().admin.token.as_deref());
        Ok(Self {
            referenced_files: config.load().files_read_at_reload(),
            config,
            proxy,
            ratelimit,
            node,
            cluster,
            admin,
            _tasks: tasks,
            bound_addresses: addresses,
            snapshots,
            kubernetes: objects,
            node_parts: observed,
        })
    }

    /// Returns the addresses that the node has bound.
    #[must_use]
    pub fn bound_addresses(&self) -> &BoundAddresses {
        &self.bound_addresses
    }

    /// Reports not ready, and keeps serving for `proxy.drain_delay` so that load balancers can react. By the second half of the
    /// delay, load balancers send no new clients, and the node asks its remaining clients to reconnect elsewhere.
    pub async fn begin_drain(&self) {
        self.node_parts.is_draining.store(true, Ordering::Release);
        if let Some(objects) = &self.kubernetes {
            objects.release_leader_lease();
        }
        let delay = self.config.load().proxy.drain_delay;
        if delay.is_zero() {
            return;
        }
        info!(
            ?delay,
            "shutting down: reporting not ready, and serving requests until the drain delay ends"
        );
        tokio::time::sleep(delay / 2).await;
        self.proxy.wind_down();
        tokio::time::sleep(delay / 2).await;
    }

    /// Stops the node in order: reports not ready, drains clients, sends the final counts to the peers, and leaves the cluster.
    /// The admin API closes last, so that the shutdown can be observed.
    pub async fn stop(self) {
        self.node_parts.is_draining.store(true, Ordering::Release);
        self.node_parts.is_closed.store(true, Ordering::Release);
        let drain_timeout = self.config.load().proxy.drain_timeout;
        let service = async {
            if let Some(service) = self.ratelimit {
                service.stop().await;
            }
        };
        let (aborted, ()) = tokio::join!(self.proxy.stop(drain_timeout), service);
        if aborted > 0 {
            warn!(
                connections = aborted,
                "drain timed out; aborted in-flight requests"
            );
        }
        if let Some(snapshots) = self.snapshots.filter(|_| self.node_parts.has_received_rules()) {
            snapshots.stop_with_final_snapshot().await;
        }
        if let Some(objects) = self.kubernetes {
            objects.stop().await;
        }
        self.node_parts.publish_final_history().await;
        match self.node.leave().await {
            Ok(LeaveOutcome::Acknowledged) => {
                info!("left the cluster; peers acknowledged the final counts and allowance handoff");
            }
            Ok(LeaveOutcome::TimedOut) => {
                warn!(
                    "timed out leaving the cluster: a peer did not acknowledge the final counts, or no \
                 peer accepted the allowance"
                );
            }
            Err(error) => warn!(%error, "failed to leave the cluster gracefully"),
        }
        self.admin.stop(ADMIN_DRAIN_TIMEOUT).await;
        info!("stopped");
    }

    /// Prints the node's addresses, for people and for programs that start it. Adds first steps if there is no configuration
    /// file.
    fn print_banner(&self, source: &ConfigSource) -> anyhow::Result<()> {
        let config = self.config.load();
        let mut lines = banner::listening_line(&config, &self.bound_addresses);
        if source.file.paths().next().is_none() && !config.kubernetes.enabled {
            lines.push_str(&banner::getting_started_text(&config, self.bound_addresses.admin));
        }
        weir_telemetry::output::print(lines).context("failed to write to standard output")
    }
}

/// Runs `node` on a new single-threaded runtime.
pub(crate) fn block_on(
    node: impl Future<Output = anyhow::Result<ShutdownOutcome>>,
) -> anyhow::Result<ShutdownOutcome> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("failed to start the async runtime")?;
    let outcome = runtime.block_on(node);
    // After a second signal, no unfinished task may keep the process alive.
    runtime.shutdown_background();
    outcome
}

/// Checks that the system time is representable, because the start time identifies an incarnation.
fn check_clock() -> anyhow::Result<()> {
    let micros = since_epoch().as_micros();
    anyhow::ensure!(micros > 0, "the system clock is set before 1970");
    u64::try_from(micros).context("the system clock is set after the year 500000")?;
    Ok(())
}

fn start_proxy(
    config: &Config,
    startup: &Startup,
    objects: Option<&KubernetesWatcher>,
) -> anyhow::Result<(Proxy, Arc<ProxyMetrics>)> {
    let hasher = IdentityHasher::new(config.identity_key());
    let (limiter, waker) = (Arc::clone(startup.limiter()), Arc::clone(startup.gossip_waker()));
    let shared = ProxyShared::new(Arc::new(config.clone()), limiter, hasher, waker);
    let shared = match objects {
        Some(objects) => shared.with_services(objects.subscribe_to_addresses()),
        None => shared,
    };
    let log = AccessLog::open(&config.access_log)
        .with_context(|| format!("cannot open the access log {}", config.access_log.path))?;
    let tracer = RequestTracer::start(config).context("failed to set up tracing (`tracing.endpoint`)")?;
    let shared = Arc::new(shared.with_access_log(log).with_tracer(tracer));
    // Client requests wait until this node has its peers' counts. After a fast restart, requests arrive before any load
    // balancer notices that the node is not ready. Without the counts, the node would admit requests above the cluster-wide
    // limit.
    let is_open = if config.has_replicated_rules() {
        startup.watch_readiness()
    } else {
        watch::channel(true).1
    };
    let proxy = Proxy::start(&shared, &is_open).map_err(|error| match error.kind() {
        ErrorKind::AddrInUse | ErrorKind::AddrNotAvailable | ErrorKind::PermissionDenied => {
            anyhow::anyhow!("{error}; choose another address with `--listen`, or `listen` in the file")
        }
        _ => anyhow::Error::new(error).context("cannot start the proxy"),
    })?;
    Ok((proxy, Arc::clone(shared.metrics())))
}

/// Raises the open file limit, and warns if it is too low. Each client connection usually needs an upstream connection too.
fn raise_file_limit(connections_max: usize) {
    match raise_descriptor_limit() {
        Ok(files) if files / 2 < connections_max as u64 => warn!(
            files,
            connections_max,
            "the open file limit is too low for `proxy.connections_max`: raise the hard limit \
             (`LimitNOFILE` in systemd), or lower the setting"
        ),
        Ok(_) => {}
        Err(error) => warn!(%error, "failed to raise the open file limit"),
    }
}
