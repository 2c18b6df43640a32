//! Collects the errors of a conversion, and its findings about differences from Kong.

use std::cell::RefCell;
use std::collections::HashSet;

use weir_config::{At, ConfigError, ConfigErrors, Report};

use super::substitutions::Substitutions;

/// What a conversion has to say.
#[derive(Default)]
pub(crate) struct Notes {
    errors: Report,
    findings: RefCell<Vec<ConfigError>>,
    /// The keys of findings that change nothing for a request.
    beside: RefCell<HashSet<String>>,
    /// The values that come from variables, if these are to remain references.
    pub(crate) substitutions: Substitutions,
}

impl Notes {
    pub(crate) fn with(substitutions: Substitutions) -> Self {
        Self {
            substitutions,
            ..Self::default()
        }
    }

    /// What is at `at` makes no sense to Kong either.
    pub(crate) fn wrong(&self, at: &At, problem: impl Into<String>, remedy: impl Into<String>) {
        self.errors.wrong(at, problem, remedy);
    }

    /// What is at `at` has no equivalent; `instead` says what happens.
    pub(crate) fn differs(&self, at: &At, problem: impl Into<String>, instead: impl Into<String>) {
        self.findings.borrow_mut().push(ConfigError {
            origin: at.origin.clone(),
            key: at.key.to_string(),
            problem: problem.into(),
            remedy: instead.into(),
        });
    }

    /// The same, where it changes nothing for a request.
    pub(crate) fn differs_beside(&self, at: &At, problem: impl Into<String>, instead: impl Into<String>) {
        self.beside.borrow_mut().insert(at.key.to_string());
        self.differs(at, problem, instead);
    }

    /// The findings in the order of the file, and which of them concern requests, or the errors if there are any.
    pub(crate) fn conclude(self) -> Result<(Vec<ConfigError>, Vec<bool>), ConfigErrors> {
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
        let beside = self.beside.into_inner();
        let concern = findings
            .iter()
            .map(|finding| !beside.contains(&finding.key))
            .collect();
        Ok((findings, concern))
    }
}
