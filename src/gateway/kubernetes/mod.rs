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
use weir_admin::metrics::ScrapeEncoder;
use weir_admin::views::rfc3339;
use weir_config::{Config, ConfigErrors};
use weir_controller::{ApiserverMetrics, ClientConfig, Handle, LeaderOptions, Timing, start_controller};
use weir_core::SyncMode;
use weir_core::decide::Limiter;
use weir_kubernetes::{Kind, Manifest, Name, Objects, Translation, is_managed, references, translate};
use weir_proxy::{ReloadError, ServiceAddresses};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::Problem;

use crate::config::source::ConfigLoader;
use endpoints::EndpointPublisher;
use options::controller_options;
use reload_failures::ReloadBlockers;

/// The configuration translated from Kubernetes resources, and the state needed to merge it into reloads.
pub(super) struct KubernetesState {
    /// The configuration translated from the resources, or `None` before they have arrived.
    translated_config: ArcSwapOption<Config>,
    /// The active configuration of the node's own file, without the Kubernetes resources.
    file_config: ArcSwap<Config>,
    /// The file configuration of the reload in progress, and whether that reload includes the resources.
    pending_reload: ArcSwapOption<(Arc<Config>, bool)>,
    /// The last settings from the ingress-nginx ConfigMap.
    nginx_settings: ArcSwapOption<String>,
    translation_changed: Notify,
    endpoint_publisher: EndpointPublisher,
    reload_blockers: ReloadBlockers,
    /// Whether a translated configuration has been applied at least once.
    has_applied_translation: AtomicBool,
    /// Whether the file was reloaded since the last periodic check. The reports about policies depend on its consumers.
    is_file_reloaded: AtomicBool,
}

/// The Kubernetes controller thread, and the state that it updates.
pub(super) struct KubernetesWatcher {
    state: Arc<KubernetesState>,
    handle: Handle,
}

/// The Kubernetes state and metrics that the admin API reports.
pub(super) struct KubernetesStatus {
    state: Arc<KubernetesState>,
    metrics: Arc<ApiserverMetrics>,
}

impl KubernetesStatus {
    pub(super) fn add_metrics(&self, scrape: &mut ScrapeEncoder<'_>) -> std::fmt::Result {
        scrape.add(ApiserverMetrics::METRICS, &self.metrics)
    }

    /// Returns the problems that `weir status` reports.
    pub(super) fn problems(&self) -> impl Iterator<Item = Problem> + use<> {
        let forbidden = self.metrics.forbidden_kinds().join(", ");
        let forbidden = (!forbidden.is_empty()).then_some(Problem::KubernetesForbidden { name: forbidden });
        let unenforced = self.metrics.unenforced_objects().map(|(first, count)| {
            let others = (count > 1).then(|| format!(" and {} more", count - 1));
            let others = others.unwrap_or_default();
            Problem::PolicyNotEnforced {
                name: format!("{} {}{others}", first.kind.resource().kind, first.name),
                why: first.message,
            }
        });
        let stalled = self.metrics.is_stalled().then_some(Problem::KubernetesStalled);
        forbidden.into_iter().chain(stalled).chain(unenforced)
    }

    /// Returns whether a translated configuration has been applied at least once.
    pub(super) fn has_applied_translation(&self) -> bool {
        self.state.has_applied_translation.load(Ordering::Acquire)
    }
}

impl KubernetesState {
    /// Waits until the translated configuration changes.
    pub(super) async fn translation_changed(&self) {
        self.translation_changed.notified().await;
    }

    /// Returns a loader that calls `load` and merges the translated configuration into the result.
    pub(super) fn merged_loader(self: &Arc<Self>, load: &ConfigLoader) -> ConfigLoader {
        let (objects, load) = (Arc::clone(self), Arc::clone(load));
        Arc::new(move |contents| objects.merge_with_file_config(Arc::new(load(contents)?)))
    }

    /// Returns a loader that merges the translated configuration into the active file configuration, without reading the file.
    pub(super) fn cached_file_loader(self: &Arc<Self>) -> ConfigLoader {
        let objects = Arc::clone(self);
        Arc::new(move |_| objects.merge_with_file_config(objects.file_config.load_full()))
    }

    fn merge_with_file_config(&self, file: Arc<Config>) -> Result<Config, ConfigErrors> {
        let (config, translated) = (Config::clone(&file), self.translated_config.load_full());
        self.pending_reload
            .store(Some(Arc::new((file, translated.is_some()))));
        let Some(translated) = translated else {
            return Ok(config);
        };
        self.endpoint_publisher.record_loading_targets(&translated);
        let mut translated = Config::clone(&translated);
        // Gateway listeners inherit the PROXY protocol setting of the file's first listener, because their load balancers are
        // configured the same way.
        let has_proxy_protocol = config.listen.first().is_some_and(|first| first.proxy_protocol);
        for listener in &mut translated.listen {
            listener.proxy_protocol = has_proxy_protocol;
        }
        config.merge(translated)
    }

    /// Records that the last loaded configuration is now active.
    pub(super) fn record_config_applied(&self) {
        if let Some((file, has_objects)) = self.pending_reload.swap(None).as_deref() {
            let previous = self.file_config.swap(Arc::clone(file));
            self.is_file_reloaded
                .fetch_or(!Arc::ptr_eq(&previous, file), Ordering::Release);
            self.endpoint_publisher.record_config_applied();
            self.has_applied_translation
                .fetch_or(*has_objects, Ordering::Release);
        }
    }

    fn translate(&self, objects: &Objects, mut options: weir_kubernetes::ControllerOptions) -> Translation {
        self.reload_blockers.apply_to(&mut options);
        options.last_nginx_settings = self.nginx_settings.load().as_deref().cloned();
        let first = translate(objects, &options);
        self.nginx_settings
            .store(first.nginx_settings_backup.clone().map(Arc::new));
        if let Some(config) = &first.configuration {
            options.conflicting_overrides = self.reload_blockers.rules_with_conflicting_overrides(config);
        }
        if options.conflicting_overrides.is_empty() {
            return first;
        }
        drop(first);
        translate(objects, &options)
    }

    fn reconcile(&self, objects: &Objects, options: weir_kubernetes::ControllerOptions) -> Translation {
        self.endpoint_publisher.publish(objects);
        let mut answer = self.translate(objects, options);
        for note in &answer.notes {
            weir_telemetry::log::warn!("{note}");
        }
        // Moved out of the reply, because only the stored copy is needed.
        if let Some(config) = answer.configuration.take()
            && self.translated_config.load().as_deref() != Some(&config)
        {
            self.endpoint_publisher.record_translated_targets(&config);
            // Publish the addresses again, because only the translated configuration shows which Services are used for
            // authentication.
            self.endpoint_publisher.publish(objects);
            self.translated_config.store(Some(Arc::new(config)));
            self.translation_changed.notify_one();
        }
        answer
    }
}

impl KubernetesWatcher {
    /// Starts watching the resources of this node's Kubernetes cluster, with the settings in `config`.
    ///
    /// # Errors
    /// Access to the API server cannot be set up.
    pub(super) async fn start(config: &Config, limiter: Arc<Limiter>) -> anyhow::Result<Self> {
        let kubernetes = &config.kubernetes;
        let access = ClientConfig::infer().await;
        let access = access.context("failed to start the Kubernetes controller (`kubernetes.enabled`)")?;
        let namespace = access.namespace().to_owned();
        let state = Arc::new(KubernetesState {
            translated_config: ArcSwapOption::empty(),
            file_config: ArcSwap::from_pointee(config.clone()),
            pending_reload: ArcSwapOption::empty(),
            nginx_settings: ArcSwapOption::empty(),
            translation_changed: Notify::new(),
            endpoint_publisher: EndpointPublisher::new(),
            reload_blockers: ReloadBlockers::new(Arc::clone(&limiter)),
            has_applied_translation: AtomicBool::new(false),
            is_file_reloaded: AtomicBool::new(false),
        });
        let initial = controller_options(config, &namespace);
        let has_exclusive_hosts = Arc::new(AtomicBool::new(initial.has_exclusive_hosts));
        let settings = weir_controller::Options {
            access,
            namespace: namespace.clone(),
            watched_namespaces: kubernetes.namespaces.clone(),
            has_exclusive_hosts: Arc::clone(&has_exclusive_hosts),
            leader: kubernetes.writes.then(|| LeaderOptions {
                owner_service: format!("{}-peers", kubernetes.instance),
                lease_name: kubernetes.instance.clone(),
                identity: config.node_id.to_string(),
                service_labels: initial.service_labels(),
            }),
            cache_file: kubernetes.copy.clone(),
            timing: Timing::default(),
        };
        let controller_state = Arc::clone(&state);
        let options = initial.clone();
        let managed = move |objects: &Objects, key: &(Kind, Name), object: &Manifest| {
            is_managed(objects, key, object, &options)
        };
        let referenced = move |objects: &Objects| references(objects, &initial);
        let handle = start_controller(settings, referenced, managed, move |objects| {
            let mut current = controller_options(&controller_state.file_config.load(), &namespace);
            has_exclusive_hosts.store(current.has_exclusive_hosts, Ordering::Relaxed);
            current.node_config = Some(controller_state.file_config.load_full());
            current.now = rfc3339(wall_clock());
            // A mode that was set at run time restricts rules just like a configured one.
            if limiter.mode() == SyncMode::Bounded {
                current.mode = SyncMode::Bounded.to_string();
            }
            controller_state.reconcile(&objects, current)
        });
        let handle = handle.context("failed to start the Kubernetes controller (`kubernetes.enabled`)")?;
        Ok(Self { state, handle })
    }

    pub(super) fn state(&self) -> Arc<KubernetesState> {
        Arc::clone(&self.state)
    }

    /// Subscribes to the pod addresses behind `service:` targets.
    pub(super) fn subscribe_to_addresses(&self) -> watch::Receiver<ServiceAddresses> {
        self.state.endpoint_publisher.subscribe()
    }

    /// Returns the status handle for the admin API.
    pub(super) fn status(&self) -> KubernetesStatus {
        KubernetesStatus {
            state: Arc::clone(&self.state),
            metrics: Arc::clone(self.handle.metrics()),
        }
    }

    /// Records a rejected reload. Translates the resources again if a new translation can avoid `error`.
    pub(super) fn record_rejected_reload(&self, error: &ReloadError) {
        if self.state.reload_blockers.record(error) {
            self.handle.retranslate();
        }
    }

    /// Translates the resources again if a condition that blocked a reload is gone, or if the file was reloaded.
    pub(super) fn recheck_reload_blockers(&self) {
        let is_file_reloaded = self.state.is_file_reloaded.swap(false, Ordering::Acquire);
        if self.state.reload_blockers.remove_resolved() || is_file_reloaded {
            self.handle.retranslate();
        }
    }

    /// Gives up the leader lease, so that another node writes to the API server.
    pub(super) fn release_leader_lease(&self) {
        self.handle.release_lease();
    }

    /// Gives up the leader lease, so that another node takes over at once, and stops the controller.
    pub(super) async fn stop(self) {
        self.handle.stop().await;
    }
}
