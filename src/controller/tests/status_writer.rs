//! Tests that only the leader writes the translation's results, and only those that differ.

use std::collections::BTreeSet;

use cluster_tests::api_server::ApiCall;
use http::Method;
use weir_kubernetes::{Event, StatusUpdate};
use weir_telemetry::metrics::SampleValue;

use super::*;
use crate::controller::LEASE_RELEASE_TIMEOUT;
use crate::metrics::ApiserverMetrics;

/// The label of Weir's Services.
const MANAGED_BY_LABEL: (&str, &str) = ("app.kubernetes.io/managed-by", "weir");

async fn leader_options(server: &Server, node: &str) -> Options {
    Options {
        leader: Some(LeaderOptions {
            owner_service: "weir-peers".to_owned(),
            lease_name: "weir".to_owned(),
            identity: node.to_owned(),
            service_labels: [(MANAGED_BY_LABEL.0.to_owned(), MANAGED_BY_LABEL.1.to_owned())].into(),
        }),
        ..controller_options(server).await
    }
}

fn json_objects(objects: &Objects, kind: Kind) -> impl Iterator<Item = (&Name, Value)> {
    objects.iter(kind).map(|(name, object)| (name, object.to_value()))
}

/// A fake translation. It copies each route's spec and the name of the writing node into the route's status, and creates a
/// Service for each Gateway.
fn translate(node: &str, objects: &Objects) -> Translation {
    let routes = json_objects(objects, Kind::HttpRoute).filter(|(_, route)| {
        let seen = &route["status"]["seen"];
        seen.is_null() || *seen != route["spec"]
    });
    let statuses = routes.map(|(name, route)| StatusUpdate {
        kind: Kind::HttpRoute,
        name: name.clone(),
        resource_version: route["metadata"]["resourceVersion"].as_str().unwrap().to_owned(),
        status: json!({"seen": route["spec"], "by": node}).into(),
    });
    let services = json_objects(objects, Kind::Gateway).map(|(name, gateway)| {
        json!({
            "metadata": {"namespace": "weir", "name": name.name, "labels": {MANAGED_BY_LABEL.0: MANAGED_BY_LABEL.1}},
            "spec": {"type": "LoadBalancer", "ports": gateway["spec"]["ports"]},
        })
    });
    Translation {
        statuses: statuses.collect(),
        gateway_services: services.collect(),
        ..Translation::default()
    }
}

#[tokio::test]
async fn the_leader_creates_each_event_once() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let telling = |objects: &Objects| {
        let events = json_objects(objects, Kind::HttpRoute).map(|(name, route)| Event {
            kind: Kind::HttpRoute,
            name: name.clone(),
            uid: string_or_empty(&route["metadata"]["uid"]),
            reason: "BackendNotFound".to_owned(),
            message: format!("change {}", route["spec"]["change"]),
        });
        Translation {
            events: events.collect(),
            ..Translation::default()
        }
    };
    let _nodes = [
        Node::with_translation(leader_options(&server, "one").await, telling),
        Node::with_translation(leader_options(&server, "two").await, telling),
    ];
    let notes = || {
        let events = server.objects("events");
        let notes = events.iter().map(|(name, event)| {
            assert_eq!(name.namespace, "shop");
            format!(
                "{} {}",
                string_or_empty(&event["regarding"]["name"]),
                string_or_empty(&event["note"])
            )
        });
        notes.collect::<BTreeSet<_>>()
    };
    let expected = |texts: &[&str]| {
        texts
            .iter()
            .map(|text| (*text).to_owned())
            .collect::<BTreeSet<_>>()
    };
    wait_until("both are told", || {
        notes() == expected(&["a change 0", "b change 0"])
    })
    .await;
    server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    wait_until("the new one is told", || {
        notes() == expected(&["a change 0", "a change 1", "b change 0"])
    })
    .await;
    assert_eq!(server.objects("events").len(), 3);
}

#[tokio::test]
async fn a_rejected_status_is_an_event_on_its_object() {
    let server = Server::start().await;
    put_sample_objects(&server);
    server.set_write_fault(422);
    let _node = start_node(&server, "a").await;
    wait_until("both routes have an Event", || {
        server.objects("events").len() == 2
    })
    .await;
    for (event, route) in server.objects("events").values().zip(["a", "b"]) {
        assert_eq!(event["regarding"]["name"], route);
        assert!(string_or_empty(&event["note"]).contains("422"), "{event}");
    }
}

fn string_or_empty(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

async fn start_node(server: &Server, name: &'static str) -> Node {
    Node::with_translation(leader_options(server, name).await, move |objects| {
        translate(name, objects)
    })
}

/// Starts a node whose resync and retries come too late for any test.
async fn start_node_without_timers(server: &Server) -> Node {
    let mut options = leader_options(server, "a").await;
    let never = WAIT_TIMEOUT * 100;
    options.timing = Timing {
        resync_interval: never,
        retry_min: never,
        retry_delay_max: never,
        watch_idle_timeout: never,
        lease_duration: never,
        ..options.timing
    };
    Node::with_translation(options, |objects| translate("a", objects))
}

fn put_sample_objects(server: &Server) {
    super::put_sample_objects(server);
    server.put_object(
        "Gateway",
        "shop",
        "web",
        json!({"spec": {"ports": [{"port": 80}]}}),
    );
}

/// Returns the node that wrote each up-to-date route status.
fn route_status_authors(server: &Server) -> Vec<String> {
    let routes = server.objects("httproutes");
    let written = routes
        .values()
        .filter(|route| route["status"]["seen"] == route["spec"]);
    written
        .map(|route| route["status"]["by"].as_str().unwrap().to_owned())
        .collect()
}

fn write_calls(server: &Server, plural: &str) -> Vec<ApiCall> {
    let is_write = |call: &ApiCall| call.method != Method::GET && call.resource_plural == plural;
    server.recorded_calls().into_iter().filter(is_write).collect()
}

fn metric(node: &Node, name: &str) -> u64 {
    let metric = ApiserverMetrics::METRICS.iter().find(|one| one.name == name);
    let mut found = None;
    metric.unwrap().read(node.handle.metrics(), |_, value| {
        if let SampleValue::Whole(value) = value {
            found = Some(value);
        }
    });
    found.unwrap()
}

fn weir_service_names(server: &Server) -> Vec<String> {
    let services = server.objects("services");
    let own = services.keys().filter(|name| name.namespace == "weir");
    own.map(|name| name.name.clone()).collect()
}

#[tokio::test]
async fn one_of_two_nodes_writes_each_status_once_and_the_other_takes_over_when_it_resigns() {
    let server = Server::start().await;
    put_sample_objects(&server);
    for route in 0..50 {
        server.put_object(
            "HTTPRoute",
            "shop",
            &format!("route-{route}"),
            json!({"spec": {"change": 0}}),
        );
    }
    let mut options = leader_options(&server, "a").await;
    // Use a long resync interval, so that no write in this test depends on a resync.
    options.timing.resync_interval = WAIT_TIMEOUT;
    let a = Node::with_translation(options, |objects| translate("a", objects));
    wait_until("one writes", || route_status_authors(&server).len() == 52).await;
    let b = start_node(&server, "b").await;
    b.wait_for_sync(&server).await;
    a.wait_for_sync(&server).await;
    server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    wait_until("the change is written", || {
        route_status_authors(&server).len() == 52
    })
    .await;
    assert!(route_status_authors(&server).iter().all(|writer| writer == "a"));
    assert_eq!(
        write_calls(&server, "httproutes").len(),
        53,
        "one for each change"
    );

    // A node that releases the Lease keeps watching, because it serves requests until load balancers remove it.
    a.handle.release_lease();
    let holder = || server.objects("leases")[&ApiName::new("weir", "weir")]["spec"]["holderIdentity"].clone();
    wait_until("another has the lease", || holder() == "b").await;
    server.put_object("HTTPRoute", "shop", "b", json!({"spec": {"change": 2}}));
    wait_until("the other writes", || {
        route_status_authors(&server).contains(&"b".to_owned())
    })
    .await;
    b.wait_for_sync(&server).await;
    a.wait_for_sync(&server).await;
    a.handle.stop().await;
}

#[tokio::test]
async fn who_loses_the_lease_gets_it_again() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let node = start_node(&server, "a").await;
    wait_until("it writes", || route_status_authors(&server).len() == 2).await;
    // Simulate another node that takes the Lease and then dies.
    let holder = || server.objects("leases")[&ApiName::new("weir", "weir")]["spec"]["holderIdentity"].clone();
    server.steal_lease("another", 1);
    assert_eq!(holder(), "another");
    wait_until("it has the lease again", || holder() == "a").await;
    server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    wait_until("it writes again", || route_status_authors(&server).len() == 2).await;
    node.wait_for_sync(&server).await;
}

#[tokio::test]
async fn an_outdated_status_is_recomputed() {
    let server = Server::start().await;
    put_sample_objects(&server);
    server.set_fault("HTTPRoute", Fault::StatusConflict);
    let node = start_node(&server, "a").await;
    wait_until("all statuses fit their objects", || {
        route_status_authors(&server).len() == 2
    })
    .await;
    assert_eq!(server.triggered_fault_count("HTTPRoute"), 1);
    let overtaken = server.objects("httproutes");
    assert!(
        overtaken
            .values()
            .any(|route| route["status"]["seen"]["overtaken"] == true)
    );
    node.wait_for_sync(&server).await;
}

#[tokio::test]
async fn what_could_not_be_written_is_written_later() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let node = start_node(&server, "a").await;
    wait_until("it writes", || route_status_authors(&server).len() == 2).await;
    // Permanent errors such as 403 are retried too, because the permission may be granted later.
    for failure in [500, 403] {
        server.set_write_fault(failure);
        server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": failure}}));
        let before = write_calls(&server, "httproutes").len();
        wait_until("it is refused", || {
            write_calls(&server, "httproutes").len() > before
        })
        .await;
        server.set_write_fault(None);
        wait_until("it is written", || route_status_authors(&server).len() == 2).await;
    }
    node.wait_for_sync(&server).await;
}

#[tokio::test]
async fn each_gateway_has_its_service_as_long_as_there_is_one() {
    let server = Server::start().await;
    put_sample_objects(&server);
    server.put_object("Service", "weir", "admin", json!({"spec": {}}));
    let _node = start_node(&server, "a").await;
    wait_until("the Service is made", || {
        weir_service_names(&server) == ["admin", "web"]
    })
    .await;
    server.put_object(
        "Gateway",
        "shop",
        "web",
        json!({"spec": {"ports": [{"port": 80}, {"port": 443}]}}),
    );
    let ports = || server.objects("services")[&ApiName::new("weir", "web")]["spec"]["ports"].clone();
    wait_until("it follows the Gateway", || {
        ports().as_array().unwrap().len() == 2
    })
    .await;
    server.put_object(
        "Service",
        "weir",
        "web",
        json!({"metadata": {"labels": {MANAGED_BY_LABEL.0: MANAGED_BY_LABEL.1}}, "spec": {"ports": []}}),
    );
    wait_until("another's change is undone", || {
        ports().as_array().unwrap().len() == 2
    })
    .await;
    server.delete("Gateway", &ApiName::new("shop", "web"));
    wait_until("it goes with the Gateway", || {
        weir_service_names(&server) == ["admin"]
    })
    .await;
}

#[tokio::test]
async fn a_deleted_service_is_restored_without_a_resync() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let node = start_node_without_timers(&server).await;
    for round in 1..=3 {
        wait_until("the Service exists", || {
            weir_service_names(&server).contains(&"web".to_owned())
        })
        .await;
        node.wait_for_sync(&server).await;
        // Once the writer has created a later Service, it has seen the first one.
        server.put_object(
            "Gateway",
            "shop",
            &format!("later-{round}"),
            json!({"spec": {"ports": []}}),
        );
        wait_until("a later Service exists", || {
            weir_service_names(&server).len() == round + 1
        })
        .await;
        assert_eq!(write_calls(&server, "services").len(), 2 * round);
        server.delete("Service", &ApiName::new("weir", "web"));
    }
}

#[tokio::test]
async fn only_a_change_of_the_same_object_ends_its_backoff() {
    let server = Server::start().await;
    put_sample_objects(&server);
    server.set_write_fault(500);
    let _node = start_node_without_timers(&server).await;
    let attempts = |route: &str| {
        let name = Some(ApiName::new("shop", route));
        write_calls(&server, "httproutes")
            .iter()
            .filter(|call| call.name == name)
            .count()
    };
    for route in ["c", "d", "e"] {
        server.put_object("HTTPRoute", "shop", route, json!({"spec": {}}));
        wait_until("the new status is sent", || attempts(route) > 0).await;
    }
    assert_eq!(attempts("a"), 1);
    server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    wait_until("the changed status is sent", || attempts("a") == 2).await;
}

/// Starts a leader, and returns once it has started to release its Lease, which takes `delay`.
async fn start_releasing(server: &Server, delay: Duration) -> Node {
    let mut options = leader_options(server, "a").await;
    // No renewal can conflict with the release.
    options.timing.renew_interval = WAIT_TIMEOUT;
    options.timing.lease_duration = 3 * WAIT_TIMEOUT;
    let node = Node::start(options);
    wait_until("it leads", || metric(&node, "kubernetes_writer") == 1).await;
    server.set_fault("Lease", Fault::SlowWrites(delay));
    node.handle.release_lease();
    wait_until("it resigns", || metric(&node, "kubernetes_writer") == 0).await;
    node
}

fn is_lease_held(server: &Server) -> bool {
    server.objects("leases")[&ApiName::new("weir", "weir")]["spec"]["holderIdentity"] == "a"
}

#[tokio::test]
async fn a_stop_waits_for_the_release_of_the_lease_unless_it_hangs() {
    for (delay, is_held) in [(Duration::from_millis(200), false), (WAIT_TIMEOUT, true)] {
        let server = Server::start().await;
        start_releasing(&server, delay).await.handle.stop().await;
        assert_eq!(is_lease_held(&server), is_held);
    }
}

#[tokio::test]
async fn a_slow_release_of_the_lease_continues_until_the_stop() {
    let server = Server::start().await;
    let _node = start_releasing(&server, LEASE_RELEASE_TIMEOUT + Duration::from_secs(1)).await;
    wait_until("the Lease is released", || !is_lease_held(&server)).await;
}

#[tokio::test]
async fn services_do_not_wait_for_pending_statuses() {
    const ROUTES: usize = 600;
    let server = Server::start().await;
    for route in 0..ROUTES {
        server.put_object(
            "HTTPRoute",
            "shop",
            &format!("route-{route}"),
            json!({"spec": {}}),
        );
    }
    server.set_fault("HTTPRoute", Fault::SlowWrites(Duration::from_millis(300)));
    let gateway = json!({"spec": {"ports": [{"port": 80}]}});
    server.put_object("Gateway", "shop", "early", gateway.clone());
    let node = start_node(&server, "a").await;
    let written = || route_status_authors(&server).len();

    wait_until("the first Service exists", || {
        weir_service_names(&server) == ["early"]
    })
    .await;
    assert!(written() < ROUTES / 2, "the first Service waited");
    wait_until("statuses are being written", || written() > 0).await;
    server.put_object("Gateway", "shop", "late", gateway);
    wait_until("the second Service exists", || {
        weir_service_names(&server) == ["early", "late"]
    })
    .await;
    assert!(written() < ROUTES / 2, "the second Service waited");
    server.delete("Service", &ApiName::new("weir", "early"));
    wait_until("the deleted Service is restored", || {
        weir_service_names(&server) == ["early", "late"]
    })
    .await;
    assert!(written() < ROUTES / 2, "the deleted Service waited");
    wait_until("writes are counted", || {
        metric(&node, "kubernetes_statuses_written") > 0
    })
    .await;
    assert!(written() < ROUTES / 2, "the metric waited");

    server.set_fault("HTTPRoute", None);
    wait_until("all statuses are written", || written() == ROUTES).await;
}

#[tokio::test]
async fn statuses_do_not_wait_for_services_that_time_out() {
    const GATEWAYS: usize = 200;
    let server = Server::start().await;
    put_sample_objects(&server);
    for gateway in 0..GATEWAYS {
        server.put_object("Gateway", "shop", &format!("web-{gateway}"), json!({"spec": {}}));
    }
    server.set_fault("Service", Fault::SlowWrites(WAIT_TIMEOUT));
    let _node = start_node(&server, "a").await;
    let attempts = || write_calls(&server, "services").len();
    wait_until("Services are being written", || attempts() > 0).await;
    server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    wait_until("the status is written", || {
        route_status_authors(&server).len() == 2
    })
    .await;
    assert!(attempts() < GATEWAYS / 2, "the status waited");
}

#[tokio::test]
async fn no_service_is_removed_by_a_node_that_does_not_know_the_gateways() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let a = start_node(&server, "a").await;
    wait_until("the Service is made", || weir_service_names(&server) == ["web"]).await;
    a.handle.stop().await;

    server.set_fault("Gateway", Fault::Status(403));
    let mut options = leader_options(&server, "b").await;
    options.timing.initial_sync_timeout = Duration::from_millis(100);
    options.timing.service_delete_delay = Duration::ZERO;
    let b = Node::with_translation(options, |objects| translate("b", objects));
    server.put_object("HTTPRoute", "shop", "a", json!({"spec": {"change": 1}}));
    wait_until("it writes, without Gateways", || {
        route_status_authors(&server).contains(&"b".to_owned())
    })
    .await;
    // Wait for the next resync, which would perform any pending deletion.
    let comparisons = || {
        server
            .recorded_calls()
            .iter()
            .filter(|call| call.resource_plural == "leases")
            .count()
    };
    let now = comparisons();
    wait_until("some time passes", || comparisons() > now + 4).await;
    server.set_fault("Gateway", None);
    b.wait_for_sync(&server).await;
    assert!(
        write_calls(&server, "services")
            .iter()
            .all(|call| call.method != Method::DELETE)
    );
}
