//! The section `reload`: polling of the configuration file.

use std::time::Duration;

use crate::model::server::ReloadConfig;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{AnyOf, Duration as Between, Enum};
use crate::text::format::duration_json_or;

static INTERVAL: Setting<Option<Duration>> = key("interval", AnyOf(&[Enum(&["never"]), Between("1s", "1h")]))
    .doc(
        "Interval for polling the configuration file for [hot reload](operations.md#hot-reload). SIGHUP \
     always reloads.",
    )
    // Polling more than once a second would read files while they are being written.
    .default("never")
    .flag("--reload-interval", "DURATION")
    .help(
        "Interval for polling the configuration file for changes (hot reload); with `never`, only SIGHUP \
     reloads",
    )
    .to_json(|config| duration_json_or(config.reload.interval, "never"))
    .into_typed_setting();

pub(crate) static RELOAD: Settings = section("reload", &[INTERVAL.key]);

/// Reads the `reload` section.
pub(crate) fn read(root: &mut Section<'_>) -> ReloadConfig {
    let mut section = root.section("reload");
    let reload = ReloadConfig {
        interval: section.read(&INTERVAL),
    };
    section.finish();
    reload
}
