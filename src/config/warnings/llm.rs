//! Warns about rules that cannot see the model or the usage of some LLM requests.

use weir_rules::{is_model_match, is_version_suffix, parent_rule_name};

use super::Warnings;
use super::rules::indexed_rules;
use crate::Config;
use crate::model::routes::index::RouteIndex;
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selector::RuleSelector;
use crate::text::scalars::sanitize_for_message;

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let routes = RouteIndex::new(config.routes.iter());
    check_routes(config, &routes, warnings);
    for (index, rule) in indexed_rules(config).filter(|(_, rule)| rule.reads_model()) {
        let lists = match rule.overrides {
            None => vec![("for", &rule.only), ("deny", &rule.deny_selectors)],
            Some(_) if raises_limits(config, rule) => continue,
            Some(_) => vec![("overrides", &rule.only)],
        };
        for (key, list) in lists {
            if let Some((name, snapshot)) = find_unmatched_snapshot(&routes, rule, list) {
                let name = sanitize_for_message(name);
                let snapshot = sanitize_for_message(&snapshot);
                warnings.add(
                    &format!("rules[{index}].{key}"),
                    format!("clients can avoid `model:{name}` by requesting a snapshot, such as `{snapshot}`"),
                    &format!("use `model:{name}*`, add `model:{name}-2*`, or allow only exact names in `llm.models`"),
                );
            }
        }
    }
}

/// Returns whether `tier` allows at least as much as its parent rule, so that a client gains nothing by avoiding it.
fn raises_limits(config: &Config, tier: &RuleDefinition) -> bool {
    let parents = config
        .limits
        .rules
        .iter()
        .filter(|rule| rule.name == parent_rule_name(tier));
    tier.windows.iter().all(|own| {
        let mut limits = parents.clone().flat_map(|parent| parent.windows.iter());
        limits.any(|other| other.period == own.period && other.limit <= own.limit)
    })
}

/// Returns an exact model name in `list`, with a snapshot of it that a route accepts and `list` does not match.
fn find_unmatched_snapshot<'l>(
    routes: &RouteIndex<'_>,
    rule: &RuleDefinition,
    list: &'l [RuleSelector],
) -> Option<(&'l str, String)> {
    let routes = routes.in_scope(&rule.scope);
    let routes: Vec<_> = routes.filter_map(|route| route.llm.as_ref()).collect();
    list.iter().find_map(|selector| {
        let RuleSelector::LlmModel(name) = selector else {
            return None;
        };
        let mut suffixes = name.char_indices().map(|(at, _)| &name[at..]);
        if name.ends_with('*') || suffixes.any(is_version_suffix) {
            return None;
        }
        let example = format!("{name}-2026-01-01");
        let listed = routes.iter().flat_map(|llm| llm.upstreams_by_model.keys());
        let accepted = listed.map(
            |pattern| match is_model_match(&pattern.to_ascii_lowercase(), &example) {
                true => example.clone(),
                false => pattern.to_ascii_lowercase(),
            },
        );
        let accepts_all = routes.iter().any(|llm| llm.upstreams_by_model.is_empty());
        let snapshot = accepted
            .chain(accepts_all.then(|| example.clone()))
            .find(|model| {
                model.strip_prefix(name).is_some_and(is_version_suffix)
                    && !list
                        .iter()
                        .any(|other| other.covers(&RuleSelector::LlmModel(model.clone())))
            });
        Some((name.as_str(), snapshot?))
    })
}

/// Warns about routes that do not parse LLM request bodies, although a rule depends on them. `llm: off` suppresses the warning.
fn check_routes(config: &Config, routes: &RouteIndex<'_>, warnings: &mut Warnings<'_>) {
    let rules = config.limits.rules.iter();
    let rules: Vec<_> = rules
        .filter(|rule| rule.llm_token_cost.is_some() || rule.reads_model())
        .collect();
    let by_route = routes.scopes_by_route(rules.iter().map(|rule| &rule.scope));
    for (index, route) in config.routes.iter().enumerate() {
        let Some(rule) = by_route
            .get(route.name.as_str())
            .map(|positions| rules[positions[0]])
        else {
            continue;
        };
        let written = warnings.source.root.get("routes");
        let is_set = written.and_then(|routes| routes.node.elements().get(index)?.get("llm"));
        if is_set.is_some() || route.llm.is_some() || route.upstreams().next().is_none() {
            continue;
        }
        let effect = match rule.reads_model() {
            true => "cannot see the model",
            false => "charges only an estimate for chat streams that do not ask for their usage",
        };
        let problem = format!(
            "rule `{}` {effect} on route `{}`",
            sanitize_for_message(parent_rule_name(rule)),
            route.name
        );
        warnings.add(
            &format!("routes[{index}]"),
            problem,
            "set `llm: on` on the route, or `llm: off` if this is intended",
        );
    }
}
