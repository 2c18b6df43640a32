//! Records the results of writes, and decides which writes may be repeated.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;
use weir_kubernetes::{Event, Kind, Manifest, Name};
use weir_telemetry::log::{error, info, warn};

use super::diff::Write;
use crate::client::{ErrorKind, RequestError};
use crate::clock::now;
use crate::metrics::ApiserverMetrics;
use crate::reflector::{Snapshot, checksum_of};

/// The maximum number of writes to one object between two resyncs. It bounds a conflict with another controller.
const WRITES_PER_OBJECT_MAX: u32 = 30;

/// The maximum number of Events about rejected writes between two resyncs. A missing permission rejects every status.
const REJECTION_EVENTS_MAX: usize = 1_000;

/// The target of a write, and the resource version that it is based on.
type WriteKey = (Kind, Name, Option<String>);

fn write_key(write: &Write) -> WriteKey {
    let (kind, name) = write.target();
    (kind, name.clone(), write.base_version().map(str::to_owned))
}

/// This node's recent writes and errors, kept to avoid repeating them.
#[derive(Default)]
pub(crate) struct WriteHistory {
    /// The number of writes to each object since the last resync.
    writes_by_object: BTreeMap<(Kind, Name), u32>,
    /// The completed writes whose result the watch has not delivered.
    unobserved_writes: BTreeSet<WriteKey>,
    /// The writes that failed with a transient error, and wait for their retry.
    pub(super) failed_writes: BTreeSet<WriteKey>,
    /// The time since which each Service has been unused.
    pub(super) services_unused_since: BTreeMap<Name, Instant>,
    /// Whether this node has ever seen the owner Service, which owns the Services that Weir creates.
    pub(super) has_seen_owner_service: bool,
    /// The time at which each Event was sent, by Event name.
    pub(super) sent_events: BTreeMap<String, Instant>,
    /// The Events about the writes that were rejected since the last resync.
    pub(super) rejection_events: BTreeSet<Event>,
    /// The errors that were logged and have not cleared since.
    pub(super) logged_errors: BTreeSet<(Kind, ErrorKind)>,
}

impl WriteHistory {
    fn record_event_result(&mut self, event: &Event, outcome: Result<(), RequestError>) {
        if let Err(failure) = outcome {
            let error = failure.kind();
            if error.is_transient() {
                return;
            }
            // Another node has created the Event, or its object is gone.
            let is_settled = matches!(error, ErrorKind::Conflict | ErrorKind::NotFound);
            if !is_settled && self.logged_errors.insert((event.kind, error)) {
                warn!(
                    %failure,
                    message = event.message,
                    "failed to create an Event; check that the service account has the RBAC verb `create` on `events` in events.k8s.io"
                );
            }
        }
        self.sent_events.insert(event_name(event), now());
    }

    /// Records the result of a write.
    pub(super) fn record_write_result(
        &mut self,
        write: &Write,
        outcome: Option<Result<(), RequestError>>,
        metrics: &ApiserverMetrics,
    ) {
        let (kind, name) = write.target();
        let Some(outcome) = outcome else { return };
        if outcome
            .as_ref()
            .is_err_and(|failure| failure.kind().is_transient())
        {
            self.failed_writes.insert(write_key(write));
        }
        if let Write::Event(event) = write {
            return self.record_event_result(event, outcome);
        }
        let Err(failure) = outcome else {
            match write {
                Write::Status(_) => metrics.record_status_write(),
                Write::ApplyService { .. } => info!(service = %name, "applied Gateway Service"),
                Write::Event(_) => {}
                Write::DeleteService { .. } => info!(service = %name, "deleted unused Gateway Service"),
            }
            if kind == Kind::Service {
                metrics.record_service_write();
            }
            self.logged_errors.retain(|(other, _)| *other != kind);
            self.record(write);
            return;
        };
        let error = failure.kind();
        metrics.record_error(kind.resource().plural, error);
        // The object was changed or deleted. The watch reports either, which triggers a new translation.
        if matches!(error, ErrorKind::Conflict | ErrorKind::NotFound) {
            self.record(write);
            return;
        }
        if self.logged_errors.insert((kind, error)) {
            let objects = kind.resource().plural;
            if error == ErrorKind::Forbidden {
                error!(
                    objects,
                    %name,
                    %failure,
                    "updating resources is forbidden; unless the failure names a quota or an admission policy, grant the service account the RBAC verb `patch` on their `status`, and `create`, `patch` and `delete` on Services in its own namespace"
                );
            } else {
                warn!(objects, %name, %failure, "failed to update resource");
            }
        }
        if !error.is_transient() {
            self.record(write);
        }
    }

    pub(super) fn add_rejection_events(&mut self, events: Vec<Event>) {
        let room = REJECTION_EVENTS_MAX.saturating_sub(self.rejection_events.len());
        self.rejection_events.extend(events.into_iter().take(room));
    }

    /// Returns the writes of those `events` that were not sent recently.
    pub(super) fn new_events<'e>(&self, events: impl IntoIterator<Item = &'e Event>) -> Vec<Write> {
        let new = events
            .into_iter()
            .filter(|event| !self.sent_events.contains_key(&event_name(event)));
        new.cloned().map(Write::Event).collect()
    }

    fn record(&mut self, write: &Write) {
        let (kind, name) = write.target();
        *self.writes_by_object.entry((kind, name.clone())).or_default() += 1;
        self.unobserved_writes.insert(write_key(write));
    }

    /// Forgets the writes whose object has changed. A Service that is missing after that was deleted, and is created again.
    pub(super) fn observe(&mut self, snapshot: &Snapshot) {
        self.unobserved_writes.retain(|(kind, name, base_version)| {
            snapshot.objects.get(*kind, name).and_then(Manifest::version) == base_version.as_deref()
        });
    }

    /// Allows all completed writes to be repeated.
    pub(super) fn resync(&mut self) {
        self.writes_by_object.clear();
        self.unobserved_writes.clear();
        self.rejection_events.clear();
    }

    /// Returns whether `write` may be sent. Returns `false` while it waits for a retry or for the result of the previous write,
    /// or if its object was written too often.
    pub(super) fn allows(&mut self, write: &Write) -> bool {
        let key = write_key(write);
        if self.failed_writes.contains(&key) || self.unobserved_writes.contains(&key) {
            return false;
        }
        // An Event does not change its object.
        if matches!(write, Write::Event(_)) {
            return true;
        }
        let (kind, name) = write.target();
        let Some(count) = self.writes_by_object.get_mut(&(kind, name.clone())) else {
            return true;
        };
        if *count == WRITES_PER_OBJECT_MAX {
            *count += 1;
            let objects = kind.resource().plural;
            warn!(objects, %name, "this resource needs very frequent updates; pausing them for up to a minute. If this persists, check whether another controller overwrites it");
        }
        *count < WRITES_PER_OBJECT_MAX
    }
}

/// Returns a name derived from the Event's content, so that it is created only once, whichever node sends it.
pub(super) fn event_name(event: &Event) -> String {
    let kind = event.kind.resource().kind;
    let content = format!("{} {kind} {} {}", event.uid, event.reason, event.message);
    let checksum = checksum_of(content.as_bytes());
    let alphanumerics = checksum.chars().filter(char::is_ascii_alphanumeric);
    let hash: String = alphanumerics.take(16).collect();
    let prefix: String = event.name.name.chars().take(200).collect();
    format!("{prefix}.{}", hash.to_ascii_lowercase())
}
