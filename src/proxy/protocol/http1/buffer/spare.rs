//! Buffers that the connections of a thread share, so that consecutive messages use memory that is already in the CPU cache
//! (docs/internals/adr/0061).
//!
//! A connection takes a buffer when it has work, and returns it as soon as it is empty. Each kind has one spare: a connection
//! that finds none allocates, and a returned buffer replaces the spare.

use std::cell::Cell;

use bytes::BytesMut;

use super::super::parsed_head::FieldSpan;

thread_local! {
    /// The unused remainder of a buffer whose beginning may belong to requests in flight.
    pub(crate) static REQUESTS: Cell<Option<BytesMut>> = const { Cell::new(None) };
    /// Separate from requests, because most responses are released at once and the buffer can start over.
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

/// Keeps the buffer of header lines that have been written.
pub(crate) fn recycle_header_buffer(mut lines: Vec<u8>) {
    /// A response may hold this buffer while it waits, so an unusually large one is not passed on.
    const SPARE_BUFFER_BYTES_MAX: usize = 4096;
    if lines.capacity() <= SPARE_BUFFER_BYTES_MAX {
        lines.clear();
        LINES.set(lines);
    }
}
