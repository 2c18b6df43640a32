//! Validates the head of a message line by line as it arrives, and locates its fields. Does no I/O.

use bytes::BytesMut;

use super::buffer::spare::PLACES;
use super::fields::{FieldScanner, Framing};
use super::limits::Limits;
use super::parsed_head::{FieldSpan, ParsedHead};
use super::target;
use super::violation::Violation;

/// The maximum empty lines before a request. RFC 9112 §2.2 asks for at least one to be tolerated.
const LEADING_EMPTY_LINES_MAX: u8 = 2;
/// The initial capacity for header positions, which most messages do not exceed.
const TYPICAL_FIELD_COUNT: usize = 32;

/// The kind of message that a scanner expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MessageKind {
    Request,
    Response,
    /// A request or a response. The first line is not validated, and the headers are validated as for a response.
    Unknown,
}

/// A summary of a complete, valid message head: its start line and headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ScannedHead {
    /// The length of the head in bytes, including the final empty line.
    pub(super) size_bytes: usize,
    pub(super) start_line: StartLine,
    /// The framing of the body, as far as the headers determine it.
    pub(super) framing: Framing,
    /// Whether there is an `Upgrade` header.
    pub(super) has_upgrade: bool,
}

/// A valid request line or status line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StartLine {
    /// The start and end offsets of the line in the message head, excluding the line ending.
    pub(super) span: (usize, usize),
    pub(super) is_http10: bool,
    /// A response's status; 0 for a request.
    pub(super) status: u16,
    /// Whether the request target must be percent-encoded with [`target::percent_encode_target`] to be valid.
    pub(super) needs_percent_encoding: bool,
}

/// Validates consecutive heads whose bytes arrive in pieces; each line is validated once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HeadScanner {
    kind: MessageKind,
    percent_encodes_targets: bool,
    progress: ScanProgress,
    /// The positions of the headers in the current head, or in the last one until the next begins.
    field_spans: Vec<FieldSpan>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ScanProgress {
    /// The offset of the first line that has not been validated.
    line_start: usize,
    /// The offset up to which the input has been searched for a line end.
    searched_to: usize,
    empty_line_count: u8,
    start_line: Option<StartLine>,
    fields: FieldScanner,
}

impl HeadScanner {
    pub(super) fn for_requests() -> Self {
        Self::new(MessageKind::Request)
    }

    pub(crate) fn for_responses() -> Self {
        Self::new(MessageKind::Response)
    }

    pub(super) fn for_any_message() -> Self {
        Self::new(MessageKind::Unknown)
    }

    fn new(kind: MessageKind) -> Self {
        Self {
            kind,
            percent_encodes_targets: false,
            progress: ScanProgress::default(),
            field_spans: Vec::new(),
        }
    }

    /// Makes the scanner also accept request targets that become valid when percent-encoded the way a browser encodes them.
    pub(super) fn with_target_encoding(mut self) -> Self {
        self.percent_encodes_targets = true;
        self
    }

    /// Removes the next message head from `unread` and returns it. Returns `None` while the head is incomplete. Until it is
    /// complete, the caller may only append to `unread`.
    ///
    /// # Errors
    /// The head is invalid or exceeds `limits`. It stays in `unread`.
    pub(crate) fn take_head(
        &mut self,
        unread: &mut BytesMut,
        limits: &Limits,
    ) -> Result<Option<ParsedHead<'_>>, Violation> {
        let head = self.scan(unread, limits)?;
        Ok(head.map(|head| ParsedHead::new(head, unread, &self.field_spans)))
    }

    /// Releases the storage for the header positions of the last head. Call it only before the next head begins.
    pub(crate) fn free_field_spans(&mut self) {
        PLACES.set(std::mem::take(&mut self.field_spans));
    }

    /// Returns the header positions of the head that [`Self::scan`] has just returned.
    pub(super) fn into_spans(self) -> Vec<FieldSpan> {
        self.field_spans
    }

    /// Continues scanning `bytes`, which start at the beginning of the head and may only grow between calls. Returns `None`
    /// while the head is incomplete. The scanner resets after a complete head or an error.
    pub(super) fn scan(&mut self, bytes: &[u8], limits: &Limits) -> Result<Option<ScannedHead>, Violation> {
        let scanned = self.scan_lines(bytes, limits);
        if !matches!(scanned, Ok(None)) {
            self.progress = ScanProgress::default();
        }
        scanned
    }

    fn scan_lines(&mut self, bytes: &[u8], limits: &Limits) -> Result<Option<ScannedHead>, Violation> {
        while let Some(more) =
            memchr::memchr(b'\n', bytes.get(self.progress.searched_to..).unwrap_or_default())
        {
            let (at, end) = (self.progress.line_start, self.progress.searched_to + more);
            let line = bytes.get(at..end).unwrap_or_default();
            if end >= limits.head_bytes_max {
                return Err(Violation::HeadTooLarge);
            }
            let line = match line.strip_suffix(b"\r") {
                Some(line) => line,
                // RFC 9112 §2.2 lets a recipient accept a bare LF, which CGI programs and embedded devices send.
                None if self.kind != MessageKind::Request => line,
                None => return Err(Violation::LineEnd),
            };
            (self.progress.line_start, self.progress.searched_to) = (end + 1, end + 1);
            match self.progress.start_line {
                Some(start) if line.is_empty() => return self.finish(start).map(Some),
                Some(_) => self.scan_field_line(at, line, limits)?,
                None => self.scan_start_line(at, line, limits)?,
            }
        }
        self.check_partial_line(bytes, limits)?;
        self.progress.searched_to = bytes.len();
        Ok(None)
    }

    fn scan_start_line(&mut self, at: usize, line: &[u8], limits: &Limits) -> Result<(), Violation> {
        if line.is_empty() && self.kind == MessageKind::Request {
            self.progress.empty_line_count += 1;
            let is_allowed = self.progress.empty_line_count <= LEADING_EMPTY_LINES_MAX;
            return is_allowed.then_some(()).ok_or(Violation::RequestLine);
        }
        let (start, fields) = match self.kind {
            MessageKind::Request => (self.parse_request_line(line, limits)?, FieldScanner::default()),
            MessageKind::Response => (parse_status_line(line)?, FieldScanner::for_response()),
            MessageKind::Unknown => (StartLine::default(), FieldScanner::for_response()),
        };
        let span = (at, at + line.len());
        (self.progress.start_line, self.progress.fields) = (Some(StartLine { span, ..start }), fields);
        if self.field_spans.capacity() == 0 {
            self.field_spans = PLACES.take();
        }
        self.field_spans.clear();
        self.field_spans.reserve(TYPICAL_FIELD_COUNT);
        Ok(())
    }

    fn scan_field_line(&mut self, at: usize, line: &[u8], limits: &Limits) -> Result<(), Violation> {
        let end = at + line.len();
        match self.progress.fields.scan_line(line, limits.fields_max)? {
            Some(name_bytes) => self.field_spans.push(FieldSpan::new(at, at + name_bytes, end)),
            None => self.field_spans.last_mut().ok_or(Violation::Folded)?.fold(end),
        }
        Ok(())
    }

    /// Validates an incomplete line as far as possible.
    fn check_partial_line(&self, bytes: &[u8], limits: &Limits) -> Result<(), Violation> {
        let part = bytes.get(self.progress.line_start..).unwrap_or_default();
        if self.kind == MessageKind::Request && self.progress.start_line.is_none() {
            // Reject other protocols immediately, because they may never send a line end.
            let new = bytes.get(self.progress.searched_to..).unwrap_or_default();
            if new.iter().any(|&b| !(b' '..=b'~').contains(&b) && b != b'\r') {
                return Err(Violation::RequestLine);
            }
            // The last byte may be the CR of the line end.
            if part.len() > limits.request_line_bytes_max + 1 {
                return Err(Violation::TargetTooLong);
            }
        }
        if bytes.len() >= limits.head_bytes_max {
            return Err(Violation::HeadTooLarge);
        }
        Ok(())
    }

    fn parse_request_line(&self, line: &[u8], limits: &Limits) -> Result<StartLine, Violation> {
        if line.len() > limits.request_line_bytes_max {
            return Err(Violation::TargetTooLong);
        }
        let (method, rest) = split_at_space(line).ok_or(Violation::RequestLine)?;
        let (target, version) = split_at_space(rest).ok_or(Violation::RequestLine)?;
        let is_token = method.iter().all(|&b| super::fields::IS_TOKEN[usize::from(b)]);
        if method.is_empty() || !is_token || target.is_empty() {
            return Err(Violation::RequestLine);
        }
        let is_http10 = parse_is_http10(version).ok_or_else(|| match version {
            [b'H', b'T', b'T', b'P', b'/', major, b'.', minor]
                if major.is_ascii_digit() && minor.is_ascii_digit() =>
            {
                Violation::Version
            }
            _ => Violation::RequestLine,
        })?;
        if method == b"CONNECT" {
            return Err(Violation::Connect);
        }
        let checked = target::validate_target(method, target);
        let needs_encoding = self.percent_encodes_targets && checked == Err(Violation::Target);
        if needs_encoding {
            let encoded = target::percent_encode_target(target).ok_or(Violation::Target)?;
            if line.len() - target.len() + encoded.len() > limits.request_line_bytes_max {
                return Err(Violation::TargetTooLong);
            }
            target::validate_target(method, &encoded)?;
        } else {
            checked?;
        }
        Ok(StartLine {
            is_http10,
            needs_percent_encoding: needs_encoding,
            ..StartLine::default()
        })
    }

    fn finish(&self, start: StartLine) -> Result<ScannedHead, Violation> {
        let ScanProgress {
            line_start: line,
            fields,
            ..
        } = &self.progress;
        Ok(ScannedHead {
            size_bytes: *line,
            start_line: start,
            framing: fields.framing(start.is_http10)?,
            has_upgrade: fields.has_upgrade(),
        })
    }
}

fn parse_status_line(line: &[u8]) -> Result<StartLine, Violation> {
    let (version, rest) = split_at_space(line).ok_or(Violation::StatusLine)?;
    let is_http10 = parse_is_http10(version).ok_or(Violation::StatusLine)?;
    // Many servers leave out the space that ends an empty reason.
    let (status, reason) = split_at_space(rest).unwrap_or((rest, b""));
    let is_text = |b: &u8| matches!(b, b'\t' | b' '..=b'~' | 0x80..);
    let digit = |b: &u8| u16::from(b - b'0');
    match status {
        [h @ b'1'..=b'9', t @ b'0'..=b'9', u @ b'0'..=b'9'] if reason.iter().all(is_text) => Ok(StartLine {
            is_http10,
            status: digit(h) * 100 + digit(t) * 10 + digit(u),
            ..StartLine::default()
        }),
        _ => Err(Violation::StatusLine),
    }
}

fn split_at_space(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let at = memchr::memchr(b' ', line)?;
    Some((line.get(..at)?, line.get(at + 1..)?))
}

/// Returns whether `version` is HTTP/1.0 rather than HTTP/1.1, or `None` if it is neither.
fn parse_is_http10(version: &[u8]) -> Option<bool> {
    match version {
        b"HTTP/1.1" => Some(false),
        b"HTTP/1.0" => Some(true),
        _ => None,
    }
}
