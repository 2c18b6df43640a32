//! TODO: the job of this module.

use crate::options::Options;
use crate::report::conditions::{Condition, merged};
use crate::report::status::{Status, status, with};
use crate::report::unenforced::Gaps;
use crate::resources::kind::Kind;
use crate::resources::objects::{Name, Objects};
use crate::resources::parse;
use crate::resources::problem::Problem;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Those of Kong's objects that have a say, by what is wrong with each.
pub(crate) fn kong<'a>(
    told: &'a BTreeMap<(Kind, Name), Option<Problem>>,
    gaps: &'a Gaps,
    objects: &'a Objects,
    options: &'a Options,
) -> impl Iterator<Item = Status<Value>> + 'a {
    told.iter().filter_map(|((kind, name), problem)| {
        let object = objects.get(*kind, name)?;
        let metadata = parse::metadata(object)?;
        let known = object.status().to_value();
        let mut conditions = vec![Condition::of("Programmed", problem.as_ref())];
        let gap = gaps.of(&(*kind, name.clone())).filter(|_| problem.is_none());
        conditions
            .extend(gap.map(|message| Condition::so("PartiallyInvalid", Problem::new("Invalid", message))));
        let merged = merged(&known["conditions"], conditions, metadata.generation, options);
        let whole = with(known, json!({ "conditions": merged }));
        Some(status(*kind, (name, &metadata), whole))
    })
}
