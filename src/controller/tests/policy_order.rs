//! Tests that no translation sees a route without a policy that was applied before it.

use super::*;

const POLICY_KINDS: [Kind; 2] = [Kind::RoutePolicy, Kind::LimitPolicy];

/// Starts a node. The receiver becomes true if it translates an object named `new` without the policy `keys` of `kind`.
fn start_observed_node(options: Options, kind: Kind) -> (Node, watch::Receiver<bool>) {
    let (exposed, was_exposed) = watch::channel(false);
    let node = Node::with_translation(options, move |objects| {
        let has_new = |kind| objects.get(kind, &Name::new("shop", "new")).is_some();
        if Kind::ALL.into_iter().any(has_new) && objects.iter(kind).all(|(name, _)| name.name != "keys") {
            exposed.send_replace(true);
        }
        Translation::default()
    });
    (node, was_exposed)
}

/// Makes all requests for `kind` fail with `status`, and waits until the node has noticed.
async fn break_watch(server: &Server, kind: &'static str, status: u16) {
    server.set_fault(kind, Fault::Status(status));
    server.set_down(true);
    server.set_down(false);
    wait_until("the watch fails", || server.triggered_fault_count(kind) > 0).await;
}

#[tokio::test]
async fn a_policy_precedes_a_later_route_even_if_its_watch_is_silent() {
    for policy in POLICY_KINDS {
        for route in ["HTTPRoute", "GRPCRoute", "Ingress", "Gateway", "ListenerSet"] {
            let server = Server::start().await;
            let mut options = controller_options(&server).await;
            options.timing.watch_idle_timeout = WAIT_TIMEOUT * 2;
            let (node, was_exposed) = start_observed_node(options, policy);
            node.wait_for_sync(&server).await;
            server.set_fault(policy.resource().kind, Fault::SilentWatch);
            server.put_object(policy.resource().kind, "shop", "keys", json!({}));
            server.put_object(route, "shop", "new", json!({}));
            node.wait_for_sync(&server).await;
            assert!(!*was_exposed.borrow(), "{policy:?}, {route}");
        }
    }
}

#[tokio::test]
async fn a_route_makes_the_node_look_for_a_new_policy_crd() {
    let server = Server::start().await;
    server.set_fault("RoutePolicy", Fault::CrdNotInstalled);
    let mut options = controller_options(&server).await;
    options.timing.crd_poll_interval = WAIT_TIMEOUT * 4;
    let (node, was_exposed) = start_observed_node(options, Kind::RoutePolicy);
    server.put_object("HTTPRoute", "shop", "public", json!({}));
    node.wait_for_sync(&server).await;
    server.set_fault("RoutePolicy", None);
    server.put_object("RoutePolicy", "shop", "keys", json!({}));
    server.put_object("HTTPRoute", "shop", "new", json!({}));
    node.wait_for_sync(&server).await;
    assert!(!*was_exposed.borrow());
}

#[tokio::test]
async fn routes_wait_and_are_reported_while_policies_cannot_be_listed() {
    for (policy, status) in [
        (Kind::RoutePolicy, 500),
        (Kind::RoutePolicy, 403),
        (Kind::LimitPolicy, 503),
    ] {
        let server = Server::start().await;
        let kind = policy.resource().kind;
        put_sample_objects(&server);
        server.put_object(kind, "shop", "earlier", json!({}));
        let (node, was_exposed) = start_observed_node(controller_options(&server).await, policy);
        node.wait_for_sync(&server).await;
        break_watch(&server, kind, status).await;
        server.put_object(kind, "shop", "keys", json!({}));
        for route in ["new", "withdrawn", "a"] {
            server.put_object("HTTPRoute", "shop", route, json!({"spec": {"change": 1}}));
        }
        for route in ["withdrawn", "b"] {
            server.delete("HTTPRoute", &ApiName::new("shop", route));
        }
        server.put_object("EndpointSlice", "shop", "cart", json!({}));
        wait_until("endpoints apply, and the deleted route is closed", || {
            let is_closed = node
                .objects
                .borrow()
                .is_closed(Kind::HttpRoute, &Name::new("shop", "b"));
            is_closed && node.object_names(Kind::EndpointSlice) == ["shop/cart"]
        })
        .await;
        assert!(node.handle.metrics().is_stalled());
        assert_eq!(node.object_names(Kind::HttpRoute), ["shop/a", "shop/b"]);
        let served = node.objects.borrow().clone();
        let served = served.get(Kind::HttpRoute, &Name::new("shop", "a")).unwrap();
        assert_eq!(served.to_value()["spec"]["change"], 0);
        server.set_fault(kind, None);
        node.wait_for_sync(&server).await;
        assert!(!*was_exposed.borrow(), "{kind}, {status}");
        assert!(!node.handle.metrics().is_stalled());
    }
}

#[tokio::test]
async fn a_route_waits_only_for_its_own_namespace_and_those_of_its_gateways() {
    let server = Server::start().await;
    server.put_object("Gateway", "infra", "web", json!({}));
    server.put_object("Gateway", "other", "web", json!({}));
    let mut options = controller_options(&server).await;
    options.watched_namespaces = ["infra", "other", "shop"].map(str::to_owned).into();
    options.timing.watch_idle_timeout = WAIT_TIMEOUT * 2;
    let (node, was_exposed) = start_observed_node(options, Kind::RoutePolicy);
    node.wait_for_sync(&server).await;
    let lists = || {
        let calls = server.recorded_calls().into_iter();
        calls
            .filter(|call| call.resource_plural == "routepolicies" && call.query.contains_key("limit"))
            .count()
    };
    let before = lists();
    server.set_fault("RoutePolicy", Fault::SilentWatch);
    server.put_object("RoutePolicy", "infra", "keys", json!({}));
    let parents = json!([{"namespace": "infra", "name": "web"}]);
    server.put_object(
        "HTTPRoute",
        "shop",
        "new",
        json!({"spec": {"parentRefs": parents}}),
    );
    node.wait_for_sync(&server).await;
    assert!(!*was_exposed.borrow());
    assert_eq!(lists() - before, 2);
}

#[tokio::test]
async fn the_first_translation_has_all_routes() {
    let server = Server::start().await;
    put_sample_objects(&server);
    let (fewest, fewest_routes) = watch::channel(usize::MAX);
    let node = Node::with_translation(controller_options(&server).await, move |objects| {
        fewest.send_modify(|count| *count = objects.iter(Kind::HttpRoute).count().min(*count));
        Translation::default()
    });
    node.wait_for_sync(&server).await;
    assert_eq!(*fewest_routes.borrow(), 2);
}

#[tokio::test]
async fn a_cluster_without_policies_gets_its_routes_although_the_list_keeps_failing() {
    for status in [403, 500] {
        let server = Server::start().await;
        server.set_fault("RoutePolicy", Fault::CrdNotInstalled);
        let (node, _) = start_observed_node(controller_options(&server).await, Kind::RoutePolicy);
        node.wait_for_sync(&server).await;
        break_watch(&server, "RoutePolicy", status).await;
        server.put_object("HTTPRoute", "shop", "new", json!({}));
        wait_until("the route is served", || {
            node.object_names(Kind::HttpRoute) == ["shop/new"]
        })
        .await;
    }
}
