//! Sizes the connection window of an HTTP/2 client, which bounds the memory of its uploads.

use std::rc::Rc;

use crate::connection::Connection;
use crate::protocol::http2::ConnectionRecvBodies;
use crate::runtime::memory_budget::Pressure;

/// The receive window that is granted in addition to the data already buffered for upstreams. It keeps stalled uploads from
/// blocking other uploads, and lets four streams run at full speed.
const HEADROOM_BYTES: u32 = 1 << 20;
/// The maximum receive window of a connection. It keeps a few connections from using all of the node's memory for uploads. 32
/// stalled uploads fill this window.
const WINDOW_BYTES_MAX: u32 = 8 << 20;
/// The window when memory is short: the initial one of the protocol (RFC 9113 §6.9.2).
const WINDOW_BYTES_MIN: u32 = 65_535;

/// The window of one connection, and its share of the node's buffered uploads.
pub(crate) struct UploadWindow {
    connection: Rc<Connection>,
    /// The part of the window for bodies that are being forwarded.
    forwarding_window_bytes: u32,
    /// The part of the window that covers the buffered bodies of queued requests. Without it, those bodies would block the
    /// uploads of admitted requests.
    queued_window_bytes: u32,
}

impl UploadWindow {
    pub(crate) fn new(connection: &Rc<Connection>) -> Self {
        let mut window = Self {
            connection: Rc::clone(connection),
            forwarding_window_bytes: WINDOW_BYTES_MIN,
            queued_window_bytes: 0,
        };
        window.resize_forwarding_window(0);
        window
    }

    pub(crate) fn bytes(&self) -> u32 {
        self.forwarding_window_bytes + self.queued_window_bytes
    }

    /// Adapts the window to the buffered bodies of `inflows`. Returns the new size if it changed.
    pub(crate) fn resize(&mut self, inflows: &ConnectionRecvBodies) -> Option<u32> {
        let before = self.bytes();
        let (buffered, waiting) = (inflows.queued_bytes(), inflows.bytes_awaiting_reader());
        self.connection.set_buffered_upload_bytes(buffered);
        self.connection.set_queued_request_bytes(waiting);
        self.resize_forwarding_window(buffered - waiting);
        // Stream windows bound this to a few dozen MiB.
        let waiting = u32::try_from(waiting).unwrap_or(WINDOW_BYTES_MAX);
        if waiting <= self.queued_window_bytes || self.connection.worker().memory().may_buffer_waiting_body()
        {
            self.queued_window_bytes = waiting;
        }
        inflows.set_window_limit((waiting > self.queued_window_bytes).then(|| self.bytes() as usize));
        (self.bytes() != before).then(|| self.bytes())
    }

    fn resize_forwarding_window(&mut self, buffered: usize) {
        let buffered = u32::try_from(buffered).unwrap_or(u32::MAX).min(WINDOW_BYTES_MAX);
        let memory = self.connection.worker().memory();
        let shrunk = self.forwarding_window_bytes.min(buffered + WINDOW_BYTES_MIN);
        self.forwarding_window_bytes = if memory.pressure() > Pressure::Normal {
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
        self.connection.set_buffered_upload_bytes(0);
        self.connection.set_queued_request_bytes(0);
    }
}
