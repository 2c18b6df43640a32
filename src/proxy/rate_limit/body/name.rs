//! Compares the names of fields as lenient frameworks do.

/// A name without the differences that some framework ignores. Go and ASP.NET ignore case, Protocol Buffers accept `userId` for
/// `user_id`, and PHP replaces punctuation with `_`. A leading `_` is significant, as in `_id` and `_token`.
pub(super) struct FieldName {
    has_underscore: bool,
    letters: String,
}

impl FieldName {
    pub(super) fn new(name: &str) -> Self {
        Self {
            has_underscore: has_underscore(name),
            letters: name
                .chars()
                .filter(|c| !is_separator(*c))
                .flat_map(fold_case)
                .collect(),
        }
    }

    /// Returns a length that every spelling of the name has at least.
    pub(super) fn bytes_min(&self) -> usize {
        if self.letters.is_ascii() {
            self.letters.len()
        } else {
            1
        }
    }

    /// Returns whether some framework takes `name` for this one.
    pub(super) fn matches(&self, name: &str) -> bool {
        self.strip_from(name)
            .is_some_and(|rest| rest.chars().all(is_separator))
    }

    /// Returns the rest of `name` up to a NUL, if it starts with a spelling of this one.
    pub(super) fn strip_from<'n>(&self, name: &'n str) -> Option<&'n str> {
        let (mut wanted, mut rest) = (self.letters.chars(), name.chars());
        while !wanted.as_str().is_empty() {
            let is_equal = match rest.next()? {
                c if is_separator(c) => true,
                c if c.is_ascii() => wanted.next() == Some(c.to_ascii_uppercase()),
                c => fold_case(c).all(|letter| wanted.next() == Some(letter)),
            };
            if !is_equal {
                return None;
            }
        }
        rest.as_str()
            .split('\0')
            .next()
            .filter(|_| has_underscore(name) == self.has_underscore)
    }
}

pub(super) fn is_separator(c: char) -> bool {
    matches!(c, '_' | '-' | '.' | ' ' | '[' | ']')
}

fn has_underscore(name: &str) -> bool {
    name.trim_start().starts_with(['_', '.'])
}

fn fold_case(c: char) -> impl Iterator<Item = char> {
    c.to_lowercase().flat_map(char::to_uppercase)
}
