//! One node writes what the objects come to, and only what differs.

use std::collections::BTreeSet;

use cluster_tests::api_server::Call;
use http::Method;
use weir_kubernetes::{Event, Status};

use super::*;

/// The label of Weir's Services.
const OF: (&str, &str) = ("app.kubernetes.io/managed-by", "weir");

async fn writing(server: &Server, node: &str) -> Options {
    Options {
        writing: Some(Writing {
            owner: "weir-peers".to_owned(),
            lease: "weir".to_owned(),
            node: node.to_owned(),
            service_labels: [(OF.0.to_owned(), OF.1.to_owned())].into(),
        }),
        ..options(server).await
    }
}

fn trees(objects: &Objects, kind: Kind) -> impl Iterator<Item = (&Name, Value)> {
    objects.of(kind).map(|(name, object)| (name, object.to_value()))
}

/// Each route is to say how often it was changed and who wrote that, and each Gateway has a Service.
fn answer(node: &str, objects: &Objects) -> Answer {
    let routes = trees(objects, Kind::HttpRoute).filter(|(_, route)| {
        let seen = &route["status"]["seen"];
        seen.is_null() || *seen != route["spec"]
    });
    let statuses = routes.map(|(name, route)| Status {
        kind: Kind::HttpRoute,
        name: name.clone(),
        resource_version: route["metadata"]["resourceVersion"].as_str().unwrap().to_owned(),
        status: json!({"seen": route["spec"], "by": node}).into(),
    });
    let services = trees(objects, Kind::Gateway).map(|(name, gateway)| {
        json!({
            "metadata": {"namespace": "weir", "name": name.name, "labels": {OF.0: OF.1}},
            "spec": {"type": "LoadBalancer", "ports": gateway["spec"]["ports"]},
        })
    });
    Answer {
        statuses: statuses.collect(),
        services: services.collect(),
        ..Answer::default()
    }
}

#[tokio::test]
async fn what_is_to_be_told_of_an_object_is_told_once_by_whoever_writes() {
    let server = Server::start().await;
    furnish(&server);
    let telling = |objects: &Objects| {
        let events = trees(objects, Kind::HttpRoute).map(|(name, route)| Event {
            kind: Kind::HttpRoute,
            name: name.clone(),
            uid: text(&route["metadata"]["uid"]),
            reason: "BackendNotFound".to_owned(),
            message: format!("change {}", route["spec"]["change"]),
        });
        Answer {
            events: events.collect(),
            ..Answer::default()
        }
    };
    let _nodes = [
        Node::answering(writing(&server, "one").await, telling),
        Node::answering(writing(&server, "two").await, telling),
    ];
    let notes = || {
        let events = server.objects("events");
        let notes = events.iter().map(|(name, event)| {
            assert_eq!(name.namespace, "shop");
            format!("{} {}", text(&event["regarding"]["name"]), text(&event["note"]))
        });
        notes.collect::<BTreeSet<_>>()
    };
    let expected = |texts: &[&str]| {
        texts
            .iter()
            .map(|text| (*text).to_owned())
            .collect::<BTreeSet<_>>()
    };
    until("both are told", || {
        notes() == expected(&["a change 0", "b change 0"])
    })
    .await;
    server.put("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    until("the new one is told", || {
        notes() == expected(&["a change 0", "a change 1", "b change 0"])
    })
    .await;
    assert_eq!(server.objects("events").len(), 3);
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

async fn start(server: &Server, name: &'static str) -> Node {
    Node::answering(writing(server, name).await, move |objects| answer(name, objects))
}

fn furnish(server: &Server) {
    super::furnish(server);
    server.put(
        "Gateway",
        "shop",
        "web",
        json!({"spec": {"ports": [{"port": 80}]}}),
    );
}

/// Who wrote the status of each route, where it says what the route is.
fn writers(server: &Server) -> Vec<String> {
    let routes = server.objects("httproutes");
    let written = routes
        .values()
        .filter(|route| route["status"]["seen"] == route["spec"]);
    written
        .map(|route| route["status"]["by"].as_str().unwrap().to_owned())
        .collect()
}

fn writes(server: &Server, plural: &str) -> Vec<Call> {
    let is_write = |call: &Call| call.method != Method::GET && call.plural == plural;
    server.calls().into_iter().filter(is_write).collect()
}

fn services(server: &Server) -> Vec<String> {
    let services = server.objects("services");
    let own = services.keys().filter(|name| name.namespace == "weir");
    own.map(|name| name.name.clone()).collect()
}

#[tokio::test]
async fn one_of_two_nodes_writes_each_status_once_and_the_other_takes_over_when_it_resigns() {
    let server = Server::start().await;
    furnish(&server);
    for route in 0..50 {
        server.put(
            "HTTPRoute",
            "shop",
            &format!("route-{route}"),
            json!({"spec": {"change": 0}}),
        );
    }
    let mut options = writing(&server, "a").await;
    // Nothing is written that only another look finds.
    options.pace.comparison = DEADLINE;
    let a = Node::answering(options, |objects| answer("a", objects));
    until("one writes", || writers(&server).len() == 52).await;
    let b = start(&server, "b").await;
    b.knows_all_of(&server).await;
    a.knows_all_of(&server).await;
    server.put("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    until("the change is written", || writers(&server).len() == 52).await;
    assert!(writers(&server).iter().all(|writer| writer == "a"));
    assert_eq!(writes(&server, "httproutes").len(), 53, "one for each change");

    // It serves on until load balancers know, by what it hears.
    a.handle.resign();
    let holder = || server.objects("leases")[&ApiName::new("weir", "weir")]["spec"]["holderIdentity"].clone();
    until("another has the lease", || holder() == "b").await;
    server.put("HTTPRoute", "shop", "b", json!({"spec": {"change": 2}}));
    until("the other writes", || writers(&server).contains(&"b".to_owned())).await;
    b.knows_all_of(&server).await;
    a.knows_all_of(&server).await;
    a.handle.stop().await;
}

#[tokio::test]
async fn who_loses_the_lease_gets_it_again() {
    let server = Server::start().await;
    furnish(&server);
    let node = start(&server, "a").await;
    until("it writes", || writers(&server).len() == 2).await;
    // As if another had taken it and then died.
    let holder = || server.objects("leases")[&ApiName::new("weir", "weir")]["spec"]["holderIdentity"].clone();
    server.steal_lease("another", 1);
    assert_eq!(holder(), "another");
    until("it has the lease again", || holder() == "a").await;
    server.put("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    until("it writes again", || writers(&server).len() == 2).await;
    node.knows_all_of(&server).await;
}

#[tokio::test]
async fn a_status_that_follows_from_an_older_object_is_worked_out_anew() {
    let server = Server::start().await;
    furnish(&server);
    server.set_fault("HTTPRoute", Fault::Overtaken);
    let node = start(&server, "a").await;
    until("all statuses fit their objects", || writers(&server).len() == 2).await;
    assert_eq!(server.fired("HTTPRoute"), 1);
    let overtaken = server.objects("httproutes");
    assert!(
        overtaken
            .values()
            .any(|route| route["status"]["seen"]["overtaken"] == true)
    );
    node.knows_all_of(&server).await;
}

#[tokio::test]
async fn what_could_not_be_written_is_written_later() {
    let server = Server::start().await;
    furnish(&server);
    let node = start(&server, "a").await;
    until("it writes", || writers(&server).len() == 2).await;
    // Also what the API server refuses for good, as for want of a right: somebody may grant it.
    for failure in [500, 403] {
        server.set_write_fault(failure);
        server.put("HTTPRoute", "shop", "a", json!({"spec": {"change": failure}}));
        let before = writes(&server, "httproutes").len();
        until("it is refused", || writes(&server, "httproutes").len() > before).await;
        server.set_write_fault(None);
        until("it is written", || writers(&server).len() == 2).await;
    }
    node.knows_all_of(&server).await;
}

#[tokio::test]
async fn each_gateway_has_its_service_as_long_as_there_is_one() {
    let server = Server::start().await;
    furnish(&server);
    server.put("Service", "weir", "admin", json!({"spec": {}}));
    let _node = start(&server, "a").await;
    until("the Service is made", || services(&server) == ["admin", "web"]).await;
    server.put(
        "Gateway",
        "shop",
        "web",
        json!({"spec": {"ports": [{"port": 80}, {"port": 443}]}}),
    );
    let ports = || server.objects("services")[&ApiName::new("weir", "web")]["spec"]["ports"].clone();
    until("it follows the Gateway", || {
        ports().as_array().unwrap().len() == 2
    })
    .await;
    server.put(
        "Service",
        "weir",
        "web",
        json!({"metadata": {"labels": {OF.0: OF.1}}, "spec": {"ports": []}}),
    );
    until("another's change is undone", || {
        ports().as_array().unwrap().len() == 2
    })
    .await;
    server.delete("Gateway", &ApiName::new("shop", "web"));
    until("it goes with the Gateway", || services(&server) == ["admin"]).await;
}

#[tokio::test]
async fn no_service_is_removed_by_a_node_that_does_not_know_the_gateways() {
    let server = Server::start().await;
    furnish(&server);
    let a = start(&server, "a").await;
    until("the Service is made", || services(&server) == ["web"]).await;
    a.handle.stop().await;

    server.set_fault("Gateway", Fault::Code(403));
    let mut options = writing(&server, "b").await;
    options.pace.patience = Duration::from_millis(100);
    options.pace.unwanted = Duration::ZERO;
    let b = Node::answering(options, |objects| answer("b", objects));
    server.put("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    until("it writes, without Gateways", || {
        writers(&server).contains(&"b".to_owned())
    })
    .await;
    // What is to go goes with the next comparison.
    let comparisons = || {
        server
            .calls()
            .iter()
            .filter(|call| call.plural == "leases")
            .count()
    };
    let now = comparisons();
    until("some time passes", || comparisons() > now + 4).await;
    server.set_fault("Gateway", None);
    b.knows_all_of(&server).await;
    assert!(
        writes(&server, "services")
            .iter()
            .all(|call| call.method != Method::DELETE)
    );
}
