//! Validates header lines, and derives the framing of the body from them. Does no I/O.

use super::violation::Violation;

/// How the body of a message is delimited (RFC 9112 §6.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// There is no body, or no header declares one.
    None,
    /// The body has a `Content-Length` of this many bytes.
    Length(u64),
    /// The body uses the chunked transfer coding.
    Chunked,
}

/// Whether each byte value is allowed in a token (RFC 9110 §5.6.2).
pub(super) const IS_TOKEN: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        let b = byte as u8;
        table[byte] = b.is_ascii_alphanumeric()
            || matches!(
                b,
                b'!' | b'#'
                    | b'$'
                    | b'%'
                    | b'&'
                    | b'\''
                    | b'*'
                    | b'+'
                    | b'-'
                    | b'.'
                    | b'^'
                    | b'_'
                    | b'`'
                    | b'|'
            )
            || b == b'~';
        byte += 1;
    }
    table
};

/// The maximum digits in a `Content-Length`, so that it always fits a `u64`.
const CONTENT_LENGTH_DIGITS_MAX: usize = 18;

/// Validates the header lines of a message one at a time, and collects those that determine its framing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FieldScanner {
    is_response: bool,
    field_count: usize,
    length: Option<u64>,
    has_transfer_coding: bool,
    /// The number of `chunked` codings seen. Only zero, one and more than one are distinguished.
    chunked_count: u8,
    is_last_coding_chunked: bool,
    has_non_chunked_coding: bool,
    has_upgrade: bool,
    /// Whether the last line was `Content-Length` or `Transfer-Encoding`.
    is_last_field_framing: bool,
}

impl FieldScanner {
    /// Creates a scanner for the headers of a response.
    pub(crate) fn for_response() -> Self {
        Self {
            is_response: true,
            ..Self::default()
        }
    }

    /// Validates one line, without its end. Returns the length of the field name, or `None` if the line continues a field.
    pub(crate) fn scan_line(&mut self, line: &[u8], fields_max: usize) -> Result<Option<usize>, Violation> {
        if self.is_response && self.field_count > 0 && matches!(line, [b' ' | b'\t', ..]) {
            return self.check_folded(line).map(|()| None);
        }
        let (name, value) = split_field(line, self.is_response)?;
        self.field_count += 1;
        if self.field_count > fields_max {
            return Err(Violation::TooManyFields);
        }
        self.is_last_field_framing = false;
        match name.len() {
            7 if name.eq_ignore_ascii_case(b"upgrade") => self.has_upgrade = true,
            14 if name.eq_ignore_ascii_case(b"content-length") => {
                self.is_last_field_framing = true;
                self.length(value)?;
            }
            17 if name.eq_ignore_ascii_case(b"transfer-encoding") => {
                self.is_last_field_framing = true;
                self.record_codings(value);
            }
            _ => {}
        }
        Ok(Some(name.len()))
    }

    /// Validates a folded line, which continues the previous header (RFC 9112 §5.2). Some servers fold their policy headers.
    /// Framing headers must not be folded.
    fn check_folded(&self, line: &[u8]) -> Result<(), Violation> {
        if self.is_last_field_framing {
            return Err(Violation::Folded);
        }
        if has_control_byte(line) {
            return Err(Violation::FieldValue);
        }
        Ok(())
    }

    /// Returns whether there is an `Upgrade` header.
    pub(crate) fn has_upgrade(&self) -> bool {
        self.has_upgrade
    }

    /// Returns the framing of the body, or an error if the headers are ambiguous or unsupported.
    pub(crate) fn framing(&self, is_http10: bool) -> Result<Framing, Violation> {
        match (self.has_transfer_coding, self.length) {
            (true, Some(_)) => Err(Violation::LengthAndCoding),
            (true, None) if is_http10 => Err(Violation::CodingInOldVersion),
            (true, None) if !self.is_last_coding_chunked || self.chunked_count > 1 => {
                Err(Violation::CodingOrder)
            }
            (true, None) if self.has_non_chunked_coding => Err(Violation::Coding),
            (true, None) => Ok(Framing::Chunked),
            (false, Some(length)) => Ok(Framing::Length(length)),
            (false, None) => Ok(Framing::None),
        }
    }

    /// Records a `Content-Length`. A response may repeat the same length, in several lines or a list (RFC 9112 §6.3). A request
    /// may not, because the next server could read it differently.
    fn length(&mut self, value: &[u8]) -> Result<(), Violation> {
        if !self.is_response {
            let length = parse_content_length(value)?;
            return match self.length.replace(length) {
                None => Ok(()),
                Some(_) => Err(Violation::SeveralLengths),
            };
        }
        for member in value.split(|&b| b == b',') {
            let length = parse_content_length(member.trim_ascii())?;
            if self.length.replace(length).is_some_and(|known| known != length) {
                return Err(Violation::SeveralLengths);
            }
        }
        Ok(())
    }

    fn record_codings(&mut self, value: &[u8]) {
        self.has_transfer_coding = true;
        for coding in value.split(|&b| b == b',') {
            let is_chunked = coding.trim_ascii().eq_ignore_ascii_case(b"chunked");
            self.chunked_count = self.chunked_count.saturating_add(u8::from(is_chunked));
            self.has_non_chunked_coding |= !is_chunked;
            self.is_last_coding_chunked = is_chunked;
        }
    }
}

fn parse_content_length(value: &[u8]) -> Result<u64, Violation> {
    let is_number =
        (1..=CONTENT_LENGTH_DIGITS_MAX).contains(&value.len()) && value.iter().all(u8::is_ascii_digit);
    if !is_number {
        return Err(Violation::Length);
    }
    let digit = |sum: u64, b: &u8| sum * 10 + u64::from(b - b'0');
    Ok(value.iter().fold(0, digit))
}

/// Splits a header line into its name and trimmed value. A response may have whitespace before the colon, which a proxy removes
/// (RFC 9112 §5.1).
fn split_field(line: &[u8], is_response: bool) -> Result<(&[u8], &[u8]), Violation> {
    let end = line.iter().position(|&b| !IS_TOKEN[usize::from(b)]);
    let end = end.unwrap_or(line.len());
    let (name, mut rest) = line.split_at(end);
    if is_response && !name.is_empty() {
        while let [b' ' | b'\t', after @ ..] = rest {
            rest = after;
        }
    }
    match rest.first() {
        Some(b':') if !name.is_empty() => {}
        Some(b' ' | b'\t') if name.is_empty() => return Err(Violation::Folded),
        Some(b' ' | b'\t') => return Err(Violation::SpaceBeforeColon),
        _ => return Err(Violation::FieldName),
    }
    let value = rest.get(1..).unwrap_or_default();
    if has_control_byte(value) {
        return Err(Violation::FieldValue);
    }
    Ok((name, value.trim_ascii()))
}

/// Returns whether `value` has a control character other than the tab (RFC 9110 §5.5).
///
/// Tests eight bytes at a time, because most values are too short for the compiler's auto-vectorization. The last block may
/// overlap the previous one.
fn has_control_byte(value: &[u8]) -> bool {
    let is_control = |&b: &u8| ((b < b' ') & (b != b'\t')) | (b == 0x7f);
    let any_control = |bytes: &[u8; 8]| bytes.iter().fold(false, |found, b| found | is_control(b));
    match value.last_chunk() {
        Some(last) => any_control(last) || value.as_chunks().0.iter().any(any_control),
        None => value.iter().any(is_control),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_control_character_is_found_at_any_place_of_a_value_of_any_length() {
        for (length, at) in (1..26).flat_map(|length| (0..length).map(move |at| (length, at))) {
            for byte in 0..=u8::MAX {
                let mut value = vec![b'a'; length];
                value[at] = byte;
                assert_eq!(
                    has_control_byte(&value),
                    byte.is_ascii_control() && byte != b'\t',
                    "{value:?}"
                );
            }
        }
    }
}
