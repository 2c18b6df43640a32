//! Sends a body on an HTTP/2 stream, within the peer's window and with a bounded number of queued frames.

use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::task::AtomicWaker;
use h2::{Reason, SendStream};
use hyper::body::{Body, Frame};

/// The size below which a frame counts as small. Larger frames are bounded by h2's limit on buffered bytes.
const SMALL_FRAME_BYTES: usize = 1024;
/// The maximum number of small frames that one stream may queue for the socket.
const QUEUED_SMALL_FRAMES_MAX: usize = 32;
/// The number of initial small frames that do not count toward a stream's backlog. Not tracking them saves two allocations for
/// a short body.
const UNTRACKED_SMALL_FRAMES_MAX: u8 = 4;

/// Decides how long a stream may wait for its peer.
pub(crate) trait SendTimer {
    /// Returns `Ready` when the stream has waited too long and must be reset. Called while the stream is blocked.
    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<()>;
    /// Called after `bytes` were passed to h2.
    fn record_sent(&mut self, bytes: usize);
}

/// Waits without a limit.
impl SendTimer for () {
    fn poll_expired(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }

    fn record_sent(&mut self, _: usize) {}
}

/// The sending half of a stream.
pub(crate) struct BodySender<T> {
    stream: SendStream<Bytes>,
    timer: T,
    untracked_small_frame_count: u8,
    backlog: Option<Arc<FrameBacklog>>,
}

/// Small frames that h2 has not written yet.
#[derive(Default)]
struct FrameBacklog {
    frame_count: AtomicUsize,
    waker: AtomicWaker,
}

/// A frame that counts toward a backlog until h2 drops it.
struct TrackedFrame(Bytes, Arc<FrameBacklog>);

impl<T: SendTimer> BodySender<T> {
    pub(crate) fn new(stream: SendStream<Bytes>, timer: T) -> Self {
        Self {
            stream,
            timer,
            untracked_small_frame_count: 0,
            backlog: None,
        }
    }

    /// Sends the rest of `body` and ends the stream.
    ///
    /// # Errors
    /// The peer reset the stream, or it was reset because the body failed or the timer expired.
    pub(crate) async fn send_body<B>(&mut self, mut body: Pin<&mut B>) -> Result<(), h2::Error>
    where
        B: Body<Data = Bytes, Error: Error + 'static>,
    {
        while !body.is_end_stream() {
            let next = poll_fn(|cx| {
                self.check_reset(cx)?;
                body.as_mut().poll_frame(cx).map(Ok::<_, h2::Error>)
            });
            let Some(frame) = next.await? else { break };
            if self.send_frame(frame, body.is_end_stream()).await? {
                return Ok(());
            }
        }
        self.stream.send_data(Bytes::new(), true)
    }

    /// Sends one frame, or resets the stream for an error. Returns whether the stream has ended.
    ///
    /// # Errors
    /// As for [`Self::send_body`].
    pub(crate) async fn send_frame<E: Error + 'static>(
        &mut self,
        frame: Result<Frame<Bytes>, E>,
        is_last: bool,
    ) -> Result<bool, h2::Error> {
        let frame = frame.map_err(|error| self.reset(reset_reason(&error)))?;
        match frame.into_data().map_err(Frame::into_trailers) {
            Ok(data) => self.send_data(data, is_last).await.map(|()| is_last),
            Err(Ok(mut trailers)) => {
                super::reallocate_header_values(&mut trailers);
                self.stream.send_trailers(trailers).map(|()| true)
            }
            Err(Err(_)) => Ok(false),
        }
    }

    async fn send_data(&mut self, mut data: Bytes, is_last: bool) -> Result<(), h2::Error> {
        // Send an empty frame only to end the stream, because peers treat empty frames as a flood attack.
        if data.is_empty() && is_last {
            return self.stream.send_data(data, true);
        }
        while !data.is_empty() {
            self.stream.reserve_capacity(data.len());
            let capacity = poll_fn(|cx| self.poll_capacity(cx)).await?;
            let part = data.split_to(capacity.min(data.len()));
            self.timer.record_sent(part.len());
            let part = self.track_small_frame(part);
            self.stream.send_data(part, is_last && data.is_empty())?;
        }
        Ok(())
    }

    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, h2::Error>> {
        let backlog = self.backlog.as_ref();
        if backlog.is_none_or(|backlog| backlog.has_capacity(cx)) {
            let capacity = self.stream.capacity();
            if capacity > 0 {
                return Poll::Ready(Ok(capacity));
            }
            if let Poll::Ready(capacity) = self.stream.poll_capacity(cx) {
                return Poll::Ready(capacity.unwrap_or_else(|| Err(Reason::STREAM_CLOSED.into())));
            }
        }
        self.check_reset(cx)?;
        ready!(self.timer.poll_expired(cx));
        Poll::Ready(Err(self.reset(Reason::CANCEL)))
    }

    fn track_small_frame(&mut self, data: Bytes) -> Bytes {
        if data.len() >= SMALL_FRAME_BYTES {
            return data;
        }
        if self.untracked_small_frame_count < UNTRACKED_SMALL_FRAMES_MAX {
            self.untracked_small_frame_count += 1;
            return data;
        }
        let backlog = self.backlog.get_or_insert_default();
        backlog.frame_count.fetch_add(1, Relaxed);
        Bytes::from_owner(TrackedFrame(data, Arc::clone(backlog)))
    }

    /// Returns an error if the peer has reset the stream. If not, registers the task to be woken by a reset.
    fn check_reset(&mut self, cx: &mut Context<'_>) -> Result<(), h2::Error> {
        match self.stream.poll_reset(cx) {
            Poll::Ready(reset) => Err(reset.map_or_else(|error| error, h2::Error::from)),
            Poll::Pending => Ok(()),
        }
    }

    fn reset(&mut self, reason: Reason) -> h2::Error {
        self.stream.send_reset(reason);
        reason.into()
    }
}

/// Returns the reason of the stream reset that caused `error`, or `INTERNAL_ERROR`.
pub(crate) fn reset_reason(error: &(dyn Error + 'static)) -> Reason {
    let causes = std::iter::successors(Some(error), |error: &&(dyn Error + 'static)| (*error).source());
    let mut resets = causes.filter_map(|error| error.downcast_ref::<h2::Error>());
    let reason = resets.find_map(h2::Error::reason);
    reason.unwrap_or(Reason::INTERNAL_ERROR)
}

impl FrameBacklog {
    fn has_capacity(&self, cx: &Context<'_>) -> bool {
        let has_capacity = self.frame_count.load(Relaxed) < QUEUED_SMALL_FRAMES_MAX;
        if !has_capacity {
            // The connection runs on this thread, so no frame is dropped between the check and the registration.
            self.waker.register(cx.waker());
        }
        has_capacity
    }
}

impl AsRef<[u8]> for TrackedFrame {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for TrackedFrame {
    fn drop(&mut self) {
        self.1.frame_count.fetch_sub(1, Relaxed);
        self.1.waker.wake();
    }
}
