//! Finds the proxy routes and upstreams that each rule of a `LimitPolicy` applies to, and validates the rule for them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use weir_config::Config;
use weir_config::document::Item;

use super::policies::{LimitPolicies, Policy};
use super::target_checks::RoutesByTarget;
use crate::document::{put_unless_empty, text_at};
use crate::kong::KongConfig;
use crate::policy::KnownConsumers;
use crate::resources::{Kind, Name};
use crate::route_model::Route;
use crate::route_table::{PolicyTargetId, ProxyRoute, RouteTable};
use crate::validation::dry_run;

/// The level of a target, from least to most specific.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TargetLevel {
    Gateway,
    Listener,
    Route,
    RouteRule,
    Service,
}

/// The proxy routes and upstreams that one rule of a policy applies to.
#[derive(Default)]
struct RuleScope {
    /// The names of the proxy routes.
    route_names: Vec<String>,
    /// The names of the proxy's upstreams for each Service, each with the most settings that rules can depend on, such as `auth`,
    /// among its routes.
    upstreams: BTreeMap<Name, BTreeMap<String, usize>>,
    /// The names of the proxy routes that forward to those upstreams.
    upstream_route_names: Vec<String>,
}

impl LimitPolicies<'_> {
    /// Returns the rate limit rules for the routes in `table`, and the effects of the policies.
    pub(crate) fn build_rate_limit_rules(
        &self,
        table: &RouteTable<'_>,
        routes: &[Route<'_>],
        kong: &KongConfig,
    ) -> (Vec<Item>, PolicyEffects) {
        let (scopes, mut effects) = self.rule_scopes(table, routes, kong);
        let mut rules = Vec::new();
        for ((policy, rule), scope) in &scopes {
            let policy = &self.policies[*policy];
            let (rule, has_one_target) = (&policy.rules[*rule], policy.object.spec.target_refs.len() == 1);
            if let Some(item) = &rule.rule_config {
                rules.extend(scope.scoped_rules(item, has_one_target));
            }
            if rule.fails_routes_closed {
                let route_names = scope.route_names.iter().cloned();
                effects.fail_closed_routes.extend(route_names);
                let upstreams = scope.upstreams.values().flat_map(BTreeMap::keys);
                effects.fail_closed_upstreams.extend(upstreams.cloned());
            }
        }
        (rules, effects)
    }

    /// Returns the scope of each rule, by policy index and rule index, and the targets in use.
    fn rule_scopes(
        &self,
        table: &RouteTable<'_>,
        routes: &[Route<'_>],
        kong: &KongConfig,
    ) -> (BTreeMap<(usize, usize), RuleScope>, PolicyEffects) {
        let mut scopes = BTreeMap::<(usize, usize), RuleScope>::new();
        let mut effects = PolicyEffects::default();
        for one in &table.routes {
            let Some((route, rule)) = one.source_rule else {
                continue;
            };
            let (route, label) = (&routes[route], &*routes[route].rules[rule].label);
            let input_count =
                one.policy_settings.len() + usize::from(kong.requires_auth(one.plugin_set_index));
            let attached = self.policies_for(one, route, label);
            // An invalid policy must not switch off the defaults of less specific targets.
            let effective = attached
                .iter()
                .filter(|(policy, _)| self.policies[**policy].has_rules());
            let deepest = effective.map(|(_, (level, _))| *level).max();
            let by_route = attached
                .iter()
                .filter(|(_, (level, _))| *level != TargetLevel::Service);
            for (policy, (level, targets)) in by_route {
                for (index, rule) in self.policies[*policy].rules.iter().enumerate() {
                    if rule.is_overridable_default && deepest > Some(*level) {
                        continue;
                    }
                    let used = targets.iter().map(|target| (*policy, *target));
                    for target in used {
                        effects.add_route(target, index, one, &self.policies[*policy]);
                    }
                    let scope = scopes.entry((*policy, index)).or_default();
                    scope.route_names.push(one.name.clone());
                }
            }
            for upstream in one.action.upstreams() {
                for (policy, target) in self.targets.for_target(Kind::Service, &upstream.service, None) {
                    effects.used_targets.insert((policy, target));
                    for index in 0..self.policies[policy].rules.len() {
                        effects.add_route((policy, target), index, one, &self.policies[policy]);
                        let scope = scopes.entry((policy, index)).or_default();
                        let upstreams = scope.upstreams.entry(upstream.service.clone()).or_default();
                        let most = upstreams.entry(upstream.name()).or_default();
                        *most = input_count.max(*most);
                        scope.upstream_route_names.push(one.name.clone());
                    }
                }
            }
        }
        (scopes, effects)
    }

    /// Returns the policies that apply to the proxy route `one`, each with its target level and target indexes. Policies that
    /// target a Service are enforced per upstream rather than per route. They are included here only because they replace
    /// default rules.
    fn policies_for(
        &self,
        one: &ProxyRoute<'_>,
        route: &Route<'_>,
        label: &str,
    ) -> BTreeMap<usize, (TargetLevel, Vec<usize>)> {
        let via = self.targets.inherited_by(one).map(|(policy, target)| {
            let section = &self.policies[policy].object.spec.target_refs[target].section_name;
            let level = section
                .as_ref()
                .map_or(TargetLevel::Gateway, |_| TargetLevel::Listener);
            (policy, target, level)
        });
        let of = |section, level| {
            let attached = self.targets.for_target(route.kind, route.name, section);
            attached.map(move |(policy, target)| (policy, target, level))
        };
        let all = via
            .chain(of(None, TargetLevel::Route))
            .chain(of(Some(label), TargetLevel::RouteRule));
        let mut attached = BTreeMap::<usize, (TargetLevel, Vec<usize>)>::new();
        for (policy, target, level) in all {
            let existing = attached.entry(policy).or_insert((level, Vec::new()));
            existing.0 = existing.0.max(level);
            existing.1.push(target);
        }
        let services = one.action.upstreams().map(|upstream| &upstream.service);
        let has_limits = |service: &Name| {
            let mut attached = self.targets.for_target(Kind::Service, service, None);
            attached.find(|(policy, _)| self.policies[*policy].has_rules())
        };
        let first: Option<Vec<_>> = services.map(has_limits).collect();
        for (policy, _) in first.unwrap_or_default() {
            attached
                .entry(policy)
                .or_insert((TargetLevel::Service, Vec::new()));
        }
        attached
    }

    /// Reduces each policy to the parts that are valid on its routes in `config`. Its rules are validated together, because they
    /// can refer to each other.
    pub(crate) fn validate(
        &mut self,
        table: &RouteTable<'_>,
        routes: &[Route<'_>],
        kong: &KongConfig,
        config: &Config,
        consumers: &KnownConsumers<'_>,
    ) {
        let (scopes, effects) = self.rule_scopes(table, routes, kong);
        let groups = self.policies.iter().enumerate().map(|(index, policy)| {
            let names: BTreeSet<_> = scopes
                .range((index, 0)..(index + 1, 0))
                .flat_map(|(_, scope)| scope.route_names.iter().chain(&scope.upstream_route_names))
                .collect();
            let rules = policy.rules.iter().filter_map(|rule| {
                let mut item = rule.rule_config.clone()?;
                let route_names = Item::texts(item.origin(), &names);
                put_unless_empty(&mut item, "route", route_names);
                Some(item)
            });
            rules.collect()
        });
        let checked = dry_run::rules(groups.collect(), config);
        for (policy, checked) in self.policies.iter_mut().zip(checked) {
            let rules = policy.rules.iter_mut().filter(|rule| rule.rule_config.is_some());
            for (rule, checked) in rules.zip(checked) {
                let (label, effect) = (&rule.label, dry_run::describe_effect(&checked));
                for problem in &checked.problems {
                    let message = format!("rule `{label}`: {problem} ({effect})");
                    policy.problem_messages.push(message);
                }
                for problem in checked.rule.iter().flat_map(|item| consumers.unknown_in(item)) {
                    policy.problem_messages.push(format!("rule `{label}`: {problem}"));
                }
                rule.fails_routes_closed = checked.fails_routes_closed;
                rule.rule_config = checked.rule.map(|mut item| {
                    item.take("route");
                    item
                });
            }
        }
        self.check_each_target(&effects.routes_by_target, config);
    }
}

/// The effect of the policies on the routing table.
#[derive(Default)]
pub(crate) struct PolicyEffects {
    /// The policy targets that at least one route uses.
    pub(super) used_targets: BTreeSet<PolicyTargetId>,
    /// The routes of the policies that have several targets.
    routes_by_target: RoutesByTarget,
    /// The routes and upstreams with a `deny` list that cannot be enforced.
    fail_closed_routes: BTreeSet<String>,
    fail_closed_upstreams: BTreeSet<String>,
}

impl PolicyEffects {
    /// Records that `target` of `policy` enforces the rule at `index` on `route`.
    fn add_route(
        &mut self,
        target: PolicyTargetId,
        index: usize,
        route: &ProxyRoute<'_>,
        policy: &Policy<'_>,
    ) {
        self.used_targets.insert(target);
        if policy.object.spec.target_refs.len() > 1 {
            let by_rule = self.routes_by_target.entry(target).or_default();
            by_rule.entry(index).or_default().insert(route.name.clone());
        }
    }

    /// Whether `route` must reject all requests.
    pub(crate) fn fails_route_closed(&self, route: &ProxyRoute<'_>) -> bool {
        let mut upstreams = route.action.upstreams();
        self.fail_closed_routes.contains(&route.name)
            || !self.fail_closed_upstreams.is_empty()
                && upstreams.any(|one| self.fail_closed_upstreams.contains(&one.name()))
    }
}

impl RuleScope {
    /// Returns copies of `rule` for this scope: one copy that all routes share, and one copy for each Service. Counters are
    /// keyed by rule name, so the name of each copy depends only on the policy and the target.
    fn scoped_rules(&self, rule: &Item, has_one_target: bool) -> Vec<Item> {
        let origin = rule.origin();
        let mut rules = Vec::new();
        if !self.route_names.is_empty() {
            let mut rule = rule.clone();
            rule.put("route", Item::texts(origin, &self.route_names));
            rules.push(rule);
        }
        let name = text_at(rule, "name").unwrap_or_default();
        for (service, upstreams) in &self.upstreams {
            // The rule applies to all upstreams of the Service, but is validated against the one that it names.
            let Some((upstream, _)) = upstreams
                .iter()
                .min_by_key(|(_, input_count)| Reverse(**input_count))
            else {
                continue;
            };
            let mut rule = rule.clone();
            if !has_one_target {
                rule.set("name", format!("{name}_{}", service.name));
            }
            rule.set("upstream", upstream);
            rules.push(rule);
        }
        rules
    }
}
