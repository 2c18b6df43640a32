//! The statuses of Kong's plugins and consumers.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::options::Options;
use crate::report::{Condition, StatusUpdate, UnenforcedMessages, merge_conditions, updated_status};
use crate::resources::{Kind, Name, Objects, Problem};

/// Returns the desired status of each Kong plugin, consumer and group in `results`.
pub(crate) fn build_status_updates<'a>(
    results: &'a BTreeMap<(Kind, Name), Option<Problem>>,
    unenforced: &'a UnenforcedMessages,
    objects: &'a Objects,
    options: &'a Options,
) -> impl Iterator<Item = StatusUpdate<Value>> + 'a {
    results.iter().filter_map(|((kind, name), problem)| {
        let object = objects.get(*kind, name)?;
        let metadata = object.metadata()?;
        let current = object.status().to_value();
        let mut conditions = vec![Condition::new("Programmed", problem.as_ref())];
        let issue = unenforced.message_for(&(*kind, name.clone()));
        let issue = issue.filter(|_| problem.is_none());
        let issue = issue.map(|message| Problem::new("Invalid", message));
        conditions.extend(issue.map(|issue| Condition::new_true("PartiallyInvalid", issue)));
        let merged = merge_conditions(&current["conditions"], conditions, metadata.generation, options);
        let new = json!({ "conditions": merged });
        Some(updated_status(*kind, (name, &metadata), current, new))
    })
}
