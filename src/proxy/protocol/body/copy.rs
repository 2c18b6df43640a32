//! Copies a request body for a mirror while it is forwarded.

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::Frame;
use tokio::sync::oneshot;

/// The maximum number of buffered frames per body. Each frame has a memory overhead, so a body with more counts as too large.
const FRAMES_MAX: usize = 1024;
/// The minimum size of a frame that is retained without copying. A smaller one is copied, because it would keep a whole read
/// buffer allocated.
const ZERO_COPY_BYTES_MIN: usize = 4 << 10;

/// Appends `data` to the buffered `frames` of a body. Returns false if there are too many.
pub(crate) fn push_frame(frames: &mut Vec<Bytes>, data: &Bytes) -> bool {
    if frames.len() >= FRAMES_MAX {
        return false;
    }
    // Most bodies have one frame, which is not worth a copy.
    let is_shared = frames.is_empty() || data.len() >= ZERO_COPY_BYTES_MIN;
    frames.push(if is_shared {
        data.clone()
    } else {
        Bytes::copy_from_slice(data)
    });
    true
}

/// The complete data and trailers of a body.
#[derive(Default)]
pub(crate) struct BufferedBody {
    pub(crate) data: Vec<Bytes>,
    pub(crate) trailers: Option<HeaderMap>,
}

/// Buffers a copy of a body while it is forwarded. If it is dropped before the body ends, no copy is delivered.
pub(crate) struct BodyCopier {
    buffered: BufferedBody,
    /// The number of bytes that may still be buffered.
    remaining_bytes: usize,
    /// The channel that delivers the copy. `None` once the copy has been delivered or has exceeded its size limit.
    sender: Option<oneshot::Sender<BufferedBody>>,
}

impl BodyCopier {
    /// Creates a copier for at most `bytes_max` bytes. The receiver yields the complete copy, or an error if there is none.
    pub(crate) fn new(bytes_max: usize) -> (Self, oneshot::Receiver<BufferedBody>) {
        let (sender, copy) = oneshot::channel();
        let copier = Self {
            buffered: BufferedBody::default(),
            remaining_bytes: bytes_max,
            sender: Some(sender),
        };
        (copier, copy)
    }

    /// Adds `frame` to the copy, or abandons the copy if it becomes too large.
    pub(crate) fn push(&mut self, frame: &Frame<Bytes>) {
        if let Some(trailers) = frame.trailers_ref() {
            self.buffered.trailers = Some(trailers.clone());
        }
        let Some(data) = frame.data_ref().filter(|_| self.sender.is_some()) else {
            return;
        };
        match self.remaining_bytes.checked_sub(data.len()) {
            Some(remaining) if push_frame(&mut self.buffered.data, data) => self.remaining_bytes = remaining,
            _ => {
                self.sender = None;
                self.buffered = BufferedBody::default();
            }
        }
    }

    /// Delivers the copy at the end of the body.
    pub(crate) fn finish(&mut self) {
        if let Some(sender) = self.sender.take() {
            // The receiver may have been dropped.
            let _ = sender.send(std::mem::take(&mut self.buffered));
        }
    }
}
