//! Buffers a small request body while it is forwarded, so that it can be sent again.

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::{Body, Frame, SizeHint};

use super::copy::{BufferedBody, push_frame};
use super::error::BodyError;

/// One attempt to send a replayable body. Only the most recent attempt can be read.
pub(crate) struct ReplayBody<B> {
    buffer: Rc<ReplayBuffer<B>>,
    /// The number of this attempt.
    attempt: u32,
    /// The number of frames that this attempt has sent.
    frames_sent: usize,
}

/// The source body and the frames read from it so far, shared by all attempts.
pub(crate) struct ReplayBuffer<B> {
    source: RefCell<B>,
    data: RefCell<Vec<Bytes>>,
    trailers: RefCell<Option<HeaderMap>>,
    /// Bytes in `data`.
    buffered_bytes: Cell<usize>,
    bytes_max: usize,
    /// Whether buffering has stopped, because the body exceeds the limit or no retry can follow. The current attempt is then
    /// the last.
    has_stopped_buffering: Cell<bool>,
    is_ended: Cell<bool>,
    current_attempt: Cell<u32>,
}

impl<B> ReplayBody<B> {
    /// Wraps `source`, and buffers at most `bytes_max` bytes of it.
    pub(crate) fn new(source: B, bytes_max: usize) -> Self {
        let buffer = ReplayBuffer {
            source: RefCell::new(source),
            data: RefCell::default(),
            trailers: RefCell::default(),
            buffered_bytes: Cell::new(0),
            bytes_max,
            has_stopped_buffering: Cell::new(false),
            is_ended: Cell::new(false),
            current_attempt: Cell::new(0),
        };
        Self {
            buffer: Rc::new(buffer),
            attempt: 0,
            frames_sent: 0,
        }
    }

    /// Creates a replayable body from the complete copy in `buffered`. `ended` is a body with no remaining data, which takes
    /// the place of the source body.
    pub(crate) fn from_buffered(ended: B, buffered: BufferedBody) -> Self {
        let bytes = buffered.data.iter().map(Bytes::len).sum();
        let replay = Self::new(ended, bytes);
        replay.buffer.buffered_bytes.set(bytes);
        replay.buffer.is_ended.set(true);
        replay.buffer.data.replace(buffered.data);
        replay.buffer.trailers.replace(buffered.trailers);
        replay
    }

    pub(crate) fn buffer(&self) -> Rc<ReplayBuffer<B>> {
        Rc::clone(&self.buffer)
    }
}

impl<B> ReplayBuffer<B> {
    /// Starts a new attempt from the beginning of the body. Returns `None` if the body was too large to buffer.
    pub(crate) fn replay(self: &Rc<Self>) -> Option<ReplayBody<B>> {
        if self.has_stopped_buffering.get() {
            return None;
        }
        self.current_attempt.set(self.current_attempt.get() + 1);
        Some(ReplayBody {
            buffer: Rc::clone(self),
            attempt: self.current_attempt.get(),
            frames_sent: 0,
        })
    }

    fn push(self: &Rc<Self>, frame: &Frame<Bytes>) {
        if let Some(trailers) = frame.trailers_ref() {
            *self.trailers.borrow_mut() = Some(trailers.clone());
            self.is_ended.set(true);
        }
        let Some(data) = frame.data_ref().filter(|_| !self.has_stopped_buffering.get()) else {
            return;
        };
        let bytes = self.buffered_bytes.get().saturating_add(data.len());
        // Once the response has begun, only the current attempt references the buffer, and no retry can follow. Buffering then
        // stops, because a stream may last for hours.
        let is_wanted = Rc::strong_count(self) > 1;
        if bytes > self.bytes_max || !is_wanted || !push_frame(&mut self.data.borrow_mut(), data) {
            self.has_stopped_buffering.set(true);
            self.data.take();
        } else {
            self.buffered_bytes.set(bytes);
        }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for ReplayBody<B>
where
    B::Error: Into<BodyError>,
{
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = &mut *self;
        let buffer = &this.buffer;
        if buffer.current_attempt.get() != this.attempt {
            return Poll::Ready(Some(Err(BodyError::SupersededByRetry)));
        }
        let buffered = buffer.data.borrow().get(this.frames_sent).cloned();
        if let Some(data) = buffered {
            this.frames_sent += 1;
            return Poll::Ready(Some(Ok(Frame::data(data))));
        }
        if buffer.is_ended.get() {
            let trailers = buffer.trailers.borrow().clone();
            let trailers = trailers.filter(|_| this.frames_sent != usize::MAX);
            this.frames_sent = usize::MAX;
            return Poll::Ready(trailers.map(|trailers| Ok(Frame::trailers(trailers))));
        }
        let polled = Pin::new(&mut *buffer.source.borrow_mut()).poll_frame(cx);
        match polled {
            Poll::Pending => Poll::Pending,
            Poll::Ready(None) => {
                buffer.is_ended.set(true);
                Poll::Ready(None)
            }
            Poll::Ready(Some(Err(error))) => Poll::Ready(Some(Err(error.into()))),
            Poll::Ready(Some(Ok(frame))) => {
                buffer.push(&frame);
                this.frames_sent = if frame.is_trailers() {
                    usize::MAX
                } else {
                    this.frames_sent.saturating_add(1)
                };
                Poll::Ready(Some(Ok(frame)))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        let buffer = &self.buffer;
        let all_sent = self.frames_sent >= buffer.data.borrow().len();
        let has_trailers = buffer.trailers.borrow().is_some() && self.frames_sent != usize::MAX;
        all_sent && !has_trailers && (buffer.is_ended.get() || buffer.source.borrow().is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let source = self.buffer.source.borrow().size_hint();
        let left = self.buffer.data.borrow();
        let left: usize = left.iter().skip(self.frames_sent).map(Bytes::len).sum();
        let left = left as u64;
        let mut hint = SizeHint::new();
        hint.set_lower(source.lower().saturating_add(left));
        if let Some(upper) = source.upper() {
            hint.set_upper(upper.saturating_add(left));
        }
        hint
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http_body_util::BodyExt;

    use super::*;

    impl From<Infallible> for BodyError {
        fn from(never: Infallible) -> Self {
            match never {}
        }
    }

    /// A body whose frames are all ready.
    struct ReadyBody(std::vec::IntoIter<Frame<Bytes>>);

    impl Body for ReadyBody {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            Poll::Ready(self.0.next().map(Ok))
        }
    }

    /// Returns a body of `pieces`, followed by a trailer.
    fn ready_body(pieces: &[&'static str]) -> ReadyBody {
        let mut trailers = HeaderMap::new();
        trailers.insert("x-sum", "1".parse().unwrap());
        let data = pieces
            .iter()
            .map(|piece| Frame::data(Bytes::from_static(piece.as_bytes())));
        let frames: Vec<_> = data.chain([Frame::trailers(trailers)]).collect();
        ReadyBody(frames.into_iter())
    }

    async fn collect_replay(replay: ReplayBody<ReadyBody>) -> (Bytes, bool) {
        let collected = replay.collect().await.unwrap();
        let has_trailer = collected.trailers().is_some();
        (collected.to_bytes(), has_trailer)
    }

    #[tokio::test]
    async fn a_small_body_goes_out_whole_each_time_however_far_the_first_had_come() {
        for read_first in 0..4 {
            let mut first = ReplayBody::new(ready_body(&["one", "two"]), 6);
            let buffer = first.buffer();
            for _ in 0..read_first {
                first.frame().await;
            }
            let second = buffer.replay().unwrap();
            assert!(matches!(
                first.frame().await,
                Some(Err(BodyError::SupersededByRetry))
            ));
            assert_eq!(
                collect_replay(second).await,
                (Bytes::from("onetwo"), true),
                "{read_first}"
            );
            assert_eq!(
                collect_replay(buffer.replay().unwrap()).await,
                (Bytes::from("onetwo"), true)
            );
        }
    }

    #[tokio::test]
    async fn a_body_over_the_bound_passes_once() {
        let first = ReplayBody::new(ready_body(&["one", "two"]), 5);
        let buffer = first.buffer();
        assert_eq!(collect_replay(first).await, (Bytes::from("onetwo"), true));
        assert!(buffer.replay().is_none());
    }

    #[tokio::test]
    async fn a_body_in_very_many_frames_passes_once() {
        for (frames, is_kept) in [(1024, true), (1025, false)] {
            let first = ReplayBody::new(ready_body(&vec!["x"; frames]), 64 << 10);
            let buffer = first.buffer();
            assert_eq!(collect_replay(first).await.0.len(), frames);
            assert_eq!(buffer.replay().is_some(), is_kept);
        }
    }

    #[tokio::test]
    async fn nothing_is_kept_once_nobody_would_send_it_again() {
        let mut first = ReplayBody::new(ready_body(&["one", "two"]), 6);
        let buffer = first.buffer();
        first.frame().await;
        assert_eq!(first.buffer.data.borrow().len(), 1);
        drop(buffer);
        assert_eq!(first.frame().await.unwrap().unwrap().into_data().unwrap(), "two");
        assert!(first.buffer.data.borrow().is_empty());
        assert!(first.frame().await.unwrap().unwrap().is_trailers());
    }

    #[tokio::test]
    async fn the_length_that_is_told_stays_that_of_the_whole_body() {
        let source = http_body_util::Full::new(Bytes::from("hello"));
        let mut first = ReplayBody::new(source, 5);
        assert_eq!(first.size_hint().exact(), Some(5));
        let buffer = first.buffer();
        first.frame().await;
        assert_eq!(first.size_hint().exact(), Some(0));
        assert!(first.is_end_stream());
        let second = buffer.replay().unwrap();
        assert_eq!(second.size_hint().exact(), Some(5));
        assert!(!second.is_end_stream());
    }
}
