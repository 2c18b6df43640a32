//! Writes the output of commands to standard output and their warnings to standard error, with control characters escaped.

use std::fmt::Display;
use std::io::{self, Write as _};

use anyhow::Context as _;
use weir_core::text::{sanitize_json, sanitize_lines};

/// Prints `text` and nothing behind it. What would be no text on a terminal is escaped. A reader that has seen enough and left, as `head` does, is no failure.
///
/// # Errors
/// Standard output cannot be written, since a disk is full for example.
pub(crate) fn print(text: impl Display) -> anyhow::Result<()> {
    write_out(&sanitize_lines(&text.to_string()))
}

/// The same of a JSON document, which says what it did.
///
/// # Errors
/// As [`print()`].
pub(crate) fn print_json(document: impl Display) -> anyhow::Result<()> {
    write_out(&sanitize_json(&format!("{document}\n")))
}

/// Begins a new screen on a terminal; what was there stays above it.
///
/// # Errors
/// As [`print()`].
pub(crate) fn clear_screen() -> anyhow::Result<()> {
    write_out("\x1b[2J\x1b[H")
}

fn write_out(text: &str) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    match write!(out, "{text}").and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("failed to write to standard output")
        }
        _ => Ok(()),
    }
}

/// Prints a line for people to standard error. A terminal that is gone takes none.
pub(crate) fn print_err(line: impl Display) {
    let _ = writeln!(io::stderr().lock(), "{}", sanitize_lines(&line.to_string()));
}
