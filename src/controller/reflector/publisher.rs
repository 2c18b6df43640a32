//! Applies batches of events to the store, publishes a snapshot after each, and keeps the object cache up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, sleep_until};
use weir_kubernetes::Objects;
use weir_telemetry::log::{error, info, warn};

use super::object_cache::ObjectCache;
use super::reference_tracker::ObjectKey;
use super::route_gate::Ticket;
use super::source::{FetchRequest, SourceEvent, WatchSource};
use super::store::{FindReferences, Snapshot, Store, SyncState};
use crate::clock::now;
use crate::metrics::ApiserverMetrics;
use crate::options::Timing;

/// The capacity of the event queue. Senders wait when it is full.
pub(crate) const EVENT_QUEUE_CAPACITY: usize = 256;

/// The maximum time that an update waits for newly referenced Secrets and `ConfigMap`s. Applying the
/// update without them would briefly close routes or listeners.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(2);

/// Requests what the objects depend on: the Secrets and `ConfigMap`s that they refer to, and new lists of the policies.
pub(crate) struct Loader {
    pub(crate) list_requests: BTreeMap<WatchSource, watch::Sender<Ticket>>,
    pub(crate) find_references: ReferencesFn,
    pub(crate) fetch_requests: mpsc::UnboundedSender<FetchRequest>,
}

/// The callback that returns the Secrets and `ConfigMap`s that the objects refer to.
pub(crate) type ReferencesFn = Box<dyn Fn(&Objects) -> BTreeSet<ObjectKey> + Send>;

/// Applies batches of `events` to the store, and publishes the resulting snapshots on `snapshots`.
pub(crate) async fn publish_snapshots(
    (mut store, loader): (Store, Loader),
    mut events: mpsc::Receiver<(WatchSource, SourceEvent)>,
    snapshots: watch::Sender<Arc<Snapshot>>,
    cache: Option<ObjectCache>,
    timing: Timing,
    metrics: Arc<ApiserverMetrics>,
) {
    let (mut held_until, mut stall_deadline, mut stalled) = (None, None, BTreeSet::new());
    let mut sync_timeout = pin!(sleep(timing.initial_sync_timeout));
    let mut batch = Vec::new();
    // Status-only changes are published with a delay, because thousands of statuses can be written in a row.
    let (mut generation, mut status_deadline) = (None, None);
    loop {
        tokio::select! {
            count = events.recv_many(&mut batch, EVENT_QUEUE_CAPACITY) => if count == 0 { return },
            () = sleep_until(status_deadline.unwrap_or_else(now)), if status_deadline.is_some() => (generation, status_deadline) = (None, None),
            () = &mut sync_timeout, if !store.is_initial_sync_over() => end_initial_sync(&mut store, cache.clone(), &*loader.find_references).await,
            () = sleep_until(held_until.unwrap_or_else(now)), if held_until.is_some() => {}
            () = sleep_until(stall_deadline.unwrap_or_else(now)), if stall_deadline.is_some() => {}
        }
        let was_watching = store.is_watching();
        let mut reason = None;
        for (source, change) in batch.drain(..) {
            if let SourceEvent::Disconnected(failure) = &change {
                reason = Some((source.kind.resource().plural, failure.clone()));
            }
            store.apply(&source, change);
        }
        match (was_watching, store.is_watching(), reason) {
            (true, false, Some((objects, failure))) => warn!(
                objects,
                %failure,
                "watch failed; serving the last known resources"
            ),
            (false, true, _) => info!("all watches have recovered"),
            _ => {}
        }
        metrics.set_forbidden_kinds(store.forbidden());
        store.release_changes(now(), timing.stall_timeout, |source, ticket| {
            if let Some(requests) = loader.list_requests.get(source) {
                requests.send_replace(ticket);
            }
        });
        let were_stalled = stalled;
        (stalled, stall_deadline) = store.close_stalled_namespaces(now(), timing.stall_timeout);
        for namespace in stalled.difference(&were_stalled) {
            warn!(
                namespace,
                "changes of routes are waiting for a list of the policies, or for another namespace"
            );
        }
        metrics.set_stalled(!stalled.is_empty());
        for fetch in store.start_fetches(&*loader.find_references) {
            let _ = loader.fetch_requests.send(fetch);
        }
        let meta = store.meta();
        let is_held = store.is_loading() && held_until.is_none_or(|until| now() < until);
        held_until = is_held.then(|| held_until.unwrap_or_else(|| now() + FETCH_WAIT_MAX));
        if !is_held && meta.sync_state != SyncState::AwaitingInitialLists && snapshots.borrow().meta != meta {
            let is_changed = generation != Some(store.spec_generation())
                || snapshots.borrow().meta.sync_state != meta.sync_state;
            if is_changed {
                generation = Some(store.spec_generation());
                snapshots.send_replace(Arc::new(store.snapshot()));
            }
            status_deadline =
                (!is_changed).then(|| status_deadline.unwrap_or_else(|| now() + timing.status_batch_delay));
        }
        // Lets related changes accumulate into one batch.
        sleep(timing.change_batch_delay).await;
    }
}

/// Stops waiting for the initial lists: falls back to the object cache, and logs the resources that are missing.
async fn end_initial_sync(store: &mut Store, cache: Option<ObjectCache>, references: FindReferences<'_>) {
    let unlisted = store.unlisted_sources();
    let missing: Vec<_> = unlisted.map(|one| one.kind.resource().plural).collect();
    let missing = if missing.is_empty() {
        "policies, or referenced secrets and configmaps".to_owned()
    } else {
        missing.join(", ")
    };
    let found = match cache {
        None => None,
        Some(cache) => {
            let path = cache.0.display().to_string();
            match spawn_blocking(move || cache.read()).await {
                Ok(Ok(found)) => found,
                Ok(Err(error)) => {
                    error!(path, %error, "ignoring invalid object cache");
                    None
                }
                Err(error) => {
                    error!(path, %error, "failed to read the object cache");
                    None
                }
            }
        }
    };
    store.end_initial_sync(found.as_ref(), references);
    match store.meta().sync_state {
        SyncState::Synced => warn!(
            missing,
            "access to these resources is forbidden; continuing without them"
        ),
        SyncState::UsingCachedObjects => {
            warn!(missing, "failed to list these resources; using the object cache");
        }
        SyncState::AwaitingInitialLists if !store.forbidden().is_empty() => error!(
            missing,
            "access to required resources is forbidden; this node is not ready until it can list them"
        ),
        SyncState::AwaitingInitialLists => error!(
            missing,
            "failed to list these resources and no object cache is available; this node is not ready until they are listed"
        ),
    }
}

/// Writes each synced snapshot to the object cache, at a limited rate.
pub(crate) async fn update_cache(
    mut snapshots: watch::Receiver<Arc<Snapshot>>,
    cache: Option<ObjectCache>,
    timing: Timing,
) {
    let Some(cache) = cache else {
        return std::future::pending().await;
    };
    let (mut revision, mut is_failing) = (None, false);
    while snapshots.changed().await.is_ok() {
        let snapshot = Arc::clone(&snapshots.borrow_and_update());
        // The file cannot mark a route as exposed, so a node that started from it would serve the route.
        let is_safe = snapshot.objects.overtaken.is_empty();
        if snapshot.meta.sync_state != SyncState::Synced
            || !is_safe
            || revision == Some(snapshot.meta.revision)
        {
            continue;
        }
        revision = Some(snapshot.meta.revision);
        let file = cache.clone();
        let outcome =
            spawn_blocking(move || file.write(&snapshot.objects).map_err(|error| error.to_string())).await;
        let outcome = outcome.unwrap_or_else(|error| Err(error.to_string()));
        if !is_failing && let Err(error) = &outcome {
            let path = cache.0.display();
            error!(%path, %error, "failed to write the object cache; this node cannot restart during an API server outage");
        }
        is_failing = outcome.is_err();
        sleep(timing.cache_write_interval).await;
    }
}
