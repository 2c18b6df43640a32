//! Makes paths match regardless of how a request percent-encodes them.
//!
//! nginx matches the decoded path, so `/%40me` is `/@me`. Weir's router sees the normalized path, in which only unreserved
//! characters are decoded. The translation therefore adds the other encodings of each path.

use std::convert::Infallible;
use std::fmt::Write as _;
use std::ops::Range;

use regex_syntax::ParserBuilder;
use regex_syntax::ast::{self, AssertionKind, Ast, RepetitionKind, Span};
use regex_syntax::hir::{Class, Hir, HirKind};

use crate::route_model::{Action, Match, Path, Rule, normalize_path};

/// The maximum number of bytes in a literal path that a request may send either raw or percent-encoded. Each such byte doubles
/// the number of matches, and a route can have at most 64 matches.
const DUAL_ENCODING_BYTES_MAX: usize = 3;

/// The maximum number of matches in one route.
const MATCHES_PER_ROUTE_MAX: usize = 64;

/// The maximum length of a route's regular expression. Converting a longer one would only waste time.
const PATTERN_BYTES_MAX: usize = 1024;

/// Whether a normalized path can contain `byte` percent-encoded.
fn may_appear_percent_encoded(byte: u8) -> bool {
    !(byte == 0 || byte.is_ascii_alphanumeric() || b"-._~".contains(&byte))
}

/// Whether a normalized path can contain `byte` unencoded.
fn may_appear_unencoded(byte: u8) -> bool {
    byte.is_ascii_graphic() && !b"?#\\".contains(&byte)
}

/// Whether `byte` can occur both raw and percent-encoded. Encoded slashes are left to `routing.escaped_slashes`.
fn has_two_encodings(byte: u8) -> bool {
    may_appear_percent_encoded(byte) && may_appear_unencoded(byte) && !b"/%".contains(&byte)
}

/// Percent-encodes the bytes of a literal path that requests must encode. `?` and `#` are encoded only if `is_nginx` is true,
/// and otherwise remain invalid.
pub(crate) fn percent_encode(path: &str, is_nginx: bool) -> String {
    let spelled = |byte: u8| match byte {
        b' ' | 0x80.. => format!("%{byte:02X}"),
        b'?' | b'#' if is_nginx => format!("%{byte:02X}"),
        _ => char::from(byte).to_string(),
    };
    path.bytes().map(spelled).collect()
}

/// Returns the longest prefix of the percent-encoded `path` that a route can match, or `None` if the whole path is supported.
pub(crate) fn supported_prefix(path: &str) -> Option<&str> {
    /// The maximum length of a literal path. It is below the limit for a route's path, to leave room for longer percent-encoded
    /// forms.
    const LITERAL_PATH_BYTES_MAX: usize = 1000;
    let has_invalid_escape = normalize_path(path).is_err();
    let is_supported = |byte: u8| {
        may_appear_unencoded(byte) && !b"\"<>^`{|}".contains(&byte) && !(byte == b'%' && has_invalid_escape)
    };
    let bytes = path.bytes().take(LITERAL_PATH_BYTES_MAX);
    let length = bytes.take_while(|byte| is_supported(*byte)).count();
    // The cut must not split an escape.
    let last_escape = path[..length].rfind('%');
    let end = last_escape.filter(|at| at + 3 > length).unwrap_or(length);
    (end < path.len()).then(|| &path[..end])
}

/// Whether a literal path has too many possible percent-encodings to enumerate.
pub(crate) fn has_too_many_encodings(path: &str) -> bool {
    path.bytes().filter(|byte| has_two_encodings(*byte)).count() > DUAL_ENCODING_BYTES_MAX
}

/// Returns a match for each percent-encoding of `path`.
pub(crate) fn matches_for_all_encodings(path: &Path) -> Vec<Match> {
    path_encodings(path).into_iter().map(Match::from).collect()
}

/// Returns matches that treat each `%` in the Ingress path `written` as a literal, as nginx does: `/a%20b` matches the request
/// `/a%2520b`. `path` is the regular translation of `written`, and determines the match type.
pub(crate) fn literal_percent_matches(path: &Path, written: &str) -> Vec<Match> {
    let text = percent_encode(&written.replace('%', "%25"), true);
    if !written.contains('%') || supported_prefix(&text).is_some() {
        return Vec::new();
    }
    let literal = match path {
        Path::Exact(_) => normalize_path(&text).map(Path::Exact),
        Path::Prefix(_) => normalize_path(text.trim_end_matches('/')).map(Path::Prefix),
        Path::StartsWith(_) => normalize_path(&text).map(Path::StartsWith),
        Path::Regex(_) => return Vec::new(),
    };
    literal.iter().flat_map(matches_for_all_encodings).collect()
}

/// Returns `path`, followed by its other percent-encodings. Returns only `path` if it is a regular expression or has too many
/// encodings.
fn path_encodings(path: &Path) -> Vec<Path> {
    let (text, variant): (_, fn(String) -> Path) = match path {
        Path::Exact(text) => (text, Path::Exact),
        Path::Prefix(text) => (text, Path::Prefix),
        Path::StartsWith(text) => (text, Path::StartsWith),
        Path::Regex(_) => return vec![path.clone()],
    };
    match has_too_many_encodings(text) {
        true => vec![path.clone()],
        false => all_encodings(text).into_iter().map(variant).collect(),
    }
}

/// Returns `text`, followed by its other percent-encodings.
fn all_encodings(text: &str) -> Vec<String> {
    let mut all = vec![text.to_owned()];
    // From the end, so that the earlier positions stay valid.
    let bytes = text.bytes().enumerate();
    let ambiguous = bytes.filter(|(_, byte)| has_two_encodings(*byte));
    for (at, byte) in ambiguous.rev() {
        let encode = |one: &String| format!("{}%{byte:02X}{}", &one[..at], &one[at + 1..]);
        all.extend(all.iter().map(encode).collect::<Vec<_>>());
    }
    all
}

/// Returns a rule that rejects the other percent-encodings of a protected literal path, if there are too many to enumerate.
pub(crate) fn rule_rejecting_other_encodings(label: &str, path: &Path) -> Option<Rule> {
    let (Path::Exact(text) | Path::Prefix(text) | Path::StartsWith(text)) = path else {
        return None;
    };
    let bytes = text.bytes().enumerate();
    let ambiguous = bytes.filter(|(_, byte)| has_two_encodings(*byte));
    let mut later = ambiguous.skip(DUAL_ENCODING_BYTES_MAX);
    // These prefixes are longer than any enumerated encoding of a parent path, and so take precedence over it.
    let (end, _) = later.next()?;
    let mut starts = all_encodings(&text[..=end]).split_off(1);
    for (at, byte) in later.take(MATCHES_PER_ROUTE_MAX - starts.len()) {
        starts.push(match starts.len() + 1 {
            // The last match covers all remaining characters.
            MATCHES_PER_ROUTE_MAX => text[..at].to_owned(),
            _ => format!("{}%{byte:02X}", &text[..at]),
        });
    }
    let paths = starts.into_iter().map(Path::StartsWith);
    let matches = paths.map(Match::from).collect();
    Some(Rule::new(format!("{label}-encoded"), matches, Action::error(400)))
}

/// The properties of the Ingress that a regular expression comes from.
#[derive(Clone, Copy, Default)]
pub(crate) struct PatternSource {
    pub(crate) is_nginx_class: bool,
    pub(crate) has_access_control: bool,
}

/// Converts a regular expression for decoded paths into one for normalized paths, with the same groups. An invalid one is
/// returned unchanged. Where an assertion has no exact equivalent, a protected pattern matches more paths rather than fewer.
pub(crate) fn pattern_for_normalized_paths(pattern: &str, source: PatternSource) -> String {
    if pattern.len() > PATTERN_BYTES_MAX {
        return pattern.to_owned();
    }
    // Escape non-ASCII bytes, because the pattern must match bytes rather than characters, like PCRE in nginx.
    let escape = |byte: u8| match byte {
        0x80.. => format!(r"\x{byte:02X}"),
        _ => char::from(byte).to_string(),
    };
    let mut text: String = pattern.bytes().map(escape).collect();
    let Ok(tree) = ast::parse::Parser::new().parse(&text) else {
        return pattern.to_owned();
    };
    let visitor = PatternEditor {
        pattern: &text,
        edits: Vec::new(),
        trailing_dot: None,
        last_unencoded_literal_end: None,
        source,
    };
    let Ok(edits) = ast::visit(&tree, visitor);
    for (range, replacement) in edits.into_iter().rev() {
        text.replace_range(range, &replacement);
    }
    text
}

/// Rewrites a pattern for percent-encoded paths. It scans from left to right, and collects a replacement for each part that
/// matches one byte.
struct PatternEditor<'p> {
    pattern: &'p str,
    edits: Vec<(Range<usize>, String)>,
    /// The span of the dot in a final `.*` or `.+`, which already matches all encodings.
    trailing_dot: Option<Span>,
    /// The offset after the last literal that is never percent-encoded.
    last_unencoded_literal_end: Option<usize>,
    source: PatternSource,
}

impl ast::Visitor for PatternEditor<'_> {
    type Output = Vec<(Range<usize>, String)>;
    type Err = Infallible;

    fn finish(self) -> Result<Self::Output, Infallible> {
        Ok(self.edits)
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Infallible> {
        let range = node.span().start.offset..node.span().end.offset;
        let written = &self.pattern[range.clone()];
        let replacement = match node {
            Ast::Repetition(repetition) => {
                let rest = &self.pattern[range.end..];
                let is_last = rest.bytes().all(|byte| b")?$".contains(&byte));
                let kind = &repetition.op.kind;
                if is_last && matches!(kind, RepetitionKind::ZeroOrMore | RepetitionKind::OneOrMore) {
                    self.trailing_dot = Some(*repetition.ast.span());
                }
                None
            }
            Ast::Assertion(assertion) if self.source.has_access_control => match assertion.kind {
                // In PCRE, `$` also matches before a final line feed.
                AssertionKind::EndLine => self.source.is_nginx_class.then(|| "(?:%0A)?$".to_owned()),
                AssertionKind::StartLine | AssertionKind::StartText | AssertionKind::EndText => None,
                // The rest are word boundaries, which would treat the last digit of an escape as a word character.
                _ => (self.last_unencoded_literal_end != Some(range.start)).then(|| "(?:)".to_owned()),
            },
            Ast::Dot(span) => (self.trailing_dot != Some(**span)).then(|| "(?:[^%]|%..)".to_owned()),
            Ast::Literal(literal) => {
                let byte = u8::try_from(literal.c).ok();
                let spelled = byte.and_then(|byte| percent_encode_regex_literal(written, byte));
                self.last_unencoded_literal_end = spelled.is_none().then_some(range.end);
                spelled
            }
            Ast::ClassPerl(_) | Ast::ClassBracketed(_) => percent_encode_regex_class(written),
            _ => None,
        };
        self.edits.extend(replacement.map(|text| (range, text)));
        Ok(())
    }
}

fn percent_encode_regex_literal(written: &str, byte: u8) -> Option<String> {
    match byte {
        // The pattern may be written for encoded paths, as in `/a%20b`.
        b'%' => Some("(?:%25|%)".to_owned()),
        _ if has_two_encodings(byte) => Some(format!("(?:{written}|%{byte:02X})")),
        _ if !may_appear_unencoded(byte) => Some(format!("(?:%{byte:02X})")),
        _ => None,
    }
}

/// Parses a regular expression that matches bytes, like those of nginx.
pub(super) fn parse_byte_regex(pattern: &str) -> Option<Hir> {
    let mut parser = ParserBuilder::new().unicode(false).utf8(false).build();
    parser.parse(pattern).ok()
}

/// Returns a table of the bytes that the character class `written` matches.
fn regex_class_members(written: &str) -> Option<[bool; 256]> {
    let mut members = [false; 256];
    let mut add = |byte: u8| members[usize::from(byte)] = true;
    match parse_byte_regex(written)?.kind() {
        HirKind::Class(Class::Bytes(class)) => {
            let bytes = class.iter().flat_map(|range| range.start()..=range.end());
            bytes.for_each(&mut add);
        }
        // A class with one member.
        HirKind::Literal(literal) => add(*literal.0.first()?),
        _ => return None,
    }
    Some(members)
}

fn percent_encode_regex_class(written: &str) -> Option<String> {
    let class = regex_class_members(written)?;
    let has_percent = class[usize::from(b'%')];
    // An encoded slash is data rather than a separator, so a class such as `[^/]+` matches it.
    let is_member = |byte: &u8| match byte {
        b'/' => has_percent,
        _ => class[usize::from(*byte)],
    };
    let (mut whole_rows, mut alternatives) = (String::new(), Vec::new());
    for high in 0..16 {
        let row = (0..16).map(|low| high << 4 | low);
        let row = row.filter(|byte| may_appear_percent_encoded(*byte));
        let (members, others): (Vec<u8>, Vec<u8>) = row.partition(is_member);
        if others.is_empty() {
            let _ = write!(whole_rows, "{high:X}");
        } else if !members.is_empty() {
            let digits: Vec<_> = members.iter().map(|byte| format!("{:X}", byte & 15)).collect();
            alternatives.push(format!("%{high:X}[{}]", digits.concat()));
        }
    }
    match whole_rows.len() {
        0 => {}
        16 => alternatives.push("%..".to_owned()),
        _ => alternatives.push(format!("%[{whole_rows}].")),
    }
    let raw = match has_percent {
        true => format!("[{written}&&[^%]]"),
        false => written.to_owned(),
    };
    (!alternatives.is_empty()).then(|| format!("(?:{raw}|{})", alternatives.join("|")))
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;
    use rand::{Rng as _, SeedableRng as _};
    use weir_config::Pattern;

    use super::*;

    #[test]
    fn common_patterns_stay_as_they_are() {
        for pattern in [
            "/api(/|$)(.*)",
            r"/v[0-9]+/\w+\.json$",
            "/(.+)",
            "/a(/.*)?$",
            "/a(?!b)",
        ] {
            assert_eq!(
                pattern_for_normalized_paths(pattern, PatternSource::default()),
                pattern
            );
        }
    }

    #[test]
    fn only_patterns_that_a_route_can_have_are_converted() {
        for (length, is_valid) in [(PATTERN_BYTES_MAX, true), (PATTERN_BYTES_MAX + 1, false)] {
            let pattern = format!("@{}", "a".repeat(length - 1));
            assert_eq!(
                pattern_for_normalized_paths(&pattern, PatternSource::default()) != pattern,
                is_valid
            );
            let error = Pattern::try_new(&pattern).err();
            assert_eq!(error.is_none(), is_valid, "{error:?}");
        }
    }

    /// Checks that converted patterns agree with the originals. Builds random patterns from `parts`, and tests them on random
    /// encodings of random paths. `is_correct` receives whether the original matched and whether the converted pattern matched.
    fn fuzz_pattern_conversion(parts: &[&str], source: PatternSource, is_correct: fn(bool, bool) -> bool) {
        let characters = ["a", "4", "0", "@", ":", "+", " ", "é", "?", "%", "|"];
        let mut random = StdRng::seed_from_u64(39);
        let mut matched = 0;
        for _ in 0..300 {
            let mut pick = |from: &[&str]| -> String {
                let count = random.random_range(1..4);
                (0..count).map(|_| *from.choose(&mut random).unwrap()).collect()
            };
            let pattern = pick(parts);
            let paths: Vec<_> = (0..100).map(|_| pick(&characters)).collect();
            let original = Pattern::try_new(&pattern).unwrap();
            let converted = Pattern::try_new(&pattern_for_normalized_paths(&pattern, source)).unwrap();
            for path in paths {
                let spell = |byte: u8| match may_appear_percent_encoded(byte)
                    && (!has_two_encodings(byte) || random.random())
                {
                    true => format!("%{byte:02X}"),
                    false => char::from(byte).to_string(),
                };
                let spelling: String = path.bytes().map(spell).collect();
                let expected = original.matches(path.as_bytes());
                let actual = converted.matches(spelling.as_bytes());
                assert!(is_correct(expected, actual), "{pattern} {spelling}: {actual}");
                matched += usize::from(expected);
            }
        }
        assert!(matched > 1000, "{matched}");
    }

    #[test]
    fn a_converted_pattern_matches_a_spelling_exactly_if_the_original_matches_the_decoded_path() {
        let parts = [
            "a", "4", "0", "@", ":", r"\+", " ", "é", r"\?", ".", ".*", "[^/]", "[^@]+", "[a:@]", r"\d",
            r"\W", r"\S*", "(@|a)", "@?", "[ -@]", "(.+)", "[@]",
        ];
        fuzz_pattern_conversion(&parts, PatternSource::default(), |expected, actual| {
            expected == actual
        });
    }

    #[test]
    fn a_protected_pattern_with_word_boundaries_matches_every_spelling_of_its_paths() {
        let source = PatternSource {
            is_nginx_class: true,
            has_access_control: true,
        };
        let parts = [
            "a", "@", ".", ".*", "a?", r".\b", r"\b", r"\B", r"a\b", r"a\B", r"@\b", r" \B",
        ];
        fuzz_pattern_conversion(&parts, source, |expected, actual| actual || !expected);
    }
}
