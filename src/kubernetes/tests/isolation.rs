//! One object affects only itself, and the older object wins a name conflict.

use serde_json::json;

use super::{Cluster, json_array_items, json_to_text};

#[test]
fn a_request_transformer_is_valid_on_any_route() {
    let plugins = "
- {kind: KongPlugin, name: p, plugin: request-transformer, config: {add: {headers: ['x-a:b']}, replace: {uri: /new}}}";
    let route = |rule: &str| {
        let cluster = Cluster::new(&format!(
            "- {{kind: HTTPRoute, name: a, annotations: {{konghq.com/plugins: p, konghq.com/strip-path: 'true'}},
    spec: {{parentRefs: [{{name: same}}], rules: [{{matches: [{{path: {{value: /old}}}}], {rule}}}]}}}}{plugins}"
        ));
        assert!(
            !cluster
                .summarize_conditions_of("HTTPRoute a")
                .contains("Unsupported"),
            "{rule}"
        );
        cluster.proxy_route_named("http_infra_a_0")
    };
    assert_eq!(
        route("backendRefs: [{name: one, port: 8080}]")["rewrite"],
        json!({"path": "/new"})
    );
    assert_eq!(
        route("backendRefs: [{name: gone, port: 8080}]")["respond"]["status"],
        500
    );
    let redirect = route("filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]");
    assert_eq!(redirect["redirect"]["scheme"], "https");
}

#[test]
fn the_older_consumer_keeps_its_name_and_its_key() {
    for (username, key) in [("app", "bmV3"), ("other", "b2xk")] {
        let cluster = Cluster::new(&format!(
            "
- {{kind: Secret, namespace: web, name: key, labels: {{konghq.com/credential: key-auth}}, data: {{key: b2xk}}}}
- {{kind: Secret, namespace: app, name: key, labels: {{konghq.com/credential: key-auth}}, data: {{key: {key}}}}}
- {{kind: KongConsumer, namespace: web, name: c, created: '2020-01-01T00:00:00Z', username: app, custom_id: old, credentials: [key]}}
- {{kind: KongConsumer, namespace: app, name: c, username: {username}, credentials: [key]}}"
        ));
        let consumers = json_array_items(&cluster.config_document["consumers"]);
        assert_eq!(
            consumers
                .iter()
                .map(|one| json_to_text(&one["custom_id"]))
                .collect::<Vec<_>>(),
            ["old"]
        );
        assert_eq!(
            cluster.summarize_conditions_of("KongConsumer web/c"),
            "Programmed"
        );
        assert_eq!(
            cluster.summarize_conditions_of("KongConsumer app/c"),
            "Programmed=Invalid"
        );
    }
}

#[test]
fn a_consumer_cannot_remove_authentication_from_a_route() {
    let cluster = Cluster::new(
        "
- {kind: KongClusterPlugin, namespace: '', name: auth, plugin: key-auth}
- {kind: HTTPRoute, name: a, annotations: {konghq.com/plugins: auth}, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: KongConsumer, namespace: app, name: c, username: c, annotations: {konghq.com/plugins: auth}}",
    );
    assert!(cluster.proxy_route_named("http_infra_a_0")["auth"].is_object());
    assert_eq!(cluster.unenforced(), ["KongConsumer app/c"]);
}

#[test]
fn names_and_ports_of_the_configuration_file_are_not_taken() {
    let mut cluster = Cluster::new(
        "
- {kind: KongClusterPlugin, namespace: '', name: default, labels: {global: 'true'}, plugin: rate-limiting, config: {minute: 5}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}",
    );
    cluster.options.reserved_names = [("rules", ["default".to_owned()].into())].into();
    cluster.options.reserved_ports = [10_000].into();
    cluster.reconcile();
    assert!(json_to_text(&cluster.config_document["rules"][0]["name"]).starts_with("default-"));
    let listeners = json_array_items(&cluster.config_document["listen"]);
    assert_eq!(listeners.len(), 3);
    assert!(listeners.iter().all(|one| one["address"] != "0.0.0.0:10000"));
}

#[test]
fn the_older_object_keeps_a_contested_rule_name_and_both_rules_are_enforced() {
    let cluster = Cluster::new(
        "
- {kind: Service, name: one, annotations: {konghq.com/plugins: p}, spec: {ports: [{port: 8080}]}}
- {kind: KongPlugin, name: p, created: '2020-01-01T00:00:00Z', plugin: rate-limiting, config: {minute: 5}}
- {kind: LimitPolicy, name: p, spec: {targetRefs: [{kind: Service, name: one}], rules: [{name: service, windows: 7/minute}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}",
    );
    let rules = json_array_items(&cluster.config_document["rules"]);
    let owner = rules
        .iter()
        .find(|rule| rule["name"] == "infra_p_service")
        .unwrap();
    assert_eq!((rules.len(), &owner["windows"]), (2, &json!(["5/minute"])));
}

#[test]
fn only_valid_and_permitted_references_of_managed_objects_are_loaded() {
    let cluster = Cluster::new(
        "
- {kind: Gateway, name: own, spec: {gatewayClassName: weir, listeners: [{name: a, port: 443, protocol: HTTPS,
    tls: {certificateRefs: [{name: own}, {name: cert, namespace: web}, {name: 'a,type=b'}]}}]}}
- {kind: Gateway, name: foreign, spec: {gatewayClassName: other, listeners: [{name: a, port: 443, protocol: HTTPS,
    tls: {certificateRefs: [{name: foreign}]}}]}}
- {kind: Ingress, name: foreign, spec: {ingressClassName: other, tls: [{secretName: foreign}]}}
- {kind: KongPlugin, name: p, plugin: cors, configFrom: {secretKeyRef: {namespace: web, name: config, key: a}}}
- {kind: KongClusterPlugin, namespace: '', name: p, plugin: cors, configFrom: {secretKeyRef: {namespace: '..', name: a, key: a}}}",
    );
    let references = crate::references(&cluster.objects, &cluster.options);
    let names: Vec<_> = references.iter().map(|(_, name)| name.to_string()).collect();
    assert_eq!(names, ["infra/config", "infra/own"]);
}
