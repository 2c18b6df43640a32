//! The places at which the queues of two namespaces meet.

use serde_json::{Value, json};
use weir_kubernetes::{ControllerOptions, Kind, Name};

use super::cluster::{Answer, Cluster, Edit, answers, deletion, gateway, object, policy, route, rule};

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

fn finish_lists_except_of_blog(cluster: &mut Cluster) {
    for namespace in ["infra", "shop"] {
        cluster.finish_lists(namespace);
    }
}

fn manifest(kind: Kind, namespace: &str, name: &str, object: Value) -> Edit {
    (kind, Name::new(namespace, name), Some(object.into()))
}

#[test]
fn a_rule_that_moves_to_a_slow_namespace_is_closed_until_it_arrives() {
    let admin = |namespace| {
        route(
            &format!("{namespace}/admin"),
            "infra/web",
            &[rule("/admin", namespace, true)],
        )
    };
    let mut cluster = cluster_with([admin("shop"), policy("shop/keys", &[])]);
    let served = |cluster: &Cluster| answers(&cluster.served(), 80, ["/admin", "/", "/blog"]);
    cluster.apply(admin("blog"));
    finish_lists_except_of_blog(&mut cluster);
    assert_eq!(served(&cluster), [protected("shop"), open("shop"), open("blog")]);
    cluster.apply(deletion(Kind::HttpRoute, "shop/admin"));
    finish_lists_except_of_blog(&mut cluster);
    assert_eq!(served(&cluster), [Answer::Closed, open("shop"), open("blog")]);
    cluster.settle();
    assert_eq!(served(&cluster), [protected("blog"), open("shop"), open("blog")]);
}

#[test]
fn a_changed_gateway_closes_a_slow_namespace_only_on_its_new_listeners() {
    let mut cluster = cluster_with([]);
    let served = |cluster: &Cluster| [80, 81].map(|port| answers(&cluster.served(), port, ["/", "/blog"]));
    cluster.apply(gateway("infra/web", "All", &[80, 81]));
    finish_lists_except_of_blog(&mut cluster);
    assert_eq!(
        served(&cluster),
        [[open("shop"), open("blog")], [open("shop"), Answer::Closed]]
    );
    cluster.settle();
    assert_eq!(served(&cluster)[1], [open("shop"), open("blog")]);
}

#[test]
fn the_end_of_a_gateways_policy_closes_only_a_namespace_that_still_waits() {
    for (is_slow, expected) in [(true, Answer::Closed), (false, protected("blog"))] {
        let mut cluster = cluster_with([policy("infra/all", &["web"])]);
        cluster.apply(route("blog/site", "infra/web", &[rule("/blog", "blog", true)]));
        cluster.apply(deletion(Kind::RoutePolicy, "infra/all"));
        if !is_slow {
            cluster.finish_lists("blog");
        }
        finish_lists_except_of_blog(&mut cluster);
        assert_eq!(
            answers(&cluster.served(), 80, ["/", "/blog"]),
            [open("shop"), expected]
        );
    }
}

#[test]
fn a_gateways_deny_list_waits_and_closes_a_slow_namespace_only_if_it_may_admit_more() {
    let deny_list = |gateway: &str, rules: &Value| {
        let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": gateway});
        let spec = json!({"targetRefs": [target], "rules": rules});
        object(Kind::LimitPolicy, "infra/all", &spec)
    };
    let limit = |deny: Value| json!({"windows": "5/hour", "deny": deny});
    let (first, second) = ("192.0.2.1", "192.0.2.2");
    let mut exempting = limit(json!(first));
    exempting["for"] = json!(second);
    for (gateway, rules, may_admit_more) in [
        ("web", json!([limit(json!([second, first]))]), false),
        ("web", json!([{"windows": "1/hour"}, limit(json!(first))]), false),
        ("web", json!([limit(json!(second))]), true),
        ("web", json!([exempting]), true),
        ("other", json!([limit(json!(first))]), true),
    ] {
        let mut cluster = cluster_with([deny_list("web", &json!([limit(json!(first))]))]);
        cluster.apply(route("blog/site", "infra/web", &[rule("/blog", "blog", true)]));
        cluster.apply(deny_list(gateway, &rules));
        let name = Name::new("infra", "all");
        let waits =
            cluster.served().get(Kind::LimitPolicy, &name) != cluster.server.get(Kind::LimitPolicy, &name);
        finish_lists_except_of_blog(&mut cluster);
        let is_closed = answers(&cluster.served(), 80, ["/blog"]) == [Answer::Closed];
        assert_eq!([waits, is_closed], [may_admit_more; 2], "{gateway}: {rules}");
    }
}

#[test]
fn the_end_of_a_shared_plugin_closes_a_namespace_that_still_waits() {
    let global =
        json!({"labels": {"global": "true"}, "annotations": {"kubernetes.io/ingress.class": "weir"}});
    for (plugin, config, expected) in [
        ("key-auth", json!({}), Answer::Closed),
        ("rate-limiting", json!({"hour": 5}), open("blog")),
    ] {
        let plugin = json!({"metadata": global, "plugin": plugin, "config": config});
        let mut cluster = cluster_with([manifest(Kind::KongClusterPlugin, "", "all", plugin)]);
        cluster.apply(route("blog/site", "infra/web", &[rule("/blog", "blog", true)]));
        cluster.apply(deletion(Kind::KongClusterPlugin, "/all"));
        assert_eq!(
            answers(&cluster.served(), 80, ["/", "/blog"]),
            [open("shop"), expected]
        );
    }
}

#[test]
fn a_route_waits_for_another_namespace_only_if_both_may_use_its_service() {
    for (is_granted, expected) in [(true, Answer::NotFound), (false, open("shop"))] {
        let mut cluster = cluster_with([deletion(Kind::HttpRoute, "shop/site")]);
        if !is_granted {
            cluster.apply(object(
                Kind::ReferenceGrant,
                "shop/app",
                &json!({"from": [], "to": []}),
            ));
            cluster.settle();
        }
        cluster.apply(route("blog/admin", "infra/web", &[rule("/admin", "shop", true)]));
        cluster.apply(route("shop/site", "infra/web", &[rule("/", "shop", false)]));
        finish_lists_except_of_blog(&mut cluster);
        assert_eq!(answers(&cluster.served(), 80, ["/admin"]), [expected]);
        cluster.settle();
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
    let (store, start) = (&mut cluster.node.store, crate::clock::now());
    let timeout = std::time::Duration::from_secs(10);
    for (namespace, arrival) in [("blog", start), ("shop", start + timeout)] {
        let source = super::WatchSource {
            kind: Kind::HttpRoute,
            namespace: Some(namespace.to_owned()),
        };
        store.apply(&source, super::SourceEvent::Deleted(Name::new(namespace, "site")));
        store.release_changes(arrival, |_, _| {});
    }
    let stall = store.close_stalled_namespaces(start + timeout, timeout);
    assert_eq!(stall, (["blog".to_owned()].into(), Some(start + 2 * timeout)));
    assert_eq!(
        answers(&cluster.served(), 80, ["/", "/blog"]),
        [open("shop"), Answer::Closed]
    );
}
