//! Decodes a body that the `scanner` module has validated. Does no I/O. The proxy instead uses the `body` module, which validates and
//! decodes in one pass.

use bytes::{Buf as _, Bytes, BytesMut};
use hyper::body::Frame;

use super::Violation;
use super::body::take_trailers;

/// A body decoder, whose state is the framing of the body (RFC 9112 §6.3) and the position in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decoder {
    /// The body has ended.
    Over,
    /// This many bytes of a fixed-length body remain.
    Length(u64),
    /// Expects the size line of a chunk.
    Size,
    /// This many bytes of the current chunk remain.
    Chunk(u64),
    /// Expects the line end after the data of a chunk.
    ChunkEnd,
    /// Expects the trailer section after the last chunk.
    Trailers,
    /// The body continues until the connection closes.
    Rest,
}

impl Decoder {
    /// Creates the decoder for a body of `bytes` bytes.
    pub(crate) fn with_length(bytes: u64) -> Self {
        if bytes == 0 {
            Self::Over
        } else {
            Self::Length(bytes)
        }
    }

    /// Takes the next frame from `unread`. Returns `None` if the body has ended or more input is needed.
    ///
    /// # Errors
    /// A trailer is too large for a `HeaderMap`.
    pub fn next(&mut self, unread: &mut BytesMut) -> Result<Option<Frame<Bytes>>, Violation> {
        let next = self.next_frame(unread);
        self.consume_body_end(unread);
        next
    }

    fn next_frame(&mut self, unread: &mut BytesMut) -> Result<Option<Frame<Bytes>>, Violation> {
        loop {
            match self {
                Self::Over => return Ok(None),
                Self::Length(left) | Self::Chunk(left) => {
                    let taken = usize::try_from(*left).unwrap_or(usize::MAX).min(unread.len());
                    if taken == 0 {
                        return Ok(None);
                    }
                    *left -= taken as u64;
                    if *left == 0 {
                        let is_chunk = matches!(self, Self::Chunk(_));
                        *self = if is_chunk { Self::ChunkEnd } else { Self::Over };
                    }
                    return Ok(Some(Frame::data(unread.split_to(taken).freeze())));
                }
                Self::Rest if unread.is_empty() => return Ok(None),
                Self::Rest => return Ok(Some(Frame::data(unread.split().freeze()))),
                Self::ChunkEnd | Self::Size => {
                    let Some(end) = memchr::memchr(b'\n', unread) else {
                        return Ok(None);
                    };
                    *self = match self {
                        Self::Size => parse_size_line(unread.get(..end).unwrap_or_default()),
                        _ => Self::Size,
                    };
                    unread.advance(end + 1);
                }
                Self::Trailers => {
                    let Some(trailers) = take_trailers(unread)? else {
                        return Ok(None);
                    };
                    *self = Self::Over;
                    if !trailers.is_empty() {
                        return Ok(Some(Frame::trailers(trailers)));
                    }
                }
            }
        }
    }

    /// Consumes the end of the body if it directly follows the data, so that the caller can forward both together.
    fn consume_body_end(&mut self, unread: &mut BytesMut) {
        const CHUNKED_BODY_END: &[u8] = b"\r\n0\r\n\r\n";
        if *self == Self::ChunkEnd && unread.starts_with(CHUNKED_BODY_END) {
            unread.advance(CHUNKED_BODY_END.len());
            *self = Self::Over;
        }
    }
}

/// Returns the state that follows a chunk size line, which may have an extension.
fn parse_size_line(line: &[u8]) -> Decoder {
    let digits = line.iter().map_while(|&b| char::from(b).to_digit(16));
    match digits.fold(0, |size, digit| size << 4 | u64::from(digit)) {
        0 => Decoder::Trailers,
        size => Decoder::Chunk(size),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SAMPLE_CHUNKED_BODY: &[u8] = b"3\r\nabc\r\n0B;x=\"y\"\r\ndefghijklmn\r\n1 \r\no\r\n0\r\n";

    /// Decodes `text` in pieces of `piece_bytes`. Returns the data, the number of trailers and the bytes after the body.
    fn decode_in_pieces(text: &[u8], piece_bytes: usize) -> (String, usize, Vec<u8>) {
        let (mut decoder, mut unread) = (Decoder::Size, BytesMut::new());
        let (mut data, mut trailers) = (Vec::new(), 0);
        for piece in text.chunks(piece_bytes) {
            unread.extend_from_slice(piece);
            while let Some(frame) = decoder.next(&mut unread).unwrap() {
                match frame.into_data() {
                    Ok(part) => data.extend_from_slice(&part),
                    Err(frame) => trailers += frame.into_trailers().unwrap().len(),
                }
            }
        }
        assert_eq!(decoder, Decoder::Over);
        (String::from_utf8(data).unwrap(), trailers, unread.to_vec())
    }

    proptest! {
        #[test]
        fn chunks_are_the_same_however_they_come(piece_bytes in 1_usize..60) {
            for (end, trailers) in [("\r\n", 0), ("X-Sum: 1\r\nx-more:2\r\n\r\n", 2)] {
                let text = [SAMPLE_CHUNKED_BODY, end.as_bytes()].concat();
                let (data, count, left) = decode_in_pieces(&text, piece_bytes);
                prop_assert_eq!((&*data, count, left.len()), ("abcdefghijklmno", trailers, 0));
            }
        }
    }

    #[test]
    fn the_end_is_known_with_the_last_data_where_it_has_come_with_it() {
        let mut decoder = Decoder::Size;
        let mut unread = BytesMut::from(&b"2\r\nok\r\n0\r\n\r\n"[..]);
        assert!(decoder.next(&mut unread).unwrap().is_some());
        assert_eq!((decoder, unread.len()), (Decoder::Over, 0));
    }
}
