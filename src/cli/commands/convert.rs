//! `weir convert`: converts another gateway's configuration to Weir's.

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Context as _;
use weir_config::FILE_BYTES_MAX;

use crate::args::ConvertCommand;
use crate::config::kong::export_kong;
use crate::output::{exit_code_for, print_err};

/// Writes the converted configuration to `--output` or standard output. Writes the unsupported features and the route summary
/// to standard error.
///
/// If the conversion fails, prints only the errors and returns exit code 1. With `--strict`, also returns 1 if a route is
/// closed (rejects requests).
///
/// # Errors
/// The result cannot be written.
pub fn run(command: &ConvertCommand) -> anyhow::Result<ExitCode> {
    let ConvertCommand::Kong(args) = command;
    let files = [std::slice::from_ref(&args.file), &args.more].concat();
    let conversion = match export_kong(&files) {
        Ok(conversion) => conversion,
        Err(errors) => {
            print_err(errors);
            return Ok(ExitCode::FAILURE);
        }
    };
    let (yaml, summary) = (conversion.yaml, conversion.summary);
    if yaml.len() > FILE_BYTES_MAX {
        print_err(format_args!(
            "the converted configuration exceeds the maximum file size of {FILE_BYTES_MAX} bytes; run the \
             Kong file directly with `weir run --kong`"
        ));
        return Ok(ExitCode::FAILURE);
    }
    match &args.output {
        Some(output) => {
            std::fs::write(output, yaml).with_context(|| format!("failed to write {}", output.display()))?;
        }
        None => std::io::stdout().write_all(yaml.as_bytes())?,
    }
    conversion.findings.iter().for_each(print_err);
    print_err(&summary);
    Ok(exit_code_for(!args.strict || summary.closed_count() == 0))
}
