//! The settings of the process log, the access log and tracing.

use std::fmt;
use std::path::PathBuf;

/// The settings of the process log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// A `tracing` filter such as `info` or `weir=debug`.
    pub filter: String,
    /// Whether to write one JSON object per line instead of text.
    pub json: bool,
}

/// The settings of the access log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessLogConfig {
    /// The line format; `None` disables the access log.
    pub format: Option<AccessLogFormat>,
    /// The destination of the lines.
    pub path: AccessLogPath,
    /// The fraction of requests that are logged, in thousandths.
    pub sample_permille: u32,
    /// The maximum logged length of each client-supplied text, such as the path; 0 omits them.
    pub text_bytes: usize,
}

/// The line format of the access log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessLogFormat {
    /// One JSON object per line.
    Json,
    /// The combined log format of Apache and nginx, followed by gateway-specific fields.
    Text,
}

/// The destination of the access log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessLogPath {
    /// Standard output.
    Stdout,
    /// Standard error, shared with the process log.
    Stderr,
    /// A file that lines are appended to. It is reopened on each reload.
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

/// The settings of OpenTelemetry tracing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TracingConfig {
    /// The collector, as `http://HOST:PORT`; `None` disables tracing.
    pub endpoint: Option<String>,
    /// The sampled fraction of the requests that start a new trace, in thousandths.
    pub sample_permille: u32,
}
