//! A validated head, and the serialization of field lines. Does no I/O.

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use smallvec::SmallVec;

use super::body::BodyReader;
use super::chunk::ChunkScanner;
use super::decoder::Decoder;
use super::fields::Framing;
use super::head::{HeadScanner, ScannedHead};
use super::limits::Limits;
use super::{Violation, names};

/// Storage for the field positions of [`ParsedHead::take`].
pub type FieldSpans = SmallVec<[FieldSpan; 32]>;

/// The position of a validated field in its head.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldSpan {
    start: usize,
    name_end: usize,
    end: usize,
    /// Whether the field continues over several lines.
    is_folded: bool,
}

impl FieldSpan {
    pub(super) fn new(start: usize, name_end: usize, end: usize) -> Self {
        Self {
            start,
            name_end,
            end,
            is_folded: false,
        }
    }

    /// Extends the field over a continuation line.
    pub(super) fn fold(&mut self, end: usize) {
        (self.end, self.is_folded) = (end, true);
    }
}

/// The destination of a parsed header: the serialized lines, the header map, or neither.
pub(crate) enum HeaderDestination {
    SerializedLines,
    HeaderMap,
    Discard,
}

/// A validated start line and headers, removed from the read buffer. Only a scanner can create one.
pub struct ParsedHead<'p> {
    text: Bytes,
    head: ScannedHead,
    spans: &'p [FieldSpan],
}

impl<'p> ParsedHead<'p> {
    /// Takes the request or response head that `unread` begins with. `None` if it is incomplete or has an invalid field.
    pub fn take(unread: &mut BytesMut, spans: &'p mut FieldSpans) -> Option<Self> {
        const UNLIMITED: Limits = Limits {
            request_line_bytes_max: usize::MAX,
            head_bytes_max: usize::MAX,
            fields_max: usize::MAX,
            body_bytes_max: u64::MAX,
        };
        let mut scanner = HeadScanner::for_any_message();
        let head = scanner.scan(unread, &UNLIMITED).ok()??;
        *spans = scanner.into_spans().into();
        Some(Self::new(head, unread, spans))
    }

    /// Removes the head from `unread`. `head` and `spans` must be the result of scanning it.
    pub(super) fn new(head: ScannedHead, unread: &mut BytesMut, spans: &'p [FieldSpan]) -> Self {
        let text = unread.split_to(head.size_bytes).freeze();
        Self { text, head, spans }
    }

    /// Returns the length of the head in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        self.text.len()
    }

    pub(crate) fn start_line(&self) -> &[u8] {
        let (start, end) = self.head.start_line.span;
        self.text.get(start..end).unwrap_or_default()
    }

    pub(crate) fn is_http10(&self) -> bool {
        self.head.start_line.is_http10
    }

    /// Whether the request target must be percent-encoded before use.
    pub(super) fn needs_percent_encoding(&self) -> bool {
        self.head.start_line.needs_percent_encoding
    }

    /// The status of a response.
    pub(crate) fn status(&self) -> Result<StatusCode, Violation> {
        StatusCode::from_u16(self.head.start_line.status).map_err(|_| Violation::StatusLine)
    }

    /// Returns `part`, a slice of this head, as owned `Bytes` without copying.
    pub(super) fn slice_ref(&self, part: &[u8]) -> Bytes {
        self.text.slice_ref(part)
    }

    /// Returns the body decoder, if a header declares the framing. If `Content-Length` is repeated, all values are equal (RFC
    /// 9112 §6.3).
    pub fn decoder(&self) -> Option<Decoder> {
        match self.head.framing {
            Framing::None => None,
            Framing::Length(bytes) => Some(Decoder::with_length(bytes)),
            Framing::Chunked => Some(Decoder::Size),
        }
    }

    /// The reader of the body after a request head (RFC 9112 §6.3).
    pub(super) fn request_body(&self, limits: &Limits) -> BodyReader {
        match self.head.framing {
            Framing::None => BodyReader::Done,
            Framing::Length(bytes) => BodyReader::with_length(bytes),
            Framing::Chunked => BodyReader::chunked(ChunkScanner::default(), limits),
        }
    }

    /// Returns the reader for the body of this response (RFC 9112 §6.3). `is_head` is true if the response answers a HEAD
    /// request.
    pub(crate) fn response_body(&self, is_head: bool, limits: &Limits) -> BodyReader {
        match self.head.framing {
            _ if is_head || self.status().is_ok_and(has_no_content) => BodyReader::Done,
            Framing::None => BodyReader::UntilClose,
            Framing::Length(bytes) => BodyReader::with_length(bytes),
            Framing::Chunked => BodyReader::chunked(ChunkScanner::for_response(), limits),
        }
    }

    /// Appends all headers to `map`, and reserves space for `additional` more.
    ///
    /// # Errors
    /// The headers are too many or too large for a `HeaderMap`.
    pub fn fill(&self, map: &mut HeaderMap, additional: usize) -> Result<(), Violation> {
        map.try_reserve(self.spans.len() + additional)
            .map_err(|_| Violation::TooManyFields)?;
        self.spans.iter().try_for_each(|span| self.append(span, map))
    }

    /// Adds each header to `map`, to `lines` or to neither. `classify` chooses the destination from the header's lowercase name
    /// and its value. Stops and returns false if a header is folded or `classify` returns `None`.
    pub(crate) fn partition_headers(
        &self,
        map: &mut HeaderMap,
        lines: &mut Vec<u8>,
        classify: impl Fn(&[u8], &[u8]) -> Option<HeaderDestination>,
    ) -> Result<bool, Violation> {
        for span in self.spans {
            let (start, value) = (lines.len(), self.value(span));
            lines.extend(self.field_name(span).iter().map(u8::to_ascii_lowercase));
            let name = lines.get(start..).unwrap_or_default();
            match classify(name, value).filter(|_| !span.is_folded) {
                Some(HeaderDestination::SerializedLines) => write_value(value, lines),
                Some(HeaderDestination::HeaderMap) => {
                    lines.truncate(start);
                    self.append(span, map)?;
                }
                Some(HeaderDestination::Discard) => lines.truncate(start),
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Appends one header to `map`, joining folded lines (RFC 9112 §5.2).
    #[expect(unsafe_code, reason = "the scanner has validated each byte")]
    fn append(&self, span: &FieldSpan, map: &mut HeaderMap) -> Result<(), Violation> {
        let name = names::parse_header_name(self.field_name(span)).ok_or(Violation::FieldName)?;
        let value = if span.is_folded {
            let lines = self.value(span).split(|&b| b == b'\n').map(<[u8]>::trim_ascii);
            let lines: Vec<_> = lines.filter(|line| !line.is_empty()).collect();
            HeaderValue::from_bytes(&lines.join(&b' ')).map_err(|_| Violation::FieldValue)?
        } else {
            // SAFETY: the scanner made `span` from this text, and rejects values with control characters other than the tab.
            unsafe { HeaderValue::from_maybe_shared_unchecked(self.slice_ref(self.value(span))) }
        };
        map.try_append(name, value)
            .map_err(|_| Violation::TooManyFields)?;
        Ok(())
    }

    fn field_name(&self, span: &FieldSpan) -> &[u8] {
        self.text.get(span.start..span.name_end).unwrap_or_default()
    }

    fn value(&self, span: &FieldSpan) -> &[u8] {
        // A response may have whitespace before the colon.
        let rest = self.text.get(span.name_end..span.end).unwrap_or_default();
        rest.trim_ascii_start().get(1..).unwrap_or_default().trim_ascii()
    }
}

/// Returns whether responses with `status` have no body, regardless of their headers (RFC 9112 §6.3).
pub(crate) fn has_no_content(status: StatusCode) -> bool {
    status.is_informational() || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
}

/// Appends one serialized header line to `text`.
#[inline]
pub(crate) fn write_field(name: &HeaderName, value: &[u8], text: &mut Vec<u8>) {
    text.extend_from_slice(name.as_str().as_bytes());
    write_value(value, text);
}

#[inline]
fn write_value(value: &[u8], text: &mut Vec<u8>) {
    text.extend_from_slice(b": ");
    text.extend_from_slice(value);
    text.extend_from_slice(b"\r\n");
}
