//! The `weir` binary: arguments in, exit code out.

mod allocator;
#[cfg(all(target_arch = "x86_64", target_os = "linux", any(target_env = "musl", test)))]
mod memmove;

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::tune();
    let words: Vec<_> = std::env::args_os().collect();
    weir::cli::main(&words)
}
