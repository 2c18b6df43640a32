//! Evaluates the `matches` of a rule or a plan.

use http::Method;
use http::header::COOKIE;
use weir_config::request::path::PathComparison;
use weir_config::request::routing::{matches_header, matches_query};
use weir_config::{PathMatch, RouteMatch, RuleDefinition};

use super::subject::{MatchTarget, RequestAttrs, TargetReading};

/// One `matches` list, of which a request must meet any entry.
pub(super) struct MatchList {
    /// The name of the rule or plan that declares it.
    owner: String,
    /// Whether a match takes the request from another rule or plan.
    replaces_another: bool,
    pub(super) entries: Box<[MatchEntry]>,
}

pub(super) struct MatchEntry {
    conditions: RouteMatch,
    /// The path condition under each comparison that changes it.
    folded_paths: Box<[(PathComparison, PathMatch)]>,
    /// Whether there is a condition on the path or the method.
    pub(super) restricts_target: bool,
}

impl MatchList {
    /// Compiles a `list` of `rule`. `is_tolerant` is `routing.tolerant_upstreams`.
    pub(super) fn new(rule: &RuleDefinition, owner: &str, list: &[RouteMatch], is_tolerant: bool) -> Self {
        let entries = list.iter().map(|one| {
            let folded =
                PathComparison::all(is_tolerant).map(|comparison| (comparison, one.path.folded(comparison)));
            MatchEntry {
                folded_paths: folded.filter(|(_, path)| *path != one.path).collect(),
                restricts_target: one.path != PathMatch::default() || !one.methods.is_empty(),
                conditions: one.clone(),
            }
        });
        Self {
            owner: owner.to_owned(),
            replaces_another: rule.one_of.is_some() || (rule.overrides.is_some() && rule.name == owner),
            entries: entries.collect(),
        }
    }

    pub(super) fn matches(&self, request: &RequestAttrs<'_>) -> bool {
        self.matching_entries(request).next().is_some()
    }

    /// Returns whether the list replaces another rule for `request` only if the upstream picks a certain one of repeated values.
    pub(super) fn is_uncertain(&self, request: &RequestAttrs<'_>) -> bool {
        self.replaces_another
            && self
                .matching_entries(request)
                .all(|entry| entry.rejects_a_value(request))
    }

    fn matching_entries(&self, request: &RequestAttrs<'_>) -> impl Iterator<Item = &MatchEntry> {
        self.entries.iter().filter(move |entry| {
            let conditions = &entry.conditions;
            let accepts_target = !entry.restricts_target
                || match request.target {
                    MatchTarget::Literal => {
                        conditions.accepts_method(request.method) && conditions.path.accepts(request.path)
                    }
                    MatchTarget::Reading(reading) => entry.accepts(reading),
                    MatchTarget::Quota(listed) => listed.name == self.owner,
                };
            // The upstream may use any value of a repeated parameter.
            accepts_target
                && conditions.scheme.is_none_or(|scheme| scheme == request.scheme)
                && conditions
                    .headers
                    .iter()
                    .all(|header| matches_header(header, request.headers))
                && conditions
                    .query
                    .iter()
                    .all(|wanted| request.query.split('&').any(|pair| matches_query(wanted, pair)))
        })
    }
}

impl MatchEntry {
    fn rejects_a_value(&self, request: &RequestAttrs<'_>) -> bool {
        // The lines of `Cookie` are parts of one value (RFC 9113 §8.2.3).
        let mut headers = self
            .conditions
            .headers
            .iter()
            .filter(|wanted| wanted.name != COOKIE);
        headers.any(|wanted| {
            request
                .headers
                .get_all(&wanted.name)
                .iter()
                .any(|line| !wanted.value.accepts(line.as_bytes()))
        }) || self.conditions.query.iter().any(|wanted| {
            form_urlencoded::parse(request.query.as_bytes())
                .any(|(name, value)| name == wanted.name && !wanted.value.accepts(value.as_bytes()))
        })
    }

    fn path(&self, comparison: PathComparison) -> &PathMatch {
        let folded = self.folded_paths.iter().find(|(known, _)| *known == comparison);
        folded.map_or(&self.conditions.path, |(_, path)| path)
    }

    /// Returns whether `reading` meets the conditions on the path and the method.
    pub(super) fn accepts(&self, reading: &TargetReading) -> bool {
        let condition = self.path(reading.comparison);
        (self.conditions.accepts_method(&reading.method)
            || (reading.is_also_get && self.conditions.accepts_method(&Method::GET)))
            && reading.paths.iter().any(|path| condition.accepts(path))
    }

    /// Returns whether the entry may accept only some paths in `directory`, which `comparison` has folded.
    pub(super) fn may_differ_under(&self, directory: &str, comparison: PathComparison) -> bool {
        let path = self.path(comparison);
        let accepts_all =
            matches!(path, PathMatch::Prefix(_) | PathMatch::Start(_)) && path.accepts(directory);
        !accepts_all
            && path
                .literal_start()
                .bytes()
                .zip(directory.bytes())
                .all(|(a, b)| a.eq_ignore_ascii_case(&b))
    }
}
