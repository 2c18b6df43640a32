//! Validates and decodes the body of a message. Does no I/O.

use bytes::{Buf as _, Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue};
use hyper::body::{Frame, SizeHint};

use super::chunk::{ChunkPart, ChunkScanner};
use super::limits::Limits;
use super::violation::Violation;

/// The unread part of a body (RFC 9112 §6.3).
#[derive(Debug, Default)]
pub(crate) enum BodyReader {
    #[default]
    Done,
    /// The number of bytes that remain, which is never zero.
    Length(u64),
    /// A chunked body. The state is boxed, because responses are moved often.
    Chunked(Box<ChunkedBody>),
    UntilClose,
    /// The body is invalid, and nothing more is read.
    Failed(Violation),
}

/// The state of a chunked body.
#[derive(Debug)]
pub(crate) struct ChunkedBody {
    scanner: ChunkScanner,
    limits: Limits,
    /// Validated bytes of the trailer section, which stays buffered until it is complete.
    trailer_bytes: usize,
    /// The saved progress of the [`BodyReader::ends_within`] lookahead: its scanner and its offset in the buffer. Reset when
    /// input is consumed.
    lookahead: Option<Result<(ChunkScanner, usize), Violation>>,
}

impl BodyReader {
    pub(super) fn with_length(bytes: u64) -> Self {
        if bytes == 0 {
            Self::Done
        } else {
            Self::Length(bytes)
        }
    }

    pub(super) fn chunked(scanner: ChunkScanner, limits: &Limits) -> Self {
        Self::Chunked(Box::new(ChunkedBody {
            scanner,
            limits: *limits,
            trailer_bytes: 0,
            lookahead: None,
        }))
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self, Self::Done)
    }

    pub(crate) fn size_hint(&self) -> SizeHint {
        match self {
            Self::Done => SizeHint::with_exact(0),
            Self::Length(left) => SizeHint::with_exact(*left),
            _ => SizeHint::default(),
        }
    }

    /// Returns whether `unread` contains all the rest of the body, without consuming it. Only new bytes are scanned, so between
    /// calls of [`Self::next`] the caller may only append to `unread`.
    ///
    /// # Errors
    /// The buffered part of the body is invalid.
    pub(crate) fn ends_within(&mut self, unread: &[u8]) -> Result<bool, Violation> {
        match self {
            Self::Done => Ok(true),
            Self::Length(left) => Ok(*left <= unread.len() as u64),
            Self::Chunked(chunks) => chunks.ends_within(unread),
            Self::UntilClose => Ok(false),
            Self::Failed(violation) => Err(*violation),
        }
    }

    /// Takes the next frame from `unread`. `None` if the body is over or more input is needed.
    ///
    /// # Errors
    /// The framing is invalid or exceeds a limit. Later calls return the same error.
    pub(crate) fn next(&mut self, unread: &mut BytesMut) -> Result<Option<Frame<Bytes>>, Violation> {
        match self {
            Self::Done => Ok(None),
            Self::Failed(violation) => Err(*violation),
            _ if unread.is_empty() => Ok(None),
            Self::Length(left) => {
                let taken = usize::try_from(*left).unwrap_or(usize::MAX).min(unread.len());
                *self = Self::with_length(*left - taken as u64);
                Ok(Some(Frame::data(unread.split_to(taken).freeze())))
            }
            Self::UntilClose => Ok(Some(Frame::data(unread.split().freeze()))),
            Self::Chunked(chunks) => {
                let next = chunks.next(unread);
                match next {
                    Err(violation) => *self = Self::Failed(violation),
                    Ok(_) if chunks.scanner.is_done() => *self = Self::Done,
                    Ok(_) => {}
                }
                next
            }
        }
    }
}

impl ChunkedBody {
    fn ends_within(&mut self, unread: &[u8]) -> Result<bool, Violation> {
        let (mut scanner, at) = self.lookahead.unwrap_or(Ok((self.scanner, self.trailer_bytes)))?;
        let (scanned, result) = scanner.scan(unread.get(at..).unwrap_or_default(), &self.limits);
        self.lookahead = Some(result.map(|()| (scanner, at + scanned)));
        result.map(|()| scanner.is_done())
    }

    fn next(&mut self, unread: &mut BytesMut) -> Result<Option<Frame<Bytes>>, Violation> {
        self.lookahead = None;
        loop {
            let part = self.scanner.part();
            let rest = unread.get(self.trailer_bytes..).unwrap_or_default();
            let (scanned, result) = self.scanner.scan_part(rest, &self.limits);
            result?;
            match part {
                _ if scanned == 0 => return Ok(None),
                ChunkPart::Framing => unread.advance(scanned),
                ChunkPart::Data => {
                    let data = unread.split_to(scanned).freeze();
                    self.take_terminator_if_next(unread);
                    return Ok(Some(Frame::data(data)));
                }
                ChunkPart::Trailers if self.scanner.is_done() => {
                    let trailers = take_trailers(unread)?.filter(|trailers| !trailers.is_empty());
                    return Ok(trailers.map(Frame::trailers));
                }
                ChunkPart::Trailers => self.trailer_bytes += scanned,
            }
        }
    }

    /// Consumes the body's terminator if it is next in `unread`, so that the last data and the end of the body can be forwarded
    /// in one write or frame.
    fn take_terminator_if_next(&mut self, unread: &mut BytesMut) {
        const END: &[u8] = b"\r\n0\r\n\r\n";
        let mut scanner = self.scanner;
        if unread.starts_with(END) && scanner.scan(END, &self.limits).1.is_ok() && scanner.is_done() {
            unread.advance(END.len());
            self.scanner = scanner;
        }
    }
}

/// Removes the trailer section from `unread` and parses it. Returns `None` if it is incomplete.
pub(super) fn take_trailers(unread: &mut BytesMut) -> Result<Option<HeaderMap>, Violation> {
    // A sender may write one byte at a time, so nothing is parsed until the section is complete.
    if !unread.starts_with(b"\r\n") && memchr::memmem::find(unread, b"\n\r\n").is_none() {
        return Ok(None);
    }
    let (mut trailers, mut at) = (HeaderMap::new(), 0);
    while let Some(length) = memchr::memchr(b'\n', unread.get(at..).unwrap_or_default()) {
        let line = unread.get(at..at + length).unwrap_or_default().trim_ascii();
        at += length + 1;
        if line.is_empty() {
            unread.advance(at);
            return Ok(Some(trailers));
        }
        let invalid = || Violation::Trailer;
        let colon = memchr::memchr(b':', line).ok_or_else(invalid)?;
        let (name, value) = line.split_at(colon);
        let value = value.get(1..).unwrap_or_default().trim_ascii();
        let name = HeaderName::from_bytes(name).map_err(|_| invalid())?;
        let value = HeaderValue::from_bytes(value).map_err(|_| invalid())?;
        trailers.try_append(name, value).map_err(|_| invalid())?;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits {
        request_line_bytes_max: 0,
        head_bytes_max: 100,
        fields_max: 2,
        body_bytes_max: 100,
    };
    const SAMPLE_CHUNKED_BODY: &str = "3\r\nabc\r\n0B;x=\"y\"\r\ndefghijklmn\r\n1 \r\no\r\n0\r\n";

    fn response_body_reader() -> BodyReader {
        BodyReader::chunked(ChunkScanner::for_response(), &LIMITS)
    }

    /// Reads `text` in pieces of `size` bytes. Returns the data, the number of trailers and the bytes after the body.
    fn read_in_pieces(text: &str, size: usize) -> (Vec<u8>, usize, BytesMut) {
        let (mut body, mut unread) = (response_body_reader(), BytesMut::new());
        let (mut data, mut trailers) = (Vec::new(), 0);
        for piece in text.as_bytes().chunks(size) {
            unread.extend_from_slice(piece);
            let ends = body.ends_within(&unread).unwrap();
            while let Some(frame) = body.next(&mut unread).unwrap() {
                match frame.into_data() {
                    Ok(part) => data.extend_from_slice(&part),
                    Err(frame) => trailers += frame.into_trailers().unwrap().len(),
                }
            }
            assert_eq!(body.is_done(), ends);
        }
        assert!(body.is_done());
        (data, trailers, unread)
    }

    #[test]
    fn chunks_are_the_same_however_they_are_split() {
        for (end, trailers) in [("\r\n", 0), ("X-Sum: 1\r\nx-more:2\r\n\r\n", 2)] {
            let text = format!("{SAMPLE_CHUNKED_BODY}{end}next");
            for size in 1..=text.len() {
                let expected = (b"abcdefghijklmno".to_vec(), trailers, "next".into());
                assert_eq!(read_in_pieces(&text, size), expected, "{size}");
            }
        }
    }

    #[test]
    fn looking_ahead_scans_each_byte_once() {
        let text = format!("{SAMPLE_CHUNKED_BODY}X-Sum: 1\r\n\r\n");
        let (mut body, mut unread) = (response_body_reader(), Vec::new());
        for byte in text.bytes() {
            // A second scan would reject the bytes that are overwritten here.
            unread.fill(0);
            unread.push(byte);
            assert_eq!(body.ends_within(&unread), Ok(unread.len() == text.len()));
        }
    }

    #[test]
    fn looking_ahead_remembers_a_violation() {
        let mut body = response_body_reader();
        assert_eq!(body.ends_within(b"2\n"), Err(Violation::Chunk));
        assert_eq!(body.ends_within(b"2\n\r\nok\r\n0\r\n\r\n"), Err(Violation::Chunk));
    }

    #[test]
    fn the_last_data_ends_the_body_if_the_end_arrived_with_it() {
        let (mut body, mut unread) = (response_body_reader(), BytesMut::from("2\r\nok\r\n0\r\n\r\n"));
        assert!(body.next(&mut unread).unwrap().is_some());
        assert!(body.is_done() && unread.is_empty());
    }

    #[test]
    fn nothing_is_read_after_a_violation() {
        let (mut body, mut unread) = (response_body_reader(), BytesMut::from("2\n"));
        assert_eq!(body.next(&mut unread).err(), Some(Violation::Chunk));
        unread = BytesMut::from("\r\nok\r\n0\r\n\r\n");
        assert_eq!(body.next(&mut unread).err(), Some(Violation::Chunk));
    }

    #[test]
    fn the_padding_of_a_chunk_size_is_not_buffered() {
        let (mut body, mut unread) = (response_body_reader(), BytesMut::from(&*format!("2{:10000}", "")));
        assert!(body.next(&mut unread).unwrap().is_none());
        assert!(unread.is_empty());
    }
}
