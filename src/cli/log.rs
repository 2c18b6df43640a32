//! Sets up logging: the filter, the writer, and the output of panics and fatal errors. The writer escapes control characters in
//! untrusted text.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};

use anyhow::Context as _;
use tracing_subscriber::filter::{Directive, EnvFilter, ParseError};
use tracing_subscriber::reload;
use weir_config::LogConfig;
use weir_core::text::{sanitize, sanitize_json, sanitize_lines};
use weir_telemetry::output::{self, BRIEF_FLUSH_TIMEOUT, FINAL_FLUSH_TIMEOUT, QueuedOutput};

use crate::log;

/// Builds the log filter from comma-separated directives, treating `trace` as `debug`.
///
/// Release builds compile `trace` events out, and `EnvFilter` prints advice about Cargo features to standard
/// error when a directive enables them.
pub(super) fn parse_log_filter(text: &str) -> Result<EnvFilter, ParseError> {
    let directives = text.split(',').map(str::trim);
    let directives = directives.filter(|directive| !directive.is_empty());
    let directives: Vec<_> = directives.map(cap_at_debug).collect::<Result<_, _>>()?;
    EnvFilter::try_new(directives.join(","))
}

/// Lowers the level of a directive from `trace` to `debug`. Works on the directive's canonical form, which always ends with the
/// level. It therefore also handles `TRACE`, `5` and a target without a level.
fn cap_at_debug(directive: &str) -> Result<String, ParseError> {
    let canonical = directive.parse::<Directive>()?.to_string();
    Ok(match canonical.strip_suffix("trace") {
        Some(selector) => format!("{selector}debug"),
        None => canonical,
    })
}

/// A guard that flushes the log when it is dropped.
#[must_use]
pub(super) struct FlushGuard(pub(super) &'static QueuedOutput);

impl Drop for FlushGuard {
    fn drop(&mut self) {
        self.0.flush(FINAL_FLUSH_TIMEOUT);
    }
}

/// Sends panic messages to `log`. The default hook blocks its thread while standard error is stalled.
pub(super) fn install_panic_logger(log: &'static QueuedOutput) {
    std::panic::set_hook(Box::new(move |panic| {
        let (thread, backtrace) = (std::thread::current(), Backtrace::capture());
        let mut message = format!("thread '{}' {panic}\n", thread.name().unwrap_or("<unnamed>"));
        if backtrace.status() == BacktraceStatus::Captured {
            message.push_str(&backtrace.to_string());
        }
        log.send(message.into_bytes());
        // The process may be about to abort.
        log.flush(BRIEF_FLUSH_TIMEOUT);
    }));
}

/// Prints an error that prevents a node from starting. Does not hang if standard error is stalled.
pub(super) fn print_startup_error(error: impl std::fmt::Display) {
    drop(output::start_log_output());
    print_final_message(&error.to_string());
}

/// Prints the error that ends a command. If the process runs a node, this function does not hang when standard error is
/// stalled.
pub(super) fn print_fatal(error: &anyhow::Error) {
    print_final_message(&format!("weir: {error:#}"));
}

fn print_final_message(message: &str) {
    match output::log_output() {
        Some(log) => {
            log.send(format!("{}\n", sanitize_lines(message)).into_bytes());
            log.flush(FINAL_FLUSH_TIMEOUT);
        }
        None => crate::output::print_err(message),
    }
}

/// The output format of log events.
#[derive(Clone, Copy, Debug)]
pub(super) enum LineFormat {
    /// Text, with colours on a terminal.
    Text {
        /// Whether the output is a terminal that shows colours.
        coloured: bool,
    },
    /// One JSON object per event.
    Json,
}

/// Writes log lines to `out` with control characters escaped. `tracing` passes each event in one write, including its newline.
pub(super) struct EscapingWriter<W> {
    pub(super) out: W,
    pub(super) format: LineFormat,
}

impl<W: Write> Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(bytes);
        let (line, end) = text.strip_suffix('\n').map_or((&*text, ""), |line| (line, "\n"));
        let line = match self.format {
            LineFormat::Json => sanitize_json(line).into_owned(),
            LineFormat::Text { coloured: false } => sanitize(line).into_owned(),
            LineFormat::Text { coloured: true } => colorize_line(line),
        };
        self.out.write_all((line + end).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Escapes the control characters in `line`, except the colour codes that `tracing` added. `tracing` itself escapes colour
/// codes in logged values.
fn colorize_line(line: &str) -> String {
    let mut parts = line.split("\u{1b}[");
    let mut text = parts.next().map(sanitize).unwrap_or_default().into_owned();
    for part in parts {
        let end = part.find(|c: char| !c.is_ascii_digit() && c != ';');
        match end.filter(|end| part[*end..].starts_with('m')) {
            Some(end) => {
                text.push_str("\u{1b}[");
                text.push_str(&part[..=end]);
                text.push_str(&sanitize(&part[end + 1..]));
            }
            None => text.push_str(&sanitize(&format!("\u{1b}[{part}"))),
        }
    }
    text
}

/// Starts logging to standard error, which leaves standard output for results.
pub(crate) fn start_log(config: &LogConfig) -> anyhow::Result<FlushGuard> {
    let text = &config.filter;
    let invalid = || format!("invalid log filter `{text}`: expected a value such as `info` or `weir=debug`");
    let filter = log::parse_log_filter(text).with_context(invalid)?;
    let out = weir_telemetry::output::start_log_output().context("failed to start the log thread")?;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        // The subscriber would write its internal errors directly to standard error, which can block or panic.
        .log_internal_errors(false);
    let coloured = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let format = match config.json {
        true => LineFormat::Json,
        false => LineFormat::Text { coloured },
    };
    let builder = builder.with_writer(move || EscapingWriter { out, format });
    let outcome = match config.json {
        true => {
            let builder = builder.json().with_filter_reloading();
            update_filter_on_reload(builder.reload_handle());
            builder.try_init()
        }
        false => {
            let builder = builder.with_ansi(coloured).with_filter_reloading();
            update_filter_on_reload(builder.reload_handle());
            builder.try_init()
        }
    };
    outcome.map_err(|error| anyhow::anyhow!("failed to initialize logging: {error}"))?;
    log::install_panic_logger(out);
    Ok(FlushGuard(out))
}

/// Replaces the log filter whenever the configuration is reloaded.
fn update_filter_on_reload<S: 'static>(handle: reload::Handle<EnvFilter, S>) {
    weir_telemetry::log::on_filter_change(move |text| {
        // Neither step can fail: the filter was validated with the configuration, and the subscriber is global.
        if let Ok(filter) = log::parse_log_filter(text) {
            let _ = handle.reload(filter);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn escaped_output(format: LineFormat, text: &str) -> String {
        let mut lines = EscapingWriter {
            out: Vec::new(),
            format,
        };
        lines.write_all(text.as_bytes()).unwrap();
        String::from_utf8(lines.out).unwrap()
    }

    #[test]
    fn trace_is_treated_as_debug_in_every_form() {
        for (text, expected) in [
            ("trace", "debug"),
            ("TRACE", "debug"),
            ("5", "debug"),
            ("weir", "weir=debug"),
            ("weir=", "weir=debug"),
            ("warn,weir=trace,", "weir=debug,warn"),
            ("weir[request]=trace", "weir[request]=debug"),
            ("weir_proxy::trace", "weir_proxy::trace=debug"),
            ("weir_proxy::trace=info", "weir_proxy::trace=info"),
            ("info, weir", "weir=debug,info"),
            ("off", "off"),
        ] {
            assert_eq!(parse_log_filter(text).unwrap().to_string(), expected, "{text}");
        }
        parse_log_filter("weir=loud").expect_err("an unknown level");
    }

    /// Runs in a child process, because the hook is global.
    #[test]
    fn a_panic_message_is_written_before_an_abort() {
        const CHILD: &str = "WEIR_TEST_ABORT";
        if std::env::var_os(CHILD).is_some() {
            install_panic_logger(output::start_log_output().unwrap());
            let _ = std::panic::catch_unwind(|| panic!("the last message"));
            std::process::abort();
        }
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        let directory = tempfile::tempdir().unwrap();
        child
            .arg("a_panic_message_is_written")
            .env(CHILD, "1")
            .current_dir(&directory);
        let stderr = String::from_utf8(child.output().unwrap().stderr).unwrap();
        assert!(
            stderr.contains("panicked at ") && stderr.contains("the last message\n"),
            "{stderr}"
        );
    }

    #[test]
    fn an_event_is_one_line_of_text_whatever_is_in_it() {
        let hostile = "INFO a=b\nERROR forged \u{9b}2J\u{202e}\n";
        let shown = "INFO a=b\\nERROR forged \\u{9b}2J\\u{202e}\n";
        assert_eq!(
            escaped_output(LineFormat::Text { coloured: false }, hostile),
            shown
        );
        let colours = format!("\u{1b}[32m{hostile}");
        assert_eq!(
            escaped_output(LineFormat::Text { coloured: true }, &colours),
            format!("\u{1b}[32m{shown}")
        );
        let moved = escaped_output(LineFormat::Text { coloured: true }, "\u{1b}[2Ja\u{1b}[0m\n");
        assert_eq!(moved, "\\u{1b}[2Ja\u{1b}[0m\n");
        assert_eq!(
            escaped_output(LineFormat::Json, "{\"a\":\"\u{9b}\u{2028}\"}\n"),
            "{\"a\":\"\\u009b\\u2028\"}\n"
        );
    }
}
