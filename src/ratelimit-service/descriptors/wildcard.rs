//! Wildcard patterns, in which `*` matches any text. Does no I/O.

/// A pattern with at least one `*`.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    prefix: String,
    middle_literals: Vec<String>,
    suffix: String,
}

impl Pattern {
    /// Returns `None` if `text` has no wildcard.
    pub(crate) fn new(text: &str) -> Option<Self> {
        let (prefix, rest) = text.split_once('*')?;
        let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
        let middle = middle.split('*').filter(|part| !part.is_empty());
        Some(Self {
            prefix: prefix.to_owned(),
            middle_literals: middle.map(str::to_owned).collect(),
            suffix: suffix.to_owned(),
        })
    }

    pub(crate) fn matches(&self, text: &str) -> bool {
        let after_prefix = text.strip_prefix(&self.prefix);
        let inner = after_prefix.and_then(|rest| rest.strip_suffix(&self.suffix));
        let literals = self.middle_literals.iter();
        let rest = literals.fold(inner, |rest, part| Some(rest?.split_once(part)?.1));
        rest.is_some()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn matches_by_backtracking(pattern: &[u8], text: &[u8]) -> bool {
        match pattern {
            [] => text.is_empty(),
            [b'*', rest @ ..] => (0..=text.len()).any(|skip| matches_by_backtracking(rest, &text[skip..])),
            [first, rest @ ..] => text.first() == Some(first) && matches_by_backtracking(rest, &text[1..]),
        }
    }

    proptest! {
        #[test]
        fn a_pattern_matches_like_a_backtracking_matcher(pattern in "[ab*]{0,4}\\*[ab*]{0,4}", text in "[ab]{0,8}") {
            let expected = matches_by_backtracking(pattern.as_bytes(), text.as_bytes());
            prop_assert_eq!(Pattern::new(&pattern).unwrap().matches(&text), expected);
        }
    }
}
