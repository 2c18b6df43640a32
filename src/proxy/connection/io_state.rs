//! The I/O counters and flags that a connection's transport, its requests and its worker's timer share.
//!
//! All of them run on one thread, where these atomics cost the same as plain memory.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};

use crate::protocol::http1::Violation;

/// Shared by a connection and its transport.
#[derive(Default)]
pub(crate) struct ConnectionIo {
    /// Reads and writes that moved bytes.
    reads: AtomicU32,
    writes: AtomicU32,
    /// Bytes written, without those that only answer control frames; wraps.
    written: AtomicU64,
    /// The last write moved none.
    is_blocked: AtomicBool,
    /// Bytes of what was written that the client had not taken when a write last moved none.
    unacked: AtomicU64,
    /// One more than the index of the first violation in [`Violation::ALL`]; zero for none.
    violation: AtomicU8,
    /// A request body is in progress, and the client has sent nothing more of it.
    awaits_body: AtomicBool,
    is_in_body: AtomicBool,
    /// Bytes of bodies; wraps.
    body_bytes: AtomicU64,
    is_lingering: AtomicBool,
    is_aborted: AtomicBool,
    /// Control frames that HTTP/2 still has to its credit.
    control_debt: AtomicU32,
    /// DATA frames sent since the flood guard last took the count.
    data_frames: AtomicU32,
    /// HTTP/2 streams that the client opened and that got no response, less those forgiven.
    unanswered: AtomicU32,
}

impl ConnectionIo {
    /// Reads that moved bytes; wraps.
    pub(crate) fn reads(&self) -> u32 {
        self.reads.load(Relaxed)
    }

    /// Reads and writes that moved bytes; wraps.
    pub(crate) fn io_count(&self) -> u32 {
        self.reads().wrapping_add(self.writes.load(Relaxed))
    }

    pub(crate) fn count_read(&self) {
        add(&self.reads, 1);
    }

    /// A write moved `bytes`.
    pub(crate) fn count_write(&self, bytes: usize) {
        self.is_blocked.store(false, Relaxed);
        add(&self.writes, 1);
        let written = self.written.load(Relaxed).wrapping_add(bytes as u64);
        self.written.store(written, Relaxed);
    }

    /// A write moved nothing: the client has `unacked` bytes of what was written still to take.
    pub(crate) fn set_blocked(&self, unacked: u64) {
        self.is_blocked.store(true, Relaxed);
        self.unacked.store(unacked, Relaxed);
    }

    /// `bytes` of what was written only answer control frames, and are no use of the connection.
    pub(crate) fn exclude_written(&self, bytes: usize) {
        let written = self.written.load(Relaxed).wrapping_sub(bytes as u64);
        self.written.store(written, Relaxed);
    }

    /// The last write waits for the client to take what came before.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Relaxed)
    }

    /// Returns the bytes written so far.
    pub(crate) fn written(&self) -> u64 {
        self.written.load(Relaxed)
    }

    /// Bytes that the client has taken, but for a constant as long as `is_blocked` stays what it is; wraps.
    pub(crate) fn acked(&self) -> u64 {
        self.written
            .load(Relaxed)
            .wrapping_sub(self.unacked.load(Relaxed))
    }

    /// Why the body in progress breaks off, if it does.
    pub(crate) fn violation(&self) -> Option<Violation> {
        let index = self.violation.load(Relaxed).checked_sub(1)?;
        Violation::ALL.get(usize::from(index)).copied()
    }

    /// Has the body in progress break off, if it has not yet.
    pub(crate) fn fail_body(&self, violation: Violation) {
        if self.violation().is_none() {
            self.violation.store(violation as u8 + 1, Relaxed);
        }
    }

    /// The client owes more of a request body, and sends nothing.
    pub(crate) fn awaits_body(&self) -> bool {
        self.awaits_body.load(Relaxed)
    }

    /// A request body has begun, and not ended.
    pub(crate) fn is_in_body(&self) -> bool {
        self.is_in_body.load(Relaxed)
    }

    /// Says whether a request body is in progress, and whether more of it is waited for.
    pub(crate) fn set_body_state(&self, is_in_body: bool, awaits_body: bool) {
        self.is_in_body.store(is_in_body, Relaxed);
        self.awaits_body.store(awaits_body, Relaxed);
    }

    /// Bytes of request bodies; wraps.
    pub(crate) fn body_bytes(&self) -> u64 {
        self.body_bytes.load(Relaxed)
    }

    /// Bytes of a request body have come.
    pub(crate) fn count_body(&self, bytes: usize) {
        let sum = self.body_bytes().wrapping_add(bytes as u64);
        self.body_bytes.store(sum, Relaxed);
    }

    /// The response is sent, and what the client still sends is discarded.
    pub(crate) fn is_lingering(&self) -> bool {
        self.is_lingering.load(Relaxed)
    }

    /// The response is sent; what comes now is discarded.
    pub(crate) fn start_lingering(&self) {
        self.is_lingering.store(true, Relaxed);
    }

    /// The discarded body has ended, and the connection serves the next request.
    pub(crate) fn stop_lingering(&self) {
        self.is_lingering.store(false, Relaxed);
    }

    /// The connection ends now, whatever has not been taken of it.
    pub(crate) fn abort(&self) {
        self.is_aborted.store(true, Relaxed);
    }

    /// Whether the connection ends without waiting for what has not been taken.
    pub(crate) fn is_aborted(&self) -> bool {
        self.is_aborted.load(Relaxed)
    }

    /// Control frames that were not made up for.
    pub(crate) fn control_debt(&self) -> u32 {
        self.control_debt.load(Relaxed)
    }

    pub(crate) fn set_control_debt(&self, debt: u32) {
        self.control_debt.store(debt, Relaxed);
    }

    /// Forgives `count` control frames and unanswered streams, because time has passed.
    pub(crate) fn forgive(&self, count: u32) {
        self.set_control_debt(self.control_debt().saturating_sub(count));
        self.forgive_streams(count);
    }

    /// Counts DATA frames sent to the client, which may answer each with control frames.
    pub(crate) fn count_data_frames(&self, frames: u32) {
        add(&self.data_frames, frames);
    }

    /// Returns the DATA frames sent since the last call.
    pub(crate) fn take_data_frames(&self) -> u32 {
        self.data_frames.swap(0, Relaxed)
    }

    /// Streams without a response: pending, canceled, refused or invalid.
    pub(crate) fn unanswered(&self) -> u32 {
        self.unanswered.load(Relaxed)
    }

    pub(crate) fn count_streams(&self, streams: u32) {
        add(&self.unanswered, streams);
    }

    /// A stream got its response headers. That also forgives another, so a client may cancel half of its requests at any rate.
    pub(crate) fn count_answered(&self) {
        self.forgive_streams(2);
    }

    fn forgive_streams(&self, streams: u32) {
        self.unanswered
            .store(self.unanswered().saturating_sub(streams), Relaxed);
    }
}

fn add(count: &AtomicU32, amount: u32) {
    count.store(count.load(Relaxed).wrapping_add(amount), Relaxed);
}
