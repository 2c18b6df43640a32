//! Distinguishes inline PEM (RFC 7468) from a file path, and redacts inline PEM.

use std::fmt;
use std::path::Path;

/// The prefix of every PEM block.
pub const PEM_PREFIX: &str = "-----BEGIN";

/// The source of certificates or of a key: a file or inline PEM. The configuration stores both as a path, which is the
/// type of its released fields.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PemSource<'c> {
    /// The path of a PEM file.
    File(&'c Path),
    /// Inline PEM. It is never displayed, because certificates are often bundled with their private key.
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

/// Redacts inline PEM.
impl fmt::Debug for PemSource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.fmt(f),
            Self::Text(_) => f.write_str("(redacted)"),
        }
    }
}

/// Returns the part of `text` that is safe to display: a whole file path, or only the prefix of inline PEM.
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
