//! The path that is sent upstream: the client's spelling, except where that could evade a route or a limit.

use std::borrow::Cow;
use std::ops::Range;

use super::{decode_octet, is_unreserved};

/// A valid request path in the client's original spelling.
///
/// `//`, `%7E` and `%7e` are preserved, because they can matter to a server that verifies a signed path or uses it as a key.
/// Dot segments are resolved: a server that does not resolve them would see a different path from the one that was routed and
/// counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawPath<'p> {
    text: Cow<'p, str>,
}

impl<'p> RawPath<'p> {
    /// Resolves the dot segments of the valid `path` as [`normalize`](super::normalize) does. Does not copy a path that has
    /// none.
    #[must_use]
    pub fn new(path: &'p str) -> Self {
        let text = if path.split('/').any(|segment| matches!(dot_count(segment), 1 | 2)) {
            Cow::Owned(resolve_dot_segments(path))
        } else {
            Cow::Borrowed(path)
        };
        Self { text }
    }

    /// Wraps a `path` that the client sent in normal form.
    #[must_use]
    pub fn normally(path: &'p str) -> Self {
        Self {
            text: Cow::Borrowed(path),
        }
    }

    /// Returns the whole path.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the whole path, borrowed if it had no dot segments.
    #[must_use]
    pub fn into_text(self) -> Cow<'p, str> {
        self.text
    }

    /// Returns the original text that corresponds to the byte `range` of the normalized path. A run of slashes is never split.
    #[must_use]
    pub fn part(&self, range: Range<usize>) -> &str {
        let (start, end) = (self.raw_offset(range.start), self.raw_offset(range.end));
        self.text.get(start..end).unwrap_or_default()
    }

    /// Returns the original text that follows the first `length` bytes of the normalized path.
    #[must_use]
    pub fn behind(&self, length: usize) -> &str {
        self.text.get(self.raw_offset(length)..).unwrap_or_default()
    }

    /// Converts the byte offset `length` in the normalized path to an offset in the original text.
    fn raw_offset(&self, length: usize) -> usize {
        let mut rest = self.text.as_bytes();
        let mut normal = 0;
        while normal < length
            && let Some((&byte, after)) = rest.split_first()
        {
            normal += 1;
            rest = after;
            if byte == b'/' {
                let run = after.iter().take_while(|&&byte| byte == b'/').count();
                rest = after.get(run..).unwrap_or_default();
            } else if byte == b'%'
                && let Some((octet, _)) = decode_octet(after)
            {
                normal += if is_unreserved(octet) { 0 } else { 2 };
                rest = after.get(2..).unwrap_or_default();
            }
        }
        self.text.len() - rest.len()
    }
}

/// Returns the number of literal or encoded dots in `segment`, or 0 if it contains anything else.
fn dot_count(segment: &str) -> usize {
    let (mut rest, mut count) = (segment, 0);
    while let Some(after) = [".", "%2e", "%2E"].iter().find_map(|dot| rest.strip_prefix(dot)) {
        rest = after;
        count += 1;
    }
    if rest.is_empty() { count } else { 0 }
}

/// Resolves the dot segments of `path`. `..` removes the previous nonempty segment, because the normal form has no empty ones.
fn resolve_dot_segments(path: &str) -> String {
    let mut resolved = String::with_capacity(path.len());
    let mut ends_in_slash = false;
    for segment in path.split('/').skip(1) {
        let dots = dot_count(segment);
        ends_in_slash = matches!(dots, 1 | 2);
        if dots == 2 {
            let before = resolved.trim_end_matches('/');
            resolved.truncate(before.rfind('/').unwrap_or(0));
        } else if dots != 1 {
            resolved.push('/');
            resolved.push_str(segment);
        }
    }
    if ends_in_slash {
        resolved.push('/');
    }
    resolved
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::{EscapedSlashes, normalize};
    use super::*;

    #[test]
    fn a_path_stays_as_it_was_written_but_for_dot_segments() {
        for (path, expected) in [
            ("/ocsp/MEIw//BgUr+A==", "/ocsp/MEIw//BgUr+A=="),
            (
                "/img/https://a.test/%7ex%2e%c3%a9",
                "/img/https://a.test/%7ex%2e%c3%a9",
            ),
            ("//a//", "//a//"),
            ("/a/.hidden/...", "/a/.hidden/..."),
            ("/x//a/../b", "/x//b"),
            ("/a//../b", "/b"),
            ("/a/%2E%2e/b/.", "/b/"),
            ("/%2e./..", "/"),
        ] {
            assert_eq!(RawPath::new(path).as_str(), expected, "{path}");
        }
    }

    #[test]
    fn a_part_of_the_normal_form_is_found_in_what_was_written() {
        let written = RawPath::new("/im%67//https:///a%2fb/");
        assert_eq!(
            normalize(written.as_str(), EscapedSlashes::Pass).unwrap(),
            "/img/https:/a%2Fb/"
        );
        for (part, expected) in [
            (0..4, "/im%67"),
            (1..4, "im%67"),
            (4..18, "//https:///a%2fb/"),
            (5..18, "https:///a%2fb/"),
            (5..11, "https:"),
            (12..17, "a%2fb"),
            (18..18, ""),
            (18..99, ""),
        ] {
            assert_eq!(written.part(part.clone()), expected, "{part:?}");
        }
        assert_eq!(written.behind(11), "///a%2fb/");
    }

    proptest! {
        #[test]
        fn what_goes_upstream_has_the_normal_form_that_was_judged(
            pieces in prop::collection::vec(prop::sample::select(vec![
                "/", "//", ".", "..", "/../", "/./", "a", "%61", "%2e", "%2E", "%2f", "%25", "%c3%A9", ";", "~",
            ]), 0..12),
            cut in 0..20_usize,
        ) {
            let path = format!("/{}", pieces.concat());
            if let Ok(normal) = normalize(&path, EscapedSlashes::Pass) {
                let written = RawPath::new(&path);
                prop_assert_eq!(&normalize(written.as_str(), EscapedSlashes::Pass).unwrap(), &normal);
                prop_assert_eq!(&RawPath::new(written.as_str()), &written);
                // No dot segments remain, so it does not matter how a server resolves them next to empty segments.
                prop_assert!(!written.as_str().split('/').any(|segment| matches!(dot_count(segment), 1 | 2)));
                let whole = [written.part(0..cut), written.behind(cut)].concat();
                prop_assert_eq!(whole, written.as_str());
            }
        }
    }
}
