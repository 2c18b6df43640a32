//! Warns about rules that read a capture or a body field on routes that do not provide it.

use weir_rules::{MissingKeyPolicy, parent_rule_name};

use super::Warnings;
use super::rules::indexed_rules;
use crate::model::routes::index::RouteIndex;
use crate::text::scalars::sanitize_for_message;
use crate::{Config, PathMatch, RouteConfig, RuleDefinition, RuleSelector};

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let routes = RouteIndex::new(config.routes.iter());
    for (index, rule) in indexed_rules(config) {
        let mut warn = |source: String, route: Option<String>, is_selector: bool, remedy: &str| {
            let Some(route) = route else { return };
            let effect = effect_of_absence(rule, is_selector);
            let name = sanitize_for_message(parent_rule_name(rule));
            let source = sanitize_for_message(&source);
            warnings.add(
                &format!("rules[{index}]"),
                format!("rule `{name}` cannot read `{source}` on {route}, so {effect}"),
                &format!("{remedy}, or restrict the rule to routes that have it"),
            );
        };
        let is_optional = rule.missing == MissingKeyPolicy::Skip;
        for name in rule.capture_names() {
            let route = route_without(&routes, rule, is_optional, |route| {
                let mut have = route.matches.iter().map(|one| matches!(&one.path, PathMatch::Regex(pattern) if pattern.group_index(&name).is_some()));
                if is_optional {
                    have.any(|has| has)
                } else {
                    have.all(|has| has)
                }
            });
            let remedy = format!(
                "add the group `(?<{}>...)` to the route's `path_regex`",
                sanitize_for_message(&name)
            );
            warn(format!("capture:{name}"), route, false, &remedy);
        }
        for name in rule.body_fields() {
            let is_selector = is_selected_field(rule, &name);
            let route = route_without(&routes, rule, is_optional && !is_selector, |route| {
                route.read_body.is_some()
            });
            warn(
                format!("body:{name}"),
                route,
                is_selector,
                "set `read_body` on the route",
            );
        }
    }
}

/// Describes the routes of `rule` that lack a source. If the source `is_optional`, one route with it is enough.
fn route_without(
    routes: &RouteIndex<'_>,
    rule: &RuleDefinition,
    is_optional: bool,
    has_source: impl Fn(&RouteConfig) -> bool,
) -> Option<String> {
    let mut routes = routes.in_scope(&rule.scope);
    if !is_optional && let Some(route) = routes.clone().find(|route| !has_source(route)) {
        return Some(format!("route `{}`", sanitize_for_message(&route.name)));
    }
    (!routes.any(has_source)).then(|| "any route".to_owned())
}

/// Describes what `rule` does if no request has the value of a selector, or else of its key.
pub(super) fn effect_of_absence(rule: &RuleDefinition, is_selector: bool) -> &'static str {
    match rule.missing {
        _ if is_selector => "the selector never matches",
        MissingKeyPolicy::Ip => "requests are counted by IP address instead",
        MissingKeyPolicy::Skip => "the rule does not apply",
        MissingKeyPolicy::Deny => "every request is rejected",
    }
}

pub(super) fn is_selected_field(rule: &RuleDefinition, name: &str) -> bool {
    rule.selectors()
        .any(|it| matches!(it, RuleSelector::Body { field, .. } if field == name))
}
