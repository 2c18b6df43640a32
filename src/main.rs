//! The `weir` binary: arguments in, exit code out.

mod allocator;

use std::process::ExitCode;

use weir::cli::{self, args::Cli};

fn main() -> ExitCode {
    allocator::tune();
    let words: Vec<_> = std::env::args_os().collect();
    cli::run(Cli::read(&words).unwrap_or_else(|error| error.exit()))
}
