//! Checks the files and addresses that a configuration references on this host, for both `weir check` and `weir run`.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: whether a certificate has ended is told by the wall clock"
)]

use std::time::SystemTime;

use weir_config::ConfigError;

use super::load::Loaded;

/// What there is to say of it, at the settings that name it.
pub(crate) struct Inspection {
    /// For these no node starts.
    pub(crate) faults: Vec<ConfigError>,
    /// What else an operator should know.
    pub(crate) notes: Vec<ConfigError>,
}

impl Inspection {
    /// Reads the files that `loaded` names, and looks at its addresses; blocks.
    pub(crate) fn of(loaded: &Loaded) -> Self {
        let findings = weir_gateway::inspect(&loaded.config, SystemTime::now());
        let (faults, notes): (Vec<_>, Vec<_>) = findings.into_iter().partition(|finding| finding.is_fault);
        let place = |finding: weir_proxy::FileFinding| ConfigError {
            origin: loaded.layer.origin_of(&finding.key),
            key: finding.key,
            problem: finding.problem,
            remedy: finding.remedy.to_owned(),
        };
        Self {
            faults: faults.into_iter().map(place).collect(),
            notes: notes.into_iter().map(place).collect(),
        }
    }
}
