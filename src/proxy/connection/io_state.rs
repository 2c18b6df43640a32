//! The I/O counters and flags that a connection's transport, its requests and its worker's timer share.
//!
//! All of them run on one thread, where these atomics cost the same as plain memory.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};

use crate::protocol::http1::Violation;

/// The I/O counters and flags that a connection shares with its transport.
#[derive(Default)]
pub(crate) struct ConnectionIo {
    /// The number of reads that returned data. `write_count` is the equivalent for writes.
    read_count: AtomicU32,
    write_count: AtomicU32,
    /// The number of bytes written, excluding replies to control frames; wraps.
    written_bytes: AtomicU64,
    /// Whether the last write would have blocked.
    is_write_blocked: AtomicBool,
    /// The written bytes that the client had not acknowledged when a write last blocked.
    unacked_bytes: AtomicU64,
    /// The violation that failed the request body, stored as its index in [`Violation::ALL`] plus one. Zero means no violation.
    body_violation: AtomicU8,
    /// Whether a request body is in progress and a read is waiting for more of it.
    awaits_body: AtomicBool,
    is_receiving_body: AtomicBool,
    /// The number of request body bytes received; wraps.
    request_body_bytes: AtomicU64,
    is_lingering: AtomicBool,
    is_aborted: AtomicBool,
    /// The number of HTTP/2 control frames that count toward the flood limit. Useful traffic and elapsed time reduce it.
    control_flood_count: AtomicU32,
    /// DATA frames sent since the flood guard last took the count.
    data_frames_sent: AtomicU32,
    /// The number of HTTP/2 streams that got no response. Answered streams and elapsed time reduce it.
    unanswered_streams: AtomicU32,
}

impl ConnectionIo {
    /// Returns the number of reads that returned data; wraps.
    pub(crate) fn read_count(&self) -> u32 {
        self.read_count.load(Relaxed)
    }

    /// Returns the number of reads and writes that transferred data; wraps.
    pub(crate) fn io_count(&self) -> u32 {
        self.read_count().wrapping_add(self.write_count.load(Relaxed))
    }

    pub(crate) fn count_read(&self) {
        add_to_counter(&self.read_count, 1);
    }

    /// Records a write of `bytes` bytes.
    pub(crate) fn count_write(&self, bytes: usize) {
        self.is_write_blocked.store(false, Relaxed);
        add_to_counter(&self.write_count, 1);
        let written = self.written_bytes.load(Relaxed).wrapping_add(bytes as u64);
        self.written_bytes.store(written, Relaxed);
    }

    /// Records that a write blocked while the client had not acknowledged `unacked` bytes.
    pub(crate) fn set_write_blocked(&self, unacked: u64) {
        self.is_write_blocked.store(true, Relaxed);
        self.unacked_bytes.store(unacked, Relaxed);
    }

    /// Subtracts `bytes` from the written total, because replies to control frames do not count as activity.
    pub(crate) fn subtract_written_bytes(&self, bytes: usize) {
        let written = self.written_bytes.load(Relaxed).wrapping_sub(bytes as u64);
        self.written_bytes.store(written, Relaxed);
    }

    /// Returns whether the last write is waiting for the client to read earlier data.
    pub(crate) fn is_write_blocked(&self) -> bool {
        self.is_write_blocked.load(Relaxed)
    }

    /// Returns the bytes written so far.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Relaxed)
    }

    /// Returns a wrapping count of the bytes that the client has acknowledged. The count may be off by a constant, so compare
    /// two values only if `is_write_blocked` did not change between them.
    pub(crate) fn acked_bytes(&self) -> u64 {
        self.written_bytes()
            .wrapping_sub(self.unacked_bytes.load(Relaxed))
    }

    /// Returns the violation that failed the current request body, if any.
    pub(crate) fn body_violation(&self) -> Option<Violation> {
        let index = self.body_violation.load(Relaxed).checked_sub(1)?;
        Violation::ALL.get(usize::from(index)).copied()
    }

    /// Fails the current request body with `violation`, unless it has already failed.
    pub(crate) fn fail_body(&self, violation: Violation) {
        if self.body_violation().is_none() {
            self.body_violation.store(violation as u8 + 1, Relaxed);
        }
    }

    /// Returns whether a read is waiting for more of a request body.
    pub(crate) fn awaits_body(&self) -> bool {
        self.awaits_body.load(Relaxed)
    }

    /// Returns whether a request body is in progress.
    pub(crate) fn is_receiving_body(&self) -> bool {
        self.is_receiving_body.load(Relaxed)
    }

    /// Records whether a request body is in progress, and whether a read is waiting for more of it.
    pub(crate) fn set_body_state(&self, is_in_body: bool, awaits_body: bool) {
        self.is_receiving_body.store(is_in_body, Relaxed);
        self.awaits_body.store(awaits_body, Relaxed);
    }

    /// Returns the number of request body bytes received; wraps.
    pub(crate) fn request_body_bytes(&self) -> u64 {
        self.request_body_bytes.load(Relaxed)
    }

    /// Records that `bytes` bytes of a request body were received.
    pub(crate) fn count_body(&self, bytes: usize) {
        let sum = self.request_body_bytes().wrapping_add(bytes as u64);
        self.request_body_bytes.store(sum, Relaxed);
    }

    /// Returns whether the response has been sent and further input is being discarded.
    pub(crate) fn is_lingering(&self) -> bool {
        self.is_lingering.load(Relaxed)
    }

    /// Records that the response has been sent and further input is discarded.
    pub(crate) fn start_lingering(&self) {
        self.is_lingering.store(true, Relaxed);
    }

    /// Records that the discarded body has ended, so that the connection can serve the next request.
    pub(crate) fn stop_lingering(&self) {
        self.is_lingering.store(false, Relaxed);
    }

    /// Marks the connection to be closed immediately, dropping undelivered data.
    pub(crate) fn abort(&self) {
        self.is_aborted.store(true, Relaxed);
    }

    /// Returns whether the connection closes without waiting for undelivered data.
    pub(crate) fn is_aborted(&self) -> bool {
        self.is_aborted.load(Relaxed)
    }

    /// Returns the number of HTTP/2 control frames that count toward the flood limit.
    pub(crate) fn control_flood_count(&self) -> u32 {
        self.control_flood_count.load(Relaxed)
    }

    pub(crate) fn set_control_flood_count(&self, debt: u32) {
        self.control_flood_count.store(debt, Relaxed);
    }

    /// Subtracts `count` from the flood counts of control frames and unanswered streams, as time passes.
    pub(crate) fn decay_flood_counts(&self, count: u32) {
        self.set_control_flood_count(self.control_flood_count().saturating_sub(count));
        self.subtract_unanswered_streams(count);
    }

    /// Counts DATA frames sent to the client, which may answer each with control frames.
    pub(crate) fn count_data_frames(&self, frames: u32) {
        add_to_counter(&self.data_frames_sent, frames);
    }

    /// Returns the DATA frames sent since the last call.
    pub(crate) fn take_data_frame_count(&self) -> u32 {
        self.data_frames_sent.swap(0, Relaxed)
    }

    /// Returns the number of streams without a response: pending, canceled, refused or invalid.
    pub(crate) fn unanswered_streams(&self) -> u32 {
        self.unanswered_streams.load(Relaxed)
    }

    pub(crate) fn add_unanswered_streams(&self, streams: u32) {
        add_to_counter(&self.unanswered_streams, streams);
    }

    /// Records that a stream got its response headers. Also removes one more stream from the count of unanswered streams, so
    /// that a client can cancel up to half of its requests without reaching the limit.
    pub(crate) fn count_answered_stream(&self) {
        self.subtract_unanswered_streams(2);
    }

    fn subtract_unanswered_streams(&self, streams: u32) {
        let remaining = self.unanswered_streams().saturating_sub(streams);
        self.unanswered_streams.store(remaining, Relaxed);
    }
}

fn add_to_counter(count: &AtomicU32, amount: u32) {
    count.store(count.load(Relaxed).wrapping_add(amount), Relaxed);
}
