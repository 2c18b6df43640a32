//! Collects the errors of a conversion, and its findings about differences from Kong.

use std::cell::RefCell;
use std::collections::HashSet;

use weir_config::{Location, ConfigError, ConfigErrors, ErrorCollector};

use super::substitutions::Substitutions;

/// What a conversion has to say.
#[derive(Default)]
pub(crate) struct Diagnostics {
    errors: ErrorCollector,
    findings: RefCell<Vec<ConfigError>>,
    /// The keys of findings that change nothing for a request.
    harmless: RefCell<HashSet<String>>,
    /// The values that come from variables, if these are to remain references.
    pub(crate) substitutions: Substitutions,
}

impl Diagnostics {
    pub(crate) fn new(substitutions: Substitutions) -> Self {
        Self {
            substitutions,
            ..Self::default()
        }
    }

    /// What is at `at` makes no sense to Kong either.
    pub(crate) fn error(&self, at: &Location, problem: impl Into<String>, remedy: impl Into<String>) {
        self.errors.error(at, problem, remedy);
    }

    /// What is at `at` has no equivalent; `instead` says what happens.
    pub(crate) fn warn(&self, at: &Location, problem: impl Into<String>, instead: impl Into<String>) {
        self.findings.borrow_mut().push(ConfigError {
            origin: at.origin.clone(),
            key: at.key.to_string(),
            problem: problem.into(),
            remedy: instead.into(),
        });
    }

    /// The same, where it changes nothing for a request.
    pub(crate) fn warn_harmless(&self, at: &Location, problem: impl Into<String>, instead: impl Into<String>) {
        self.harmless.borrow_mut().insert(at.key.to_string());
        self.warn(at, problem, instead);
    }

    /// The findings in the order of the file, and which of them concern requests, or the errors if there are any.
    pub(crate) fn finish(self) -> Result<(Vec<ConfigError>, Vec<bool>), ConfigErrors> {
        if let Some(errors) = self.errors.into_errors() {
            return Err(errors);
        }
        let mut findings = self.findings.into_inner();
        // A record that is read twice is told of once.
        let rank = |a: &ConfigError, b: &ConfigError| {
            (&a.origin, &a.key, &a.problem).cmp(&(&b.origin, &b.key, &b.problem))
        };
        findings.sort_by(rank);
        findings.dedup();
        let harmless = self.harmless.into_inner();
        let affects_requests = findings
            .iter()
            .map(|finding| !harmless.contains(&finding.key))
            .collect();
        Ok((findings, affects_requests))
    }
}
