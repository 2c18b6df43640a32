//! Runs the translation on each snapshot of the objects, and passes the result to the status writer.

use std::sync::Arc;

use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use weir_kubernetes::{Objects, Translation};
use weir_telemetry::log::error;

use crate::metrics::ApiserverMetrics;
use crate::reflector::{Snapshot, SnapshotMeta, SyncState};

/// The result of a translation, and the state of its input.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReconcileResult {
    pub(crate) desired: Arc<Translation>,
    pub(crate) input: SnapshotMeta,
}

/// The callback that translates all objects into the desired statuses, Events and Services.
pub(crate) type TranslateFn = Arc<dyn Fn(Objects) -> Translation + Send + Sync>;

/// Translates each new snapshot from `snapshots`, and sends the result to `results`.
pub(crate) async fn reconcile(
    mut snapshots: watch::Receiver<Arc<Snapshot>>,
    (translate, refresh): (TranslateFn, Arc<Notify>),
    results: watch::Sender<ReconcileResult>,
    sync_state: watch::Sender<SyncState>,
    metrics: Arc<ApiserverMetrics>,
) {
    let mut revision = None;
    loop {
        tokio::select! {
            changed = snapshots.changed() => if changed.is_err() { return },
            () = refresh.notified(), if revision.is_some() => revision = None,
        }
        let snapshot = Arc::clone(&snapshots.borrow_and_update());
        let meta = &snapshot.meta;
        let mut desired = Arc::clone(&results.borrow().desired);
        if revision != Some(meta.revision) {
            let (translate, objects) = (Arc::clone(&translate), snapshot.objects.clone());
            // Translation can be slow, and must not block Lease renewal on this thread.
            match spawn_blocking(move || translate(objects)).await {
                Ok(fresh) => {
                    metrics.set_unenforced_objects(&fresh.unenforced_objects);
                    desired = Arc::new(fresh);
                }
                Err(error) => {
                    error!(%error, "failed to translate Kubernetes resources; retrying on the next change");
                    continue;
                }
            }
            revision = Some(meta.revision);
        }
        results.send_replace(ReconcileResult {
            desired,
            input: meta.clone(),
        });
        metrics.set_cache_in_use(meta.sync_state == SyncState::UsingCachedObjects);
        sync_state.send_replace(meta.sync_state);
    }
}
