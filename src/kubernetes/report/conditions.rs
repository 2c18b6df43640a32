//! Status conditions, and how they are merged with those that an object already has.

use serde_json::{Value, json};

use crate::options::Options;
use crate::resources::Problem;

/// The condition types that Weir writes. Conditions of other types belong to other controllers.
const MANAGED_CONDITIONS: [&str; 7] = [
    "Accepted",
    "Programmed",
    "ResolvedRefs",
    "Conflicted",
    "OverlappingTLSConfig",
    "PartiallyInvalid",
    "Enforced",
];

/// A Kubernetes status condition, without its generation and timestamp.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    r#type: &'static str,
    is_true: bool,
    problem: Problem,
}

impl Condition {
    /// Creates a condition that is `True`, or `False` with the reason and message of `problem`.
    pub(crate) fn new(r#type: &'static str, problem: Option<&Problem>) -> Self {
        let ok = || Problem::new(r#type, "");
        Self {
            r#type,
            is_true: problem.is_none(),
            problem: problem.cloned().unwrap_or_else(ok),
        }
    }

    pub(crate) fn is_true(&self) -> bool {
        self.is_true
    }

    /// Creates a `True` condition with the reason and message of `problem`.
    pub(crate) fn new_true(r#type: &'static str, problem: Problem) -> Self {
        Self {
            r#type,
            is_true: true,
            problem,
        }
    }

    /// Creates a `False` condition for a type where that is the healthy state, such as `Conflicted`.
    pub(crate) fn new_false(r#type: &'static str, reason: &'static str) -> Self {
        Self {
            r#type,
            is_true: false,
            problem: Problem::new(reason, ""),
        }
    }
}

/// Replaces Weir's conditions in `current` with `new`. `lastTransitionTime` changes only when the status does, and the
/// conditions of other controllers keep their content and order.
pub(crate) fn merge_conditions(
    current: &Value,
    new: Vec<Condition>,
    generation: i64,
    options: &Options,
) -> Value {
    let type_of = |condition: &Value| condition["type"].as_str().unwrap_or_default().to_owned();
    let mut conditions = current.as_array().cloned().unwrap_or_default();
    let is_wanted = |r#type: &str| {
        !MANAGED_CONDITIONS.contains(&r#type) || new.iter().any(|condition| condition.r#type == r#type)
    };
    conditions.retain(|condition| is_wanted(&type_of(condition)));
    for wanted in new {
        let (r#type, problem) = (wanted.r#type, wanted.problem);
        let status = if wanted.is_true { "True" } else { "False" };
        let index = conditions.iter().position(|one| type_of(one) == r#type);
        let previous = index.map(|index| &conditions[index]);
        let since = previous.filter(|previous| previous["status"] == status);
        let since = since.and_then(|previous| previous["lastTransitionTime"].as_str());
        let condition = json!({
            "type": r#type,
            "status": status,
            "reason": problem.reason,
            "message": problem.message,
            "observedGeneration": generation,
            "lastTransitionTime": since.unwrap_or(&options.now),
        });
        match index {
            Some(index) => conditions[index] = condition,
            None => conditions.push(condition),
        }
    }
    Value::Array(conditions)
}
