//! Indexes policies by target, and finds invalid targets. A target is always in the namespace of its policy.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;

use crate::gateway_api::{Gateway, Listener};
use crate::report::UnenforcedMessages;
use crate::resources::spec::gateway::PolicyTarget;
use crate::resources::spec::policy::PolicySpec;
use crate::resources::{Kind, Name, ObjectKey, Objects, ParsedObject, Problem, array_items};
use crate::route_table::{PolicyTargetId, ProxyRoute};

/// The kinds of objects that a policy can target.
const TARGET_KINDS: [Kind; 5] = [
    Kind::Gateway,
    Kind::HttpRoute,
    Kind::GrpcRoute,
    Kind::Ingress,
    Kind::Service,
];

/// The problem of a `RoutePolicy` that applies to nothing.
pub(super) const NO_TARGET_MESSAGE: &str =
    "it has no target; name it in an ExtensionRef filter of a route, or set `targetRefs`";

/// The policies of one kind that target each object, or a named section of it.
pub(crate) struct TargetIndex {
    policy_kind: Kind,
    by_target: HashMap<(Kind, Name, Option<String>), BTreeSet<PolicyTargetId>>,
}

impl TargetIndex {
    pub(crate) fn new<S>(policy_kind: Kind, policies: &[ParsedObject<'_, PolicySpec<S>>]) -> Self {
        let mut by_target = HashMap::<_, BTreeSet<_>>::new();
        for (policy, object) in policies.iter().enumerate() {
            for (index, target) in object.spec.target_refs.iter().enumerate() {
                if let Some((kind, name)) = target_key(target, object.name) {
                    let key = (kind, name, target.section_name.clone());
                    by_target.entry(key).or_default().insert((policy, index));
                }
            }
        }
        Self {
            policy_kind,
            by_target,
        }
    }

    /// Returns the policies of `listener` of `gateway`. A `sectionName` never selects a listener of a `ListenerSet`.
    pub(crate) fn for_listener(
        &self,
        gateway: &Name,
        listener: &Listener,
    ) -> impl Iterator<Item = (Kind, PolicyTargetId)> {
        let section = self.for_target(Kind::Gateway, gateway, Some(&listener.name));
        self.for_target(Kind::Gateway, gateway, None)
            .chain(section.filter(|_| listener.listener_set_index.is_none()))
            .map(|id| (self.policy_kind, id))
    }

    /// Returns the policies that `route` inherits from its Gateway or listener.
    pub(crate) fn inherited_by(&self, route: &ProxyRoute<'_>) -> impl Iterator<Item = PolicyTargetId> {
        let all = route.listener_policies.iter();
        all.filter(|(kind, _)| *kind == self.policy_kind)
            .map(|(_, id)| *id)
    }

    pub(crate) fn for_target(
        &self,
        kind: Kind,
        name: &Name,
        section: Option<&str>,
    ) -> impl Iterator<Item = PolicyTargetId> + '_ {
        // Avoids allocations for thousands of routes if there are no policies.
        let key = (!self.by_target.is_empty()).then(|| (kind, name.clone(), section.map(str::to_owned)));
        let attached = key.and_then(|key| self.by_target.get(&key));
        attached.into_iter().flatten().copied()
    }
}

/// Returns the object that `target` of `policy` names, if its kind is supported.
pub(crate) fn target_key(target: &PolicyTarget, policy: &Name) -> Option<ObjectKey> {
    Some((target_kind(target)?, Name::new(&*policy.namespace, &*target.name)))
}

/// Returns the supported targets of the policy `name`, whose manifest is `policy`.
pub(crate) fn policy_targets(policy: &Value, name: &Name) -> Vec<ObjectKey> {
    let targets = array_items(&policy["spec"]["targetRefs"]);
    let keys = targets.filter_map(|target| target_key(&serde_json::from_value(target.clone()).ok()?, name));
    keys.collect()
}

/// Reports the targets of `policy` that do not exist or are not supported, and a policy without any.
pub(crate) fn report_invalid_targets<S>(
    kind: Kind,
    policy: &ParsedObject<'_, PolicySpec<S>>,
    objects: &Objects,
    unenforced: &mut UnenforcedMessages,
) {
    let namespace = &policy.name.namespace;
    if policy.spec.target_refs.is_empty() {
        unenforced.add((kind, policy.name.clone()), NO_TARGET_MESSAGE.to_owned());
    }
    for target in &policy.spec.target_refs {
        let problem = target_problem(target, namespace, objects).map(|problem| problem.message);
        let problem = problem.or_else(|| missing_section_message(target, namespace, objects));
        unenforced.extend(problem.map(|message| ((kind, policy.name.clone()), message)));
    }
}

fn target_kind(target: &PolicyTarget) -> Option<Kind> {
    let is_meant = |kind: &Kind| {
        let resource = kind.resource();
        resource.group == target.group && resource.kind == target.kind
    };
    TARGET_KINDS.into_iter().find(is_meant)
}

/// Returns a problem if `target` does not exist or is not supported.
pub(super) fn target_problem(target: &PolicyTarget, namespace: &str, objects: &Objects) -> Option<Problem> {
    let (group, kind, name) = (&target.group, &target.kind, &target.name);

    let Some(found) = target_kind(target) else {
        let message = format!("target kind {kind} in group `{group}` is not supported");
        return Some(Problem::new("Invalid", message));
    };
    let full = Name::new(namespace, &**name);
    if objects.get(found, &full).is_none() {
        let message = format!("{kind} `{full}` not found");
        return Some(Problem::new("TargetNotFound", message));
    }
    if found == Kind::Service && target.section_name.is_some() {
        let message = "`sectionName` is not supported for Service targets";
        return Some(Problem::new("Invalid", message));
    }
    None
}

/// Returns a problem if `target` is a Gateway of another controller.
pub(super) fn foreign_gateway_problem(
    target: &PolicyTarget,
    namespace: &str,
    gateways: &[Gateway<'_>],
) -> Option<Problem> {
    let name = Name::new(namespace, &*target.name);
    let is_own = gateways.iter().any(|gateway| *gateway.object.name == name);
    (target_kind(target) == Some(Kind::Gateway) && !is_own).then(|| {
        let message = format!("Gateway `{name}` belongs to a GatewayClass that Weir does not manage");
        Problem::new("TargetNotFound", message)
    })
}

/// Returns a message if the `sectionName` of `target` matches no listener or rule.
pub(crate) fn missing_section_message(
    target: &PolicyTarget,
    namespace: &str,
    objects: &Objects,
) -> Option<String> {
    let section = target.section_name.as_ref()?;
    let (kind, name) = (target_kind(target)?, Name::new(namespace, &*target.name));
    let object = objects.get(kind, &name)?.to_value();
    let is_gateway = kind == Kind::Gateway;
    let list = if is_gateway { "listeners" } else { "rules" };
    let mut sections = object["spec"][list].as_array().into_iter().flatten().enumerate();
    // The paths of an Ingress are addressed by their position.
    let exists = kind == Kind::Ingress
        || sections.any(|(index, one)| {
            one["name"] == **section || (one["name"].is_null() && index.to_string() == *section)
        });
    (!exists).then(|| format!("{} `{name}` has no section `{section}`", target.kind))
}
