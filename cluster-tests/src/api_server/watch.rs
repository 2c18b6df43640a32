//! Streams the events and bookmarks of one watch.

use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::api_server::Server;
use crate::api_server::responses::{event_line, matches_selectors, object_or_metadata};
use crate::api_server::store::{ApiCall, Fault};

/// The idle time after which a watch sends a bookmark.
const BOOKMARK_INTERVAL: Duration = Duration::from_millis(50);

/// The state of one watch request.
pub(super) struct Watch {
    pub(super) server: Server,
    pub(super) call: ApiCall,
    pub(super) namespace: String,
    /// The revision up to which events have been sent to the client.
    pub(super) sent_revision: u64,
    /// The revision up to which the event history has been searched. No unsent event for this watch is at or before it.
    pub(super) scanned_revision: u64,
    pub(super) revisions: watch::Receiver<u64>,
    /// Set after the last line: `Some(None)` ends the response, and `Some(Some(error))` breaks the connection.
    pub(super) pending_end_or_error: Option<Option<&'static str>>,
}

impl Watch {
    pub(super) async fn next(&mut self) -> Option<Result<Bytes, &'static str>> {
        loop {
            if let Some(end) = self.pending_end_or_error {
                return end.map(Err);
            }
            // Changes after this point trigger a new notification.
            self.revisions.borrow_and_update();
            if let Some(line) = self.next_line(false) {
                return Some(Ok(line));
            }
            if timeout(BOOKMARK_INTERVAL, self.revisions.changed())
                .await
                .is_err()
                && let Some(line) = self.next_line(true)
            {
                return Some(Ok(line));
            }
        }
    }

    /// Returns the next event as a line. If there is none and `with_bookmark` is set, returns a bookmark.
    fn next_line(&mut self, with_bookmark: bool) -> Option<Bytes> {
        let plural = &self.call.resource_plural;
        let mut store = self.server.store();
        let fault = store.faults.get(plural).copied();
        if fault == Some(Fault::SilentWatch) {
            store.record_fault(plural);
            return None;
        }
        if self.sent_revision < store.compacted_revision {
            store.record_fault(plural);
            self.pending_end_or_error = Some(None);
            let status = json!({"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version"});
            return Some(event_line("ERROR", &status));
        }
        // Skip the scanned events, so that thousands of events of other kinds are each examined only once.
        let seen = self.sent_revision.max(self.scanned_revision);
        let first = store.events.partition_point(|event| event.revision <= seen);
        let next = store.events[first..].iter().find(|event| {
            event.resource_plural == *plural && matches_selectors(&self.call, &self.namespace, &event.object)
        });
        let Some(event) = next.cloned() else {
            self.scanned_revision = store.revision;
            if !with_bookmark {
                return None;
            }
            self.sent_revision = store.revision;
            let bookmark = json!({"metadata": {"resourceVersion": store.revision.to_string()}});
            return Some(event_line("BOOKMARK", &bookmark));
        };
        self.sent_revision = event.revision;
        let line = event_line(event.r#type, &object_or_metadata(&self.call, &event.object));
        match fault {
            Some(Fault::TruncatedWatch) => {
                store.record_fault(plural);
                // Alternate between ending the response normally and breaking the connection.
                self.pending_end_or_error =
                    Some((store.fault_counts[plural].is_multiple_of(2)).then_some("cut"));
                Some(line.slice(..line.len() / 2))
            }
            Some(Fault::SingleEventWatch) => {
                store.record_fault(plural);
                self.pending_end_or_error = Some(None);
                Some(line)
            }
            _ => Some(line),
        }
    }
}
