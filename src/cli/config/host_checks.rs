//! Checks the files and addresses that a configuration references on this host, for both `weir check` and `weir run`.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: whether a certificate has ended is told by the wall clock"
)]

use std::time::SystemTime;

use weir_config::ConfigError;

use super::load::LoadedConfig;

/// The problems with a configuration's files and addresses on this host, each with the setting that causes it.
pub(crate) struct HostCheck {
    /// The problems that prevent a node from starting.
    pub(crate) errors: Vec<ConfigError>,
    /// The problems that do not prevent a start.
    pub(crate) warnings: Vec<ConfigError>,
}

impl HostCheck {
    /// Reads the files that `loaded` references, and checks its addresses. Blocks.
    pub(crate) fn run(loaded: &LoadedConfig) -> Self {
        let findings = weir_gateway::preflight_check(&loaded.config, SystemTime::now());
        let (faults, notes): (Vec<_>, Vec<_>) = findings.into_iter().partition(|finding| finding.is_fault);
        let to_error = |finding: weir_proxy::FileFinding| ConfigError {
            origin: loaded.layer.origin_of(&finding.key),
            key: finding.key,
            problem: finding.problem,
            remedy: finding.remedy.to_owned(),
        };
        Self {
            errors: faults.into_iter().map(to_error).collect(),
            warnings: notes.into_iter().map(to_error).collect(),
        }
    }
}
