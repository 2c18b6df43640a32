//! Validates chunked bodies (RFC 9112 §7.1) incrementally. Does no I/O.

use super::fields::IS_TOKEN;
use super::limits::Limits;
use super::violation::Violation;

/// The maximum bytes of chunk extensions in one body. No known sender uses them, but RFC 9112 §7.1.1 asks for a limit.
const EXTENSION_BYTES_MAX: usize = 4096;
/// The maximum hex digits in a chunk size, so that it always fits a `u64`.
const SIZE_DIGITS_MAX: u8 = 16;

/// Checks the framing of one chunked body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ChunkScanner {
    /// Whether whitespace may follow a chunk size.
    allows_space_after_size: bool,
    state: State,
    chunk_size: u64,
    size_digit_count: u8,
    /// The sum of the chunk sizes read so far.
    total_chunk_bytes: u64,
    extension_bytes: usize,
    trailer_bytes: usize,
    trailer_field_count: usize,
}

/// The parts of a chunked body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChunkPart {
    /// Chunk sizes, extensions and line ends.
    Framing,
    Data,
    Trailers,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Size,
    /// Whitespace that only an extension may follow.
    BeforeSemicolon,
    ExtensionStart,
    ExtensionName,
    AfterExtensionName,
    ExtensionValueStart,
    ExtensionValue,
    QuotedExtensionValue,
    QuotedPair,
    AfterQuotedValue,
    SizeLf,
    Data,
    DataCr,
    DataLf,
    TrailerStart,
    TrailerName,
    TrailerValue,
    TrailerLf,
    EndLf,
    Done,
}

impl ChunkScanner {
    /// Creates a scanner for a response body. Some servers pad chunk sizes with spaces to a fixed width.
    pub(super) fn for_response() -> Self {
        Self {
            allows_space_after_size: true,
            ..Self::default()
        }
    }

    /// Returns whether the body has ended.
    pub(super) fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// The part of the body that the next byte belongs to.
    pub(super) fn part(&self) -> ChunkPart {
        use State::{Data, Done, EndLf, TrailerLf, TrailerName, TrailerStart, TrailerValue};
        match self.state {
            Data => ChunkPart::Data,
            TrailerStart | TrailerName | TrailerValue | TrailerLf | EndLf | Done => ChunkPart::Trailers,
            _ => ChunkPart::Framing,
        }
    }

    /// Scans the next `bytes`. Returns how many of them are a valid part of the body: all, unless the body ends or a violation
    /// occurs within them.
    pub(super) fn scan(&mut self, bytes: &[u8], limits: &Limits) -> (usize, Result<(), Violation>) {
        let mut at = 0;
        loop {
            let (scanned, result) = self.scan_part(bytes.get(at..).unwrap_or_default(), limits);
            at += scanned;
            if scanned == 0 || result.is_err() {
                return (at, result);
            }
        }
    }

    /// Like [`Self::scan`], but stops at the end of the current [`ChunkPart`].
    pub(super) fn scan_part(&mut self, bytes: &[u8], limits: &Limits) -> (usize, Result<(), Violation>) {
        let part = self.part();
        if part == ChunkPart::Data {
            let left = usize::try_from(self.chunk_size).unwrap_or(usize::MAX);
            let taken = left.min(bytes.len());
            self.chunk_size -= taken as u64;
            if self.chunk_size == 0 {
                self.state = State::DataCr;
            }
            return (taken, Ok(()));
        }
        for (at, &byte) in bytes.iter().enumerate() {
            if self.is_done() || self.part() != part {
                return (at, Ok(()));
            }
            match self.scan_byte(self.state, byte, limits) {
                Ok(next) => self.state = next,
                Err(violation) => return (at, Err(violation)),
            }
        }
        (bytes.len(), Ok(()))
    }

    fn scan_byte(&mut self, state: State, byte: u8, limits: &Limits) -> Result<State, Violation> {
        use State::{
            AfterExtensionName, AfterQuotedValue, BeforeSemicolon, Data, DataCr, DataLf, Done, EndLf,
            ExtensionName, ExtensionStart, ExtensionValue, ExtensionValueStart, QuotedExtensionValue,
            QuotedPair, Size, SizeLf, TrailerLf, TrailerName, TrailerStart, TrailerValue,
        };
        match state {
            Size => self.scan_size_byte(byte, limits),
            SizeLf if byte == b'\n' => Ok(self.state_after_size_line()),
            DataCr if byte == b'\r' => Ok(DataLf),
            DataLf if byte == b'\n' => Ok(Size),
            SizeLf | Data | DataCr | DataLf | Done => Err(Violation::Chunk),
            BeforeSemicolon | ExtensionStart | ExtensionName | AfterExtensionName | ExtensionValueStart
            | ExtensionValue | QuotedExtensionValue | QuotedPair | AfterQuotedValue => {
                self.scan_extension_byte(state, byte)
            }
            TrailerStart | TrailerName | TrailerValue | TrailerLf | EndLf => {
                self.scan_trailer_byte(state, byte, limits)
            }
        }
    }

    fn scan_size_byte(&mut self, byte: u8, limits: &Limits) -> Result<State, Violation> {
        if let Some(digit) = char::from(byte).to_digit(16) {
            self.size_digit_count += 1;
            if self.size_digit_count > SIZE_DIGITS_MAX {
                return Err(Violation::Chunk);
            }
            self.chunk_size = self.chunk_size << 4 | u64::from(digit);
            return Ok(State::Size);
        }
        let next = match byte {
            b'\r' => State::SizeLf,
            b';' => State::ExtensionStart,
            b' ' | b'\t' => State::BeforeSemicolon,
            _ => return Err(Violation::Chunk),
        };
        if self.size_digit_count == 0 {
            return Err(Violation::Chunk);
        }
        self.size_digit_count = 0;
        let total = self.total_chunk_bytes.checked_add(self.chunk_size);
        self.total_chunk_bytes = total.ok_or(Violation::Chunk)?;
        if self.total_chunk_bytes > limits.body_bytes_max {
            return Err(Violation::BodyTooLarge);
        }
        Ok(next)
    }

    fn state_after_size_line(&self) -> State {
        if self.chunk_size == 0 {
            State::TrailerStart
        } else {
            State::Data
        }
    }

    /// Validates one byte of the chunk extensions: `*( BWS ";" BWS name [ BWS "=" BWS ( token / quoted-string ) ] )`.
    fn scan_extension_byte(&mut self, state: State, byte: u8) -> Result<State, Violation> {
        use State::{
            AfterExtensionName, AfterQuotedValue, BeforeSemicolon, ExtensionName, ExtensionStart,
            ExtensionValue, ExtensionValueStart, QuotedExtensionValue, QuotedPair, SizeLf,
        };
        let is_padding = self.allows_space_after_size && state == BeforeSemicolon && byte != b';';
        self.extension_bytes += usize::from(!is_padding);
        if self.extension_bytes > EXTENSION_BYTES_MAX {
            return Err(Violation::ChunkExtension);
        }
        let is_token = IS_TOKEN[usize::from(byte)];
        match (state, byte) {
            (BeforeSemicolon, b' ' | b'\t') => Ok(BeforeSemicolon),
            (BeforeSemicolon, b'\r') if self.allows_space_after_size => Ok(SizeLf),
            (ExtensionStart, b' ' | b'\t') => Ok(ExtensionStart),
            (ExtensionValueStart, b' ' | b'\t') => Ok(ExtensionValueStart),
            (ExtensionName | AfterExtensionName, b' ' | b'\t') => Ok(AfterExtensionName),
            (ExtensionValue | AfterQuotedValue, b' ' | b'\t') => Ok(BeforeSemicolon),
            (ExtensionName | AfterExtensionName, b'=') => Ok(ExtensionValueStart),
            (
                BeforeSemicolon | ExtensionName | AfterExtensionName | ExtensionValue | AfterQuotedValue,
                b';',
            ) => Ok(ExtensionStart),
            (ExtensionName | ExtensionValue | AfterQuotedValue, b'\r') => Ok(SizeLf),
            (ExtensionStart | ExtensionName, _) if is_token => Ok(ExtensionName),
            (ExtensionValueStart, b'"') => Ok(QuotedExtensionValue),
            (ExtensionValueStart | ExtensionValue, _) if is_token => Ok(ExtensionValue),
            (QuotedExtensionValue, b'"') => Ok(AfterQuotedValue),
            (QuotedExtensionValue, b'\\') => Ok(QuotedPair),
            (QuotedExtensionValue | QuotedPair, b'\t' | b' '..=b'~' | 0x80..) => Ok(QuotedExtensionValue),
            // Whitespace after a size with no extension is reported as an invalid size.
            (BeforeSemicolon, _) => Err(Violation::Chunk),
            _ => Err(Violation::ChunkExtension),
        }
    }

    fn scan_trailer_byte(&mut self, state: State, byte: u8, limits: &Limits) -> Result<State, Violation> {
        use State::{Done, EndLf, TrailerLf, TrailerName, TrailerStart, TrailerValue};
        self.trailer_bytes += 1;
        if self.trailer_bytes > limits.head_bytes_max {
            return Err(Violation::Trailer);
        }
        let is_token = IS_TOKEN[usize::from(byte)];
        match (state, byte) {
            (TrailerStart, b'\r') => Ok(EndLf),
            (EndLf, b'\n') => Ok(Done),
            (TrailerStart, _) if is_token => {
                self.trailer_field_count += 1;
                let is_allowed = self.trailer_field_count <= limits.fields_max;
                is_allowed.then_some(TrailerName).ok_or(Violation::Trailer)
            }
            (TrailerName, b':') => Ok(TrailerValue),
            (TrailerName, _) if is_token => Ok(TrailerName),
            (TrailerValue, b'\r') => Ok(TrailerLf),
            (TrailerValue, b'\t' | b' '..=b'~' | 0x80..) => Ok(TrailerValue),
            (TrailerLf, b'\n') => Ok(TrailerStart),
            _ => Err(Violation::Trailer),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_limits() -> Limits {
        Limits {
            request_line_bytes_max: 100,
            head_bytes_max: 100,
            fields_max: 2,
            body_bytes_max: 40,
        }
    }

    #[test]
    fn a_body_ends_where_its_last_chunk_does() {
        for valid in [
            "0\r\n\r\n",
            "5\r\nhello\r\n0\r\n\r\n",
            "005;a\r\nhello\r\nA ; b = c;d=\"x\\\"y\"\r\n0123456789\r\n0;e\r\nx: 1\r\ny:\r\n\r\n",
        ] {
            let mut scanner = ChunkScanner::default();
            let more = format!("{valid}GET");
            assert_eq!(
                scanner.scan(more.as_bytes(), &test_limits()),
                (valid.len(), Ok(())),
                "{valid:?}"
            );
            assert!(scanner.is_done());
        }
    }

    #[test]
    fn each_bad_byte_is_found_where_it_stands() {
        for (good, bad, expected) in [
            ("", "\r\n", Violation::Chunk),
            ("", "g", Violation::Chunk),
            ("", "-1", Violation::Chunk),
            ("0", "x5", Violation::Chunk),
            ("", " 5", Violation::Chunk),
            ("5", "\n", Violation::Chunk),
            ("5\r", "hello", Violation::Chunk),
            ("1 ", "\r\n", Violation::Chunk),
            ("5;", "\r\n", Violation::ChunkExtension),
            ("5;a", "\n", Violation::ChunkExtension),
            ("5;a", "\u{1}", Violation::ChunkExtension),
            ("5;a=", "\r\n", Violation::ChunkExtension),
            ("5;a ", "\r\n", Violation::ChunkExtension),
            ("5;a=\"", "\r\n", Violation::ChunkExtension),
            ("5\r\nhello", "x", Violation::Chunk),
            ("5\r\nhello\r", "\r", Violation::Chunk),
            ("5\r\nhello", "\n", Violation::Chunk),
            ("0000000000000005", "0", Violation::Chunk),
            ("29", "\r\n", Violation::BodyTooLarge),
            (
                "20\r\n01234567890123456789012345678901\r\n9",
                "\r\n",
                Violation::BodyTooLarge,
            ),
            ("0\r\n", "\n", Violation::Trailer),
            ("0\r\n", " x: 1", Violation::Trailer),
            ("0\r\nx", " : 1", Violation::Trailer),
            ("0\r\nx: 1", "\n", Violation::Trailer),
            ("0\r\na:\r\nb:\r\n", "c:\r\n", Violation::Trailer),
        ] {
            let mut scanner = ChunkScanner::default();
            let (at, result) = scanner.scan(format!("{good}{bad}").as_bytes(), &test_limits());
            assert_eq!((at, result), (good.len(), Err(expected)), "{good:?} {bad:?}");
        }
    }

    #[test]
    fn a_server_may_pad_its_sizes() {
        let body = ["2  \r\nok\r\n".repeat(EXTENSION_BYTES_MAX), "0  \r\n\r\n".into()].concat();
        let limits = Limits {
            body_bytes_max: u64::MAX,
            ..test_limits()
        };
        let scan = |mut scanner: ChunkScanner| scanner.scan(body.as_bytes(), &limits);
        assert_eq!(scan(ChunkScanner::for_response()), (body.len(), Ok(())));
        assert_eq!(scan(ChunkScanner::default()), (3, Err(Violation::Chunk)));
    }

    #[test]
    fn extensions_are_bounded_over_the_whole_body() {
        let mut scanner = ChunkScanner::default();
        let limits = Limits {
            body_bytes_max: u64::MAX,
            ..test_limits()
        };
        let chunk = format!("1;{}\r\nx\r\n", "e".repeat(1000));
        let results: Vec<_> = (0..5)
            .map(|_| scanner.scan(chunk.as_bytes(), &limits).1)
            .collect();
        assert_eq!(results[3], Ok(()));
        assert_eq!(results[4], Err(Violation::ChunkExtension));
    }
}
