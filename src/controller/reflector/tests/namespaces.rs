//! The places at which the queues of two namespaces meet.

use serde_json::{Value, json};
use weir_kubernetes::{ControllerOptions, Kind, Name};

use super::STALL_TIMEOUT;
use super::cluster::{
    Answer, Cluster, Edit, answers, deletion, gateway, labeled, listener_set, object, policy, route, rule,
    write,
};

fn open(namespace: &str) -> Answer {
    Answer::Open(format!("{namespace}_app_80"))
}

fn protected(namespace: &str) -> Answer {
    Answer::Protected(format!("{namespace}_app_80"))
}

/// Returns a cluster that watches each namespace, in which `shop` serves `/` and `blog` serves `/blog`.
fn cluster_with(edits: impl IntoIterator<Item = Edit>) -> Cluster {
    let mut cluster = Cluster::new(true);
    cluster.apply(route("shop/site", "infra/web", &[rule("/", "shop", false)]));
    cluster.apply(route("blog/site", "infra/web", &[rule("/blog", "blog", false)]));
    cluster.apply(policy("blog/keys", &[]));
    edits.into_iter().for_each(|edit| cluster.apply(edit));
    cluster.settle();
    cluster
}

fn served<const N: usize>(cluster: &Cluster, paths: [&str; N]) -> [Answer; N] {
    answers(&cluster.served(), paths.map(|path| (80, path)))
}

/// Whether the node has the server's version of an object.
fn is_applied(cluster: &Cluster, kind: Kind, name: &Name) -> bool {
    cluster.served().get(kind, name) == cluster.server.get(kind, name)
}

fn finish_lists_except_of_blog(cluster: &mut Cluster) {
    for namespace in ["infra", "shop"] {
        cluster.finish_lists(namespace);
    }
}

fn manifest(kind: Kind, namespace: &str, name: &str, object: Value) -> Edit {
    (kind, Name::new(namespace, name), Some(object.into()))
}

fn admin_route(namespace: &str, is_protected: bool) -> Edit {
    route(
        &format!("{namespace}/admin"),
        "infra/web",
        &[rule("/admin", namespace, is_protected)],
    )
}

#[test]
fn a_rule_that_moves_to_a_slow_namespace_stays_until_it_arrives() {
    for (is_protected, answer) in [(true, protected as fn(&str) -> Answer), (false, open)] {
        let mut cluster = cluster_with([admin_route("shop", is_protected), policy("shop/keys", &[])]);
        cluster.apply(admin_route("blog", is_protected));
        cluster.apply(deletion(Kind::HttpRoute, "shop/admin"));
        finish_lists_except_of_blog(&mut cluster);
        assert_eq!(
            served(&cluster, ["/admin", "/", "/blog"]),
            [answer("shop"), open("shop"), open("blog")]
        );
        cluster.node.stall();
        let stalled = if is_protected {
            Answer::Closed
        } else {
            open("shop")
        };
        assert_eq!(served(&cluster, ["/admin"]), [stalled]);
        assert_eq!(
            is_applied(&cluster, Kind::HttpRoute, &Name::new("shop", "admin")),
            !is_protected
        );
        cluster.settle();
        assert_eq!(served(&cluster, ["/admin"]), [answer("blog")]);
    }
}

#[test]
fn a_broader_route_waits_only_for_a_protected_rule_that_takes_its_requests() {
    for (waiting, expected) in [
        (rule("/admin", "blog", true), Answer::NotFound),
        (rule("/admin", "blog", false), open("shop")),
        (rule("/administration", "blog", true), open("shop")),
        (rule("/", "blog", true), open("shop")),
    ] {
        let mut cluster = cluster_with([deletion(Kind::HttpRoute, "shop/site")]);
        cluster.apply(route("blog/new", "infra/web", std::slice::from_ref(&waiting)));
        cluster.apply(admin_route("shop", false));
        finish_lists_except_of_blog(&mut cluster);
        assert_eq!(served(&cluster, ["/admin"]), [expected], "{waiting}");
        cluster.settle();
    }
}

#[test]
fn ingresses_keep_their_order_only_if_they_compete_for_requests() {
    let ingress = |namespace: &str, host: &str, path: &str| {
        let backend = json!({"service": {"name": "app", "port": {"number": 80}}});
        let paths = json!([{"path": path, "pathType": "ImplementationSpecific", "backend": backend}]);
        let annotations = json!({"nginx.ingress.kubernetes.io/whitelist-source-range": "10.0.0.0/8"});
        let spec = json!({"ingressClassName": "weir", "rules": [{"host": host, "http": {"paths": paths}}]});
        manifest(
            Kind::Ingress,
            namespace,
            "admin",
            json!({"metadata": {"annotations": annotations}, "spec": spec}),
        )
    };
    let class = json!({"controller": ControllerOptions::default().controller});
    for (host, path, waits) in [
        ("a.test", "/admin", true),
        ("*.test", "/ADMIN/", true),
        ("a.test", "/(admin|staff)", true),
        ("a.test", "/~/a[a-z]+", true),
        ("a.test", "/blog/.*", false),
        ("b.test", "/admin", false),
    ] {
        let mut cluster = cluster_with([
            object(Kind::IngressClass, "/weir", &class),
            ingress("shop", "a.test", "/admin"),
        ]);
        cluster.apply(ingress("blog", host, path));
        cluster.apply(deletion(Kind::Ingress, "shop/admin"));
        finish_lists_except_of_blog(&mut cluster);
        assert_eq!(
            is_applied(&cluster, Kind::Ingress, &Name::new("shop", "admin")),
            !waits,
            "{host}{path}"
        );
    }
}

#[test]
fn a_route_that_cannot_win_on_a_host_does_not_delay_its_protected_route() {
    let on_hosts = |(kind, name, route): Edit, hosts: &[&str]| {
        let mut route = route.unwrap().to_value();
        route["spec"]["hostnames"] = json!(hosts);
        (kind, name, Some(route.into()))
    };
    let site = |backend| {
        on_hosts(
            route("shop/site", "infra/web", &[rule("/", backend, true)]),
            &["a.test"],
        )
    };
    for (hosts, waits) in [(&[][..], false), (&["*.test"], false), (&["a.test"], true)] {
        let mut cluster = cluster_with([site("shop")]);
        cluster.apply(on_hosts(admin_route("blog", false), hosts));
        cluster.apply(site("infra"));
        finish_lists_except_of_blog(&mut cluster);
        assert_eq!(
            is_applied(&cluster, Kind::HttpRoute, &Name::new("shop", "site")),
            !waits,
            "{hosts:?}"
        );
    }
}

/// Returns the objects that attach the protected route `shop/admin` in each way, with a change that may detach it.
fn attachments() -> [([Edit; 2], Edit); 2] {
    let set = listener_set("shop/set", "Same", &[]);
    let on_set = json!({"parentRefs": [{"kind": "ListenerSet", "name": "set"}], "rules": [rule("/admin", "shop", true)]});
    [
        (
            [labeled("shop", "web"), admin_route("shop", true)],
            labeled("shop", "other"),
        ),
        (
            [set, object(Kind::HttpRoute, "shop/admin", &on_set)],
            deletion(Kind::ListenerSet, "shop/set"),
        ),
    ]
}

/// The two kinds have separate watches, so their events can arrive in either order.
#[test]
fn the_removal_of_a_protected_rule_waits_for_the_change_that_attaches_its_replacement() {
    for ([attaching, replacement], detaching) in attachments() {
        for is_attached_first in [true, false] {
            let old = admin_route("blog", true);
            let mut cluster = cluster_with([replacement.clone(), detaching.clone(), old]);
            cluster.apply(route("shop/cart", "infra/web", &[rule("/cart", "shop", false)]));
            let mut edits = [attaching.clone(), deletion(Kind::HttpRoute, "blog/admin")];
            edits.rotate_left(usize::from(!is_attached_first));
            edits.into_iter().for_each(|edit| cluster.apply(edit));
            for namespace in ["infra", "blog"] {
                cluster.finish_lists(namespace);
            }
            assert!(
                !is_applied(&cluster, Kind::HttpRoute, &Name::new("blog", "admin")),
                "{attaching:?}, first: {is_attached_first}"
            );
            cluster.settle();
        }
    }
}

#[test]
fn a_gateway_that_starts_to_select_namespaces_waits_for_their_labels() {
    let cart = |path: &str| route("shop/cart", "infra/web", &[rule(path, "shop", false)]);
    let mut cluster = Cluster::new(false);
    cluster.apply(route("shop/site", "infra/web", &[rule("/", "shop", false)]));
    cluster.apply(labeled("shop", "other"));
    cluster.settle();

    cluster.advance_lists("shop");
    cluster.apply(cart("/cart"));
    cluster.apply(labeled("shop", "web"));
    cluster.apply(gateway("infra/web", "Selector", &[80]));
    for step in 0..12 {
        cluster.advance_lists("shop");
        assert_eq!(served(&cluster, ["/"]), [open("shop")], "step {step}");
        cluster.apply(cart(&format!("/cart/{step}")));
    }
    assert!(is_applied(&cluster, Kind::Gateway, &Name::new("infra", "web")));
}

#[test]
fn a_listener_set_of_a_stalled_namespace_does_not_hold_up_its_gateway() {
    let on_set = |name, rule| {
        let parent = json!({"kind": "ListenerSet", "namespace": "shop", "name": "set"});
        object(
            Kind::HttpRoute,
            name,
            &json!({"parentRefs": [parent], "rules": [rule]}),
        )
    };
    let mut cluster = cluster_with([
        listener_set("shop/set", "All", &[81]),
        on_set("shop/admin", rule("/admin", "shop", true)),
        on_set("blog/other", rule("/other", "shop", false)),
    ]);
    cluster.apply(listener_set("shop/set", "All", &[81, 82]));
    cluster.apply(gateway("infra/web", "All", &[80, 8080]));
    cluster.finish_lists("infra");
    cluster.finish_lists("blog");
    cluster.node.stall();
    assert!(is_applied(&cluster, Kind::Gateway, &Name::new("infra", "web")));
    cluster.settle();
}

#[test]
fn a_deletion_waits_for_a_late_change_of_a_plugin_but_not_for_a_stream_of_them() {
    let plugin = |step: usize| {
        let plugin = json!({"metadata": {}, "plugin": "ip-restriction", "config": {"deny": [format!("192.0.2.{step}")]}});
        manifest(Kind::KongPlugin, "shop", "deny", plugin)
    };
    let (kind, name, site) = route("shop/site", "infra/web", &[rule("/", "shop", false)]);
    let mut site = site.unwrap().to_value();
    site["metadata"]["annotations"] = json!({"konghq.com/plugins": "deny"});
    let mut cluster = cluster_with([
        plugin(0),
        (kind, name, Some(site.into())),
        admin_route("blog", false),
    ]);
    let is_deleted = |cluster: &Cluster| is_applied(cluster, Kind::HttpRoute, &Name::new("blog", "admin"));

    cluster.apply(deletion(Kind::HttpRoute, "blog/admin"));
    for step in 1..=6 {
        let cart = rule(&format!("/cart/{step}"), "shop", false);
        cluster.apply(route("shop/cart", "infra/web", &[cart]));
        cluster.apply(plugin(step));
        if step == 1 {
            cluster.finish_lists("infra");
            cluster.finish_lists("blog");
            assert!(!is_deleted(&cluster));
        }
        cluster.advance_lists("infra");
        cluster.advance_lists("shop");
    }
    assert!(is_deleted(&cluster));
}

/// `blog` adds matches that win the requests of `shop`, so only `shop` waits for the other.
#[test]
fn a_namespace_whose_policy_and_route_keep_changing_does_not_delay_one_that_it_waits_for() {
    let mut cluster = cluster_with([policy("shop/keys", &[])]);
    for step in 0..24 {
        let post = rule("/blog/post", "blog", true);
        cluster.apply(route(&format!("blog/post-{step}"), "infra/web", &[post]));
        let backend = ["shop", "infra"][step % 2];
        cluster.apply(route("shop/site", "infra/web", &[rule("/", backend, true)]));
        cluster.apply(object(Kind::LimitPolicy, "shop/limit", &json!({"step": step})));
        cluster.advance_lists(["infra", "shop", "blog"][step % 3]);
    }
    assert!(is_applied(
        &cluster,
        Kind::HttpRoute,
        &Name::new("blog", "post-6")
    ));
    cluster.settle();
}

#[test]
fn a_change_that_detaches_a_protected_rule_waits_for_its_replacement() {
    for (before, after) in attachments() {
        for (waiting, waits) in [("/admin", true), ("/blog/drafts", false)] {
            let mut cluster = cluster_with(
                before
                    .iter()
                    .cloned()
                    .chain([deletion(Kind::HttpRoute, "shop/site")]),
            );
            cluster.apply(route("blog/new", "infra/web", &[rule(waiting, "blog", true)]));
            cluster.apply(after.clone());
            finish_lists_except_of_blog(&mut cluster);
            assert_eq!(
                is_applied(&cluster, after.0, &after.1),
                !waits,
                "{after:?} {waiting}"
            );
            cluster.settle();
        }
    }
}

#[test]
fn the_owner_of_an_exclusive_host_gives_it_up_only_after_its_successor_is_protected() {
    for (has_exclusive_hosts, keeps_host, waits) in
        [(true, false, true), (true, true, false), (false, false, false)]
    {
        let kept = keeps_host.then(|| route("shop/cart", "infra/web", &[rule("/cart", "shop", false)]));
        let mut cluster = cluster_with(
            kept.into_iter()
                .chain([deletion(Kind::HttpRoute, "shop/site"), admin_route("shop", false)]),
        );
        cluster.node.store.has_exclusive_hosts = std::sync::Arc::new(has_exclusive_hosts.into());
        cluster.apply(route("blog/site", "infra/web", &[rule("/blog", "blog", true)]));
        cluster.apply(deletion(Kind::HttpRoute, "shop/admin"));
        finish_lists_except_of_blog(&mut cluster);
        assert_eq!(
            is_applied(&cluster, Kind::HttpRoute, &Name::new("shop", "admin")),
            !waits
        );
    }
}

#[test]
fn a_route_waits_for_the_creation_of_its_service_in_another_namespace() {
    let mut cluster = cluster_with([deletion(Kind::Service, "blog/app")]);
    cluster.apply(deletion(Kind::HttpRoute, "blog/site"));
    cluster.apply(object(
        Kind::Service,
        "blog/app",
        &json!({"ports": [{"port": 80}]}),
    ));
    cluster.apply(route("shop/site", "infra/web", &[rule("/", "blog", false)]));
    finish_lists_except_of_blog(&mut cluster);
    assert_eq!(served(&cluster, ["/"]), [open("shop")]);
    cluster.settle();
    assert_eq!(served(&cluster, ["/"]), [open("blog")]);
}

#[test]
fn a_gateway_that_keeps_its_listeners_closes_no_route_of_a_denied_namespace() {
    for (field, value) in [
        ("allowedListeners", json!({"namespaces": {"from": "Same"}})),
        ("tls", json!({"frontend": {"default": {}}})),
        (
            "listeners",
            json!([{"name": "renamed", "port": 80, "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "All"}}}]),
        ),
    ] {
        let mut cluster = cluster_with([]);
        let mut spec = gateway("infra/web", "All", &[80]).2.unwrap().to_value()["spec"].take();
        spec[field] = value;
        cluster.apply(object(Kind::Gateway, "infra/web", &spec));
        cluster.deny_lists("blog");
        finish_lists_except_of_blog(&mut cluster);
        cluster.node.stall();
        assert!(
            is_applied(&cluster, Kind::Gateway, &Name::new("infra", "web")),
            "{field}"
        );
        assert_eq!(served(&cluster, ["/blog"]), [open("blog")], "{field}");
    }
}

#[test]
fn a_deletion_from_a_list_waits_for_the_creations_in_that_list() {
    let mut cluster = Cluster::new(false);
    for edit in [
        policy("shop/keys", &[]),
        policy("blog/keys", &[]),
        admin_route("shop", true),
    ] {
        cluster.apply(edit);
    }
    cluster.settle();
    for edit in [admin_route("blog", true), deletion(Kind::HttpRoute, "shop/admin")] {
        write(&mut cluster.server, edit);
    }
    cluster.deliver(Kind::HttpRoute, "shop");
    cluster.advance_lists("shop");
    // This pair of changes makes `blog` wait for one more list.
    cluster.apply(route("blog/site", "infra/web", &[rule("/blog", "blog", false)]));
    cluster.apply(policy("blog/keys", &["site"]));
    cluster.advance_lists("shop");
    assert_eq!(served(&cluster, ["/admin"]), [protected("shop")]);
    cluster.settle();
}

/// The lists of the two namespaces never end at the same time, and `blog` changes a route during each.
#[test]
fn namespaces_that_wait_for_each_other_apply_during_a_stream_of_changes() {
    let mut cluster = cluster_with([policy("infra/all", &["web"])]);
    cluster.apply(route("blog/site", "infra/web", &[rule("/blog", "blog", true)]));
    for step in 0..8 {
        cluster.apply(route(
            "blog/site",
            "infra/web",
            &[rule(&format!("/blog{step}"), "blog", true)],
        ));
        if step == 0 {
            cluster.apply(deletion(Kind::RoutePolicy, "infra/all"));
        }
        cluster.advance_lists("blog");
        cluster.finish_lists("infra");
    }
    assert!(is_applied(
        &cluster,
        Kind::RoutePolicy,
        &Name::new("infra", "all")
    ));
}

#[test]
fn a_changed_gateway_closes_a_stalled_namespace_only_on_its_new_listeners() {
    let mut cluster = cluster_with([]);
    let served = |cluster: &Cluster| answers(&cluster.served(), [(80, "/blog"), (81, "/"), (81, "/blog")]);
    cluster.apply(gateway("infra/web", "All", &[80, 81]));
    finish_lists_except_of_blog(&mut cluster);
    assert_eq!(
        served(&cluster),
        [open("blog"), Answer::NotFound, Answer::NotFound]
    );
    cluster.node.stall();
    assert_eq!(served(&cluster), [open("blog"), open("shop"), Answer::Closed]);
    cluster.settle();
    assert_eq!(served(&cluster), [open("blog"), open("shop"), open("blog")]);
}

/// Applies `before`, lets `blog` withdraw `/blog` while its lists do not end, and applies `after`. Returns whether that change waits,
/// and whether `/blog` is closed once `blog` has stalled. The other routes must be served throughout.
fn overtake_blog(before: Edit, after: Edit) -> [bool; 2] {
    let news = route("blog/news", "infra/web", &[rule("/news", "blog", false)]);
    let mut cluster = cluster_with([before, news]);
    let (kind, name) = (after.0, after.1.clone());
    cluster.apply(route(
        "blog/site",
        "infra/web",
        &[rule("/blog/public", "blog", false)],
    ));
    cluster.apply(after);
    finish_lists_except_of_blog(&mut cluster);
    let waits = !is_applied(&cluster, kind, &name);
    assert!(!served(&cluster, ["/", "/news", "/blog"]).contains(&Answer::Closed));
    cluster.node.stall();
    assert!(is_applied(&cluster, kind, &name) && !served(&cluster, ["/", "/news"]).contains(&Answer::Closed));
    [waits, served(&cluster, ["/blog"]) == [Answer::Closed]]
}

#[test]
fn a_shared_policy_waits_and_closes_the_changed_routes_only_if_it_may_admit_more() {
    let on_gateway = |kind, gateway: &str, mut spec: Value| {
        spec["targetRefs"] =
            json!([{"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": gateway}]);
        object(kind, "infra/all", &spec)
    };
    let limit = |gateway, rule: Value| on_gateway(Kind::LimitPolicy, gateway, json!({"rules": [rule]}));
    let settings = |spec| on_gateway(Kind::RoutePolicy, "web", spec);
    let (first, second) = ("192.0.2.1", "192.0.2.2");
    let denying = limit("web", json!({"windows": "5/hour", "deny": first}));
    let keys = settings(json!({"auth": "on", "readBody": "1KiB"}));
    let plugin = |plugin: &str, config| {
        let global =
            json!({"labels": {"global": "true"}, "annotations": {"kubernetes.io/ingress.class": "weir"}});
        manifest(
            Kind::KongClusterPlugin,
            "",
            "all",
            json!({"metadata": global, "plugin": plugin, "config": config}),
        )
    };
    for (before, after, may_admit_more) in [
        (
            &denying,
            limit("web", json!({"windows": "9/hour", "deny": [second, first]})),
            false,
        ),
        (
            &denying,
            limit("web", json!({"windows": "5/hour", "deny": second})),
            true,
        ),
        (
            &denying,
            limit("web", json!({"windows": "5/hour", "deny": first, "for": second})),
            true,
        ),
        (
            &denying,
            limit("other", json!({"windows": "5/hour", "deny": first})),
            true,
        ),
        (&keys, settings(json!({"auth": "on", "readBody": "2KiB"})), false),
        (&keys, settings(json!({"auth": "off"})), true),
        (&keys, deletion(Kind::RoutePolicy, "infra/all"), true),
        (
            &plugin("key-auth", json!({})),
            deletion(Kind::KongClusterPlugin, "/all"),
            true,
        ),
        (
            &plugin("rate-limiting", json!({"hour": 5})),
            plugin("rate-limiting", json!({"hour": 9})),
            false,
        ),
    ] {
        assert_eq!(
            overtake_blog(before.clone(), after.clone()),
            [may_admit_more; 2],
            "{after:?}"
        );
    }
}

#[test]
fn a_class_waits_only_for_the_namespaces_that_it_adopts() {
    let class = json!({"controllerName": ControllerOptions::default().controller});
    for (owner, is_applied) in [("blog", false), ("shop", true)] {
        let other = object(
            Kind::Gateway,
            &format!("{owner}/other"),
            &json!({"gatewayClassName": "new"}),
        );
        let mut cluster = cluster_with([other]);
        cluster.apply(object(Kind::GatewayClass, "/new", &class));
        finish_lists_except_of_blog(&mut cluster);
        let has_class = cluster
            .served()
            .get(Kind::GatewayClass, &Name::new("", "new"))
            .is_some();
        assert_eq!(has_class, is_applied);
    }
}

#[test]
fn a_waiting_gateway_outdates_only_its_own_namespace() {
    let mut cluster = cluster_with([]);
    cluster.apply(gateway("blog/web", "Same", &[80]));
    let meta = cluster.node.store.meta();
    assert_eq!(
        (meta.is_up_to_date, meta.outdated_namespaces),
        (true, ["blog".to_owned()].into())
    );
    cluster.settle();
    assert!(cluster.node.store.meta().outdated_namespaces.is_empty());
}

#[test]
fn a_stall_closes_no_deleted_route_of_a_namespace_that_has_just_begun_to_wait() {
    let mut cluster = cluster_with([]);
    cluster.apply(deletion(Kind::HttpRoute, "blog/site"));
    cluster.node.now += STALL_TIMEOUT;
    cluster.apply(deletion(Kind::HttpRoute, "shop/site"));
    let now = cluster.node.now;
    let stall = cluster.node.store.close_stalled_namespaces(now, STALL_TIMEOUT);
    assert_eq!(stall, (["blog".to_owned()].into(), Some(now + STALL_TIMEOUT)));
    assert_eq!(served(&cluster, ["/", "/blog"]), [open("shop"), Answer::Closed]);
}
