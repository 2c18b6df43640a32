//! Sends the pending writes while this node is the leader, and retries those that fail.
//!
//! A full comparison once a minute repairs anything that a failure or another writer has changed.

use std::collections::{BTreeMap, BTreeSet};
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
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use weir_kubernetes::{Event, Kind, Manifest, Name};
use weir_telemetry::log::{error, info, warn};

use super::diff::{self, Owned, Write};
use crate::client::{Api, Backoff, ErrorKind, Failure, api_version, requests};
use crate::clock::{now, time_of_day};
use crate::leader_election::Tenure;
use crate::metrics::ApiserverMetrics;
use crate::options::Pace;
use crate::reconciler::Answered;
use crate::reflector::{Known, Standing, checksum_of};

/// Writes at the same time: thousands of statuses take seconds, and the API server hardly notices.
const AT_ONCE: usize = 4;

/// Longest text of an event, and longest name of who tells it (`events.k8s.io/v1`).
const NOTE_CHARS_MAX: usize = 1_000;
const REPORTER_CHARS_MAX: usize = 128;

/// Most writes of one object between two comparisons of everything. Only another who writes the same makes them so many.
const WRITES_MAX: u32 = 30;

/// How long an event is not repeated: the API server forgets one after an hour.
const TOLD: Duration = Duration::from_secs(55 * 60);

/// Who writes, in the API server's account of each field.
const MANAGER: &str = "weir";

/// Writes what the answers ask for.
pub(crate) struct Writer {
    pub(crate) api: Api,
    pub(crate) owned: Owned,
    pub(crate) pace: Pace,
    pub(crate) metrics: Arc<ApiserverMetrics>,
    pub(crate) known: watch::Receiver<Arc<Known>>,
    pub(crate) answers: watch::Receiver<Answered>,
    pub(crate) tenure: watch::Receiver<Tenure>,
    pub(crate) record: Record,
    /// This node, as events name it.
    pub(crate) reporter: String,
}

/// What this node remembers of what it wrote.
#[derive(Default)]
pub(crate) struct Record {
    /// Since the last comparison: how often, and from which version. What follows from that is on its way back.
    written: BTreeMap<(Kind, Name), (u32, Option<String>)>,
    /// Since when nothing asks for a Service.
    unwanted: BTreeMap<Name, Instant>,
    /// Whether the owner of the Services has existed.
    had_owner: bool,
    /// The events that were told, and when.
    told: BTreeMap<String, Instant>,
    /// What was logged and did not pass since.
    troubles: BTreeSet<(Kind, ErrorKind)>,
}

impl Writer {
    /// Ends when there are no answers any more.
    pub(crate) async fn run(mut self) {
        let mut rng = StdRng::from_os_rng();
        let mut backoff = Backoff::new(self.pace.retry_min, self.pace.retry_max);
        let mut comparison = interval(self.pace.comparison);
        comparison.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let owner = self.owned.owner_references(&self.known.borrow().objects);
            self.record.had_owner |= owner.is_some();
            let has_lease = self.has_lease();
            let retry = if has_lease && !self.write_all().await {
                Some(backoff.next(&mut rng))
            } else {
                backoff.reset();
                None
            };
            tokio::select! {
                changed = self.answers.changed() => if changed.is_err() { return },
                () = elected(&mut self.tenure), if !has_lease => {}
                _ = comparison.tick() => self.record.written.clear(),
                () = sleep(retry.unwrap_or_default()), if retry.is_some() => {}
            }
        }
    }

    fn has_lease(&self) -> bool {
        self.tenure.borrow().is_some_and(|until| now() < until)
    }

    /// Writes all that is due. `false`: some of it may succeed soon.
    async fn write_all(&mut self) -> bool {
        let known = Arc::clone(&self.known.borrow_and_update());
        let answered = self.answers.borrow_and_update().clone();
        let writes = self.due(&known, &answered, now());
        let this = &*self;
        let outcomes: Vec<_> = stream::iter(writes)
            .map(|write| async {
                let outcome = this.write(&write).await;
                (write, outcome)
            })
            .buffer_unordered(AT_ONCE)
            .collect()
            .await;
        let mut is_done = true;
        for (write, outcome) in outcomes {
            is_done &= self.learn(&write, outcome);
        }
        is_done
    }

    fn due(&mut self, known: &Known, answered: &Answered, now: Instant) -> Vec<Write> {
        let (answer, objects) = (&*answered.answer, &known.objects);
        let mut writes = Vec::new();
        // What a copy says may have been changed long ago.
        if known.footing.standing == Standing::Synced {
            writes.extend(diff::statuses(answer, objects));
        }
        let since = std::mem::take(&mut self.record.unwanted);
        // During an uninstall the pods outlive the owner. A Service that they wrote then would have none, and be left behind.
        let is_uninstalling = self.record.had_owner && self.owned.owner_references(objects).is_none();
        if known.footing.is_current && answered.is_current && !is_uninstalling {
            writes.extend(diff::services(answer, objects, &self.owned, |service| {
                if self.record.troubles.insert((Kind::Service, ErrorKind::Conflict)) {
                    warn!(
                        %service,
                        "a Service that Weir does not manage has the name of a Gateway's Service; delete or rename it"
                    );
                }
            }));
            for removal in diff::unwanted(answer, objects, &self.owned) {
                let (_, name) = removal.target();
                let since = since.get(name).copied().unwrap_or(now);
                self.record.unwanted.insert(name.clone(), since);
                if now.duration_since(since) >= self.pace.unwanted {
                    writes.push(removal);
                }
            }
        }
        writes.retain(|write| self.record.allows(write, known));
        self.record
            .told
            .retain(|_, since| now.duration_since(*since) < TOLD);
        if known.footing.standing == Standing::Synced {
            let is_new = |event: &&Event| !self.record.told.contains_key(&event_name(event));
            writes.extend(answer.events.iter().filter(is_new).cloned().map(Write::Event));
        }
        writes
    }

    /// `None` where it is not for this node to write any more, or would be in vain.
    async fn write(&self, write: &Write) -> Option<Result<(), Failure>> {
        let (kind, name) = write.target();
        let former = write.former();
        let is_outdated = former.is_some() && {
            let known = self.known.borrow();
            known.objects.get(kind, name).and_then(Manifest::version) != former
        };
        if is_outdated || !self.has_lease() {
            return None;
        }
        let answer = async { self.api.ask::<Value>(request(write, &self.reporter)?).await };
        // Ends before others may write.
        let limit = self.pace.lease / 4;
        let answer = timeout(limit, answer).await;
        Some(answer.unwrap_or(Err(Failure::Silent(limit))).map(drop))
    }

    fn learn_of_event(&mut self, event: &Event, outcome: Result<(), Failure>) -> bool {
        if let Err(failure) = outcome {
            let error = failure.kind();
            if error.is_passing() {
                return false;
            }
            // Another node has told it, or told of an object that is gone.
            let is_told = matches!(error, ErrorKind::Conflict | ErrorKind::Missing);
            if !is_told && self.record.troubles.insert((event.kind, error)) {
                warn!(
                    %failure,
                    message = event.message,
                    "failed to create an Event; check that the service account has the RBAC verb `create` on `events` in events.k8s.io"
                );
            }
        }
        self.record.told.insert(event_name(event), now());
        true
    }

    /// Takes in what became of a write. `false`: it may succeed soon.
    fn learn(&mut self, write: &Write, outcome: Option<Result<(), Failure>>) -> bool {
        let (kind, name) = write.target();
        let Some(outcome) = outcome else { return true };
        if let Write::Event(event) = write {
            return self.learn_of_event(event, outcome);
        }
        let Err(failure) = outcome else {
            match write {
                Write::Status(_) => self.metrics.wrote_status(),
                Write::Service { .. } => info!(service = %name, "applied Gateway Service"),
                Write::Event(_) => {}
                Write::Removal { .. } => info!(service = %name, "deleted unused Gateway Service"),
            }
            if kind == Kind::Service {
                self.metrics.wrote_service();
            }
            self.record.troubles.retain(|(other, _)| *other != kind);
            self.record.note(write);
            return true;
        };
        let error = failure.kind();
        self.metrics.failed(kind.resource().plural, error);
        // The object has changed, or is gone. Either is told, and worked out anew.
        if matches!(error, ErrorKind::Conflict | ErrorKind::Missing) {
            self.record.note(write);
            return true;
        }
        if self.record.troubles.insert((kind, error)) {
            let objects = kind.resource().plural;
            if error == ErrorKind::Forbidden {
                error!(
                    objects,
                    %name,
                    %failure,
                    "updating resources is forbidden; grant the service account the RBAC verb `patch` on their `status`, and `create`, `patch` and `delete` on Services in its own namespace"
                );
            } else {
                warn!(objects, %name, %failure, "failed to update resource");
            }
        }
        if error.is_passing() {
            return false;
        }
        self.record.note(write);
        true
    }
}

/// What an event is called: the same thing is told once, whichever node tells it.
fn event_name(event: &Event) -> String {
    let what = format!(
        "{} {} {} {}",
        event.uid,
        event.kind.resource().kind,
        event.reason,
        event.message
    );
    let hash: String = checksum_of(what.as_bytes())
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take(16)
        .collect();
    let beginning: String = event.name.name.chars().take(200).collect();
    format!("{beginning}.{}", hash.to_ascii_lowercase())
}

impl Record {
    fn note(&mut self, write: &Write) {
        let (kind, name) = write.target();
        let (times, from) = self.written.entry((kind, name.clone())).or_default();
        *times += 1;
        *from = write.former().map(str::to_owned);
    }

    /// Not where what was written is on its way back, nor where another changes it again and again.
    fn allows(&mut self, write: &Write, known: &Known) -> bool {
        let (kind, name) = write.target();
        let Some((times, from)) = self.written.get_mut(&(kind, name.clone())) else {
            return true;
        };
        if from.as_deref() == known.objects.get(kind, name).and_then(Manifest::version) {
            return false;
        }
        if *times == WRITES_MAX {
            *times += 1;
            let objects = kind.resource().plural;
            warn!(objects, %name, "another controller keeps overwriting this resource; limiting updates to one per minute");
        }
        *times < WRITES_MAX
    }
}

fn event_request(event: &Event, reporter: &str) -> Request<Vec<u8>> {
    // What is in no namespace is told of in this one.
    let namespace = match &*event.name.namespace {
        "" => "default",
        namespace => namespace,
    };
    let body = json!({
        "apiVersion": "events.k8s.io/v1",
        "kind": "Event",
        "metadata": {"namespace": namespace, "name": event_name(event)},
        "eventTime": time_of_day(),
        "reportingController": "weir-gateway.github.io/gateway",
        "reportingInstance": reporter.chars().take(REPORTER_CHARS_MAX).collect::<String>(),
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
        "note": event.message.chars().take(NOTE_CHARS_MAX).collect::<String>(),
    });
    Request::post(format!("/apis/events.k8s.io/v1/namespaces/{namespace}/events"))
        .header(CONTENT_TYPE, "application/json")
        .body(body.to_string().into_bytes())
        .expect("names of objects stand in addresses")
}

fn request(write: &Write, reporter: &str) -> Result<Request<Vec<u8>>, Failure> {
    let (kind, name) = write.target();
    let namespace = kind.resource().is_namespaced.then_some(name.namespace.as_str());
    let requests = requests(kind, namespace);
    let params = PatchParams::apply(MANAGER);
    Ok(match write {
        Write::Event(event) => event_request(event, reporter),
        Write::Status(status) => {
            // With a version, the API server refuses what follows from another one.
            let patch = json!([
                {"op": "add", "path": "/metadata/resourceVersion", "value": status.resource_version},
                {"op": "add", "path": "/status", "value": status.status.to_value()},
            ]);
            let patch = serde_json::from_value(patch).expect("it is a patch");
            requests.patch_subresource("status", &name.name, &params, &Patch::Json::<()>(patch))?
        }
        // Makes it where there is none, and takes out what this node asked for earlier.
        Write::Service { service, .. } => {
            requests.patch(&name.name, &params.force(), &Patch::Apply(service))?
        }
        Write::Removal { uid, former, .. } => {
            let preconditions = Preconditions {
                resource_version: former.clone(),
                uid: uid.clone(),
            };
            requests.delete(&name.name, &DeleteParams::default().preconditions(preconditions))?
        }
    })
}

/// Waits until this node has the lease.
async fn elected(tenure: &mut watch::Receiver<Tenure>) {
    if tenure.wait_for(Option::is_some).await.is_err() {
        std::future::pending::<()>().await;
    }
}
