//! Writes header names in title case, as nginx and Kong do over HTTP/1. Does no I/O.
//!
//! Names are case-insensitive (RFC 9110 §5.1), but some clients and scripts expect one spelling.

use std::sync::Arc;

/// Header names, and words in them, whose capitalization is not plain title case.
const IRREGULAR_NAMES: [&str; 4] = ["ETag", "Kong-Request-ID", "WWW-Authenticate", "X-XSS-Protection"];
const IRREGULAR_WORDS: [&str; 2] = ["RateLimit", "WebSocket"];

/// A response extension that enables title-case header names. It holds the names of the headers that the route sets, as spelled
/// in the configuration. These spellings take precedence over title case.
#[derive(Clone, Default)]
pub(crate) struct TitleCase(Option<Arc<[String]>>);

impl TitleCase {
    pub(crate) fn new(spellings: &[String]) -> Self {
        Self((!spellings.is_empty()).then(|| spellings.into()))
    }

    /// Capitalizes the header names in `text`, which is a start line followed by header lines.
    pub(crate) fn apply(&self, text: &mut [u8]) {
        let spellings = self.0.as_deref().unwrap_or_default();
        let mut next = 0;
        while let Some(length) = memchr::memchr(b'\n', text.get(next..).unwrap_or_default()) {
            next += length + 1;
            let rest = text.get_mut(next..).unwrap_or_default();
            let name = memchr::memchr(b':', rest).and_then(|colon| rest.get_mut(..colon));
            let name = name.unwrap_or_default();
            if apply_known_spelling(name, spellings) || apply_known_spelling(name, &IRREGULAR_NAMES) {
                continue;
            }
            for word in name.split_mut(|&byte| byte == b'-') {
                if !apply_known_spelling(word, &IRREGULAR_WORDS)
                    && let Some(first) = word.first_mut()
                {
                    first.make_ascii_uppercase();
                }
            }
        }
    }
}

/// Replaces `text` with its case-insensitive match in `known`. Returns whether there is one.
fn apply_known_spelling(text: &mut [u8], known: &[impl AsRef<[u8]>]) -> bool {
    let mut spellings = known.iter();
    let found = spellings.find(|known| known.as_ref().eq_ignore_ascii_case(text));
    found.map(|found| text.copy_from_slice(found.as_ref())).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_get_their_capitals_and_nothing_else_does() {
        let spelt = "HTTP/1.1 200 all: fine\r\nContent-Type: a-b: c\r\nETag: etag\r\nX-RateLimit-Limit-10: 5\r\n\
                     x-MINE: 1\r\nx-MINE: 2\r\n-Odd--: \r\n\r\n";
        let mut text = spelt.to_lowercase().replace("http", "HTTP").into_bytes();
        TitleCase::new(&["x-MINE".to_owned()]).apply(&mut text);
        assert_eq!(String::from_utf8(text).unwrap(), spelt);
    }
}
