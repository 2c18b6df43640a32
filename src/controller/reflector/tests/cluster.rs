//! An API server and one node's store, joined by watches and lists that a test controls.

use std::collections::{BTreeMap, BTreeSet};

use http::{HeaderMap, Method};
use serde_json::{Value, json};
use weir_config::request::routing::{MatchInput, Router};
use weir_config::{RouteAction, UrlScheme};
use weir_kubernetes::{ControllerOptions, Kind, Manifest, Name, Objects, translate};

use super::Fixture;
use crate::reflector::route_gate::Ticket;
use crate::reflector::source::{SourceEvent, WatchSource};

pub(super) const NAMESPACES: [&str; 3] = ["infra", "shop", "blog"];

/// The new version of an object, or its deletion.
pub(super) type Edit = (Kind, Name, Option<Manifest>);

pub(super) struct Cluster {
    pub(super) server: Objects,
    pub(super) node: Fixture,
    sources: BTreeSet<WatchSource>,
    /// The lists in progress, each with the ticket that its watcher had at the start.
    started_lists: BTreeMap<WatchSource, Ticket>,
}

impl Cluster {
    /// Returns a synced cluster with the Gateway `infra/web`, and in each namespace a Service `app` that all may use.
    pub(super) fn new(watches_each_namespace: bool) -> Self {
        let namespaces = NAMESPACES.map(str::to_owned);
        let watched = if watches_each_namespace {
            &namespaces[..]
        } else {
            &[]
        };
        let sources = WatchSource::all_for_namespaces(watched, "infra");
        let mut cluster = Self {
            server: Objects::default(),
            node: Fixture::unlisted(sources.clone()),
            sources: sources.clone(),
            started_lists: BTreeMap::new(),
        };
        for source in &sources {
            cluster.node.send(source, SourceEvent::Listed(Vec::new()));
        }
        let class = json!({"controllerName": ControllerOptions::default().controller});
        cluster.apply(object(Kind::GatewayClass, "/weir", &class));
        cluster.apply(gateway("infra/web", "All", &[80]));
        let from = NAMESPACES.map(|one| json!({"group": GATEWAY_API, "kind": "HTTPRoute", "namespace": one}));
        let grant = json!({"from": from, "to": [{"group": "", "kind": "Service"}]});
        for namespace in NAMESPACES {
            let name = format!("{namespace}/app");
            cluster.apply(object(Kind::Service, &name, &json!({"ports": [{"port": 80}]})));
            cluster.apply(object(Kind::ReferenceGrant, &name, &grant));
        }
        cluster.settle();
        cluster
    }

    /// Changes the server, and delivers the event.
    pub(super) fn apply(&mut self, edit: Edit) {
        write(&mut self.server, edit.clone());
        let (kind, name, object) = edit;
        let source = self.source_of(kind, &name.namespace);
        let event = match object {
            Some(object) => SourceEvent::Applied(name, object),
            None => SourceEvent::Deleted(name),
        };
        self.node.send(&source, event);
    }

    fn source_of(&self, kind: Kind, namespace: &str) -> WatchSource {
        let mut sources = self.sources.iter();
        let source = sources.find(|one| one.kind == kind && one.covers(&Name::new(namespace, "")));
        source.unwrap().clone()
    }

    /// Starts a list of each kind of policy in `namespace`, or ends the one in progress.
    pub(super) fn advance_lists(&mut self, namespace: &str) {
        for kind in Kind::POLICIES {
            let source = self.source_of(kind, namespace);
            if let Some(ticket) = self.started_lists.remove(&source) {
                self.deliver(kind, namespace);
                self.node.send(&source, SourceEvent::ListEnded(ticket));
            } else {
                let ticket = self.node.requests.get(&source).copied().unwrap_or(0);
                self.started_lists.insert(source, ticket);
            }
        }
    }

    /// Delivers a list of the objects of `kind` from the source that covers `namespace`.
    pub(super) fn deliver(&mut self, kind: Kind, namespace: &str) {
        let source = self.source_of(kind, namespace);
        let listed = self.server.iter(kind).filter(|(name, _)| source.covers(name));
        let listed = listed.map(|(name, one)| (name.clone(), one.clone())).collect();
        self.node.send(&source, SourceEvent::Listed(listed));
    }

    /// Ends the lists in `namespace` that have started, and one more of each kind.
    pub(super) fn finish_lists(&mut self, namespace: &str) {
        for _ in 0..4 {
            self.advance_lists(namespace);
        }
    }

    /// Answers a list of each kind of policy in `namespace` with 403.
    pub(super) fn deny_lists(&mut self, namespace: &str) {
        for kind in Kind::POLICIES {
            let source = self.source_of(kind, namespace);
            let ticket = self.node.requests.get(&source).copied().unwrap_or(0);
            self.node.send(&source, SourceEvent::Forbidden);
            self.node.send(&source, SourceEvent::ListEnded(ticket));
        }
    }

    /// Lets all lists end. The node must then have exactly the server's objects.
    pub(super) fn settle(&mut self) {
        for namespace in NAMESPACES.repeat(6) {
            self.advance_lists(namespace);
        }
        assert_eq!(self.served(), self.server);
    }

    pub(super) fn served(&self) -> Objects {
        self.node.store.snapshot().objects
    }
}

const GATEWAY_API: &str = "gateway.networking.k8s.io";

pub(super) fn write(objects: &mut Objects, (kind, name, object): Edit) {
    match object {
        Some(object) => objects.insert(kind, name, object),
        None => drop(objects.remove(kind, &name)),
    }
}

fn parse_name(text: &str) -> Name {
    let (namespace, name) = text.split_once('/').unwrap();
    Name::new(namespace, name)
}

pub(super) fn object(kind: Kind, name: &str, spec: &Value) -> Edit {
    let object = json!({"metadata": {}, "spec": spec});
    (kind, parse_name(name), Some(object.into()))
}

pub(super) fn deletion(kind: Kind, name: &str) -> Edit {
    (kind, parse_name(name), None)
}

/// Returns listeners for routes from the `allowed` namespaces. `Selector` allows those with the label `gateway: web`.
fn listeners(allowed: &str, ports: &[u16]) -> Value {
    let allowed = json!({"namespaces": {"from": allowed, "selector": {"matchLabels": {"gateway": "web"}}}});
    let listener = |port| json!({"name": format!("p{port}"), "port": port, "protocol": "HTTP", "allowedRoutes": allowed});
    ports.iter().map(listener).collect()
}

pub(super) fn gateway(name: &str, allowed: &str, ports: &[u16]) -> Edit {
    let sets = json!({"namespaces": {"from": "All"}});
    let spec =
        json!({"gatewayClassName": "weir", "listeners": listeners(allowed, ports), "allowedListeners": sets});
    object(Kind::Gateway, name, &spec)
}

/// Returns a `ListenerSet` of the Gateway `infra/web`.
pub(super) fn listener_set(name: &str, allowed: &str, ports: &[u16]) -> Edit {
    let parent = json!({"namespace": "infra", "name": "web"});
    let spec = json!({"parentRef": parent, "listeners": listeners(allowed, ports)});
    object(Kind::ListenerSet, name, &spec)
}

/// Returns a Namespace whose label `gateway` has `value`.
pub(super) fn labeled(namespace: &str, value: &str) -> Edit {
    let object = json!({"metadata": {"labels": {"gateway": value}}});
    (Kind::Namespace, Name::new("", namespace), Some(object.into()))
}

/// Returns a rule for `prefix` and the Service `app` in `backend`, which may require the policy `keys`.
pub(super) fn rule(prefix: &str, backend: &str, requires_policy: bool) -> Value {
    let policy = json!({"group": "weir-gateway.github.io", "kind": "RoutePolicy", "name": "keys"});
    let filter = requires_policy.then(|| json!({"type": "ExtensionRef", "extensionRef": policy}));
    json!({
        "matches": [{"path": {"value": prefix}}],
        "filters": Vec::from_iter(filter),
        "backendRefs": [{"namespace": backend, "name": "app", "port": 80}],
    })
}

pub(super) fn route(name: &str, gateway: &str, rules: &[Value]) -> Edit {
    let Name {
        namespace,
        name: parent,
    } = parse_name(gateway);
    let spec = json!({"parentRefs": [{"namespace": namespace, "name": parent}], "rules": rules});
    object(Kind::HttpRoute, name, &spec)
}

/// Returns a policy that requires a key on `targets`, of which `web` is a Gateway and the others are routes.
pub(super) fn policy(name: &str, targets: &[&str]) -> Edit {
    let kind = |name: &str| if name == "web" { "Gateway" } else { "HTTPRoute" };
    let target = |name: &&str| json!({"group": GATEWAY_API, "kind": kind(name), "name": name});
    let spec = json!({"targetRefs": Value::from_iter(targets.iter().map(target)), "auth": "on"});
    object(Kind::RoutePolicy, name, &spec)
}

/// The result of a request without a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Answer {
    NotFound,
    Closed,
    /// The request needs a key to reach this upstream.
    Protected(String),
    Open(String),
}

/// Returns the answer of the Gateway `infra/web` for each port and path.
pub(super) fn answers<const N: usize>(objects: &Objects, requests: [(u16, &str); N]) -> [Answer; N] {
    let config = translate(objects, &ControllerOptions::default())
        .configuration
        .unwrap();
    let router = Router::for_listeners(&config.routes, &config.listen).with_confined_routes(&config);
    requests.map(|(port, path)| {
        let name = Some(format!("infra_web_{port}"));
        let listener = config.listen.iter().position(|listener| listener.name == name);
        let found = listener.and_then(|listener_index| {
            router.find(&MatchInput {
                listener_index,
                host: "a.test",
                path,
                method: &Method::GET,
                headers: &HeaderMap::new(),
                query: "",
                scheme: UrlScheme::Http,
            })
        });
        let Some(route) = found.map(|found| &config.routes[found.route]) else {
            return Answer::NotFound;
        };
        match (&route.action, route.upstream()) {
            (RouteAction::Respond(response), _) if response.status == 404 => Answer::NotFound,
            (RouteAction::Respond(_), _) | (_, None) => Answer::Closed,
            (_, Some(upstream)) if route.auth.is_some() => Answer::Protected(upstream.to_owned()),
            (_, Some(upstream)) => Answer::Open(upstream.to_owned()),
        }
    })
}
