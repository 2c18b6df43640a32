//! Formats values for JSON and debug output.

use std::fmt::{self, Write as _};
use std::time::Duration;

use humantime::format_duration;
use serde_json::Value;
use weir_rules::Period;

/// Prints `(redacted)` in place of a secret in debug output, or `None` if the secret is not set.
pub(crate) struct RedactedSecret(pub(crate) bool);

impl fmt::Debug for RedactedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0 { "(redacted)" } else { "None" })
    }
}

pub(crate) fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(entries) => entries
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key, without_nulls(value)))
            .collect(),
        Value::Array(values) => values.into_iter().map(without_nulls).collect(),
        other => other,
    }
}

/// Formats `period` in the syntax of the configuration file.
pub(crate) fn format_period(period: Period) -> String {
    match period {
        Period::Second => "second".to_owned(),
        Period::Minute => "minute".to_owned(),
        Period::Hour => "hour".to_owned(),
        Period::Day => "day".to_owned(),
        Period::Month => "month".to_owned(),
        Period::Year => "year".to_owned(),
        Period::Every(_) if period.is_billing() => period.to_string(),
        // Without the spaces that humantime puts between units, so that it can be read back.
        Period::Every(millis) => text(Duration::from_millis(millis.get())).replace(' ', ""),
    }
}

pub(crate) fn text(duration: Duration) -> String {
    format_duration(duration).to_string()
}

/// Formats `duration` as a JSON string, or returns `word` if it is `None`.
pub(crate) fn duration_json_or(duration: Option<Duration>, word: &str) -> Value {
    duration.map_or_else(|| word.to_owned(), text).into()
}

pub(crate) fn encode_hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a String takes every text");
        text
    })
}
