//! Declares the command line of `weir`: every command, flag and environment variable. The doc comments of these types are the
//! `--help` text.
//!
//! The flags of `weir run` stay texts here; [`weir_config`] reads them together with the file, so that every error of both
//! is reported at once. A flag overrides its environment variable, which overrides the file.
//!
//! - `commands`: the list of commands, and the flags of the small ones.
//! - `run`, `ratelimit`, `limits`: the flags of the large ones.
//! - `admin_node`: `--admin` and `--token`.
//! - `help`: command groups and examples.
//! - `suggestions`: tips for rejected command lines.

mod admin_node;
mod commands;
mod help;
mod limits;
pub(crate) mod ratelimit;
mod run;
mod suggestions;

pub use self::admin_node::AdminNode;
pub use self::commands::{
    ApiKeyArgs, CheckArgs, Cli, Command, CompletionsArgs, ConvertArgs, ConvertCommand, HelmHook, KeygenArgs,
    KeygenCommand, KongArgs, ManArgs, ModeArgs, RosterArgs, RosterCommand, SchemaArgs, StatusArgs,
};
pub(crate) use self::help::command_with_help;
pub use self::limits::{ClientArgs, HistoryArgs, LimitsArgs, LimitsCommand, UsageArgs, UsageFormat};
pub use self::ratelimit::RatelimitArgs;
pub use self::run::RunArgs;
