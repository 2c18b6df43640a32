//! The statuses of Kong's plugins and consumers.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::options::Options;
use crate::report::{Condition, Gaps, Status, merged, updated_status};
use crate::resources::{Kind, Name, Objects, Problem};

/// Those of Kong's objects that have a say, by what is wrong with each.
pub(crate) fn statuses<'a>(
    told: &'a BTreeMap<(Kind, Name), Option<Problem>>,
    gaps: &'a Gaps,
    objects: &'a Objects,
    options: &'a Options,
) -> impl Iterator<Item = Status<Value>> + 'a {
    told.iter().filter_map(|((kind, name), problem)| {
        let object = objects.get(*kind, name)?;
        let metadata = object.metadata()?;
        let known = object.status().to_value();
        let mut conditions = vec![Condition::of("Programmed", problem.as_ref())];
        let gap = gaps.of(&(*kind, name.clone())).filter(|_| problem.is_none());
        conditions
            .extend(gap.map(|message| Condition::so("PartiallyInvalid", Problem::new("Invalid", message))));
        let merged = merged(&known["conditions"], conditions, metadata.generation, options);
        let new = json!({ "conditions": merged });
        Some(updated_status(*kind, (name, &metadata), known, new))
    })
}
