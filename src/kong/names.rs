//! Makes names valid and unique. Weir allows letters, digits, `-`, `_` and `.`.

use std::collections::HashSet;

/// The maximum length of a name, which leaves room for a numeric suffix. Counters are keyed by rule name, so changing this
/// would reset the counters of rules with truncated names.
const NAME_CHARS_MAX: usize = 58;

/// The names already used by routes, upstreams or rules.
#[derive(Default)]
pub(crate) struct UniqueNames(HashSet<String>);

impl UniqueNames {
    /// Returns a valid name that resembles `text` and is not taken yet.
    pub(crate) fn allocate(&mut self, text: &str) -> String {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let sanitize = |c: char| if is_allowed(c) { c } else { '-' };
        let mut name: String = text.chars().take(NAME_CHARS_MAX).map(sanitize).collect();
        if name.is_empty() {
            "unnamed".clone_into(&mut name);
        }
        let numbered = (2..).map(|number| format!("{name}-{number}"));
        let mut candidates = [name.clone()].into_iter().chain(numbered);
        let free = candidates.find(|name| !self.0.contains(name));
        let free = free.expect("numbers do not run out");
        self.0.insert(free.clone());
        free
    }
}
