//! The section `log`: the node's own log.

use serde_json::json;

use crate::model::observability::LogConfig;
use crate::schema::forms::LOG_FILTER;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{Boolean, Text};
use crate::sections::syntax::parse_log_filter;

static FILTER: Setting<String> = key("filter", Text(&LOG_FILTER))
    .doc(
        "Log level (`error`, `warn`, `info`, `debug`, `off`) or per-target levels (`info,weir=debug`). \
         `warning` is treated as `warn`, and `trace` as `debug`.",
    )
    // This level logs startup, shutdown and problems, but not requests.
    .default("info")
    .flag("--log", "FILTER")
    .help(
        "Log level (error, warn, info, debug, off) or per-target levels such as `info,weir=debug`; trace \
         is treated as debug",
    )
    .to_json(|config| json!(config.log.filter))
    .parse_with(parse_log_filter);

static USE_JSON_FORMAT: Setting<bool> = key("json", Boolean)
    .doc("Log JSON lines.")
    .default("false")
    .flag("--log-json", "BOOL")
    .help("Write logs as JSON, one object per line")
    .to_json(|config| json!(config.log.json))
    .needs_restart()
    .into_typed_setting();

pub(crate) static LOG: Settings = section("log", &[FILTER.key, USE_JSON_FORMAT.key]);

/// Reads the section `log`.
pub(crate) fn read(root: &mut Section<'_>) -> LogConfig {
    let mut section = root.section("log");
    let log = LogConfig {
        filter: section.read(&FILTER),
        json: section.read(&USE_JSON_FORMAT),
    };
    section.finish();
    log
}
