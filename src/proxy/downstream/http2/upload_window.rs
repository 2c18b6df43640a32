//! Sizes the connection window of an HTTP/2 client, which bounds the memory of its uploads.

use std::rc::Rc;

use crate::connection::Connection;
use crate::protocol::http2::RecvBodies;
use crate::runtime::memory_budget::Pressure;

/// The window size in excess of the data that is already buffered for upstreams, so that stalled uploads do not block the
/// others. It lets four streams run at full speed.
const HEADROOM_BYTES: u32 = 1 << 20;
/// The largest window, so that a few connections cannot take the node's whole allowance. 32 stalled uploads fill it.
const WINDOW_BYTES_MAX: u32 = 8 << 20;
/// The window when memory is short: the initial one of the protocol (RFC 9113 §6.9.2).
const WINDOW_BYTES_MIN: u32 = 65_535;

/// The window of one connection, and its share of the node's buffered uploads.
pub(crate) struct UploadWindow {
    connection: Rc<Connection>,
    /// The part of the window for bodies that are being forwarded.
    forwarded_body_bytes: u32,
    /// The part of the window that compensates for the bodies of queued requests, which would otherwise block the admitted
    /// ones.
    queued_body_bytes: u32,
}

impl UploadWindow {
    pub(crate) fn new(connection: &Rc<Connection>) -> Self {
        let mut window = Self {
            connection: Rc::clone(connection),
            forwarded_body_bytes: WINDOW_BYTES_MIN,
            queued_body_bytes: 0,
        };
        window.resize_active(0);
        window
    }

    pub(crate) fn bytes(&self) -> u32 {
        self.forwarded_body_bytes + self.queued_body_bytes
    }

    /// Adapts the window to the buffered bodies of `inflows`. Returns the new size if it changed.
    pub(crate) fn resize(&mut self, inflows: &RecvBodies) -> Option<u32> {
        let (before, buffered, waiting) = (self.bytes(), inflows.queued_bytes(), inflows.waiting_bytes());
        self.connection.set_upload_bytes(buffered);
        self.connection.set_queued_bytes(waiting);
        self.resize_active(buffered - waiting);
        // Stream windows bound this to a few dozen MiB.
        let waiting = u32::try_from(waiting).unwrap_or(WINDOW_BYTES_MAX);
        if waiting <= self.queued_body_bytes || self.connection.worker().memory().may_buffer_waiting_body() {
            self.queued_body_bytes = waiting;
        }
        inflows.set_window((waiting > self.queued_body_bytes).then(|| self.bytes() as usize));
        (self.bytes() != before).then(|| self.bytes())
    }

    fn resize_active(&mut self, buffered: usize) {
        let buffered = u32::try_from(buffered).unwrap_or(u32::MAX).min(WINDOW_BYTES_MAX);
        let memory = self.connection.worker().memory();
        let shrunk = self.forwarded_body_bytes.min(buffered + WINDOW_BYTES_MIN);
        self.forwarded_body_bytes = if memory.pressure() > Pressure::Normal {
            shrunk
        } else if memory.may_grow_upload_window() {
            WINDOW_BYTES_MAX.min(buffered + HEADROOM_BYTES)
        } else {
            // Stalled uploads of other connections must not slow this one down while memory is available.
            shrunk.max(HEADROOM_BYTES)
        };
    }
}

impl Drop for UploadWindow {
    fn drop(&mut self) {
        self.connection.set_upload_bytes(0);
        self.connection.set_queued_bytes(0);
    }
}
