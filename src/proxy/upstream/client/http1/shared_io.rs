//! The read and write state of an HTTP/1 upstream connection, shared by the request, its upload and the response body.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use http::{Response, Version};
use tokio::io::AsyncWrite as _;
use tokio::task::JoinHandle;

use crate::protocol::headers::hop_by_hop::has_connection_close;
use crate::protocol::http1::{BodyReader, HeadScanner, ReadBuffer, WriteBuffer};
use crate::upstream::client::connection_count::ConnectionCountGuard;
use crate::upstream::client::socket::UpstreamStream;

/// An open connection, with the guard that counts it.
pub(super) type CountedStream = (UpstreamStream, Option<ConnectionCountGuard>);

/// The stream, buffers and upload state of an HTTP/1 connection.
pub(super) struct SharedIo {
    /// The connection; `None` once it is closed.
    stream: Option<CountedStream>,
    pub(super) scanner: HeadScanner,
    /// The bytes received from the server and not yet consumed.
    pub(super) read_buffer: ReadBuffer,
    /// The bytes waiting to be written to the server.
    pub(super) write_buffer: WriteBuffer,
    /// The task that sends the rest of the request body while the response is read.
    pub(super) upload_task: Option<JoinHandle<()>>,
    /// The waker of the task that reads the response or waits for the upload.
    reader_waker: Option<Waker>,
    /// Whether no further request may use the connection.
    pub(super) is_closing: bool,
    has_write_failed: bool,
}

impl SharedIo {
    pub(super) fn new(stream: UpstreamStream, guard: Option<ConnectionCountGuard>) -> Self {
        // A connection beyond the limit was expected to use HTTP/2.
        let is_closing = guard.as_ref().is_some_and(|guard| !guard.has_permit());
        Self {
            stream: Some((stream, guard)),
            scanner: HeadScanner::for_responses(),
            read_buffer: ReadBuffer::for_responses(),
            write_buffer: WriteBuffer::default(),
            upload_task: None,
            reader_waker: None,
            is_closing,
            has_write_failed: false,
        }
    }

    /// Marks the start of a new request.
    pub(super) fn begin_request(&mut self) {
        if let Some((stream, _)) = &mut self.stream {
            stream.socket_mut().begin_request();
        }
    }

    /// Updates the connection's state from the response headers.
    pub(super) fn on_response_head(&mut self, response: &Response<()>, body: &BodyReader) {
        let is_http10 = response.version() < Version::HTTP_11;
        self.is_closing |=
            is_http10 || matches!(body, BodyReader::UntilClose) || has_connection_close(response.headers());
        if let BodyReader::Length(bytes) = *body {
            self.read_buffer.prepare_for_body(bytes);
        }
    }

    /// Like [`Self::poll_fill_read_buffer`], but for the first bytes of a response. On a plaintext connection, no buffer is
    /// acquired until there is data to read.
    pub(super) fn poll_read_response_start(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if let Some((UpstreamStream::Plain(wire), _)) = &self.stream {
            ready!(wire.socket.poll_readable(cx));
        }
        self.poll_fill_read_buffer(cx)
    }

    /// Reads more bytes from the server. Zero bytes mean the end of the stream.
    pub(super) fn poll_fill_read_buffer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let (stream, _) = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let polled = self.read_buffer.poll_fill(stream, cx);
        if polled.is_pending() && self.upload_task.is_some() {
            self.reader_waker = Some(cx.waker().clone());
        }
        polled
    }

    /// Ready when no request body is being sent.
    pub(super) fn poll_upload_done(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.upload_task.is_none() {
            return Poll::Ready(());
        }
        self.reader_waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Records that the upload task has ended.
    pub(super) fn end_upload(&mut self) {
        self.upload_task = None;
        self.reader_waker.take().into_iter().for_each(Waker::wake);
    }

    /// Whether the server accepts no more data. Its response may still be readable.
    pub(super) fn has_write_failed(&self) -> bool {
        self.has_write_failed
    }

    /// Writes all buffered bytes to the server.
    ///
    /// A server may answer before it has the whole request, and close (RFC 9112 §9.5, §9.6). A failed write is therefore not an
    /// error: the rest of the request is discarded, and reading finds the response or the failure.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (stream, _) = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        if ready!(self.write_buffer.poll_flush(stream, cx)).is_err() {
            (self.has_write_failed, self.is_closing) = (true, true);
            self.write_buffer = WriteBuffer::default();
        }
        Poll::Ready(Ok(()))
    }

    /// Shuts the connection down. Dropping the result closes it, and must happen after all borrows have ended.
    pub(super) fn close(&mut self) -> Option<CountedStream> {
        let mut opened = self.take_stream();
        if let Some((stream, _)) = &mut opened {
            // Sends a TLS close_notify if that is possible without waiting.
            let _ = Pin::new(stream).poll_shutdown(&mut Context::from_waker(Waker::noop()));
        }
        opened
    }

    /// Aborts any upload, and takes the connection out for another use.
    pub(super) fn take_stream(&mut self) -> Option<CountedStream> {
        if let Some(uploading) = &self.upload_task {
            uploading.abort();
        }
        self.end_upload();
        self.stream.take()
    }

    /// Whether the server has acknowledged no byte of the last request.
    pub(super) fn is_request_undelivered(&mut self) -> bool {
        let stream = self.stream.as_mut();
        stream.is_some_and(|(stream, _)| stream.socket_mut().is_request_undelivered())
    }
}
