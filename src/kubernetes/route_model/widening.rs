//! Replaces the invalid matches of a rule with valid ones that take at least the same requests.
//!
//! A replacement must not rank below its match, or a broader route could win. It therefore keeps the number of conditions, or else
//! gets an expression for its path, which precedes every prefix. The rule is confined, so it takes no requests from other namespaces.

use weir_config::{Origin, literal_prefix};

use super::matches::{Match, Path, ValueMatch};
use super::rule::{Action, Rule};
use crate::resources::Kind;
use crate::validation::dry_run;

/// The maximum number of matches of a rule, in Gateway API and in the configuration.
const MATCHES_MAX: usize = 64;

impl Rule {
    /// Makes this rule of a route of `kind` reject the requests that its invalid matches may be meant for.
    pub(crate) fn widen_invalid_matches(&mut self, kind: Kind) {
        let count = self.matches.len();
        for one in std::mem::take(&mut self.invalid_matches) {
            // The path of an Ingress is already widened, by the rules of its class.
            let wider = widen(&one).filter(|wider| kind != Kind::Ingress || wider.path == one.path);
            self.confined_to.get_or_insert_default();
            if self.matches.len() < MATCHES_MAX {
                self.matches.extend(wider);
            }
        }
        if let Some(problem) = self
            .problem
            .as_mut()
            .filter(|_| kind != Kind::Ingress && count == 0 && !self.matches.is_empty())
        {
            problem
                .message
                .push_str(" (the rule is protected, so requests that it may match are rejected unless they go to another namespace)");
        }
    }
}

/// Returns a valid match for all requests of `one`, or `None` if no request with its method is ever routed.
fn widen(one: &Match) -> Option<Match> {
    if is_valid(one) {
        return Some(one.clone());
    }
    let mut wider = Match::from(one.path.clone());
    if !is_valid(&wider) {
        wider.path = widen_path(&one.path);
    }
    wider.method = one.method.as_deref().map(str::to_ascii_uppercase);
    wider.is_plain_http = one.is_plain_http;
    if !is_valid(&wider) {
        return None;
    }
    for (name, value) in &one.headers {
        add_condition(&mut wider, value, |to, value| {
            to.headers.insert(name.clone(), value);
        });
    }
    for (name, value) in &one.query {
        add_condition(&mut wider, value, |to, value| {
            to.query.insert(name.clone(), value);
        });
    }
    Some(wider)
}

/// Adds a condition on `value` with `insert`, or else one on any value. If its name is invalid, raises the rank of the path instead.
fn add_condition(wider: &mut Match, value: &ValueMatch, insert: impl Fn(&mut Match, ValueMatch)) {
    for value in [value.clone(), ValueMatch::any()] {
        let mut candidate = wider.clone();
        insert(&mut candidate, value);
        if is_valid(&candidate) {
            *wider = candidate;
            return;
        }
    }
    if matches!(wider.path, Path::Prefix(_)) {
        wider.path = widen_path(&wider.path);
    }
}

fn widen_path(path: &Path) -> Path {
    match path {
        Path::Exact(text) | Path::Prefix(text) | Path::StartsWith(text) => Path::sharing_start_of(text, ""),
        Path::Regex(pattern) => {
            let (start, ignores_case, _) = literal_prefix(pattern);
            Path::sharing_start_of(&start, if ignores_case { "(?i)" } else { "" })
        }
    }
}

fn is_valid(one: &Match) -> bool {
    let routes = Action::default().routes_for_validation(std::slice::from_ref(one), &Origin::Nowhere);
    dry_run::find_route_errors(&routes).iter().all(Option::is_none)
}
