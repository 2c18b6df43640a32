//! The HTTP/2 frame meter: its verdict does not depend on how input is split, no complete frame passes that RFC 9113 forbids,
//! and control frames pass only in proportion to useful traffic.
#![no_main]
#![expect(dead_code, reason = "the proxy uses the rest of these private modules")]

#[path = "../../src/proxy/downstream/http2/frame_meter.rs"]
mod frame_meter;
#[path = "../../src/proxy/downstream/http2/open_streams.rs"]
mod open_streams;

use frame_meter::{FrameMeter, FrameViolation};
use libfuzzer_sys::fuzz_target;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const CONTROL_MAX: u32 = 1000;

// The first bytes are the size of a read, the control frames left, and the DATA frames sent to the client.
fuzz_target!(|bytes: &[u8]| {
    let &[size, left, sent, ref frames @ ..] = bytes else {
        return;
    };
    let (left, sent) = (u32::from(left), u32::from(sent % 4));
    let input = [PREFACE, frames].concat();
    let (passed, outcome) = meter(&input, input.len(), left, sent);
    let (split_passed, split_outcome) = meter(&input, usize::from(size).max(1), left, sent);
    assert_eq!(outcome, split_outcome);
    assert_eq!(passed == input.len(), outcome.fault.is_none());
    let complete = complete_frames(&input[PREFACE.len()..passed]);
    assert_eq!(complete, complete_frames(&input[PREFACE.len()..split_passed]));
    complete.iter().for_each(assert_is_allowed);
    assert_is_no_flood(&complete, left + 4 * sent);
});

#[derive(Debug, PartialEq)]
struct Outcome {
    fault: Option<FrameViolation>,
    spent: u32,
    opened: u32,
}

/// Returns the number of bytes that pass in reads of `size` bytes.
fn meter(input: &[u8], size: usize, left: u32, sent: u32) -> (usize, Outcome) {
    let (mut meter, mut spent) = (FrameMeter::new(), CONTROL_MAX - left);
    meter.record_data_frames(sent);
    let mut passed = 0;
    let fault = input.chunks(size).find_map(|piece| {
        let (pass, result) = meter.inspect(piece, &mut spent);
        passed += pass;
        result.err()
    });
    let opened = meter.take_opened_streams();
    (passed, Outcome { fault, spent, opened })
}

#[derive(Debug, PartialEq)]
struct Frame<'a> {
    kind: u8,
    flags: u8,
    stream: u32,
    payload: &'a [u8],
}

fn complete_frames(mut bytes: &[u8]) -> Vec<Frame<'_>> {
    let mut frames = Vec::new();
    while let &[l0, l1, l2, kind, flags, s0, s1, s2, s3, ref rest @ ..] = bytes
        && let Some((payload, rest)) = rest.split_at_checked(u32::from_be_bytes([0, l0, l1, l2]) as usize)
    {
        let stream = u32::from_be_bytes([s0 & 0x7f, s1, s2, s3]);
        frames.push(Frame {
            kind,
            flags,
            stream,
            payload,
        });
        bytes = rest;
    }
    frames
}

/// RFC 9113 §6.3 to §6.9.
fn assert_is_allowed(frame: &Frame<'_>) {
    let length = frame.payload.len();
    let is_window_too_large = |setting: &[u8]| setting[..2] == [0, 4] && setting[2] >= 0x80;
    let is_allowed = match frame.kind {
        2 => length == 5,
        3 | 8 => length == 4,
        4 if frame.flags & 1 == 1 => length == 0,
        4 => length.is_multiple_of(6) && !frame.payload.chunks(6).any(is_window_too_large),
        6 => length == 8,
        _ => true,
    };
    assert!(is_allowed, "{frame:?}");
}

/// A new stream allows 12 control frames, and each KiB of DATA one.
fn assert_is_no_flood(frames: &[Frame<'_>], initial: u32) {
    let (mut control, mut allowed, mut data_bytes, mut last_stream) = (0, initial as usize, 0, 0);
    let mut is_in_block = false;
    for frame in frames {
        match frame.kind {
            0 if !frame.payload.is_empty() || frame.flags & 1 == 1 => data_bytes += frame.payload.len(),
            1 if frame.stream > last_stream => {
                allowed += 12;
                // h2 ends the connection at HEADERS within a header block.
                if !is_in_block {
                    last_stream = frame.stream;
                }
            }
            _ => control += 1,
        }
        if let 1 | 9 = frame.kind {
            is_in_block = frame.flags & 4 == 0;
        }
        assert!(control <= allowed + data_bytes / 1024);
    }
}
