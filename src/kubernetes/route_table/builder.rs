//! Builds the proxy's route table from the rules that are attached to each listener.
//!
//! The Gateway listeners of one port become one proxy listener, and route hosts distinguish them. Only the most specific listener for
//! a host serves it: unmatched requests get 404. If two rules have the same match, the second is omitted, because the proxy would
//! reject it.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::capacity::Room;
use crate::backend::upstream::{Upstream, service_of};
use crate::gateway_api::attachment::Attachment;
use crate::gateway_api::gateways::{Gateway, Listener};
use crate::gateway_api::routes::Route;
use crate::gateway_api::services::{Entrance, hashed};
use crate::kong::{Terms, add_terms};
use crate::limit_policy::policies::{Attached, Limits, Reached};
use crate::resources::hostname::Hostname;
use crate::resources::objects::{Kind, Name, origin};
use crate::route_model::matches::Match;
use crate::route_model::rule::{Action, Rule};
use crate::translate::pipeline::{INGRESSES, Options};
use crate::validation::repair::{closed, placeholder_route};
use weir_settings::config::{CounterNames, Origin, maxima};
use weir_settings::document::Item;

/// The maximum number of listeners.
const LISTENERS_MAX: usize = 1_000;
/// The longest name of a listener.
const LISTENER_NAME_BYTES_MAX: usize = 253;
/// The highest priority of a match.
const PRIORITY_MAX: usize = 10_000;

/// The listeners and routes of the proxy.
#[derive(Debug, Default)]
pub(crate) struct Table<'r> {
    sockets: Vec<Socket>,
    pub(crate) routes: Vec<ProxyRoute<'r>>,
    /// The rules that exceed the capacity, by route index and rule index.
    pub(crate) left_out: BTreeSet<(usize, usize)>,
    /// The indexes of the Gateways with a port that exceeds the capacity.
    pub(crate) unserved: BTreeSet<usize>,
    room: Room,
}

/// A port of a Gateway that Weir serves.
#[derive(Debug)]
struct Socket {
    name: String,
    gateway: usize,
    port: u16,
    pod_port: u16,
    /// The indexes of its listeners in the Gateway.
    listeners: Vec<usize>,
    /// Whether the Gateway presents a certificate to TLS backends.
    has_client_certificate: bool,
    has_tls: bool,
}

/// A proxy route: one rule, for the hosts where it takes precedence.
#[derive(Debug)]
pub(crate) struct ProxyRoute<'r> {
    pub(crate) name: String,
    /// Its key for `by: route`, if that is not its name.
    counter_key: Option<String>,
    pub(crate) origin: Origin,
    /// [`Hostname::Any`] occurs only alone.
    pub(crate) hosts: Vec<Hostname>,
    /// The names of the listeners.
    pub(crate) listeners: Vec<String>,
    pub(crate) matches: Vec<Match>,
    pub(crate) priority: u16,
    /// The client-facing port, if a redirect includes it.
    port: Option<u16>,
    /// The limits that are attached to its Gateway or listener.
    pub(crate) limits: BTreeSet<Attached>,
    /// The index of its set of Kong plugins.
    pub(crate) class: usize,
    /// The route index and rule index; `None` for the 404 route of a host.
    pub(crate) source: Option<(usize, usize)>,
    pub(crate) action: std::borrow::Cow<'r, Action>,
}

/// The precedence of a host: by the listener's hostname, then by the route's. A wildcard for one label precedes one for any depth. The
/// route's tier breaks ties.
type Level = ((usize, usize), (usize, usize), (bool, usize));

/// A variant of a rule. Listeners with equal variants share one proxy route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Variant {
    priority: u16,
    hosts: Vec<Hostname>,
    /// The indexes of the matches in the rule.
    matches: Vec<usize>,
    port: Option<u16>,
    limits: BTreeSet<Attached>,
    /// The index of the Gateway whose client certificate the backends get.
    client: Option<usize>,
    /// The backends are called over TLS because the listener has it.
    follows_tls: bool,
}

/// Builds the table of `routes`, which are in the order of precedence.
pub(crate) fn build<'r>(
    gateways: &[Gateway<'_>],
    entrances: &[Entrance],
    routes: &'r [Route<'_>],
    attachments: &[Vec<Attachment>],
    limits: &Limits<'_>,
) -> Table<'r> {
    let of_host = |socket: &Socket, host: &Hostname| {
        let gateway = &gateways[socket.gateway];
        // Only the most specific listener serves a host.
        let listeners = socket.listeners.iter().map(|index| &gateway.listeners[*index]);
        let covering = listeners.filter(|listener| listener.hostname.covers(host));
        let listener = covering.max_by_key(|listener| listener.hostname.precedence());
        listener.map_or_else(BTreeSet::new, |listener| {
            limits.of_listener(gateway.object.name, listener)
        })
    };
    let mut table = Table::default();
    let mut sockets = sockets(gateways, entrances, &mut table.unserved);
    let mut claims: Vec<Claims> = sockets
        .iter()
        .map(|socket| Claims::of(socket, gateways, routes, attachments))
        .collect();
    let mut wanted = Vec::new();
    for (position, route) in routes.iter().enumerate() {
        for (index, rule) in route.rules.iter().enumerate() {
            let variants = variants(position, rule, &sockets, &mut claims, &of_host);
            let new: Vec<_> = variants
                .into_iter()
                .enumerate()
                .map(|(number, (variant, listeners))| ProxyRoute {
                    source: Some((position, index)),
                    ..proxy_route((route, rule), number, variant, listeners, gateways)
                })
                .collect();
            wanted.push((
                (&route.metadata.creation_timestamp, route.name),
                Ok((position, index)),
                new,
            ));
        }
    }
    for (index, (socket, claims)) in sockets.iter().zip(&claims).enumerate() {
        let object = &gateways[socket.gateway].object;
        wanted.push((
            (&object.metadata.creation_timestamp, object.name),
            Err(index),
            claims.closing_routes(socket),
        ));
    }
    // The oldest objects get capacity first, regardless of their precedence.
    wanted.sort_by_key(|(age, ..)| *age);
    let mut dropped = BTreeSet::new();
    for (_, source, new) in wanted {
        match (table.room.take(&new), source) {
            (true, _) => table.routes.extend(new),
            (false, Ok(rule)) => drop(table.left_out.insert(rule)),
            // Without its closing routes, a port would let one listener answer for the hosts of another.
            (false, Err(socket)) => {
                table.unserved.insert(sockets[socket].gateway);
                dropped.insert(sockets[socket].name.clone());
            }
        }
    }
    table.routes.retain_mut(|route| {
        route.listeners.retain(|name| !dropped.contains(name));
        !route.listeners.is_empty()
    });
    table
        .routes
        .sort_by_key(|route| (route.source.is_none(), route.source));
    sockets.retain(|socket| !dropped.contains(&socket.name));
    table.sockets = sockets;
    table
}

/// Returns the ports to listen on, and adds the Gateways that exceed the maximum to `unserved`.
fn sockets(gateways: &[Gateway<'_>], entrances: &[Entrance], unserved: &mut BTreeSet<usize>) -> Vec<Socket> {
    let mut sockets = Vec::new();
    for (position, (gateway, entrance)) in gateways.iter().zip(entrances).enumerate() {
        for (port, pod_port) in &entrance.ports {
            let listeners = gateway.listeners.iter().enumerate();
            let listeners = listeners.filter(|(_, one)| one.port == *port && one.is_programmed());
            let listeners: Vec<_> = listeners.map(|(index, _)| index).collect();
            let is_served = gateway.problem.is_none() && !listeners.is_empty();
            // The two ports of the Ingresses come last, and always have room.
            if is_served && sockets.len() >= LISTENERS_MAX - 2 && gateway.object.name.name != INGRESSES {
                unserved.insert(position);
            } else if is_served {
                sockets.push(Socket {
                    name: listener_name(gateway.object.name, *port),
                    gateway: position,
                    port: *port,
                    pod_port: *pod_port,
                    has_client_certificate: matches!(gateway.client_certificate, Some(Ok(_))),
                    has_tls: listeners
                        .iter()
                        .any(|index| !gateway.listeners[*index].certificates.is_empty()),
                    listeners,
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
        hashed(&name, &name)
    }
}

/// The assignment of one socket's hosts to routes.
struct Claims {
    /// By route index: its hosts, each with the priority of its matches.
    hosts: BTreeMap<usize, BTreeMap<Hostname, u16>>,
    /// Hosts whose unmatched requests must not reach a less specific listener, each with the priority of its 404 route.
    closed: BTreeMap<Hostname, u16>,
    /// The combinations of priority, host and match that already have a rule.
    taken: HashSet<(u16, Hostname, Match)>,
}

impl Claims {
    fn of(
        socket: &Socket,
        gateways: &[Gateway<'_>],
        routes: &[Route<'_>],
        attachments: &[Vec<Attachment>],
    ) -> Self {
        let listeners = &gateways[socket.gateway].listeners;
        let here: Vec<&Hostname> = socket
            .listeners
            .iter()
            .map(|index| &listeners[*index].hostname)
            .collect();
        let mut levels = BTreeMap::<usize, BTreeMap<Hostname, Level>>::new();
        for (position, (route, attachments)) in routes.iter().zip(attachments).enumerate() {
            let attached = attachments
                .iter()
                .filter(|attachment| attachment.gateway == socket.gateway);
            let attached: BTreeSet<_> = attached
                .flat_map(|attachment| attachment.listeners.iter().flatten())
                .collect();
            for listener in attached
                .into_iter()
                .filter(|index| socket.listeners.contains(index))
            {
                let hostname = &listeners[*listener].hostname;
                for written in &route.hostnames {
                    let Some(host) = written.shared(hostname) else {
                        continue;
                    };
                    let is_more_specific = |other: &&Hostname| {
                        *other != hostname && hostname.covers(other) && other.covers(host)
                    };
                    if here.iter().any(is_more_specific) {
                        continue;
                    }
                    let tier = route.tiers.get(written).copied().unwrap_or(0);
                    let level = (
                        hostname.precedence(),
                        written.precedence(),
                        (matches!(written, Hostname::Child(_)), tier),
                    );
                    let known = levels
                        .entry(position)
                        .or_default()
                        .entry(host.clone())
                        .or_insert(level);
                    *known = level.max(*known);
                }
            }
        }
        let closed = here.iter().filter(|hostname| {
            here.iter()
                .any(|other| other != *hostname && other.covers(hostname))
        });
        let closed =
            closed.map(|hostname| ((*hostname).clone(), (hostname.precedence(), (0, 0), (false, 0))));
        let closed: BTreeMap<_, Level> = closed.collect();
        let priorities = priorities(&levels, &closed);
        let priority = |level: &Level| priorities.get(level).copied().unwrap_or_default();
        Self {
            hosts: levels
                .iter()
                .map(|(position, hosts)| {
                    let hosts = hosts.iter().map(|(host, level)| (host.clone(), priority(level)));
                    (*position, hosts.collect())
                })
                .collect(),
            closed: closed
                .iter()
                .map(|(host, level)| (host.clone(), priority(level)))
                .collect(),
            taken: HashSet::new(),
        }
    }

    /// Claims the free matches of `rule`, and returns the hosts grouped by priority and match indexes.
    fn claim(&mut self, route: usize, rule: &Rule) -> BTreeMap<(u16, bool, Vec<usize>), Vec<Hostname>> {
        let mut free = BTreeMap::<_, Vec<_>>::new();
        for (host, priority) in self.hosts.get(&route).into_iter().flatten() {
            let matches = rule.matches.iter().enumerate();
            let matches =
                matches.filter(|(_, one)| self.taken.insert((*priority, host.clone(), (*one).clone())));
            let matches: Vec<_> = matches.map(|(index, _)| index).collect();
            if !matches.is_empty() {
                let is_any = *host == Hostname::Any;
                free.entry((*priority, is_any, matches))
                    .or_default()
                    .push(host.clone());
            }
        }
        free
    }

    /// Returns the 404 routes for the unmatched requests of the closed hosts.
    fn closing_routes(&self, socket: &Socket) -> Vec<ProxyRoute<'static>> {
        let everything = Match::default();
        let mut hosts = BTreeMap::<u16, Vec<_>>::new();
        for (host, priority) in &self.closed {
            if !self
                .taken
                .contains(&(*priority, host.clone(), everything.clone()))
            {
                hosts.entry(*priority).or_default().push(host.clone());
            }
        }
        let route = |(priority, hosts)| ProxyRoute {
            name: format!("none_{}_{priority}", socket.name),
            counter_key: None,
            origin: Origin::Nowhere,
            hosts,
            listeners: vec![socket.name.clone()],
            matches: vec![everything.clone()],
            priority,
            port: None,
            limits: BTreeSet::new(),
            class: 0,
            source: None,
            action: std::borrow::Cow::Owned(Action::failing(404)),
        };
        hosts.into_iter().map(route).collect()
    }
}

/// Returns the priority of each level, or nothing if the proxy's own host order suffices. Priorities are needed if routes of one host
/// have different tiers, or if a listener narrows different route hostnames to the same host, where the longer hostname still takes
/// precedence.
fn priorities(
    levels: &BTreeMap<usize, BTreeMap<Hostname, Level>>,
    closed: &BTreeMap<Hostname, Level>,
) -> BTreeMap<Level, u16> {
    let all = || levels.values().flatten();
    let mut by_host = BTreeMap::new();
    let is_host_order_enough =
        all().all(|(host, level)| by_host.insert(host, level).is_none_or(|known| known == level));
    if is_host_order_enough {
        return BTreeMap::new();
    }
    let levels: BTreeSet<Level> = all()
        .map(|(_, level)| *level)
        .chain(closed.values().copied())
        .collect();
    let numbered = levels.into_iter().enumerate();
    let numbered = numbered.map(|(number, level)| {
        let priority = u16::try_from(number.min(PRIORITY_MAX)).unwrap_or_default();
        (level, priority)
    });
    numbered.collect()
}

/// Splits a rule into its variants, each with the names of its listeners.
fn variants(
    route: usize,
    rule: &Rule,
    sockets: &[Socket],
    claims: &mut [Claims],
    limits: &dyn Fn(&Socket, &Hostname) -> BTreeSet<Attached>,
) -> BTreeMap<Variant, Vec<String>> {
    let redirect = rule.action.filters.redirect.as_ref();
    let needs_port = redirect.is_some_and(|redirect| redirect.has_listeners_port);
    let needs_client = rule.action.upstreams().any(Upstream::lacks_client_certificate);
    let may_follow_tls = rule
        .action
        .upstreams()
        .any(|upstream| upstream.listener_tls.is_some());
    let mut variants = BTreeMap::<Variant, Vec<String>>::new();
    for (socket, claims) in sockets.iter().zip(claims) {
        for ((priority, _, matches), hosts) in claims.claim(route, rule) {
            let mut by_limits = BTreeMap::<_, Vec<_>>::new();
            for host in hosts {
                by_limits.entry(limits(socket, &host)).or_default().push(host);
            }
            for (limits, hosts) in by_limits {
                let variant = Variant {
                    priority,
                    hosts,
                    matches: matches.clone(),
                    port: needs_port.then_some(socket.port),
                    limits,
                    client: (needs_client && socket.has_client_certificate).then_some(socket.gateway),
                    follows_tls: may_follow_tls && socket.has_tls,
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
    variant: Variant,
    listeners: Vec<String>,
    gateways: &[Gateway<'_>],
) -> ProxyRoute<'r> {
    let mut action = std::borrow::Cow::Borrowed(&rule.action);
    if let Some(gateway) = variant.client.map(|index| &gateways[index])
        && let Some(Ok(certificate)) = &gateway.client_certificate
    {
        for upstream in action.to_mut().upstreams_mut() {
            upstream.present(certificate, gateway.object.name);
        }
    }
    if variant.follows_tls {
        for upstream in action.to_mut().upstreams_mut() {
            if let Some(tls) = upstream.listener_tls.take() {
                upstream.secure(*tls);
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
    let key = named(rule.counted_as.as_ref().unwrap_or(&rule.label));
    let mut name = named(&rule.label);
    if number > 0 {
        name.push_str(&format!("_{number}"));
    }
    let matches = variant
        .matches
        .iter()
        .filter_map(|index| rule.matches.get(*index));
    ProxyRoute {
        counter_key: (key != name).then_some(key),
        name,
        origin: route.origin(),
        hosts: variant.hosts,
        listeners,
        matches: matches.cloned().collect(),
        priority: variant.priority,
        port: variant.port,
        limits: variant.limits,
        class: rule.class,
        source: None,
        action,
    }
}

impl Table<'_> {
    /// Closes the unprotected Ingress paths of each host where a path of a `restricted` Ingress was left out, because they would
    /// get its requests. Returns the reason for each, by the indexes of the route and its rule.
    pub(crate) fn close_exposed(
        &mut self,
        routes: &[Route<'_>],
        restricted: &BTreeSet<&Name>,
    ) -> BTreeMap<(usize, usize), String> {
        let is_protected =
            |route: &Route<'_>| (route.kind == Kind::Ingress).then(|| restricted.contains(route.name));
        let missing = self.left_out.iter().map(|(route, _)| &routes[*route]);
        let hosts: BTreeMap<_, _> = missing
            .filter(|route| is_protected(route) == Some(true))
            .flat_map(|route| {
                route
                    .hostnames
                    .iter()
                    .map(|host| ((host, &route.name.namespace), route.name))
            })
            .collect();
        let mut closed = BTreeMap::new();
        for one in &mut self.routes {
            let source = one
                .source
                .filter(|(route, _)| is_protected(&routes[*route]) == Some(false));
            let Some(source) = source else { continue };
            // The paths of another namespace cannot lead to the protected backend.
            let namespace = &routes[source.0].name.namespace;
            if let Some(name) = one.hosts.iter().find_map(|host| hosts.get(&(host, namespace))) {
                one.action = std::borrow::Cow::Owned(Action::failing(503));
                let reason = format!(
                    "the route table has no room for a protected path of Ingress `{name}` on the same host; requests are rejected with 503"
                );
                closed.insert(source, reason);
            }
        }
        closed
    }

    /// Returns the names of each Ingress's proxy routes, except redirects.
    pub(crate) fn names_by_ingress<'o>(&self, routes: &[Route<'o>]) -> BTreeMap<&'o Name, Vec<&str>> {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        for one in self
            .routes
            .iter()
            .filter(|one| one.action.filters.redirect.is_none())
        {
            let route = one.source.map(|(route, _)| &routes[route]);
            if let Some(route) = route.filter(|route| route.kind == Kind::Ingress) {
                names.entry(route.name).or_default().push(&*one.name);
            }
        }
        names
    }

    /// The names by which rate limits count its routes and upstreams, however other objects split them.
    pub(crate) fn counter_names(&self) -> CounterNames {
        let mut names = CounterNames::default();
        for route in &self.routes {
            if let Some(key) = &route.counter_key {
                names.add_route(route.name.clone(), key.clone());
            }
            for upstream in route.action.upstreams() {
                let name = upstream.name();
                // The slash keeps it apart from the upstreams of the configuration file.
                let group = format!("service/{}", service_of(&name));
                names.add_upstream(name, upstream.counter_key(), group);
            }
        }
        names
    }

    /// Returns the names of the proxy routes for each set of Kong plugins.
    pub(crate) fn names_by_class(&self) -> BTreeMap<usize, Vec<&str>> {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        for route in self.routes.iter().filter(|route| route.source.is_some()) {
            names.entry(route.class).or_default().push(&*route.name);
        }
        names
    }

    /// Converts the table to a configuration document.
    pub(crate) fn to_document(
        &self,
        gateways: &[Gateway<'_>],
        (terms, reached): (&Terms, &Reached),
        options: &Options,
    ) -> Item {
        let here = Origin::Nowhere;
        let mut document = Item::section(&here);
        let listen = self
            .sockets
            .iter()
            .map(|socket| socket.to_item(gateways, options));
        document.put("listen", Item::list(&here, listen));
        let upstreams = self.routes.iter().flat_map(|route| route.action.all_upstreams());
        let upstreams: BTreeMap<String, &Upstream> = upstreams.map(|one| (one.name(), one)).collect();
        let upstreams = upstreams.values().map(|upstream| upstream.to_item());
        document.put("upstreams", Item::list(&here, upstreams));
        let routes = self.routes.iter().map(|route| {
            let item = route.to_item(terms);
            if reached.closes(route) {
                closed(&item)
            } else {
                item
            }
        });
        let mut routes: Vec<Item> = routes.collect();
        if routes.is_empty() {
            routes.push(placeholder_route());
        }
        document.put("routes", Item::list(&here, routes));
        document
    }
}

impl ProxyRoute<'_> {
    /// Converts it to an element of `routes`.
    pub(crate) fn to_item(&self, terms: &Terms) -> Item {
        let mut item = Item::section(&self.origin);
        item.set("name", &self.name);
        item.put("listeners", Item::texts(&self.origin, &self.listeners));
        if self.hosts != [Hostname::Any] {
            item.put("hosts", Item::texts(&self.origin, &self.hosts));
        }
        let matches = self
            .matches
            .iter()
            .map(|one| one.to_item(&self.origin, self.priority));
        item.put("matches", Item::list(&self.origin, matches));
        let terms = terms.of(self.class).filter(|_| self.source.is_some());
        let is_answered = terms.is_some_and(|terms| terms.get("respond").or(terms.get("redirect")).is_some());
        if is_answered {
            self.action.put_always(&mut item);
        } else {
            self.action.put_into(&mut item, self.port);
        }
        if let Some(terms) = terms {
            add_terms(&mut item, terms);
        }
        item
    }
}

impl Socket {
    /// Converts it to an element of `listen`.
    fn to_item(&self, gateways: &[Gateway<'_>], options: &Options) -> Item {
        let gateway = &gateways[self.gateway];
        let origin = origin(Kind::Gateway, gateway.object.name);
        let mut item = Item::section(&origin);
        item.set("name", &self.name);
        let address = std::net::SocketAddr::new(options.address, self.pod_port);
        item.set("address", address);
        let mut listeners: Vec<&Listener> = self
            .listeners
            .iter()
            .map(|index| &gateway.listeners[*index])
            .collect();
        // Clients that ask for an unknown name get the first certificate: that of the least specific listener.
        listeners.sort_by_key(|listener| listener.hostname.precedence());
        let certificates = listeners.iter().flat_map(|listener| {
            let of_listener = std::slice::from_ref(&listener.hostname);
            let of_listener = if listener.hostname == Hostname::Any {
                &[]
            } else {
                of_listener
            };
            listener.certificates.iter().map(move |one| {
                let mut item = Item::section(&Origin::Nowhere);
                item.set("cert", &one.cert);
                item.set("key", &one.key);
                let hosts = if one.hosts.is_empty() {
                    of_listener
                } else {
                    &one.hosts
                };
                if !hosts.is_empty() {
                    item.put("hosts", Item::texts(&Origin::Nowhere, hosts));
                }
                item
            })
        });
        let certificates: Vec<_> = certificates.take(maxima::CERTIFICATES).collect();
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
