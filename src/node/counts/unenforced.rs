//! Tracks the rules whose concurrency limits an entry point cannot enforce. Does no I/O.
//!
//! The rate limit service and `check` of embedded nodes do not see the end of a request, so they cannot hold a concurrency slot
//! for it. Such requests do not fail. If they did, adding a concurrency limit with `weir limits set` would cause an outage for
//! nginx, and Envoy would skip the other limits of the rule.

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
