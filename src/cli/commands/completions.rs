//! `weir completions`: prints a shell completion script.

use std::io::{self, Write as _};

use clap::CommandFactory as _;

use crate::args::{Cli, CompletionsArgs};

/// Prints the script of the shell to standard output.
///
/// # Errors
/// When standard output cannot be written.
pub fn run(args: CompletionsArgs) -> io::Result<()> {
    // Generate into a buffer, because the generator panics on write errors.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "weir", &mut script);
    io::stdout().lock().write_all(&script)
}
