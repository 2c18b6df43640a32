//! Makes the result of a policy hold for all of its targets.

use std::collections::BTreeMap;

use super::report::{CheckResult, CheckedObject};
use crate::report::{StatusUpdate, unenforced_condition};
use crate::resources::array_items;

/// Reports each target that a policy does not reach, according to `statuses`. Skips a policy whose targets are all skipped.
pub(super) fn report_unreached_targets(statuses: &[StatusUpdate], objects: &mut [CheckedObject]) {
    let keys = objects.iter().map(|one| (one.kind.clone(), one.name.clone()));
    let positions: BTreeMap<_, _> = keys.zip(0..).collect();
    for update in statuses {
        let key = (update.kind.resource().kind.to_owned(), update.name.to_string());
        let (Some(&position), status) = (positions.get(&key), update.status.to_value()) else {
            continue;
        };
        let (mut reasons, mut is_skipped) = (Vec::new(), true);
        for ancestor in array_items(&status["ancestors"]) {
            let text = |key: &str| ancestor["ancestorRef"][key].as_str().unwrap_or_default();
            let target = (
                text("kind").to_owned(),
                format!("{}/{}", text("namespace"), text("name")),
            );
            let unreached =
                unenforced_condition(ancestor).filter(|one| one["reason"] == "NotReached" && target != key);
            let result = positions.get(&target).map(|index| objects[*index].result);
            is_skipped &= unreached.is_some() && result == Some(CheckResult::Skipped);
            if let Some(message) = unreached.and_then(|one| one["message"].as_str()) {
                let section = ancestor["ancestorRef"]["sectionName"].as_str();
                let section = section
                    .map(|name| format!("section `{name}` of "))
                    .unwrap_or_default();
                reasons.push(format!(
                    "not enforced on {section}{} `{}`: {message}",
                    target.0, target.1
                ));
            }
        }
        let policy = &mut objects[position];
        if reasons.is_empty() {
            continue;
        }
        policy.result = match policy.result {
            CheckResult::Working if is_skipped => CheckResult::Skipped,
            result => result.max(CheckResult::Different),
        };
        policy.reasons.append(&mut reasons);
    }
}
