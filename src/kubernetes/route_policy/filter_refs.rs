//! Resolves the `ExtensionRef` filters with which a route rule requires a `RoutePolicy`.

use std::collections::HashMap;

use super::policies::{Policy, RoutePolicies};
use crate::policy::target_key;
use crate::resources::spec::gateway::PolicyTarget;
use crate::resources::{GATEWAY_API_GROUP, Name, ObjectKey, Problem};
use crate::route_model::{Route, Rule};
use crate::route_table::PolicyTargetId;

/// The policy target for each route and each policy name in its filters. Names of missing policies have no entry.
#[derive(Default)]
pub(super) struct FilterRefs(HashMap<(ObjectKey, String), PolicyTargetId>);

impl FilterRefs {
    /// Adds each route to the targets of the policies that it names, so that their statuses cover it.
    pub(super) fn resolve(routes: &[Route<'_>], policies: &mut [Policy<'_>]) -> Self {
        let indexes = policies.iter().enumerate();
        let indexes: HashMap<_, _> = indexes.map(|(index, one)| (one.object.name, index)).collect();
        let mut targets = HashMap::new();
        for route in routes {
            for name in route
                .rules
                .iter()
                .flat_map(|rule| &rule.action.route_policy_names)
            {
                if let Some(&index) = indexes.get(&Name::new(&*route.name.namespace, name)) {
                    let entry = targets.entry((route.key(), name.clone()));
                    entry.or_insert_with(|| (index, policies[index].add_target(route)));
                }
            }
        }
        Self(targets)
    }

    /// Returns the policies that `rule` requires, each as its target or as the name of a missing policy.
    pub(super) fn of_rule<'s>(
        &'s self,
        route: &'s Route<'_>,
        rule: &'s Rule,
    ) -> impl Iterator<Item = Result<PolicyTargetId, Name>> + 's {
        rule.action.route_policy_names.iter().map(|name| {
            let target = self.0.get(&(route.key(), name.clone())).copied();
            target.ok_or_else(|| Name::new(&*route.name.namespace, name))
        })
    }
}

impl Policy<'_> {
    /// Returns the index of the target for `route`, and adds one unless `targetRefs` names the whole route.
    fn add_target(&mut self, route: &Route<'_>) -> usize {
        let (name, targets) = (self.object.name, &mut self.object.spec.target_refs);
        let mut written = targets.iter().take(self.written_target_count);
        let known =
            written.position(|one| one.section_name.is_none() && target_key(one, name) == Some(route.key()));
        known.unwrap_or_else(|| {
            targets.push(PolicyTarget {
                group: GATEWAY_API_GROUP.to_owned(),
                kind: route.kind.resource().kind.to_owned(),
                name: route.name.name.clone(),
                section_name: None,
            });
            targets.len() - 1
        })
    }
}

impl RoutePolicies<'_> {
    /// Returns the problem if `rule` requires a policy that this node does not have.
    pub(super) fn missing_policy(&self, route: &Route<'_>, rule: &Rule) -> Option<Problem> {
        let name = self.filter_refs.of_rule(route, rule).find_map(Result::err)?;
        let remedy = match self.may_lack_policies {
            true => "check that this node can list and watch routepolicies",
            false => "create it, or correct the name in the ExtensionRef filter",
        };
        let message = format!("RoutePolicy `{name}` not found, so requests are rejected with 503; {remedy}");
        // Gateway API has this reason for a reference to any resource that does not exist.
        Some(Problem::new("BackendNotFound", message))
    }

    /// Makes the condition `ResolvedRefs` of each route show a missing policy.
    pub(crate) fn mark_unresolved(&self, routes: &mut [Route<'_>]) {
        for route in routes {
            let missing = route
                .rules
                .iter()
                .find_map(|rule| self.missing_policy(route, rule));
            route.unresolved_ref = missing.or(route.unresolved_ref.take());
        }
    }
}
