//! The commands of the `weir` binary. Start at [`main`].
//!
//! Commands return an exit code: 0 for success, 1 for a failure that was printed to standard error, 2 for invalid arguments, 3 if
//! `weir status` found a problem or `weir usage --require-complete` a gap, and 130 if a second signal interrupted the shutdown.
//!
//! - `dispatch`: parses the command line and runs its command.
//! - `ratelimit_detection`: recognizes a container that is configured for envoyproxy/ratelimit.
//! - [`args`]: declares the commands and flags.
//! - [`config`]: loads the configuration from flags, variables and files.
//! - [`commands`]: one module for each command.
//! - `environment`: reads environment variables and facts about the host.
//! - `output`, `terminal`, `log`: standard output, tables and `--watch`, and the log.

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
