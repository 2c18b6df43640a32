//! Tests the order in which the store applies changes.

mod cluster;
mod laws;
mod namespaces;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};
use tokio::time::Instant;
use weir_kubernetes::{ControllerOptions, Kind, Manifest, Name, Objects, is_managed};

use super::route_gate::Ticket;
use super::source::{SourceEvent, WatchSource};
use super::store::Store;
use crate::clock::now;

/// A store, and the lists that it has requested.
struct Fixture {
    store: Store,
    requests: BTreeMap<WatchSource, Ticket>,
    now: Instant,
}

const STALL_TIMEOUT: Duration = Duration::from_secs(10);

fn source(kind: Kind) -> WatchSource {
    WatchSource {
        kind,
        namespace: None,
    }
}

fn name(kind: Kind, text: &str) -> Name {
    Name::new(if kind.resource().is_namespaced { "shop" } else { "" }, text)
}

fn manifest(spec: &Value) -> Manifest {
    json!({"metadata": {"labels": {"kubernetes.io/service-name": "a"}}, "spec": spec}).into()
}

fn route(parent: &str, version: usize) -> Value {
    json!({"parentRefs": [{"name": parent}], "version": version})
}

impl Fixture {
    fn unlisted(sources: BTreeSet<WatchSource>) -> Self {
        let options = ControllerOptions::default();
        Self {
            store: Store::new(
                sources,
                Box::new(move |all, key, one| is_managed(all, key, one, &options)),
            ),
            requests: BTreeMap::new(),
            now: now(),
        }
    }

    /// Returns a synced store with Weir's classes, its Gateway `web`, and the route `old`.
    fn new() -> Self {
        let mut fixture = Self::unlisted(Kind::ALL.map(source).into());
        for kind in Kind::ALL {
            fixture.send(&source(kind), SourceEvent::Listed(Vec::new()));
        }
        let controller = ControllerOptions::default().controller;
        fixture.put(Kind::GatewayClass, "weir", &json!({"controllerName": controller}));
        fixture.put(Kind::IngressClass, "weir", &json!({"controller": controller}));
        fixture.put(Kind::Gateway, "web", &json!({"gatewayClassName": "weir"}));
        fixture.put(Kind::HttpRoute, "old", &route("web", 0));
        fixture.answer_all();
        fixture
    }

    fn send(&mut self, source: &WatchSource, event: SourceEvent) {
        self.store.apply(source, event);
        self.release();
    }

    fn release(&mut self) {
        self.store
            .release_changes(self.now, STALL_TIMEOUT, |source, ticket| {
                self.requests.insert(source.clone(), ticket);
            });
        self.store.start_fetches(&|_| BTreeSet::new());
    }

    fn put(&mut self, kind: Kind, text: &str, spec: &Value) {
        self.send(
            &source(kind),
            SourceEvent::Applied(name(kind, text), manifest(spec)),
        );
    }

    fn delete(&mut self, kind: Kind, text: &str) {
        self.send(&source(kind), SourceEvent::Deleted(name(kind, text)));
    }

    fn answer(&mut self, requests: BTreeMap<WatchSource, Ticket>) {
        for (source, ticket) in requests {
            self.send(&source, SourceEvent::ListEnded(ticket));
        }
    }

    fn answer_all(&mut self) {
        let requests = std::mem::take(&mut self.requests);
        self.answer(requests);
    }

    /// Lets the waiting changes time out. Returns whether there are any.
    fn stall(&mut self) -> bool {
        self.now += STALL_TIMEOUT;
        self.release();
        let (stalled, _) = self.store.close_stalled_namespaces(self.now, STALL_TIMEOUT);
        !stalled.is_empty()
    }

    fn has_waiting_changes(&mut self) -> bool {
        let (_, next_stall) = self
            .store
            .close_stalled_namespaces(self.now, 1000 * STALL_TIMEOUT);
        next_stall.is_some()
    }

    fn has(&self, kind: Kind, text: &str) -> bool {
        self.store
            .snapshot()
            .objects
            .get(kind, &name(kind, text))
            .is_some()
    }
}

/// The policies arrive only with their lists, which start and end at random times.
#[test]
fn no_route_applies_out_of_order_or_before_an_earlier_policy() {
    let of_kind =
        |all: &Objects, kind| Vec::from_iter(all.iter(kind).map(|(name, one)| (name.clone(), one.clone())));
    let mut delayed_count = 0;
    for seed in 0..200 {
        let (mut rng, mut fixture) = (StdRng::seed_from_u64(seed), Fixture::new());
        fixture.put(Kind::RoutePolicy, "keys", &json!({}));
        let mut server = fixture.store.snapshot().objects;
        let (mut history, mut started) = (vec![server.clone()], None);
        for step in 0..60 {
            let text = ["a", "b", "old"][rng.random_range(0..3)];
            // The last steps only let the lists end.
            match if step < 55 { rng.random_range(0..5) } else { 3 } {
                0 => {
                    server.insert(
                        Kind::HttpRoute,
                        name(Kind::HttpRoute, text),
                        manifest(&route("web", step)),
                    );
                    fixture.put(Kind::HttpRoute, text, &route("web", step));
                }
                1 => {
                    server.remove(Kind::HttpRoute, &name(Kind::HttpRoute, text));
                    fixture.delete(Kind::HttpRoute, text);
                }
                2 => server.insert(
                    Kind::RoutePolicy,
                    name(Kind::RoutePolicy, "keys"),
                    manifest(&json!(step)),
                ),
                _ => match started.take() {
                    None => started = Some(std::mem::take(&mut fixture.requests)),
                    Some(requests) => {
                        let policies = of_kind(&server, Kind::RoutePolicy);
                        fixture.send(&source(Kind::RoutePolicy), SourceEvent::Listed(policies));
                        fixture.answer(requests);
                    }
                },
            }
            history.push(server.clone());
            let served = fixture.store.snapshot().objects;
            assert!(history.contains(&served), "seed {seed}, step {step}");
            delayed_count += usize::from(served != server);
        }
        assert_eq!(fixture.store.snapshot().objects, server, "seed {seed}");
    }
    assert!(delayed_count > 0);
}

#[test]
fn a_stream_of_changes_does_not_delay_the_earlier_ones() {
    let mut fixture = Fixture::new();
    fixture.put(Kind::HttpRoute, "new", &route("web", 0));
    let started = std::mem::take(&mut fixture.requests);
    fixture.put(Kind::HttpRoute, "new", &route("web", 1));
    fixture.delete(Kind::HttpRoute, "old");
    fixture.answer(started);
    assert!(fixture.has(Kind::HttpRoute, "new") && fixture.has(Kind::HttpRoute, "old"));
    fixture.answer_all();
    assert!(!fixture.has(Kind::HttpRoute, "old"));
}

#[test]
fn endpoints_and_credentials_overtake_a_route_but_its_dependencies_do_not() {
    for (kind, waits) in [
        (Kind::EndpointSlice, false),
        (Kind::Secret, false),
        (Kind::KongConsumer, false),
        (Kind::Service, true),
        (Kind::KongPlugin, true),
        (Kind::RoutePolicy, true),
    ] {
        let mut fixture = Fixture::new();
        fixture.put(kind, "a", &json!({}));
        fixture.put(Kind::HttpRoute, "old", &route("web", 1));
        fixture.delete(kind, "a");
        assert_eq!(fixture.has(kind, "a"), waits, "{kind:?}");
        fixture.answer_all();
        assert!(!fixture.has(kind, "a"), "{kind:?}");
    }
}

#[test]
fn a_deleted_service_keeps_its_endpoints_until_the_queue_stalls() {
    let mut fixture = Fixture::new();
    fixture.put(Kind::Service, "a", &json!({}));
    fixture.put(Kind::EndpointSlice, "a-1", &json!({}));
    fixture.put(Kind::HttpRoute, "old", &route("web", 1));
    fixture.delete(Kind::Service, "a");
    fixture.delete(Kind::EndpointSlice, "a-1");
    assert!(fixture.has(Kind::EndpointSlice, "a-1"));
    fixture.stall();
    assert!(!fixture.has(Kind::EndpointSlice, "a-1"));
}

#[test]
fn a_new_policy_waits_only_for_a_change_of_its_own_target() {
    for (changed, waits) in [("old", true), ("other", false)] {
        let mut fixture = Fixture::new();
        fixture.put(Kind::HttpRoute, changed, &route("web", 1));
        let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "old"});
        fixture.put(Kind::RoutePolicy, "keys", &json!({"targetRefs": [target]}));
        assert_eq!(fixture.has(Kind::RoutePolicy, "keys"), !waits);
    }
}

#[test]
fn an_object_causes_a_list_only_if_it_is_or_was_managed() {
    let controller = ControllerOptions::default().controller;
    let of_set = |name| json!({"parentRefs": [{"kind": "ListenerSet", "name": name}]});
    for (kind, foreign, own) in [
        (
            Kind::Ingress,
            json!({"ingressClassName": "other"}),
            json!({"ingressClassName": "weir"}),
        ),
        (
            Kind::IngressClass,
            json!({"controller": "other"}),
            json!({"controller": controller}),
        ),
        (
            Kind::Gateway,
            json!({"gatewayClassName": "other"}),
            json!({"gatewayClassName": "weir"}),
        ),
        (
            Kind::GatewayClass,
            json!({"controllerName": "other"}),
            json!({"controllerName": controller}),
        ),
        (
            Kind::ListenerSet,
            json!({"parentRef": {"name": "other"}}),
            json!({"parentRef": {"name": "web"}}),
        ),
        (Kind::HttpRoute, route("other", 0), route("web", 0)),
        (Kind::GrpcRoute, of_set("other"), of_set("set")),
    ] {
        let mut fixture = Fixture::new();
        fixture.put(Kind::Gateway, "other", &json!({"gatewayClassName": "other"}));
        fixture.put(Kind::ListenerSet, "set", &json!({"parentRef": {"name": "web"}}));
        fixture.answer_all();
        for (spec, lists) in [(&foreign, 0), (&own, 2), (&foreign, 2)] {
            fixture.put(kind, "a", spec);
            assert_eq!(fixture.requests.len(), lists, "{kind:?}: {spec}");
            fixture.answer_all();
        }
        fixture.delete(kind, "a");
        assert!(fixture.requests.is_empty() && !fixture.has(kind, "a"));
    }
}

#[test]
fn a_cached_route_stays_closed_until_its_replacement_applies() {
    let mut fixture = Fixture::unlisted([Kind::HttpRoute, Kind::RoutePolicy].map(source).into());
    let [old, new] = ["old", "new"].map(|text| name(Kind::HttpRoute, text));
    let mut cache = Objects::default();
    cache.insert(Kind::HttpRoute, old.clone(), manifest(&route("web", 0)));
    fixture.send(
        &source(Kind::HttpRoute),
        SourceEvent::Listed(vec![(new, manifest(&route("web", 0)))]),
    );
    fixture.store.end_initial_sync(Some(&cache), &|_| BTreeSet::new());
    assert!(fixture.store.snapshot().objects.is_closed(Kind::HttpRoute, &old));
    fixture.send(&source(Kind::RoutePolicy), SourceEvent::Listed(Vec::new()));
    fixture.answer_all();
    assert!(fixture.has(Kind::HttpRoute, "new") && !fixture.has(Kind::HttpRoute, "old"));
}

#[test]
fn a_denied_namespace_stalls_only_while_it_has_routes() {
    let [routes, policies] = [Kind::HttpRoute, Kind::RoutePolicy].map(|kind| WatchSource {
        kind,
        namespace: Some("shop".to_owned()),
    });
    let mut fixture = Fixture::unlisted([routes.clone(), policies.clone()].into());
    let (name, object) = (Name::new("shop", "a"), manifest(&json!({})));
    for source in [&routes, &policies] {
        fixture.send(source, SourceEvent::Listed(vec![(name.clone(), object.clone())]));
    }
    fixture.send(&policies, SourceEvent::Forbidden);
    fixture.answer_all();
    assert!(fixture.stall());
    fixture.send(&routes, SourceEvent::Deleted(name));
    fixture.answer_all();
    assert!(!fixture.stall());
}

#[test]
fn a_queued_foreign_gateway_causes_no_further_list() {
    let mut fixture = Fixture::new();
    fixture.put(Kind::HttpRoute, "old", &route("web", 1));
    fixture.requests.clear();
    for version in 0..3 {
        fixture.put(
            Kind::Gateway,
            "other",
            &json!({"gatewayClassName": "other", "version": version}),
        );
    }
    assert!(fixture.requests.is_empty());
}

#[test]
fn a_route_that_gains_a_required_policy_is_closed_while_the_queue_stalls() {
    for (filter, is_closed) in [("ExtensionRef", true), ("URLRewrite", false)] {
        let (mut fixture, old) = (Fixture::new(), name(Kind::HttpRoute, "old"));
        let spec = json!({"parentRefs": [{"name": "web"}], "rules": [{"filters": [{"type": filter}]}]});
        fixture.put(Kind::HttpRoute, "old", &spec);
        fixture.stall();
        assert_eq!(
            fixture.store.snapshot().objects.is_closed(Kind::HttpRoute, &old),
            is_closed
        );
        fixture.answer_all();
        assert!(!fixture.store.snapshot().objects.is_closed(Kind::HttpRoute, &old));
    }
}
