//! Merges Kubernetes resources into the configuration of this node.
//!
//! The controller's thread passes all resources whenever some have changed. Their translation is combined with the node's own file,
//! and applied by a reload. Pod addresses are not configuration, so the proxy gets them at once.
//!
//! - `options`: the options of the translation.
//! - `endpoints`: publishes pod addresses.
//! - `reload_failures`: conditions of this node that the translation must avoid.
//! - `manifests`: checks manifests without a cluster.

mod endpoints;
pub(crate) mod manifests;
mod options;
mod reload_failures;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context as _;
use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::{Notify, watch};
use weir_admin::metrics::Scrape;
use weir_admin::views::rfc3339;
use weir_config::{Config, ConfigErrors};
use weir_controller::{ClientConfig, ApiserverMetrics, Handle, Timing, LeaderOptions, start_controller};
use weir_core::SyncMode;
use weir_core::decide::Limiter;
use weir_kubernetes::{Translation, Objects, translate, references};
use weir_proxy::{ReloadError, ServiceAddresses};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::Problem;

use crate::config::source::ConfigLoader;
use endpoints::EndpointPublisher;
use options::options;
use reload_failures::ReloadBlockers;

/// What is known of the objects.
pub(super) struct KubernetesState {
    /// What they ask for; `None` before they were heard of.
    translated: ArcSwapOption<Config>,
    /// The active configuration of the node's own file, without the objects.
    file: ArcSwap<Config>,
    /// The file that the reload in progress uses, and whether it includes the objects.
    loading: ArcSwapOption<(Arc<Config>, bool)>,
    /// The settings that the ConfigMap of ingress-nginx had last.
    nginx_settings: ArcSwapOption<String>,
    changed: Notify,
    endpoints: EndpointPublisher,
    blockers: ReloadBlockers,
    /// What they ask for has been put in force once.
    is_applied: AtomicBool,
}

/// The objects, and the thread that follows them.
pub(super) struct KubernetesWatcher {
    objects: Arc<KubernetesState>,
    handle: Handle,
}

/// What the admin API shows of the objects.
pub(super) struct KubernetesStatus {
    objects: Arc<KubernetesState>,
    metrics: Arc<ApiserverMetrics>,
}

impl KubernetesStatus {
    pub(super) fn add_metrics(&self, scrape: &mut Scrape<'_>) -> std::fmt::Result {
        scrape.add(ApiserverMetrics::METRICS, &self.metrics)
    }

    /// The problems that `weir status` reports.
    pub(super) fn problems(&self) -> impl Iterator<Item = Problem> + use<> {
        let forbidden = self.metrics.forbidden().join(", ");
        let forbidden = (!forbidden.is_empty()).then_some(Problem::KubernetesForbidden { name: forbidden });
        let unenforced = self.metrics.unenforced().map(|(first, count)| {
            let others = if count > 1 {
                format!(" and {} more", count - 1)
            } else {
                String::new()
            };
            Problem::PolicyNotEnforced {
                name: format!("{} {}{others}", first.kind.resource().kind, first.name),
                why: first.message,
            }
        });
        forbidden.into_iter().chain(unenforced)
    }
    /// Whether what they ask for is served.
    pub(super) fn is_applied(&self) -> bool {
        self.objects.is_applied.load(Ordering::Acquire)
    }
}

impl KubernetesState {
    /// Ends when they ask for something else than before.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// What `load` reads, and beside it what the objects ask for.
    pub(super) fn merged_loader(self: &Arc<Self>, load: &ConfigLoader) -> ConfigLoader {
        let (objects, load) = (Arc::clone(self), Arc::clone(load));
        Arc::new(move || objects.merge_with(Arc::new(load()?)))
    }

    /// The file's active configuration, combined with the objects.
    pub(super) fn cached_file_loader(self: &Arc<Self>) -> ConfigLoader {
        let objects = Arc::clone(self);
        Arc::new(move || objects.merge_with(objects.file.load_full()))
    }

    fn merge_with(&self, file: Arc<Config>) -> Result<Config, ConfigErrors> {
        let (config, translated) = (Config::clone(&file), self.translated.load_full());
        self.loading.store(Some(Arc::new((file, translated.is_some()))));
        let Some(translated) = translated else { return Ok(config) };
        self.endpoints.record_loading(&translated);
        let mut translated = Config::clone(&translated);
        // The load balancers of Gateways are configured like the one in front of the file's first listener.
        let has_proxy_protocol = config.listen.first().is_some_and(|first| first.proxy_protocol);
        for listener in &mut translated.listen {
            listener.proxy_protocol = has_proxy_protocol;
        }
        config.merge(translated)
    }

    /// Notes that the configuration that was loaded last is now active.
    pub(super) fn record_applied(&self) {
        if let Some((file, has_objects)) = self.loading.swap(None).as_deref() {
            self.file.store(Arc::clone(file));
            self.endpoints.record_applied();
            self.is_applied.fetch_or(*has_objects, Ordering::Release);
        }
    }

    fn translate(&self, objects: &Objects, mut options: weir_kubernetes::ControllerOptions) -> Translation {
        self.blockers.apply_to(&mut options);
        options.last_nginx_settings = self.nginx_settings.load().as_deref().cloned();
        let first = translate(objects, &options);
        self.nginx_settings
            .store(first.nginx_settings.clone().map(Arc::new));
        if let Some(config) = &first.configuration {
            options.conflicting_overrides = self.blockers.conflicting_overrides(config);
        }
        if options.conflicting_overrides.is_empty() {
            return first;
        }
        drop(first);
        translate(objects, &options)
    }

    fn reconcile(&self, objects: &Objects, options: weir_kubernetes::ControllerOptions) -> Translation {
        self.endpoints.publish(objects);
        let mut answer = self.translate(objects, options);
        for note in &answer.notes {
            weir_telemetry::log::warn!("{note}");
        }
        // Nobody needs it beside the configuration that it becomes.
        if let Some(config) = answer.configuration.take()
            && self.translated.load().as_deref() != Some(&config)
        {
            self.endpoints.record_translated(&config);
            // Authentication services are only known from the translation.
            self.endpoints.publish(objects);
            self.translated.store(Some(Arc::new(config)));
            self.changed.notify_one();
        }
        answer
    }
}

impl KubernetesWatcher {
    /// Begins to follow the objects of the cluster that this node is in, as `config` says.
    ///
    /// # Errors
    /// There is no way to its API server.
    pub(super) async fn start(config: &Config, limiter: Arc<Limiter>) -> anyhow::Result<Self> {
        let kubernetes = &config.kubernetes;
        let access = ClientConfig::infer()
            .await
            .context("failed to start the Kubernetes controller (`kubernetes.enabled`)")?;
        let namespace = access.namespace().to_owned();
        let objects = Arc::new(KubernetesState {
            translated: ArcSwapOption::empty(),
            file: ArcSwap::from_pointee(config.clone()),
            loading: ArcSwapOption::empty(),
            nginx_settings: ArcSwapOption::empty(),
            changed: Notify::new(),
            endpoints: EndpointPublisher::new(),
            blockers: ReloadBlockers::new(Arc::clone(&limiter)),
            is_applied: AtomicBool::new(false),
        });
        let initial = options(config, &namespace);
        let settings = weir_controller::Options {
            access,
            namespace: namespace.clone(),
            namespaces: kubernetes.namespaces.clone(),
            leader: kubernetes.writes.then(|| LeaderOptions {
                owner: format!("{}-peers", kubernetes.instance),
                lease: kubernetes.instance.clone(),
                identity: config.node_id.to_string(),
                service_labels: initial.service_labels(),
            }),
            cache_file: kubernetes.copy.clone(),
            timing: Timing::default(),
        };
        let state = Arc::clone(&objects);
        let referenced = move |objects: &Objects| references(objects, &initial);
        let handle = start_controller(settings, referenced, move |objects| {
            let mut current = options(&state.file.load(), &namespace);
            current.now = rfc3339(wall_clock());
            // A mode that was set at run time restricts rules just like a configured one.
            if limiter.mode() == SyncMode::Bounded {
                current.mode = SyncMode::Bounded.to_string();
            }
            state.reconcile(&objects, current)
        });
        let handle = handle.context("failed to start the Kubernetes controller (`kubernetes.enabled`)")?;
        Ok(Self { objects, handle })
    }

    pub(super) fn objects(&self) -> Arc<KubernetesState> {
        Arc::clone(&self.objects)
    }

    /// Where the pods are behind `service:` targets.
    pub(super) fn addresses(&self) -> watch::Receiver<ServiceAddresses> {
        self.objects.endpoints.subscribe()
    }

    /// What the admin API shows.
    pub(super) fn status(&self) -> KubernetesStatus {
        KubernetesStatus {
            objects: Arc::clone(&self.objects),
            metrics: Arc::clone(self.handle.metrics()),
        }
    }

    /// Translates the objects again if that can avoid the `error` of a reload.
    pub(super) fn record_rejection(&self, error: &ReloadError) {
        if self.objects.blockers.record(error) {
            self.handle.refresh();
        }
    }

    /// Translates the objects again if an obstacle is gone.
    pub(super) fn recheck_blockers(&self) {
        if self.objects.blockers.recheck() {
            self.handle.refresh();
        }
    }

    /// Has another node write from now on.
    pub(super) fn resign(&self) {
        self.handle.resign();
    }

    /// Has another node write at once what this one wrote, and ends.
    pub(super) async fn stop(self) {
        self.handle.stop().await;
    }
}
