//! The arguments of `weir limits`.

use std::time::Duration;

use clap::Error;
use weir_cli::args as current;
use weir_core::WindowLimit;

use super::unsupported_error;
use crate::cli::args::AdminNode;
use crate::compat::Convert;

/// Flags of `weir limits`.
#[derive(Clone, Debug)]
pub struct LimitsArgs {
    pub command: Option<LimitsCommand>,
    pub node: AdminNode,
    pub json: bool,
}

impl LimitsArgs {
    pub(super) fn current(&self) -> current::LimitsArgs {
        current::LimitsArgs {
            command: self.command.as_ref().map(LimitsCommand::current),
            node: self.node.clone(),
            json: self.json,
        }
    }

    pub(super) fn from_current(args: current::LimitsArgs) -> Result<Self, Error> {
        let current::LimitsArgs { command, node, json } = args;
        let command = command.map(LimitsCommand::from_current).transpose()?;
        Ok(Self { command, node, json })
    }
}

parse_as!(LimitsArgs: Args = current::LimitsArgs);

impl Convert<Vec<String>> for Vec<WindowLimit> {
    fn convert(self) -> Vec<String> {
        self.iter().map(ToString::to_string).collect()
    }
}

/// Parses the limits, which the command line parser has already validated.
impl Convert<Vec<WindowLimit>> for Vec<String> {
    fn convert(self) -> Vec<WindowLimit> {
        self.iter().filter_map(|text| text.parse().ok()).collect()
    }
}

/// Declares the public `LimitsCommand` enum and its conversions to and from the internal enum. A field after `;` exists only in
/// the internal enum.
macro_rules! limits_command {
    ($($variant:ident $({ $($field:ident: $type:ty),* $(; $added:ident)? })?,)*) => {
        /// The subcommands of `weir limits` in Weir 0.3.0, except those for bans.
        #[derive(Clone, Debug)]
        pub enum LimitsCommand {
            $($variant $({ $($field: $type),* })?,)*
        }

        impl LimitsCommand {
            fn current(&self) -> current::LimitsCommand {
                match self.clone() {
                    $(Self::$variant $({ $($field),* })? => current::LimitsCommand::$variant $({ $($field: $field.convert(),)* $($added: current::ClientArgs::default())? })?,)*
                }
            }

            fn from_current(command: current::LimitsCommand) -> Result<Self, Error> {
                match command {
                    current::LimitsCommand::Set { only, .. } | current::LimitsCommand::Unset { only, .. }
                        if only != current::ClientArgs::default() => Err(unsupported_error("--client")),
                    current::LimitsCommand::Set { windows, .. } if windows.iter().any(|text| text.contains('$')) => Err(unsupported_error("a limit in dollars")),
                    $(current::LimitsCommand::$variant $({ $($field,)* $($added: _)? })? => Ok(Self::$variant $({ $($field: $field.convert()),* })?),)*
                    current::LimitsCommand::Ban { .. } => Err(unsupported_error("weir limits ban")),
                    current::LimitsCommand::Clients { .. } => Err(unsupported_error("weir limits clients")),
                    current::LimitsCommand::Denials { .. } => Err(unsupported_error("weir limits denials")),
                    current::LimitsCommand::Peaks { .. } => Err(unsupported_error("weir limits peaks")),
                    current::LimitsCommand::Bans { .. } => Err(unsupported_error("weir limits bans")),
                    current::LimitsCommand::Unban { .. } => Err(unsupported_error("weir limits unban")),
                }
            }
        }
    };
}

limits_command! {
    List,
    Top { count: u16, watch: bool },
    Show { client: String },
    Set { rule: String, windows: Vec<WindowLimit>, keep: bool, lasting: Option<Duration>, dry_run: bool; only },
    Unset { rule: String; only },
    Reset { rule: String, client: Option<String>, key: Option<String> },
}

parse_as!(LimitsCommand: Subcommand = current::LimitsCommand);

pub async fn run(args: &LimitsArgs) -> anyhow::Result<()> {
    weir_cli::commands::limits::run(&args.current()).await
}
