//! `weir run`: one gateway node, from its configuration to its exit code.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::Context as _;
use weir_config::Config;
use weir_gateway::{Ending, Gateway, Hangups, Load, Look, Source};

use crate::args::RunArgs;
use crate::config::host_checks::Inspection;
use crate::config::kong::files as kong_files;
use crate::config::{Loaded, UnknownVariables};
use crate::log::{start_log, startup_error};

/// What a shell reports of a program that SIGINT ended (128 + 2).
const INTERRUPTED: u8 = 130;

/// Runs a node until a signal stops it. At SIGHUP it reads its configuration anew, from the same sources.
///
/// # Errors
/// The configuration is wrong (every error in it is told), an address cannot be bound, or a part of the
/// node died.
pub fn run(args: &RunArgs) -> anyhow::Result<ExitCode> {
    // Reading a large configuration takes a while, and whoever changes it meanwhile says so.
    let hangups = Hangups::heeded().context("failed to install signal handlers")?;
    // Before it is read, so that no later change of it is missed.
    let of_kong = args
        .kong
        .iter()
        .flat_map(|path| kong_files(path).unwrap_or_default());
    let file = Look::at(args.config.iter().cloned().chain(of_kong));
    let had_settings = AtomicBool::new(false);
    let loaded = match args.load_again(&had_settings) {
        Ok(loaded) => loaded,
        Err(errors) => {
            // Every error names its own origin.
            startup_error(errors);
            return Ok(ExitCode::FAILURE);
        }
    };
    let faults = Inspection::of(&loaded).faults;
    if !faults.is_empty() {
        faults.iter().for_each(startup_error);
        return Ok(ExitCode::FAILURE);
    }
    let _flush = start_log(&loaded.config.log)?;
    let config = into_config(loaded);
    for name in UnknownVariables::of_process().strange {
        weir_telemetry::log::warn!(name, "ignoring unknown environment variable");
    }
    let args = args.clone();
    let load: Load = Arc::new(move || args.load_again(&had_settings).map(into_config));
    Gateway::run_heeding(config, &Source { load, file }, hangups).map(exit_code)
}

pub(crate) fn exit_code(ending: Ending) -> ExitCode {
    match ending {
        Ending::Drained => ExitCode::SUCCESS,
        Ending::Interrupted => ExitCode::from(INTERRUPTED),
    }
}

/// Logs ineffective settings and differences from Kong, and frees the syntax tree, which is larger than the configuration.
fn into_config(loaded: Loaded) -> Config {
    for warning in loaded.config.warnings(&loaded.layer) {
        weir_telemetry::log::warn!(%warning, "configuration may not work as intended");
    }
    for finding in &loaded.findings {
        weir_telemetry::log::warn!(%finding, "behavior differs from Kong");
    }
    if let Some(summary) = &loaded.summary {
        let (same, different, closed) = (summary.same, summary.different, summary.closed_count());
        weir_telemetry::log::info!(
            same,
            different,
            closed,
            "loaded routes from the Kong configuration"
        );
    }
    loaded.config
}
