//! Builds the route table. Splits each rule into variants by listener, and adds the variants oldest first while capacity
//! remains.

use std::collections::{BTreeMap, BTreeSet};

use super::host_precedence::HostClaims;
use super::table::{GatewayPort, ListenerPolicies, ProxyRoute, RouteTable};
use crate::backend::Upstream;
use crate::gateway_api::{Attachment, Gateway, INGRESS_GATEWAY, Listener, ServiceState};
use crate::resources::{Hostname, Kind, Name, with_hash};
use crate::route_model::{Route, Rule};

/// The maximum number of listeners.
const LISTENERS_MAX: usize = 1_000;
/// The maximum length of a listener name.
const LISTENER_NAME_BYTES_MAX: usize = 253;

/// The form that a route rule takes on one listener. Listeners with equal variants share one proxy route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RuleVariant {
    priority: u16,
    hosts: Vec<Hostname>,
    /// The indexes of the matches in the rule.
    match_indexes: Vec<usize>,
    port: Option<u16>,
    listener_policies: ListenerPolicies,
    is_https_bootstrap: bool,
    /// The index of the Gateway whose client certificate the backends get.
    client_cert_gateway_index: Option<usize>,
    /// Whether the backends are called over TLS because the listener uses TLS.
    uses_listener_tls: bool,
    is_exposed: bool,
}

/// Builds the table of `routes`, which are in the order of precedence. `policies_of` returns the policies of a Gateway's listener.
/// `is_exposed` selects the routes to close for a host on a port of a Gateway.
pub(crate) fn build<'r>(
    (gateways, entrances): (&[Gateway<'_>], &[ServiceState]),
    (routes, attachments): (&'r [Route<'_>], &[Vec<Attachment>]),
    policies_of: impl Fn(&Name, &Listener) -> ListenerPolicies,
    is_exposed: impl Fn(&Route<'_>, &Gateway<'_>, u16, &Hostname) -> bool,
) -> RouteTable<'r> {
    let of_host = |socket: &GatewayPort, host: &Hostname| {
        let gateway = &gateways[socket.gateway_index];
        // Only the most specific listener serves a host.
        let listeners = socket.listeners_in(gateways);
        let covering = listeners.filter(|listener| listener.hostname.covers(host));
        let Some(serving) = covering.max_by_key(|listener| listener.hostname.precedence()) else {
            return ListenerPolicies::new();
        };
        // A host keeps the policies of its own listener while that is not served, such as after the loss of its Secret.
        let replaced = gateway.listeners.iter().filter(|one| {
            !one.is_programmed()
                && one.port == socket.port
                && one.hostname.covers(host)
                && serving.hostname.covers(&one.hostname)
        });
        let listeners = replaced.chain([serving]);
        listeners
            .flat_map(|listener| policies_of(gateway.object.name, listener))
            .collect()
    };
    let mut table = RouteTable::default();
    let mut sockets = ports_to_listen_on(gateways, entrances, &mut table.unserved_gateways);
    let claims_of = |socket: &GatewayPort| HostClaims::new(socket, gateways, routes, attachments);
    let mut claims: Vec<HostClaims> = sockets.iter().map(claims_of).collect();
    let mut wanted = Vec::new();
    for (position, route) in routes.iter().enumerate() {
        let of_host = |socket: &GatewayPort, host: &Hostname| {
            let gateway = &gateways[socket.gateway_index];
            (
                of_host(socket, host),
                is_exposed(route, gateway, socket.port, host),
            )
        };
        for (index, rule) in route.rules.iter().enumerate() {
            let variants = split_into_variants(position, rule, &sockets, &mut claims, &of_host);
            let numbered = variants.into_iter().enumerate();
            let new: Vec<_> = numbered
                .map(|(number, (variant, listeners))| ProxyRoute {
                    source_rule: Some((position, index)),
                    ..proxy_route((route, rule), number, variant, listeners, gateways)
                })
                .collect();
            let age = (&route.metadata.creation_timestamp, route.name);
            wanted.push((age, Ok((position, index)), new));
        }
    }
    for (index, (socket, claims)) in sockets.iter().zip(&claims).enumerate() {
        let object = &gateways[socket.gateway_index].object;
        let age = (&object.metadata.creation_timestamp, object.name);
        wanted.push((age, Err(index), claims.not_found_routes(socket)));
    }
    // The oldest objects get capacity first, regardless of their precedence.
    wanted.sort_by_key(|(age, ..)| *age);
    let mut dropped = BTreeSet::new();
    for (_, source, new) in wanted {
        match (table.capacity.try_reserve(&new), source) {
            (true, _) => table.routes.extend(new),
            (false, Ok(rule)) => drop(table.omitted_rules.insert(rule)),
            // Without its 404 routes, a port would let one listener serve the hosts of another.
            (false, Err(socket)) => {
                table.unserved_gateways.insert(sockets[socket].gateway_index);
                dropped.insert(sockets[socket].name.clone());
            }
        }
    }
    table.routes.retain_mut(|route| {
        route.listener_names.retain(|name| !dropped.contains(name));
        !route.listener_names.is_empty()
    });
    let source_order = |route: &ProxyRoute<'_>| (route.source_rule.is_none(), route.source_rule);
    table.routes.sort_by_key(source_order);
    sockets.retain(|socket| !dropped.contains(&socket.name));
    table.ports = sockets;
    table
}

/// Returns the ports to listen on, and adds the Gateways that exceed the maximum to `unserved`.
fn ports_to_listen_on(
    gateways: &[Gateway<'_>],
    entrances: &[ServiceState],
    unserved: &mut BTreeSet<usize>,
) -> Vec<GatewayPort> {
    let mut sockets = Vec::new();
    for (position, (gateway, entrance)) in gateways.iter().zip(entrances).enumerate() {
        for (port, pod_port) in &entrance.ports {
            let listeners = gateway.listeners.iter().enumerate();
            let listeners = listeners.filter(|(_, one)| one.port == *port && one.is_programmed());
            let listeners: Vec<_> = listeners.map(|(index, _)| index).collect();
            let is_served = gateway.rejection.is_none() && !listeners.is_empty();
            // The two ports of the Ingresses come last, and capacity is reserved for them.
            if is_served && sockets.len() >= LISTENERS_MAX - 2 && gateway.object.name.name != INGRESS_GATEWAY
            {
                unserved.insert(position);
            } else if is_served {
                let has_certificates = |index: &usize| !gateway.listeners[*index].certificates.is_empty();
                sockets.push(GatewayPort {
                    name: listener_name(gateway.object.name, *port),
                    gateway_index: position,
                    port: *port,
                    pod_port: *pod_port,
                    presents_backend_client_cert: matches!(gateway.backend_client_certificate, Some(Ok(_))),
                    has_tls: listeners.iter().any(has_certificates),
                    listener_indexes: listeners,
                });
            }
        }
    }
    sockets
}

/// Returns the name of the proxy listener for a Gateway's port.
fn listener_name(gateway: &Name, port: u16) -> String {
    let name = format!("{}_{}_{port}", gateway.namespace, gateway.name);
    if name.len() <= LISTENER_NAME_BYTES_MAX {
        name
    } else {
        with_hash(&name, &name)
    }
}

/// Splits a rule into its variants, each with the names of its listeners.
fn split_into_variants(
    route: usize,
    rule: &Rule,
    sockets: &[GatewayPort],
    claims: &mut [HostClaims],
    limits: &dyn Fn(&GatewayPort, &Hostname) -> (ListenerPolicies, bool),
) -> BTreeMap<RuleVariant, Vec<String>> {
    let redirect = rule.action.filters.redirect.as_ref();
    let needs_port = redirect.is_some_and(|redirect| redirect.uses_listener_port);
    let needs_client = rule.action.upstreams().any(Upstream::lacks_client_certificate);
    let may_follow_tls = rule.action.upstreams().any(|one| one.listener_tls.is_some());
    let is_https_bootstrap = rule.is_https_bootstrap();
    let mut variants = BTreeMap::<RuleVariant, Vec<String>>::new();
    for (socket, claims) in sockets.iter().zip(claims) {
        for ((priority, _, matches), hosts) in claims.claim_matches(route, rule) {
            let mut by_limits = BTreeMap::<_, Vec<_>>::new();
            for host in hosts {
                by_limits.entry(limits(socket, &host)).or_default().push(host);
            }
            for ((limits, is_exposed), hosts) in by_limits {
                let variant = RuleVariant {
                    priority,
                    hosts,
                    match_indexes: matches.clone(),
                    port: needs_port.then_some(socket.port),
                    is_https_bootstrap: is_https_bootstrap
                        && !socket.has_tls
                        && limits.iter().any(|(kind, _)| *kind == Kind::RoutePolicy),
                    listener_policies: limits,
                    client_cert_gateway_index: (needs_client && socket.presents_backend_client_cert)
                        .then_some(socket.gateway_index),
                    uses_listener_tls: may_follow_tls && socket.has_tls,
                    is_exposed,
                };
                variants.entry(variant).or_default().push(socket.name.clone());
            }
        }
    }
    variants
}

fn proxy_route<'r>(
    (route, rule): (&'r Route<'_>, &'r Rule),
    number: usize,
    variant: RuleVariant,
    listeners: Vec<String>,
    gateways: &[Gateway<'_>],
) -> ProxyRoute<'r> {
    let mut action = std::borrow::Cow::Borrowed(&rule.action);
    if let Some(gateway) = variant.client_cert_gateway_index.map(|index| &gateways[index])
        && let Some(Ok(certificate)) = &gateway.backend_client_certificate
    {
        for upstream in action.to_mut().upstreams_mut() {
            upstream.set_client_cert(certificate, gateway.object.name);
        }
    }
    if variant.uses_listener_tls {
        for upstream in action.to_mut().upstreams_mut() {
            if let Some(tls) = upstream.listener_tls.take() {
                upstream.override_tls(*tls);
            }
        }
    }
    let kind = match route.kind {
        Kind::GrpcRoute => "grpc",
        Kind::Ingress => "ingress",
        _ => "http",
    };
    let Name { namespace, name } = route.name;
    // Kubernetes names have no underscores, so the result is unambiguous.
    let named = |label: &str| format!("{kind}_{namespace}_{name}_{label}");
    let key = named(rule.rate_limit_counter_label.as_ref().unwrap_or(&rule.label));
    let mut name = named(&rule.label);
    if number > 0 {
        name.push_str(&format!("_{number}"));
    }
    let indexes = variant.match_indexes.iter();
    let mut matches: Vec<_> = indexes.filter_map(|at| rule.matches.get(*at)).cloned().collect();
    // An ACME server validates with GET (RFC 8555 §8.3), so no other method is exempt.
    if variant.is_https_bootstrap && action.filters.redirect.is_none() {
        for one in &mut matches {
            one.method = Some("GET".to_owned());
        }
    }
    ProxyRoute {
        rate_limit_counter_key: (key != name).then_some(key),
        name,
        origin: route.origin(),
        hosts: variant.hosts,
        listener_names: listeners,
        matches,
        priority: variant.priority,
        confined_to: rule.confined_to.as_ref(),
        redirect_port: variant.port,
        listener_policies: variant.listener_policies,
        is_https_bootstrap: variant.is_https_bootstrap,
        policy_settings: Vec::new(),
        policy_error: None,
        is_exposed: variant.is_exposed,
        plugin_set_index: rule.plugin_set_index,
        source_rule: None,
        action,
    }
}
