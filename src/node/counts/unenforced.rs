//! The rules that an entry point uses without holding concurrency slots. Pure.
//!
//! The rate limit service and `check` of embedded nodes do not see the end of a request, so they cannot hold a slot for it. Failing such
//! requests would turn `weir limits set` into an outage for nginx, and make Envoy skip the other limits of the rule.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use weir_core::UnixMillis;
use weir_core::decide::Rules;

/// Maps each rule name to the time until which the rule is reported as not enforced.
#[derive(Debug, Default)]
pub(super) struct UnenforcedRules(Mutex<BTreeMap<String, UnixMillis>>);

impl UnenforcedRules {
    pub(super) fn insert(&self, rule: &str, until: UnixMillis) {
        let mut used = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        used.insert(rule.to_owned(), until);
    }

    /// Returns the sorted names of the recorded rules that are still in use and have a concurrency limit in `rules`.
    pub(super) fn current_rule_names(&self, rules: &Rules, now: UnixMillis) -> Vec<String> {
        let mut used = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        used.retain(|_, until| now < *until);
        if used.is_empty() {
            return Vec::new();
        }
        let unenforced = rules
            .iter()
            .filter(|(_, rule)| rule.has_concurrency_limit() && used.contains_key(&rule.name));
        let mut names: Vec<_> = unenforced.map(|(_, rule)| rule.name.clone()).collect();
        names.sort_unstable();
        names
    }
}
