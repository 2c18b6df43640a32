//! `weir convert`: converts another gateway's configuration to Weir's.

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Context as _;
use weir_config::FILE_BYTES_MAX;

use crate::args::ConvertCommand;
use crate::config::kong::export_kong;
use crate::output::print_err;

/// Writes the converted file to standard output or where it is told to, and on standard error what has no equivalent, and
/// what became of the routes. Returns 1 when the file cannot be converted, after every error in it, and nothing is written
/// then; also when it is strict, and a route is closed.
///
/// # Errors
/// When the result cannot be written.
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
    Ok(if args.strict && summary.closed_count() > 0 {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    })
}
