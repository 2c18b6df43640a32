//! The read and write state of a client's HTTP/1 connection, shared by its task and the reader of a request body.
//!
//! A socket wakes only one reading task. While the body's reader waits, the connection's task does not read. Otherwise it
//! reads a little ahead, to detect a disconnect.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use http::{Method, Request, Version};
use hyper::body::{Frame, SizeHint};

use crate::connection::Connection;
use crate::downstream::preface::Prefixed;
use crate::protocol::body::{BodySource, DISCARDED_BYTES_MAX};
use crate::protocol::headers::expect::waits_for_leave;
use crate::protocol::http1::{BodyReader, Limits, RequestReader, Unread, Unsent};

/// No more of a body is read before somebody asks for it.
const AHEAD_BYTES_MAX: usize = 8 * 1024;
/// The same for a queued request. A disconnect shows only behind the body, and must be seen before the request is charged.
const QUEUED_AHEAD_BYTES_MAX: usize = 1024 * 1024;

/// Both directions of a connection.
pub(super) struct Wires {
    connection: Rc<Connection>,
    /// `None` once the connection's task has ended.
    stream: Option<Prefixed>,
    pub(super) unread: Unread,
    pub(super) unsent: Unsent,
    requests: RequestReader,
    /// What is left of the body of the request.
    body: BodyReader,
    /// Somebody may still read that.
    is_wanted: bool,
    /// Who waits for more of it.
    reader: Option<Waker>,
    /// Why nothing more is read.
    failure: Option<io::ErrorKind>,
    leave: Leave,
}

/// A client may wait to be told to go on with its body (RFC 9110 §10.1.1).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leave {
    /// It does not, or no more.
    Settled,
    Awaited,
    /// The body is asked for, and the word is on its way.
    Given,
}

impl Wires {
    pub(super) fn new(connection: &Rc<Connection>, stream: Prefixed, limits: Limits) -> Self {
        Self {
            connection: Rc::clone(connection),
            stream: Some(stream),
            unread: Unread::for_requests(),
            unsent: Unsent::default(),
            requests: RequestReader::new(limits),
            body: BodyReader::Over,
            is_wanted: false,
            reader: None,
            failure: None,
            leave: Leave::Settled,
        }
    }

    /// Moves the next head from the buffer into `request`; false while it is incomplete. The caller must hand its body, if any,
    /// to a reader. An invalid request gets its `Violation` as an extension, and is the last of the connection.
    pub(super) fn read_head<B>(&mut self, request: &mut Request<B>) -> bool {
        match self.requests.read(&mut self.unread.bytes, request) {
            Ok(None) => return false,
            // RFC 9110 §10.1.1 allows omitting the 100 for an empty body, but boto3 and Java's HttpClient then hang.
            Ok(Some(BodyReader::Over)) if request.method() != Method::GET && expects_continue(request) => {
                self.send_continue();
            }
            Ok(Some(BodyReader::Over)) => {}
            Ok(Some(body)) => self.begin_body(body, expects_continue(request)),
            Err(violation) => {
                request.extensions_mut().insert(violation);
                self.failure = Some(io::ErrorKind::InvalidData);
            }
        }
        true
    }

    fn send_continue(&mut self) {
        self.leave = Leave::Given;
        self.unsent
            .text()
            .extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
    }

    fn begin_body(&mut self, body: BodyReader, waits_for_leave: bool) {
        (self.body, self.is_wanted) = (body, true);
        self.note_buffered_body();
        self.connection.ledger().count_body(self.unread.bytes.len());
        self.leave = if waits_for_leave {
            Leave::Awaited
        } else {
            Leave::Settled
        };
    }

    /// Starts the response. Returns whether it must announce `Connection: close` because of the request body. Otherwise the
    /// body will be read to its end, even if the upstream stops reading it.
    pub(super) fn begin_response(&mut self, is_rejection: bool) -> bool {
        let is_withheld = std::mem::replace(&mut self.leave, Leave::Settled) == Leave::Awaited;
        self.connection.set_waiting_bytes(0);
        self.discard_buffered();
        let left = self.body.size_hint().exact();
        let is_short = left.is_some_and(|bytes| bytes <= DISCARDED_BYTES_MAX);
        self.failure.is_some() || self.has_body_left() && (is_withheld || is_rejection && !is_short)
    }

    pub(super) fn has_body_left(&self) -> bool {
        !self.body.is_over()
    }

    /// Whether the client has sent, or may still send, bytes that will not be read.
    pub(super) fn has_unread_input(&self) -> bool {
        self.failure.is_some() || self.has_body_left() || !self.unread.bytes.is_empty()
    }

    /// Waits, after the response, until the request has ended. Returns whether all of its body was read. A body without a
    /// reader is discarded if the response promised that the connection `is_kept`.
    pub(super) fn poll_request_end(&mut self, is_kept: bool, cx: &mut Context<'_>) -> Poll<bool> {
        if self.is_wanted && self.failure.is_none() {
            self.wake_reader_if_broken();
            return Poll::Pending;
        }
        if self.has_body_left() && is_kept && !self.connection.drains() {
            // The heartbeat applies `discard_timeout`.
            self.connection.ledger().linger();
            ready!(self.poll_discard(cx));
            self.connection.ledger().stop_lingering();
        }
        Poll::Ready(self.failure.is_none() && !self.has_body_left())
    }

    /// Discards a body that has no reader. Ready when there is nothing more to discard.
    pub(super) fn poll_discard(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            self.discard_buffered();
            if self.is_wanted || self.failure.is_some() || !self.has_body_left() {
                return Poll::Ready(());
            }
            self.failure = ready!(self.poll_fill(cx)).err().map(|error| error.kind());
        }
    }

    fn discard_buffered(&mut self) {
        while !self.is_wanted && self.has_body_left() {
            match self.next_frame() {
                Ok(Some(_)) => {}
                Ok(None) => return,
                Err(error) => return self.failure = Some(error.kind()),
            }
        }
    }

    /// The worker reports a body that is too slow only to the connection's task.
    fn wake_reader_if_broken(&mut self) {
        let is_broken = self.connection.ledger().broken().is_some();
        self.reader
            .take_if(|_| is_broken)
            .into_iter()
            .for_each(Waker::wake);
    }

    /// What the connection's task does while it waits for a response, or a part of one. Ready when the client has gone.
    pub(super) fn poll_gone(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        if self.leave == Leave::Given {
            match self.poll_flush(cx) {
                Poll::Ready(Ok(())) => self.leave = Leave::Settled,
                Poll::Ready(Err(error)) => return Poll::Ready(error),
                Poll::Pending => {}
            }
        }
        let is_queued = self.connection.waits_for_limits.get();
        let polled = self.poll_ahead(is_queued, cx);
        self.connection.set_waiting_bytes(if is_queued {
            self.unread.bytes.capacity()
        } else {
            0
        });
        polled
    }

    /// Reads ahead of the body's reader, to notice a disconnect.
    fn poll_ahead(&mut self, is_queued: bool, cx: &mut Context<'_>) -> Poll<io::Error> {
        if self.reader.is_some() {
            self.wake_reader_if_broken();
            return Poll::Pending;
        }
        // Of the next request, no more is read than shows that the client is there.
        let enough = if !self.has_body_left() {
            self.unread.end_message();
            1
        } else if is_queued && self.connection.worker().memory().has_waiting_allowance() {
            QUEUED_AHEAD_BYTES_MAX
        } else {
            AHEAD_BYTES_MAX
        };
        while self.failure.is_none() && self.leave != Leave::Awaited && self.unread.bytes.len() < enough {
            let polled = self.poll_fill(cx);
            // Nobody waits for the body now, so this time is not held against the client.
            let ledger = self.connection.ledger();
            ledger.set_body(ledger.is_in_body(), false);
            match ready!(polled) {
                Ok(()) => self.note_buffered_body(),
                // Its reader finds that out, and the client is told why.
                Err(error) if self.is_broken_off() && !is_queued => self.failure = Some(error.kind()),
                Err(error) => return Poll::Ready(error),
            }
        }
        Poll::Pending
    }

    /// Whether the end of what can be read lies within the body of a request.
    fn is_broken_off(&mut self) -> bool {
        self.has_body_left() && (!self.has_body_arrived() || self.connection.ledger().broken().is_some())
    }

    fn has_body_arrived(&mut self) -> bool {
        self.body.ends_within(&self.unread.bytes) == Ok(true)
    }

    /// Reads more of what the client says; that it has ended is an error.
    pub(super) fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let ledger = self.connection.ledger();
        if let Some(violation) = ledger.broken() {
            return Poll::Ready(Err(violation.into()));
        }
        let is_in_body = ledger.is_in_body();
        if !is_in_body && self.unread.bytes.capacity() == 0 {
            ready!(stream.poll_readable(cx));
        }
        let polled = self.unread.poll_fill(stream, cx);
        ledger.set_body(is_in_body, is_in_body && polled.is_pending());
        let read = ready!(polled)?;
        if read == 0 {
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        if is_in_body {
            ledger.count_body(read);
        }
        Poll::Ready(Ok(()))
    }

    /// Tells the heartbeat whether the client still owes a part of the body.
    fn note_buffered_body(&mut self) {
        let has_arrived = self.has_body_arrived();
        self.connection.ledger().set_body(!has_arrived, false);
    }

    /// Takes the next frame of the body from the buffer.
    fn next_frame(&mut self) -> io::Result<Option<Frame<Bytes>>> {
        let ledger = self.connection.ledger();
        let next = self.body.next(&mut self.unread.bytes);
        if self.body.is_over() {
            ledger.set_body(false, false);
        }
        Ok(next.inspect_err(|violation| ledger.break_off(*violation))?)
    }

    /// Lets the end of the response share a packet with the FIN. The connection must be shut down right after the next flush.
    pub(super) fn cork_until_shutdown(&self) {
        if let Some(stream) = &self.stream {
            stream.cork_until_shutdown();
        }
    }

    /// Writes all that is unsent.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        self.unsent.poll_flush(stream, cx)
    }

    /// The connection, for another use or its end. Whoever still reads from it fails.
    pub(super) fn take(&mut self) -> Option<Prefixed> {
        self.reader.take().into_iter().for_each(Waker::wake);
        self.connection.set_waiting_bytes(0);
        self.stream.take()
    }

    fn poll_body(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Option<Frame<Bytes>>>> {
        loop {
            let next = self.next_frame()?;
            if next.is_some() || self.body.is_over() {
                return Poll::Ready(Ok(next));
            }
            if let Some(failure) = self.failure {
                return Poll::Ready(Err(failure.into()));
            }
            if let BodyReader::Length(bytes) = self.body {
                self.unread.expect(bytes);
            }
            ready!(self.poll_fill(cx))?;
        }
    }
}

fn expects_continue<B>(request: &Request<B>) -> bool {
    request.version() > Version::HTTP_10 && waits_for_leave(request.headers())
}

impl BodySource for RefCell<Wires> {
    fn poll_frame(&self, cx: &mut Context<'_>) -> Poll<io::Result<Option<Frame<Bytes>>>> {
        let mut wires = self.borrow_mut();
        if wires.leave == Leave::Awaited {
            wires.send_continue();
            wires.connection.wake_from(cx);
        }
        let polled = wires.poll_body(cx);
        wires.reader = polled.is_pending().then(|| cx.waker().clone());
        if let Poll::Ready(Err(error)) = &polled {
            wires.failure = Some(error.kind());
        }
        wires.is_wanted = wires.has_body_left();
        if polled.is_ready() {
            wires.connection.wake_from(cx);
        }
        polled
    }

    fn size_hint(&self) -> SizeHint {
        self.borrow().body.size_hint()
    }

    fn abandon(&self) {
        let mut wires = self.borrow_mut();
        (wires.is_wanted, wires.reader) = (false, None);
        wires.connection.wake();
    }
}
