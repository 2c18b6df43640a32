//! The `weir` binary: arguments in, exit code out.

mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::tune();
    let args: Vec<_> = std::env::args_os().collect();
    weir_cli::main(&args)
}
