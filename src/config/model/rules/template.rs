//! The templates of rate limit headers and denials.

use http::HeaderName;

/// The templates of one rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResponseTemplates {
    /// The headers that replace those of the standard styles, sorted by name.
    pub headers: Option<Vec<(HeaderName, ResponseTemplate)>>,
    /// The body of a denial.
    pub denial: Option<ResponseTemplate>,
    /// The file that `denial` was read from.
    pub(crate) denial_file: Option<String>,
}

/// A text with placeholders such as `{limit}`. All other braces are text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResponseTemplate {
    pub(crate) source: String,
    /// Each placeholder with the text before it.
    parts: Vec<(String, Placeholder)>,
    tail: String,
}

/// A value that a template can contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placeholder {
    /// The size of the limit.
    Limit,
    /// The hits that remain.
    Remaining,
    /// The limit minus the hits that remain.
    Used,
    /// The seconds until the limit resets.
    Reset,
    /// The Unix time of the reset, in seconds.
    ResetAt,
    /// The seconds of `Retry-After`.
    RetryAfter,
    /// The name of the rule.
    Rule,
    /// The ID of the request.
    RequestId,
}

impl Placeholder {
    pub(crate) const ALL: [(&str, Self); 8] = [
        ("{limit}", Self::Limit),
        ("{remaining}", Self::Remaining),
        ("{used}", Self::Used),
        ("{reset}", Self::Reset),
        ("{reset_at}", Self::ResetAt),
        ("{retry_after}", Self::RetryAfter),
        ("{rule}", Self::Rule),
        ("{request_id}", Self::RequestId),
    ];
}

impl ResponseTemplate {
    /// The maximum size of a template, which every denial copies.
    pub(crate) const BYTES_MAX: usize = 64 << 10;

    pub(crate) fn new(source: &str) -> Self {
        let mut parts = Vec::new();
        let mut start = 0;
        for (at, _) in source.match_indices('{') {
            if let Some((name, value)) = Placeholder::ALL
                .iter()
                .find(|(name, _)| source[at..].starts_with(name))
            {
                parts.push((source[start..at].to_owned(), *value));
                start = at + name.len();
            }
        }
        Self {
            source: source.to_owned(),
            parts,
            tail: source[start..].to_owned(),
        }
    }

    /// Returns the text with the values that `append` adds, or `None` if it lacks one.
    pub fn render(&self, append: impl Fn(Placeholder, &mut String) -> Option<()>) -> Option<String> {
        let mut text = String::with_capacity(self.source.len());
        for (before, placeholder) in &self.parts {
            text.push_str(before);
            append(*placeholder, &mut text)?;
        }
        Some(text + &self.tail)
    }
}
