//! Collects the errors of a conversion, and its findings about differences from Kong.

use std::cell::RefCell;
use std::collections::HashSet;

use weir_config::{ConfigError, ConfigErrors, ErrorCollector, Location};

use super::substitutions::Substitutions;

/// The errors and findings of a conversion.
#[derive(Default)]
pub(crate) struct Diagnostics {
    errors: ErrorCollector,
    findings: RefCell<Vec<ConfigError>>,
    /// The keys of findings that do not affect requests.
    harmless_keys: RefCell<HashSet<String>>,
    /// The values that come from environment variables. They are tracked only if the output should refer to the variables
    /// instead of containing the values.
    pub(crate) substitutions: Substitutions,
}

impl Diagnostics {
    pub(crate) fn new(substitutions: Substitutions) -> Self {
        Self {
            substitutions,
            ..Self::default()
        }
    }

    /// Records an error: the value at `at` is invalid for Kong too.
    pub(crate) fn error(&self, at: &Location, problem: impl Into<String>, remedy: impl Into<String>) {
        self.errors.error(at, problem, remedy);
    }

    /// Records a finding: the setting at `at` has no equivalent, and `instead` describes Weir's behavior.
    pub(crate) fn warn(&self, at: &Location, problem: impl Into<String>, instead: impl Into<String>) {
        self.findings.borrow_mut().push(ConfigError {
            origin: at.origin.clone(),
            key: at.path.to_string(),
            problem: problem.into(),
            remedy: instead.into(),
        });
    }

    /// Records a finding about a difference that does not affect requests.
    pub(crate) fn warn_harmless(&self, at: &Location, problem: impl Into<String>, instead: &str) {
        self.harmless_keys.borrow_mut().insert(at.path.to_string());
        self.warn(at, problem, instead);
    }

    /// Returns the findings in file order and whether each affects requests, or the errors if there are any.
    pub(crate) fn into_findings(self) -> Result<(Vec<ConfigError>, Vec<bool>), ConfigErrors> {
        if let Some(errors) = self.errors.into_errors() {
            return Err(errors);
        }
        let mut findings = self.findings.into_inner();
        // A record that is read twice is reported once.
        findings.sort_by(|a, b| (&a.origin, &a.key, &a.problem).cmp(&(&b.origin, &b.key, &b.problem)));
        findings.dedup();
        let harmless = self.harmless_keys.into_inner();
        let is_relevant = |finding: &ConfigError| !harmless.contains(&finding.key);
        let affects_requests = findings.iter().map(is_relevant).collect();
        Ok((findings, affects_requests))
    }
}
