//! The statuses of `HTTPRoute`s and `GRPCRoute`s.

use serde_json::{Value, json};

use super::attachment::Attachment;
use super::gateways::Gateway;
use crate::options::Options;
use crate::report::{Condition, StatusEntry, StatusUpdate, multi_controller_status};
use crate::resources::unsupported;
use crate::route_model::Route;

/// Returns the status of a route, or `None` if Weir manages none of its current or previous parents.
pub(crate) fn route_status(
    route: &Route<'_>,
    attachments: &[Attachment],
    gateways: &[Gateway<'_>],
    options: &Options,
) -> Option<StatusUpdate<Value>> {
    let conditions = |attachment: &Attachment| {
        let rejection = attachment.listener_indexes.as_ref().err().or(route.rejection());
        let mut conditions = vec![
            Condition::new("Accepted", rejection),
            Condition::new("ResolvedRefs", route.unresolved_ref.as_ref()),
        ];
        conditions.extend(partially_invalid_condition(route).filter(|_| rejection.is_none()));
        conditions
    };
    let entries = attachments.iter().map(|attachment| StatusEntry {
        controller: gateways[attachment.gateway_index].controller_name.clone(),
        reference: json!(attachment.parent),
        conditions: conditions(attachment),
    });
    let current = route.status.to_value();
    let object = (route.name, &route.metadata);
    multi_controller_status(route.kind, object, current, entries, options)
}

/// Returns the `PartiallyInvalid` condition if some rules of the route are dropped.
fn partially_invalid_condition(route: &Route<'_>) -> Option<Condition> {
    let rules = route.rules.iter();
    let broken = rules.filter_map(|rule| Some((&rule.label, rule.problem.as_ref()?)));
    let messages = broken.map(|(label, problem)| format!("Dropped Rule {label}: {}", problem.message));
    let messages: Vec<_> = messages.collect();
    let message = messages.join("; ");
    (!messages.is_empty()).then(|| Condition::new_true("PartiallyInvalid", unsupported(message)))
}
