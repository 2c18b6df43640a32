//! Sends the pending writes while this node is the leader, and retries those that fail.
//!
//! A full comparison once a minute repairs anything that a failure or another writer has changed.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use http::Request;
use http::header::CONTENT_TYPE;
use kube::api::{DeleteParams, Patch, PatchParams, Preconditions};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout};
use weir_kubernetes::{Event, Kind, Manifest, Objects, Translation};
use weir_telemetry::log::warn;

use super::diff::{self, ServiceOwnership, Write};
use super::history::{WriteHistory, event_name};
use super::rejections::rejection_events;
use crate::client::{ApiClient, Backoff, ErrorKind, RequestError, api_version, requests};
use crate::clock::{now, timestamp};
use crate::leader_election::LeaderDeadline;
use crate::metrics::ApiserverMetrics;
use crate::options::Timing;
use crate::reconciler::ReconcileResult;
use crate::reflector::{Snapshot, SyncState};

/// The number of concurrent writes of a writer. Thousands of statuses then take seconds, with little load on the API server.
const CONCURRENT_WRITES: usize = 4;

/// The maximum lengths of an Event's message and reporting instance (`events.k8s.io/v1`).
const EVENT_NOTE_CHARS_MAX: usize = 1_000;
const REPORTING_INSTANCE_CHARS_MAX: usize = 128;

/// The time for which an Event is not repeated. The API server deletes Events after an hour.
const EVENT_TTL: Duration = Duration::from_secs(55 * 60);

/// The field manager name for server-side apply.
const FIELD_MANAGER: &str = "weir";

/// What a writer writes. Traffic depends on Services, so they have their own writer and never wait for thousands of statuses.
#[derive(Clone, Copy)]
pub(crate) enum WriteScope {
    Services,
    StatusesAndEvents,
}

/// Writes the desired objects of its scope to the API server.
pub(crate) struct StatusWriter {
    pub(crate) scope: WriteScope,
    pub(crate) api: ApiClient,
    pub(crate) ownership: ServiceOwnership,
    pub(crate) timing: Timing,
    pub(crate) metrics: Arc<ApiserverMetrics>,
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    pub(crate) reconcile_results: watch::Receiver<ReconcileResult>,
    pub(crate) lease_until: watch::Receiver<LeaderDeadline>,
    pub(crate) history: WriteHistory,
    /// The name of this node in the `reportingInstance` of Events.
    pub(crate) reporting_instance: String,
}

impl StatusWriter {
    /// Runs until the reconciler stops sending results.
    pub(crate) async fn run(mut self) {
        let mut rng = StdRng::from_os_rng();
        let mut backoff = Backoff::new(self.timing.retry_min, self.timing.retry_delay_max);
        let mut resync = interval(self.timing.resync_interval);
        resync.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut retry_at = None;
        loop {
            let owner = self.ownership.owner_references(&self.snapshots.borrow().objects);
            self.history.has_seen_owner_service |= owner.is_some();
            let has_lease = self.has_lease();
            if has_lease {
                self.write_all().await;
            }
            if self.history.failed_writes.is_empty() {
                backoff.reset();
            } else {
                retry_at.get_or_insert_with(|| now() + backoff.next_delay(&mut rng));
            }
            tokio::select! {
                changed = self.reconcile_results.changed() => if changed.is_err() { return },
                () = wait_for_lease(&mut self.lease_until), if !has_lease => {}
                _ = resync.tick() => self.history.resync(),
                () = sleep_until(retry_at.unwrap_or_else(now)), if retry_at.is_some() => {
                    retry_at = None;
                    self.history.failed_writes.clear();
                }
            }
        }
    }

    fn has_lease(&self) -> bool {
        is_current(*self.lease_until.borrow())
    }

    /// Sends all pending writes, and then the Events about those that were rejected.
    async fn write_all(&mut self) {
        let snapshot = Arc::clone(&self.snapshots.borrow_and_update());
        let result = self.reconcile_results.borrow_and_update().clone();
        self.history.observe(&snapshot);
        let sent_events = &mut self.history.sent_events;
        sent_events.retain(|_, since| now().duration_since(*since) < EVENT_TTL);
        let writes = match self.scope {
            WriteScope::Services => self.pending_services(&snapshot, &result, now()),
            WriteScope::StatusesAndEvents => self.pending_statuses_and_events(&snapshot, &result.desired),
        };
        self.send(writes, &result.desired, &snapshot.objects).await;
        let events = self.history.new_events(&self.history.rejection_events);
        self.send(events, &result.desired, &snapshot.objects).await;
    }

    /// Sends `writes`, and records each result as it arrives.
    async fn send(&mut self, mut writes: Vec<Write>, desired: &Translation, objects: &Objects) {
        writes.retain(|write| self.history.allows(write));
        let mut history = std::mem::take(&mut self.history);
        let attempts = stream::iter(writes).map(|write| async {
            let outcome = self.write(&write).await;
            (write, outcome)
        });
        let mut outcomes = attempts.buffer_unordered(CONCURRENT_WRITES);
        while let Some((write, outcome)) = outcomes.next().await {
            if let Some(Err(failure)) = &outcome {
                history.add_rejection_events(rejection_events(&write, failure, desired, objects));
            }
            history.record_write_result(&write, outcome, &self.metrics);
        }
        drop(outcomes);
        self.history = history;
    }

    fn pending_services(
        &mut self,
        snapshot: &Snapshot,
        result: &ReconcileResult,
        now: Instant,
    ) -> Vec<Write> {
        let (desired, objects) = (&*result.desired, &snapshot.objects);
        let mut writes = Vec::new();
        let since = std::mem::take(&mut self.history.services_unused_since);
        // During an uninstall, the pods outlive the owner Service. A Service written at that point would have no owner, and
        // would never be deleted.
        let is_uninstalling =
            self.history.has_seen_owner_service && self.ownership.owner_references(objects).is_none();
        let states = [&snapshot.meta, &result.input];
        let is_current = |namespace: &str| {
            (states.iter()).all(|meta| meta.is_up_to_date && !meta.outdated_namespaces.contains(namespace))
        };
        let has_current_gateway = |write: &Write| {
            write
                .gateway(objects)
                .is_none_or(|name| is_current(&name.namespace))
        };
        if is_current(&self.ownership.namespace) && !is_uninstalling {
            writes.extend(diff::service_writes(desired, objects, &self.ownership, |service| {
                if self.history.logged_errors.insert((Kind::Service, ErrorKind::Conflict)) {
                    warn!(
                        %service,
                        "a Service that Weir does not manage has the name of a Gateway's Service; delete or rename it"
                    );
                }
            }));
            writes.retain(has_current_gateway);
            let removals = diff::unused_service_deletions(desired, objects, &self.ownership);
            for removal in removals.into_iter().filter(has_current_gateway) {
                let (_, name) = removal.target();
                let since = since.get(name).copied().unwrap_or(now);
                self.history.services_unused_since.insert(name.clone(), since);
                if now.duration_since(since) >= self.timing.service_delete_delay {
                    writes.push(removal);
                }
            }
        }
        writes
    }

    fn pending_statuses_and_events(&self, snapshot: &Snapshot, desired: &Translation) -> Vec<Write> {
        let mut writes = Vec::new();
        // Objects from the cache may be long outdated.
        if snapshot.meta.sync_state == SyncState::Synced {
            writes.extend(diff::status_writes(desired, &snapshot.objects));
            writes.extend(self.history.new_events(&desired.events));
        }
        writes
    }

    /// Sends one write. Returns `None` if it is outdated, or if this node is no longer the leader.
    async fn write(&self, write: &Write) -> Option<Result<(), RequestError>> {
        let (kind, name) = write.target();
        let base_version = write.base_version();
        let is_outdated = base_version.is_some() && {
            let snapshot = self.snapshots.borrow();
            snapshot.objects.get(kind, name).and_then(Manifest::version) != base_version
        };
        if is_outdated || !self.has_lease() {
            return None;
        }
        let response = async {
            let request = build_write_request(write, &self.reporting_instance)?;
            self.api.call::<Value>(request).await
        };
        // The write must finish before another node can become leader.
        let limit = self.timing.lease_duration / 4;
        let response = timeout(limit, response).await;
        Some(response.unwrap_or(Err(RequestError::Timeout(limit))).map(drop))
    }
}

fn event_request(event: &Event, reporter: &str) -> Request<Vec<u8>> {
    // Events about cluster-scoped objects go to the default namespace.
    let namespace = match &*event.name.namespace {
        "" => "default",
        namespace => namespace,
    };
    let body = json!({
        "apiVersion": "events.k8s.io/v1",
        "kind": "Event",
        "metadata": {"namespace": namespace, "name": event_name(event)},
        "eventTime": timestamp(),
        "reportingController": "weir-gateway.github.io/gateway",
        "reportingInstance": reporter.chars().take(REPORTING_INSTANCE_CHARS_MAX).collect::<String>(),
        "action": "Reconcile",
        "reason": event.reason,
        "type": "Warning",
        "regarding": {
            "apiVersion": api_version(event.kind),
            "kind": event.kind.resource().kind,
            "namespace": event.name.namespace,
            "name": event.name.name,
            "uid": event.uid,
        },
        "note": event.message.chars().take(EVENT_NOTE_CHARS_MAX).collect::<String>(),
    });
    Request::post(format!("/apis/events.k8s.io/v1/namespaces/{namespace}/events"))
        .header(CONTENT_TYPE, "application/json")
        .body(body.to_string().into_bytes())
        .expect("names of objects stand in addresses")
}

fn build_write_request(write: &Write, reporter: &str) -> Result<Request<Vec<u8>>, RequestError> {
    let (kind, name) = write.target();
    let namespace = kind.resource().is_namespaced.then_some(name.namespace.as_str());
    let requests = requests(kind, namespace);
    let params = PatchParams::apply(FIELD_MANAGER);
    Ok(match write {
        Write::Event(event) => event_request(event, reporter),
        Write::Status(status) => {
            // The resource version makes the API server reject a status that was computed from another version.
            let patch = json!([
                {"op": "add", "path": "/metadata/resourceVersion", "value": status.resource_version},
                {"op": "add", "path": "/status", "value": status.status.to_value()},
            ]);
            let patch = serde_json::from_value(patch).expect("it is a patch");
            requests.patch_subresource("status", &name.name, &params, &Patch::Json::<()>(patch))?
        }
        // Server-side apply creates a missing Service, and removes fields that are no longer desired.
        Write::ApplyService { service, .. } => {
            requests.patch(&name.name, &params.force(), &Patch::Apply(service))?
        }
        Write::DeleteService {
            uid, base_version, ..
        } => {
            let preconditions = Preconditions {
                resource_version: base_version.clone(),
                uid: uid.clone(),
            };
            requests.delete(&name.name, &DeleteParams::default().preconditions(preconditions))?
        }
    })
}

fn is_current(lease_until: LeaderDeadline) -> bool {
    lease_until.is_some_and(|until| now() < until)
}

/// Waits until this node holds the Lease.
async fn wait_for_lease(lease_until: &mut watch::Receiver<LeaderDeadline>) {
    if lease_until.wait_for(|until| is_current(*until)).await.is_err() {
        std::future::pending::<()>().await;
    }
}
