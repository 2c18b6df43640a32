//! Finds the proxy routes and upstreams that each rule of a `LimitPolicy` applies to, and validates the rule for them.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;

use super::policies::Limits;
use crate::document::text_at;
use crate::resources::{Kind, Name};
use crate::route_model::Route;
use crate::route_table::{Attached, ProxyRoute, Table};
use crate::validation::dry_run;

/// The level of a target, from least to most specific.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Depth {
    Gateway,
    Listener,
    Route,
    RouteRule,
    Service,
}

/// The scope of one rule of a policy.
#[derive(Default)]
struct Reach {
    /// Routes of the proxy.
    routes: Vec<String>,
    /// The upstreams of the proxy by Service, each with whether a route to it authenticates.
    upstreams: BTreeMap<Name, BTreeMap<String, bool>>,
    /// Whether any of these routes authenticates.
    is_guarded: bool,
}

impl Limits<'_> {
    /// Returns the rules for the routes in `table`, and the targets in use. `common` has the other configuration sections, and
    /// `is_guarded` returns whether a route authenticates.
    pub(crate) fn rules(
        &mut self,
        table: &Table<'_>,
        routes: &[Route<'_>],
        common: &Item,
        is_guarded: &dyn Fn(&ProxyRoute<'_>) -> bool,
    ) -> (Vec<Item>, Reached) {
        let (reaches, _) = self.reaches(table, routes, is_guarded);
        self.judge(&reaches, common);
        let (reaches, mut reached) = self.reaches(table, routes, is_guarded);
        let mut rules = Vec::new();
        for ((policy, rule), reach) in &reaches {
            let policy = &self.policies[*policy];
            let (rule, has_one_target) = (&policy.rules[*rule], policy.object.spec.target_refs.len() == 1);
            if let Some(item) = &rule.item {
                rules.extend(reach.apply(item, has_one_target));
            }
            if rule.closes_routes {
                reached.closed_routes.extend(reach.routes.iter().cloned());
                reached
                    .closed_upstreams
                    .extend(reach.upstreams.values().flat_map(BTreeMap::keys).cloned());
            }
        }
        (rules, reached)
    }

    /// The routes and upstreams that each rule of each policy applies to.
    fn reaches(
        &self,
        table: &Table<'_>,
        routes: &[Route<'_>],
        is_guarded: &dyn Fn(&ProxyRoute<'_>) -> bool,
    ) -> (BTreeMap<(usize, usize), Reach>, Reached) {
        let mut reaches = BTreeMap::<(usize, usize), Reach>::new();
        let mut reached = Reached::default();
        for one in &table.routes {
            let Some((route, rule)) = one.source else { continue };
            let (route, label) = (&routes[route], &*routes[route].rules[rule].label);
            let guarded = is_guarded(one);
            let attached = self.attached_to(one, route, label);
            // An invalid policy must not switch off the defaults above it.
            let effective = attached
                .iter()
                .filter(|(policy, _)| self.policies[**policy].has_rules());
            let deepest = effective.map(|(_, (depth, _))| *depth).max();
            let by_route = attached.iter().filter(|(_, (depth, _))| *depth != Depth::Service);
            for (policy, (depth, targets)) in by_route {
                for (index, rule) in self.policies[*policy].rules.iter().enumerate() {
                    if rule.is_default && deepest > Some(*depth) {
                        continue;
                    }
                    reached
                        .targets
                        .extend(targets.iter().map(|target| (*policy, *target)));
                    let reach = reaches.entry((*policy, index)).or_default();
                    reach.routes.push(one.name.clone());
                    reach.is_guarded |= guarded;
                }
            }
            for upstream in one.action.upstreams() {
                for (policy, target) in self.at(Kind::Service, &upstream.service, None) {
                    reached.targets.insert((policy, target));
                    for index in 0..self.policies[policy].rules.len() {
                        let reach = reaches.entry((policy, index)).or_default();
                        let upstreams = reach.upstreams.entry(upstream.service.clone()).or_default();
                        *upstreams.entry(upstream.name()).or_default() |= guarded;
                        reach.is_guarded |= guarded;
                    }
                }
            }
        }
        (reaches, reached)
    }

    /// Returns the level and targets by which each policy applies to `one`. Service policies are scoped by upstream, and are included
    /// only because they replace defaults.
    fn attached_to(
        &self,
        one: &ProxyRoute<'_>,
        route: &Route<'_>,
        label: &str,
    ) -> BTreeMap<usize, (Depth, Vec<usize>)> {
        let via = one.limits.iter().copied().map(|(policy, target)| {
            let section = &self.policies[policy].object.spec.target_refs[target].section_name;
            let depth = if section.is_some() {
                Depth::Listener
            } else {
                Depth::Gateway
            };
            (policy, target, depth)
        });
        let of = |section, depth| {
            let attached = self.at(route.kind, route.name, section);
            attached.map(move |(policy, target)| (policy, target, depth))
        };
        let all = via
            .chain(of(None, Depth::Route))
            .chain(of(Some(label), Depth::RouteRule));
        let mut attached = BTreeMap::<usize, (Depth, Vec<usize>)>::new();
        for (policy, target, depth) in all {
            let known = attached.entry(policy).or_insert((depth, Vec::new()));
            known.0 = known.0.max(depth);
            known.1.push(target);
        }
        let services = one.action.upstreams().map(|upstream| &upstream.service);
        let has_limits = |service: &Name| {
            let mut attached = self.at(Kind::Service, service, None);
            attached.find(|(policy, _)| self.policies[*policy].has_rules())
        };
        let first: Option<Vec<_>> = services.map(has_limits).collect();
        for (policy, _) in first.unwrap_or_default() {
            attached.entry(policy).or_insert((Depth::Service, Vec::new()));
        }
        attached
    }

    /// Reduces each policy to its valid parts. Its rules are validated together, because they can refer to each other.
    fn judge(&mut self, reaches: &BTreeMap<(usize, usize), Reach>, common: &Item) {
        let groups = self.policies.iter().enumerate().map(|(place, policy)| {
            let rules = policy.rules.iter().enumerate().filter_map(|(index, rule)| {
                let reach = reaches.get(&(place, index));
                let is_guarded = reach.is_none_or(|reach| reach.is_guarded);
                let mut item = rule.item.clone()?;
                item.set("route", dry_run::ROUTES[usize::from(is_guarded)]);
                Some(item)
            });
            rules.collect()
        });
        let checked = dry_run::rules(groups.collect(), common);
        for (policy, checked) in self.policies.iter_mut().zip(checked) {
            let rules = policy.rules.iter_mut().filter(|rule| rule.item.is_some());
            for (rule, checked) in rules.zip(checked) {
                let (label, effect) = (&rule.label, dry_run::effect(&checked));
                let problems = checked.problems.iter();
                policy
                    .problems
                    .extend(problems.map(|problem| format!("rule `{label}`: {problem} ({effect})")));
                rule.closes_routes = checked.closes_routes;
                rule.item = checked.rule.map(|mut item| {
                    item.take("route");
                    item
                });
            }
        }
    }
}

/// The effect of the policies on the routing table.
#[derive(Default)]
pub(crate) struct Reached {
    /// The targets that some route uses.
    pub(super) targets: BTreeSet<Attached>,
    /// Routes and upstreams with a `deny` list that cannot be enforced.
    closed_routes: BTreeSet<String>,
    closed_upstreams: BTreeSet<String>,
}

impl Reached {
    /// Whether `route` must reject all requests.
    pub(crate) fn closes(&self, route: &ProxyRoute<'_>) -> bool {
        let mut upstreams = route.action.upstreams();
        self.closed_routes.contains(&route.name)
            || !self.closed_upstreams.is_empty()
                && upstreams.any(|one| self.closed_upstreams.contains(&one.name()))
    }
}

impl Reach {
    /// Returns `rule` once for all routes, which share its counters, and once for each Service. Names key the counters, so they depend
    /// only on the policy and the target.
    fn apply(&self, rule: &Item, has_one_target: bool) -> Vec<Item> {
        let origin = rule.origin();
        let mut rules = Vec::new();
        if !self.routes.is_empty() {
            let mut rule = rule.clone();
            rule.put("route", Item::texts(origin, &self.routes));
            rules.push(rule);
        }
        let name = text_at(rule, "name").unwrap_or_default();
        for (service, upstreams) in &self.upstreams {
            // The rule applies to all upstreams of the Service, but is validated against the one that it names.
            let Some((upstream, _)) = upstreams.iter().min_by_key(|(_, is_guarded)| !**is_guarded) else {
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
