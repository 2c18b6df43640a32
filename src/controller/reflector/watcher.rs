//! Lists the objects of one source, and watches them for changes.
//!
//! It lists again only on request, or if a watch cannot resume from the last resource version
//! (<https://kubernetes.io/docs/reference/using-api/api-concepts/>, "Efficient detection of changes"). The watcher of `kube` is not
//! used, because it waits forever for a stalled list and ignores `Retry-After`.

use std::sync::Arc;
use std::time::Duration;

use kube::api::{ListParams, Request as Requests, WatchParams};
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use weir_telemetry::log::{error, info, warn};

use super::route_gate::Ticket;
use super::source::{SourceEvent, WatchSource, field_selector, normalize};
use crate::client::{
    ApiClient, ApiStatus, Backoff, ErrorKind, PAGE_SIZE, RequestError, WatchLines, api_version, jitter,
    requests,
};
use crate::metrics::ApiserverMetrics;
use crate::options::Timing;

/// The range of watch timeouts, in seconds: similar to those of other clients, and random so that watches do not all end at
/// once.
const WATCH_TIMEOUT_SECONDS: std::ops::Range<u32> = 240..300;

/// The maximum `Retry-After` delay that is honored.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

/// Lists and watches one source, and sends its events to the store.
pub(crate) struct Watcher {
    source: WatchSource,
    api: ApiClient,
    request_builder: Requests,
    timing: Timing,
    metrics: Arc<ApiserverMetrics>,
    events: mpsc::Sender<(WatchSource, SourceEvent)>,
    rng: StdRng,
    backoff: Backoff,
    /// The resource version up to which all changes have been sent; `None` if a new list is needed.
    resource_version: Option<String>,
    /// The kind of the last logged error, to avoid repeating it.
    last_error: Option<ErrorKind>,
}

/// The two consecutive delays before the next request.
struct Pause {
    /// The delay that the API server has asked for.
    retry_after: Duration,
    /// The watcher's own delay, which a request for a list ends.
    backoff: Duration,
}

#[derive(Deserialize)]
struct ListPage {
    metadata: PageMetadata,
    items: Option<Vec<Value>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PageMetadata {
    resource_version: String,
    #[serde(default)]
    r#continue: String,
}

/// One event in the response of a watch.
#[derive(Deserialize)]
struct WatchEvent {
    r#type: String,
    object: Value,
}

impl Watcher {
    pub(crate) fn new(
        source: WatchSource,
        api: ApiClient,
        timing: Timing,
        metrics: Arc<ApiserverMetrics>,
        events: mpsc::Sender<(WatchSource, SourceEvent)>,
    ) -> Self {
        Self {
            request_builder: requests(source.kind, source.namespace.as_deref()),
            source,
            api,
            timing,
            metrics,
            events,
            rng: StdRng::from_os_rng(),
            backoff: Backoff::new(timing.retry_min, timing.retry_delay_max),
            resource_version: None,
            last_error: None,
        }
    }

    /// Lists and watches until the event receiver is dropped. Each of `list_requests` ends the current watch or delay.
    pub(crate) async fn run(mut self, mut list_requests: watch::Receiver<Ticket>) {
        while !self.events.is_closed() {
            let pause = match self.resource_version.clone() {
                None => {
                    let ticket = *list_requests.borrow_and_update();
                    let outcome = match self.source.kind.is_loaded_only_if_referenced() {
                        true => self.fetch_resource_version().await,
                        false => self.list().await,
                    };
                    let pause = self.pause_after(outcome).await;
                    self.send_event(SourceEvent::ListEnded(ticket)).await;
                    pause
                }
                Some(version) => tokio::select! {
                    outcome = self.watch(&version) => self.pause_after(outcome).await,
                    Ok(()) = list_requests.changed() => {
                        self.resource_version = None;
                        self.backoff.reset();
                        continue;
                    }
                },
            };
            sleep(pause.retry_after).await;
            tokio::select! {
                () = sleep(pause.backoff) => {}
                Ok(()) = list_requests.changed() => self.resource_version = None,
            }
        }
    }

    async fn pause_after(&mut self, outcome: Result<Duration, RequestError>) -> Pause {
        match outcome {
            Ok(backoff) => Pause {
                retry_after: Duration::ZERO,
                backoff,
            },
            Err(failure) => Pause {
                retry_after: failure.retry_after().min(RETRY_AFTER_MAX),
                backoff: self.handle_error(&failure).await,
            },
        }
    }

    /// Lists and sends all objects. Returns the delay before the next request.
    async fn list(&mut self) -> Result<Duration, RequestError> {
        let mut params = ListParams {
            field_selector: field_selector(self.source.kind),
            limit: Some(PAGE_SIZE),
            ..ListParams::default()
        };
        let mut objects = Vec::new();
        let version = loop {
            let request = self.request_builder.list(&params)?;
            let page = match self.api.call::<ListPage>(request).await {
                // The continue token has expired. List again without pagination, because a paginated list might never finish.
                Err(failure) if failure.kind() == ErrorKind::Gone && params.limit.is_some() => {
                    objects.clear();
                    (params.limit, params.continue_token) = (None, None);
                    continue;
                }
                Err(failure) if self.is_not_installed(&failure).await? => {
                    self.send_event(match failure.kind() {
                        ErrorKind::Forbidden => SourceEvent::ForbiddenOrNotInstalled,
                        _ => SourceEvent::NotInstalled,
                    })
                    .await;
                    if self.last_error.replace(ErrorKind::NotFound) != Some(ErrorKind::NotFound) {
                        let objects = self.source.kind.resource().plural;
                        info!(
                            objects,
                            "resource type is not installed; checking for it periodically"
                        );
                    }
                    return Ok(jitter(self.timing.crd_poll_interval, &mut self.rng));
                }
                page => page?,
            };
            let items = page.items.into_iter().flatten();
            objects.extend(items.filter_map(|object| normalize(self.source.kind, object)));
            if page.metadata.r#continue.is_empty() {
                break page.metadata.resource_version;
            }
            params.continue_token = Some(page.metadata.r#continue);
        };
        self.resource_version = Some(version);
        self.send_event(SourceEvent::Listed(objects)).await;
        if self.last_error == Some(ErrorKind::NotFound) {
            self.last_error = None;
            let objects = self.source.kind.resource().plural;
            info!(objects, "resource type is now installed");
        }
        Ok(Duration::ZERO)
    }

    /// Gets the resource version at which a metadata watch starts, without listing the objects. Referenced objects are fetched
    /// separately.
    async fn fetch_resource_version(&mut self) -> Result<Duration, RequestError> {
        let params = ListParams::default().limit(1);
        let request = self.request_builder.list_metadata(&params)?;
        let page: ListPage = self.api.call(request).await?;
        self.resource_version = Some(page.metadata.resource_version);
        self.send_event(SourceEvent::Listed(Vec::new())).await;
        Ok(Duration::ZERO)
    }

    /// Watches and sends the changes after `version`. Returns the delay before the next watch or list.
    async fn watch(&mut self, version: &str) -> Result<Duration, RequestError> {
        let params = WatchParams {
            field_selector: field_selector(self.source.kind),
            timeout: Some(self.rng.random_range(WATCH_TIMEOUT_SECONDS)),
            ..WatchParams::default()
        };
        let request = if self.source.kind.is_loaded_only_if_referenced() {
            self.request_builder.watch_metadata(&params, version)?
        } else {
            self.request_builder.watch(&params, version)?
        };
        let mut has_events = false;
        let outcome = match self.api.watch(request, self.timing.watch_idle_timeout).await {
            Ok(lines) => self.read_events(lines, &mut has_events).await,
            Err(failure) if failure.kind() == ErrorKind::Gone => Err(failure),
            Err(failure) => return Err(failure),
        };
        self.metrics.record_watch_restart(self.source.kind);
        match outcome {
            // Resume from the last version. If the watch delivered no events, wait first, because every retry might end at
            // once too.
            Ok(()) | Err(RequestError::Unreachable(_)) if has_events => Ok(Duration::ZERO),
            Ok(()) | Err(RequestError::Unreachable(_)) => Ok(jitter(self.timing.retry_min, &mut self.rng)),
            // The API server normally sends an event every minute. A silent server may have been restored from a backup and be
            // waiting to reach this resource version again, so list again.
            Err(RequestError::Timeout(_)) => {
                self.resource_version = None;
                Ok(Duration::ZERO)
            }
            Err(failure) if failure.kind() == ErrorKind::Gone => {
                self.resource_version = None;
                Ok(self.backoff.next_delay(&mut self.rng))
            }
            Err(failure) => Err(failure),
        }
    }

    async fn read_events(
        &mut self,
        mut lines: WatchLines,
        has_events: &mut bool,
    ) -> Result<(), RequestError> {
        self.send_event(SourceEvent::Watching).await;
        while let Some(line) = lines.next().await? {
            let event = serde_json::from_slice(&line).map_err(|error| RequestError::malformed(&error))?;
            self.handle_event(event).await?;
            *has_events = true;
            self.backoff.reset();
            self.last_error = None;
        }
        Ok(())
    }

    async fn handle_event(&mut self, event: WatchEvent) -> Result<(), RequestError> {
        if event.r#type == "ERROR" {
            let status = serde_json::from_value::<ApiStatus>(event.object);
            let status = status.map_err(|error| RequestError::malformed(&error))?;
            return Err(RequestError::rejected(status, None));
        }
        let version = event.object["metadata"]["resourceVersion"].as_str();
        let version = version
            .ok_or_else(|| RequestError::Malformed("watch event without a resourceVersion".to_owned()))?;
        let version = version.to_owned();
        let kind = self.source.kind;
        if event.r#type != "BOOKMARK"
            && let Some((name, object)) = normalize(kind, event.object)
        {
            self.send_event(match event.r#type.as_str() {
                "DELETED" => SourceEvent::Deleted(name),
                _ if kind.is_loaded_only_if_referenced() => SourceEvent::ReferencedObjectChanged(name),
                _ => SourceEvent::Applied(name, object),
            })
            .await;
        }
        self.resource_version = Some(version);
        Ok(())
    }

    /// Returns whether a list failed because the resource type does not exist. The status can be 403 instead of 404: the API
    /// server checks authorization first, and the RBAC role may not mention the missing type.
    async fn is_not_installed(&self, failure: &RequestError) -> Result<bool, RequestError> {
        match failure.kind() {
            ErrorKind::NotFound => self.is_absent_from_discovery().await,
            ErrorKind::Forbidden => Ok(self.is_absent_from_discovery().await.unwrap_or(false)),
            _ => Ok(false),
        }
    }

    /// Returns whether API discovery confirms that the resource type does not exist. A 404 alone may come from a proxy.
    async fn is_absent_from_discovery(&self) -> Result<bool, RequestError> {
        let resource = self.source.kind.resource();
        if resource.group.is_empty() {
            return Ok(false);
        }
        let group_version = api_version(self.source.kind);
        let groups: ApiGroupList = self.api.call(build_get_request("/apis")).await?;
        let mut versions = groups.groups.into_iter().flat_map(|group| group.versions);
        if !versions.any(|version| version.group_version == group_version) {
            return Ok(true);
        }
        let request = build_get_request(&format!("/apis/{group_version}"));
        let list: ApiResourceList = self.api.call(request).await?;
        Ok(list.resources.iter().all(|list| list.name != resource.plural))
    }

    /// Counts, logs and sends `failure`. Returns the backoff before the retry.
    async fn handle_error(&mut self, failure: &RequestError) -> Duration {
        let kind = failure.kind();
        self.metrics
            .record_error(self.source.kind.resource().plural, kind);
        if self.last_error.replace(kind) != Some(kind) {
            self.log_error(kind, failure);
        }
        self.send_event(match kind {
            ErrorKind::Forbidden | ErrorKind::Unauthorized => SourceEvent::Forbidden,
            _ => SourceEvent::Disconnected(failure.to_string()),
        })
        .await;
        // An error that is not transient requires a new list.
        if !kind.is_transient() {
            self.resource_version = None;
        }
        self.backoff.next_delay(&mut self.rng)
    }

    /// Logs errors that are specific to this source. The publisher logs API server outages.
    fn log_error(&self, kind: ErrorKind, failure: &RequestError) {
        let objects = self.source.kind.resource().plural;
        let namespace = self.source.namespace.as_deref();
        match kind {
            ErrorKind::Forbidden => error!(
                objects,
                namespace,
                %failure,
                "access to resources is forbidden; grant the service account the RBAC verbs `list` and `watch`"
            ),
            ErrorKind::Unauthorized => error!(
                objects,
                namespace,
                %failure,
                "API server authentication failed; check the service account token"
            ),
            _ if kind.is_transient() => {}
            _ => warn!(objects, namespace, %failure, "failed to list or watch resources"),
        }
    }

    async fn send_event(&self, change: SourceEvent) {
        // A send error can be ignored, because the main loop ends once the receiver is dropped.
        let _ = self.events.send((self.source.clone(), change)).await;
    }
}

fn build_get_request(path: &str) -> http::Request<Vec<u8>> {
    let mut request = http::Request::new(Vec::new());
    *request.uri_mut() = path.parse().expect("groups and versions are plain text");
    request
}

/// The discovery response of `/apis`: the API groups.
#[derive(Deserialize)]
struct ApiGroupList {
    groups: Vec<ApiGroup>,
}

#[derive(Deserialize)]
struct ApiGroup {
    versions: Vec<GroupVersion>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GroupVersion {
    group_version: String,
}

/// The discovery response with the resource types of one group version.
#[derive(Deserialize)]
struct ApiResourceList {
    resources: Vec<ApiResourceName>,
}

#[derive(Deserialize)]
struct ApiResourceName {
    name: String,
}
