//! Tells inline PEM (RFC 7468) from a file path, and redacts it.

use std::fmt;
use std::path::Path;

/// What PEM begins with.
pub const PEM_PREFIX: &str = "-----BEGIN";

/// Where certificates or a key are. A configuration has one path for both, since those fields were paths before they could be
/// texts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PemSource<'c> {
    /// In this file.
    File(&'c Path),
    /// Here. Many keep a key beside its certificate, so no such text is shown to anybody.
    Text(&'c str),
}

impl<'c> From<&'c Path> for PemSource<'c> {
    fn from(path: &'c Path) -> Self {
        match path.to_str().filter(|text| is_pem(text)) {
            Some(text) => Self::Text(text),
            None => Self::File(path),
        }
    }
}

/// Without the text.
impl fmt::Debug for PemSource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.fmt(f),
            Self::Text(_) => f.write_str("(redacted)"),
        }
    }
}

/// What may be shown of `text`: the name of a file, or that PEM stands there.
pub fn redact_pem(text: &str) -> &str {
    match text.find(PEM_PREFIX) {
        Some(at) if is_pem(text) => &text[..at + PEM_PREFIX.len()],
        _ => text,
    }
}

/// Whether `text` is inline PEM rather than a file path.
pub fn is_pem(text: &str) -> bool {
    text.trim_start().starts_with(PEM_PREFIX)
}
