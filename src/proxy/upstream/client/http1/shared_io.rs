//! The read and write state of an HTTP/1 upstream connection, shared by the request, its upload and the response body.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use http::{Response, Version};
use tokio::io::AsyncWrite as _;
use tokio::task::JoinHandle;

use crate::protocol::headers::hop_by_hop::says_close;
use crate::protocol::http1::{BodyReader, HeadScanner, Unread, Unsent};
use crate::upstream::client::connection_count::Open;
use crate::upstream::client::socket::UpstreamStream;

/// A connection that is open, and counted as long as it is.
pub(super) type Opened = (UpstreamStream, Option<Open>);

/// Both directions of a connection.
pub(super) struct Wires {
    /// `None` once it is closed.
    opened: Option<Opened>,
    pub(super) heads: HeadScanner,
    /// What the server has said, and nobody has taken.
    pub(super) unread: Unread,
    /// What the server is to get.
    pub(super) unsent: Unsent,
    /// The rest of a request's body, while it goes up beside the response.
    pub(super) uploading: Option<JoinHandle<()>>,
    /// The task that reads that response or waits for the upload.
    reader: Option<Waker>,
    /// No other request may follow.
    pub(super) is_last: bool,
    has_write_failed: bool,
}

impl Wires {
    pub(super) fn new(stream: UpstreamStream, open: Option<Open>) -> Self {
        Self {
            opened: Some((stream, open)),
            heads: HeadScanner::for_responses(),
            unread: Unread::for_responses(),
            unsent: Unsent::default(),
            uploading: None,
            reader: None,
            is_last: false,
            has_write_failed: false,
        }
    }

    /// A request is about to be sent.
    pub(super) fn ask(&mut self) {
        if let Some((stream, _)) = &mut self.opened {
            stream.wire().begin_request();
        }
    }

    /// The head of the response has come.
    pub(super) fn heard(&mut self, response: &Response<()>, body: &BodyReader) {
        let is_old = response.version() < Version::HTTP_11;
        self.is_last |= is_old || matches!(body, BodyReader::UntilClose) || says_close(response.headers());
        if let BodyReader::Length(bytes) = *body {
            self.unread.expect(bytes);
        }
    }

    /// Like [`Self::poll_fill`], between responses. It takes no buffer while a plain connection has nothing to read.
    pub(super) fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if let Some((UpstreamStream::Plain(wire), _)) = &self.opened {
            ready!(wire.socket.poll_readable(cx));
        }
        self.poll_fill(cx)
    }

    /// Reads more of what the server says. Zero bytes: it has ended.
    pub(super) fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let (stream, _) = self.opened.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let polled = self.unread.poll_fill(stream, cx);
        if polled.is_pending() && self.uploading.is_some() {
            self.reader = Some(cx.waker().clone());
        }
        polled
    }

    /// Ready when no request body is being sent.
    pub(super) fn poll_uploaded(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.uploading.is_none() {
            return Poll::Ready(());
        }
        self.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Records that the upload task has ended.
    pub(super) fn end_upload(&mut self) {
        self.uploading = None;
        self.reader.take().into_iter().for_each(Waker::wake);
    }

    /// Whether the server accepts no more data. Its response may still be readable.
    pub(super) fn has_write_failed(&self) -> bool {
        self.has_write_failed
    }

    /// Writes all that is unsent.
    ///
    /// A server may answer before it has the whole request, and close (RFC 9112 §9.5, §9.6). A failed write is therefore not an
    /// error: the rest of the request is discarded, and reading finds the response or the failure.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (stream, _) = self.opened.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        if ready!(self.unsent.poll_flush(stream, cx)).is_err() {
            (self.has_write_failed, self.is_last) = (true, true);
            self.unsent = Unsent::default();
        }
        Poll::Ready(Ok(()))
    }

    /// Ends the connection. What this gives closes it, and is to be dropped when nothing is borrowed.
    pub(super) fn close(&mut self) -> Option<Opened> {
        let mut opened = self.take();
        if let Some((stream, _)) = &mut opened {
            // Over TLS the server is told, if there is room for that: nobody waits for more.
            let _ = Pin::new(stream).poll_shutdown(&mut Context::from_waker(Waker::noop()));
        }
        opened
    }

    /// The connection, for another use.
    pub(super) fn take(&mut self) -> Option<Opened> {
        if let Some(uploading) = self.uploading.take() {
            uploading.abort();
        }
        self.reader.take().into_iter().for_each(Waker::wake);
        self.opened.take()
    }

    /// Whether the server has acknowledged no byte of the last request.
    pub(super) fn is_undelivered(&mut self) -> bool {
        self.opened
            .as_mut()
            .is_some_and(|(stream, _)| stream.wire().is_undelivered())
    }
}
