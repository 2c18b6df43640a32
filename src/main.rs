//! The entry point of the `weir` binary.

mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::configure_mimalloc();
    let args: Vec<_> = std::env::args_os().collect();
    weir_cli::main(&args)
}
