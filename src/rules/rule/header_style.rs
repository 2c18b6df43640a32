//! The choice of rate limit response headers.

use std::fmt;
use std::str::FromStr;

use super::RuleError;

/// Which headers tell of a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum HeaderStyle {
    /// Kong's: `X-RateLimit-*` and `RateLimit-*`.
    #[default]
    Kong,
    /// The structured fields `RateLimit` and `RateLimit-Policy` of the IETF's draft.
    Ietf,
    /// Both of them.
    Both,
    /// None, and no `Retry-After` either.
    None,
}

impl HeaderStyle {
    const ALL: [Self; 4] = [Self::Kong, Self::Ietf, Self::Both, Self::None];

    /// The name in the configuration.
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

/// What a node tells clients of their limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderSettings {
    /// Which headers tell of rules that do not say so themselves.
    pub style: HeaderStyle,
    /// Hides all of them, `Retry-After` too, as Kong's `hide_client_headers`: whatever rules say.
    pub hidden: bool,
    /// Denied clients are told which rule and window stopped them, and why.
    pub explains_denials: bool,
}
