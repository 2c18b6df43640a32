//! Lists the objects of one source, and watches them for changes.
//!
//! It lists again only if a watch cannot resume from the last resource version
//! (<https://kubernetes.io/docs/reference/using-api/api-concepts/>, "Efficient detection of changes"). The watcher of `kube` is not
//! used, because it waits forever for a stalled list and ignores `Retry-After`.

use std::sync::Arc;
use std::time::Duration;

use kube::api::{ListParams, Request as Requests, WatchParams};
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::sleep;
use weir_telemetry::log::{error, info, warn};

use super::source::{Change, Source, kept, selector};
use crate::client::{
    Api, Backoff, Complaint, ErrorKind, Failure, Lines, PAGE_OBJECTS, api_version, requests, spread,
};
use crate::metrics::ApiserverMetrics;
use crate::options::Pace;

/// How long a watch goes on, in seconds: as long as those of others, and not all end at once.
const WATCH_SECONDS: std::ops::Range<u32> = 240..300;

/// Longest wait that is heeded where the API server says when to come back.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

/// Keeps telling of one source.
pub(crate) struct Follower {
    source: Source,
    api: Api,
    requests: Requests,
    pace: Pace,
    metrics: Arc<ApiserverMetrics>,
    news: mpsc::Sender<(Source, Change)>,
    rng: StdRng,
    backoff: Backoff,
    /// All changes up to this version of the source were told.
    version: Option<String>,
    /// What went wrong last and was logged.
    trouble: Option<ErrorKind>,
}

#[derive(Deserialize)]
struct Page {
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

/// A line of a watch.
#[derive(Deserialize)]
struct Event {
    r#type: String,
    object: Value,
}

impl Follower {
    pub(crate) fn new(
        source: Source,
        api: Api,
        pace: Pace,
        metrics: Arc<ApiserverMetrics>,
        news: mpsc::Sender<(Source, Change)>,
    ) -> Self {
        Self {
            requests: requests(source.kind, source.namespace.as_deref()),
            source,
            api,
            pace,
            metrics,
            news,
            rng: StdRng::from_os_rng(),
            backoff: Backoff::new(pace.retry_min, pace.retry_max),
            version: None,
            trouble: None,
        }
    }

    /// Ends when nobody wants news any more.
    pub(crate) async fn run(mut self) {
        while !self.news.is_closed() {
            let outcome = match self.version.clone() {
                None if self.source.kind.is_loaded_by_reference() => self.find_version().await,
                None => self.list().await,
                Some(version) => self.watch(&version).await,
            };
            let pause = match outcome {
                Ok(pause) => pause,
                Err(failure) => self.after(&failure).await,
            };
            sleep(pause).await;
        }
    }

    /// Tells of all objects, and returns how long to wait before the watch.
    async fn list(&mut self) -> Result<Duration, Failure> {
        let mut params = ListParams {
            field_selector: selector(self.source.kind),
            limit: Some(PAGE_OBJECTS),
            ..ListParams::default()
        };
        let mut objects = Vec::new();
        let version = loop {
            let page = self.api.ask::<Page>(self.requests.list(&params)?).await;
            let page = match page {
                // What the first pages were of is no longer known. So the next list comes at once, or it would never end.
                Err(failure) if failure.kind() == ErrorKind::Gone && params.limit.is_some() => {
                    objects.clear();
                    (params.limit, params.continue_token) = (None, None);
                    continue;
                }
                Err(failure) if self.is_not_installed(&failure).await? => {
                    self.tell(Change::Unknown).await;
                    if self.trouble.replace(ErrorKind::Missing) != Some(ErrorKind::Missing) {
                        let objects = self.source.kind.resource().plural;
                        info!(
                            objects,
                            "resource type is not installed; checking for it periodically"
                        );
                    }
                    return Ok(spread(self.pace.look_again, &mut self.rng));
                }
                page => page?,
            };
            let items = page.items.into_iter().flatten();
            objects.extend(items.filter_map(|object| kept(self.source.kind, object)));
            if page.metadata.r#continue.is_empty() {
                break page.metadata.resource_version;
            }
            params.continue_token = Some(page.metadata.r#continue);
        };
        self.version = Some(version);
        self.tell(Change::Listed(objects)).await;
        if self.trouble == Some(ErrorKind::Missing) {
            self.trouble = None;
            info!(
                objects = self.source.kind.resource().plural,
                "resource type is now installed"
            );
        }
        Ok(Duration::ZERO)
    }

    /// Gets the version to start a metadata watch from, without listing the objects. Referenced ones are fetched separately.
    async fn find_version(&mut self) -> Result<Duration, Failure> {
        let params = ListParams::default().limit(1);
        let page: Page = self.api.ask(self.requests.list_metadata(&params)?).await?;
        self.version = Some(page.metadata.resource_version);
        self.tell(Change::Listed(Vec::new())).await;
        Ok(Duration::ZERO)
    }

    /// Tells of changes after `version`, and returns how long to wait before the next watch or list.
    async fn watch(&mut self, version: &str) -> Result<Duration, Failure> {
        let params = WatchParams {
            field_selector: selector(self.source.kind),
            timeout: Some(self.rng.random_range(WATCH_SECONDS)),
            ..WatchParams::default()
        };
        let request = if self.source.kind.is_loaded_by_reference() {
            self.requests.watch_metadata(&params, version)?
        } else {
            self.requests.watch(&params, version)?
        };
        let mut has_heard = false;
        let outcome = match self.api.listen(request, self.pace.silence).await {
            Ok(lines) => self.hear_all(lines, &mut has_heard).await,
            Err(failure) if failure.kind() == ErrorKind::Gone => Err(failure),
            Err(failure) => return Err(failure),
        };
        self.metrics.restarted(self.source.kind);
        match outcome {
            // It goes on from the last version. Where nothing was said it may end like this every time.
            Ok(()) | Err(Failure::Unreachable(_)) if has_heard => Ok(Duration::ZERO),
            Ok(()) | Err(Failure::Unreachable(_)) => Ok(spread(self.pace.retry_min, &mut self.rng)),
            // The API server says something every minute. One that does not may have been restored from a backup, and wait until it
            // is past this version again.
            Err(Failure::Silent(_)) => {
                self.version = None;
                Ok(Duration::ZERO)
            }
            Err(failure) if failure.kind() == ErrorKind::Gone => {
                self.version = None;
                Ok(self.backoff.next(&mut self.rng))
            }
            Err(failure) => Err(failure),
        }
    }

    async fn hear_all(&mut self, mut lines: Lines, has_heard: &mut bool) -> Result<(), Failure> {
        self.tell(Change::Followed).await;
        while let Some(line) = lines.next().await? {
            let event = serde_json::from_slice(&line).map_err(|error| Failure::malformed(&error))?;
            self.hear(event).await?;
            *has_heard = true;
            self.backoff.reset();
            self.trouble = None;
        }
        Ok(())
    }

    async fn hear(&mut self, event: Event) -> Result<(), Failure> {
        if event.r#type == "ERROR" {
            let complaint = serde_json::from_value::<Complaint>(event.object);
            let complaint = complaint.map_err(|error| Failure::malformed(&error))?;
            return Err(Failure::refused(complaint, None));
        }
        let version = event.object["metadata"]["resourceVersion"].as_str();
        let version =
            version.ok_or_else(|| Failure::Malformed("watch event without a resourceVersion".to_owned()))?;
        let version = version.to_owned();
        if event.r#type != "BOOKMARK"
            && let Some((name, object)) = kept(self.source.kind, event.object)
        {
            self.tell(match event.r#type.as_str() {
                "DELETED" => Change::Deleted(name),
                _ if self.source.kind.is_loaded_by_reference() => Change::Modified(name),
                _ => Change::Applied(name, object),
            })
            .await;
        }
        self.version = Some(version);
        Ok(())
    }

    /// Whether a list failed because the resource type does not exist. The API server authorizes a request first, so it answers
    /// 403 for a missing type that the role does not mention.
    async fn is_not_installed(&self, failure: &Failure) -> Result<bool, Failure> {
        match failure.kind() {
            ErrorKind::Missing => self.is_unknown().await,
            ErrorKind::Forbidden => Ok(self.is_unknown().await.unwrap_or(false)),
            _ => Ok(false),
        }
    }

    /// Whether the API server says itself that it does not know the kind: a 404 alone may come from whoever stands before it.
    async fn is_unknown(&self) -> Result<bool, Failure> {
        let resource = self.source.kind.resource();
        if resource.group.is_empty() {
            return Ok(false);
        }
        let group_version = api_version(self.source.kind);
        let groups: Groups = self.api.ask(get("/apis")).await?;
        let mut versions = groups.groups.into_iter().flat_map(|group| group.versions);
        if !versions.any(|version| version.group_version == group_version) {
            return Ok(true);
        }
        let known: Resources = self.api.ask(get(&format!("/apis/{group_version}"))).await?;
        Ok(known.resources.iter().all(|known| known.name != resource.plural))
    }

    /// Says what went wrong, and returns how long to wait.
    async fn after(&mut self, failure: &Failure) -> Duration {
        let kind = failure.kind();
        self.metrics.failed(self.source.kind.resource().plural, kind);
        if self.trouble.replace(kind) != Some(kind) {
            self.log(kind, failure);
        }
        self.tell(match kind {
            ErrorKind::Forbidden | ErrorKind::Unauthorized => Change::Forbidden,
            _ => Change::Lost(failure.to_string()),
        })
        .await;
        // All that does not pass by itself is for another list.
        if !kind.is_passing() {
            self.version = None;
        }
        let told = failure.retry_after().min(RETRY_AFTER_MAX);
        told + self.backoff.next(&mut self.rng)
    }

    /// What is wrong with these objects alone. Whoever hears the news says when the API server is away.
    fn log(&self, kind: ErrorKind, failure: &Failure) {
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
            _ if kind.is_passing() => {}
            _ => warn!(objects, namespace, %failure, "failed to list or watch resources"),
        }
    }

    async fn tell(&self, change: Change) {
        // Without a receiver the loop ends.
        let _ = self.news.send((self.source.clone(), change)).await;
    }
}

fn get(path: &str) -> http::Request<Vec<u8>> {
    let mut request = http::Request::new(Vec::new());
    *request.uri_mut() = path.parse().expect("groups and versions are plain text");
    request
}

/// What the API server knows: its groups.
#[derive(Deserialize)]
struct Groups {
    groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Group {
    versions: Vec<Version>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    group_version: String,
}

/// What it knows of one version of a group.
#[derive(Deserialize)]
struct Resources {
    resources: Vec<KnownResource>,
}

#[derive(Deserialize)]
struct KnownResource {
    name: String,
}
