//! `weir run`: one gateway node, from its configuration to its exit code.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::Context as _;
use tracing_subscriber::{EnvFilter, reload};

use crate::args::RunArgs;
use crate::config::host_checks::Inspection;
use crate::config::kong::files as kong_files;
use crate::config::load::Loaded;
use crate::config::unknown_variables::UnknownVariables;
use crate::log;
use crate::log::{FinalFlush, LineForm, LogLines, startup_error};
use weir_gateway::{Ending, Gateway, Hangups, Load, Look, Source};
use weir_settings::config::LogConfig;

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
    warn(&loaded);
    let config = loaded.config;
    for name in UnknownVariables::of_process().strange {
        weir_io::log::warn!(name, "ignoring unknown environment variable");
    }
    let args = args.clone();
    let load: Load = Arc::new(move || {
        let loaded = args.load_again(&had_settings)?;
        warn(&loaded);
        Ok(loaded.config)
    });
    Gateway::run_heeding(config, &Source { load, file }, hangups).map(exit_code)
}

pub(crate) fn exit_code(ending: Ending) -> ExitCode {
    match ending {
        Ending::Drained => ExitCode::SUCCESS,
        Ending::Interrupted => ExitCode::from(INTERRUPTED),
    }
}

/// Logs ineffective settings and differences from Kong.
fn warn(loaded: &Loaded) {
    for warning in loaded.config.warnings(&loaded.layer) {
        weir_io::log::warn!(%warning, "configuration may not work as intended");
    }
    for finding in &loaded.findings {
        weir_io::log::warn!(%finding, "behavior differs from Kong");
    }
    if let Some(summary) = &loaded.summary {
        let (same, different, closed) = (summary.same, summary.different, summary.closed_count());
        weir_io::log::info!(
            same,
            different,
            closed,
            "loaded routes from the Kong configuration"
        );
    }
}

/// Logs to standard error: standard output is for what a caller may read.
pub(crate) fn start_log(config: &LogConfig) -> anyhow::Result<FinalFlush> {
    let filter = log::filter(&config.filter).with_context(|| {
        format!(
            "invalid log filter `{}`: expected a value such as `info` or `weir=debug`",
            config.filter
        )
    })?;
    let out = weir_io::output::start_log().context("failed to start the log thread")?;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        // These would go directly to standard error, which can block or panic.
        .log_internal_errors(false);
    let coloured = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let form = match config.json {
        true => LineForm::Json,
        false => LineForm::Text { coloured },
    };
    let builder = builder.with_writer(move || LogLines { out, form });
    let outcome = match config.json {
        true => {
            let builder = builder.json().with_filter_reloading();
            follow_reloads(builder.reload_handle());
            builder.try_init()
        }
        false => {
            let builder = builder.with_ansi(coloured).with_filter_reloading();
            follow_reloads(builder.reload_handle());
            builder.try_init()
        }
    };
    outcome.map_err(|error| anyhow::anyhow!("failed to initialize logging: {error}"))?;
    log::capture_panics(out);
    Ok(FinalFlush(out))
}

/// Replaces the log filter whenever the configuration is reloaded.
fn follow_reloads<S: 'static>(handle: reload::Handle<EnvFilter, S>) {
    weir_io::log::on_filter_change(move |text| {
        // Neither step can fail: the filter was validated with the configuration, and the subscriber is global.
        if let Ok(filter) = log::filter(text) {
            let _ = handle.reload(filter);
        }
    });
}
