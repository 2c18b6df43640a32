//! Starts the controller on a dedicated thread, connects its tasks, and returns a handle to it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use thiserror::Error;
use tokio::runtime::Builder;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::sleep;
use weir_kubernetes::{Kind, Manifest, Name, Objects, Translation};
use weir_telemetry::log::{error, warn};

use crate::client::{ApiClient, ClientError};
use crate::leader_election::Elector;
use crate::metrics::ApiserverMetrics;
use crate::options::Options;
use crate::reconciler::{ReconcileResult, TranslateFn, reconcile};
use crate::reflector::{
    EVENT_QUEUE_CAPACITY, Fetcher, IsManagedFn, Loader, ObjectCache, ReferencesFn, Snapshot, Store,
    SyncState, WatchSource, Watcher, publisher,
};
use crate::status_writer::{ServiceOwnership, StatusWriter, WriteHistory, WriteScope};

/// The time from the start of the Lease's release after which a stop no longer waits for it.
pub(crate) const LEASE_RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// The error from starting the controller.
#[derive(Debug, Error)]
pub enum StartError {
    /// The API server client cannot be built.
    #[error("{0}")]
    Client(#[from] ClientError),
    /// The thread or its runtime cannot be created.
    #[error("failed to start the API server client thread: {0}")]
    Thread(#[from] io::Error),
}

/// A handle to the controller thread. Dropping it stops the thread.
#[derive(Debug)]
pub struct Handle {
    sync_state: watch::Receiver<SyncState>,
    metrics: Arc<ApiserverMetrics>,
    release_lease: Arc<Notify>,
    retranslate: Arc<Notify>,
    stop: oneshot::Sender<()>,
    /// Closes when the thread has ended.
    thread_ended: oneshot::Receiver<()>,
}

impl Handle {
    /// Returns a receiver that reports whether the Kubernetes objects in use come from the API server or from the cache. The
    /// value changes only after the objects have been translated.
    #[must_use]
    pub fn sync_state(&self) -> watch::Receiver<SyncState> {
        self.sync_state.clone()
    }

    /// Returns the controller's metrics.
    #[must_use]
    pub fn metrics(&self) -> &Arc<ApiserverMetrics> {
        &self.metrics
    }

    /// Translates the objects again, even if they have not changed.
    pub fn retranslate(&self) {
        self.retranslate.notify_one();
    }

    /// Releases the Lease, so that another node can become leader at once. This node keeps watching the objects.
    pub fn release_lease(&self) {
        self.release_lease.notify_one();
    }

    /// Releases the Lease, so that another node can become leader at once, and waits for the thread to end.
    pub async fn stop(self) {
        drop(self.stop);
        let _ = self.thread_ended.await;
    }
}

/// Starts the controller on a dedicated thread.
///
/// `translate` is called with all objects after the initial list and after each change, never concurrently. It may be slow,
/// because changes that arrive during a call are batched. It must extract the configuration itself: the controller only writes
/// the returned statuses and Services. Secrets and `ConfigMap`s are loaded only if `references` returns them. A change of a
/// route waits for a list of the policies only if `is_managed` accepts its old or new version.
///
/// # Errors
/// The client configuration is invalid, or the thread cannot be started. An unreachable API server is not an error.
pub fn start_controller(
    options: Options,
    references: impl Fn(&Objects) -> BTreeSet<(Kind, Name)> + Send + 'static,
    is_managed: impl Fn(&Objects, &(Kind, Name), &Manifest) -> bool + Send + 'static,
    translate: impl Fn(Objects) -> Translation + Send + Sync + 'static,
) -> Result<Handle, StartError> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let client = {
        let _entered = runtime.enter();
        options.access.client()
    };
    let api = match client {
        Ok(client) => ApiClient(client),
        Err(error) => {
            // Dropping a runtime blocks, which an asynchronous caller must not do.
            runtime.shutdown_background();
            return Err(error.into());
        }
    };
    let metrics = Arc::new(ApiserverMetrics::default());
    let (state_sender, sync_state) = watch::channel(SyncState::default());
    let (release_lease, retranslate) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (stop, stopped) = oneshot::channel();
    let (end, thread_ended) = oneshot::channel();
    let thread = Controller {
        options,
        api,
        translate: Arc::new(translate),
        find_references: Box::new(references),
        is_managed: Box::new(is_managed),
        metrics: Arc::clone(&metrics),
        sync_state: state_sender,
        release_lease_signal: Arc::clone(&release_lease),
        retranslate_signal: Arc::clone(&retranslate),
    };
    let body = move || {
        let run = AssertUnwindSafe(|| runtime.block_on(thread.run(stopped)));
        if catch_unwind(run).is_err() {
            error!(
                "the API server client panicked and Kubernetes resources are no longer watched; restart this node"
            );
        }
        runtime.shutdown_background();
        drop(end);
    };
    let thread_builder = std::thread::Builder::new().name("weir-apiserver".to_owned());
    thread_builder.spawn(body)?;
    Ok(Handle {
        sync_state,
        metrics,
        release_lease,
        retranslate,
        stop,
        thread_ended,
    })
}

/// The inputs that are moved to the controller thread.
struct Controller {
    options: Options,
    api: ApiClient,
    translate: TranslateFn,
    find_references: ReferencesFn,
    is_managed: IsManagedFn,
    metrics: Arc<ApiserverMetrics>,
    sync_state: watch::Sender<SyncState>,
    release_lease_signal: Arc<Notify>,
    retranslate_signal: Arc<Notify>,
}

impl Controller {
    async fn run(self, stopped: oneshot::Receiver<()>) {
        let (namespace, timing) = (&self.options.namespace, self.options.timing);
        let leader = self.options.leader.as_ref();
        let cache = self.options.cache_file.map(ObjectCache);
        let sources = WatchSource::all_for_namespaces(&self.options.watched_namespaces, namespace);
        let (event_sender, events) = mpsc::channel(EVENT_QUEUE_CAPACITY);
        let list_requests = sources
            .iter()
            .map(|source| (source.clone(), watch::Sender::new(0)));
        let list_requests: BTreeMap<_, _> = list_requests.collect();
        let watchers = list_requests.iter().map(|(source, requests)| {
            let (api, metrics) = (self.api.clone(), Arc::clone(&self.metrics));
            Watcher::new(source.clone(), api, timing, metrics, event_sender.clone()).run(requests.subscribe())
        });
        let watching = join_all(watchers.collect::<Vec<_>>());
        let (snapshot_sender, snapshots) = watch::channel(Arc::new(Snapshot::default()));
        let (result_sender, reconcile_results) = watch::channel(ReconcileResult::default());
        let (fetch_requests, fetch_queue) = mpsc::unbounded_channel();
        let fetcher = Fetcher {
            api: self.api.clone(),
            timing,
            metrics: Arc::clone(&self.metrics),
            events: event_sender.clone(),
        };
        let loader = Loader {
            list_requests,
            find_references: self.find_references,
            fetch_requests,
        };
        let mut store = Store::new(sources, self.is_managed);
        store.has_exclusive_hosts = Arc::clone(&self.options.has_exclusive_hosts);
        let publishing = publisher::publish_snapshots(
            (store, loader),
            events,
            snapshot_sender,
            cache.clone(),
            timing,
            Arc::clone(&self.metrics),
        );
        let reconciling = reconcile(
            snapshots.clone(),
            (self.translate, self.retranslate_signal),
            result_sender,
            self.sync_state,
            Arc::clone(&self.metrics),
        );
        let caching = publisher::update_cache(snapshots.clone(), cache, timing);
        let (until_sender, lease_until) = watch::channel(None);
        let mut lease = leader.map(|leader| {
            let lease_name = (namespace.as_str(), leader.lease_name.as_str());
            let (api, metrics) = (self.api.clone(), Arc::clone(&self.metrics));
            let identity = leader.identity.clone();
            Elector::new(api, lease_name, identity, timing, metrics, until_sender)
        });

        let has_stopped = Notify::new();
        let electing = async {
            if let Some(lease) = &mut lease {
                tokio::select! {
                    () = lease.campaign() => {}
                    () = self.release_lease_signal.notified() => {}
                }
                tokio::select! {
                    () = lease.release() => {}
                    _ = join(sleep(LEASE_RELEASE_TIMEOUT), has_stopped.notified()) => {
                        warn!("timed out releasing the leader election Lease; another node takes over when it expires");
                    }
                }
            }
        };
        let ownership = ServiceOwnership {
            namespace: namespace.clone(),
            owner_service_name: leader.map(|one| one.owner_service.clone()).unwrap_or_default(),
            labels: leader.map(|one| one.service_labels.clone()).unwrap_or_default(),
        };
        let writer = |scope| StatusWriter {
            scope,
            api: self.api.clone(),
            ownership: ownership.clone(),
            timing,
            metrics: Arc::clone(&self.metrics),
            snapshots: snapshots.clone(),
            reconcile_results: reconcile_results.clone(),
            lease_until: lease_until.clone(),
            history: WriteHistory::default(),
            reporting_instance: leader.map(|one| one.identity.clone()).unwrap_or_default(),
        };
        let working = async {
            // None of these tasks ends on its own.
            tokio::select! {
                _ = stopped => {}
                _ = watching => {}
                () = fetcher.run(fetch_queue) => {}
                () = publishing => {}
                () = reconciling => {}
                () = caching => {}
                () = writer(WriteScope::Services).run() => {}
                () = writer(WriteScope::StatusesAndEvents).run() => {}
            }
            self.release_lease_signal.notify_one();
            has_stopped.notify_one();
        };
        // A stop does not cancel a release that has started.
        join(electing, working).await;
    }
}
