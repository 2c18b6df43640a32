//! The request headers that rules read.

use http::HeaderName;
use weir_rules::Selector;

use super::definition::RuleDefinition;

/// Returns the headers that a rule uses to select, count or charge requests, each with the setting that names it.
#[doc(hidden)]
pub fn rule_headers(definition: &RuleDefinition) -> impl Iterator<Item = (&'static str, &HeaderName)> {
    let rule = &definition.rule;
    let counted = rule.count_by.header_names().map(|name| ("by", name));
    let only_key = if rule.overrides.is_some() {
        "overrides"
    } else {
        "for"
    };
    let lists = [
        (only_key, &rule.only),
        ("for", &rule.within),
        ("exempt", &rule.exempt),
        ("deny", &rule.deny),
    ];
    let selecting = lists
        .into_iter()
        .flat_map(|(key, clients)| selector_headers(clients).map(move |name| (key, name)));
    let cost = rule.options.hits.request_header.iter();
    let matched = definition
        .match_lists()
        .flat_map(|(_, list)| list)
        .flat_map(|one| &one.headers);
    counted
        .chain(selecting)
        .chain(matched.map(|header| ("matches", &header.name)))
        .chain(cost.map(|name| ("hits", name)))
}

/// Returns the names of the headers that `selectors` match on.
#[doc(hidden)]
pub fn selector_headers(selectors: &[Selector]) -> impl Iterator<Item = &HeaderName> {
    selectors.iter().filter_map(|selector| match selector {
        Selector::Header(name, _) => Some(name),
        _ => None,
    })
}
