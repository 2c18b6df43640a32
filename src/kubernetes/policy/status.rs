//! The status of a policy, with the warnings that the same settings would get in a configuration file.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use weir_config::{Config, ConfigError, Layer};

use super::targets::{NO_TARGET_MESSAGE, foreign_gateway_problem, missing_section_message, target_problem};
use crate::gateway_api::Gateway;
use crate::options::Options;
use crate::report::{
    ANCESTORS_MAX, Condition, StatusEntry, StatusUpdate, UnenforcedMessages, multi_controller_status,
};
use crate::resources::spec::gateway::PolicyTarget;
use crate::resources::spec::policy::PolicySpec;
use crate::resources::{Kind, ObjectKey, Objects, ParsedObject, Problem, array_items, origin_key};
use crate::validation::error_message;

/// The warnings about valid but ineffective settings, by object.
pub(crate) type PolicyWarnings = BTreeMap<ObjectKey, Vec<String>>;

/// Returns the warnings about the policies in `config`, which was read from `layer`.
pub(crate) fn find_warnings(config: &Config, layer: &Layer, options: &Options) -> PolicyWarnings {
    let node = options.node_config.as_deref().unwrap_or(config);
    let mut by_object = PolicyWarnings::new();
    for warning in config.generated_warnings(layer, node, concerns_policy) {
        if let Some(key) = origin_key(&warning.origin) {
            by_object.entry(key).or_default().push(error_message(&warning));
        }
    }
    by_object
}

/// A warning about a whole route says that the route lacks a setting that a policy depends on.
fn concerns_policy(warning: &ConfigError) -> bool {
    matches!(
        origin_key(&warning.origin),
        Some((Kind::LimitPolicy | Kind::RoutePolicy, _))
    ) || (warning.key.starts_with("routes[") && !warning.key.contains('.'))
}

/// The results of the translation that the statuses of all policies depend on.
pub(crate) struct StatusContext<'c> {
    pub(crate) unenforced: &'c UnenforcedMessages,
    pub(crate) warnings: &'c PolicyWarnings,
    pub(crate) gateways: &'c [Gateway<'c>],
    pub(crate) objects: &'c Objects,
    pub(crate) options: &'c Options,
}

impl StatusContext<'_> {
    /// Returns the status of `policy`, which shows for each target whether the policy is enforced. `target_state` takes the index of a
    /// target, and returns whether a route uses it, and a problem of that target alone.
    pub(crate) fn status<'p, S>(
        &self,
        kind: Kind,
        policy: &ParsedObject<'_, PolicySpec<S>>,
        problems: &[String],
        is_accepted: bool,
        target_state: impl Fn(usize) -> (bool, Option<&'p String>),
    ) -> Option<StatusUpdate<Value>> {
        let namespace = &policy.name.namespace;
        let key = (kind, policy.name.clone());
        let issue = self
            .unenforced
            .message_for(&key)
            .or_else(|| problems.first().cloned());
        let invalid = issue.as_ref().filter(|_| !is_accepted);
        let invalid = invalid.map(|message| Problem::new("Invalid", message));
        let warnings = self
            .warnings
            .get(&key)
            .map(|all| all.join(". "))
            .unwrap_or_default();
        let entries = policy.spec.target_refs.iter().enumerate().map(|(index, target)| {
            let missing = target_problem(target, namespace, self.objects)
                .or_else(|| foreign_gateway_problem(target, namespace, self.gateways));
            let section = missing_section_message(target, namespace, self.objects);
            let section = section.map(|message| Problem::new("TargetNotFound", message));
            let rejection = missing.as_ref().or(invalid.as_ref()).or(section.as_ref());
            let (is_used, own_issue) = target_state(index);
            let issue = own_issue.or(issue.as_ref()).map(String::as_str);
            let conditions = policy_conditions(rejection, is_used, issue, &warnings);
            (ancestor_ref(target, namespace), conditions, is_used)
        });
        let mut entries: Vec<_> = entries.collect();
        // Without an entry, `kubectl get` would show nothing, so a policy without targets is its own ancestor.
        if entries.is_empty() {
            let resource = kind.resource();
            let reference = json!({"group": resource.group, "kind": resource.kind, "namespace": namespace, "name": policy.name.name});
            let conditions = vec![
                Condition::new("Accepted", invalid.as_ref()),
                Condition::new("Enforced", Some(&Problem::new("NotReached", NO_TARGET_MESSAGE))),
            ];
            entries.push((reference, conditions, false));
        }
        policy_status(kind, policy, entries.into_iter(), self.options)
    }
}

/// Returns the status of a policy. `entries` has each target's reference, its conditions and whether a route uses it.
/// Returns `None` if Weir has no entries to write or remove.
fn policy_status<S>(
    kind: Kind,
    policy: &ParsedObject<'_, S>,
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
    let mut entries: Vec<_> = entries.collect();
    // If more routes name the policy than a status can list, it shows those with a problem.
    entries.sort_by_key(|(_, conditions, _)| conditions.iter().all(Condition::is_true));
    let entries = entries
        .into_iter()
        .take(ANCESTORS_MAX)
        .map(|(reference, conditions, _)| StatusEntry {
            controller: options.controller.clone(),
            reference,
            conditions,
        });
    let (object, entries): (_, Vec<_>) = ((policy.name, &policy.metadata), entries.collect());
    multi_controller_status(kind, object, current, entries.into_iter(), options)
}

/// Returns the conditions for one target of a policy. `issue` describes the policy's invalid parts.
fn policy_conditions(
    rejection: Option<&Problem>,
    is_used: bool,
    issue: Option<&str>,
    warnings: &str,
) -> Vec<Condition> {
    let unused = (!is_used).then(|| {
        let message = "no route served by Weir uses this target, or the policy has only default rules that more specific policies override";
        Problem::new("NotReached", message)
    });
    let partial = issue.map(|message| Problem::new("PartiallyEnforced", message));
    let mut conditions = vec![
        match rejection {
            Some(_) => Condition::new("Accepted", rejection),
            None => Condition::new_true("Accepted", Problem::new("Accepted", warnings)),
        },
        Condition::new("Enforced", rejection.or(unused.as_ref()).or(partial.as_ref())),
    ];
    let invalid = issue.filter(|_| rejection.is_none());
    conditions.extend(
        invalid.map(|message| Condition::new_true("PartiallyInvalid", Problem::new("Invalid", message))),
    );
    conditions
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
