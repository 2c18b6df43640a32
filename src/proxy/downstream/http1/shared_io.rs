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
use crate::downstream::preface::PrefixedStream;
use crate::protocol::body::{BodySource, DISCARDED_BYTES_MAX};
use crate::protocol::headers::expect::has_expect_continue;
use crate::protocol::http1::{BodyReader, Limits, ReadBuffer, RequestReader, WriteBuffer};

/// The maximum number of request body bytes that are read ahead of the body's reader.
const READ_AHEAD_BYTES_MAX: usize = 8 * 1024;
/// The read-ahead limit in bytes for a queued request. A disconnect is only visible after the body, and must be detected before
/// the request is charged.
const QUEUED_REQUEST_READ_AHEAD_BYTES_MAX: usize = 1024 * 1024;

/// The stream, buffers and parser state of an HTTP/1 connection.
pub(super) struct SharedIo {
    connection: Rc<Connection>,
    /// `None` once the connection's task has ended.
    stream: Option<PrefixedStream>,
    pub(super) input: ReadBuffer,
    pub(super) output: WriteBuffer,
    parser: RequestReader,
    /// The decoder for the rest of the request body.
    body: BodyReader,
    /// Whether the request body still has a reader.
    has_body_reader: bool,
    /// The waker of the task that waits for more of the body.
    reader_waker: Option<Waker>,
    /// The error that ended reading, if any.
    read_error: Option<io::ErrorKind>,
    continue_state: ContinueState,
}

/// The state of `Expect: 100-continue` for the current request (RFC 9110 §10.1.1).
#[derive(Clone, Copy, PartialEq, Eq)]
enum ContinueState {
    /// The client does not wait for `100 Continue`, or no longer does.
    NotAwaited,
    Expected,
    /// `100 Continue` is buffered, but has not been flushed yet.
    Sending,
}

impl SharedIo {
    pub(super) fn new(connection: &Rc<Connection>, stream: PrefixedStream, limits: Limits) -> Self {
        Self {
            connection: Rc::clone(connection),
            stream: Some(stream),
            input: ReadBuffer::for_requests(),
            output: WriteBuffer::default(),
            parser: RequestReader::new(limits),
            body: BodyReader::Done,
            has_body_reader: false,
            reader_waker: None,
            read_error: None,
            continue_state: ContinueState::NotAwaited,
        }
    }

    /// Parses the next request head from the buffer into `request`. Returns false if the head is incomplete.
    ///
    /// If the request has a body, the caller must pass it to a reader. An invalid request gets its `Violation` as an extension,
    /// and is the last request on the connection.
    pub(super) fn read_head<B>(&mut self, request: &mut Request<B>) -> bool {
        match self.parser.read_head(&mut self.input.bytes, request) {
            Ok(None) => return false,
            // RFC 9110 §10.1.1 allows omitting the 100 for an empty body, but boto3 and Java's HttpClient then hang.
            Ok(Some(BodyReader::Done)) if request.method() != Method::GET && expects_continue(request) => {
                self.send_continue();
            }
            Ok(Some(BodyReader::Done)) => {}
            Ok(Some(body)) => self.begin_body(body, expects_continue(request)),
            Err(violation) => {
                request.extensions_mut().insert(violation);
                self.read_error = Some(io::ErrorKind::InvalidData);
            }
        }
        true
    }

    fn send_continue(&mut self) {
        self.continue_state = ContinueState::Sending;
        let buffer = self.output.buffer_mut();
        buffer.extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
    }

    fn begin_body(&mut self, body: BodyReader, expects_100: bool) {
        (self.body, self.has_body_reader) = (body, true);
        self.update_body_state();
        self.connection.io_state().count_body(self.input.bytes.len());
        self.continue_state = match expects_100 {
            true => ContinueState::Expected,
            false => ContinueState::NotAwaited,
        };
    }

    /// Starts the response. Returns true if the request body forces the response to carry `Connection: close`. If this returns
    /// false, the body will be read to its end, even if the upstream stops reading it.
    pub(super) fn begin_response(&mut self, is_rejection: bool) -> bool {
        let is_withheld =
            std::mem::replace(&mut self.continue_state, ContinueState::NotAwaited) == ContinueState::Expected;
        self.connection.set_queued_request_bytes(0);
        self.discard_buffered();
        let left = self.body.size_hint().exact();
        let is_short = left.is_some_and(|bytes| bytes <= DISCARDED_BYTES_MAX);
        self.read_error.is_some() || self.has_body_left() && (is_withheld || is_rejection && !is_short)
    }

    pub(super) fn has_body_left(&self) -> bool {
        !self.body.is_done()
    }

    /// Whether a part of the next request has arrived, even if the runtime has not noticed it yet.
    #[cold]
    pub(super) fn has_request_begun(&self) -> bool {
        !self.input.bytes.is_empty() || self.stream.as_ref().is_some_and(PrefixedStream::has_unread_bytes)
    }

    /// Whether the client has sent, or may still send, bytes that will not be read.
    pub(super) fn has_unread_input(&self) -> bool {
        self.read_error.is_some() || self.has_body_left() || !self.input.bytes.is_empty()
    }

    /// Waits, after the response, until the request has ended. Returns whether all of its body was read. A body without a
    /// reader is discarded if the response promised `keep_alive`.
    pub(super) fn poll_request_end(&mut self, keep_alive: bool, cx: &mut Context<'_>) -> Poll<bool> {
        if self.has_body_reader && self.read_error.is_none() {
            self.wake_failed_reader();
            return Poll::Pending;
        }
        if self.has_body_left() && keep_alive && !self.connection.is_draining() {
            // The worker's timer applies `discard_timeout`.
            self.connection.io_state().start_lingering();
            ready!(self.poll_discard_input(cx));
            self.connection.io_state().stop_lingering();
        }
        Poll::Ready(self.read_error.is_none() && !self.has_body_left())
    }

    /// Discards a body that has no reader. Ready when there is nothing more to discard.
    pub(super) fn poll_discard_input(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            self.discard_buffered();
            if self.has_body_reader || self.read_error.is_some() || !self.has_body_left() {
                return Poll::Ready(());
            }
            self.read_error = ready!(self.poll_fill(cx)).err().map(|error| error.kind());
        }
    }

    fn discard_buffered(&mut self) {
        while !self.has_body_reader && self.has_body_left() {
            match self.next_frame() {
                Ok(Some(_)) => {}
                Ok(None) => return,
                Err(error) => return self.read_error = Some(error.kind()),
            }
        }
    }

    /// Wakes the body's reader if the body has failed, because the worker reports a slow body only to the connection's task.
    fn wake_failed_reader(&mut self) {
        let is_broken = self.connection.io_state().body_violation().is_some();
        let waker = self.reader_waker.take_if(|_| is_broken);
        waker.into_iter().for_each(Waker::wake);
    }

    /// Flushes `100 Continue` and reads ahead while the connection's task waits for response data. Ready when the client has
    /// disconnected.
    pub(super) fn poll_disconnect(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        if self.continue_state == ContinueState::Sending {
            match self.poll_flush(cx) {
                Poll::Ready(Ok(())) => self.continue_state = ContinueState::NotAwaited,
                Poll::Ready(Err(error)) => return Poll::Ready(error),
                Poll::Pending => {}
            }
        }
        let is_queued = self.connection.is_request_queued.get();
        let polled = self.poll_read_ahead(is_queued, cx);
        self.connection
            .set_queued_request_bytes(if is_queued { self.input.bytes.capacity() } else { 0 });
        polled
    }

    /// Reads ahead of the body's reader, to notice a disconnect.
    fn poll_read_ahead(&mut self, is_queued: bool, cx: &mut Context<'_>) -> Poll<io::Error> {
        if self.reader_waker.is_some() {
            self.wake_failed_reader();
            return Poll::Pending;
        }
        // Reads only enough of the next request to show that the client is still connected.
        let enough = if !self.has_body_left() {
            self.input.end_message();
            1
        } else if is_queued && self.connection.worker().memory().may_buffer_waiting_body() {
            QUEUED_REQUEST_READ_AHEAD_BYTES_MAX
        } else {
            READ_AHEAD_BYTES_MAX
        };
        while self.read_error.is_none()
            && self.continue_state != ContinueState::Expected
            && self.input.bytes.len() < enough
        {
            let polled = self.poll_fill(cx);
            // No reader is waiting, so this time does not count toward the body timeout.
            let io_state = self.connection.io_state();
            io_state.set_body_state(io_state.is_receiving_body(), false);
            match ready!(polled) {
                Ok(()) => self.update_body_state(),
                // The body's reader gets the error, so that the client receives an error response.
                Err(error) if self.is_body_truncated() && !is_queued => self.read_error = Some(error.kind()),
                Err(error) => return Poll::Ready(error),
            }
        }
        Poll::Pending
    }

    /// Returns whether the input ends before the request body is complete.
    fn is_body_truncated(&mut self) -> bool {
        self.has_body_left()
            && (!self.has_whole_body_arrived() || self.connection.io_state().body_violation().is_some())
    }

    fn has_whole_body_arrived(&mut self) -> bool {
        self.body.ends_within(&self.input.bytes) == Ok(true)
    }

    /// Reads more input into the buffer. The end of the stream is an error.
    pub(super) fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let io_state = self.connection.io_state();
        if let Some(violation) = io_state.body_violation() {
            return Poll::Ready(Err(violation.into()));
        }
        let is_in_body = io_state.is_receiving_body();
        if !is_in_body && self.input.bytes.capacity() == 0 {
            ready!(stream.poll_readable(cx));
        }
        let polled = self.input.poll_fill(stream, cx);
        io_state.set_body_state(is_in_body, is_in_body && polled.is_pending());
        let read = ready!(polled)?;
        if read == 0 {
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        if is_in_body {
            io_state.count_body(read);
        }
        Poll::Ready(Ok(()))
    }

    /// Records, for the body timeout, whether a part of the body has yet to arrive.
    fn update_body_state(&mut self) {
        let has_arrived = self.has_whole_body_arrived();
        self.connection.io_state().set_body_state(!has_arrived, false);
    }

    /// Takes the next frame of the body from the buffer.
    fn next_frame(&mut self) -> io::Result<Option<Frame<Bytes>>> {
        let io_state = self.connection.io_state();
        let next = self.body.next(&mut self.input.bytes);
        if self.body.is_done() {
            io_state.set_body_state(false, false);
        }
        Ok(next.inspect_err(|violation| io_state.fail_body(*violation))?)
    }

    /// Lets the end of the response share a packet with the FIN. The connection must be shut down right after the next flush.
    pub(super) fn cork_until_shutdown(&self) {
        if let Some(stream) = &self.stream {
            stream.cork_until_shutdown();
        }
    }

    /// Writes all buffered output.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        self.output.poll_flush(stream, cx)
    }

    /// Takes the stream, to reuse or close it. Further reads of the request body fail.
    pub(super) fn take_stream(&mut self) -> Option<PrefixedStream> {
        self.reader_waker.take().into_iter().for_each(Waker::wake);
        self.connection.set_queued_request_bytes(0);
        self.stream.take()
    }

    fn poll_body(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Option<Frame<Bytes>>>> {
        loop {
            let next = self.next_frame()?;
            if next.is_some() || self.body.is_done() {
                return Poll::Ready(Ok(next));
            }
            if let Some(failure) = self.read_error {
                return Poll::Ready(Err(failure.into()));
            }
            if let BodyReader::Length(bytes) = self.body {
                self.input.prepare_for_body(bytes);
            }
            ready!(self.poll_fill(cx))?;
        }
    }
}

fn expects_continue<B>(request: &Request<B>) -> bool {
    request.version() > Version::HTTP_10 && has_expect_continue(request.headers())
}

impl BodySource for RefCell<SharedIo> {
    fn poll_frame(&self, cx: &mut Context<'_>) -> Poll<io::Result<Option<Frame<Bytes>>>> {
        let mut shared = self.borrow_mut();
        if shared.continue_state == ContinueState::Expected {
            shared.send_continue();
            shared.connection.wake_unless_current_task(cx);
        }
        let polled = shared.poll_body(cx);
        shared.reader_waker = polled.is_pending().then(|| cx.waker().clone());
        if let Poll::Ready(Err(error)) = &polled {
            shared.read_error = Some(error.kind());
        }
        shared.has_body_reader = shared.has_body_left();
        if polled.is_ready() {
            shared.connection.wake_unless_current_task(cx);
        }
        polled
    }

    fn size_hint(&self) -> SizeHint {
        self.borrow().body.size_hint()
    }

    fn abandon(&self) {
        let mut shared = self.borrow_mut();
        (shared.has_body_reader, shared.reader_waker) = (false, None);
        shared.connection.wake();
    }
}
