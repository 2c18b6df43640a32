//! A request body that is read completely before its request is admitted.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Frame, SizeHint};

use crate::connection::Connection;
use crate::connection::worker::Worker;
use crate::protocol::body::{BodyError, BodySource, ClientBody, InboundBody};

/// The body size that is buffered without checking the memory budget, because a streamed body can buffer this much too.
const MEMORY_BUDGET_EXEMPT_BYTES: usize = 128 << 10;
/// The maximum size of a frame that is passed to the upstream, whose timeouts measure progress in frames.
const FRAME_BYTES_MAX: usize = 256 << 10;

/// A fully buffered request body. It counts toward the node's memory for waiting bodies until it has been forwarded.
pub(crate) struct BufferedBody {
    parts: RefCell<VecDeque<Bytes>>,
    worker: Rc<Worker>,
    memory_budget_bytes_used: Cell<usize>,
}

impl BufferedBody {
    /// Reads `inbound` into one buffer. Returns a `BufferedBody` that accounts for the memory, together with the bytes. Returns
    /// `None` if the memory budget is exhausted.
    ///
    /// # Errors
    /// The body is incomplete, too slow, or longer than `bytes_max`.
    pub(crate) async fn read(
        inbound: InboundBody,
        connection: &Connection,
        bytes_max: u64,
    ) -> Result<Option<(Self, Bytes)>, BodyError> {
        let (declared, worker) = (inbound.size_hint().lower(), connection.worker());
        if declared > bytes_max {
            return Err(BodyError::TooLarge);
        }
        let buffered = Self {
            parts: RefCell::default(),
            worker: Rc::clone(worker),
            memory_budget_bytes_used: Cell::new(0),
        };
        let mut body = ClientBody::new(inbound, connection.uploads(), bytes_max);
        let mut bytes = Vec::new();
        // The pages take memory only when they are written.
        if bytes.try_reserve_exact(declared as usize).is_err() {
            return Ok(None);
        }
        while let Some(frame) = body.frame().await {
            let data = frame?.into_data().unwrap_or_default();
            // If a large body has no declared length, reserve the maximum size once, because each reallocation would copy the
            // body.
            let outgrows = bytes.len() + data.len() > bytes.capacity().max(MEMORY_BUDGET_EXEMPT_BYTES);
            if outgrows && bytes.try_reserve_exact(bytes_max as usize - bytes.len()).is_err() {
                return Ok(None);
            }
            bytes.extend_from_slice(&data);
            buffered.charge_memory_budget(bytes.len());
            worker.count_io_step();
            if bytes.len() > MEMORY_BUDGET_EXEMPT_BYTES && !worker.memory().may_buffer_waiting_body() {
                return Ok(None);
            }
        }
        Ok(Some((buffered, bytes.into())))
    }

    /// Sets the bytes to forward.
    pub(crate) fn set_parts(&self, parts: impl IntoIterator<Item = Bytes>) {
        let parts = parts.into_iter().filter(|part| !part.is_empty());
        self.parts.replace(parts.collect());
    }

    fn charge_memory_budget(&self, bytes: usize) {
        let before = self.memory_budget_bytes_used.replace(bytes);
        self.worker.memory().update_waiting_body_bytes(before, bytes);
    }
}

impl BodySource for BufferedBody {
    fn poll_frame(&self, _: &mut Context<'_>) -> Poll<io::Result<Option<Frame<Bytes>>>> {
        let mut parts = self.parts.borrow_mut();
        let data = match parts.front_mut() {
            Some(part) if part.len() > FRAME_BYTES_MAX => Some(part.split_to(FRAME_BYTES_MAX)),
            _ => parts.pop_front(),
        };
        if parts.is_empty() {
            self.charge_memory_budget(0);
        }
        Poll::Ready(Ok(data.map(Frame::data)))
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.parts.borrow().iter().map(|part| part.len() as u64).sum())
    }

    fn abandon(&self) {}
}

impl Drop for BufferedBody {
    fn drop(&mut self) {
        self.charge_memory_budget(0);
    }
}
