//! Translates `LimitPolicy` objects into rate limit rules.
//!
//! Every policy on a request's path applies, so a route cannot lift a limit of its Gateway. Only a rule with `default: true` is
//! replaced by a more specific policy.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::{Value, json};

use crate::gateway_api::gateways::{Gateway, Listener};
use crate::gateway_api::routes::Route;
use crate::gateway_api::services::hashed;
use crate::gateway_api::status;
use crate::report::conditions::{Condition, Problem};
use crate::report::unenforced::Gaps;
use crate::resources::objects::{Kind, Name, Objects, key_of, origin};
use crate::resources::parse;
use crate::resources::parse::Object;
use crate::resources::spec::gateway::PolicyTarget;
use crate::resources::spec::limit_policy::LimitPolicySpec;
use crate::route_table::builder::{ProxyRoute, Table};
use crate::translate::pipeline::{Options, Status};
use crate::validation::dry_run;
use crate::validation::enforcement::is_enforcing;
use weir_settings::config::rule_of_object;
use weir_settings::document::Item;

/// The kinds of objects that limits are attached to.
const TARGETS: [Kind; 5] = [
    Kind::Gateway,
    Kind::HttpRoute,
    Kind::GrpcRoute,
    Kind::Ingress,
    Kind::Service,
];

/// The longest rule name that still fits into a configuration name, after the policy's namespace and name.
const LABEL_BYTES_MAX: usize = 190;

/// All policies.
pub(crate) struct Limits<'o> {
    policies: Vec<Policy<'o>>,
    /// The policies of each object, or of its named section.
    attached: HashMap<(Kind, Name, Option<String>), BTreeSet<Attached>>,
}

/// A policy index and a target index.
pub(crate) type Attached = (usize, usize);

/// One LimitPolicy.
struct Policy<'o> {
    object: Object<'o, LimitPolicySpec>,
    rules: Vec<Rule>,
    /// The invalid parts and their effects.
    problems: Vec<String>,
}

/// One rule, without its scope.
struct Rule {
    /// Its name in the policy, or its index.
    label: String,
    /// `None` if no part of it is valid.
    item: Option<Item>,
    /// Whether it has a `deny` list that cannot be enforced.
    closes_routes: bool,
    /// Whether a more specific policy replaces it.
    is_default: bool,
}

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

impl<'o> Limits<'o> {
    pub(crate) fn read(objects: &'o Objects, notes: &mut Vec<String>) -> Self {
        let mut attached = HashMap::<_, BTreeSet<_>>::new();
        let mut policies = Vec::new();
        for object in parse::all::<LimitPolicySpec>(objects, Kind::LimitPolicy, notes) {
            for (index, target) in object.spec.target_refs.iter().enumerate() {
                if let Some(kind) = kind_of(target) {
                    let name = Name::new(&*object.name.namespace, &*target.name);
                    let place = (kind, name, target.section_name.clone());
                    attached.entry(place).or_default().insert((policies.len(), index));
                }
            }
            policies.push(Policy::new(object));
        }
        Self { policies, attached }
    }

    /// Returns the policies of `listener` of `gateway`. A `sectionName` never selects a listener of a `ListenerSet`.
    pub(crate) fn of_listener(&self, gateway: &Name, listener: &Listener) -> BTreeSet<Attached> {
        let section = self.at(Kind::Gateway, gateway, Some(&listener.name));
        let whole = self.at(Kind::Gateway, gateway, None);
        whole.chain(section.filter(|_| listener.set.is_none())).collect()
    }

    /// Whether a policy that can reject a request targets the Ingress `route`, one of its paths or one of its Services.
    pub(crate) fn has_policy_for(&self, route: &Route<'_>) -> bool {
        let sections = route.rules.iter().map(|rule| Some(&*rule.label)).chain([None]);
        let of_route = sections.flat_map(|section| self.at(route.kind, route.name, section));
        let of_services = route
            .services
            .iter()
            .flat_map(|service| self.at(Kind::Service, service, None));
        let mut rules = of_route
            .chain(of_services)
            .flat_map(|(policy, _)| &self.policies[policy].rules);
        rules.any(|rule| rule.item.as_ref().is_some_and(is_enforcing))
    }

    fn at(&self, kind: Kind, name: &Name, section: Option<&str>) -> impl Iterator<Item = Attached> + '_ {
        // Avoids allocations for thousands of routes if there are no policies.
        let place = (!self.attached.is_empty()).then(|| (kind, name.clone(), section.map(str::to_owned)));
        let attached = place.and_then(|place| self.attached.get(&place));
        attached.into_iter().flatten().copied()
    }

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
            rules.extend(
                rule.item
                    .iter()
                    .flat_map(|item| reach.apply(item, has_one_target)),
            );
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
        let mut services = one
            .action
            .upstreams()
            .map(|upstream| &upstream.service)
            .peekable();
        let has_limits = |service: &Name| {
            let mut attached = self.at(Kind::Service, service, None);
            attached.find(|(policy, _)| self.policies[*policy].has_rules())
        };
        if services.peek().is_some()
            && let Some(first) = services.map(has_limits).collect::<Option<Vec<_>>>()
        {
            for (policy, _) in first {
                attached.entry(policy).or_insert((Depth::Service, Vec::new()));
            }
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

    /// Reports the invalid parts of the policies that apply to a route.
    pub(crate) fn report(&self, reached: &Reached, gaps: &mut Gaps) {
        let places: BTreeSet<usize> = reached.targets.iter().map(|(policy, _)| *policy).collect();
        for policy in places.into_iter().map(|place| &self.policies[place]) {
            let key = (Kind::LimitPolicy, policy.object.name.clone());
            gaps.extend(
                policy
                    .problems
                    .iter()
                    .map(|problem| (key.clone(), problem.clone())),
            );
        }
    }

    /// Reports the targets that do not exist or are not supported.
    pub(crate) fn report_targets(&self, objects: &Objects, gaps: &mut Gaps) {
        for Policy { object, .. } in &self.policies {
            for target in &object.spec.target_refs {
                let namespace = &object.name.namespace;
                let problem = missing(target, namespace, objects).map(|problem| problem.message);
                let problem = problem.or_else(|| missing_section(target, namespace, objects));
                gaps.extend(problem.map(|message| ((Kind::LimitPolicy, object.name.clone()), message)));
            }
        }
    }

    /// The statuses of the policies: whether each is enforced, by target.
    pub(crate) fn statuses(
        &self,
        (reached, gaps): (&Reached, &Gaps),
        gateways: &[Gateway<'_>],
        objects: &Objects,
        options: &Options,
    ) -> Vec<Status<Value>> {
        let status = |(place, policy): (usize, &Policy<'_>)| {
            let namespace = &policy.object.name.namespace;
            let gap = gaps.of(&(Kind::LimitPolicy, policy.object.name.clone()));
            let gap = gap.or_else(|| policy.problems.first().cloned());
            let invalid = gap.as_ref().filter(|_| !policy.has_rules());
            let invalid = invalid.map(|message| Problem::new("Invalid", message));
            let entries = policy.object.spec.target_refs.iter().enumerate();
            let entries = entries.map(|(index, target)| {
                let missing =
                    missing(target, namespace, objects).or_else(|| foreign(target, namespace, gateways));
                let refused = missing.as_ref().or(invalid.as_ref());
                let is_reached = reached.targets.contains(&(place, index));
                (
                    ancestor(target, namespace),
                    conditions(refused, is_reached, gap.as_deref()),
                    is_reached,
                )
            });
            status::limits(&policy.object, entries, options)
        };
        self.policies.iter().enumerate().filter_map(status).collect()
    }
}

/// The conditions of one target of a policy. `gap` describes the policy's invalid parts.
fn conditions(refused: Option<&Problem>, is_reached: bool, gap: Option<&str>) -> Vec<Condition> {
    let idle = (!is_reached).then(|| {
        let message = "no route served by Weir uses this target, or more specific policies override all of its default rules";
        Problem::new("NotReached", message)
    });
    let partial = gap.map(|message| Problem::new("PartiallyEnforced", message));
    let mut conditions = vec![
        Condition::of("Accepted", refused),
        Condition::of("Enforced", refused.or(idle.as_ref()).or(partial.as_ref())),
    ];
    let invalid = gap.filter(|_| refused.is_none());
    conditions
        .extend(invalid.map(|message| Condition::so("PartiallyInvalid", Problem::new("Invalid", message))));
    conditions
}

/// The effect of the policies on the routing table.
#[derive(Default)]
pub(crate) struct Reached {
    /// The targets that some route uses.
    targets: BTreeSet<Attached>,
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

impl<'o> Policy<'o> {
    fn new(object: Object<'o, LimitPolicySpec>) -> Self {
        let origin = origin(Kind::LimitPolicy, object.name);
        let Name { namespace, name } = object.name;
        let mut taken = BTreeSet::new();
        let mut problems = Vec::new();
        let rules = object.spec.rules.iter().enumerate().map(|(index, value)| {
            let mut item = rule_of_object(&origin, value);
            let label = item.get("name").and_then(Item::as_text).map(str::to_owned);
            let mut label = label.unwrap_or_else(|| index.to_string());
            let is_plain = label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b));
            if !is_plain || label.len() > LABEL_BYTES_MAX || !taken.insert(label.clone()) {
                label = format!("{index}_");
                problems.push(format!(
                    "rule {index} has an invalid or duplicate name (it is enforced as `{label}`)"
                ));
            }
            // Kubernetes names have no underscores, so the result is unambiguous.
            item.set("name", format!("{namespace}_{name}_{label}"));
            if let Some(set) = item.get("one_of").and_then(Item::as_text).map(str::to_owned) {
                item.set("one_of", format!("{namespace}_{name}_{set}"));
            }
            let is_default = item.take("default");
            for key in ["route", "upstream"] {
                if item.take(key).is_some() {
                    problems.push(format!(
                        "`{key}` is not allowed in a rule and is ignored; use `targetRefs`"
                    ));
                }
            }
            Rule {
                label,
                is_default: is_default.is_some_and(|item| item.as_text() == Some("true")),
                item: Some(item),
                closes_routes: false,
            }
        });
        let rules = rules.collect();
        Self {
            rules,
            problems,
            object,
        }
    }

    /// Whether any of its rules is enforceable.
    fn has_rules(&self) -> bool {
        self.rules.iter().any(|rule| rule.item.is_some())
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
        let name = rule.get("name").and_then(Item::as_text).unwrap_or_default();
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

fn kind_of(target: &PolicyTarget) -> Option<Kind> {
    let is_meant = |kind: &Kind| {
        let resource = kind.resource();
        resource.group == target.group && resource.kind == target.kind
    };
    TARGETS.into_iter().find(is_meant)
}

/// The problem of a `target` that does not exist or is not supported.
fn missing(target: &PolicyTarget, namespace: &str, objects: &Objects) -> Option<Problem> {
    let PolicyTarget {
        group, kind, name, ..
    } = target;
    let not_found = |message| Some(Problem::new("TargetNotFound", message));
    let Some(found) = kind_of(target) else {
        let message = format!("target kind {kind} in group `{group}` is not supported");
        return Some(Problem::new("Invalid", message));
    };
    let full = Name::new(namespace, &**name);
    if objects.get(found, &full).is_none() {
        return not_found(format!("{kind} `{full}` not found"));
    }
    if found == Kind::Service && target.section_name.is_some() {
        return Some(Problem::new(
            "Invalid",
            "`sectionName` is not supported for Service targets",
        ));
    }
    None
}

/// The problem of a `target` that is a Gateway of another controller.
fn foreign(target: &PolicyTarget, namespace: &str, gateways: &[Gateway<'_>]) -> Option<Problem> {
    let name = Name::new(namespace, &*target.name);
    let is_own = gateways.iter().any(|gateway| *gateway.object.name == name);
    (kind_of(target) == Some(Kind::Gateway) && !is_own).then(|| {
        let message = format!("Gateway `{name}` belongs to a GatewayClass that Weir does not manage");
        Problem::new("TargetNotFound", message)
    })
}

/// The problem of a `target` whose `sectionName` matches no listener or rule.
fn missing_section(target: &PolicyTarget, namespace: &str, objects: &Objects) -> Option<String> {
    let section = target.section_name.as_ref()?;
    let (kind, name) = (kind_of(target)?, Name::new(namespace, &*target.name));
    let object = objects.get(kind, &name)?.to_value();
    let list = if kind == Kind::Gateway {
        "listeners"
    } else {
        "rules"
    };
    let mut sections = object["spec"][list].as_array().into_iter().flatten().enumerate();
    // The paths of an Ingress are addressed by their position.
    let exists = kind == Kind::Ingress
        || sections.any(|(index, one)| one["name"] == **section || index.to_string() == *section);
    (!exists).then(|| format!("{} `{name}` has no section `{section}`", target.kind))
}

fn ancestor(target: &PolicyTarget, namespace: &str) -> Value {
    let mut ancestor = json!({
        "group": target.group,
        "kind": target.kind,
        "namespace": namespace,
        "name": target.name,
    });
    if let Some(section) = &target.section_name {
        ancestor["sectionName"] = json!(section);
    }
    ancestor
}

/// Makes the names of `rules` unique, and removes `one_of` from a rule that is alone in its set. Counters are keyed by rule name,
/// so the configuration file, and then the older object, keeps a contested name. The other rule gets a suffix, and so does one whose
/// runtime override conflicts with it. The result is sorted oldest first, so that an excess of rules affects only the newest.
pub(crate) fn settled(
    mut settled: Vec<Item>,
    objects: &Objects,
    options: &Options,
    gaps: &mut Gaps,
) -> Vec<Item> {
    let text = |rule: &Item, key| rule.get(key).and_then(Item::as_text).map(str::to_owned);
    settled.sort_by_cached_key(|rule| {
        let (kind, name) = key_of(rule.origin())?;
        Some(parse::metadata(objects.get(kind, &name)?)?.creation_timestamp)
    });
    let mut by_name = BTreeMap::<String, Vec<usize>>::new();
    let mut sets = BTreeMap::<String, usize>::new();
    for (index, rule) in settled.iter().enumerate() {
        by_name
            .entry(text(rule, "name").unwrap_or_default())
            .or_default()
            .push(index);
        if let Some(set) = text(rule, "one_of") {
            *sets.entry(set).or_default() += 1;
        }
    }
    for (name, indexes) in by_name {
        let is_reserved = options
            .reserved_names
            .get("rules")
            .is_some_and(|names| names.contains(&name));
        let has_conflict = !is_reserved && options.conflicting_overrides.contains(&name);
        if has_conflict {
            let message = format!(
                "the runtime override of rule `{name}` conflicts with the rule and is not applied; remove it with `weir limits unset {name}`"
            );
            gaps.extend(key_of(settled[indexes[0]].origin()).map(|key| (key, message)));
        }
        for index in indexes
            .into_iter()
            .skip(usize::from(!is_reserved && !has_conflict))
        {
            let rule = &mut settled[index];
            rule.set("name", hashed(&name, &format!("{} {name}", rule.origin())));
        }
    }
    for rule in &mut settled {
        if text(rule, "one_of").is_some_and(|set| sets.get(&set) == Some(&1)) {
            rule.take("one_of");
        }
    }
    settled
}
