//! Warns about rules that match unexpected requests or count by an unexpected key.

use std::collections::HashMap;

use weir_rules::{CountBy, FRAME_VERSION_LEASES, HeaderStyle, KeyPart, LimitKind, Rule, RuleScope, Selector};

use super::Warnings;
use super::authentication::accepts_jwt;
use super::paths::describe_pattern_syntax;
use crate::Config;
use crate::model::routes::index::RouteIndex;
use crate::model::routes::route::{PathMatch, RouteConfig};
use crate::model::rules::definition::RuleDefinition;
use crate::text::scalars::sanitize_for_message;

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let limits = &config.limits;
    let global = [("limits.exempt", &limits.exempt), ("limits.deny", &limits.deny)];
    for (key, selectors) in global {
        check_selectors(selectors, key, || config.routes.iter().collect(), warnings);
    }
    for key in config.selector_lists_ignored_by_descriptors() {
        let remedy = "move the list to the rules, and give these clients a descriptor with `unlimited` or a limit of 0";
        warnings.add(
            key,
            "does not apply to the descriptors of `ratelimit.domains`",
            remedy,
        );
    }
    check_leases_enabled(config, warnings);
    check_quota_routes(config, warnings);
    let route_index = RouteIndex::new(config.routes.iter());
    for (index, rule) in indexed_rules(config) {
        let routes = || Vec::from_iter(route_index.in_scope(&rule.scope));
        check_matches(config, rule, index, routes, warnings);
        let rule = &rule.rule;
        let only_key = if rule.overrides.is_some() {
            "overrides"
        } else {
            "for"
        };
        for (name, selectors) in [
            (only_key, &rule.only),
            ("exempt", &rule.exempt),
            ("deny", &rule.deny),
        ] {
            check_selectors(selectors, &format!("rules[{index}].{name}"), routes, warnings);
        }
        check_bucket_rate(rule, index, warnings);
        if rule.overrides.is_none() {
            if matches!(rule.scope, RuleScope::Upstream(_)) && routes().is_empty() {
                let problem = "the rule never applies, because no route forwards to this upstream";
                warnings.add(
                    &format!("rules[{index}].upstream"),
                    problem,
                    "name the upstream of a route",
                );
            }
            // Without routes, only `/v1/check` uses the rule, and its key is the consumer.
            if rule.count_by != CountBy::Consumer || !config.routes.is_empty() {
                check_rate_limit_key(rule, &format!("rules[{index}].by"), routes, warnings);
            }
        }
    }
}

/// Returns the rules and their overrides, each with its index in `rules`.
pub(super) fn indexed_rules(config: &Config) -> impl Iterator<Item = (usize, &RuleDefinition)> {
    let rules = config.limits.rules.iter();
    let rules = rules.filter(|rule| rule.count_by != CountBy::Descriptor);
    // Overrides precede their rule, and share its position in the file.
    rules.scan(0, |next, rule| {
        let index = *next;
        *next += usize::from(rule.overrides.is_none());
        Some((index, rule))
    })
}

/// Tests one route. To find the routes of many rules, use [`RouteIndex`].
pub(super) fn applies_to(scope: &RuleScope, route: &RouteConfig) -> bool {
    match scope {
        RuleScope::Everything => true,
        RuleScope::Routes(names) => names.contains(&route.name),
        RuleScope::Upstream(name) => route.upstreams().any(|one| one == name),
    }
}

/// Warns about settings that disable leases, without which buckets and concurrency limits are not enforced cluster-wide.
fn check_leases_enabled(config: &Config, warnings: &mut Warnings<'_>) {
    let mut rules = config.limits.rules.iter();
    let Some(rule) = rules.find(|rule| rule.needs_leases(config.sync.mode)) else {
        return;
    };
    let (key, effect) = if config.sync.frame_version < FRAME_VERSION_LEASES {
        ("sync.frame_version", "each node enforces separately")
    } else if config.sync.confirmation_wait.is_zero() {
        ("sync.confirmation_wait", "simultaneous requests can exceed")
    } else {
        return;
    };
    let shown = sanitize_for_message(&rule.name);
    let problem = format!("{effect} the `rate` or `concurrent` of rule `{shown}`");
    warnings.add(key, problem, "remove this key");
}

/// Warns about per-caller rules that are missing from the response of every quota route.
fn check_quota_routes(config: &Config, warnings: &mut Warnings<'_>) {
    let mut omissions = HashMap::new();
    for quota in config.routes.iter().filter(|route| route.responds_with_quota) {
        for (rule, listed) in config.quota_rules(quota) {
            let omission = listed.err().map(|reason| (&quota.name, reason));
            let known = omissions.entry(&rule.name).or_insert(omission);
            *known = omission.and(*known);
        }
    }
    for (index, rule) in indexed_rules(config) {
        let is_hidden = rule.options.shadow || rule.options.headers == Some(HeaderStyle::None);
        if let Some(Some((quota, reason))) = omissions.get(&rule.name).filter(|_| !is_hidden) {
            warnings.add(
                &format!("rules[{index}]"),
                format!("the quota route `{quota}` never lists this rule, because {reason}"),
                "give a quota route the same authentication and listeners, or hide the rule with `headers: none`",
            );
        }
    }
}

fn check_matches<'c>(
    config: &Config,
    rule: &RuleDefinition,
    index: usize,
    routes: impl Fn() -> Vec<&'c RouteConfig>,
    warnings: &mut Warnings<'_>,
) {
    if rule.matches.is_empty() {
        return;
    }
    let (name, effect) = match rule.overrides {
        Some(_) => ("overrides", "uses this plan only if the caller names it"),
        None => ("matches", "counts every call that names this rule"),
    };
    let key = format!("rules[{index}].{name}");
    if config.ratelimit.listen.is_some() {
        warnings.add(
            &key,
            format!("`matches` does not apply to `/v1/check`, which {effect}"),
            "test the conditions in its caller",
        );
    }
    let routes = routes();
    for one in &rule.matches {
        super::routes::check_match(one, &key, warnings);
        let mut routed = routes.iter().flat_map(|route| &route.matches);
        if !routes.is_empty() && !routed.any(|other| may_overlap(&one.path, &other.path)) {
            warnings.add(
                &key,
                "no route in scope serves a path of `matches`",
                "use the path that clients request, before any rewrite",
            );
        }
    }
}

fn may_overlap(one: &PathMatch, other: &PathMatch) -> bool {
    let [one, other] = [one, other].map(PathMatch::literal_start);
    one.bytes()
        .zip(other.bytes())
        .all(|(a, b)| a.eq_ignore_ascii_case(&b))
}

fn check_bucket_rate(rule: &Rule, index: usize, warnings: &mut Warnings<'_>) {
    let rates = rule.windows.iter();
    let mut rates = rates.filter(|limit| matches!(limit.kind(), LimitKind::Bucket { .. }));
    let Some(rate) = rates.find(|rate| rate.period != rate.period.unqualified()) else {
        return;
    };
    let key = if rule.overrides.is_some() {
        "overrides"
    } else {
        "rate"
    };
    warnings.add(
        &format!("rules[{index}].{key}"),
        format!(
            "the bucket of `{}` refills continuously, and does not reset with each `{}`",
            sanitize_for_message(&rule.name),
            rate.period
        ),
        &format!(
            "use `windows` (`--limit`) for a quota that resets, or the period `{}`",
            rate.period.unqualified()
        ),
    );
}

fn check_selectors<'c>(
    selectors: &[Selector],
    key: &str,
    routes: impl Fn() -> Vec<&'c RouteConfig>,
    warnings: &mut Warnings<'_>,
) {
    for selector in selectors {
        // Media ranges, such as `*/*`, are the only common values with a literal `*`. The value may be a secret.
        if let Selector::Header(name, value) = selector
            && value.contains('*')
            && name != http::header::ACCEPT
        {
            let problem = format!("`*` in the selector `header:{name}` is not a wildcard");
            warnings.add(
                key,
                problem,
                "give the exact value, or use a `regex` in the rule's `matches`",
            );
        }
        let Selector::Path(path) = selector else { continue };
        if let Some(syntax) = describe_pattern_syntax(path) {
            let shown = sanitize_for_message(path);
            let problem = format!("`path:{shown}` matches one exact path: {syntax}");
            warnings.add(
                key,
                problem,
                "use `path_prefix` or `path_regex` in the rule's `matches`",
            );
        } else if !routes().iter().any(|route| may_match_path(route, path)) {
            let problem = format!("no route in scope matches `path:{}`", sanitize_for_message(path));
            warnings.add(
                key,
                problem,
                "use the path that clients request, before any rewrite",
            );
        }
    }
}

fn may_match_path(route: &RouteConfig, path: &str) -> bool {
    route.matches.iter().any(|one| match &one.path {
        PathMatch::Exact(exact) => exact == path,
        PathMatch::Prefix(start) | PathMatch::Start(start) => path.starts_with(start),
        PathMatch::Regex(pattern) => pattern.matches(path.as_bytes()),
    })
}

fn check_rate_limit_key<'c>(
    rule: &Rule,
    key: &str,
    routes: impl Fn() -> Vec<&'c RouteConfig>,
    warnings: &mut Warnings<'_>,
) {
    for part in &rule.count_by.key_parts() {
        match part {
            KeyPart::CountBy(CountBy::Claim(_)) if !routes().into_iter().any(accepts_jwt) => {
                let problem = format!("`{part}` is always missing, because no route in scope accepts JWTs");
                warnings.add(key, problem, "add `jwt` to `auth.from`");
            }
            _ if part.needs_caller() && routes().iter().all(|route| route.auth.is_none()) => {
                let problem = format!(
                    "requests are counted by IP address instead of `{part}`, because no route in scope has `auth`"
                );
                warnings.add(key, problem, "set `auth`, or use `by: ip`");
            }
            _ => {}
        }
    }
}
