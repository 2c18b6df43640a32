//! A `KongConsumer` cannot remove protection from a route, and a missing credential cannot lift a `deny` list.

use serde_json::{Value, json};

use crate::tests::{Cluster, assert_valid_config, json_array_items};

/// Returns a route in `namespace` that references the plugin `p`.
fn route_with_plugin_yaml(namespace: &str) -> String {
    format!(
        "
- {{kind: HTTPRoute, namespace: {namespace}, name: a, annotations: {{konghq.com/plugins: p}},
    spec: {{parentRefs: [{{name: all, namespace: infra}}], hostnames: [{namespace}.test], rules: [{{backendRefs: [{{name: one, port: 8080}}]}}]}}}}"
    )
}

/// Returns the cluster plugin `p`, and a consumer or group in the namespace `app` that references it.
fn plugin_and_referrer_yaml(plugin: &str, kind: &str) -> String {
    format!(
        "
- {{kind: KongClusterPlugin, namespace: '', name: p, plugin: {plugin}}}
- {{kind: {kind}, namespace: app, name: u, username: u, annotations: {{konghq.com/plugins: p}}}}"
    )
}

const CONSUMER_KINDS: [&str; 2] = ["KongConsumer", "KongConsumerGroup"];
const IP_ALLOWLIST_PLUGIN: &str = "ip-restriction, config: {allow: [10.0.0.0/8]}";

#[test]
fn an_access_plugin_stays_on_its_routes_for_all_clients() {
    for (plugin, pointer, expected) in [
        (
            IP_ALLOWLIST_PLUGIN,
            "/ip_restriction/allow",
            json!(["10.0.0.0/8"]),
        ),
        ("oidc", "/respond/status", json!(503)),
        (
            "request-termination, config: {status_code: 403}",
            "/respond/status",
            json!(403),
        ),
    ] {
        for kind in CONSUMER_KINDS {
            let cluster = Cluster::new(
                &(route_with_plugin_yaml("app")
                    + &route_with_plugin_yaml("web")
                    + &plugin_and_referrer_yaml(plugin, kind)),
            );
            for name in ["http_app_a_0", "http_web_a_0"] {
                assert_eq!(
                    cluster.proxy_route_named(name).pointer(pointer),
                    Some(&expected),
                    "{plugin}"
                );
            }
            assert!(
                cluster.unenforced().contains(&format!("{kind} app/u")),
                "{plugin}"
            );
        }
    }
}

#[test]
fn a_consumer_with_an_access_plugin_of_its_own_is_left_out() {
    let cluster = Cluster::new(&plugin_and_referrer_yaml(IP_ALLOWLIST_PLUGIN, "KongConsumer"));
    assert_eq!(cluster.config_document["consumers"], Value::Null);
}

#[test]
fn a_limit_is_scoped_only_on_routes_in_the_namespace_of_the_consumer() {
    let auth = "
- {kind: KongClusterPlugin, namespace: '', name: key, labels: {global: 'true'}, plugin: key-auth}";
    for kind in CONSUMER_KINDS {
        let limit = plugin_and_referrer_yaml("rate-limiting, config: {minute: 5}", kind);
        let cluster =
            Cluster::new(&(route_with_plugin_yaml("app") + &route_with_plugin_yaml("web") + &limit + auth));
        let rules = json_array_items(&cluster.config_document["rules"]);
        let scopes: Vec<_> = rules
            .iter()
            .map(|rule| (rule.get("for").is_some(), rule["route"].clone()))
            .collect();
        assert_eq!(
            scopes,
            [(true, json!(["http_app_a_0"])), (false, json!(["http_web_a_0"]))],
            "{kind}"
        );
        assert_valid_config(&cluster, kind);
    }
}

#[test]
fn a_transformer_stays_on_routes_in_other_namespaces() {
    let plugin = plugin_and_referrer_yaml(
        "request-transformer, config: {remove: {headers: [x-a]}}",
        "KongConsumer",
    );
    let cluster = Cluster::new(&(route_with_plugin_yaml("web") + &plugin));
    assert_eq!(
        cluster.proxy_route_named("http_web_a_0")["request_headers"]["remove"],
        json!(["x-a"])
    );
}

/// Returns a cluster with a route that has an ACL `deny` list, and a consumer with an API key and the credential `second`.
fn cluster_with_extra_credential(second: &str, auth: &str) -> Cluster {
    Cluster::new(&format!(
        "{}
- {{kind: KongPlugin, name: p, plugin: acl, config: {{deny: [banned]}}}}
- {{kind: KongPlugin, name: auth, plugin: key-auth, config: {{{auth}}}}}
- {{kind: KongConsumer, name: u, username: u, credentials: [key, second]}}
- {{kind: Secret, name: key, labels: {{konghq.com/credential: key-auth}}, data: {{key: c2VjcmV0}}}}
- {{kind: Secret, {second}}}",
        route_with_plugin_yaml("infra").replace("plugins: p", "plugins: 'p, auth'")
    ))
}

#[test]
fn a_consumer_that_may_have_lost_an_acl_group_cannot_authenticate() {
    for (second, can_authenticate) in [
        (
            "name: second, labels: {konghq.com/credential: acl}, data: {group: YmFubmVk}",
            true,
        ),
        ("name: second, labels: {konghq.com/credential: key-auth}", true),
        ("name: unrelated", false),
        ("name: second, data: {group: YmFubmVk}", false),
        (
            "name: second, labels: {konghq.com/credential: acl}, data: {typo: YmFubmVk}",
            false,
        ),
    ] {
        let cluster = cluster_with_extra_credential(second, "");
        let consumer = &cluster.config_document["consumers"][0];
        assert_eq!(consumer["name"], "u");
        assert_eq!(consumer.get("keys").is_some(), can_authenticate, "{second}");
        assert!(
            can_authenticate || cluster.unenforced() == ["KongConsumer infra/u"],
            "{second}"
        );
        assert_valid_config(&cluster, second);
    }
}

#[test]
fn an_anonymous_consumer_that_may_have_lost_an_acl_group_admits_nobody() {
    let cluster = cluster_with_extra_credential("name: unrelated", "anonymous: u");
    let route = cluster.proxy_route_named("http_infra_a_0");
    let requires_key = route["auth"].is_object() && route["auth"].get("anonymous").is_none();
    assert!(requires_key || route["respond"]["status"] == 503, "{route}");
    assert_eq!(cluster.config_document["consumers"], Value::Null);
}

#[test]
fn a_consumer_cannot_authenticate_while_a_plugin_of_its_own_or_its_group_is_missing() {
    let plugin = "
- {kind: KongPlugin, name: gone, plugin: rate-limiting, config: {minute: 5}}";
    for (of_consumer, of_group) in [("gone", ""), ("", "gone")] {
        let objects = format!(
            "{}
- {{kind: KongPlugin, name: p, plugin: key-auth}}
- {{kind: KongConsumerGroup, name: g, annotations: {{konghq.com/plugins: '{of_group}'}}}}
- {{kind: KongConsumer, name: u, username: u, credentials: [key], consumerGroups: [g], annotations: {{konghq.com/plugins: '{of_consumer}'}}}}
- {{kind: KongConsumer, name: v, username: v, credentials: [other]}}
- {{kind: Secret, name: key, labels: {{konghq.com/credential: key-auth}}, data: {{key: c2VjcmV0}}}}
- {{kind: Secret, name: other, labels: {{konghq.com/credential: key-auth}}, data: {{key: b3RoZXI=}}}}",
            route_with_plugin_yaml("infra")
        );
        let with_keys = |cluster: &Cluster| -> Vec<Value> {
            let consumers = json_array_items(&cluster.config_document["consumers"]).into_iter();
            consumers
                .filter(|one| one.get("keys").is_some())
                .map(|one| one["name"].clone())
                .collect()
        };
        let cluster = Cluster::new(&objects);
        assert_eq!(with_keys(&cluster), ["v"]);
        assert!(cluster.unenforced().contains(&"KongConsumer infra/u".to_owned()));
        assert_eq!(with_keys(&Cluster::new(&(objects + plugin))), ["u", "v"]);
    }
}

#[test]
fn a_vault_reference_is_no_api_key() {
    // The key is `{vault://env/key}` in base64.
    let second =
        "name: second, labels: {konghq.com/credential: key-auth}, data: {key: e3ZhdWx0Oi8vZW52L2tleX0=}";
    let cluster = cluster_with_extra_credential(second, "");
    assert_eq!(cluster.config_document["consumers"], Value::Null);
    assert_eq!(cluster.unenforced(), ["KongConsumer infra/u"]);
}

#[test]
fn literal_header_values_of_plugins_stay_literal() {
    let plugin = "
- {kind: KongPlugin, name: p, plugin: request-transformer, config: {add: {querystring: ['{vault://env/key}'],
    headers: ['x-a:${env:HOME} $HOME', 'x-b:$(headers.a']}}}";
    let cluster = Cluster::new(&(route_with_plugin_yaml("infra") + plugin));
    let route = cluster.proxy_route_named("http_infra_a_0");
    let expected = json!({
        "default": {"x-a": "${env:HOME} $HOME", "x-b": "$('$(')headers.a"},
    });
    assert_eq!(route["request_headers"], expected);
    assert_eq!(route["request_query"], Value::Null);
    assert_valid_config(&cluster, "literal values");
}
