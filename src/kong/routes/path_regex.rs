//! Adapts Kong's regular expressions for paths. Kong matches the start of a decoded path; Weir matches the whole path, with
//! spaces and non-ASCII characters percent-encoded.

use std::fmt::Write as _;

use weir_config::Location;
use weir_config::document::Item;

/// The ASCII characters that are percent-encoded in a path, and that a pattern may write with a backslash.
const PERCENT_ENCODED_CHARS: &str = "{}|^\\<>\"` ";

/// Adapts `pattern` to paths in which all characters that are not valid in a URL are percent-encoded.
pub(crate) fn percent_encode_pattern(pattern: &str) -> String {
    let mut output = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some(c) = rest.chars().next() {
        let after = rest.get(c.len_utf8()..).unwrap_or_default();
        rest = after;
        match c {
            '\\' => {
                let escaped = after.chars().next().unwrap_or_default();
                let escaped_bytes = escaped.len_utf8().min(after.len());
                rest = after.get(escaped_bytes..).unwrap_or_default();
                match escaped {
                    's' => output.push_str("(?:%20)"),
                    c if PERCENT_ENCODED_CHARS.contains(c) || !c.is_ascii() => {
                        push_percent_encoded(&mut output, c);
                    }
                    c => output.extend(['\\', c]),
                }
            }
            // The angle brackets around a group name are syntax.
            '(' if after.starts_with("?<") || after.starts_with("?P<") => {
                let end = after.find('>').map_or(after.len(), |end| end + 1);
                let (name, tail) = after.split_at(end);
                output.push('(');
                output.push_str(name);
                rest = tail;
            }
            '[' => {
                let end = char_class_end(after);
                let (class, tail) = after.split_at(end);
                push_char_class(&mut output, class);
                rest = tail.strip_prefix(']').unwrap_or(tail);
            }
            '<' | '>' | '"' | '`' | ' ' => push_percent_encoded(&mut output, c),
            c if !c.is_ascii() => push_percent_encoded(&mut output, c),
            c => output.push(c),
        }
    }
    output
}

/// Returns the offset of the `]` that closes a character class. `text` follows the `[`, and may start with a literal `]`.
fn char_class_end(text: &str) -> usize {
    let mut is_escaped = false;
    let start = usize::from(text.starts_with('^'));
    let end = text.char_indices().find(|(at, c)| {
        let ends = *c == ']' && !is_escaped && *at > start;
        is_escaped = *c == '\\' && !is_escaped;
        ends
    });
    end.map_or(text.len(), |(at, _)| at)
}

/// Writes a character class. Percent-encoded characters take several bytes, so they become alternatives outside the class.
fn push_char_class(output: &mut String, class: &str) {
    let is_encoded = |c: &char| !c.is_ascii() || *c == ' ';
    let others: Vec<char> = class.chars().filter(is_encoded).collect();
    let has_space = class.contains("\\s") && !others.contains(&' ');
    let chars: Vec<char> = class.chars().collect();
    let mut triples = chars.windows(3);
    let has_range = triples.any(|chars| matches!(chars, [a, '-', b] if is_encoded(a) || is_encoded(b)));
    if class.starts_with('^') || has_range || (others.is_empty() && !has_space) {
        let _ = write!(output, "[{class}]");
        return;
    }
    let mut plain = class.replace("\\s", "");
    plain.retain(|c| !is_encoded(&c));
    output.push_str("(?:");
    if !plain.is_empty() {
        let _ = write!(output, "[{plain}]|");
    }
    for (at, c) in others.into_iter().chain(has_space.then_some(' ')).enumerate() {
        output.push_str(if at == 0 { "" } else { "|" });
        push_percent_encoded(output, c);
    }
    output.push(')');
}

fn push_percent_encoded(output: &mut String, c: char) {
    output.push_str("(?:");
    for byte in c.encode_utf8(&mut [0; 4]).bytes() {
        let _ = write!(output, "%{byte:02X}");
    }
    output.push(')');
}

/// Returns a pattern that matches a whole path if `pattern` matches a prefix of it.
#[must_use]
pub fn allow_any_suffix(pattern: &str) -> String {
    let is_simple = !pattern.contains('|');
    match pattern.strip_suffix('$') {
        Some(whole) if is_simple && !whole.ends_with('\\') => whole.to_owned(),
        _ if is_simple => format!("{pattern}.*"),
        _ => format!("(?:{pattern}).*"),
    }
}

/// Builds the rewrite that removes the prefix that one of `patterns` matches.
pub(crate) fn strip_prefix_rewrite(location: &Location, patterns: &[String]) -> Item {
    let names = regex::Regex::new(r"\(\?P?<[A-Za-z_][A-Za-z0-9_.\[\]]*>").expect("a valid pattern");
    let remove_names = |pattern: &String| names.replace_all(pattern, "(").into_owned();
    let unnamed: Vec<_> = patterns.iter().map(remove_names).collect();
    let mut rewrite = Item::section(&location.origin);
    rewrite.set("regex", format!("(?:{})(?P<rest>.*)", unnamed.join("|")));
    rewrite.set("replacement", "${rest}");
    rewrite
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_takes_every_path_that_begins_as_it_says() {
        for (pattern, expected) in [
            ("/a", "/a.*"),
            ("/a$", "/a"),
            (r"/a\$", r"/a\$.*"),
            ("/a|/b$", "(?:/a|/b$).*"),
        ] {
            assert_eq!(allow_any_suffix(pattern), expected);
        }
    }

    #[test]
    fn signs_that_paths_have_encoded_are_looked_for_so() {
        for (pattern, expected) in [
            (r"/users/(?<id>[^/]+)/basket$", r"/users/(?<id>[^/]+)/basket$"),
            (r"/a\.b/\d{2,3}|/c", r"/a\.b/\d{2,3}|/c"),
            ("/my docs", "/my(?:%20)docs"),
            ("/caf\u{e9}+", "/caf(?:%C3%A9)+"),
            (r"/\s*\{x\}", "/(?:%20)*(?:%7B)x(?:%7D)"),
            (r"/[\w -]+", r"/(?:[\w-]|(?:%20))+"),
            ("/[ -~]+", "/[ -~]+"),
            (r"/[]a]", "/[]a]"),
            ("/[^ /]+", "/[^ /]+"),
        ] {
            assert_eq!(percent_encode_pattern(pattern), expected, "{pattern}");
        }
    }
}
