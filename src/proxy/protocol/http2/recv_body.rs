//! Receives the body of an HTTP/2 stream, and merges the frames that its reader has not taken yet.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker, ready};

use bytes::{Bytes, BytesMut};
use h2::RecvStream;
use hyper::body::{Frame, SizeHint};

/// The size below which a received frame is copied. Without the copy, each small frame would keep a whole read buffer
/// allocated.
const COPIED_FRAME_BYTES_MAX: usize = 8 << 10;
/// The size at which a block of merged frames is complete. It equals the default HTTP/2 frame size (RFC 9113 §4.2).
const MERGED_BLOCK_BYTES: usize = 16 << 10;
/// The number of bytes read from the socket between two compactions, which move frames out of h2's queue and merge them. The
/// interval bounds that queue without scanning the streams after every read.
const COMPACTION_INTERVAL_BYTES: usize = 16 << 10;
/// The free space at which a window counts as full, because a client may wait until a whole frame fits.
const WINDOW_MARGIN_BYTES: usize = 16 << 10;

/// The bodies being received on one connection.
#[derive(Default)]
pub(crate) struct ConnectionRecvBodies {
    streams: RefCell<Vec<Weak<RefCell<RecvState>>>>,
    /// The total bytes queued for all streams.
    queued_bytes: Cell<usize>,
    /// The total bytes queued for streams that have no reader yet.
    bytes_awaiting_reader: Cell<usize>,
    /// Whether queued data has filled the connection window.
    is_window_full: Cell<bool>,
    /// The bytes read in the current poll of the connection's task.
    poll_read_bytes: Cell<usize>,
    /// The bytes read in earlier polls since the last compaction.
    uncompacted_bytes: Cell<usize>,
}

/// The body being received on one stream. Flow control credit returns to the peer only when the reader takes the data.
#[derive(Clone)]
pub(crate) struct RecvBody {
    state: Rc<RefCell<RecvState>>,
    /// Remaining bytes according to `Content-Length`, which h2 enforces.
    remaining_bytes: Option<u64>,
    may_have_more_data: bool,
}

struct RecvState {
    stream: RecvStream,
    connection: Rc<ConnectionRecvBodies>,
    /// Blocks of data that were taken from h2 but not yet read. They are read before `tail`.
    queued_blocks: VecDeque<Bytes>,
    tail: BytesMut,
    queued_bytes: usize,
    phase: ReadPhase,
    /// Whether the body is only read to be discarded.
    is_discarded: bool,
}

enum ReadPhase {
    /// The body has no reader yet. If there is a waker, the request is not yet admitted and can be evicted.
    AwaitingReader(Option<Waker>),
    /// The request must be rejected to free the connection window.
    Evicted,
    Reading,
}

impl ConnectionRecvBodies {
    /// Registers `stream`, whose `Content-Length` is `length`.
    pub(crate) fn register(self: &Rc<Self>, stream: RecvStream, length: Option<u64>) -> RecvBody {
        let state = Rc::new(RefCell::new(RecvState {
            stream,
            connection: Rc::clone(self),
            queued_blocks: VecDeque::new(),
            tail: BytesMut::new(),
            queued_bytes: 0,
            phase: ReadPhase::AwaitingReader(None),
            is_discarded: false,
        }));
        let mut streams = self.streams.borrow_mut();
        if streams.len() == streams.capacity() {
            streams.retain(|stream| stream.strong_count() > 0);
        }
        streams.push(Rc::downgrade(&state));
        RecvBody {
            state,
            remaining_bytes: length,
            may_have_more_data: true,
        }
    }

    /// Ends one poll of the connection's task, and compacts the streams if enough was read. Returns the bytes read in that
    /// poll.
    pub(crate) fn finish_connection_poll(&self) -> usize {
        let read = self.poll_read_bytes.take();
        let uncompacted = self.uncompacted_bytes.take() + read;
        if uncompacted < COMPACTION_INTERVAL_BYTES {
            self.uncompacted_bytes.set(uncompacted);
            return read;
        }
        let streams = self.streams.borrow();
        for stream in streams.iter().filter_map(Weak::upgrade) {
            stream.borrow_mut().compact();
        }
        read
    }

    /// Returns the bytes that were queued at the last compaction and are still unread.
    pub(crate) fn queued_bytes(&self) -> usize {
        self.queued_bytes.get()
    }

    /// The part of [`Self::queued_bytes`] that has no reader yet.
    pub(crate) fn bytes_awaiting_reader(&self) -> usize {
        self.bytes_awaiting_reader.get()
    }

    /// Returns the bytes that occupy the connection window, including those that arrived after the last compaction.
    fn unread_bytes(&self) -> usize {
        let streams = self.streams.borrow();
        let bodies = streams.iter().filter_map(Weak::upgrade);
        bodies
            .map(|body| body.borrow_mut().stream.flow_control().used_capacity())
            .sum()
    }

    /// Records whether unread data has filled the connection's flow control window, and evicts a waiting body if necessary.
    /// `limited_to` is the window size in bytes, or `None` if the window can still grow.
    pub(crate) fn set_window_limit(&self, limited_to: Option<usize>) {
        let is_full = |window| self.unread_bytes() + WINDOW_MARGIN_BYTES >= window;
        self.is_window_full.set(limited_to.is_some_and(is_full));
        self.evict_if_window_blocked();
    }

    /// Evicts the newest body that is waiting for admission, if the connection window is full and another body's reader needs
    /// data. Only one eviction is in progress at a time.
    fn evict_if_window_blocked(&self) {
        if !self.is_window_full.get() {
            return;
        }
        let streams: Vec<_> = self.streams.borrow().iter().filter_map(Weak::upgrade).collect();
        let any = |test: fn(&RecvState) -> bool| streams.iter().any(|stream| test(&stream.borrow()));
        if any(|body| matches!(body.phase, ReadPhase::Evicted)) || !any(RecvState::needs_data) {
            return;
        }
        let mut bodies = streams.iter().rev().map(|stream| stream.borrow_mut());
        let newest = bodies
            .find(|body| body.queued_bytes > 0 && matches!(body.phase, ReadPhase::AwaitingReader(Some(_))));
        if let Some(mut body) = newest
            && let ReadPhase::AwaitingReader(Some(waker)) =
                std::mem::replace(&mut body.phase, ReadPhase::Evicted)
        {
            // The next window resize determines whether this eviction freed enough space.
            self.is_window_full.set(false);
            waker.wake();
        }
    }

    pub(super) fn poll_read_bytes(&self) -> &Cell<usize> {
        &self.poll_read_bytes
    }
}

impl RecvBody {
    /// Returns the next data or the trailers.
    pub(crate) fn poll_frame(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let polled = self.poll_next(cx);
        if polled.is_pending() {
            self.evict_if_window_blocked();
        }
        polled
    }

    /// Returns `Ready` when this waiting request must be rejected to free the connection window for admitted requests.
    pub(crate) fn poll_evicted(&self, cx: &Context<'_>) -> Poll<()> {
        match &mut self.state.borrow_mut().phase {
            ReadPhase::Evicted => return Poll::Ready(()),
            ReadPhase::AwaitingReader(waker) => *waker = Some(cx.waker().clone()),
            ReadPhase::Reading => {}
        }
        self.evict_if_window_blocked();
        Poll::Pending
    }

    /// Prevents the eviction of this body. Call it when [`Self::poll_evicted`] will no longer be polled.
    pub(crate) fn disable_eviction(&self) {
        if let phase @ (ReadPhase::AwaitingReader(_) | ReadPhase::Evicted) =
            &mut self.state.borrow_mut().phase
        {
            *phase = ReadPhase::AwaitingReader(None);
        }
    }

    /// Marks the body as being read only to be discarded. No other body is evicted to make room for a discarded one.
    pub(crate) fn mark_discarded(&self) {
        self.state.borrow_mut().is_discarded = true;
    }

    fn evict_if_window_blocked(&self) {
        let connection = Rc::clone(&self.state.borrow().connection);
        connection.evict_if_window_blocked();
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let mut state = self.state.borrow_mut();
        state.start_reading();
        if self.may_have_more_data {
            let data = match state.pop() {
                Some(data) => Some(data),
                None => ready!(state.stream.poll_data(cx)).transpose()?,
            };
            if let Some(data) = data {
                state.stream.flow_control().release_capacity(data.len())?;
                let length = data.len() as u64;
                self.remaining_bytes = self.remaining_bytes.map(|left| left.saturating_sub(length));
                return Poll::Ready(Some(Ok(Frame::data(data))));
            }
            self.may_have_more_data = false;
        }
        let trailers = ready!(state.stream.poll_trailers(cx))?;
        Poll::Ready(trailers.map(|trailers| Ok(Frame::trailers(trailers))))
    }

    /// Whether the peer has ended the stream and everything was read.
    pub(crate) fn is_end_stream(&self) -> bool {
        let state = self.state.borrow();
        state.queued_bytes == 0 && state.stream.is_end_stream()
    }

    pub(crate) fn size_hint(&self) -> SizeHint {
        self.remaining_bytes
            .map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}

impl RecvState {
    fn start_reading(&mut self) {
        let previous_phase = std::mem::replace(&mut self.phase, ReadPhase::Reading);
        if !matches!(previous_phase, ReadPhase::Reading) {
            let awaiting_bytes = &self.connection.bytes_awaiting_reader;
            awaiting_bytes.update(|total| total - self.queued_bytes);
        }
    }

    fn needs_data(&self) -> bool {
        matches!(self.phase, ReadPhase::Reading)
            && !self.is_discarded
            && self.queued_bytes == 0
            && !self.stream.is_end_stream()
    }

    /// Moves the data that waits in h2 into the queue.
    fn compact(&mut self) {
        // A no-op waker is safe here. The stream is polled only while h2 has data, so the reader's waker is never replaced. h2
        // already woke the reader when the data arrived.
        let mut cx = Context::from_waker(Waker::noop());
        let unreleased = self.stream.flow_control().used_capacity();
        while self.queued_bytes < unreleased
            && let Poll::Ready(Some(Ok(data))) = self.stream.poll_data(&mut cx)
        {
            self.push(data);
        }
    }

    fn push(&mut self, data: Bytes) {
        self.set_queued_bytes(self.queued_bytes + data.len());
        let is_small = data.len() < COPIED_FRAME_BYTES_MAX;
        if !self.tail.is_empty() && (!is_small || self.tail.len() + data.len() > MERGED_BLOCK_BYTES) {
            self.queued_blocks
                .push_back(std::mem::take(&mut self.tail).freeze());
        }
        if is_small {
            self.tail.extend_from_slice(&data);
        } else {
            self.queued_blocks.push_back(data);
        }
    }

    fn pop(&mut self) -> Option<Bytes> {
        if self.queued_bytes == 0 {
            return None;
        }
        let block = self.queued_blocks.pop_front();
        let data = block.unwrap_or_else(|| std::mem::take(&mut self.tail).freeze());
        self.set_queued_bytes(self.queued_bytes - data.len());
        Some(data)
    }

    fn set_queued_bytes(&mut self, bytes: usize) {
        let change = |total| total - self.queued_bytes + bytes;
        self.connection.queued_bytes.update(change);
        if !matches!(self.phase, ReadPhase::Reading) {
            self.connection.bytes_awaiting_reader.update(change);
        }
        self.queued_bytes = bytes;
    }
}

impl Drop for RecvState {
    fn drop(&mut self) {
        if self.queued_bytes > 0 {
            // Release the flow control capacity now. The sending direction may keep the stream open for a long time, and these
            // bytes would occupy the connection window until it closes.
            let _ = self.stream.flow_control().release_capacity(self.queued_bytes);
            self.set_queued_bytes(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn data_that_arrives_after_a_compaction_can_fill_the_window() {
        let (near, far) = tokio::io::duplex(1 << 16);
        let (server, client) = tokio::join!(h2::server::handshake(near), h2::client::handshake(far));
        let (mut server, (mut client, connection)) = (server.unwrap(), client.unwrap());
        tokio::spawn(connection);
        let bodies = Rc::<ConnectionRecvBodies>::default();
        let mut open = async || {
            let request = http::Request::post("http://a/").body(()).unwrap();
            let (response, upload) = client.send_request(request, false).unwrap();
            let (request, respond) = server.accept().await.unwrap().unwrap();
            (
                bodies.register(request.into_body(), None),
                upload,
                (response, respond),
            )
        };
        let (mut admitted, _idle_upload, _admitted_stream) = open().await;
        let (waiting, mut upload, _waiting_stream) = open().await;
        let mut cx = Context::from_waker(Waker::noop());
        assert!(admitted.poll_frame(&mut cx).is_pending() && waiting.poll_evicted(&cx).is_pending());
        let mut receive = async |bytes: usize| {
            let total = bodies.unread_bytes() + bytes;
            upload.send_data(vec![0; bytes].into(), false).unwrap();
            poll_fn(|cx| {
                assert!(server.poll_accept(cx).is_pending());
                if bodies.unread_bytes() == total {
                    Poll::Ready(())
                } else {
                    Poll::Pending
                }
            })
            .await;
        };

        receive(20_000).await;
        bodies.poll_read_bytes().set(20_000);
        bodies.finish_connection_poll();
        bodies.set_window_limit(Some(40_000));
        assert!(waiting.poll_evicted(&cx).is_pending());

        receive(20_000).await;
        bodies.set_window_limit(Some(40_000));
        assert!(waiting.poll_evicted(&cx).is_ready());
    }
}
