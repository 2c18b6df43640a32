//! Reads `LimitPolicy` objects, and indexes them by target.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;
use weir_config::rule_from_object;

use crate::document::text_at;
use crate::policy::TargetIndex;
use crate::resources::spec::policy::LimitPolicySpec;
use crate::resources::{Kind, Name, Objects, ParsedObject, is_alphanumeric_or, origin};
use crate::route_model::Route;
use crate::validation::is_enforcing;

/// The maximum length of a rule name. The name in the configuration is prefixed with the policy's namespace and name, and must
/// still fit.
const RULE_NAME_BYTES_MAX: usize = 190;

/// All `LimitPolicy` objects, indexed by target.
pub(crate) struct LimitPolicies<'o> {
    pub(super) policies: Vec<Policy<'o>>,
    pub(crate) targets: TargetIndex,
}

/// One parsed `LimitPolicy`.
pub(super) struct Policy<'o> {
    pub(super) object: ParsedObject<'o, LimitPolicySpec>,
    pub(super) rules: Vec<PolicyRule>,
    /// Messages that describe the invalid parts and their effects.
    pub(super) problem_messages: Vec<String>,
    /// The first problem of each target that the others do not have, by target index.
    pub(super) target_problems: BTreeMap<usize, String>,
    /// The warnings about single targets.
    pub(super) warnings: Vec<String>,
}

/// One rule of a `LimitPolicy`, before it is bound to routes or upstreams.
pub(super) struct PolicyRule {
    /// The rule's name in the policy, or else its index.
    pub(super) label: String,
    /// The rule's configuration; `None` if no part of it is valid.
    pub(super) rule_config: Option<Item>,
    /// Whether the rule has a `deny` list that cannot be enforced, so that its routes must reject all requests.
    pub(super) fails_routes_closed: bool,
    /// Whether the rule is a default, which a policy with a more specific target replaces.
    pub(super) is_overridable_default: bool,
}

impl<'o> LimitPolicies<'o> {
    pub(crate) fn read(objects: &'o Objects, notes: &mut Vec<String>) -> Self {
        let parsed = objects.parse_all::<LimitPolicySpec>(Kind::LimitPolicy, notes);
        Self {
            targets: TargetIndex::new(Kind::LimitPolicy, &parsed),
            policies: parsed.into_iter().map(Policy::new).collect(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.policies.is_empty()
    }

    /// Whether a policy with an enforced `deny` list targets an object, or its section `label`.
    pub(crate) fn has_deny_list(&self, kind: Kind, name: &Name, label: Option<&str>) -> bool {
        let sections = [None, label].into_iter();
        let targets = sections.flat_map(|section| self.targets.for_target(kind, name, section));
        let rules = targets.flat_map(|(policy, _)| &self.policies[policy].rules);
        let mut rules = rules.filter_map(|rule| rule.rule_config.as_ref());
        rules.any(|rule| rule.get("deny").is_some() && is_enforcing(rule))
    }

    /// Whether a policy that can reject a request targets the Ingress `route`, one of its paths or one of its Services.
    pub(crate) fn has_policy_for(&self, route: &Route<'_>) -> bool {
        let sections = route.rules.iter().map(|rule| Some(&*rule.label)).chain([None]);
        let of_route = sections.flat_map(|section| self.targets.for_target(route.kind, route.name, section));
        let services = route.referenced_services.iter();
        let of_services = services.flat_map(|service| self.targets.for_target(Kind::Service, service, None));
        let mut rules = of_route
            .chain(of_services)
            .flat_map(|(policy, _)| &self.policies[policy].rules);
        rules.any(|rule| rule.rule_config.as_ref().is_some_and(is_enforcing))
    }
}

impl<'o> Policy<'o> {
    fn new(object: ParsedObject<'o, LimitPolicySpec>) -> Self {
        let origin = origin(Kind::LimitPolicy, object.name);
        let Name { namespace, name } = object.name;
        let mut taken = BTreeSet::new();
        let mut problems = Vec::new();
        let rules = object
            .spec
            .settings
            .rules
            .iter()
            .enumerate()
            .map(|(index, value)| {
                let mut item = rule_from_object(&origin, value);
                let label = text_at(&item, "name");
                let mut label = label.map_or_else(|| index.to_string(), str::to_owned);
                let is_plain = is_alphanumeric_or(&label, "-_.");
                if !is_plain || label.len() > RULE_NAME_BYTES_MAX || !taken.insert(label.clone()) {
                    label = format!("{index}_");
                    problems.push(format!(
                        "rule {index} has an invalid or duplicate name (it is enforced as `{label}`)"
                    ));
                }
                // Kubernetes names have no underscores, so the result is unambiguous.
                item.set("name", format!("{namespace}_{name}_{label}"));
                if let Some(set) = text_at(&item, "one_of").map(str::to_owned) {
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
                PolicyRule {
                    label,
                    is_overridable_default: is_default.is_some_and(|item| item.as_text() == Some("true")),
                    rule_config: Some(item),
                    fails_routes_closed: false,
                }
            });
        let rules = rules.collect();
        Self {
            rules,
            problem_messages: problems,
            target_problems: BTreeMap::new(),
            warnings: Vec::new(),
            object,
        }
    }

    /// Whether the policy has at least one enforceable rule.
    pub(super) fn has_rules(&self) -> bool {
        self.rules.iter().any(|rule| rule.rule_config.is_some())
    }
}
