//! Escapes untrusted text for logs and terminals.
//!
//! Client names, headers, peer messages and files could otherwise forge log lines, move the cursor, or reorder the displayed
//! text.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Returns whether `c` needs no escaping: it is not a control character (C0, DEL, C1), a line or paragraph separator, or an
/// explicit directional formatting character (UAX #9).
#[must_use]
pub const fn is_safe_char(c: char) -> bool {
    !matches!(
        c,
        '\0'..='\u{1f}'
            | '\u{7f}'..='\u{9f}'
            | '\u{61c}'
            | '\u{200e}' | '\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2066}'..='\u{2069}'
    )
}

/// Escapes the unsafe characters of `text` in Rust syntax: `\n`, `\u{1b}`.
#[must_use]
pub fn sanitize(text: &str) -> Cow<'_, str> {
    escaped(text, is_safe_char, |c, to| to.extend(c.escape_default()))
}

/// Escapes the unsafe characters of `text` in Rust syntax, except newlines and tabs.
#[must_use]
pub fn sanitize_lines(text: &str) -> Cow<'_, str> {
    let is_safe = |c| is_safe_char(c) || matches!(c, '\n' | '\t');
    escaped(text, is_safe, |c, to| to.extend(c.escape_default()))
}

/// Escapes the unsafe characters of `json` in JSON syntax, preserving its meaning and the whitespace between its values.
#[must_use]
pub fn sanitize_json(json: &str) -> Cow<'_, str> {
    let is_safe = |c| is_safe_char(c) || matches!(c, '\n' | '\t' | '\r');
    escaped(json, is_safe, |c, to| {
        // All unsafe characters are in the Basic Multilingual Plane.
        let _ = write!(to, "\\u{:04x}", u32::from(c));
    })
}

fn escaped(text: &str, is_safe: impl Fn(char) -> bool, escape: impl Fn(char, &mut String)) -> Cow<'_, str> {
    // Fast path: nearly all text is printable ASCII, which is checked many bytes at a time.
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) || text.chars().all(&is_safe) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if is_safe(c) {
            escaped.push(c);
        } else {
            escape(c, &mut escaped);
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates text with many unsafe characters.
    fn arbitrary_text() -> impl Strategy<Value = String> {
        let hostile = prop::sample::select(
            "\n\r\t\u{1b}\u{7f}\u{85}\u{9b}\u{2028}\u{2029}\u{202e}\u{2066}\"\\a "
                .chars()
                .collect::<Vec<_>>(),
        );
        prop::collection::vec(prop_oneof![any::<char>(), hostile], 0..40)
            .prop_map(|all| all.into_iter().collect())
    }

    proptest! {
        #[test]
        fn whatever_is_written_stays_text(text in arbitrary_text()) {
            prop_assert!(sanitize(&text).chars().all(is_safe_char));
            prop_assert_eq!(sanitize_lines(&text).lines().count(), text.lines().count());
            let json = serde_json::to_string(&text).unwrap();
            let shown = sanitize_json(&json);
            prop_assert!(shown.chars().all(is_safe_char));
            prop_assert_eq!(serde_json::from_str::<String>(&shown).unwrap(), text);
        }
    }

    #[test]
    fn what_is_plain_is_not_copied_and_the_rest_reads_as_rust_has_it() {
        for text in ["", "añ 漢 😀 \"\\", "192.0.2.1"] {
            assert!(matches!(sanitize(text), Cow::Borrowed(same) if same == text));
        }
        assert_eq!(sanitize("a\n\u{9b}2J\u{202e}b"), "a\\n\\u{9b}2J\\u{202e}b");
        assert_eq!(sanitize_lines("a\tb\n\u{1b}"), "a\tb\n\\u{1b}");
        assert_eq!(
            sanitize_json("{\"a\": \"\u{7f}\u{2028}\"}\n"),
            "{\"a\": \"\\u007f\\u2028\"}\n"
        );
    }
}
