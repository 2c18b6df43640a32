//! Fetches referenced Secrets and `ConfigMap`s one by one.
//!
//! Each fetch is a list with a name selector, so it needs no RBAC verb beyond `list`.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::{StreamExt as _, stream};
use kube::api::ListParams;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::sleep;
use weir_kubernetes::{Kind, Manifest, Name};
use weir_telemetry::log::warn;

use super::source::{FetchRequest, SourceEvent, WatchSource, field_selector, normalize};
use crate::client::{ApiClient, RequestError, requests};
use crate::metrics::ApiserverMetrics;
use crate::options::Timing;

/// The maximum number of concurrent requests.
const CONCURRENT_REQUESTS_MAX: usize = 16;

/// The maximum number of fetches in progress, including those that wait to retry.
const PENDING_FETCHES_MAX: usize = 1024;

pub(crate) struct Fetcher {
    pub(crate) api: ApiClient,
    pub(crate) timing: Timing,
    pub(crate) metrics: Arc<ApiserverMetrics>,
    pub(crate) events: mpsc::Sender<(WatchSource, SourceEvent)>,
}

#[derive(Deserialize)]
struct ObjectList {
    items: Option<Vec<Value>>,
}

impl Fetcher {
    /// Performs `fetches`. The channel holds at most one entry per referenced object.
    pub(crate) async fn run(self, mut fetches: mpsc::UnboundedReceiver<FetchRequest>) {
        let (permits, is_failing) = (Semaphore::new(CONCURRENT_REQUESTS_MAX), AtomicBool::new(false));
        let (this, permits, is_failing) = (&self, &permits, &is_failing);
        let perform = |fetch: FetchRequest| async move {
            let (source, name, failures) = (fetch.source, fetch.name, fetch.consecutive_failures);
            if failures > 0 {
                let wait = this.timing.retry_min.saturating_mul(1 << (failures - 1).min(16));
                sleep(wait.min(this.timing.retry_delay_max)).await;
            }
            let _permit = permits.acquire().await;
            let outcome = this.fetch(source.kind, &name).await;
            let was_failing = is_failing.swap(outcome.is_err(), Relaxed);
            let change = match outcome {
                Ok(object) => SourceEvent::Fetched(name, object),
                Err(failure) => {
                    let objects = source.kind.resource().plural;
                    this.metrics.record_error(objects, failure.kind());
                    if !was_failing {
                        warn!(objects, %name, %failure, "failed to fetch a referenced resource; retrying");
                    }
                    sleep(failure.retry_after().min(this.timing.retry_delay_max)).await;
                    SourceEvent::FetchFailed(name)
                }
            };
            let _ = this.events.send((source, change)).await;
        };
        let fetches = stream::poll_fn(|context| fetches.poll_recv(context));
        fetches.for_each_concurrent(PENDING_FETCHES_MAX, perform).await;
    }

    async fn fetch(&self, kind: Kind, name: &Name) -> Result<Option<Manifest>, RequestError> {
        let by_name = format!("metadata.name={}", name.name);
        let fields = field_selector(kind).map_or(by_name.clone(), |watched| format!("{by_name},{watched}"));
        let request = requests(kind, Some(&name.namespace)).list(&ListParams::default().fields(&fields))?;
        let object_list = self.api.call::<ObjectList>(request).await?;
        let items = object_list.items.into_iter().flatten();
        let mut objects = items.filter_map(|object| normalize(kind, object));
        Ok(objects.find(|(found, _)| found == name).map(|(_, object)| object))
    }
}
