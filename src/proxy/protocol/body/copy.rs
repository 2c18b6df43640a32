//! Copies a request body for a mirror while it is forwarded.

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::Frame;
use tokio::sync::oneshot;

/// Frames kept of one body. Each costs memory beyond its bytes, so a body in more frames counts as too large.
const FRAMES_MAX: usize = 1024;
/// Smaller frames are copied, because each one would keep a whole read buffer allocated.
const SHARED_BYTES_MIN: usize = 4 << 10;

/// Appends `data` to the `kept` frames of a body. Returns false if there are too many.
pub(crate) fn push_frame(frames: &mut Vec<Bytes>, data: &Bytes) -> bool {
    if frames.len() >= FRAMES_MAX {
        return false;
    }
    // Most bodies have one frame, which is not worth a copy.
    let is_shared = frames.is_empty() || data.len() >= SHARED_BYTES_MIN;
    frames.push(if is_shared {
        data.clone()
    } else {
        Bytes::copy_from_slice(data)
    });
    true
}

/// All that a body said.
#[derive(Default)]
pub(crate) struct BufferedBody {
    pub(crate) data: Vec<Bytes>,
    pub(crate) trailers: Option<HeaderMap>,
}

/// Gathers what goes by. Dropped before the end, it hands nothing over.
pub(crate) struct BodyCopier {
    buffered: BufferedBody,
    /// Bytes that there is room for.
    remaining: usize,
    /// `None` once all was handed over, or there was too much.
    sender: Option<oneshot::Sender<BufferedBody>>,
}

impl BodyCopier {
    /// Takes a copy of at most `bytes_max`. What this gives ends with it, or with an error where there is none.
    pub(crate) fn new(bytes_max: usize) -> (Self, oneshot::Receiver<BufferedBody>) {
        let (sender, copy) = oneshot::channel();
        let copier = Self {
            buffered: BufferedBody::default(),
            remaining: bytes_max,
            sender: Some(sender),
        };
        (copier, copy)
    }

    /// `frame` goes by.
    pub(crate) fn push(&mut self, frame: &Frame<Bytes>) {
        if let Some(trailers) = frame.trailers_ref() {
            self.buffered.trailers = Some(trailers.clone());
        }
        let Some(data) = frame.data_ref().filter(|_| self.sender.is_some()) else {
            return;
        };
        match self.remaining.checked_sub(data.len()) {
            Some(remaining) if push_frame(&mut self.buffered.data, data) => self.remaining = remaining,
            _ => {
                self.sender = None;
                self.buffered = BufferedBody::default();
            }
        }
    }

    /// Nothing more comes.
    pub(crate) fn finish(&mut self) {
        if let Some(sender) = self.sender.take() {
            // Who has gone away wants none.
            let _ = sender.send(std::mem::take(&mut self.buffered));
        }
    }
}
