//! Records calls for rules with a concurrency limit. Pure.
//!
//! The service does not see the end of a request, so it cannot hold a slot for it. Failing such calls would turn
//! `weir limits set` into an outage for nginx, and make Envoy skip the other limits of the rule.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use weir_core::limit::{Rule, Rules, UnixMillis};

/// A rule is reported for this long after its last call.
const NOTICE: Duration = Duration::from_secs(300);

/// The time of the last call for each such rule, by name.
#[derive(Debug, Default)]
pub(super) struct UnenforcedRules(Mutex<BTreeMap<String, UnixMillis>>);

impl UnenforcedRules {
    pub(super) fn insert(&self, rule: &str, now: UnixMillis) {
        let mut calls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        calls.insert(rule.to_owned(), now);
    }

    /// Returns those that were called recently and still have a concurrency limit in `rules`.
    pub(super) fn recent(&self, rules: &Rules, now: UnixMillis) -> Vec<String> {
        let mut calls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        calls.retain(|name, last| {
            let is_unenforced =
                |(_, rule): (usize, &Rule)| rule.name == *name && rule.has_concurrency_limit();
            now < last.plus(NOTICE) && rules.iter().any(is_unenforced)
        });
        calls.keys().cloned().collect()
    }
}
