//! The statuses of `LimitPolicy` objects, and the reports about their invalid rules and targets.

use std::collections::BTreeSet;

use serde_json::Value;

use super::policies::LimitPolicies;
use super::scope::PolicyEffects;
use crate::policy::{PolicyWarnings, StatusContext, report_invalid_targets};
use crate::report::{StatusUpdate, UnenforcedMessages};
use crate::resources::{Kind, Objects};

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
        for policy in &self.policies {
            report_invalid_targets(Kind::LimitPolicy, &policy.object, objects, unenforced);
        }
    }

    pub(crate) fn add_warnings(&self, warnings: &mut PolicyWarnings) {
        for policy in self.policies.iter().filter(|policy| !policy.warnings.is_empty()) {
            let key = (Kind::LimitPolicy, policy.object.name.clone());
            warnings
                .entry(key)
                .or_default()
                .extend_from_slice(&policy.warnings);
        }
    }

    pub(crate) fn statuses(
        &self,
        effects: &PolicyEffects,
        context: &StatusContext<'_>,
    ) -> impl Iterator<Item = StatusUpdate<Value>> {
        self.policies.iter().enumerate().filter_map(|(index, policy)| {
            context.status(
                Kind::LimitPolicy,
                &policy.object,
                &policy.problem_messages,
                policy.has_rules(),
                |target| {
                    (
                        effects.used_targets.contains(&(index, target)),
                        policy.target_problems.get(&target),
                    )
                },
            )
        })
    }
}
