//! Removes the token usage event from an LLM chat stream, if Weir requested that event. Does no I/O.

use bytes::Bytes;

use super::{Framing, UsageScanner};

/// The maximum bytes of an event to buffer. A usage event has about 500 bytes, so longer events are forwarded.
const EVENT_BYTES_MAX: usize = 16 << 10;

/// Removes the token usage event from an LLM chat stream. Each event is buffered until it ends, or until it turns out to
/// contain an entry of `choices`. Buffering adds no delay, because clients cannot use an incomplete event.
#[derive(Default)]
pub struct UsageEventFilter {
    pending_event: Vec<u8>,
    /// Whether part of the current event has already been forwarded.
    is_event_partly_forwarded: bool,
    /// Whether the event that ended at the last scanned byte was removed. `None` if that byte did not end an event.
    last_event_removed: Option<bool>,
}

impl UsageEventFilter {
    /// Feeds `bytes` to `scanner`, and returns the bytes for the client. `is_last` releases an incomplete event.
    pub fn filter(&mut self, scanner: &mut UsageScanner, mut bytes: &[u8], is_last: bool) -> Bytes {
        let mut output = std::mem::take(&mut self.pending_event);
        output.reserve(bytes.len());
        // The start of the bytes that may still be removed.
        let mut undecided = 0;
        while !bytes.is_empty() {
            let ends_line = scanner.framing == Framing::AfterCarriageReturn && bytes.starts_with(b"\n");
            let (rest, event) = scanner.scan_line(bytes);
            output.extend_from_slice(&bytes[..bytes.len() - rest.len()]);
            bytes = rest;
            let is_removed = event.map(|event| event.has_only_usage() && !self.is_event_partly_forwarded);
            // The line feed of a final CRLF is removed or kept together with its event.
            self.last_event_removed = is_removed.or(self.last_event_removed.filter(|_| ends_line));
            self.is_event_partly_forwarded = self.last_event_removed.is_none()
                && (self.is_event_partly_forwarded
                    || scanner.json.document.has_output
                    || scanner.framing == Framing::Json
                    || output.len() - undecided > EVENT_BYTES_MAX);
            if self.last_event_removed == Some(true) {
                output.truncate(undecided);
            } else if self.last_event_removed.is_some() || self.is_event_partly_forwarded {
                undecided = output.len();
            }
        }
        if !is_last && !scanner.has_last_event() {
            self.pending_event = output.split_off(undecided);
        }
        output.into()
    }
}
