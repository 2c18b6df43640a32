//! The counters of a limit depend only on its policy and its target.

use std::collections::BTreeSet;

use weir_rules::{CountBy, KeyPart, LlmTokens, RuleScope};

use crate::tests::Cluster;
use crate::tests::ingress::nginx::{ingress_yaml, nginx_cluster_with};

const RATE_LIMITED_OBJECTS_YAML: &str = "
- {kind: Service, name: one, annotations: {konghq.com/plugins: service}, spec: {ports: [{port: 8080}, {port: 9090}]}}
- {kind: KongPlugin, name: service, plugin: rate-limiting, config: {minute: 5}}
- {kind: KongPlugin, name: route, plugin: rate-limiting, config: {minute: 5}}
- {kind: Gateway, name: g, spec: {gatewayClassName: weir, listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}]}}
- {kind: HTTPRoute, name: a, annotations: {konghq.com/plugins: route}, spec: {parentRefs: [{name: g}], hostnames: [a.test, b.test],
    rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: LimitPolicy, name: service, spec: {targetRefs: [{kind: Service, name: one}], rules: [{name: all, windows: 5/minute}]}}
- {kind: LimitPolicy, name: both, spec: {targetRefs: [{kind: Service, name: one}, {kind: Service, name: two}], rules: [{by: upstream, windows: 5/minute}]}}
- {kind: LimitPolicy, name: route, spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], rules: [{name: each, by: route, windows: 5/minute}]}}
";

/// Returns the counters of each proxy route whose name starts with `prefix`: rule names with their route or upstream keys.
fn counter_keys_per_route(cluster: &Cluster, prefix: &str) -> BTreeSet<BTreeSet<String>> {
    let config = crate::translate::pipeline::translate(&cluster.objects, &cluster.options)
        .configuration
        .unwrap();
    let names = &config.counter_names;
    let routes = config
        .routes
        .iter()
        .filter(|route| route.name.starts_with(prefix));
    let of_route = routes.filter_map(|route| {
        let upstream = route.upstream()?;
        let rules = config.limits.rules.iter().filter(|rule| match &rule.scope {
            RuleScope::Routes(routes) => routes.contains(&route.name),
            RuleScope::Upstream(name) => {
                names.upstream_rule_group(name) == names.upstream_rule_group(upstream)
            }
            RuleScope::Everything => true,
        });
        let key = |part: &KeyPart| match part {
            KeyPart::CountBy(CountBy::Route) => names.route_counter_key(&route.name).to_owned(),
            KeyPart::CountBy(CountBy::Upstream) => names.upstream_counter_key(upstream).to_owned(),
            other => other.to_string(),
        };
        let rules = rules.filter(|rule| !rule.name.contains("unrelated"));
        Some(
            rules
                .map(|rule| {
                    format!(
                        "{} {}",
                        rule.name,
                        rule.count_by
                            .key_parts()
                            .iter()
                            .map(key)
                            .collect::<Vec<_>>()
                            .join("+")
                    )
                })
                .collect(),
        )
    });
    of_route.collect()
}

#[test]
fn other_objects_and_connection_settings_neither_reset_nor_split_a_counter() {
    let plain = ingress_yaml("plain", "", "c.test/ one", "");
    let mut cluster = nginx_cluster_with(&[RATE_LIMITED_OBJECTS_YAML.to_owned(), plain]);
    let before = ["http_infra_a", "ingress_"].map(|prefix| counter_keys_per_route(&cluster, prefix));
    assert_eq!(
        before
            .each_ref()
            .map(|sets| sets.iter().map(BTreeSet::len).collect::<Vec<_>>()),
        [[4], [3]]
    );
    for change in [
        ingress_yaml("slow", "proxy-read-timeout: '300'", "d.test/ one", ""),
        ingress_yaml("secure", "backend-protocol: GRPCS, affinity: cookie", "e.test/ one", ""),
        ingress_yaml("plain", "proxy-connect-timeout: '3', canary: 'false'", "c.test/ one", ""),
        "- {kind: HTTPRoute, name: port, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 9090}, {name: two, port: 8080}]}]}}".to_owned(),
        "- {kind: LimitPolicy, name: unrelated, spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: g, sectionName: a}], rules: [{windows: 9/minute}]}}".to_owned(),
        "- {kind: HTTPRoute, name: wide, spec: {parentRefs: [{name: g}], hostnames: ['*.test'], rules: [{}]}}".to_owned(),
        "- {kind: BackendTLSPolicy, name: p, spec: {targetRefs: [{kind: Service, name: one}], validation: {hostname: one.test, wellKnownCACertificates: System}}}".to_owned(),
        "- {kind: Gateway, name: g, spec: {gatewayClassName: weir, tls: {backend: {clientCertificateRef: {name: cert}}},
    listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}, {name: c, port: 81, protocol: HTTP, hostname: b.test}]}}".to_owned(),
    ] {
        cluster.upsert_objects(&change);
        cluster.reconcile();
        assert_eq!(["http_infra_a", "ingress_"].map(|prefix| counter_keys_per_route(&cluster, prefix)), before, "{change}");
    }
}

#[test]
fn a_canary_header_does_not_give_a_client_a_second_counter() {
    let cluster = nginx_cluster_with(&[
        ingress_yaml("main", "", "a.test/ one", ""),
        ingress_yaml("canary", "canary: 'true', canary-by-header: x-canary", "a.test/ two", ""),
        "- {kind: LimitPolicy, name: p, spec: {targetRefs: [{group: networking.k8s.io, kind: Ingress, name: main}], rules: [{by: route+ip, windows: 5/minute}]}}".to_owned(),
    ]);
    assert_eq!(counter_keys_per_route(&cluster, "ingress_").len(), 1);
}

#[test]
fn a_service_keeps_its_limit_if_one_of_its_upstreams_is_rejected() {
    let mut cluster = nginx_cluster_with(&[
        RATE_LIMITED_OBJECTS_YAML.to_owned(),
        ingress_yaml("slow", "proxy-read-timeout: '300'", "d.test/ one", ""),
    ]);
    let before = counter_keys_per_route(&cluster, "ingress_");
    cluster.options.reserved_names = [("upstreams", ["infra_one_8080".to_owned()].into())].into();
    assert_eq!(counter_keys_per_route(&cluster, "ingress_"), before);
}

#[test]
fn a_policy_keeps_the_prices_of_its_models() {
    let policy = "
- {kind: LimitPolicy, name: llm, spec: {targetRefs: [{kind: Service, name: one}], rules: [{name: budget, windows: 1M/month,
    hits: {usage: cost, all: 50, prices: {gpt-4.1_myModel: {input: 2, cacheRead: 0.000001, output: 10}, other: {input: 9, output: 9}}}}]}}
";
    let cluster = nginx_cluster_with(&[ingress_yaml("web", "", "a.test/ one", ""), policy.to_owned()]);
    let config = crate::translate::pipeline::translate(&cluster.objects, &cluster.options)
        .configuration
        .unwrap();
    let tokens = LlmTokens {
        input: 100,
        cache_read: 3_000_000,
        cache_write: 0,
        output: 1,
    };
    let cost = config.limits.rules[0].llm_token_cost.as_ref().unwrap();
    assert_eq!(
        cost.hits_and_unpriced_model(&[("gpt-4.1_myModel-1".to_owned(), tokens)])
            .0,
        213
    );
}
