//! Keeps the requests of a protected rule from reaching another route if the rule cannot be applied, and reports such rules.
//!
//! The policies of a Gateway or listener do not count, because they cover the other route too.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::gateway_api::Attachment;
use crate::ingress::Ingresses;
use crate::limit_policy::LimitPolicies;
use crate::report::UnenforcedMessages;
use crate::resources::{Hostname, Kind, Name, Objects};
use crate::route_model::{Action, Guard, Route};
use crate::route_policy::RoutePolicies;
use crate::route_table::RouteTable;

/// Marks the protected rules of Weir's routes, and widens their invalid matches.
pub(super) fn mark_protected_rules(
    (routes, attachments): (&mut [Route<'_>], &[Vec<Attachment>]),
    (policies, limits): (&RoutePolicies<'_>, &LimitPolicies<'_>),
    ingresses: &Ingresses<'_>,
    objects: &Objects,
) {
    let (plugins, restricted) = (&ingresses.restrictions, ingresses.names_restricting_access());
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
            _ => plugins.is_restricted(&key, &route.metadata.annotations),
        };
        let mut rules = std::mem::take(&mut route.rules);
        for rule in &mut rules {
            let has_guard = std::mem::take(&mut rule.guards)
                .into_iter()
                .any(|guard| match guard {
                    Guard::RoutePolicy(name) => !open_policies.contains(&Name::new(&key.1.namespace, name)),
                    Guard::KongPlugin(name) => plugins.is_filter_restricting(&key, &name),
                    Guard::Service(name) => *services.entry(name).or_insert_with_key(|name| {
                        plugins.is_service_restricted(name, objects)
                            || limits.has_deny_list(Kind::Service, name, None)
                    }),
                    Guard::Unknown => true,
                });
            rule.is_protected |= is_restricted
                || has_guard
                || policies.protects(route, rule)
                || limits.has_deny_list(route.kind, route.name, Some(&rule.label));
            if rule.is_protected {
                rule.widen_invalid_matches(route.kind);
            }
        }
        route.rules = rules;
    }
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
