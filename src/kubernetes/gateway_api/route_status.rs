//! TODO: the job of this module.

use super::attachment::Attachment;
use super::gateways::Gateway;
use crate::options::Options;
use crate::report::conditions::Condition;
use crate::report::status::{Entry, Status, entries_of, status, with};
use crate::resources::problem::Problem;
use crate::route_model::route::Route;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const PARENTS_MAX: usize = 32;

/// That of a route; `None` where no parent is Weir's, and none was.
pub(crate) fn route(
    route: &Route<'_>,
    attachments: &[Attachment],
    gateways: &[Gateway<'_>],
    options: &Options,
) -> Option<Status<Value>> {
    let conditions = |attachment: &Attachment| {
        let refused = attachment.listeners.as_ref().err().or(route.refused());
        let mut conditions = vec![
            Condition::of("Accepted", refused),
            Condition::of("ResolvedRefs", route.unresolved.as_ref()),
        ];
        conditions.extend(partially_invalid(route).filter(|_| refused.is_none()));
        conditions
    };
    let entries = attachments.iter().map(|attachment| Entry {
        controller: gateways[attachment.gateway].controller.clone(),
        reference: json!(attachment.parent),
        conditions: conditions(attachment),
    });
    let generation = route.metadata.generation;
    let known = route.status.to_value();
    let parents = entries_of(&known["parents"], "parentRef", entries, generation, options)?;
    let parents: Vec<_> = parents.into_iter().take(PARENTS_MAX).collect();
    let whole = with(known, Value::from_iter([("parents", parents)]));
    Some(status(route.kind, (route.name, &route.metadata), whole))
}

/// That some rules of an accepted route are not followed.
fn partially_invalid(route: &Route<'_>) -> Option<Condition> {
    let broken = route
        .rules
        .iter()
        .filter_map(|rule| Some((&rule.label, rule.broken.as_ref()?)));
    let told: Vec<_> = broken
        .map(|(label, problem)| format!("Dropped Rule {label}: {}", problem.message))
        .collect();
    let message = told.join("; ");
    (!told.is_empty()).then(|| Condition::so("PartiallyInvalid", Problem::new("UnsupportedValue", message)))
}
