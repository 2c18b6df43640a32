//! Anchored regular expressions, and replacements for their matches.

mod cache;
pub(crate) mod samples;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use regex_syntax::ast::parse::Parser;
use thiserror::Error;

use cache::CompiledPattern;

/// The maximum length of a pattern or replacement, far above any handwritten one.
const SOURCE_BYTES_MAX: usize = 1024;

/// A regular expression that is anchored at both ends, and matches in linear time. It works on bytes: `.` and classes match
/// single bytes, and `\d` and `\w` match ASCII.
///
/// Equal patterns share one compiled form of 6 to 20 KB. Each worker that uses a pattern adds a cache of 2 to 14 KB. The first
/// worker matches without locking. Every other worker takes one of eight locks in the `regex` crate, chosen by thread, which
/// costs 5 to 8 ns per match.
#[derive(Clone)]
pub struct Pattern {
    /// The literal prefix of every matching text, which quickly rules out most texts.
    pub(super) literal_prefix: Box<str>,
    ignores_case: bool,
    compiled: Arc<CompiledPattern>,
}

/// An invalid pattern or replacement.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct PatternError(pub(crate) String);

impl Pattern {
    /// Compiles `text`, in the syntax of the `regex` crate.
    ///
    /// # Errors
    /// `text` is too long, is not a valid regular expression, or is too large once compiled.
    pub fn try_new(text: &str) -> Result<Self, PatternError> {
        check_length(text)?;
        Self::compile(text)
    }

    /// Compiles `text`, whose length the caller has bounded.
    pub(super) fn compile(text: &str) -> Result<Self, PatternError> {
        let (prefix, ignores_case, _) = literal_prefix(text);
        Ok(Self {
            literal_prefix: prefix.into(),
            ignores_case,
            compiled: CompiledPattern::get_or_compile(text)?,
        })
    }

    /// The pattern as it was written.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.compiled.source
    }

    /// Returns whether the compiled pattern is several times larger than a typical path pattern. A configuration may contain
    /// fewer large patterns than small ones.
    #[doc(hidden)]
    #[must_use]
    pub fn is_large(&self) -> bool {
        self.compiled.is_large
    }

    /// Returns whether the pattern matches the whole of `text`.
    #[must_use]
    pub fn matches(&self, text: &[u8]) -> bool {
        let prefix = self.literal_prefix.as_bytes();
        let is_prefix = |start: &[u8]| start.eq_ignore_ascii_case(prefix);
        let has_prefix = match self.ignores_case {
            true => text.get(..prefix.len()).is_some_and(is_prefix),
            false => text.starts_with(prefix),
        };
        has_prefix && self.compiled.regex.is_match(text)
    }

    /// Returns the part of `text` that a capture group matches. `name` is the name or number of the group.
    #[must_use]
    pub fn capture<'t>(&self, text: &'t str, name: &str) -> Option<&'t str> {
        let group = self.group_index(name)?;
        let found = self.compiled.regex.captures(text.as_bytes())?.get(group)?;
        text.get(found.range())
    }

    /// Returns the index of the capture group `name`, which is a name or a number. Group 0 is the whole match.
    pub(crate) fn group_index(&self, name: &str) -> Option<usize> {
        let regex = &self.compiled.regex;
        let by_name = || regex.capture_names().position(|group| group == Some(name));
        let number = name.parse().ok().filter(|number| *number < regex.captures_len());
        number.or_else(by_name)
    }
}

/// Returns the literal prefix that every match of `pattern` starts with, or an empty string if no prefix is certain. `pattern`
/// can use the syntax of the `regex` crate or of Perl.
#[doc(hidden)]
#[must_use]
pub fn required_prefix(pattern: &str) -> String {
    let mut plain = String::new();
    if has_alternatives(pattern) {
        return plain;
    }
    let mut chars = pattern.strip_prefix('^').unwrap_or(pattern).chars();
    while let Some(c) = chars.next() {
        let literal = match c {
            '\\' => chars
                .next()
                .filter(|escaped| r".\/-$^+*?|()[]{}".contains(*escaped)),
            _ => Some(c).filter(|c| c.is_ascii_alphanumeric() || "/-_~%,;:=@!&'".contains(*c)),
        };
        match literal {
            Some(literal) => plain.push(literal),
            None => {
                // A quantifier can make the last character optional. So can `+`, if another quantifier follows it: `/+*`.
                let repeats = |c| matches!(c, '*' | '?' | '{' | '+');
                if repeats(c) && (c != '+' || chars.next().is_some_and(repeats)) {
                    plain.pop();
                }
                break;
            }
        }
    }
    plain
}

/// Like [`required_prefix`], but also handles the wrappers of Ingress paths: `(?i)PATTERN` and `(?:PATTERN).*`. Returns the
/// prefix, whether the pattern ignores case, and the unwrapped `PATTERN`.
#[doc(hidden)]
#[must_use]
pub fn literal_prefix(pattern: &str) -> (String, bool, &str) {
    let unflagged = pattern.strip_prefix("(?i)");
    let rest = unflagged.unwrap_or(pattern);
    let inner = rest.strip_prefix("(?:").and_then(|rest| rest.strip_suffix(").*"));
    // The outer parentheses may belong to different groups, as in `(?:a)?(?:b).*`. The inner text then fails to parse.
    let balanced = inner.filter(|inner| Parser::new().parse(inner).is_ok());
    let inner = balanced.unwrap_or(rest);
    (required_prefix(inner), unflagged.is_some(), inner)
}

/// Returns whether `pattern` may have a top-level alternation.
fn has_alternatives(pattern: &str) -> bool {
    let (mut depth, mut is_in_class) = (0_usize, false);
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => drop(chars.next()),
            // The end of the class is ambiguous here.
            '[' | '(' | ')' | '|' if is_in_class => return pattern.contains('|'),
            '[' | ']' => is_in_class = c == '[',
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            '|' if depth == 0 => return true,
            _ => {}
        }
    }
    false
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Pattern {}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pattern").field(&self.as_str()).finish()
    }
}

/// A text with references to the groups of a pattern: `$1`, `${1}`, `${name}`; `$$` is a dollar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    text: String,
    parts: Vec<ReplacementPart>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum ReplacementPart {
    Literal(String),
    Group(usize),
}

impl Replacement {
    /// Parses a replacement for the matches of `pattern`.
    ///
    /// # Errors
    /// `text` is too long, a reference is malformed, or `pattern` has no such group.
    pub fn try_new(text: &str, pattern: &Pattern) -> Result<Self, PatternError> {
        check_length(text)?;
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            parts.push(ReplacementPart::Literal(before.to_owned()));
            let (part, tail) = parse_group_reference(after, pattern)?;
            parts.push(part);
            rest = tail;
        }
        parts.push(ReplacementPart::Literal(rest.to_owned()));
        parts.retain(|part| !matches!(part, ReplacementPart::Literal(text) if text.is_empty()));
        let text = text.to_owned();
        Ok(Self { text, parts })
    }

    /// The replacement as it was written.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the replacement for `text`, or `None` if it does not match. `pattern` must be the one passed to `try_new`.
    #[must_use]
    pub fn expand(&self, pattern: &Pattern, text: &str) -> Option<String> {
        // A capture group that ends in the middle of a UTF-8 character expands to an empty string.
        self.expand_with(pattern, text, |group| text.get(group).unwrap_or_default())
    }

    /// Like [`Replacement::expand`], but `group_text` provides the text for the range of each group.
    #[must_use]
    pub fn expand_with<'w>(
        &self,
        pattern: &Pattern,
        text: &str,
        group_text: impl Fn(Range<usize>) -> &'w str,
    ) -> Option<String> {
        let captures = pattern.compiled.regex.captures(text.as_bytes())?;
        let mut expanded = String::with_capacity(self.text.len() + text.len());
        for part in &self.parts {
            expanded.push_str(match part {
                // A group that did not participate in the match is empty.
                ReplacementPart::Group(group) => {
                    captures.get(*group).map_or("", |found| group_text(found.range()))
                }
                ReplacementPart::Literal(literal) => literal,
            });
        }
        Some(expanded)
    }
}

/// Parses the reference after a `$`, and returns it with the remaining text.
fn parse_group_reference<'t>(
    after: &'t str,
    pattern: &Pattern,
) -> Result<(ReplacementPart, &'t str), PatternError> {
    if let Some(tail) = after.strip_prefix('$') {
        return Ok((ReplacementPart::Literal("$".to_owned()), tail));
    }
    let braced = after.strip_prefix('{').and_then(|inner| inner.split_once('}'));
    let (name, tail) = braced.unwrap_or_else(|| {
        let end = after.find(|c: char| !c.is_ascii_digit()).unwrap_or(after.len());
        after.split_at(end)
    });
    if name.is_empty() {
        let problem =
            "`$` must start a capture group reference such as `$1` or `${name}`; use `$$` for a literal `$`";
        return Err(PatternError(problem.to_owned()));
    }
    let missing = || PatternError(format!("`{}` has no capture group `{name}`", pattern.as_str()));
    let group = pattern.group_index(name).ok_or_else(missing)?;
    Ok((ReplacementPart::Group(group), tail))
}

fn check_length(text: &str) -> Result<(), PatternError> {
    if text.len() > SOURCE_BYTES_MAX || text.chars().any(char::is_control) {
        let problem = "the text is too long or contains control characters";
        return Err(PatternError(problem.to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn compile_pattern(text: &str) -> Pattern {
        Pattern::try_new(text).unwrap()
    }

    #[test]
    fn a_pattern_matches_the_whole_text_or_nothing() {
        let digits = compile_pattern("/v[0-9]+|/beta");
        for (text, matches) in [
            ("/v12", true),
            ("/beta", true),
            ("/v12/x", false),
            ("x/v1", false),
            ("/v1\n", false),
        ] {
            assert_eq!(digits.matches(text.as_bytes()), matches, "{text:?}");
        }
        // The shorter alternative `a` must not prevent `ab` from matching the whole text.
        assert!(compile_pattern("a|ab").matches(b"ab"));
        assert!(compile_pattern("(?i)/API").matches(b"/api"));
        assert!(compile_pattern("(?m)^a$").matches(b"a") && !compile_pattern("(?m)^a$").matches(b"a\nb"));
    }

    #[test]
    fn the_plain_beginning_of_a_pattern_ends_before_what_may_be_otherwise() {
        for (text, expected) in [
            ("/admin(?!/login|/health)", "/admin"),
            (r"^/v1\.0/users/(?<id>[^/]+)$", "/v1.0/users/"),
            ("/admins?(?!/x)", "/admin"),
            ("/a{0,2}/b", "/"),
            ("/a+", "/a"),
            ("/a+*b", "/"),
            ("/a|/b", ""),
            ("/a[|]b", ""),
            ("(?i)/a", ""),
            (r"/a\d", "/a"),
        ] {
            assert_eq!(required_prefix(text), expected, "{text}");
        }
    }

    #[test]
    fn equal_patterns_share_their_compiled_form_while_one_exists() {
        let [one, other] = [(); 2].map(|()| compile_pattern("(?i)(?:/shared(/|$)(.*)).*"));
        assert!(Arc::ptr_eq(&one.compiled, &other.compiled));
        assert_eq!((&*one.literal_prefix, one.is_large()), ("/shared", false));
        let compiled = Arc::downgrade(&one.compiled);
        drop((one, other));
        assert!(compiled.upgrade().is_none());
        assert!(compile_pattern("/[a-z]{400}").is_large());
    }

    proptest! {
        #[test]
        fn a_pattern_matches_what_its_regular_expression_does(
            pattern in prop::collection::vec(prop::sample::select(vec![
                "/", "a", "b", "a", "?", "*", "+", "{0,1}", "|", "(", ")", "(?:", "(?i)", "(?x)", "[ab]", "[(]", "[|]", "[^a]",
                "[[:alpha:]]", r"\.", r"\/", r"\b", r"\d", ".", "^", "$", "#", " ",
            ]), 0..8),
            (start, end) in prop::sample::select(vec![("", ""), ("(?i)", ""), ("(?:", ").*"), ("(?i)(?:", ").*"), ("(?:a)", "(?:b).*")]),
            texts in prop::collection::vec("[/ab.(|A# ]{0,4}", 20),
        ) {
            if let Ok(pattern) = Pattern::try_new(&format!("{start}{}{end}", pattern.concat())) {
                for text in texts {
                    let expected = pattern.compiled.regex.is_match(text.as_bytes());
                    prop_assert_eq!(pattern.matches(text.as_bytes()), expected, "{:?} {}", &pattern, text);
                }
            }
        }
    }

    #[test]
    fn what_is_no_pattern_is_told_in_one_line() {
        for (text, problem) in [
            ("a)|(b", "unopened group"),
            ("[", "unclosed character class"),
            (r"\p{Greek}", "Unicode not allowed here"),
            (
                "(?:[a-z]{999}){99}",
                "the compiled regular expression exceeds the size limit",
            ),
            ("a\nb", "the text is too long or contains control characters"),
            (
                &"a".repeat(1025),
                "the text is too long or contains control characters",
            ),
        ] {
            assert_eq!(Pattern::try_new(text).unwrap_err().to_string(), problem, "{text}");
        }
    }

    #[test]
    fn a_replacement_refers_to_groups_that_exist() {
        let users = compile_pattern("/users/([0-9]+)(?P<rest>/.*)?");
        let expand = |text: &str, path: &str| {
            let replacement = Replacement::try_new(text, &users);
            replacement.map(|replacement| replacement.expand(&users, path))
        };
        for (text, path, expected) in [
            ("/u/$1", "/users/7", Some("/u/7")),
            ("/u/${1}0${rest}", "/users/7/a", Some("/u/70/a")),
            ("/u/$1$2", "/users/7", Some("/u/7")),
            ("/$$/$0", "/users/7", Some("/$//users/7")),
            ("/u", "/users/x", None),
        ] {
            assert_eq!(
                expand(text, path),
                Ok(expected.map(str::to_owned)),
                "{text} {path}"
            );
        }
        let wrong = |text| expand(text, "").unwrap_err().to_string();
        assert_eq!(
            wrong("/$3"),
            "`/users/([0-9]+)(?P<rest>/.*)?` has no capture group `3`"
        );
        assert_eq!(
            wrong("/${tail}"),
            "`/users/([0-9]+)(?P<rest>/.*)?` has no capture group `tail`"
        );
        for text in ["/$", "/$x", "/${", "/${}"] {
            assert!(
                wrong(text).starts_with("`$` must start a capture group reference"),
                "{text}"
            );
        }
    }
}
