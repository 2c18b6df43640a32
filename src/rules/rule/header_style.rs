//! The choice of rate limit response headers.

use std::fmt;
use std::str::FromStr;

use super::RuleError;

/// The set of response headers that describe a rate limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum HeaderStyle {
    /// Kong's headers: `X-RateLimit-*` and `RateLimit-*`.
    #[default]
    Kong,
    /// The structured fields `RateLimit` and `RateLimit-Policy` of the IETF's draft.
    Ietf,
    /// Both Kong's headers and the IETF's.
    Both,
    /// No rate limit headers, and no `Retry-After`.
    None,
}

impl HeaderStyle {
    const ALL: [Self; 4] = [Self::Kong, Self::Ietf, Self::Both, Self::None];

    /// Returns the name that is used in the configuration.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Kong => "kong",
            Self::Ietf => "ietf",
            Self::Both => "both",
            Self::None => "none",
        }
    }
}

impl fmt::Display for HeaderStyle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.label())
    }
}

impl FromStr for HeaderStyle {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let found = Self::ALL.into_iter().find(|style| style.label() == text);
        found.ok_or_else(|| {
            RuleError(format!(
                "invalid header style `{text}`: expected `kong`, `ietf`, `both` or `none`"
            ))
        })
    }
}

/// The node-wide settings for rate limit response headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderSettings {
    /// The header style for rules that do not set their own.
    pub style: HeaderStyle,
    /// Whether all rate limit headers, including `Retry-After`, are hidden regardless of rule settings, like Kong's
    /// `hide_client_headers`.
    pub hidden: bool,
    /// Whether a denial tells the client which rule and window caused it, and why.
    pub explains_denials: bool,
}
