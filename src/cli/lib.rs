//! The commands of the `weir` binary.
//!
//! Start at [`main`]. [`args`] declares the command line, and each command has a module with a `run` function. Commands return an
//! exit code: 0 for success, 1 for a failure that was printed to standard error, 2 for invalid arguments, 3 if `weir status`
//! found a problem or `weir usage --require-complete` a gap, and 130 if a second signal interrupted the shutdown.

pub mod args;
pub mod commands;
pub mod config;
mod dispatch;
mod environment;
mod log;
mod output;
mod ratelimit_detection;
mod terminal;

pub use self::dispatch::{main, run};
