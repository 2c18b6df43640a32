//! The command line of `weir`: every command, flag and environment variable, and nothing else.
//!
//! The flags of `weir run` stay texts here; [`weir_settings::config`] reads them together with the file, so that
//! every error of both is reported at once. A flag beats its environment variable, which beats the file.

mod admin_node;
mod commands;
mod limits;
pub(crate) mod ratelimit;
mod run;
mod suggestions;

pub use self::admin_node::AdminNode;
pub use self::commands::{
    ApiKeyArgs, CheckArgs, Cli, Command, CompletionsArgs, ConvertArgs, ConvertCommand, KeygenArgs,
    KeygenCommand, KongArgs, ManArgs, ModeArgs, RosterArgs, RosterCommand, SchemaArgs, StatusArgs,
};
pub use self::limits::{ClientArgs, LimitsArgs, LimitsCommand, UsageArgs, UsageFormat};
pub use self::ratelimit::RatelimitArgs;
pub use self::run::RunArgs;
