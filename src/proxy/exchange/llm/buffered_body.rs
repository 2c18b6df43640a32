//! A request body that is read completely before its request is admitted.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Frame, SizeHint};
use weir_core::KeyHash;

use crate::connection::Connection;
use crate::connection::worker::Worker;
use crate::protocol::body::{BodyError, BodySource, ClientBody, InboundBody};
use crate::runtime::memory_budget::{ClientCounters, Pressure, SMALL_BODY_BYTES_MAX, WAITING_REQUEST_BYTES};

/// The maximum size of a frame that is passed to the upstream, whose timeouts measure progress in frames.
const FRAME_BYTES_MAX: usize = 256 << 10;

/// A fully buffered request body. It counts toward the node's memory for waiting bodies until it has been forwarded.
pub(crate) struct BufferedBody {
    parts: RefCell<VecDeque<Bytes>>,
    worker: Rc<Worker>,
    client: ClientCounters,
    memory_budget_bytes_used: Cell<usize>,
}

impl BufferedBody {
    /// Reads `inbound` into one buffer. Returns a `BufferedBody` that accounts for the memory, together with the bytes. Returns
    /// `None` if `client` has used up its share of the memory budget.
    ///
    /// # Errors
    /// The body is incomplete, too slow, or longer than `bytes_max`.
    pub(crate) async fn read(
        inbound: InboundBody,
        connection: &Connection,
        client: KeyHash,
        bytes_max: u64,
    ) -> Result<Option<(Self, Bytes)>, BodyError> {
        let (declared, worker) = (inbound.size_hint().lower(), connection.worker());
        if declared > bytes_max {
            return Err(BodyError::TooLarge);
        }
        let buffered = Self {
            parts: RefCell::default(),
            worker: Rc::clone(worker),
            client: worker.memory().client_counters(client),
            memory_budget_bytes_used: Cell::new(0),
        };
        let mut bytes = Vec::new();
        if !inbound.is_end_stream() && !buffered.try_charge(&bytes) {
            return Ok(None);
        }
        let expected = inbound.size_hint().exact().unwrap_or(bytes_max) as usize;
        let mut body = ClientBody::new(inbound, connection.uploads(), bytes_max);
        while let Some(frame) = body.frame().await {
            let data = frame?.into_data().unwrap_or_default();
            // Reserve all of a large body once, because each reallocation would copy it.
            let is_large = bytes.len() + data.len() > SMALL_BODY_BYTES_MAX;
            if is_large
                && bytes
                    .try_reserve_exact(expected.saturating_sub(bytes.len()))
                    .is_err()
            {
                return Ok(None);
            }
            bytes.extend_from_slice(&data);
            worker.count_io_step();
            if !buffered.try_charge(&bytes) {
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

    /// Accounts for the request and its `buffer`, and returns whether the client may keep them.
    fn try_charge(&self, buffer: &Vec<u8>) -> bool {
        // The pages of a large buffer take memory only when they are written.
        let bytes = buffer.capacity().min(SMALL_BODY_BYTES_MAX).max(buffer.len());
        self.charge_memory_budget(WAITING_REQUEST_BYTES + bytes);
        let memory = self.worker.memory();
        memory.may_keep_client_bodies(self.client)
            && (bytes <= SMALL_BODY_BYTES_MAX || memory.pressure() == Pressure::Normal)
    }

    fn charge_memory_budget(&self, bytes: usize) {
        let before = self.memory_budget_bytes_used.replace(bytes);
        self.worker
            .memory()
            .update_client_body_bytes(self.client, before, bytes);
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
