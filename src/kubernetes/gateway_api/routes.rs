//! Translates `HTTPRoute`s and `GRPCRoute`s. They share one order of precedence: by age, then by namespace and name.

use std::collections::{BTreeMap, BTreeSet};

use super::actions::RuleContext;
use crate::backend::BackendResolver;
use crate::kong;
use crate::resources::spec::route::{BackendRef, Filter, GrpcRule, HttpRule, Retry, RouteSpec, Timeouts};
use crate::resources::{
    Hostname, Kind, Lenient, Objects, ParsedObject, Problem, is_alphanumeric_or, origin, unsupported,
};
use crate::route_model::{Action, Match, Route, Rule, validate_rules};

/// The fields that the rules of `HTTPRoute`s and `GRPCRoute`s have in common.
struct RuleParts<'r> {
    name: Option<&'r str>,
    matches: Result<Vec<Match>, Problem>,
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
        routes.push(read_route(Kind::HttpRoute, object, backends, |rule| RuleParts {
            name: rule.name.as_deref(),
            matches: rule.matches.iter().map(Match::from_http).collect(),
            filters: &rule.filters,
            backends: &rule.backend_refs,
            timeouts: rule.timeouts.clone(),
            retry: rule.retry.as_ref(),
        }));
    }
    for object in objects.parse_each::<RouteSpec<GrpcRule>>(Kind::GrpcRoute, notes) {
        routes.push(read_route(Kind::GrpcRoute, object, backends, |rule| RuleParts {
            name: rule.name.as_deref(),
            matches: rule.matches.iter().map(Match::from_grpc).collect(),
            filters: &rule.filters,
            backends: &rule.backend_refs,
            // A GRPCRoute has no timeouts. The client sets the deadline of each call, and a default timeout must not shorten
            // it.
            timeouts: Timeouts {
                request: Some("0s".to_owned()),
                backend_request: None,
            },
            retry: None,
        }));
    }
    routes.sort_by_cached_key(|route| (route.metadata.creation_timestamp.clone(), route.name, route.kind));
    validate_rules(&mut routes);
    routes
}

fn read_route<'o, R: Default + Clone>(
    kind: Kind,
    object: ParsedObject<'o, RouteSpec<R>>,
    backends: BackendResolver<'_>,
    parts: impl Fn(&R) -> RuleParts<'_>,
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
                let parts = parts(rule);
                let referred = parts.backends.iter();
                services.extend(referred.map(|one| one.backend.target_name(&object.name.namespace)));
                read_rule(&parts, context, &mut unresolved)
            }
            // The matches of an unreadable rule are unknown.
            Lenient::Invalid(error) => invalid_rule(Vec::new(), context, unsupported(error.as_str())),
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
    let mut route = Route {
        kind,
        name: object.name,
        metadata: object.metadata,
        status: object.status,
        parents: object.spec.parent_refs,
        hostnames,
        host_ranks: BTreeMap::new(),
        rules,
        unresolved_ref: unresolved.into_iter().next(),
        referenced_services: services,
        warnings: Vec::new(),
    };
    kong::apply_annotations(&mut route);
    route
}

fn read_rule(parts: &RuleParts<'_>, context: RuleContext<'_>, unresolved: &mut Vec<Problem>) -> Rule {
    let mut matches = match &parts.matches {
        Ok(matches) => matches.clone(),
        Err(problem) => return invalid_rule(Vec::new(), context, problem.clone()),
    };
    if matches.is_empty() {
        matches.push(Match::default());
    }
    let (filters, backends) = (parts.filters, parts.backends);
    match Action::read(
        filters,
        backends,
        &parts.timeouts,
        parts.retry,
        context,
        unresolved,
    ) {
        Ok(action) => Rule::new(parts.name.unwrap_or_default().to_owned(), matches, action),
        Err(problem) => invalid_rule(matches, context, problem),
    }
}

fn invalid_rule(matches: Vec<Match>, context: RuleContext<'_>, problem: Problem) -> Rule {
    Rule {
        problem: Some(problem),
        ..Rule::new(String::new(), matches, Action::error(context.no_backend_status()))
    }
}
