//! The section `reload`: when a node reads its configuration anew without being told to.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::{Config, PemSource};
use crate::operations::json::text_or;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::Values::{Duration as Between, Either, Words};

/// When a node reads its configuration anew by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReloadConfig {
    /// How often it looks whether files have changed; `None`: never, only at SIGHUP.
    pub interval: Option<Duration>,
}

static INTERVAL: Setting<Option<Duration>> =
    key("interval", Either(&[Words(&["never"]), Between("1s", "1h")]))
        .means(
            "Interval for polling the configuration file for [hot reload](operations.md#hot-reload). SIGHUP \
     always reloads.",
        )
        // Below a second, files would be read while they are written.
        .or("never")
        .flag("--reload-interval", "DURATION")
        .help(
            "Interval for polling the configuration file for changes (hot reload); with `never`, only SIGHUP \
     reloads",
        )
        .value(|config| text_or(config.reload.interval, "never"))
        .typed();

pub(crate) static RELOAD: Settings = section("reload", &[INTERVAL.key]);

/// Reads the section.
pub(crate) fn read(root: &mut Section<'_>) -> ReloadConfig {
    let mut section = root.section("reload");
    let reload = ReloadConfig {
        interval: section.read(&INTERVAL),
    };
    section.finish();
    reload
}

impl Config {
    /// The files beside its own that a configuration may be refused for, or is made of: those of TLS to upstreams, and that
    /// of consumers.
    #[must_use]
    pub fn files_read_at_reload(&self) -> Vec<PathBuf> {
        let sections = self.upstreams.iter().map(|upstream| &upstream.tls);
        let files = sections.flat_map(|tls| [&tls.ca_file, &tls.certificate, &tls.key]);
        files
            .chain([&self.consumers_file])
            .filter_map(|file| file.as_deref())
            .filter(|file| matches!(PemSource::from(*file), PemSource::File(_)))
            .map(Path::to_owned)
            .chain(self.secret_files.iter().cloned())
            .collect()
    }
}
