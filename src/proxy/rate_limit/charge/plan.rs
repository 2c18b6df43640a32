//! Computes the rules of each route and upstream once, and derives the charges of a request from them.

use std::collections::HashMap;
use std::sync::Arc;

use http::{HeaderMap, HeaderName};
use smallvec::SmallVec;
use weir_auth::{CONSUMER_HEADERS, ConsumerIndex};
use weir_config::request::path::PathComparison;
use weir_config::{
    Config, CounterNames, DenyReason, Forward, QuotaRule, RouteConfig, RuleDefinition, RuleMatch,
    SelectableRule, for_each_applicable_rule, rule_headers, selector_headers,
};
use weir_core::clients::{PropertiesByRule, parent_rule_name};
use weir_core::decide::{Charge, Rules};
use weir_core::{CountBy, Hits, Identity, IdentityHasher, IpPrefixes, KeyHash, KeyPart, Rule, RuleScope};

use crate::rate_limit::body::{FieldUse, Folding};
use crate::rate_limit::charge::body::charges_for_all_values;
use crate::rate_limit::charge::key::KeyExtractor;
use crate::rate_limit::charge::readings::{ReadingPlan, ReadingPlans};
use crate::rate_limit::charge::selector::RuleSelectors;
use crate::rate_limit::charge::subject::{RequestAttrs, TargetReading};

/// The charges of one request. Up to four need no allocation.
pub(crate) type Charges = SmallVec<[Charge; 4]>;

/// The reason why a request is rejected, with the index of the rule, or `None` for the global denylist.
pub(crate) type RuleDenial = (DenyReason, Option<usize>);

/// A rule with its index and its selectors.
type IndexedRule = (usize, RuleDefinition, Option<Arc<RuleSelectors>>);

/// The active rules in configuration order, with their selectors, indexed by route and upstream.
pub(crate) struct RuleIndex<'c> {
    rules: Vec<IndexedRule>,
    /// The position in `rules` of each rule and tier, by its name.
    positions: HashMap<String, usize>,
    /// The positions in `rules` of the rules for each route name, for each upstream name, and for all requests.
    by_route: HashMap<String, Vec<usize>>,
    by_upstream: HashMap<String, Vec<usize>>,
    unscoped_rules: Vec<usize>,
    global_selectors: Option<Arc<RuleSelectors>>,
    /// The headers that the global `exempt` and `deny` lists read.
    global_headers: Vec<HeaderName>,
    /// Whether Weir sets the consumer headers. If no authentication is configured, incoming consumer headers are forwarded
    /// unchanged, for example those from a gateway in front of Weir.
    sets_consumer_headers: bool,
    ip_prefixes: IpPrefixes,
    counter_names: &'c CounterNames,
    config: &'c Config,
    properties_by_rule: PropertiesByRule,
    /// The names of all consumer groups. Empty unless a rule counts by group.
    consumer_group_names: Arc<[String]>,
}

impl<'c> RuleIndex<'c> {
    /// Collects the settings of the active rules, with the consumers of `directory`.
    pub(crate) fn new(root: &'c Config, active: &Rules, directory: &ConsumerIndex) -> Self {
        let (config, names) = (&root.limits, &root.counter_names);
        let sets_consumer_headers = root.routes.iter().any(|route| route.auth.is_some());
        let named = config.rules.iter().enumerate();
        let order: HashMap<&str, usize> = named.map(|(at, rule)| (rule.name.as_str(), at)).collect();
        let with_selectors = |(rule_index, rule): (usize, &Rule)| {
            // An embedding application can give the limiter rules that are not in the configuration.
            let configured = order.get(rule.name.as_str()).map(|at| config.rules[*at].clone());
            let rule = configured.unwrap_or_else(|| rule.clone().into());
            let selectors = RuleSelectors::new(
                &rule,
                FieldUse::of(rule_index, &rule),
                directory,
                root.extensions.has_tolerant_upstreams,
            );
            (rule_index, rule, selectors)
        };
        let mut rules: Vec<_> = active.iter().map(with_selectors).collect();
        rules.sort_by_key(|(_, rule, _)| order.get(rule.name.as_str()).copied());
        let mut counted = rules.iter().map(|(_, rule, _)| &rule.count_by);
        let by_group = counted.any(|count_by| count_by.key_parts().contains(&KeyPart::ConsumerGroup));
        let group_names = by_group.then(|| directory.group_names().into());
        let global_headers = selector_headers(&config.exempt).chain(selector_headers(&config.deny));
        let mut rule_set = Self {
            config: root,
            properties_by_rule: root.rule_properties(),
            consumer_group_names: group_names.unwrap_or_default(),
            positions: rules
                .iter()
                .map(|(_, rule, _)| rule.name.clone())
                .zip(0..)
                .collect(),
            by_route: HashMap::new(),
            by_upstream: HashMap::new(),
            unscoped_rules: Vec::new(),
            global_selectors: RuleSelectors::new(&config.global_lists(), FieldUse::Exempt, directory, false),
            global_headers: global_headers.cloned().collect(),
            sets_consumer_headers,
            ip_prefixes: config.ip_prefixes,
            rules,
            counter_names: names,
        };
        for (at, (_, rule, _)) in rule_set.rules.iter().enumerate() {
            match &rule.scope {
                RuleScope::Everything => rule_set.unscoped_rules.push(at),
                RuleScope::Routes(names) => names
                    .iter()
                    .for_each(|name| rule_set.by_route.entry(name.clone()).or_default().push(at)),
                RuleScope::Upstream(name) => {
                    let group = names.upstream_rule_group(name).to_owned();
                    rule_set.by_upstream.entry(group).or_default().push(at);
                }
            }
        }
        rule_set
    }

    /// Returns the headers in `read` that Weir sets on `route` after authentication.
    fn identity_headers<'h>(
        &self,
        route: &RouteConfig,
        read: impl Iterator<Item = &'h HeaderName>,
    ) -> Box<[HeaderName]> {
        let mut names = Vec::new();
        for name in read {
            // The authentication service's values are already in the request.
            let is_copied = (route.terms.external_auth.iter()).any(|auth| auth.copy_headers.contains(name));
            let is_consumer = self.sets_consumer_headers && CONSUMER_HEADERS.contains(name) && !is_copied;
            let mut claimed = route.action.forwards().flat_map(Forward::claim_headers);
            if !names.contains(name) && (is_consumer || claimed.any(|claimed| claimed == name)) {
                names.push(name.clone());
            }
        }
        names.into()
    }

    /// Returns, in order, the rules that apply to requests of `route` for `upstream`. It uses the index instead of scanning all
    /// rules, because there may be thousands of rules and routes.
    ///
    /// Rules that count by upstream are omitted if the route responds directly. Rules that count by descriptor are always
    /// omitted, because only the rate limit service uses them.
    fn applicable_rules(&self, route: &str, upstream: Option<&str>) -> Vec<&IndexedRule> {
        let of_route = self.by_route.get(route);
        let of_upstream =
            upstream.and_then(|name| self.by_upstream.get(self.counter_names.upstream_rule_group(name)));
        let named = of_route.into_iter().chain(of_upstream).flatten();
        let mut indexes: Vec<_> = self.unscoped_rules.iter().chain(named).copied().collect();
        indexes.sort_unstable();
        // A rule may name a route twice.
        indexes.dedup();
        let counts = |(_, rule, _): &&IndexedRule| {
            rule.count_by != CountBy::Descriptor
                && (upstream.is_some() || !rule.count_by.has_part(&CountBy::Upstream))
        };
        let rules = indexes.into_iter().filter_map(|at| self.rules.get(at));
        rules.filter(counts).collect()
    }

    /// Returns the rules of all destinations of `route`, possibly with repetitions.
    pub(crate) fn rules_of(&self, route: &RouteConfig) -> impl Iterator<Item = &RuleDefinition> {
        let upstreams = route.upstreams().map(Some).chain([None]);
        upstreams
            .flat_map(|upstream| self.applicable_rules(&route.name, upstream))
            .map(|(_, rule, _)| rule)
    }

    /// Compiles `rules` for a route and an upstream, placing mutually exclusive rules next to each other.
    fn plan_rules(
        &self,
        rules: &[&IndexedRule],
        (route, upstream): (&str, Option<&str>),
        hasher: &IdentityHasher,
    ) -> Vec<PlannedRule> {
        let (mut exclusion_sets, mut indexes) = (Vec::<Vec<PlannedRule>>::new(), HashMap::new());
        let upstream_key = upstream.map(|name| self.counter_names.upstream_counter_key(name));
        let keys = (self.counter_names.route_counter_key(route), upstream_key);
        for (rule_index, rule, selectors) in rules {
            let set = *indexes.entry(rule.set()).or_insert(exclusion_sets.len());
            if set == exclusion_sets.len() {
                exclusion_sets.push(Vec::new());
            }
            let route_cost = rule.cost_by_route.get(route).copied();
            let reads_body = rule.body_fields().next().is_some();
            let folding = if reads_body {
                Folding::of_keys(rule, &self.config.limits.rules)
            } else {
                Folding::Text
            };
            let extractor = |field_access| {
                KeyExtractor::new(
                    rule,
                    field_access,
                    self.ip_prefixes,
                    &self.consumer_group_names,
                    keys,
                    hasher,
                )
            };
            let optional = FieldUse::Count {
                enforcing_rule: None,
                is_billed: false,
            };
            let position = self.positions[&rule.name];
            exclusion_sets[set].push(PlannedRule {
                position,
                family_position: *self.positions.get(parent_rule_name(rule)).unwrap_or(&position),
                reads_body,
                reads_model: rule.reads_model(),
                rule_index: *rule_index,
                hits: route_cost.unwrap_or(rule.hits),
                has_route_cost: route_cost.is_some(),
                key: extractor((FieldUse::of(*rule_index, rule), folding)),
                former_key: (folding == Folding::Account)
                    .then(|| Box::new(extractor((optional, Folding::Text)).without_fallback())),
                selectors: selectors.clone(),
                is_shadow: rule.options.shadow,
                counts_failed_logins: rule.counts_failed_logins(&self.config.limits.rules),
                mutual_exclusion_id: set,
            });
        }
        let mut planned = Vec::with_capacity(rules.len());
        planned.extend(exclusion_sets.into_iter().flatten());
        planned
    }
}

/// The rules that apply to the requests of one route.
#[derive(Clone)]
pub(crate) struct ChargePlan {
    pub(super) rules: Arc<[PlannedRule]>,
    /// If set, these plans select the charges in place of `rules`.
    pub(super) readings: Option<Box<ReadingPlans>>,
    pub(super) global_selectors: Option<Arc<RuleSelectors>>,
    /// Whether every rule is enforced (not in shadow mode) and has a fixed cost.
    is_enforced_at_fixed_cost: bool,
    /// The response headers that report a cost to Weir and are hidden from clients.
    cost_headers: Box<[HeaderName]>,
    /// The headers that rules read and whose values come from authentication rather than from the client.
    identity_headers: Box<[HeaderName]>,
    /// Whether any rule records the name and the tier of every client.
    records_client_names: bool,
    reads_model: bool,
    /// On a quota route, the rules to report.
    pub(super) quota_rules: Option<Arc<[QuotaRule]>>,
}

pub(super) struct PlannedRule {
    pub(super) rule_index: usize,
    /// The position in the configuration, in which tiers precede their rule.
    pub(super) position: usize,
    /// The position of the rule to which this tier belongs, or else `position`.
    pub(super) family_position: usize,
    hits: Hits,
    /// Whether `hits` is a cost specific to this route.
    has_route_cost: bool,
    pub(super) key: KeyExtractor,
    /// The key of version 0.6.0, if it can differ.
    pub(super) former_key: Option<Box<KeyExtractor>>,
    selectors: Option<Arc<RuleSelectors>>,
    /// Whether the rule is in shadow mode, and never rejects a request.
    is_shadow: bool,
    /// Whether the rule counts requests that fail authentication.
    pub(super) counts_failed_logins: bool,
    pub(super) reads_body: bool,
    pub(super) reads_model: bool,
    /// An ID shared by rules that exclude one another.
    pub(super) mutual_exclusion_id: usize,
}

impl SelectableRule for PlannedRule {
    fn is_shadow(&self) -> bool {
        self.is_shadow
    }

    fn is_exclusive_with(&self, next: &Self) -> bool {
        self.mutual_exclusion_id == next.mutual_exclusion_id
    }
}

impl PlannedRule {
    #[inline]
    pub(super) fn matches(&self, subject: &RequestAttrs<'_>) -> RuleMatch {
        RuleSelectors::matches(self.selectors.as_deref(), subject)
    }

    pub(super) fn charge(&self, key: KeyHash) -> Charge {
        Charge {
            rule: self.rule_index,
            hits: self.hits,
            key,
        }
    }
}

impl ChargePlan {
    /// Creates the plan for requests of `route` to `upstream`. Rules keep their order, except that mutually exclusive ones are
    /// adjacent.
    pub(crate) fn new(
        rule_set: &RuleIndex<'_>,
        (route, upstream): (&RouteConfig, Option<&str>),
        hasher: &IdentityHasher,
    ) -> Self {
        let applicable_rules = rule_set.applicable_rules(&route.name, upstream);
        let quota = route.responds_with_quota.then(|| {
            let rules = rule_set.config.quota_rules(route).into_iter();
            rules.filter_map(|(_, listed)| listed.ok()).collect()
        });
        let is_tracked = |(_, rule, _): &&IndexedRule| {
            let properties = rule_set.properties_by_rule.get(&rule.name);
            properties.is_some_and(|it| it.reports_usage || it.replicates_client_tier)
        };
        let definitions = || applicable_rules.iter().map(|(_, rule, _)| rule);
        let cost_headers = definitions().filter_map(|rule| rule.options.hits.hidden());
        let read = definitions().flat_map(rule_headers);
        let read = read.map(|(_, name)| name).chain(&rule_set.global_headers);
        Self {
            rules: rule_set
                .plan_rules(&applicable_rules, (&route.name, upstream), hasher)
                .into(),
            readings: None,
            records_client_names: applicable_rules.iter().any(is_tracked),
            reads_model: applicable_rules.iter().any(|(_, rule, _)| rule.reads_model()),
            quota_rules: quota,
            identity_headers: rule_set.identity_headers(route, read),
            global_selectors: rule_set.global_selectors.clone(),
            is_enforced_at_fixed_cost: definitions().all(|rule| rule.options.decides_plainly()),
            cost_headers: cost_headers.cloned().collect(),
        }
    }

    /// Makes this the plan of a request with several readings, of which its own must be one.
    pub(crate) fn combine(&mut self, all: Vec<ReadingPlan>) {
        for ReadingPlan { plan, .. } in &all {
            self.is_enforced_at_fixed_cost &= plan.is_enforced_at_fixed_cost;
            self.records_client_names |= plan.records_client_names;
            self.reads_model |= plan.reads_model;
        }
        self.cost_headers = all.iter().flat_map(|it| &it.plan.cost_headers).cloned().collect();
        self.identity_headers = all
            .iter()
            .flat_map(|it| &it.plan.identity_headers)
            .cloned()
            .collect();
        self.readings = Some(Box::new(ReadingPlans { all }));
    }

    /// Returns the headers whose values the rules must take from authentication, not from the client.
    #[inline]
    pub(crate) fn identity_headers(&self) -> &[HeaderName] {
        &self.identity_headers
    }

    /// Returns whether every rule is decided immediately, at its fixed cost.
    pub(crate) fn is_enforced_at_fixed_cost(&self) -> bool {
        self.is_enforced_at_fixed_cost
    }

    /// Whether a rule depends on the model of an LLM request.
    pub(crate) fn reads_model(&self) -> bool {
        self.reads_model
    }

    /// Whether [`ChargePlan::remove_cost_headers`] removes any header.
    pub(crate) fn has_cost_headers(&self) -> bool {
        !self.cost_headers.is_empty()
    }

    /// Whether a rule records the name and the tier of every client.
    #[inline]
    pub(crate) fn records_client_names(&self) -> bool {
        self.records_client_names
    }

    /// Returns the cost of this route under the rule at `rule_index`, if `hits.by_route` has one.
    pub(crate) fn route_cost(&self, rule_index: usize) -> Option<Hits> {
        let planned = || self.plans().filter_map(|plan| plan.rule(rule_index));
        planned().find(|it| it.has_route_cost)?;
        planned().map(|it| it.hits).max()
    }

    /// Removes the response headers that only report a cost to Weir.
    pub(crate) fn remove_cost_headers(&self, headers: &mut HeaderMap) {
        for name in &self.cost_headers {
            headers.remove(name);
        }
    }

    /// Returns whether the plan has no rules, global selectors or quota to evaluate.
    pub(crate) fn is_empty(&self) -> bool {
        self.rules.is_empty()
            && self.readings.is_none()
            && self.global_selectors.is_none()
            && self.quota_rules.is_none()
    }

    pub(crate) fn rule_count(&self) -> usize {
        self.rules.len()
    }

    pub(super) fn rule(&self, rule_index: usize) -> Option<&PlannedRule> {
        self.rules.iter().find(|it| it.rule_index == rule_index)
    }

    /// Returns this plan and those that it combines.
    pub(super) fn plans(&self) -> impl Iterator<Item = &Self> {
        let readings = self.readings.as_ref().map_or(&[][..], |it| &it.all);
        std::iter::once(self).chain(readings.iter().map(|it| &it.plan))
    }

    /// Whether a rule selects, exempts or denies `directory` or a path in it.
    pub(crate) fn has_path_selector_under(&self, directory: &str, comparison: PathComparison) -> bool {
        self.all_selectors()
            .any(|selectors| selectors.has_path_selector_under(directory, comparison))
    }

    pub(crate) fn counts_by_path(&self) -> bool {
        self.rules.iter().any(|planned| planned.key.counts_by_path())
    }

    /// Returns, for each condition on the path or the method in any `matches`, whether `reading` meets it.
    pub(crate) fn target_results(&self, reading: &TargetReading) -> impl Iterator<Item = bool> {
        self.all_selectors()
            .flat_map(|it| it.target_conditions())
            .map(|entry| entry.accepts(reading))
    }

    fn all_selectors(&self) -> impl Iterator<Item = &Arc<RuleSelectors>> {
        let all_selectors = self.rules.iter().map(|planned| &planned.selectors);
        all_selectors.chain([&self.global_selectors]).flatten()
    }

    /// Returns the rate limit charges of a request, or none if the request is exempt. If a shadow rule would reject the
    /// request, the rule is added to `shadowed`. The charges of a rule and its tiers are adjacent, with the billed one first.
    ///
    /// # Errors
    /// The request is rejected.
    #[inline]
    pub(crate) fn charges(
        &self,
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
        shadowed: &mut SmallVec<[usize; 2]>,
    ) -> Result<Charges, RuleDenial> {
        let merged = match subject.body_fields {
            None if self.readings.is_none() => return self.select_charges(subject, hasher, shadowed),
            None => self.select_charges(subject, hasher, shadowed),
            Some(fields) => charges_for_all_values(fields, || self.select_charges(subject, hasher, shadowed)),
        };
        Ok(self.group_by_family(merged?, subject, hasher))
    }

    fn select_charges(
        &self,
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
        shadowed: &mut SmallVec<[usize; 2]>,
    ) -> Result<Charges, RuleDenial> {
        if let Some(readings) = &self.readings {
            return readings.charges(subject, |plan, subject| {
                plan.select_charges(subject, hasher, shadowed)
            });
        }
        let mut charges = Charges::new();
        let selected = for_each_applicable_rule(
            RuleSelectors::matches(self.global_selectors.as_deref(), subject),
            &self.rules,
            |planned| planned.matches(subject),
            |planned| planned.key.hash(subject, hasher),
            |planned, key| match key {
                Some(key) => charges.push(planned.charge(key)),
                None if shadowed.contains(&planned.rule_index) => {}
                None => shadowed.push(planned.rule_index),
            },
        );
        selected.map_err(|(barred, planned)| (barred, planned.map(|it| it.rule_index)))?;
        Ok(charges)
    }

    /// Returns whether the global denylist or the denylist of any enforced rule matches the request. A rule's denylist counts
    /// even if another rule excludes that rule. `global_selectors` is the result of matching the global lists.
    pub(super) fn is_denylisted(&self, global_selectors: RuleMatch, subject: &RequestAttrs<'_>) -> bool {
        let denies =
            |planned: &PlannedRule| !planned.is_shadow && planned.matches(subject) == RuleMatch::Denied;
        global_selectors == RuleMatch::Denied || self.rules.iter().any(denies)
    }

    /// Calls `visit` with the unhashed identity of each of `charges`. The identities fill the table that shows key names to
    /// operators.
    #[cold]
    pub(crate) fn for_each_identity(
        &self,
        charges: &[Charge],
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
        mut visit: impl FnMut(&Charge, &Identity<'_>),
    ) {
        for charge in charges {
            if self.readings.is_none() && subject.body_fields.is_none() {
                // A missing key was already handled when the charges were computed.
                let _ = self
                    .rule(charge.rule)
                    .map(|it| it.key.with_identity(subject, |identity| visit(charge, identity)));
                continue;
            }
            let mut is_found = false;
            self.for_each_reading(subject, |plan, subject| {
                let mut visit = |identity: &Identity<'_>| visit(charge, identity);
                is_found = is_found || plan.visit_identity(charge, subject, hasher, &mut visit);
            });
        }
    }

    /// Calls `visit` with the plan and the request of each reading, for each combination of the body fields that it reads.
    pub(super) fn for_each_reading(
        &self,
        subject: &RequestAttrs<'_>,
        mut visit: impl FnMut(&Self, &RequestAttrs<'_>),
    ) {
        let mut visit_paths = || match &self.readings {
            Some(readings) => readings
                .all
                .iter()
                .for_each(|it| visit(&it.plan, &it.subject(subject))),
            None => visit(self, subject),
        };
        match subject.body_fields {
            Some(fields) => fields.for_each_combination(visit_paths),
            None => visit_paths(),
        }
    }

    /// Calls `visit` with the identity of `charge`, if `subject` has it. Returns whether it does.
    fn visit_identity(
        &self,
        charge: &Charge,
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
        visit: &mut impl FnMut(&Identity<'_>),
    ) -> bool {
        let planned = self.rule(charge.rule).into_iter();
        let mut keys = planned.flat_map(|it| std::iter::once(&it.key).chain(it.former_key.as_deref()));
        keys.any(|key| {
            let found = key.with_identity(subject, |identity| {
                (hasher.hash(identity) == charge.key).then(|| visit(identity))
            });
            found == Ok(Some(()))
        })
    }
}

/// Adds `more` to `all`, with the highest cost for each counter.
pub(super) fn merge_charges(all: &mut Charges, more: Charges) {
    for charge in more {
        match all
            .iter_mut()
            .find(|it| (it.rule, it.key) == (charge.rule, charge.key))
        {
            Some(known) => known.hits = known.hits.max(charge.hits),
            None => all.push(charge),
        }
    }
}
