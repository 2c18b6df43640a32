//! Determines why a route rejects its requests or receives no requests. `weir check` reports the result.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::{Config, RouteAction};

use crate::gateway_api::Attachment;
use crate::limit_policy::PolicyEffects;
use crate::resources::{Kind, ObjectKey};
use crate::route_model::Route;
use crate::route_table::RouteTable;

const POLICY_FAIL_CLOSED_MESSAGE: &str =
    "a LimitPolicy of this route has a `deny` list that cannot be enforced; see that policy";
const PLUGIN_FAIL_CLOSED_MESSAGE: &str =
    "a Kong plugin of this route or of its Service rejects its requests; see that plugin";

/// The outcome of each object's proxy routes.
#[derive(Default)]
pub(crate) struct RouteOutcomes(BTreeMap<ObjectKey, RouteOutcome>);

#[derive(Default)]
pub(crate) struct RouteOutcome {
    pub(crate) has_proxy_routes: bool,
    /// Whether any of the object's proxy routes responds with a server error.
    pub(crate) responds_with_server_error: bool,
    /// The causes of the object's server errors, excluding causes that an Event already reports.
    pub(crate) error_causes: BTreeSet<String>,
    /// Whether the object has a valid rule that a listener accepts.
    pub(crate) is_accepted: bool,
}

impl RouteOutcomes {
    /// Determines the outcome of each object's routes. `rejected` holds the error of each route rule that was replaced in
    /// `config`, keyed by route index and rule index.
    pub(crate) fn new(
        (routes, attachments): (&[Route<'_>], &[Vec<Attachment>]),
        table: &RouteTable<'_>,
        (effects, rejected): (&PolicyEffects, &BTreeMap<(usize, usize), String>),
        config: &Config,
    ) -> Self {
        let mut outcomes = BTreeMap::<_, RouteOutcome>::new();
        for (index, (route, parents)) in routes.iter().zip(attachments).enumerate() {
            let is_attached = parents.iter().any(|parent| parent.listener_indexes.is_ok());
            let mut omitted = table.omitted_rules.range((index, 0)..(index + 1, 0));
            let fits = omitted.next().is_none();
            let outcome = outcomes.entry(route.key()).or_default();
            outcome.is_accepted |= is_attached && fits && route.rejection().is_none();
        }
        let fails = |action: &RouteAction| matches!(action, RouteAction::Respond(response) if response.status.is_server_error());
        let config_routes = config.routes.iter();
        let served: BTreeMap<_, _> = config_routes
            .map(|route| (&*route.name, fails(&route.action)))
            .collect();
        for one in &table.routes {
            let (Some((route, rule)), Some(fails)) = (one.source_rule, served.get(&*one.name)) else {
                continue;
            };
            let rejection = rejected.get(&(route, rule));
            let (route, rule) = (&routes[route], &routes[route].rules[rule]);
            let outcome = outcomes.entry(route.key()).or_default();
            outcome.has_proxy_routes = true;
            if !fails {
                continue;
            }
            outcome.responds_with_server_error = true;
            let cause = if let Some(problem) = &rule.problem {
                Some(problem.message.clone())
            } else if rejection.is_some() {
                rejection.cloned()
            } else if one.policy_error.is_some() {
                one.policy_error.clone()
            } else if effects.fails_route_closed(one) {
                Some(POLICY_FAIL_CLOSED_MESSAGE.to_owned())
            } else if !rule.action.is_server_error() {
                Some(PLUGIN_FAIL_CLOSED_MESSAGE.to_owned())
            } else if let Some(problem) = &route.unresolved_ref {
                Some(problem.message.clone())
            } else {
                // An Ingress that fails closed already has an Event that names the annotation.
                (route.kind != Kind::Ingress)
                    .then(|| format!("rule `{}` has no backend with a weight above 0", rule.label))
            };
            outcome.error_causes.extend(cause);
        }
        Self(outcomes)
    }

    pub(crate) fn take(&mut self, key: &ObjectKey) -> RouteOutcome {
        self.0.remove(key).unwrap_or_default()
    }
}
