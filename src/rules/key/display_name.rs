//! Identities as bounded text that is safe to print.

use std::fmt::{self, Write as _};

use super::Identity;
use crate::text::is_safe_char;

/// The default length of a client's name, in bytes. It distinguishes long paths, and keeps a table of names small.
pub const NAME_BYTES_MAX: usize = 128;

/// A writer that escapes text and stops at `bytes_max`, without splitting an escape sequence.
struct EscapingWriter {
    text: String,
    bytes_max: usize,
}

impl fmt::Write for EscapingWriter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for c in text.chars() {
            let start = self.text.len();
            if !is_safe_char(c) {
                self.text.extend(c.escape_default());
            } else {
                self.text.push(c);
            }
            if self.text.len() > self.bytes_max {
                self.text.truncate(start);
                return Err(fmt::Error);
            }
        }
        Ok(())
    }
}

impl Identity<'_> {
    /// Returns the identity as readable text of at most `bytes_max` bytes, with control characters escaped.
    #[must_use]
    pub fn printable(&self, bytes_max: usize) -> String {
        let mut name = EscapingWriter {
            text: String::new(),
            bytes_max,
        };
        // An error only means that the text was truncated.
        let _ = write!(name, "{self}");
        name.text
    }
}
