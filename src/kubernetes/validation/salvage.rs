//! Reduces an invalid rate limit rule to its valid parts.
//!
//! An invalid window, option or list entry is removed, and the rest of the rule is enforced. `deny` is an access rule and fails
//! closed: if a client that it names could otherwise get through, the rule's routes are closed.

use weir_config::document::Item;
use weir_config::{ConfigError, ConfigErrors, PathStep};
use weir_rules::Selector;

use super::enforcement::is_shadow_rule;
use crate::document::{elements_at, text_at};

/// A limit that is never reached. If a rule has no valid window left but must still enforce its `deny` list, it gets this
/// window.
const UNLIMITED_WINDOW: &str = "1000000000/second";

/// The valid remainder of a rule.
pub(crate) struct SalvagedRule {
    /// `None` if nothing can be enforced.
    pub(crate) rule: Option<Item>,
    /// Whether the rule's routes must reject all requests.
    pub(crate) fails_routes_closed: bool,
}

/// Removes the values at `paths` from `rule`. A path is relative to the rule, and the empty path is the rule
/// itself. The result can be invalid in turn, so callers validate it again.
pub(crate) fn salvage_rule(rule: &Item, paths: &[&[PathStep]]) -> SalvagedRule {
    let has_deny = rule.get("deny").is_some() && !is_shadow_rule(rule);
    let mut closes_routes = has_deny && paths.iter().any(|path| removal_weakens_deny_list(rule, path));
    let paths = paths_to_remove(rule, paths);
    let Some(mut rest) = without_settings_at(rule, &paths).filter(|rest| rest.get("name").is_some()) else {
        return SalvagedRule {
            rule: None,
            fails_routes_closed: has_deny,
        };
    };
    if !has_quota(&rest) && rest.get("deny").is_some() {
        let was_replaced = text_at(rule, "windows") == Some(UNLIMITED_WINDOW);
        closes_routes |= has_deny && was_replaced;
        if !was_replaced {
            rest.set("windows", UNLIMITED_WINDOW);
            rest.set("headers", "none");
        }
    }
    let is_enforceable = has_quota(&rest) && !has_lost_condition(rule, &rest);
    SalvagedRule {
        rule: is_enforceable.then_some(rest),
        fails_routes_closed: closes_routes,
    }
}

/// Whether `rest` lacks a condition of the rule or plan `written`, and so would apply to requests that it was not written for.
fn has_lost_condition(written: &Item, rest: &Item) -> bool {
    ["for", "matches", "route", "upstream"]
        .iter()
        .any(|key| written.get(key).is_some() && rest.get(key).is_none())
}

/// Extends the removal of each invalid value to its whole match or plan, if the remainder would select more requests.
fn paths_to_remove<'p>(rule: &Item, invalid: &[&'p [PathStep]]) -> Vec<&'p [PathStep]> {
    let mut paths = invalid.to_vec();
    for path in &mut paths {
        if let Some(at) = path.iter().position(|step| step.is_key("matches")) {
            let has_index = matches!(path.get(at + 1), Some(PathStep::Index(_)));
            *path = &path[..=at + usize::from(has_index)];
        }
    }
    for (index, plan) in elements_at(rule, "overrides").iter().enumerate() {
        let prefix = [PathStep::Key("overrides".into()), PathStep::Index(index)];
        let within: Vec<_> = paths
            .iter()
            .filter_map(|path| path.strip_prefix(&prefix))
            .collect();
        if without_settings_at(plan, &within).is_some_and(|rest| has_lost_condition(plan, &rest)) {
            for path in paths.iter_mut().filter(|path| path.starts_with(&prefix)) {
                *path = &path[..prefix.len()];
            }
        }
    }
    paths
}

fn has_quota(rule: &Item) -> bool {
    ["concurrent", "rate", "windows"]
        .iter()
        .any(|key| rule.get(key).is_some())
}

/// Whether removing the value at `path` could admit a client that the rule denies.
fn removal_weakens_deny_list(rule: &Item, path: &[PathStep]) -> bool {
    let entries = |key| -> Vec<Option<Selector>> {
        let elements = elements_at(rule, key);
        elements.iter().map(|one| one.as_text()?.parse().ok()).collect()
    };
    let is_first = |key: &&str| path.first().is_some_and(|step| step.is_key(key));
    let Some(key) = ["deny", "for"].into_iter().find(is_first) else {
        return is_first(&"matches");
    };
    let listed = entries(key);
    let index = match path {
        [_, PathStep::Index(index)] => Some(*index),
        _ => (listed.len() == 1).then_some(0),
    };
    let Some((index, Some(selector))) = index.and_then(|index: usize| Some((index, listed.get(index)?)))
    else {
        return true;
    };
    let mut earlier = listed.iter().take(index).flatten();
    let is_redundant = earlier.any(|other| other.covers(selector));
    // Without authentication, a consumer or group matches no request.
    let denies_audience = key == "deny" && entries("for").iter().flatten().any(|only| selector.covers(only));
    let matches_nobody = matches!(selector, Selector::Consumer(_) | Selector::Group(_)) && !denies_audience;
    !is_redundant && !matches_nobody
}

/// Returns `item` without the values at `paths`. Returns `None` if the whole item must be removed, which happens when a path
/// refers to the item itself, a path refers to a missing key, or no value remains.
pub(crate) fn without_settings_at(item: &Item, paths: &[&[PathStep]]) -> Option<Item> {
    if paths.is_empty() {
        return Some(item.clone());
    }
    if item.as_text().is_some() {
        return None;
    }
    let mut matched = 0;
    let mut child = |step: PathStep, child: &Item| {
        let paths: Vec<_> = paths
            .iter()
            .filter_map(|path| path.strip_prefix(std::slice::from_ref(&step)))
            .collect();
        matched += paths.len();
        without_settings_at(child, &paths)
    };
    let rest = if item.elements().is_empty() {
        let mut section = Item::section(item.origin());
        for (key, value) in item.entries() {
            if let Some(value) = child(PathStep::Key(key.into()), value) {
                section.put(key, value);
            }
        }
        section
    } else {
        let elements = item.elements().iter().enumerate();
        let retained = elements.filter_map(|(index, element)| child(PathStep::Index(index), element));
        Item::list(item.origin(), retained)
    };
    (matched >= paths.len() && !rest.is_empty()).then_some(rest)
}

/// Returns the errors to repair first, with their paths. Errors about a whole plan, and then a whole rule, are returned only if no
/// other error remains. They can be side effects: an invalid setting can make one appear to hide another.
pub(crate) fn root_causes(errors: &ConfigErrors) -> Vec<(&[PathStep], &ConfigError)> {
    let rank = |path: &[PathStep]| match path {
        [list, PathStep::Index(_)] if list.is_key("rules") => 2,
        [.., list, PathStep::Index(_)] if list.is_key("overrides") => 1,
        _ => 0,
    };
    let mut all: Vec<_> = errors
        .with_paths()
        .map(|(path, error)| (path.steps(), error))
        .collect();
    let first = all.iter().map(|(path, _)| rank(path)).min();
    all.retain(|(path, _)| Some(rank(path)) == first);
    all
}
