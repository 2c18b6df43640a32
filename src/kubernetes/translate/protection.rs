//! Keeps the requests of a protected rule from reaching its backends if the rule cannot be applied, and reports such rules.
//!
//! The policies of a Gateway or listener do not count, because they cover the other route too.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use weir_config::Config;

use crate::gateway_api::Attachment;
use crate::ingress::Ingresses;
use crate::kong::Restriction;
use crate::limit_policy::LimitPolicies;
use crate::report::UnenforcedMessages;
use crate::resources::{Hostname, Kind, Name, ObjectKey, Objects, ReferenceGrants};
use crate::route_model::{Action, Guard, Route, Rule};
use crate::route_policy::RoutePolicies;
use crate::route_table::RouteTable;

/// The group of the requests that no rule serves.
const NO_ROUTE_GROUP: &str = "";

/// Marks the protected rules of Weir's routes, widens their invalid matches, and confines the widened rules.
pub(super) fn mark_protected_rules(
    (routes, attachments): (&mut [Route<'_>], &[Vec<Attachment>]),
    (policies, limits): (&RoutePolicies<'_>, &LimitPolicies<'_>),
    ingresses: &Ingresses<'_>,
    (objects, grants): (&Objects, &ReferenceGrants),
) {
    let (plugins, restricted) = (&ingresses.restrictions, ingresses.protected_names());
    let open_policies = policies.open_policy_names();
    let mut services = BTreeMap::new();
    for (route, _) in routes
        .iter_mut()
        .zip(attachments)
        .filter(|(_, parents)| !parents.is_empty())
    {
        let key = route.key();
        let is_restricted = match route.kind {
            Kind::Ingress => restricted.contains(route.name),
            _ => plugins.of_annotations(&key, &route.metadata.annotations) == Restriction::Access,
        };
        let mut rules = std::mem::take(&mut route.rules);
        for rule in &mut rules {
            let has_guard = rule.guards.iter().any(|guard| match guard {
                Guard::RoutePolicy(name) => !open_policies.contains(&Name::new(&key.1.namespace, name)),
                Guard::KongPlugin(name) => plugins.of_filter(&key, name) == Restriction::Access,
                Guard::Service(name) => *services.entry(name.clone()).or_insert_with_key(|name| {
                    plugins.of_service(name, objects) == Restriction::Access
                        || limits.has_deny_list(Kind::Service, name, None)
                }),
                Guard::Mirror(_) => false,
                Guard::Unknown => true,
            });
            rule.is_protected |= is_restricted
                || has_guard
                || policies.protects(route, rule)
                || limits.has_deny_list(route.kind, route.name, Some(&rule.label));
            if rule.is_protected {
                rule.widen_invalid_matches(route.kind);
            }
            if rule.confined_to.is_some() {
                let mut groups = groups_of(&key, rule, grants);
                groups.insert(NO_ROUTE_GROUP.to_owned());
                rule.confined_to = Some(groups);
            }
        }
        route.rules = rules;
    }
}

/// Returns the groups of a rule of the route `key`: its namespace, and the Services that it names and may use.
fn groups_of((kind, route): &ObjectKey, rule: &Rule, grants: &ReferenceGrants) -> BTreeSet<String> {
    let services = rule.guards.iter().filter_map(|guard| match guard {
        Guard::Service(name) | Guard::Mirror(name)
            if grants.permits((*kind, &route.namespace), Kind::Service, name) =>
        {
            Some(name.to_string())
        }
        _ => None,
    });
    services.chain([route.namespace.clone()]).collect()
}

/// Tells the router of `config` which routes of `table` are confined, and which routes they may take requests from.
pub(super) fn confine_routes(
    config: &mut Config,
    table: &RouteTable<'_>,
    routes: &[Route<'_>],
    grants: &ReferenceGrants,
) {
    if table.routes.iter().all(|one| one.confined_to.is_none()) {
        return;
    }
    let (extensions, no_route) = (
        &mut config.extensions,
        BTreeSet::from([NO_ROUTE_GROUP.to_owned()]),
    );
    for one in &table.routes {
        let name = one.name.clone();
        match (one.confined_to, one.source_rule) {
            (Some(groups), _) => extensions.confined_routes.insert(name, groups.clone()),
            (None, Some((route, rule))) => {
                let groups = groups_of(&routes[route].key(), &routes[route].rules[rule], grants);
                extensions.route_groups.insert(name, groups)
            }
            (None, None) => extensions.route_groups.insert(name, no_route.clone()),
        };
    }
    extensions.route_groups.insert(String::new(), no_route);
}

/// Closes the open rules that would get the requests of a protected rule for which `table` has no room. Returns the reasons, by
/// route index and rule index. Other namespaces stay open, so that one tenant cannot close the routes of another.
pub(super) fn close_exposed_rules(
    table: &mut RouteTable<'_>,
    routes: &[Route<'_>],
    attachments: &[Vec<Attachment>],
) -> BTreeMap<(usize, usize), String> {
    let scopes = |route: usize| {
        let accepted = attachments[route]
            .iter()
            .filter(|one| one.listener_indexes.is_ok());
        accepted.map(move |one| (one.gateway_index, &routes[route].name.namespace))
    };
    let is_protected = |(route, rule): &(usize, usize)| routes[*route].rules[*rule].is_protected;
    let mut exposed = BTreeMap::<_, BTreeMap<Hostname, usize>>::new();
    for (route, _) in table.omitted_rules.iter().copied().filter(is_protected) {
        for scope in scopes(route) {
            // Unmatched requests fall through to less specific hosts.
            let own = routes[route].hostnames.iter();
            let hosts = own.flat_map(|host| {
                host.covering_wildcards()
                    .into_iter()
                    .chain([host.clone(), Hostname::Any])
            });
            exposed
                .entry(scope)
                .or_default()
                .extend(hosts.map(|host| (host, route)));
        }
    }
    let mut closed = BTreeMap::new();
    for one in &mut table.routes {
        let Some(source) = one.source_rule.filter(|source| !is_protected(source)) else {
            continue;
        };
        let mut candidates = scopes(source.0).filter_map(|scope| exposed.get(&scope));
        let hostnames = &routes[source.0].hostnames;
        if let Some(omitted) = candidates.find_map(|hosts| hostnames.iter().find_map(|host| hosts.get(host)))
        {
            let (kind, name) = (routes[*omitted].kind.resource().kind, routes[*omitted].name);
            one.action = Cow::Owned(Action::error(503));
            let reason = format!(
                "the route table has no room for a protected path of {kind} `{name}` on the same host; requests are rejected with 503"
            );
            closed.insert(source, reason);
        }
    }
    closed
}

/// Reports each protected rule that is invalid, or that is not served on one of its parents or hosts.
pub(super) fn report_protected_rules(
    routes: &[Route<'_>],
    attachments: &[Vec<Attachment>],
    unenforced: &mut UnenforcedMessages,
) {
    for (route, parents) in routes.iter().zip(attachments) {
        let mut protected = route.rules.iter().filter(|rule| rule.is_protected).peekable();
        if protected.peek().is_none() {
            continue;
        }
        let invalid = protected.filter_map(|rule| {
            let message = &rule.problem.as_ref()?.message;
            Some(match route.kind {
                Kind::Ingress => message.clone(),
                _ => format!("protected rule `{}` is not served: {message}", rule.label),
            })
        });
        // Gateway API forbids a route any effect on a listener that does not accept it.
        let refusals = parents
            .iter()
            .filter_map(|parent| parent.listener_indexes.as_ref().err());
        let unserved = refusals
            .map(|problem| problem.message.clone())
            .chain(
                route
                    .invalid_hostnames
                    .iter()
                    .map(|text| format!("hostname `{text}` is invalid")),
            )
            .map(|cause| format!("{cause}, so the requests of its protected rules can reach other routes"));
        unenforced.extend(invalid.chain(unserved).map(|message| (route.key(), message)));
    }
}
