//! The section `access_log`: format and destination.

use serde_json::json;

use crate::diagnostics::error::did_you_mean;
use crate::model::observability::{AccessLogConfig, AccessLogFormat, AccessLogPath};
use crate::schema::forms::FILE;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{AnyOf, Bytes, Enum, Fraction, Text};
use crate::schema::values::fraction;
use crate::sections::syntax::path;
use crate::text::scalars::{BadValue, fail, on_off, shown};

const FORMATS: [(&str, Option<AccessLogFormat>); 3] = [
    ("off", None),
    ("json", Some(AccessLogFormat::Json)),
    ("text", Some(AccessLogFormat::Text)),
];

static FORMAT: Setting<Option<AccessLogFormat>> = key("format", Enum(&["off", "json", "text"]))
    .doc("[Access log](access-log.md) format. Entries are written when the response ends.")
    .default("off")
    .value(|config| format_name(config.access_log.format).into())
    .parse_with(format);

static PATH: Setting<AccessLogPath> = key("path", AnyOf(&[Enum(&["stdout", "stderr"]), Text(&FILE)]))
    .doc("Destination. Files are appended to.")
    .default("stdout")
    .value(|config| config.access_log.path.to_string().into())
    .parse_with(destination);

static SAMPLE: Setting<u32> = key("sample", Fraction(1, 1000))
    .doc("Fraction of requests logged.")
    .default("1")
    .value(|config| fraction(config.access_log.sample_permille).into())
    .typed();

static TEXT_BYTES: Setting<usize> = key("text_bytes", Bytes(0, 16_384))
    .doc("Maximum logged length of host, path, user agent and referer. 0 omits them.")
    // Fits most URLs and user agents, and keeps a flood of long ones from filling the disk.
    .default("1024")
    .value(|config| json!(config.access_log.text_bytes))
    .typed();

pub(crate) static ACCESS_LOG: Settings =
    section("access_log", &[FORMAT.key, PATH.key, SAMPLE.key, TEXT_BYTES.key]);

/// Reads the section `access_log`.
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

pub(crate) fn format(text: &str) -> Result<Option<AccessLogFormat>, BadValue> {
    let names = FORMATS.map(|(name, _)| name);
    let known = FORMATS.iter().find(|(name, _)| *name == on_off(text));
    known.map_or_else(
        || {
            let mut remedy = did_you_mean(text, names);
            if remedy.is_empty() {
                remedy = format!("use one of {}", names.join(", "));
            }
            fail(format!("unknown access log format `{}`", shown(text)), remedy)
        },
        |(_, format)| Ok(*format),
    )
}

fn destination(text: &str) -> Result<AccessLogPath, BadValue> {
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
