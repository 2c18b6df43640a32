//! The statuses of `LimitPolicy` objects, and the reports about their invalid rules and targets.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::policies::{LimitPolicies, Policy, target_kind};
use super::scope::PolicyEffects;
use crate::gateway_api::Gateway;
use crate::options::Options;
use crate::report::{
    ANCESTORS_MAX, Condition, StatusEntry, StatusUpdate, UnenforcedMessages, multi_controller_status,
};
use crate::resources::spec::gateway::PolicyTarget;
use crate::resources::spec::limit_policy::LimitPolicySpec;
use crate::resources::{Kind, Name, Objects, ParsedObject, Problem, array_items};

/// Returns the status of a `LimitPolicy`. `entries` has each target's reference, its conditions and whether a route uses it.
/// Returns `None` if Weir has no entries to write or remove.
fn policy_status(
    policy: &ParsedObject<'_, LimitPolicySpec>,
    entries: impl Iterator<Item = (Value, Vec<Condition>, bool)>,
    options: &Options,
) -> Option<StatusUpdate<Value>> {
    let current = policy.status.to_value();

    // If a cluster has several Weir releases, only the release that enforces the policy for a target reports that target's
    // status.
    let is_enforced_by_another = |reference: &Value| {
        let mut ancestors = array_items(&current["ancestors"]);
        ancestors.any(|entry| {
            let mut conditions = array_items(&entry["conditions"]);
            entry["ancestorRef"] == *reference
                && entry["controllerName"] != *options.controller
                && conditions.any(|one| {
                    one["type"] == "Enforced"
                        && (one["status"] == "True" || one["reason"] == "PartiallyEnforced")
                })
        })
    };
    let entries = entries.filter(|(reference, _, is_used)| *is_used || !is_enforced_by_another(reference));
    let entries = entries
        .take(ANCESTORS_MAX)
        .map(|(reference, conditions, _)| StatusEntry {
            controller: options.controller.clone(),
            reference,
            conditions,
        });
    let (object, entries): (_, Vec<_>) = ((policy.name, &policy.metadata), entries.collect());
    multi_controller_status(Kind::LimitPolicy, object, current, entries.into_iter(), options)
}

impl LimitPolicies<'_> {
    /// Reports the invalid parts of the policies that apply to a route.
    pub(crate) fn report_problems(&self, effects: &PolicyEffects, unenforced: &mut UnenforcedMessages) {
        let indexes: BTreeSet<usize> = effects.used_targets.iter().map(|(policy, _)| *policy).collect();
        for policy in indexes.into_iter().map(|index| &self.policies[index]) {
            let key = (Kind::LimitPolicy, policy.object.name.clone());
            for problem in &policy.problem_messages {
                unenforced.add(key.clone(), problem.clone());
            }
        }
    }

    /// Reports the targets that do not exist or are not supported.
    pub(crate) fn report_invalid_targets(&self, objects: &Objects, unenforced: &mut UnenforcedMessages) {
        for Policy { object, .. } in &self.policies {
            for target in &object.spec.target_refs {
                let namespace = &object.name.namespace;
                let problem = target_problem(target, namespace, objects).map(|problem| problem.message);
                let problem = problem.or_else(|| missing_section_message(target, namespace, objects));
                unenforced.extend(problem.map(|message| ((Kind::LimitPolicy, object.name.clone()), message)));
            }
        }
    }

    /// Returns the status of each policy, which shows for each target whether the policy is enforced.
    pub(crate) fn statuses(
        &self,
        (effects, unenforced): (&PolicyEffects, &UnenforcedMessages),
        gateways: &[Gateway<'_>],
        objects: &Objects,
        options: &Options,
    ) -> Vec<StatusUpdate<Value>> {
        let status = |(policy_index, policy): (usize, &Policy<'_>)| {
            let namespace = &policy.object.name.namespace;
            let issue = unenforced.message_for(&(Kind::LimitPolicy, policy.object.name.clone()));
            let issue = issue.or_else(|| policy.problem_messages.first().cloned());
            let invalid = issue.as_ref().filter(|_| !policy.has_rules());
            let invalid = invalid.map(|message| Problem::new("Invalid", message));
            let entries = policy.object.spec.target_refs.iter().enumerate();
            let entries = entries.map(|(index, target)| {
                let missing = target_problem(target, namespace, objects)
                    .or_else(|| foreign_gateway_problem(target, namespace, gateways));
                let rejection = missing.as_ref().or(invalid.as_ref());
                let is_used = effects.used_targets.contains(&(policy_index, index));
                let conditions = policy_conditions(rejection, is_used, issue.as_deref());
                (ancestor_ref(target, namespace), conditions, is_used)
            });
            policy_status(&policy.object, entries, options)
        };
        self.policies.iter().enumerate().filter_map(status).collect()
    }
}

/// Returns the conditions for one target of a policy. `issue` describes the policy's invalid parts.
fn policy_conditions(rejection: Option<&Problem>, is_used: bool, issue: Option<&str>) -> Vec<Condition> {
    let unused = (!is_used).then(|| {
        let message = "no route served by Weir uses this target, or more specific policies override all of its default rules";
        Problem::new("NotReached", message)
    });
    let partial = issue.map(|message| Problem::new("PartiallyEnforced", message));
    let mut conditions = vec![
        Condition::new("Accepted", rejection),
        Condition::new("Enforced", rejection.or(unused.as_ref()).or(partial.as_ref())),
    ];
    let invalid = issue.filter(|_| rejection.is_none());
    conditions.extend(
        invalid.map(|message| Condition::new_true("PartiallyInvalid", Problem::new("Invalid", message))),
    );
    conditions
}

/// Returns a problem if `target` does not exist or is not supported.
fn target_problem(target: &PolicyTarget, namespace: &str, objects: &Objects) -> Option<Problem> {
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
fn foreign_gateway_problem(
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
fn missing_section_message(target: &PolicyTarget, namespace: &str, objects: &Objects) -> Option<String> {
    let section = target.section_name.as_ref()?;
    let (kind, name) = (target_kind(target)?, Name::new(namespace, &*target.name));
    let object = objects.get(kind, &name)?.to_value();
    let is_gateway = kind == Kind::Gateway;
    let list = if is_gateway { "listeners" } else { "rules" };
    let mut sections = object["spec"][list].as_array().into_iter().flatten().enumerate();
    // The paths of an Ingress are addressed by their position.
    let exists = kind == Kind::Ingress
        || sections.any(|(index, one)| one["name"] == **section || index.to_string() == *section);
    (!exists).then(|| format!("{} `{name}` has no section `{section}`", target.kind))
}

fn ancestor_ref(target: &PolicyTarget, namespace: &str) -> Value {
    let mut ancestor_ref = json!({
        "group": target.group,
        "kind": target.kind,
        "namespace": namespace,
        "name": target.name,
    });
    if let Some(section) = &target.section_name {
        ancestor_ref["sectionName"] = json!(section);
    }
    ancestor_ref
}
