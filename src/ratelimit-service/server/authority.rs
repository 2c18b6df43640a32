//! Accepts any `:authority` on HTTP/2 connections, as grpc-go does.
//!
//! By default, Envoy sends its cluster name as the authority, such as Istio's `outbound|8081||ratelimit`. The `h2` crate resets
//! streams with such a value, and Envoy would then admit every request. The service never reads the authority, so this module
//! replaces each literal authority before `h2` sees it. The replacement has the same length, which keeps the HPACK tables of
//! both ends synchronized (RFC 7541, section 4.1).

use std::io::{self, IoSlice};
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BufMut as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::stream::Stream;

// RFC 9113, sections 3.4, 4.1 and 6.2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD_BYTES: usize = 9;
const FRAME_BYTES_MAX: usize = 16_384;
const HEADERS_FRAME: u8 = 1;
const PADDED_FLAG: u8 = 0x08;
const PRIORITY_FLAG: u8 = 0x20;

/// The index of `:authority` in HPACK's static table.
const HPACK_AUTHORITY_INDEX: usize = 1;
/// The number of Huffman codes of each bit length (RFC 7541, appendix B). HPACK's Huffman code is canonical, so this table is
/// enough to count the symbols in an encoded string.
const HUFFMAN_COUNTS_BY_LENGTH: [u32; 31] = [
    0, 0, 0, 0, 0, 10, 26, 32, 6, 0, 5, 3, 2, 6, 2, 3, 0, 0, 0, 3, 8, 13, 26, 29, 12, 4, 15, 19, 29, 0, 4,
];

/// A connection that replaces the `:authority` of incoming HTTP/2 requests with a valid placeholder.
pub(crate) struct AuthorityRewriter {
    stream: Box<dyn Stream>,
    filter: FrameFilter,
}

/// Rewrites `:authority` in a stream of bytes, without I/O. Buffers at most one incomplete frame.
#[derive(Default)]
struct FrameFilter {
    input: BytesMut,
    output: BytesMut,
    state: FilterState,
}

#[derive(Clone, Copy, Default)]
enum FilterState {
    #[default]
    AwaitingPreface,
    /// The number of bytes that remain before the next frame starts.
    BytesUntilNextFrame(usize),
    Http1Passthrough,
}

impl AuthorityRewriter {
    pub(crate) fn new(stream: Box<dyn Stream>) -> Self {
        let filter = FrameFilter::default();
        Self { stream, filter }
    }
}

impl FrameFilter {
    fn push(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
        while !self.input.is_empty() {
            self.state = match self.state {
                FilterState::AwaitingPreface if self.input.starts_with(PREFACE) => {
                    FilterState::BytesUntilNextFrame(PREFACE.len())
                }
                FilterState::AwaitingPreface if PREFACE.starts_with(&self.input) => return,
                FilterState::AwaitingPreface | FilterState::Http1Passthrough => {
                    self.pass_through(usize::MAX);
                    FilterState::Http1Passthrough
                }
                FilterState::BytesUntilNextFrame(0) => match self.process_frame_start() {
                    Some(rest) => FilterState::BytesUntilNextFrame(rest),
                    None => return,
                },
                FilterState::BytesUntilNextFrame(rest) => {
                    FilterState::BytesUntilNextFrame(rest - self.pass_through(rest))
                }
            };
        }
    }

    fn pass_through(&mut self, bytes_max: usize) -> usize {
        let count = self.input.len().min(bytes_max);
        self.output.extend_from_slice(&self.input[..count]);
        self.input.advance(count);
        count
    }

    /// Starts processing the next frame, and rewrites its authority, if any. Returns how many more bytes of the frame must be
    /// passed on unchanged, or `None` if more input is needed.
    fn process_frame_start(&mut self) -> Option<usize> {
        let &[high, middle, low, kind, flags, ..] = self.input.first_chunk::<FRAME_HEAD_BYTES>()?;
        let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
        let end = FRAME_HEAD_BYTES + length;
        if kind != HEADERS_FRAME || length > FRAME_BYTES_MAX {
            return Some(end);
        }
        let frame = self.input.get(..end)?;
        let padding = frame.get(FRAME_HEAD_BYTES).filter(|_| flags & PADDED_FLAG != 0);
        let padding = padding.map(|bytes| usize::from(*bytes));
        let priority_bytes = if flags & PRIORITY_FLAG != 0 { 5 } else { 0 };
        let offset = FRAME_HEAD_BYTES + usize::from(padding.is_some()) + priority_bytes;
        let bytes = &frame[..end.saturating_sub(padding.unwrap_or(0))];
        let mut block = HeaderBlock { bytes, offset };
        let Some((value, characters)) = block.find_authority() else {
            return Some(end);
        };
        let replacement = placeholder_authority(characters);
        let length = length - value.len() + replacement.len();
        if length > FRAME_BYTES_MAX {
            return Some(end);
        }
        self.output.put_uint(length as u64, 3);
        self.output.extend_from_slice(&frame[3..value.start]);
        self.output.extend_from_slice(&replacement);
        self.input.advance(value.end);
        Some(end - value.end)
    }
}

/// A cursor over the first fragment of an HPACK header block.
struct HeaderBlock<'a> {
    bytes: &'a [u8],
    offset: usize,
}

impl<'a> HeaderBlock<'a> {
    /// Returns the position and the decoded length of a literal authority (RFC 7541, section 6).
    fn find_authority(&mut self) -> Option<(Range<usize>, usize)> {
        loop {
            let (prefix_bits, is_literal) = match *self.bytes.get(self.offset)? {
                0x80.. => (7, false),
                0x40.. => (6, true),
                0x20.. => (5, false),
                _ => (4, true),
            };
            let index = self.read_integer(prefix_bits)?;
            if !is_literal {
                continue;
            }
            let is_authority = index == HPACK_AUTHORITY_INDEX
                || (index == 0 && self.read_string()? == (false, b":authority"));
            let start = self.offset;
            let (is_huffman, text) = self.read_string()?;
            if is_authority {
                let characters = match is_huffman {
                    true => count_symbols(text),
                    false => text.len(),
                };
                return Some((start..self.offset, characters));
            }
        }
    }

    /// Reads an HPACK integer (RFC 7541, section 5.1). At most 21 bits may follow its prefix of `prefix_bits` bits.
    fn read_integer(&mut self, prefix_bits: u32) -> Option<usize> {
        let mask = (1 << prefix_bits) - 1;
        let mut value = self.read_byte()? & mask;
        if value < mask {
            return Some(value);
        }
        for shift in [0, 7, 14] {
            let byte = self.read_byte()?;
            value += (byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    /// Returns whether a string is Huffman-coded, and its bytes (section 5.2).
    fn read_string(&mut self) -> Option<(bool, &'a [u8])> {
        let is_huffman = *self.bytes.get(self.offset)? >= 0x80;
        let length = self.read_integer(7)?;
        self.offset += length;
        Some((is_huffman, self.bytes.get(self.offset - length..self.offset)?))
    }

    fn read_byte(&mut self) -> Option<usize> {
        self.offset += 1;
        self.bytes.get(self.offset - 1).copied().map(usize::from)
    }
}

fn count_symbols(huffman: &[u8]) -> usize {
    let bytes = huffman.iter();
    let bits = bytes.flat_map(|byte| (0..8).rev().map(move |shift| u32::from(byte >> shift & 1)));
    // `rank` is the position of the bits read so far among all bit strings of that length, excluding those that start with a
    // shorter code.
    let (mut symbols, mut length, mut rank) = (0, 0, 0);
    for bit in bits {
        (length, rank) = (length + 1, 2 * rank + bit);
        match rank.checked_sub(HUFFMAN_COUNTS_BY_LENGTH[length]) {
            Some(beyond) => rank = beyond,
            None => (symbols, length, rank) = (symbols + 1, 0, 0),
        }
    }
    symbols
}

/// Encodes a valid placeholder authority of `length` characters as an HPACK string.
fn placeholder_authority(length: usize) -> Vec<u8> {
    let mut bytes = vec![length.min(0x7f) as u8];
    if let Some(rest) = length.checked_sub(0x7f) {
        prost::encoding::encode_varint(rest as u64, &mut bytes);
    }
    bytes.resize(bytes.len() + length, b'a');
    bytes
}

impl AsyncRead for AuthorityRewriter {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, filter } = self.get_mut();
        let start = to.filled().len();
        while filter.output.is_empty() {
            ready!(Pin::new(&mut *stream).poll_read(cx, to))?;
            if to.filled().len() == start {
                return Poll::Ready(Ok(()));
            }
            filter.push(&to.filled()[start..]);
            to.set_filled(start);
        }
        let count = filter.output.len().min(to.remaining());
        to.put_slice(&filter.output[..count]);
        filter.output.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for AuthorityRewriter {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Filters `frames` as the start of an HTTP/2 connection.
pub(crate) fn filter_for_fuzzing(frames: &[u8]) {
    FrameFilter::default().push(&[PREFACE, frames].concat());
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encode_frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [
            &payload.len().to_be_bytes()[5..],
            &[kind, flags, 0, 0, 0, 1],
            payload,
        ]
        .concat()
    }

    fn filter_in_chunks(bytes: &[u8], chunk: usize) -> Vec<u8> {
        let mut filter = FrameFilter::default();
        bytes.chunks(chunk).for_each(|chunk| filter.push(chunk));
        filter.output.to_vec()
    }

    #[test]
    fn literal_authorities_are_replaced_by_as_many_letters_however_the_bytes_arrive() {
        let long = |letter| [&b"\x01\x7f\x49"[..], &[letter; 200]].concat();
        let cases: [(u8, &[u8], &[u8]); 6] = [
            // `www.example.com` in RFC 7541, C.4.1.
            (
                0,
                b"\x82\x86\x84\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff",
                b"\x82\x86\x84\x41\x0faaaaaaaaaaaaaaa",
            ),
            (
                0,
                b"\x3f\xe1\x1f\x44\x01/\x41\x03a|b\xbe",
                b"\x3f\xe1\x1f\x44\x01/\x41\x03aaa\xbe",
            ),
            (0, b"\x40\x0a:authority\x02%2", b"\x40\x0a:authority\x02aa"),
            (
                PADDED_FLAG | PRIORITY_FLAG,
                b"\x02\0\0\0\0\x10\x11\x01|\0\0",
                b"\x02\0\0\0\0\x10\x11\x01a\0\0",
            ),
            (0, &long(b'|'), &long(b'a')),
            (0, b"\x83\xbe\x40\x02te\x01|", b"\x83\xbe\x40\x02te\x01|"),
        ];
        for (flags, before, after) in cases {
            let connection = |block| {
                [
                    PREFACE,
                    &encode_frame(0, 0, before),
                    &encode_frame(HEADERS_FRAME, flags, block).repeat(2),
                ]
                .concat()
            };
            for chunk in [1, 7, 1_000] {
                assert_eq!(
                    filter_in_chunks(&connection(before), chunk),
                    connection(after),
                    "{before:?}"
                );
            }
        }
        let http1 = b"POST /v1/check HTTP/1.1\r\nHost: a|b\r\n\r\n";
        assert_eq!(filter_in_chunks(http1, 1), http1);
    }

    #[test]
    fn the_huffman_code_is_complete() {
        assert_eq!(HUFFMAN_COUNTS_BY_LENGTH.iter().sum::<u32>(), 257);
        assert_eq!(
            HUFFMAN_COUNTS_BY_LENGTH
                .iter()
                .fold(0, |leaves, codes| 2 * leaves + codes),
            1 << 30
        );
    }

    proptest! {
        #[test]
        fn any_header_block_stays_one_whole_frame(flags: u8, block in prop::collection::vec(any::<u8>(), 0..64)) {
            let output = filter_in_chunks(&[PREFACE, &encode_frame(HEADERS_FRAME, flags, &block)].concat(), 5);
            let payload = &output[PREFACE.len() + FRAME_HEAD_BYTES..];
            prop_assert_eq!(&output, &[PREFACE, &encode_frame(HEADERS_FRAME, flags, payload)].concat());
        }
    }
}
