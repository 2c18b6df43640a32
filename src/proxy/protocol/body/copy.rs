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
pub(crate) fn retain(kept: &mut Vec<Bytes>, data: &Bytes) -> bool {
    if kept.len() >= FRAMES_MAX {
        return false;
    }
    // Most bodies have one frame, which is not worth a copy.
    let is_shared = kept.is_empty() || data.len() >= SHARED_BYTES_MIN;
    kept.push(if is_shared {
        data.clone()
    } else {
        Bytes::copy_from_slice(data)
    });
    true
}

/// All that a body said.
#[derive(Default)]
pub(crate) struct Gathered {
    pub(crate) data: Vec<Bytes>,
    pub(crate) trailers: Option<HeaderMap>,
}

/// Gathers what goes by. Dropped before the end, it hands nothing over.
pub(crate) struct Copier {
    gathered: Gathered,
    /// Bytes that there is room for.
    left: usize,
    /// `None` once all was handed over, or there was too much.
    whole: Option<oneshot::Sender<Gathered>>,
}

impl Copier {
    /// Takes a copy of at most `bytes_max`. What this gives ends with it, or with an error where there is none.
    pub(crate) fn new(bytes_max: usize) -> (Self, oneshot::Receiver<Gathered>) {
        let (whole, copy) = oneshot::channel();
        let copier = Self {
            gathered: Gathered::default(),
            left: bytes_max,
            whole: Some(whole),
        };
        (copier, copy)
    }

    /// `frame` goes by.
    pub(crate) fn pass(&mut self, frame: &Frame<Bytes>) {
        if let Some(trailers) = frame.trailers_ref() {
            self.gathered.trailers = Some(trailers.clone());
        }
        let Some(data) = frame.data_ref().filter(|_| self.whole.is_some()) else {
            return;
        };
        match self.left.checked_sub(data.len()) {
            Some(left) if retain(&mut self.gathered.data, data) => self.left = left,
            _ => {
                self.whole = None;
                self.gathered = Gathered::default();
            }
        }
    }

    /// Nothing more comes.
    pub(crate) fn end(&mut self) {
        if let Some(whole) = self.whole.take() {
            // Who has gone away wants none.
            let _ = whole.send(std::mem::take(&mut self.gathered));
        }
    }
}
