//! Lists the members of a JSON object in a request. Within their values it follows only strings and nesting. Does no I/O.

use std::borrow::Cow;
use std::ops::Range;

use super::string;

/// The offset of the first unexpected byte.
pub(crate) struct SyntaxError(pub(crate) usize);

/// Scans the object that extends from `start` to the end of `json`. Calls `visit` with the ranges of each member's name, without
/// the quotes, and of its value.
pub(crate) fn for_each_member<E: From<SyntaxError>>(
    json: &[u8],
    start: usize,
    mut visit: impl FnMut(Range<usize>, Range<usize>) -> Result<(), E>,
) -> Result<(), E> {
    let mut cursor = Cursor { json, offset: start };
    cursor.expect(b'{')?;
    let mut has_more = !cursor.consume_if_next(b'}');
    while has_more {
        cursor.expect(b'"')?;
        let key = cursor.scan_string()?;
        cursor.expect(b':')?;
        visit(key, cursor.scan_value()?)?;
        has_more = cursor.consume_if_next(b',');
        if !has_more {
            cursor.expect(b'}')?;
        }
    }
    cursor
        .peek()
        .map_or(Ok(()), |_| Err(cursor.syntax_error().into()))
}

/// Decodes the name of a member, whose range `key` comes from [`for_each_member`].
pub(crate) fn member_name(json: &[u8], key: Range<usize>) -> Result<Cow<'_, str>, SyntaxError> {
    match str::from_utf8(&json[key.clone()]) {
        Ok(name) if !name.contains('\\') => Ok(Cow::Borrowed(name)),
        _ => serde_json::from_slice(&json[key.start - 1..=key.end]).map_err(|_| SyntaxError(key.start)),
    }
}

/// Whether each byte value can be skipped: true for the bytes of numbers, literals, separators and whitespace. Comments and
/// single quotes are not skippable, because they could hide a double quote from the scanner.
static IS_SKIPPABLE_BYTE: [bool; 256] = {
    let (mut table, mut byte) = ([false; 256], 0_u8);
    while byte < 128 {
        table[byte as usize] =
            is_json_scalar_byte(byte) || byte.is_ascii_whitespace() || matches!(byte, b',' | b':');
        byte += 1;
    }
    table
};

const fn is_json_scalar_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.')
}

/// A position in a document. `at` never exceeds its length.
struct Cursor<'j> {
    json: &'j [u8],
    offset: usize,
}

impl Cursor<'_> {
    fn syntax_error(&self) -> SyntaxError {
        SyntaxError(self.offset)
    }

    /// Advances while `is_skipped` returns true. Returns the next byte without consuming it.
    fn skip_while(&mut self, is_skipped: impl Fn(u8) -> bool) -> Option<u8> {
        let rest = &self.json[self.offset..];
        let skipped = rest.iter().position(|byte| !is_skipped(*byte));
        self.offset += skipped.unwrap_or(rest.len());
        self.json.get(self.offset).copied()
    }

    fn peek(&mut self) -> Option<u8> {
        self.skip_while(|byte| byte.is_ascii_whitespace())
    }

    fn consume_if_next(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.offset += usize::from(is_next);
        is_next
    }

    fn expect(&mut self, byte: u8) -> Result<(), SyntaxError> {
        let is_next = self.consume_if_next(byte);
        is_next.then_some(()).ok_or(self.syntax_error())
    }

    /// Advances past the closing quote of a string, and returns the range of its content. The cursor must be just after the
    /// opening quote.
    #[inline(always)]
    fn scan_string(&mut self) -> Result<Range<usize>, SyntaxError> {
        let (content, rest) = string::split(&self.json[self.offset..], &mut false);
        let range = self.offset..self.offset + content.len();
        self.offset = range.end + usize::from(rest.is_some());
        rest.map(|_| range).ok_or(self.syntax_error())
    }

    fn scan_value(&mut self) -> Result<Range<usize>, SyntaxError> {
        let (mut next, start, mut depth) = (self.peek(), self.offset, 0_usize);
        if next.is_some_and(is_json_scalar_byte) {
            self.skip_while(is_json_scalar_byte);
            return Ok(start..self.offset);
        }
        loop {
            match next {
                Some(b'"') => {
                    self.offset += 1;
                    self.scan_string()?;
                }
                Some(b'{' | b'[') => (self.offset, depth) = (self.offset + 1, depth + 1),
                Some(b'}' | b']') if depth > 0 => (self.offset, depth) = (self.offset + 1, depth - 1),
                _ => return Err(self.syntax_error()),
            }
            if depth == 0 {
                return Ok(start..self.offset);
            }
            next = self.skip_while(|byte| IS_SKIPPABLE_BYTE[usize::from(byte)]);
        }
    }
}
