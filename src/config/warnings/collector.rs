//! Gathers a bounded number of warnings, and finds their positions.

use crate::diagnostics::error::ConfigError;
use crate::load::layer::Layer;

/// The maximum number of warnings. More would flood the log at every reload.
pub(super) const WARNINGS_MAX: usize = 100;

pub(super) struct Warnings<'l> {
    pub(super) source: &'l Layer,
    /// Selects the warnings to keep. Others do not count toward the maximum.
    pub(super) is_wanted: fn(&ConfigError) -> bool,
    pub(super) entries: Vec<ConfigError>,
}

impl Warnings<'_> {
    pub(super) fn add(&mut self, key: &str, problem: impl Into<String>, remedy: &str) {
        if self.entries.len() >= WARNINGS_MAX {
            return;
        }
        let warning = ConfigError {
            origin: self.source.origin_of(key),
            key: key.to_owned(),
            problem: problem.into(),
            remedy: remedy.to_owned(),
        };
        // A rule's overrides repeat its settings, and would produce duplicate warnings.
        if (self.is_wanted)(&warning) && !self.entries.contains(&warning) {
            self.entries.push(warning);
        }
    }
}
