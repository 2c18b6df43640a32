//! Detects floods and invalid lengths among the frames of a client's HTTP/2 connection. Does no I/O; `frame_guard` applies it.
//!
//! h2 bounds what it keeps: streams, header lists, CONTINUATION frames and empty DATA frames. This guard limits frames that
//! cost the sender almost nothing (PING, SETTINGS, PRIORITY, WINDOW_UPDATE, RST_STREAM and unknown types) in proportion to
//! useful traffic, and counts opened streams for the limit in `http2`. It also reports some errors with the code that
//! RFC 9113 requires, where h2 has another or none.

use super::open_streams::{ClientStreams, ClosedStream};

/// The flood limit: the maximum number of control frames in excess of those that useful traffic allows. The count decreases at
/// each tick.
const CONTROL_FLOOD_COUNT_MAX: u32 = 1000;
/// The number of control frames that a client may send for each request. Envoy similarly allows a number of window updates per
/// DATA frame.
const CONTROL_FRAME_CREDIT_PER_REQUEST: u32 = 10;
/// The number of control frames that a client may send for each DATA frame that it is sent. grpc-go answers a DATA frame with
/// up to two `WINDOW_UPDATE` frames, a PING and a SETTINGS. The credit accumulates, because the answers to megabytes of
/// buffered data may arrive together.
const CONTROL_CREDIT_PER_DATA_FRAME: u32 = 4;
/// The number of DATA bytes that a client must send to earn credit for one control frame.
///
/// Credit is per byte, because credit per frame would let one-byte frames offset a flood. gRPC clients need no per-frame
/// credit: they send bandwidth probes only in response to DATA frames that they receive.
const DATA_BYTES_PER_CONTROL_CREDIT: usize = 1024;

/// The length of the HTTP/2 client preface (RFC 9113 §3.4).
const PREFACE_BYTES: usize = 24;
const HEADER_BYTES: usize = 9;
const SETTING_BYTES: usize = 6;
const GOAWAY_BYTES: usize = HEADER_BYTES + 8;

/// Frame types (RFC 9113 §6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const PRIORITY: u8 = 2;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

/// A reason to close the connection. The discriminant is the error code of the GOAWAY (RFC 9113 §7).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameViolation {
    /// A PUSH_PROMISE, which only servers may send (RFC 9113 §8.4). h2 would read its header block first.
    #[error("client sent a PUSH_PROMISE frame")]
    Protocol = 1,
    /// An initial window size above the maximum (RFC 9113 §6.5.2).
    #[error("client sent an out-of-range SETTINGS value")]
    FlowControl = 3,
    /// A frame on a stream that the client has ended or reset (RFC 9113 §5.1).
    #[error("client sent a frame on a stream that it had closed")]
    StreamClosed = 5,
    /// A frame whose length is invalid for its type (RFC 9113 §4.2). h2 reports a different error.
    #[error("client sent a frame with an invalid length")]
    FrameSize = 6,
    /// Too many control frames relative to useful traffic.
    #[error("client sent too many frames (flood protection)")]
    Flood = 11,
}

/// Validates the frame headers of one connection (RFC 9113 §4.1), and counts its control frames. Pure.
#[derive(Debug, Default)]
pub(crate) struct FrameMeter {
    /// The number of bytes before the next frame header.
    bytes_until_next_frame: usize,
    frame_header: [u8; HEADER_BYTES],
    header_bytes_read: usize,
    /// The bytes of the current setting, while a SETTINGS payload is read.
    setting_buffer: [u8; SETTING_BYTES],
    setting_bytes_read: usize,
    streams: ClientStreams,
    /// Whether a header block is incomplete. h2 ensures that only CONTINUATION frames follow.
    is_in_headers: bool,
    /// Streams opened since the guard last took the count.
    opened_stream_count: u32,
    /// The number of control frames that the client may still send without raising the flood count. Sent DATA frames and new
    /// streams add to it.
    control_frame_credit: u32,
    /// The received DATA bytes that have not yet been converted to credit for a control frame.
    uncredited_data_bytes: usize,
    /// The bytes of replies to control frames that have not been written yet.
    unsent_control_reply_bytes: usize,
}

impl FrameMeter {
    pub(crate) fn new() -> Self {
        Self {
            bytes_until_next_frame: PREFACE_BYTES,
            ..Self::default()
        }
    }

    /// Checks the frames that begin in `bytes`, the next input of the connection. Returns the number of bytes that may be
    /// passed on to h2, and any violation. `debt` is the flood count: the control frames in excess of those that useful traffic
    /// allows.
    pub(crate) fn inspect(&mut self, bytes: &[u8], debt: &mut u32) -> (usize, Result<(), FrameViolation>) {
        let mut rest = bytes;
        while !rest.is_empty() {
            let at = bytes.len() - rest.len();
            let (skipped, after) = rest.split_at(self.bytes_until_next_frame.min(rest.len()));
            if self.is_in_settings()
                && let Err(error) = self.read_settings(skipped)
            {
                return (at, Err(error));
            }
            self.bytes_until_next_frame -= skipped.len();
            let (part, after) = after.split_at(after.len().min(HEADER_BYTES - self.header_bytes_read));
            for byte in part {
                if let Some(slot) = self.frame_header.get_mut(self.header_bytes_read) {
                    *slot = *byte;
                }
                self.header_bytes_read += 1;
            }
            if self.header_bytes_read == HEADER_BYTES {
                self.header_bytes_read = 0;
                if let Err(error) = self.check_frame(debt) {
                    return (bytes.len() - rest.len() + skipped.len(), Err(error));
                }
            }
            rest = after;
        }
        (bytes.len(), Ok(()))
    }

    /// Records a write of `bytes` bytes, and returns how many of them are replies to control frames. The other bytes are useful
    /// output, which reduces the flood count `debt`.
    pub(crate) fn record_write(&mut self, bytes: usize, debt: &mut u32) -> usize {
        let replies = bytes.min(self.unsent_control_reply_bytes);
        self.unsent_control_reply_bytes -= replies;
        let useful = bytes - replies;
        if useful > 0 {
            let refund = u32::try_from(useful / 1024).unwrap_or(u32::MAX).saturating_add(2);
            *debt = debt.saturating_sub(refund);
        }
        replies
    }

    /// Grants credit for the control frames that the client may send in response to `frames` DATA frames.
    pub(crate) fn record_data_frames(&mut self, frames: u32) {
        let earned = frames.saturating_mul(CONTROL_CREDIT_PER_DATA_FRAME);
        self.control_frame_credit = self.control_frame_credit.saturating_add(earned);
    }

    /// Returns the number of streams opened since the last call.
    pub(crate) fn take_opened_streams(&mut self) -> u32 {
        std::mem::take(&mut self.opened_stream_count)
    }

    fn count_control_frame(&mut self, debt: &mut u32) {
        match self.control_frame_credit.checked_sub(1) {
            Some(credit) => self.control_frame_credit = credit,
            None => *debt += 1,
        }
    }

    /// Returns the GOAWAY frame that reports `error` to the client (RFC 9113 §6.8).
    pub(crate) fn encode_goaway(&self, error: FrameViolation) -> [u8; GOAWAY_BYTES] {
        let mut frame = [0; GOAWAY_BYTES];
        let (head, payload) = frame.split_at_mut(HEADER_BYTES);
        head.copy_from_slice(&[0, 0, 8, 7, 0, 0, 0, 0, 0]);
        let (stream, code) = payload.split_at_mut(4);
        stream.copy_from_slice(&self.streams.last_id().to_be_bytes());
        code.copy_from_slice(&(error as u32).to_be_bytes());
        frame
    }

    /// Returns whether the bytes being skipped are a SETTINGS payload. The preface precedes any frame header, so it never
    /// matches.
    fn is_in_settings(&self) -> bool {
        let [.., kind, _, _, _, _, _] = self.frame_header;
        self.header_bytes_read == 0 && kind == SETTINGS
    }

    fn read_settings(&mut self, payload: &[u8]) -> Result<(), FrameViolation> {
        const INITIAL_WINDOW_SETTING_ID: [u8; 2] = [0, 4];
        for byte in payload {
            if let Some(slot) = self.setting_buffer.get_mut(self.setting_bytes_read) {
                *slot = *byte;
            }
            self.setting_bytes_read += 1;
            if self.setting_bytes_read == SETTING_BYTES {
                self.setting_bytes_read = 0;
                let [a, b, high, ..] = self.setting_buffer;
                if [a, b] == INITIAL_WINDOW_SETTING_ID && high >= 0x80 {
                    return Err(FrameViolation::FlowControl);
                }
            }
        }
        Ok(())
    }

    fn check_frame(&mut self, debt: &mut u32) -> Result<(), FrameViolation> {
        const ACK: u8 = 1;
        const END_STREAM: u8 = 1;
        const END_HEADERS: u8 = 4;
        let [l0, l1, l2, kind, flags, s0, s1, s2, s3] = self.frame_header;
        self.bytes_until_next_frame = usize::from(l0) << 16 | usize::from(l1) << 8 | usize::from(l2);
        self.setting_bytes_read = 0;
        if !is_valid_length(kind, flags & ACK != 0, self.bytes_until_next_frame) {
            return Err(FrameViolation::FrameSize);
        }
        let stream = u32::from_be_bytes([s0 & 0x7f, s1, s2, s3]);
        let is_new = stream > self.streams.last_id();
        if !self.is_in_headers {
            self.track_stream(kind, flags & END_STREAM != 0, stream)?;
        }
        if let HEADERS | CONTINUATION = kind {
            self.is_in_headers = flags & END_HEADERS == 0;
        }
        match kind {
            // An empty DATA frame without END_STREAM counts as a control frame.
            DATA if self.bytes_until_next_frame > 0 || flags & END_STREAM != 0 => {
                let bytes = self.uncredited_data_bytes + self.bytes_until_next_frame;
                self.uncredited_data_bytes = bytes % DATA_BYTES_PER_CONTROL_CREDIT;
                let refund = u32::try_from(bytes / DATA_BYTES_PER_CONTROL_CREDIT).unwrap_or(0);
                *debt = debt.saturating_sub(refund);
            }
            HEADERS if is_new => {
                *debt = debt.saturating_sub(CONTROL_FRAME_CREDIT_PER_REQUEST);
                self.opened_stream_count += 1;
                // Grant credit for the stream's RST_STREAM and trailers. They may arrive much later, in a burst with those of
                // other streams.
                self.control_frame_credit = self.control_frame_credit.saturating_add(2);
            }
            // These frames and their acknowledgments count as control frames. The replies do not count as useful output.
            SETTINGS | PING => {
                self.count_control_frame(debt);
                if flags & ACK == 0 {
                    self.unsent_control_reply_bytes += HEADER_BYTES + if kind == PING { 8 } else { 0 };
                }
            }
            _ => self.count_control_frame(debt),
        }
        if *debt > CONTROL_FLOOD_COUNT_MAX {
            return Err(FrameViolation::Flood);
        }
        Ok(())
    }

    /// Tracks the streams that the client has not ended yet.
    fn track_stream(&mut self, kind: u8, ends: bool, stream: u32) -> Result<(), FrameViolation> {
        let tracked = match kind {
            HEADERS => self.streams.on_headers(stream, ends),
            DATA => self.streams.on_data(stream, ends),
            RST_STREAM => {
                self.streams.on_reset(stream);
                Ok(())
            }
            PUSH_PROMISE => return Err(FrameViolation::Protocol),
            _ => Ok(()),
        };
        tracked.map_err(|ClosedStream| FrameViolation::StreamClosed)
    }
}

/// Whether a frame of `kind` can have a payload of `bytes` (RFC 9113 §6).
fn is_valid_length(kind: u8, is_ack: bool, bytes: usize) -> bool {
    match kind {
        PRIORITY => bytes == 5,
        RST_STREAM | WINDOW_UPDATE => bytes == 4,
        PING => bytes == 8,
        SETTINGS => bytes.is_multiple_of(SETTING_BYTES) && !(is_ack && bytes > 0),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode_frame(kind: u8, flags: u8, payload: usize) -> Vec<u8> {
        let length = u32::try_from(payload).unwrap().to_be_bytes();
        let mut frame = vec![length[1], length[2], length[3], kind, flags, 0, 0, 0, 1];
        frame.resize(HEADER_BYTES + payload, 0);
        frame
    }

    /// Gives each HEADERS in `bytes` the next stream, and other frames the last one.
    fn assign_stream_ids(mut bytes: &mut [u8], stream: &mut u32) {
        while let [l0, l1, l2, kind, _, s0, s1, s2, s3, rest @ ..] = bytes {
            *stream += if *kind == HEADERS { 2 } else { 0 };
            [*s0, *s1, *s2, *s3] = stream.to_be_bytes();
            let length = usize::from(*l0) << 16 | usize::from(*l1) << 8 | usize::from(*l2);
            bytes = &mut rest[length..];
        }
    }

    /// Returns how many copies of `frame`, each preceded by `before`, are accepted; at most 5,000.
    fn count_accepted_frames(before: &[u8], frame: &[u8], written: usize) -> usize {
        let (mut meter, mut debt, mut stream) = (FrameMeter::new(), 0, 1);
        let (mut before, mut frame) = (before.to_vec(), frame.to_vec());
        meter.inspect(&[0; PREFACE_BYTES], &mut debt).1.unwrap();
        let one = |_: &usize| {
            assign_stream_ids(&mut before, &mut stream);
            assign_stream_ids(&mut frame, &mut stream);
            let read = meter.inspect(&before, &mut debt).1;
            let read = read.and_then(|()| meter.inspect(&frame, &mut debt).1);
            meter.record_write(written, &mut debt);
            read.is_ok()
        };
        (0..5000).take_while(one).count()
    }

    #[test]
    fn frames_that_bring_nothing_are_bounded_and_those_of_a_used_connection_are_not() {
        let headers = encode_frame(1, 5, 20);
        // Each PING gets a reply, but the replies do not count as useful traffic.
        assert_eq!(count_accepted_frames(&[], &encode_frame(6, 0, 8), 17), 1000);
        assert_eq!(count_accepted_frames(&[], &encode_frame(4, 0, 0), 9), 1000);
        assert_eq!(count_accepted_frames(&[], &encode_frame(2, 0, 5), 0), 1000);
        assert_eq!(count_accepted_frames(&[], &encode_frame(0, 0, 0), 0), 1000);
        assert_eq!(count_accepted_frames(&[], &encode_frame(0xfa, 0, 100), 0), 1000);
        // Resets without streams. Streams without a response are limited in `http2`.
        assert_eq!(count_accepted_frames(&[], &encode_frame(3, 0, 4), 0), 1000);
        assert_eq!(count_accepted_frames(&headers, &encode_frame(3, 0, 4), 0), 5000);
        // Two legitimate patterns: a download with two window updates per DATA frame, and requests that are each followed by
        // pings.
        assert_eq!(
            count_accepted_frames(&encode_frame(8, 0, 4), &encode_frame(8, 0, 4), 16 * 1024),
            5000
        );
        assert_eq!(
            count_accepted_frames(&headers, &encode_frame(6, 0, 8).repeat(9), 9 * 17),
            5000
        );
        // DATA frames with a payload, and empty ones with END_STREAM, are not limited.
        assert_eq!(count_accepted_frames(&[], &encode_frame(0, 0, 10), 0), 5000);
        assert_eq!(count_accepted_frames(&[], &encode_frame(0, 1, 0), 0), 5000);
    }

    #[test]
    fn received_data_allows_pings_by_its_bytes_and_not_by_its_frames() {
        let ping = encode_frame(PING, 0, 8);
        assert_eq!(count_accepted_frames(&encode_frame(DATA, 0, 1), &ping, 17), 1000);
        assert_eq!(count_accepted_frames(&encode_frame(DATA, 1, 0), &ping, 17), 1000);
        assert_eq!(
            count_accepted_frames(&encode_frame(DATA, 0, 1024), &ping, 17),
            5000
        );
        assert_eq!(
            count_accepted_frames(&encode_frame(DATA, 0, 128).repeat(8), &ping, 17),
            5000
        );
    }

    #[test]
    fn sent_data_frames_allow_their_answers_however_late_these_arrive() {
        let (mut meter, mut debt) = (FrameMeter::new(), 0);
        meter.record_data_frames(2000);
        let reply_bytes = [encode_frame(8, 0, 4).repeat(3), encode_frame(6, 0, 8)].concat();
        let bytes = [vec![0; PREFACE_BYTES], reply_bytes.repeat(2250)].concat();
        assert_eq!(meter.inspect(&bytes, &mut debt).1, Ok(()));
        assert_eq!(
            meter.inspect(&encode_frame(8, 0, 4), &mut debt).1,
            Err(FrameViolation::Flood)
        );
    }

    #[test]
    fn where_reads_split_does_not_matter() {
        let bytes = [vec![0; PREFACE_BYTES], encode_frame(6, 0, 8).repeat(1001)].concat();
        for size in [1, 7, 9, 17, 1000] {
            let (mut meter, mut debt) = (FrameMeter::new(), 0);
            let mut pieces = bytes.chunks(size);
            let flooded = pieces.any(|piece| meter.inspect(piece, &mut debt).1.is_err());
            assert!(flooded && debt == 1001, "{size}");
        }
    }

    #[test]
    fn a_frame_that_no_client_may_send_ends_the_connection_before_it_passes() {
        let settings = |id: u8, high: u8| [encode_frame(4, 0, 0), vec![0, id, high, 0, 0, 0]].concat();
        let mut window = settings(4, 0x80);
        window[2] = 6;
        let mut largest = settings(4, 0x7f);
        largest[2] = 6;
        for (bytes, accepted, expected) in [
            (encode_frame(6, 0, 7), 0, Err(FrameViolation::FrameSize)),
            (encode_frame(2, 0, 4), 0, Err(FrameViolation::FrameSize)),
            (encode_frame(3, 0, 5), 0, Err(FrameViolation::FrameSize)),
            (encode_frame(4, 0, 5), 0, Err(FrameViolation::FrameSize)),
            (encode_frame(4, 1, 6), 0, Err(FrameViolation::FrameSize)),
            (encode_frame(8, 0, 3), 0, Err(FrameViolation::FrameSize)),
            (encode_frame(5, 4, 10), 0, Err(FrameViolation::Protocol)),
            (encode_frame(0, 0, 10), 0, Err(FrameViolation::StreamClosed)),
            (encode_frame(1, 5, 10), 0, Err(FrameViolation::StreamClosed)),
            (window, HEADER_BYTES, Err(FrameViolation::FlowControl)),
            (largest.clone(), largest.len(), Ok(())),
        ] {
            let (mut meter, mut debt) = (FrameMeter::new(), 0);
            let opening = [vec![0; PREFACE_BYTES], encode_frame(1, 5, 3)].concat();
            let (pass, result) = meter.inspect(&[opening.clone(), bytes].concat(), &mut debt);
            assert_eq!((pass - opening.len(), result), (accepted, expected));
            let goaway = meter.encode_goaway(FrameViolation::FrameSize);
            assert_eq!(goaway, [0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 6]);
        }
    }
}
