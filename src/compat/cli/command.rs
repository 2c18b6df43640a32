//! The `Cli` and `Command` types of the public API, kept for backward compatibility.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{CommandFactory, Error, Parser};
use weir_cli::args as current;

use super::unsupported_error;
use crate::cli::args::{
    CheckArgs, CompletionsArgs, ConvertArgs, KeygenArgs, LimitsArgs, ManArgs, ModeArgs, RosterArgs, RunArgs,
    SchemaArgs, StatusArgs,
};

#[cfg(feature = "experiments")]
use crate::cli::args::{CompareArgs, DemoArgs, EchoArgs, ReferenceArgs, SimArgs};

/// A parsed command line.
#[derive(Debug)]
pub struct Cli {
    pub command: Command,
}

impl Cli {
    pub fn read(words: &[OsString]) -> Result<Self, Error> {
        Self::from_current(current::Cli::parse_args(words)?)
    }

    fn current(&self) -> current::Cli {
        current::Cli {
            command: self.command.current(),
        }
    }

    fn from_current(cli: current::Cli) -> Result<Self, Error> {
        Command::from_current(cli.command).map(|command| Self { command })
    }
}

parse_as!(Cli: Args = current::Cli);

impl CommandFactory for Cli {
    fn command() -> clap::Command {
        current::Cli::command()
    }

    fn command_for_update() -> clap::Command {
        current::Cli::command_for_update()
    }
}

impl Parser for Cli {}

/// The commands of Weir 0.3.0, except `ratelimit`.
#[derive(Debug)]
pub enum Command {
    Run(Box<RunArgs>),
    Check(Box<CheckArgs>),
    Convert(ConvertArgs),
    #[cfg(feature = "experiments")]
    Echo(EchoArgs),
    #[cfg(feature = "experiments")]
    Demo(DemoArgs),
    #[cfg(feature = "experiments")]
    Compare(Box<CompareArgs>),
    #[cfg(feature = "experiments")]
    Reference(ReferenceArgs),
    #[cfg(feature = "experiments")]
    Sim(SimArgs),
    Status(StatusArgs),
    Mode(ModeArgs),
    Limits(LimitsArgs),
    Roster(RosterArgs),
    Keygen(KeygenArgs),
    Schema(SchemaArgs),
    Completions(CompletionsArgs),
    Man(ManArgs),
}

/// Implements the conversions of [`Command`] to and from the internal enum. The listed variants have the same argument type in
/// both.
macro_rules! convert_commands {
    ($($(#[$condition:meta])? $variant:ident,)*) => {
        impl Command {
            fn current(&self) -> current::Command {
                match self {
                    Self::Run(args) => current::Command::Run(Box::new(args.current())),
                    Self::Check(args) => current::Command::Check(Box::new(args.current())),
                    Self::Limits(args) => current::Command::Limits(args.current()),
                    Self::Mode(args) => current::Command::Mode(args.current()),
                    $($(#[$condition])? Self::$variant(args) => current::Command::$variant(args.clone()),)*
                }
            }

            fn from_current(command: current::Command) -> Result<Self, Error> {
                Ok(match command {
                    current::Command::Run(args) => Self::Run(Box::new(RunArgs::from_current(*args)?)),
                    current::Command::Check(args) => Self::Check(Box::new(CheckArgs::from_current(*args)?)),
                    current::Command::Limits(args) => Self::Limits(LimitsArgs::from_current(args)?),
                    current::Command::Mode(args) => Self::Mode(ModeArgs::from_current(args)?),
                    $($(#[$condition])? current::Command::$variant(args) => Self::$variant(args),)*
                    current::Command::Usage(_) => return Err(unsupported_error("weir usage")),
                    current::Command::Ratelimit(_) => return Err(unsupported_error("weir ratelimit")),
                    #[cfg(feature = "kubernetes")]
                    current::Command::HelmHook(_) => return Err(unsupported_error("weir helm-hook")),
                })
            }
        }
    };
}

convert_commands! {
    Convert,
    #[cfg(feature = "experiments")] Echo,
    #[cfg(feature = "experiments")] Demo,
    #[cfg(feature = "experiments")] Compare,
    #[cfg(feature = "experiments")] Reference,
    #[cfg(feature = "experiments")] Sim,
    Status,
    Roster,
    Keygen,
    Schema,
    Completions,
    Man,
}

parse_as!(Command: Subcommand = current::Command);

#[expect(clippy::needless_pass_by_value, reason = "the released signature")]
pub fn run(cli: Cli) -> ExitCode {
    weir_cli::run(cli.current())
}
