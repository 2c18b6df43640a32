//! Validates a policy on each of its targets alone. A rule is valid if any of its routes has what it needs, such as authentication,
//! which says nothing about the other targets.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use weir_config::Config;
use weir_config::document::Item;

use super::policies::{LimitPolicies, PolicyRule};
use crate::document::text_at;
use crate::route_table::PolicyTargetId;
use crate::validation::dry_run;

/// The names of the proxy routes on which each policy target enforces each rule, by rule index.
pub(super) type RoutesByTarget = BTreeMap<PolicyTargetId, BTreeMap<usize, BTreeSet<String>>>;

impl LimitPolicies<'_> {
    /// Records the rules that do not work as written on one of a policy's several targets.
    pub(super) fn check_each_target(&mut self, routes: &RoutesByTarget, config: &Config) {
        let has_several = |policy: usize| routes.range((policy, 0)..(policy + 1, 0)).nth(1).is_some();
        // A dry run needs unique rule names, so each round has one target of each policy.
        let mut rounds = BTreeMap::<usize, Vec<_>>::new();
        for ((policy, target), routes) in routes.iter().filter(|((policy, _), _)| has_several(*policy)) {
            rounds.entry(*target).or_default().push((*policy, routes));
        }
        for (target, policies) in rounds {
            let groups = policies.iter().map(|(policy, routes)| {
                let names: BTreeSet<_> = routes.values().flatten().collect();
                let rules = self.policies[*policy].rules.iter();
                let rules = rules.filter_map(|rule| rule.rule_config.clone()).map(|mut item| {
                    item.put("route", Item::texts(item.origin(), &names));
                    item
                });
                rules.collect()
            });
            let checked = dry_run::rules(groups.collect(), config);
            for ((policy, routes), checked) in policies.into_iter().zip(checked) {
                let policy = &mut self.policies[policy];
                let reference = &policy.object.spec.target_refs[target];
                let valid = policy
                    .rules
                    .iter()
                    .enumerate()
                    .filter(|(_, rule)| rule.rule_config.is_some());
                let mut applied = valid
                    .zip(checked)
                    .filter(|((index, _), _)| routes.contains_key(index));
                let problem = applied.find_map(|((_, rule), checked)| {
                    let (label, problem) = (&rule.label, checked.problems.first()?);
                    Some(format!(
                        "rule `{label}` on {} `{}`: {problem}",
                        reference.kind, reference.name
                    ))
                });
                policy
                    .target_problems
                    .extend(problem.map(|problem| (target, problem)));
            }
        }
        self.warn_of_anonymous_targets(routes, config);
    }

    /// Warns about each rule that counts by consumer on some of its targets, and by IP address on another.
    fn warn_of_anonymous_targets(&mut self, routes: &RoutesByTarget, config: &Config) {
        let protected = config.routes.iter().filter(|route| route.auth.is_some());
        let protected: HashSet<_> = protected.map(|route| &*route.name).collect();
        let has_auth = |names: &BTreeSet<String>| names.iter().any(|name| protected.contains(&**name));
        for (&(index, target), by_rule) in routes {
            let policy = &mut self.policies[index];
            let targets = routes.range((index, 0)..(index + 1, 0));
            for (rule, _) in by_rule.iter().filter(|(_, names)| !has_auth(names)) {
                if counts_by_caller(&policy.rules[*rule])
                    && targets
                        .clone()
                        .any(|(_, other)| other.get(rule).is_some_and(has_auth))
                {
                    let (label, reference) = (
                        &policy.rules[*rule].label,
                        &policy.object.spec.target_refs[target],
                    );
                    policy.warnings.push(format!(
                        "rule `{label}` has no consumer to count by on {} `{}`, which has no authentication; set `auth` in a RoutePolicy for it",
                        reference.kind, reference.name
                    ));
                }
            }
        }
    }
}

fn counts_by_caller(rule: &PolicyRule) -> bool {
    let key = rule.rule_config.as_ref().and_then(|item| text_at(item, "by"));
    let mut parts = key.into_iter().flat_map(|key| key.split('+')).map(str::trim);
    parts.any(|part| matches!(part, "consumer" | "credential" | "group") || part.starts_with("claim:"))
}
