//! Status conditions, and how they are merged with those that an object already has.

use serde_json::{Value, json};

use crate::options::Options;
use crate::resources::Problem;

/// The types of conditions that are written here. What has another type is somebody else's.
const OWN: [&str; 7] = [
    "Accepted",
    "Programmed",
    "ResolvedRefs",
    "Conflicted",
    "OverlappingTLSConfig",
    "PartiallyInvalid",
    "Enforced",
];

/// One condition.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    r#type: &'static str,
    is_true: bool,
    problem: Problem,
}

impl Condition {
    /// That it is so, or what keeps it from being so.
    pub(crate) fn of(r#type: &'static str, problem: Option<&Problem>) -> Self {
        let fine = || Problem::new(r#type, "");
        Self {
            r#type,
            is_true: problem.is_none(),
            problem: problem.cloned().unwrap_or_else(fine),
        }
    }

    /// That it is so, with a reason to say more.
    pub(crate) fn so(r#type: &'static str, problem: Problem) -> Self {
        Self {
            r#type,
            is_true: true,
            problem,
        }
    }

    /// That it is not so, which is good.
    pub(crate) fn not(r#type: &'static str, reason: &'static str) -> Self {
        Self {
            r#type,
            is_true: false,
            problem: Problem::new(reason, ""),
        }
    }
}

/// The conditions `new` in the place of those that `known` has of Weir's. The time of one is that of its last change, and what
/// others have written stays as and where it is.
pub(crate) fn merged(known: &Value, new: Vec<Condition>, generation: i64, options: &Options) -> Value {
    let type_of = |condition: &Value| condition["type"].as_str().unwrap_or_default().to_owned();
    let mut conditions = known.as_array().cloned().unwrap_or_default();
    let is_wanted =
        |r#type: &str| !OWN.contains(&r#type) || new.iter().any(|condition| condition.r#type == r#type);
    conditions.retain(|condition| is_wanted(&type_of(condition)));
    for wanted in new {
        let (r#type, problem) = (wanted.r#type, wanted.problem);
        let status = if wanted.is_true { "True" } else { "False" };
        let place = conditions.iter().position(|one| type_of(one) == r#type);
        let former = place.map(|place| &conditions[place]);
        let since = former.filter(|former| former["status"] == status);
        let since = since.and_then(|former| former["lastTransitionTime"].as_str());
        let condition = json!({
            "type": r#type,
            "status": status,
            "reason": problem.reason,
            "message": problem.message,
            "observedGeneration": generation,
            "lastTransitionTime": since.unwrap_or(&options.now),
        });
        match place {
            Some(place) => conditions[place] = condition,
            None => conditions.push(condition),
        }
    }
    Value::Array(conditions)
}
