//! A shared HTTP/2 connection, and whether it can take another stream.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::cell::Cell;
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::Request;

use crate::protocol::body::RequestBody;
use crate::protocol::http2::Responder;
use crate::upstream::client::http2;
use crate::upstream::client::http2::liveness::ServerSilenceTimer;
use crate::upstream::client::message::SendResult;
use crate::upstream::client::pending_queue::PendingQueue;

/// The maximum number of concurrent requests on one HTTP/2 connection, unless the server allows fewer. RFC 9113 §6.5.2
/// recommends that servers allow at least this many. More streams would compete for one flow control window and one CPU of the
/// server.
pub(crate) const STREAMS_MAX: usize = 100;

pub(crate) fn is_past(until: Option<Instant>) -> bool {
    until.is_some_and(|until| until <= Instant::now())
}

/// An HTTP/2 connection that several requests share.
pub(crate) struct Http2Connection {
    pub(crate) sender: http2::RequestSender,
    pub(crate) active_streams: Cell<usize>,
    /// The number of concurrent streams that the server allows; one until its SETTINGS arrive.
    pub(crate) streams_max: Cell<usize>,
    /// Whether the server has announced its stream limit, or the wait for it has timed out.
    pub(crate) is_stream_limit_known: Cell<bool>,
    /// Whether the server has sent GOAWAY.
    pub(crate) has_received_goaway: Cell<bool>,
    /// Tracks the server's silence. If it lasts for the response timeout, the connection gets no requests until the server
    /// sends data.
    pub(crate) silence_timer: Rc<ServerSilenceTimer>,
    pub(crate) server_silence_max: Cell<Duration>,
    pub(crate) idle_since_tick: Cell<u32>,
    /// Whether a stream has ended since the pool last looked for connections to give up.
    pub(crate) was_used: Cell<bool>,
    /// The time at which the connection expires if it stays idle.
    pub(crate) idle_deadline: Cell<Option<Instant>>,
}

impl Http2Connection {
    /// Whether the server's stream limit is known.
    pub(crate) fn is_stream_limit_known(&self) -> bool {
        self.is_stream_limit_known.get()
    }

    /// Whether h2 opens no further streams.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    pub(crate) fn has_capacity(&self) -> bool {
        self.active_streams.get() < self.streams_max.get() && !self.is_closing()
    }

    /// Whether the connection is known to accept no further requests.
    fn is_closing(&self) -> bool {
        self.sender.is_closed()
            || self.has_received_goaway.get()
            || self.silence_timer.exceeds(self.server_silence_max.get())
            || self.is_idle_expired()
    }

    /// Whether the connection has exceeded the configured idle timeout.
    pub(crate) fn is_idle_expired(&self) -> bool {
        self.active_streams.get() == 0 && is_past(self.idle_deadline.get())
    }

    /// Whether the connection is closed, or is idle and accepts no further requests.
    pub(crate) fn is_unusable(&self) -> bool {
        self.sender.is_closed() || self.active_streams.get() == 0 && self.is_closing()
    }

    /// Records the number of streams that the server allows. Wakes the requests in `pending` if the number has changed.
    pub(super) fn set_streams_max(&self, streams: usize, pending: &PendingQueue) {
        let previous = self.streams_max.replace(streams.min(STREAMS_MAX));
        if self.streams_max.get() != previous {
            self.end_settings_wait(pending);
        }
    }

    /// Stops waiting for the server's settings, and wakes `pending`.
    pub(super) fn end_settings_wait(&self, pending: &PendingQueue) {
        self.is_stream_limit_known.set(true);
        pending.wake_all();
    }

    /// Sends `request` at `now`, and returns a future for the response headers.
    pub(crate) fn send(
        &self,
        request: Request<RequestBody>,
        hints: Option<Arc<Responder>>,
        upload: &http2::UploadTask,
        now: Instant,
    ) -> impl Future<Output = SendResult> + use<> {
        self.silence_timer.start(now);
        self.sender.send(request, hints, upload)
    }
}
