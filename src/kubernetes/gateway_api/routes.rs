//! Translates `HTTPRoute`s and `GRPCRoute`s. They share one order of precedence: by age, then by namespace and name.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::actions::{RuleContext, guards};
use crate::backend::BackendResolver;
use crate::kong;
use crate::resources::spec::route::{BackendRef, Filter, GrpcRule, HttpRule, Retry, RouteSpec, Timeouts};
use crate::resources::{
    Hostname, Kind, Lenient, Manifest, Objects, ParsedObject, Problem, is_alphanumeric_or, origin,
    unsupported,
};
use crate::route_model::{Action, Guard, Match, Route, Rule, validate_rules};

/// The fields that the rules of `HTTPRoute`s and `GRPCRoute`s have in common.
struct RuleParts<'r> {
    name: Option<&'r str>,
    matches: Vec<Match>,
    filters: &'r [Filter],
    backends: &'r [BackendRef],
    timeouts: Timeouts,
    retry: Option<&'r Retry>,
}

/// Reads all `HTTPRoute`s and `GRPCRoute`s, in order of precedence.
pub(crate) fn read_routes<'o>(
    objects: &'o Objects,
    backends: BackendResolver<'_>,
    notes: &mut Vec<String>,
) -> Vec<Route<'o>> {
    let mut routes = Vec::new();
    for object in objects.parse_each::<RouteSpec<HttpRule>>(Kind::HttpRoute, notes) {
        routes.push(read_route(Kind::HttpRoute, object, backends, |rule, problems| {
            RuleParts {
                name: rule.name.as_deref(),
                matches: rule
                    .matches
                    .iter()
                    .map(|one| Match::from_http(one, problems))
                    .collect(),
                filters: &rule.filters,
                backends: &rule.backend_refs,
                timeouts: rule.timeouts.clone(),
                retry: rule.retry.as_ref(),
            }
        }));
    }
    for object in objects.parse_each::<RouteSpec<GrpcRule>>(Kind::GrpcRoute, notes) {
        routes.push(read_route(Kind::GrpcRoute, object, backends, |rule, problems| {
            RuleParts {
                name: rule.name.as_deref(),
                matches: rule
                    .matches
                    .iter()
                    .map(|one| Match::from_grpc(one, problems))
                    .collect(),
                filters: &rule.filters,
                backends: &rule.backend_refs,
                // A GRPCRoute has no timeouts. The client sets the deadline of each call, and a default timeout must not shorten
                // it.
                timeouts: Timeouts {
                    request: Some("0s".to_owned()),
                    backend_request: None,
                },
                retry: None,
            }
        }));
    }
    routes.sort_by_cached_key(|route| (route.metadata.creation_timestamp.clone(), route.name, route.kind));
    validate_rules(&mut routes);
    routes
}

fn read_route<'o, R: Default + Clone + DeserializeOwned>(
    kind: Kind,
    object: ParsedObject<'o, RouteSpec<R>>,
    backends: BackendResolver<'_>,
    parts: impl for<'r> Fn(&'r R, &mut Vec<Problem>) -> RuleParts<'r>,
) -> Route<'o> {
    let origin = origin(kind, object.name);
    let context = RuleContext {
        kind,
        route: object.name,
        origin: &origin,
        resolver: backends,
    };
    let written = object.spec.rules;
    let written = written.unwrap_or_else(|| vec![Lenient::Valid(R::default())]);
    let mut unresolved = Vec::new();
    let mut services = BTreeSet::new();
    let mut rules: Vec<Rule> = Vec::with_capacity(written.len());
    for (index, part) in written.iter().enumerate() {
        let mut rule = match part {
            Lenient::Valid(rule) => {
                let mut problems = Vec::new();
                let parts = parts(rule, &mut problems);
                let referred = parts.backends.iter();
                services.extend(referred.map(|one| one.backend.target_name(&object.name.namespace)));
                read_rule(parts, problems.into_iter().next(), context, &mut unresolved)
            }
            Lenient::Invalid(error) => {
                let source = backends
                    .keychain
                    .objects
                    .get(kind, object.name)
                    .map(Manifest::to_value);
                let (readable, guard) =
                    readable_fields::<R>(&source.unwrap_or_default()["spec"]["rules"][index]);
                let problem = Some(unsupported(error.as_str()));
                let mut rule = read_rule(
                    parts(&readable, &mut Vec::new()),
                    problem,
                    context,
                    &mut unresolved,
                );
                rule.guards.extend(guard);
                rule
            }
        };
        // A numeric name could collide with the index that labels another rule.
        let is_name =
            |name: &str| name.contains(|c: char| c.is_ascii_alphabetic()) && is_alphanumeric_or(name, "-.");
        let name = Some(std::mem::take(&mut rule.label));
        let name = name.filter(|name| is_name(name) && rules.iter().all(|other| other.label != *name));
        rule.label = name.unwrap_or_else(|| index.to_string());

        rules.push(rule);
    }
    let hostnames = match &object.spec.hostnames[..] {
        [] => vec![Hostname::Any],
        named => named.iter().filter_map(|text| Hostname::parse(text)).collect(),
    };
    let mut invalid_hostnames = object.spec.hostnames;
    invalid_hostnames.retain(|text| Hostname::parse(text).is_none());
    let mut route = Route {
        kind,
        name: object.name,
        metadata: object.metadata,
        status: object.status,
        parents: object.spec.parent_refs,
        hostnames,
        invalid_hostnames,
        host_ranks: BTreeMap::new(),
        rules,
        unresolved_ref: unresolved.into_iter().next(),
        referenced_services: services,
        warnings: Vec::new(),
    };
    kong::apply_annotations(&mut route);
    route
}

/// Returns the fields of an unreadable rule that can be read, and a guard if its filters cannot.
fn readable_fields<R: Default + DeserializeOwned>(rule: &Value) -> (R, Option<Guard>) {
    let mut fields = rule.as_object().cloned().unwrap_or_default();
    fields.retain(|key, value| R::deserialize(json!({key: value})).is_ok());
    let guard = (!rule["filters"].is_null() && !fields.contains_key("filters")).then_some(Guard::Unknown);
    (R::deserialize(Value::Object(fields)).unwrap_or_default(), guard)
}

/// Reads a rule, which is omitted if its matches have a problem.
fn read_rule(
    parts: RuleParts<'_>,
    match_problem: Option<Problem>,
    context: RuleContext<'_>,
    unresolved: &mut Vec<Problem>,
) -> Rule {
    let (filters, backends) = (parts.filters, parts.backends);
    let label = parts.name.unwrap_or_default().to_owned();
    let mut rule = Rule::new(label, parts.matches, Action::error(context.no_backend_status()));
    if rule.matches.is_empty() {
        rule.matches.push(Match::default());
    }
    rule.guards = guards(filters, backends, &context.route.namespace);
    if let Some(problem) = match_problem {
        rule.reject(problem);
        rule.omit_matches();
        return rule;
    }
    match Action::read(
        filters,
        backends,
        &parts.timeouts,
        parts.retry,
        context,
        unresolved,
    ) {
        Ok(action) => rule.action = action,
        Err(problem) => rule.reject(problem),
    }
    rule
}
