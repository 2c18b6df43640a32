//! The `weir` binary: arguments in, exit code out.

mod allocator;
#[cfg(all(target_arch = "x86_64", target_os = "linux", any(target_env = "musl", test)))]
mod memmove;

use std::process::ExitCode;

use clap::Parser as _;
use weir::cli::{self, args::Cli};

fn main() -> ExitCode {
    allocator::tune();
    cli::run(Cli::parse())
}
