//! Buffers that the connections of a thread share, so that consecutive messages use memory that is already in the CPU cache
//! (docs/internals/adr/0061).
//!
//! A connection takes a buffer when it has work, and returns the buffer as soon as it is empty. A thread keeps one spare buffer
//! of each kind. If the spare is taken, the connection allocates a new buffer. A returned buffer replaces the current spare.

use std::cell::Cell;

use bytes::BytesMut;

use super::super::parsed_head::FieldSpan;

thread_local! {
    /// The thread's spare buffer for reading requests. Requests in flight may still reference the earlier part of the same
    /// allocation.
    pub(crate) static REQUESTS: Cell<Option<BytesMut>> = const { Cell::new(None) };
    /// The thread's spare buffer for reading responses. It is separate from the request buffer, because most responses are
    /// released at once, so that the whole allocation can be reused.
    pub(crate) static RESPONSES: Cell<Option<BytesMut>> = const { Cell::new(None) };
    pub(crate) static OUTPUT: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    pub(crate) static PLACES: Cell<Vec<FieldSpan>> = const { Cell::new(Vec::new()) };
    static LINES: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Returns an empty buffer for the header lines of a response, with a capacity of at least `bytes`.
pub(crate) fn take_header_buffer(bytes: usize) -> Vec<u8> {
    let mut lines = LINES.take();
    lines.reserve(bytes);
    lines
}

/// Stores `lines` as the thread's spare header buffer, after its contents have been written.
pub(crate) fn recycle_header_buffer(mut lines: Vec<u8>) {
    /// The largest buffer that is kept for reuse. A response may hold the buffer while it waits, so a larger one would waste
    /// memory.
    const SPARE_BUFFER_BYTES_MAX: usize = 4096;
    if lines.capacity() <= SPARE_BUFFER_BYTES_MAX {
        lines.clear();
        LINES.set(lines);
    }
}
