//! Parses the command line, runs its command, and turns the result into an exit code.

use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::Context as _;

use crate::args::{Cli, Command};
use crate::commands::{
    self, check, completions, convert, keygen, limits, man, mode, ratelimit, roster, schema, status, usage,
};
use crate::{environment, log, ratelimit_detection};

#[cfg(feature = "experiments")]
use weir_experiments::{compare, demo, echo, reference_gateway, sim};

/// Parses the command line `words` and runs its command. Exits the process for `--help` and for invalid arguments.
pub fn main(words: &[OsString]) -> ExitCode {
    let is_ratelimit = ratelimit_detection::is_ratelimit_invocation(words, environment::is_variable_set);
    let starts_node = |word: &OsString| word == "run" || word == "ratelimit";
    if is_ratelimit || words.get(1).is_some_and(starts_node) {
        // Install the signal handlers early, so that a signal cannot end the node during argument parsing. Errors are ignored,
        // because the command repeats this call and reports any failure.
        drop(weir_gateway::ControlSignals::heeded());
    }
    let ratelimit = ["weir".into(), "ratelimit".into()];
    run(Cli::parse_args(if is_ratelimit { &ratelimit } else { words }).unwrap_or_else(|error| error.exit()))
}

/// Runs a parsed command.
pub fn run(cli: Cli) -> ExitCode {
    let outcome = match cli.command {
        Command::Run(args) => commands::run::run(&args),
        Command::Check(args) => check::run(&args),
        Command::Convert(args) => convert::run(&args.from),
        #[cfg(feature = "experiments")]
        Command::Echo(args) => {
            let echo = async { Ok(echo::run(args.listen, args.delay.unwrap_or_default()).await?) };
            block_on(echo).map(|()| ExitCode::SUCCESS)
        }
        #[cfg(feature = "experiments")]
        Command::Demo(args) => block_on(demo::run(&args)).map(|()| ExitCode::SUCCESS),
        #[cfg(feature = "experiments")]
        Command::Compare(args) => block_on(compare::run(&args)).map(|()| ExitCode::SUCCESS),
        #[cfg(feature = "experiments")]
        Command::Reference(args) => block_on(reference_gateway::run(&args)).map(|()| ExitCode::SUCCESS),
        Command::Status(args) => block_on(status::run(&args)),
        Command::Mode(args) => block_on(mode::run(&args)).map(|()| ExitCode::SUCCESS),
        Command::Limits(args) => block_on(limits::run(&args)).map(|()| ExitCode::SUCCESS),
        Command::Usage(args) => block_on(usage::run(&args)),
        Command::Roster(args) => block_on(roster::run(&args)).map(|()| ExitCode::SUCCESS),
        #[cfg(feature = "experiments")]
        Command::Sim(args) => sim::run(&args).map(|()| ExitCode::SUCCESS),
        Command::Keygen(args) => keygen::run(&args).map(|()| ExitCode::SUCCESS),
        Command::Schema(args) => schema::run(&args).map(|()| ExitCode::SUCCESS),
        Command::Completions(args) => completions::run(args)
            .map(|()| ExitCode::SUCCESS)
            .map_err(Into::into),
        Command::Man(args) => man::run(&args).map(|()| ExitCode::SUCCESS),
        Command::Ratelimit(args) => ratelimit::run(&args),
        #[cfg(feature = "kubernetes")]
        Command::HelmHook(hook) => block_on(commands::helm_hook::run(&hook)).map(|()| ExitCode::SUCCESS),
    };
    outcome.unwrap_or_else(|error| {
        log::print_fatal(&error);
        ExitCode::FAILURE
    })
}

fn block_on<T>(command: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("failed to start the async runtime")?;
    runtime.block_on(command)
}
