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

use super::source::{Change, Fetch, Source, kept, selector};
use crate::client::{Api, Failure, requests};
use crate::metrics::ApiserverMetrics;
use crate::options::Pace;

/// The most concurrent requests.
const REQUESTS_MAX: usize = 16;

/// The most fetches in progress, including those that wait to retry.
const FETCHES_MAX: usize = 1024;

pub(crate) struct Fetcher {
    pub(crate) api: Api,
    pub(crate) pace: Pace,
    pub(crate) metrics: Arc<ApiserverMetrics>,
    pub(crate) news: mpsc::Sender<(Source, Change)>,
}

#[derive(Deserialize)]
struct List {
    items: Option<Vec<Value>>,
}

impl Fetcher {
    /// Performs `fetches`. The channel holds at most one entry per referenced object.
    pub(crate) async fn run(self, mut fetches: mpsc::UnboundedReceiver<Fetch>) {
        let (permits, is_failing) = (Semaphore::new(REQUESTS_MAX), AtomicBool::new(false));
        let (this, permits, is_failing) = (&self, &permits, &is_failing);
        let perform = |fetch: Fetch| async move {
            let (source, name, failures) = (fetch.source, fetch.name, fetch.failures);
            if failures > 0 {
                let wait = this.pace.retry_min.saturating_mul(1 << (failures - 1).min(16));
                sleep(wait.min(this.pace.retry_max)).await;
            }
            let _permit = permits.acquire().await;
            let outcome = this.fetch(source.kind, &name).await;
            let was_failing = is_failing.swap(outcome.is_err(), Relaxed);
            let change = match outcome {
                Ok(object) => Change::Fetched(name, object),
                Err(failure) => {
                    let objects = source.kind.resource().plural;
                    this.metrics.failed(objects, failure.kind());
                    if !was_failing {
                        warn!(objects, %name, %failure, "failed to fetch a referenced resource; retrying");
                    }
                    sleep(failure.retry_after().min(this.pace.retry_max)).await;
                    Change::FetchFailed(name)
                }
            };
            let _ = this.news.send((source, change)).await;
        };
        let fetches = stream::poll_fn(|context| fetches.poll_recv(context));
        fetches.for_each_concurrent(FETCHES_MAX, perform).await;
    }

    async fn fetch(&self, kind: Kind, name: &Name) -> Result<Option<Manifest>, Failure> {
        let by_name = format!("metadata.name={}", name.name);
        let fields = selector(kind).map_or(by_name.clone(), |watched| format!("{by_name},{watched}"));
        let request = requests(kind, Some(&name.namespace)).list(&ListParams::default().fields(&fields))?;
        let items = self.api.ask::<List>(request).await?.items.into_iter().flatten();
        let mut objects = items.filter_map(|object| kept(kind, object));
        Ok(objects.find(|(found, _)| found == name).map(|(_, object)| object))
    }
}
