//! Validates routes and rate limit rules in small batches, before they are combined. In the complete configuration, one
//! invalid element would invalidate all others.

use std::collections::BTreeMap;

use weir_config::document::Item;
use weir_config::{Config, ConfigError, ConfigErrors, Origin, PathStep};

use super::salvage::{root_causes, salvage_rule};
use crate::document::section_of;

/// The maximum number of repair passes over the rules of one object. Rules that are still invalid afterwards are dropped.
const REPAIR_PASSES_MAX: usize = 12;

/// The number of routes or rules that are validated together. A batch of this size cannot exceed any configuration-wide maximum
/// on routes.
pub(crate) const BATCH_SIZE: usize = 256;

/// The name of the placeholder upstream that all routes use in a dry run.
pub(crate) const STUB_UPSTREAM: &str = "judged";

/// The places of the configuration file that remedies name, and their equivalents for a Kubernetes route.
const REMEDY_PLACES: [(&str, &str); 3] = [
    ("in `all_routes` or on a route", "in a RoutePolicy for the route"),
    (
        "`llm: on` on the route",
        "`llm: on` in a RoutePolicy for the route",
    ),
    (
        "`read_body` on the route",
        "`readBody` in a RoutePolicy for the route",
    ),
];

/// Validates `routes`, which have neither name nor hosts. Returns the error message of each, or `None` if it is valid.
pub(crate) fn find_route_errors(routes: &[Item]) -> Vec<Option<String>> {
    find_problems(routes, &check_routes)
}

/// The enforceable part of one rule.
#[derive(Default)]
pub(crate) struct CheckedRule {
    pub(crate) rule: Option<Item>,
    pub(crate) problems: Vec<String>,
    /// Whether the rule's routes must reject all requests.
    pub(crate) fails_routes_closed: bool,
}

/// Reduces the rate limit rules in each of `groups` to their valid parts. The rules are validated against the routes of
/// `config`.
pub(crate) fn rules(groups: Vec<Vec<Item>>, config: &Config) -> Vec<Vec<CheckedRule>> {
    let problems = find_problems(&groups, &|groups| check_rules(groups, config));
    let checked = groups.into_iter().zip(problems).map(|(rules, problem)| {
        let unchanged = |rule| CheckedRule {
            rule: Some(rule),
            ..CheckedRule::default()
        };
        let mut rules: Vec<_> = rules.into_iter().map(unchanged).collect();
        if problem.is_some() {
            repair_rules(&mut rules, config);
        }
        rules
    });
    checked.collect()
}

fn repair_rules(rules: &mut [CheckedRule], config: &Config) {
    for pass in 0.. {
        let mut remaining: Vec<_> = rules.iter_mut().filter(|one| one.rule.is_some()).collect();
        let group = remaining.iter().filter_map(|one| one.rule.clone()).collect();
        let Err(errors) = check_rules(&[group], config) else {
            return;
        };
        let mut by_rule = BTreeMap::<usize, Vec<_>>::new();
        for (path, error) in root_causes(&errors) {
            if let [list, PathStep::Index(index), path @ ..] = path
                && list.is_key("rules")
            {
                let path = if pass < REPAIR_PASSES_MAX { path } else { &[] };
                by_rule.entry(*index).or_default().push((path, error));
            }
        }
        by_rule.retain(|index, _| *index < remaining.len());
        if by_rule.is_empty() {
            return;
        }
        for (index, errors) in by_rule {
            let checked = &mut *remaining[index];
            let Some(rule) = checked.rule.take() else { continue };
            let (paths, errors): (Vec<_>, Vec<_>) = errors.into_iter().unzip();
            let salvaged = salvage_rule(&rule, &paths);
            checked.rule = salvaged.rule;
            checked.fails_routes_closed |= salvaged.fails_routes_closed;
            checked.problems.extend(errors.into_iter().map(error_message));
        }
    }
}

/// Validates each of `rules` separately, and reduces it to its valid parts. Passes each problem to `report`. The rules must not
/// have a `deny` list.
pub(crate) fn salvage_rules(
    rules: Vec<Item>,
    config: &Config,
    mut report: impl FnMut(&Origin, String),
) -> Vec<Item> {
    let alone = rules.iter().map(|rule| {
        let mut rule = rule.clone();
        rule.take("one_of");
        rule.take("route");
        vec![rule]
    });
    let checked = self::rules(alone.collect(), config).into_iter().flatten();
    let restored = rules
        .into_iter()
        .zip(checked)
        .filter_map(|(mut written, checked)| {
            let effect = describe_effect(&checked);
            for problem in checked.problems {
                report(written.origin(), format!("{problem} ({effect})"));
            }
            let mut rule = checked.rule?;
            for key in ["route", "one_of"] {
                if let Some(value) = written.take(key) {
                    rule.put(key, value);
                }
            }
            Some(rule)
        });
    restored.collect()
}

/// Describes the effect of a rule's problems on its enforcement.
pub(crate) fn describe_effect(checked: &CheckedRule) -> &'static str {
    match (checked.fails_routes_closed, &checked.rule) {
        (true, _) => "`deny` cannot be enforced, so requests are rejected with 503",
        (false, None) => "the rule is not enforced",
        (false, Some(_)) => "the rest of the rule is enforced",
    }
}

type Validator<'r, T> = &'r dyn Fn(&[T]) -> Result<(), ConfigErrors>;

fn find_problems<T>(parts: &[T], read: Validator<'_, T>) -> Vec<Option<String>> {
    let mut problems = vec![None; parts.len()];
    for (parts, problems) in parts.chunks(BATCH_SIZE).zip(problems.chunks_mut(BATCH_SIZE)) {
        bisect_for_problems(parts, problems, read);
    }
    problems
}

/// Finds the invalid `parts` by bisection, so that a valid half of any size is validated only once.
fn bisect_for_problems<T>(parts: &[T], problems: &mut [Option<String>], read: Validator<'_, T>) {
    let Err(errors) = read(parts) else { return };
    if let [problem] = problems {
        *problem = Some(errors.as_slice().first().map(error_message).unwrap_or_default());
        return;
    }
    let middle = parts.len() / 2;
    let (first, second) = problems.split_at_mut(middle);
    bisect_for_problems(&parts[..middle], first, read);
    bisect_for_problems(&parts[middle..], second, read);
}

fn check_rules(groups: &[Vec<Item>], config: &Config) -> Result<(), ConfigErrors> {
    let mut document = Item::section(&Origin::Nowhere);
    document.put(
        "rules",
        Item::list(&Origin::Nowhere, groups.iter().flatten().cloned()),
    );
    config.check_generated_rules(&document.into_layer())
}

fn check_routes(routes: &[Item]) -> Result<(), ConfigErrors> {
    let origin = Origin::Nowhere;
    let named = routes.iter().enumerate().map(|(index, route)| {
        let mut route = route.clone();
        route.set("name", index);
        // Each route gets its own host, so that routes cannot conflict.
        route.put("hosts", Item::texts(&origin, [format!("host{index}.judged")]));
        route
    });
    let mut document = Item::section(&origin);
    let mut upstream = section_of(&origin, &[("name", &STUB_UPSTREAM)]);
    upstream.put("targets", Item::texts(&origin, ["http://127.0.0.1:1"]));
    document.put("upstreams", Item::list(&origin, [upstream]));
    document.put("routes", Item::list(&origin, named));
    Config::resolve_generated(&document.into_layer()).map(drop)
}

/// Formats `error` for the Kubernetes object that caused it. The list and index of the generated element are removed from the
/// key.
pub(crate) fn error_message(error: &ConfigError) -> String {
    let key = error.key.split_once("].").map_or("", |(_, key)| key);
    let remedy = REMEDY_PLACES
        .iter()
        .fold(error.remedy.to_string(), |text, (file, policy)| {
            text.replace(file, policy)
        });
    let separator = if remedy.is_empty() { "" } else { "; " };
    let colon = if key.is_empty() { "" } else { ": " };
    format!("{key}{colon}{}{separator}{remedy}", error.problem)
}
