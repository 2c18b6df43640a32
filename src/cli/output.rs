//! Writes the output of commands to standard output and their warnings to standard error, with control characters escaped.

use std::fmt::Display;
use std::io::{self, Write as _};
use std::process::ExitCode;

use anyhow::Context as _;
use weir_core::text::{sanitize, sanitize_json, sanitize_lines};

/// The exit code of a command that either succeeds or fails.
pub(crate) fn exit_code_for(is_success: bool) -> ExitCode {
    match is_success {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

/// Prints `text` with control characters escaped and no added newline. A broken pipe, as with `head`, is not an error.
///
/// # Errors
/// Standard output cannot be written, for example because a disk is full.
pub(crate) fn print(text: impl Display) -> anyhow::Result<()> {
    write_stdout(&sanitize_lines(&text.to_string()))
}

/// Prints a JSON document and a newline. Control characters are escaped in a way that preserves its values.
///
/// # Errors
/// As [`print()`].
pub(crate) fn print_json(document: impl Display) -> anyhow::Result<()> {
    write_stdout(&sanitize_json(&format!("{document}\n")))
}

/// Clears the terminal screen, and keeps the scrollback.
///
/// # Errors
/// As [`print()`].
pub(crate) fn clear_screen() -> anyhow::Result<()> {
    write_stdout("\x1b[2J\x1b[H")
}

fn write_stdout(text: &str) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    match write!(out, "{text}").and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("failed to write to standard output")
        }
        _ => Ok(()),
    }
}

/// Prints a line to standard error, with control characters escaped. Write errors are ignored.
pub(crate) fn print_err(line: impl Display) {
    let _ = writeln!(io::stderr().lock(), "{}", sanitize_lines(&line.to_string()));
}

/// Prints the warnings of a node to standard error.
pub(crate) fn print_warnings(warnings: &[String]) {
    for warning in warnings {
        print_err(format_args!("warning: {}", sanitize(warning)));
    }
}
