//! The lines of a head that has passed the guard, so that they have one reading; and how such lines are written. Pure.

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use smallvec::SmallVec;

use super::Violation;
use super::decode::Decoder;

/// Where the fields of a head stand. More than most heads have cost an allocation.
pub type Places = SmallVec<[Place; 32]>;

/// Where one stands.
pub struct Place {
    start: usize,
    colon: usize,
    end: usize,
    /// It goes on over several lines.
    is_folded: bool,
}

/// Where a field goes.
pub(crate) enum Way {
    Line,
    Map,
    Nowhere,
}

/// A head that was taken off its connection.
pub struct TakenHead<'p> {
    text: Bytes,
    first_line: usize,
    places: &'p [Place],
}

impl<'p> TakenHead<'p> {
    /// The one that `unread` begins with; `None` when it has not come to its end.
    pub fn take(unread: &mut BytesMut, places: &'p mut Places) -> Option<Self> {
        let (first_line, end) = find(unread, places)?;
        Some(Self {
            text: unread.split_to(end).freeze(),
            first_line,
            places,
        })
    }

    /// How long it is.
    pub(crate) fn bytes(&self) -> usize {
        self.text.len()
    }

    pub(crate) fn first_line(&self) -> &[u8] {
        self.text.get(..self.first_line).unwrap_or_default()
    }

    /// A `part` of it that outlives it.
    pub(crate) fn share(&self, part: &[u8]) -> Bytes {
        self.text.slice_ref(part)
    }

    /// How its body is delimited, if a field says so. Of a length that is said several times (RFC 9112 §6.3), all are the same.
    pub fn decoder(&self) -> Option<Decoder> {
        self.places.iter().find_map(|place| {
            let name = self.name(place);
            if name.eq_ignore_ascii_case(b"content-length") {
                let digits = self.value(place).iter().take_while(|byte| byte.is_ascii_digit());
                let length = digits.fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'));
                return Some(Decoder::of_length(length));
            }
            name.eq_ignore_ascii_case(b"transfer-encoding")
                .then_some(Decoder::Size)
        })
    }

    /// Puts all its fields into `map`, with room for `more`.
    ///
    /// # Errors
    /// They are more, or larger, than a map takes.
    pub fn fill(&self, map: &mut HeaderMap, more: usize) -> Result<(), Violation> {
        map.try_reserve(self.places.len() + more)
            .map_err(|_| Violation::TooManyFields)?;
        self.places.iter().try_for_each(|place| self.append(place, map))
    }

    /// Sends each field the way that `sort` says by its name in lower case and its value. Returns false, with some of them sent,
    /// where one is folded or `sort` says nothing.
    pub(crate) fn sort(
        &self,
        map: &mut HeaderMap,
        lines: &mut Vec<u8>,
        sort: impl Fn(&[u8], &[u8]) -> Option<Way>,
    ) -> Result<bool, Violation> {
        for place in self.places {
            let (start, value) = (lines.len(), self.value(place));
            lines.extend(self.name(place).iter().map(u8::to_ascii_lowercase));
            let name = lines.get(start..).unwrap_or_default();
            match sort(name, value).filter(|_| !place.is_folded) {
                Some(Way::Line) => write_value(value, lines),
                Some(Way::Map) => {
                    lines.truncate(start);
                    self.append(place, map)?;
                }
                Some(Way::Nowhere) => lines.truncate(start),
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Puts one field into `map`; its lines become one (RFC 9112 §5.2).
    #[expect(
        unsafe_code,
        reason = "the guard around the connection has looked at each byte"
    )]
    fn append(&self, place: &Place, map: &mut HeaderMap) -> Result<(), Violation> {
        let name = HeaderName::from_bytes(self.name(place)).map_err(|_| Violation::FieldName)?;
        let value = if place.is_folded {
            let lines = self.value(place).split(|&b| b == b'\n').map(<[u8]>::trim_ascii);
            let lines: Vec<_> = lines.filter(|line| !line.is_empty()).collect();
            HeaderValue::from_bytes(&lines.join(&b' ')).map_err(|_| Violation::FieldValue)?
        } else {
            // SAFETY: a field with control characters other than the tab, which no value may have, does not pass the guard.
            unsafe { HeaderValue::from_maybe_shared_unchecked(self.share(self.value(place))) }
        };
        map.try_append(name, value)
            .map_err(|_| Violation::TooManyFields)?;
        Ok(())
    }

    fn name(&self, place: &Place) -> &[u8] {
        self.text
            .get(place.start..place.colon)
            .unwrap_or_default()
            .trim_ascii_end()
    }

    fn value(&self, place: &Place) -> &[u8] {
        self.text
            .get(place.colon + 1..place.end)
            .unwrap_or_default()
            .trim_ascii()
    }
}

/// Finds the fields of the head that `text` begins with. Returns the end of its first line and its own, once it has ended.
fn find(text: &[u8], places: &mut Places) -> Option<(usize, usize)> {
    let (mut first_line, mut next) = (None, 0);
    for line_feed in memchr::memchr_iter(b'\n', text) {
        let start = std::mem::replace(&mut next, line_feed + 1);
        let line = text.get(start..line_feed)?;
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let end = start + line.len();
        match (first_line, line) {
            (None, _) => first_line = Some(end),
            (Some(first_line), []) => return Some((first_line, next)),
            (Some(_), [b' ' | b'\t', ..]) => {
                let before = places.last_mut()?;
                (before.end, before.is_folded) = (end, true);
            }
            (Some(_), _) => places.push(Place {
                start,
                colon: start + memchr::memchr(b':', line)?,
                end,
                is_folded: false,
            }),
        }
    }
    None
}

/// Whether responses of `status` end with their head, whatever that says (RFC 9112 §6.3).
pub(crate) fn has_no_content(status: StatusCode) -> bool {
    status.is_informational() || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
}

/// Writes one field.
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
