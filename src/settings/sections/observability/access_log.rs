//! The section `access_log`: what is written of each request, and where.

use std::fmt;
use std::path::PathBuf;

use serde_json::json;

use crate::diagnostics::error::did_you_mean;
use crate::schema::forms::FILE;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::share;
use crate::schema::values::Values::{Bytes, Either, Share, Text, Words};
use crate::sections::syntax::path;
use crate::text::scalars::{Wrong, shown, word, wrong};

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

const FORMATS: [(&str, Option<AccessLogFormat>); 3] = [
    ("off", None),
    ("json", Some(AccessLogFormat::Json)),
    ("text", Some(AccessLogFormat::Text)),
];

static FORMAT: Setting<Option<AccessLogFormat>> = key("format", Words(&["off", "json", "text"]))
    .means("[Access log](access-log.md) format. Entries are written when the response ends.")
    .or("off")
    .value(|config| format_name(config.access_log.format).into())
    .read_by(format);

static PATH: Setting<AccessLogPath> = key("path", Either(&[Words(&["stdout", "stderr"]), Text(&FILE)]))
    .means("Destination. Files are appended to.")
    .or("stdout")
    .value(|config| config.access_log.path.to_string().into())
    .read_by(destination);

static SAMPLE: Setting<u32> = key("sample", Share(1, 1000))
    .means("Fraction of requests logged.")
    .or("1")
    .value(|config| share(config.access_log.sample_permille).into())
    .typed();

static TEXT_BYTES: Setting<usize> = key("text_bytes", Bytes(0, 16_384))
    .means("Maximum logged length of host, path, user agent and referer. 0 omits them.")
    // Most addresses and names of browsers fit, and a flood of long ones fills no disk.
    .or("1024")
    .value(|config| json!(config.access_log.text_bytes))
    .typed();

pub(crate) static ACCESS_LOG: Settings =
    section("access_log", &[FORMAT.key, PATH.key, SAMPLE.key, TEXT_BYTES.key]);

/// Reads the section.
pub(crate) fn read(root: &mut Section<'_>) -> AccessLogConfig {
    let mut section = root.section("access_log");
    let config = AccessLogConfig {
        format: section.read(&FORMAT),
        path: section.read(&PATH),
        sample_permille: section.read(&SAMPLE),
        text_bytes: section.read(&TEXT_BYTES),
    };
    section.finish();
    config
}

fn format(text: &str) -> Result<Option<AccessLogFormat>, Wrong> {
    let names = FORMATS.map(|(name, _)| name);
    let known = FORMATS.iter().find(|(name, _)| *name == word(text));
    known.map_or_else(
        || {
            let mut remedy = did_you_mean(text, names);
            if remedy.is_empty() {
                remedy = format!("use one of {}", names.join(", "));
            }
            wrong(format!("unknown access log format `{}`", shown(text)), remedy)
        },
        |(_, format)| Ok(*format),
    )
}

fn destination(text: &str) -> Result<AccessLogPath, Wrong> {
    match text {
        "stdout" => Ok(AccessLogPath::Stdout),
        "stderr" => Ok(AccessLogPath::Stderr),
        _ => path(text).map(AccessLogPath::File),
    }
}

fn format_name(format: Option<AccessLogFormat>) -> Option<&'static str> {
    let known = FORMATS.iter().find(|(_, known)| *known == format);
    known.map(|(name, _)| *name)
}

impl Default for AccessLogConfig {
    fn default() -> Self {
        Self {
            format: FORMAT.default(),
            path: PATH.default(),
            sample_permille: SAMPLE.default(),
            text_bytes: TEXT_BYTES.default(),
        }
    }
}
