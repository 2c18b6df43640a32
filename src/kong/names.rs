//! Names as Weir has them: letters, digits, `-`, `_` and `.`, each once among its kind.

use std::collections::HashSet;

/// Longest name, less room for a number that tells it from others. Counts are kept by the names of rules: another length
/// would begin those anew whose names it cuts.
const CHARS_MAX: usize = 58;

/// The names that are taken.
#[derive(Default)]
pub(super) struct Names {
    routes: HashSet<String>,
    upstreams: HashSet<String>,
    rules: HashSet<String>,
}

impl Names {
    /// A new name for a route, like `text`.
    pub(super) fn route(&mut self, text: &str) -> String {
        unique(&mut self.routes, text)
    }

    /// A new name for an upstream.
    pub(super) fn upstream(&mut self, text: &str) -> String {
        unique(&mut self.upstreams, text)
    }

    /// A new name for a rule.
    pub(super) fn rule(&mut self, text: &str) -> String {
        unique(&mut self.rules, text)
    }
}

fn unique(taken: &mut HashSet<String>, text: &str) -> String {
    let fits = |c: char| {
        if c.is_ascii_alphanumeric() || "-_.".contains(c) {
            c
        } else {
            '-'
        }
    };
    let mut name: String = text.chars().take(CHARS_MAX).map(fits).collect();
    if name.is_empty() {
        "unnamed".clone_into(&mut name);
    }
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    let free = [name.clone()]
        .into_iter()
        .chain(numbered)
        .find(|name| !taken.contains(name));
    let free = free.expect("numbers do not run out");
    taken.insert(free.clone());
    free
}
