//! The settings of the process log, the access log and tracing.

use std::fmt;
use std::path::PathBuf;

/// Logging.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// A `tracing` filter such as `info` or `weir=debug`.
    pub filter: String,
    /// One JSON object a line instead of text.
    pub json: bool,
}

/// What is written of requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessLogConfig {
    /// How a line looks; `None`: nothing is written.
    pub format: Option<AccessLogFormat>,
    /// Where lines go.
    pub path: AccessLogPath,
    /// How many of a thousand requests are written.
    pub sample_permille: u32,
    /// Longest text of a client that a line repeats; 0: none.
    pub text_bytes: usize,
}

/// How a line of the access log looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessLogFormat {
    /// One JSON object.
    Json,
    /// Apache's and nginx's combined format, with what only a gateway knows behind it.
    Text,
}

/// Where the access log goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessLogPath {
    /// Standard output.
    Stdout,
    /// Standard error, where the node's own log is.
    Stderr,
    /// A file, to whose end lines are added. Opened anew on a reload.
    File(PathBuf),
}

impl fmt::Display for AccessLogPath {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stdout => formatter.write_str("stdout"),
            Self::Stderr => formatter.write_str("stderr"),
            Self::File(path) => write!(formatter, "{}", path.display()),
        }
    }
}

/// Traces by OpenTelemetry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracingConfig {
    /// The collector, as `http://HOST:PORT`; `None`: nothing is traced.
    pub endpoint: Option<String>,
    /// How many of a thousand requests are traced that begin a trace.
    pub sample_permille: u32,
}
