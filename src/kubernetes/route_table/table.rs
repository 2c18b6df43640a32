//! The listeners and routes of the proxy, and their conversion to a configuration document.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;
use weir_config::{CounterNames, Origin, maxima};

use super::capacity::RouteTableCapacity;
use crate::backend::{Upstream, service_key};
use crate::document::{put_unless_empty, section_of};
use crate::gateway_api::{Gateway, Listener};
use crate::kong::{KongConfig, merge_plugin_settings};
use crate::options::Options;
use crate::resources::spec::route::ParentRef;
use crate::resources::{Hostname, Kind, Name, Objects, origin};
use crate::route_model::{Action, Match, Route};
use crate::validation::{closed_route, placeholder_route};

/// The listeners and routes of the proxy.
#[derive(Debug, Default)]
pub(crate) struct RouteTable<'r> {
    pub(super) ports: Vec<GatewayPort>,
    pub(crate) routes: Vec<ProxyRoute<'r>>,
    /// The rules that exceed the capacity, by route index and rule index.
    pub(crate) omitted_rules: BTreeSet<(usize, usize)>,
    /// The indexes of the Gateways with a port that exceeds the capacity.
    pub(crate) unserved_gateways: BTreeSet<usize>,
    pub(super) capacity: RouteTableCapacity,
}

/// A port of a Gateway that Weir serves.
#[derive(Debug)]
pub(super) struct GatewayPort {
    pub(super) name: String,
    pub(super) gateway_index: usize,
    pub(super) port: u16,
    pub(super) pod_port: u16,
    /// The indexes of the Gateway's listeners on this port.
    pub(super) listener_indexes: Vec<usize>,
    /// Whether the Gateway presents a certificate to TLS backends.
    pub(super) presents_backend_client_cert: bool,
    pub(super) has_tls: bool,
}

/// A proxy route: one rule, for the hosts where it takes precedence.
#[derive(Debug)]
pub(crate) struct ProxyRoute<'r> {
    pub(crate) name: String,
    /// The key under which `by: route` counts requests, if it differs from `name`.
    pub(super) rate_limit_counter_key: Option<String>,
    pub(crate) origin: Origin,
    /// The hosts to match. [`Hostname::Any`] is never combined with others.
    pub(crate) hosts: Vec<Hostname>,
    /// The names of the listeners.
    pub(crate) listener_names: Vec<String>,
    pub(crate) matches: Vec<Match>,
    pub(crate) priority: u16,
    /// See [`crate::route_model::Rule::confined_to`].
    pub(crate) confined_to: Option<&'r BTreeSet<String>>,
    /// The client-facing port, if a redirect includes it.
    pub(super) redirect_port: Option<u16>,
    /// The policy targets on the route's Gateway or listener.
    pub(crate) listener_policies: ListenerPolicies,
    /// Whether the route only redirects to HTTPS or solves ACME challenges, and so is exempt from the `RoutePolicy` of its listener.
    pub(crate) is_https_bootstrap: bool,
    /// The settings from `RoutePolicy` objects.
    pub(crate) policy_settings: Vec<(&'static str, Item)>,
    /// The reason why a `RoutePolicy` cannot be enforced, so that the route rejects all requests.
    pub(crate) policy_error: Option<String>,
    /// Whether a change of a shared object has overtaken the waiting changes of the route's namespace.
    pub(super) is_exposed: bool,
    /// The index of the route's set of Kong plugins.
    pub(crate) plugin_set_index: usize,
    /// The route index and rule index; `None` for the 404 route of a host.
    pub(crate) source_rule: Option<(usize, usize)>,
    pub(crate) action: std::borrow::Cow<'r, Action>,
}

impl RouteTable<'_> {
    /// Closes the exposed routes, those that `objects` marks as closed, and those whose parents were all deleted.
    pub(crate) fn close_outdated_routes(&mut self, routes: &[Route<'_>], objects: &Objects) {
        for one in &mut self.routes {
            let Some((index, _)) = one.source_rule else {
                continue;
            };
            let route = &routes[index];
            let is_deleted = |parent: &ParentRef| {
                let kind = if parent.kind == "ListenerSet" {
                    Kind::ListenerSet
                } else {
                    Kind::Gateway
                };
                let namespace = parent.namespace.as_ref().unwrap_or(&route.name.namespace);
                objects.is_closed(kind, &Name::new(namespace, &parent.name))
            };
            if one.is_exposed
                || objects.is_closed(route.kind, route.name)
                || route.parents.iter().all(is_deleted)
            {
                one.policy_error = Some("its deletion or new policy is waiting to be applied".to_owned());
            }
        }
    }

    /// Returns the names of the proxy listeners of some Gateways. `is_selected` takes the index of a Gateway.
    pub(crate) fn listener_names(&self, is_selected: impl Fn(usize) -> bool) -> BTreeSet<String> {
        let ports = self.ports.iter().filter(|port| is_selected(port.gateway_index));
        ports.map(|port| port.name.clone()).collect()
    }

    /// Returns the Gateway index and the port number of each listener of `route`.
    pub(crate) fn ports_of(&self, route: &ProxyRoute<'_>) -> impl Iterator<Item = (usize, u16)> {
        let ports = self
            .ports
            .iter()
            .filter(|port| route.listener_names.contains(&port.name));
        ports.map(|port| (port.gateway_index, port.port))
    }

    /// Returns the names of each Ingress's proxy routes, except redirects.
    pub(crate) fn route_names_by_ingress<'o>(&self, routes: &[Route<'o>]) -> BTreeMap<&'o Name, Vec<&str>> {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        let all = self.routes.iter();
        for one in all.filter(|one| one.action.filters.redirect.is_none()) {
            let route = one.source_rule.map(|(route, _)| &routes[route]);
            if let Some(route) = route.filter(|route| route.kind == Kind::Ingress) {
                names.entry(route.name).or_default().push(&*one.name);
            }
        }
        names
    }

    /// Returns the names under which rate limits count routes and upstreams. A name stays the same even if other objects cause
    /// its route or upstream to be split.
    pub(crate) fn rate_limit_counter_names(&self) -> CounterNames {
        let mut names = CounterNames::default();
        for route in &self.routes {
            if let Some(key) = &route.rate_limit_counter_key {
                names.add_route(route.name.clone(), key.clone());
            }
            for upstream in route.action.upstreams() {
                let name = upstream.name();
                // The slash distinguishes the name from the upstreams of the configuration file.
                let group = format!("service/{}", service_key(&name));
                names.add_upstream(name, upstream.counter_key(), group);
            }
        }
        names
    }

    /// Returns the hostnames of the listeners on each HTTPS port that has several.
    pub(crate) fn listener_hostnames(&self, gateways: &[Gateway<'_>]) -> BTreeMap<String, BTreeSet<String>> {
        let ports = self.ports.iter();
        ports
            .filter(|port| port.has_tls && port.listener_indexes.len() > 1)
            .map(|port| {
                let hostnames = port.listeners_in(gateways).map(|one| one.hostname.to_string());
                (port.name.clone(), hostnames.collect())
            })
            .collect()
    }

    /// Returns the names of the proxy routes for each set of Kong plugins.
    pub(crate) fn route_names_by_plugin_set(&self) -> BTreeMap<usize, Vec<&str>> {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        for route in self.routes.iter().filter(|route| route.source_rule.is_some()) {
            let names_of_set = names.entry(route.plugin_set_index).or_default();
            names_of_set.push(&*route.name);
        }
        names
    }

    /// Converts the table to a configuration document.
    pub(crate) fn to_config_document(
        &self,
        gateways: &[Gateway<'_>],
        kong: &KongConfig,
        is_closed: impl Fn(&ProxyRoute<'_>) -> bool,
        options: &Options,
    ) -> Item {
        let origin = Origin::Nowhere;
        let mut document = Item::section(&origin);
        let listen = self.ports.iter().map(|one| one.to_item(gateways, options));
        document.put("listen", Item::list(&origin, listen));
        let upstreams = self.routes.iter().flat_map(|route| route.action.all_upstreams());
        let upstreams: BTreeMap<String, &Upstream> = upstreams.map(|one| (one.name(), one)).collect();
        let upstreams = upstreams.values().map(|upstream| upstream.to_item());
        document.put("upstreams", Item::list(&origin, upstreams));
        let routes = self.routes.iter().map(|route| {
            let item = route.to_item(kong);
            match route.policy_error.is_some() || is_closed(route) {
                true => closed_route(&item),
                false => item,
            }
        });
        let mut routes: Vec<Item> = routes.collect();
        if routes.is_empty() {
            routes.push(placeholder_route());
        }
        document.put("routes", Item::list(&origin, routes));
        document
    }
}

impl ProxyRoute<'_> {
    /// Converts the route to an element of `routes`.
    pub(crate) fn to_item(&self, kong: &KongConfig) -> Item {
        let mut item = section_of(&self.origin, &[("name", &self.name)]);
        item.put("listeners", Item::texts(&self.origin, &self.listener_names));
        if self.hosts != [Hostname::Any] {
            item.put("hosts", Item::texts(&self.origin, &self.hosts));
        }
        let to_item = |one: &Match| one.to_item(&self.origin, self.priority);
        let matches = self.matches.iter().map(to_item);
        item.put("matches", Item::list(&self.origin, matches));
        let kong = kong.route_settings(self.plugin_set_index);
        let kong = kong.filter(|_| self.source_rule.is_some() && self.confined_to.is_none());
        let is_answered = kong.is_some_and(|kong| kong.get("respond").or(kong.get("redirect")).is_some());
        if is_answered {
            self.action.add_all_request_settings(&mut item);
        } else {
            self.action.add_to_route(&mut item, self.redirect_port);
        }
        if let Some(kong) = kong {
            merge_plugin_settings(&mut item, kong);
        }
        for (key, setting) in &self.policy_settings {
            item.put(*key, setting.clone());
        }
        item
    }
}

impl GatewayPort {
    /// Returns the Gateway listeners on this port.
    pub(super) fn listeners_in<'g>(&self, gateways: &'g [Gateway<'_>]) -> impl Iterator<Item = &'g Listener> {
        let all = &gateways[self.gateway_index].listeners;
        self.listener_indexes.iter().map(|index| &all[*index])
    }

    /// Converts the port to an element of `listen`.
    fn to_item(&self, gateways: &[Gateway<'_>], options: &Options) -> Item {
        let gateway = &gateways[self.gateway_index];
        let origin = origin(Kind::Gateway, gateway.object.name);
        let address = std::net::SocketAddr::new(options.address, self.pod_port);
        let mut item = section_of(&origin, &[("name", &self.name), ("address", &address)]);
        let mut listeners: Vec<_> = self.listeners_in(gateways).collect();
        // Clients that ask for an unknown name get the first certificate: that of the least specific listener.
        listeners.sort_by_key(|listener| listener.hostname.precedence());
        let certificates = listeners.iter().flat_map(|listener| {
            let of_listener: &[Hostname] = match &listener.hostname {
                Hostname::Any => &[],
                hostname => std::slice::from_ref(hostname),
            };
            listener.certificates.iter().map(move |one| {
                let mut item = section_of(&Origin::Nowhere, &[("cert", &one.chain_pem), ("key", &one.key)]);
                let hosts = if one.hosts.is_empty() {
                    of_listener
                } else {
                    &one.hosts
                };
                put_unless_empty(&mut item, "hosts", Item::texts(&Origin::Nowhere, hosts));
                item
            })
        });
        let certificates: Vec<_> = certificates.take(maxima::CERTIFICATES_MAX).collect();
        if !certificates.is_empty() {
            let mut tls = Item::section(&origin);
            tls.put("certificates", Item::list(&origin, certificates));
            if let Some(ca) = listeners.iter().find_map(|listener| listener.client_ca.as_ref()) {
                tls.set("client_ca", ca);
            }
            item.put("tls", tls);
        }
        item
    }
}

/// One target of a policy: the index of the policy, and the index in its `targetRefs`.
pub(crate) type PolicyTargetId = (usize, usize);

/// The policy targets on a Gateway and its listener, each with the kind of its policy.
pub(crate) type ListenerPolicies = BTreeSet<(Kind, PolicyTargetId)>;
