//! The ways in which servers compare a path with the paths of their resources.

use std::borrow::Cow;
use std::fmt::Write as _;

use regex_syntax::ParserBuilder;
use regex_syntax::ast::Ast;
use regex_syntax::ast::parse::Parser;

use super::{decode_octet, is_punctuation, push_decoded};

/// A way to compare normalized paths. Two paths are equal if they have the same [folded](Self::fold) form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PathComparison {
    /// Whether `%3A` equals `:`. RFC 3986 §2.2 distinguishes them, but most servers decode the path first.
    pub decodes: bool,
    /// Whether the case of ASCII letters is ignored.
    pub ignores_case: bool,
}

impl PathComparison {
    /// Returns the comparisons that upstreams may use, starting with the exact one. `is_tolerant` is
    /// `routing.tolerant_upstreams`.
    pub fn all(is_tolerant: bool) -> impl Iterator<Item = Self> {
        let all = [(false, false), (true, false), (false, true), (true, true)].into_iter();
        all.map(|(decodes, ignores_case)| Self {
            decodes,
            ignores_case,
        })
        .filter(move |one| is_tolerant || !one.ignores_case)
    }

    /// Returns the form that all spellings of the normalized `path` share.
    #[must_use]
    pub fn fold(self, path: &str) -> Cow<'_, str> {
        let mut folded = Cow::Borrowed(path);
        if self.decodes && path.contains('%') {
            let mut decoded = String::with_capacity(path.len());
            push_decoded(&mut decoded, path, is_punctuation);
            folded = Cow::Owned(decoded);
        }
        if self.ignores_case && folded.bytes().any(|byte| byte.is_ascii_uppercase()) {
            folded.to_mut().make_ascii_lowercase();
        }
        folded
    }

    /// Returns a regular expression for the folded forms of the paths that `regex` describes.
    #[must_use]
    pub fn fold_regex(self, regex: &str) -> String {
        let mut folded = String::new();
        let mut rest = regex;
        while let Some((before, after)) = rest.split_once('%').filter(|_| self.decodes) {
            match decode_octet(after.as_bytes()) {
                Some((octet, _)) if is_punctuation(octet) => {
                    let _ = write!(folded, "{}\\x", before.strip_suffix('\\').unwrap_or(before));
                }
                _ => folded.extend([before, "%"]),
            }
            rest = after;
        }
        folded += rest;
        if self.ignores_case && !folded.starts_with("(?i)") {
            if let Ok(ast) = Parser::new().parse(&folded) {
                list_class_members(&ast, &mut folded);
            }
            folded.insert_str(0, "(?i)");
        }
        folded
    }
}

/// Replaces the classes of `regex` that exclude letters by a list of their members. Under `(?i)`, `[^A-Z]` would also exclude
/// lowercase letters. Works backward, so that the positions in `ast` stay valid.
fn list_class_members(ast: &Ast, regex: &mut String) {
    match ast {
        Ast::Concat(concat) => concat
            .asts
            .iter()
            .rev()
            .for_each(|ast| list_class_members(ast, regex)),
        Ast::Alternation(choice) => choice
            .asts
            .iter()
            .rev()
            .for_each(|ast| list_class_members(ast, regex)),
        Ast::Group(group) => list_class_members(&group.ast, regex),
        Ast::Repetition(repetition) => list_class_members(&repetition.ast, regex),
        Ast::ClassBracketed(class) => {
            let span = class.span.start.offset..class.span.end.offset;
            let parse = |text: &str| {
                ParserBuilder::new()
                    .unicode(false)
                    .utf8(false)
                    .build()
                    .parse(text)
                    .ok()
            };
            let written = &regex[span.clone()];
            if let Some(members) = parse(written)
                && parse(&format!("(?i){members}")) != parse(&format!("(?i){written}"))
            {
                regex.replace_range(span, &members.to_string());
            }
        }
        _ => {}
    }
}

/// Returns `path` with its spaces and non-ASCII characters decoded, as a regular expression can spell them. Returns `None` if it
/// has none. Control characters stay encoded, because `.` does not match a line feed.
#[must_use]
pub fn decode_text(path: &str) -> Option<String> {
    let mut parts = path.split('%');
    let mut text = Cow::Borrowed(parts.next()?.as_bytes());
    for part in parts.map(str::as_bytes) {
        let (first, rest) = match (decode_octet(part), part) {
            (Some((octet @ (b' ' | 0x80..), _)), [_, _, rest @ ..]) => (octet, rest),
            _ => (b'%', part),
        };
        text.to_mut().push(first);
        text.to_mut().extend_from_slice(rest);
    }
    (text.len() < path.len()).then(|| String::from_utf8_lossy(&text).into_owned())
}

/// Returns `path` with a trailing slash added or removed, or `None` for the root.
#[must_use]
pub fn toggle_trailing_slash(path: &str) -> Option<Cow<'_, str>> {
    match path.strip_suffix('/') {
        Some("") => None,
        Some(bare) => Some(Cow::Borrowed(bare)),
        None => Some(Cow::Owned([path, "/"].concat())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Pattern;

    #[test]
    fn a_folded_regex_matches_exactly_the_paths_with_a_matching_spelling() {
        let comparison = PathComparison {
            decodes: true,
            ignores_case: true,
        };
        let classes = [
            "a",
            "[^/]",
            "[^A-Z]",
            "[^a-z]",
            "[^aA]",
            "[[:^upper:]]",
            r"[\w--a]",
            "([^a]|1)+",
        ];
        let letters = ["aA", "bB", "1", "/"];
        for regex in classes
            .iter()
            .flat_map(|first| classes.map(|second| format!("{first}{second}")))
        {
            let written = Pattern::try_new(&regex).unwrap();
            let folded = Pattern::try_new(&comparison.fold_regex(&regex)).unwrap();
            for (first, second) in letters
                .iter()
                .flat_map(|first| letters.map(|second| (first, second)))
            {
                let spellings =
                    Vec::from_iter(first.bytes().flat_map(|a| second.bytes().map(move |b| [a, b])));
                let expected = spellings.iter().any(|path| written.matches(path));
                assert_eq!(
                    folded.matches(&spellings[0]),
                    expected,
                    "{regex}: {first} {second}"
                );
            }
        }
    }
}
