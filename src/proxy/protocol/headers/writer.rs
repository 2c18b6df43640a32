//! Adds header fields to a forwarded message. Does no I/O.
//!
//! Storing a field in a header map is costly: it must be hashed, reference-counted, serialized and freed. For a message sent
//! over HTTP/1, a field is therefore written directly as text if no later step reads it (docs/internals/adr/0031).

use http::{HeaderMap, HeaderName, HeaderValue};
use weir_core::decide::headers::HeaderSink;
use weir_core::number::header_value;

use super::hop_by_hop::is_hop_by_hop;
use crate::protocol::http1::write_field;

/// The capacity to reserve for the headers that Weir adds to most messages.
pub(crate) const ADDED_HEADERS_CAPACITY_BYTES: usize = 384;

/// Headers serialized for HTTP/1, with lowercase names. They are written after those in the message's header map.
pub(crate) type HeaderLines = Vec<u8>;

/// Sets the headers of a message, either in its header map or as serialized HTTP/1 lines. Each name may be set only once, and
/// must not already be in the serialized lines.
pub(crate) struct HeaderWriter<'f> {
    map: &'f mut HeaderMap,
    /// The serialized lines. If `None`, all headers go into the map.
    serialized_lines: Option<&'f mut HeaderLines>,
    /// The [`name_bit`] of each name in the map. It usually proves that a name is absent without a lookup.
    name_mask: u64,
    never_index_unique_values: bool,
}

impl<'f> HeaderWriter<'f> {
    pub(crate) fn new(map: &'f mut HeaderMap, lines: Option<&'f mut HeaderLines>) -> Self {
        let name_mask = match lines {
            Some(_) => map.keys().fold(0, |bits, name| bits | name_bit(name)),
            None => u64::MAX,
        };
        Self {
            map,
            serialized_lines: lines,
            name_mask,
            never_index_unique_values: false,
        }
    }

    /// Keeps values that are unique to this message out of the HPACK table (RFC 7541 §6.2.3). Indexing them would evict values
    /// that repeat, and would compare each new value with all earlier ones.
    pub(crate) fn never_index_unique_values(&mut self) {
        self.never_index_unique_values = true;
    }

    /// Returns the header map, which excludes the serialized lines.
    pub(crate) fn map(&self) -> &HeaderMap {
        self.map
    }

    /// Returns the header map for arbitrary changes.
    pub(crate) fn map_mut(&mut self) -> &mut HeaderMap {
        self.name_mask = u64::MAX;
        self.map
    }

    /// Returns whether the map contains `name`.
    pub(crate) fn has(&self, name: &HeaderName) -> bool {
        self.name_mask & name_bit(name) != 0 && self.map.contains_key(name)
    }

    /// Returns the first value of `name` in the map.
    #[inline]
    pub(crate) fn get(&self, name: &HeaderName) -> Option<&HeaderValue> {
        (self.name_mask & name_bit(name) != 0).then(|| self.map.get(name))?
    }

    /// Returns the value of the header `name` as a number, or `None` if it is absent or not numeric. Searches both the header
    /// map and the serialized lines.
    pub(crate) fn numeric_value(&self, name: &HeaderName) -> Option<u64> {
        let in_lines = || {
            let mut lines = self.serialized_lines.as_ref()?.rsplit(|byte| *byte == b'\n');
            lines.find_map(|line| line.strip_prefix(name.as_str().as_bytes())?.strip_prefix(b":"))
        };
        let value = self.get(name).map(HeaderValue::as_bytes).or_else(in_lines)?;
        std::str::from_utf8(value.trim_ascii()).ok()?.parse().ok()
    }

    /// Removes all values of `name` from the map.
    #[inline]
    pub(crate) fn remove(&mut self, name: &HeaderName) {
        if self.name_mask & name_bit(name) != 0 {
            self.map.remove(name);
        }
    }

    /// Adds a value for `name` after any existing ones.
    pub(crate) fn append(&mut self, name: &HeaderName, value: &HeaderValue) {
        match &mut self.serialized_lines {
            Some(lines) => write_field(name, value.as_bytes(), lines),
            None => drop(self.map.append(name, value.clone())),
        }
    }

    /// Sets a value that is unique to this message, such as a request ID.
    pub(crate) fn set_per_message_value(&mut self, name: &HeaderName, value: &HeaderValue) {
        if self.serialized_lines.is_some() {
            return self.write(name, value.as_bytes());
        }
        self.insert_per_message_value(name, value.clone());
    }

    fn insert_per_message_value(&mut self, name: &HeaderName, mut value: HeaderValue) {
        value.set_sensitive(self.never_index_unique_values);
        self.map.insert(name, value);
    }

    fn write(&mut self, name: &HeaderName, value: &[u8]) {
        self.remove(name);
        if let Some(lines) = &mut self.serialized_lines {
            write_field(name, value, lines);
        }
    }
}

impl HeaderSink for HeaderWriter<'_> {
    fn set(&mut self, name: &HeaderName, value: &HeaderValue) {
        match self.serialized_lines {
            Some(_) => self.write(name, value.as_bytes()),
            None => self.map.set(name, value),
        }
    }

    fn set_number(&mut self, name: &HeaderName, number: u64) {
        match self.serialized_lines {
            Some(_) => self.write(name, itoa::Buffer::new().format(number).as_bytes()),
            None => self.map.set_number(name, number),
        }
    }

    fn set_count(&mut self, name: &HeaderName, count: u64) {
        match self.serialized_lines {
            Some(_) => self.set_number(name, count),
            None => self.insert_per_message_value(name, header_value(count)),
        }
    }
}

/// Chooses a bit by the length and the first byte of `name`. The length alone is not enough, because a browser's names have
/// most of the short lengths.
#[inline]
fn name_bit(name: &HeaderName) -> u64 {
    let name = name.as_str().as_bytes();
    1 << ((name.len() ^ name.first().copied().map_or(0, usize::from)) % 64)
}

/// Returns whether Weir may read, replace or remove the response header `name` on any route. All other headers can be forwarded
/// as serialized lines.
pub(crate) fn is_inspected_header(name: &[u8]) -> bool {
    const PREFIXES: [&[u8]; 3] = [b"x-weir-", b"x-ratelimit-", b"ratelimit"];
    is_hop_by_hop(name)
        || matches!(
            name,
            b"content-length" | b"retry-after" | b"trailer" | b"www-authenticate" | b"x-request-id"
        )
        || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns whether `lines` contains a `Date` header.
pub(crate) fn has_date(lines: &[u8]) -> bool {
    let is_date = |start: usize| lines.get(start..).is_some_and(|line| line.starts_with(b"date:"));
    is_date(0) || memchr::memchr_iter(b'\n', lines).any(|end| is_date(end + 1))
}
