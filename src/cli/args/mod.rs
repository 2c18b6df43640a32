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

use std::fmt;
use std::path::PathBuf;

pub use admin_node::AdminNode;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand};
pub use commands::ApiKeyArgs;
pub use commands::CheckArgs;
pub use commands::Cli;
pub use commands::Command;
pub use commands::CompletionsArgs;
pub use commands::ConvertArgs;
pub use commands::ConvertCommand;
pub use commands::KeygenArgs;
pub use commands::KeygenCommand;
pub use commands::KongArgs;
pub use commands::ManArgs;
pub use commands::ModeArgs;
pub use commands::RosterArgs;
pub use commands::RosterCommand;
pub use commands::SchemaArgs;
pub use commands::StatusArgs;
use weir_client::admin::AdminClient;

use crate::environment::is_variable_set;
use weir_core::limit::SyncMode;
use weir_core::replica::NodeId;

pub use self::limits::{ClientArgs, LimitsArgs, LimitsCommand, UsageArgs, UsageFormat};
pub use self::ratelimit::RatelimitArgs;
pub use self::run::RunArgs;
pub(crate) use crate::config::kong::{export_kong, files as kong_files};
pub use crate::config::load::Loaded;
#[cfg(feature = "kubernetes")]
pub(crate) use crate::config::text_file::read_foreign_input;
pub use crate::config::text_file::read_text;
pub use crate::config::unknown_variables::UnknownVariables;
#[cfg(feature = "experiments")]
pub use weir_experiments::args::{CompareArgs, DemoArgs, EchoArgs, ReferenceArgs, SimArgs};
