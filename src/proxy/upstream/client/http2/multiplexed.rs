//! A shared HTTP/2 connection, and whether it can take another stream.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::cell::Cell;
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::Request;

use crate::protocol::body::RequestBody;
use crate::protocol::http2::Reply;
use crate::upstream::client::http2;
use crate::upstream::client::http2::liveness::Silence;
use crate::upstream::client::message::Sent;
use crate::upstream::client::pending_queue::Queue;

/// Most requests that share one HTTP/2 connection, if the server allows as many: the least that RFC 9113 §6.5.2
/// recommends. More would share one window, and one processor of the server.
pub(crate) const STREAMS_MAX: usize = 100;

pub(crate) fn is_past(until: Option<Instant>) -> bool {
    until.is_some_and(|until| until <= Instant::now())
}

/// An HTTP/2 connection.
pub(crate) struct Multiplexed {
    pub(crate) sender: http2::Sender,
    pub(crate) in_use: Cell<usize>,
    /// Streams that the server allows; one until it has said.
    pub(crate) streams_max: Cell<usize>,
    /// The server has said how many, or took too long to.
    pub(crate) is_settled: Cell<bool>,
    /// The server has said GOAWAY.
    pub(crate) is_leaving: Cell<bool>,
    /// A server that is silent for as long as a response may take gets no further requests, until it says anything.
    pub(crate) silence: Rc<Silence>,
    pub(crate) silence_max: Duration,
    pub(crate) idle_since: Cell<u32>,
    /// When it is over, once it is idle, before that is too long ago.
    pub(crate) idle_until: Cell<Option<Instant>>,
}

impl Multiplexed {
    /// Whether it is known how many streams the server allows.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled.get()
    }

    /// Whether h2 opens no further streams.
    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.in_use.get() < self.streams_max.get() && !self.is_closing()
    }

    /// Whether it takes no further requests, as far as is known.
    fn is_closing(&self) -> bool {
        self.sender.is_closed()
            || self.is_leaving.get()
            || self.silence.lasts(self.silence_max)
            || self.is_past()
    }

    /// Whether it has been idle for as long as the configuration allows.
    pub(crate) fn is_past(&self) -> bool {
        self.in_use.get() == 0 && is_past(self.idle_until.get())
    }

    /// Whether it is of no use to anybody.
    pub(crate) fn is_over(&self) -> bool {
        self.sender.is_closed() || self.in_use.get() == 0 && self.is_closing()
    }

    /// Records that the server allows this many streams, and wakes `pending` if that is new.
    pub(super) fn allow_streams(&self, streams: usize, pending: &Queue) {
        let former = self.streams_max.replace(streams.min(STREAMS_MAX));
        if self.streams_max.get() != former {
            self.settle(pending);
        }
    }

    /// Stops waiting for the server's settings, and wakes `pending`.
    pub(super) fn settle(&self, pending: &Queue) {
        self.is_settled.set(true);
        pending.room_for_many();
    }

    /// Sends `request` at `now`, and returns a future for the response headers.
    pub(crate) fn send(
        &self,
        request: Request<RequestBody>,
        hints: Option<Arc<Reply>>,
        upload: &http2::Upload,
        now: Instant,
    ) -> impl Future<Output = Sent> + use<> {
        self.silence.ask(now);
        self.sender.send(request, hints, upload)
    }
}
