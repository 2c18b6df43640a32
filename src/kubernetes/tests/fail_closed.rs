//! An error never removes the valid parts of a limit, access rules fail closed, and both are reported.

use serde_json::{Value, json};

use super::{Cluster, json_array_items, json_to_text};

const ROUTE_YAML: &str = "
- {kind: HTTPRoute, name: a, annotations: {konghq.com/plugins: 'PLUGINS'}, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: other, spec: {parentRefs: [{name: all}], rules: [{backendRefs: [{name: two, port: 8080}]}]}}
";

fn limit_policy_yaml(name: &str, (kind, target): (&str, &str), rules: &str) -> String {
    format!(
        "- {{kind: LimitPolicy, name: {name}, spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: {kind}, name: {target}}}], rules: [{rules}]}}}}\n"
    )
}

fn cluster_with_policy(rules: &str) -> Cluster {
    Cluster::new(&(ROUTE_YAML.replace("PLUGINS", "") + &limit_policy_yaml("p", ("HTTPRoute", "a"), rules)))
}

fn configured_rule_windows(cluster: &Cluster) -> Vec<String> {
    let rules = json_array_items(&cluster.config_document["rules"]);
    let windows = rules.iter().flat_map(|rule| json_array_items(&rule["windows"]));
    windows.map(|window| json_to_text(&window)).collect()
}

#[test]
fn the_valid_parts_of_a_policy_are_enforced() {
    for (rules, expected) in [
        ("{windows: [5/minute, 9/fortnight]}", &["5/minute"][..]),
        ("{windows: 9/fortnight}, {windows: 5/minute}", &["5/minute"]),
        ("{windows: 5/minute, typo: 1}", &["5/minute"]),
        (
            "{windows: 5/minute, by: nonsense, exempt: [nobody]}",
            &["5/minute"],
        ),
        (
            "{windows: 5/minute, overrides: [{name: a, for: 'consumer:gone', windows: 9/minute}]}",
            &["5/minute"],
        ),
        (
            "{name: a, windows: 5/minute}, {name: a, windows: 6/minute}",
            &["5/minute", "6/minute"],
        ),
        ("{name: 'a b', windows: 5/minute}", &["5/minute"]),
    ] {
        let cluster = cluster_with_policy(rules);
        assert_eq!(configured_rule_windows(&cluster), expected, "{rules}");
        let told = "a: Accepted Enforced=PartiallyEnforced PartiallyInvalid(Invalid)";
        assert_eq!(cluster.summarize_conditions_of("LimitPolicy p"), told, "{rules}");
        assert_eq!(cluster.unenforced(), ["LimitPolicy infra/p"], "{rules}");
    }
    assert_eq!(cluster_with_policy("{windows: 5/minute}").unenforced(), [""; 0]);
}

/// Returns the limits of all rules, as the node would enforce them.
fn describe_enforced_limits(cluster: &Cluster) -> String {
    let config = crate::translate::pipeline::translate(&cluster.objects, &cluster.options)
        .configuration
        .unwrap();
    let rules = config.limits.rules.iter();
    let limits = rules.flat_map(|rule| rule.windows.iter().map(ToString::to_string));
    limits.collect::<Vec<_>>().join(", ")
}

#[test]
fn a_policy_has_buckets_concurrency_queues_bans_and_billing_periods() {
    for (rule, expected) in [
        ("rate: 10/second, burst: 50", "10/second burst 50"),
        (
            "concurrent: 20, queue: {wait: 1s, requestsMax: 200}",
            "20 concurrent, queue 200 for 1s",
        ),
        (
            "windows: [100/month-from-15@Europe/Berlin], ban: {after: 20/minute, for: 10m}",
            "100/month-from-15@Europe/Berlin, ban 10m after 20/minute",
        ),
    ] {
        let cluster = cluster_with_policy(&format!("{{{rule}}}"));
        assert_eq!(describe_enforced_limits(&cluster), expected);
        assert_eq!(cluster.unenforced(), [""; 0], "{rule}");
    }
}

#[test]
fn an_invalid_burst_queue_or_ban_leaves_the_other_limits_enforced() {
    for (rule, expected) in [
        ("rate: 10/second, burst: 0", "10/second burst 10"),
        ("rate: 1/day, burst: 32", "1/day burst 1"),
        ("rate: 9/fortnight, burst: 5, concurrent: 2", "2 concurrent"),
        ("concurrent: 2, queue: {wait: 1h, requestsMax: 5}", "2 concurrent"),
        (
            "concurrent: 2, queue: {wait: 1s, requestsMax: 0}",
            "2 concurrent, queue 1000 for 1s",
        ),
        ("windows: 5/minute, ban: {after: 20/minute, for: 32d}", "5/minute"),
        ("rate: 1/second, ban: {after: often, for: 1m}", "1/second burst 1"),
        ("windows: [5/minute, 100/month@Mars/Olympus]", "5/minute"),
    ] {
        let cluster = cluster_with_policy(&format!("{{{rule}}}"));
        assert_eq!(describe_enforced_limits(&cluster), expected, "{rule}");
        let told = "a: Accepted Enforced=PartiallyEnforced PartiallyInvalid(Invalid)";
        assert_eq!(cluster.summarize_conditions_of("LimitPolicy p"), told, "{rule}");
        assert_eq!(cluster.unenforced(), ["LimitPolicy infra/p"], "{rule}");
    }
}

#[test]
fn a_bucket_in_a_bounded_cluster_is_reported() {
    for (rule, expected, reported) in [
        ("rate: 10/second, burst: 50", "", 1),
        (
            "rate: 10/second, burst: 50, concurrent: 2, windows: 5/minute",
            "5/minute",
            1,
        ),
        (
            "rate: 10/second, burst: 50, mode: gossip",
            "10/second burst 50",
            0,
        ),
    ] {
        let mut cluster = Cluster::new(&ROUTE_YAML.replace("PLUGINS", ""));
        cluster.options.mode = "bounded".to_owned();
        cluster.upsert_objects(&limit_policy_yaml(
            "p",
            ("HTTPRoute", "a"),
            &format!("{{{rule}}}"),
        ));
        cluster.reconcile();
        assert_eq!(
            (
                describe_enforced_limits(&cluster).as_str(),
                cluster.unenforced().len()
            ),
            (expected, reported),
            "{rule}"
        );
    }
}

#[test]
fn a_deny_list_is_enforced_or_its_routes_are_closed() {
    for (rule, deny) in [
        ("windows: 9/fortnight, deny: [10.0.0.0/8]", json!(["10.0.0.0/8"])),
        (
            "windows: 5/minute, deny: [10.0.0.0/8, 10.1.0.0/16]",
            json!(["10.0.0.0/8"]),
        ),
        ("windows: 5/minute, deny: [10.0.0.0/8, 10.0.0.0/33]", Value::Null),
        ("windows: 5/minute, deny: 'addresses:ranges.txt'", Value::Null),
        (
            "windows: 5/minute, deny: [10.0.0.0/8], matches: [{path: /a}, {pathRegex: '('}]",
            Value::Null,
        ),
        ("windows: 5/minute, deny: [0.0.0.0/0, '::/0']", Value::Null),
        (
            "windows: 5/minute, for: nonsense, deny: [10.0.0.0/8]",
            Value::Null,
        ),
    ] {
        let cluster = cluster_with_policy(&format!("{{{rule}}}"));
        if deny.is_null() {
            assert_eq!(
                cluster.simulate_request("infra_same_80", "a.test/"),
                "503",
                "{rule}"
            );
        } else {
            assert_eq!(
                cluster.simulate_request("infra_same_80", "a.test/"),
                "infra_one_8080",
                "{rule}"
            );
            assert_eq!(cluster.config_document["rules"][0]["deny"], deny, "{rule}");
        }
        assert_eq!(
            cluster.simulate_request("infra_all_80", "a.test/"),
            "infra_two_8080"
        );
        assert_eq!(cluster.unenforced(), ["LimitPolicy infra/p"], "{rule}");
    }
}

#[test]
fn an_invalid_policy_does_not_override_a_default() {
    let mut cluster = cluster_with_policy("{windows: 9/fortnight}");
    cluster.upsert_objects(&limit_policy_yaml(
        "platform",
        ("Gateway", "same"),
        "{default: true, windows: 5/minute}",
    ));
    cluster.reconcile();
    assert_eq!(configured_rule_windows(&cluster), ["5/minute"]);
}

#[test]
fn a_missing_target_is_reported() {
    for target in ["gone", "a, sectionName: gone"] {
        let objects = ROUTE_YAML.replace("PLUGINS", "")
            + &limit_policy_yaml("p", ("HTTPRoute", target), "{windows: 5/minute}");
        assert_eq!(Cluster::new(&objects).unenforced(), ["LimitPolicy infra/p"]);
    }
}

#[test]
fn the_valid_parts_of_a_rate_limiting_plugin_are_enforced() {
    for (mode, plugin) in [
        ("bounded", "config: {minute: 5, day: 1000}"),
        ("gossip", "config: {minute: 5, hour: many}"),
        ("gossip", "config: {minute: 5, policy: nonsense}"),
        ("gossip", "config: {minute: 5, limit_by: header}"),
        (
            "gossip",
            "config: {minute: 5}, configPatches: [{path: /redis/password, valueFrom: {secretKeyRef: {name: gone, key: a}}}]",
        ),
    ] {
        let mut cluster = Cluster::new(&ROUTE_YAML.replace("PLUGINS", "p"));
        cluster.options.mode = mode.to_owned();
        cluster.upsert_objects(&format!(
            "- {{kind: KongPlugin, name: p, plugin: rate-limiting, {plugin}}}"
        ));
        cluster.reconcile();
        assert_eq!(configured_rule_windows(&cluster), ["5/minute"], "{plugin}");
        assert_eq!(
            cluster.summarize_conditions_of("KongPlugin p"),
            "Programmed PartiallyInvalid(Invalid)",
            "{plugin}"
        );
        assert_eq!(cluster.unenforced(), ["KongPlugin infra/p"], "{plugin}");
    }
}

#[test]
fn an_inactive_plugin_of_a_route_does_not_override_that_of_its_service() {
    for plugin in ["disabled: true, config: {minute: 9}", "config: {minute: many}"] {
        let cluster = Cluster::new(&format!(
            "{}
- {{kind: Service, name: one, annotations: {{konghq.com/plugins: q}}, spec: {{ports: [{{port: 8080}}]}}}}
- {{kind: KongPlugin, name: p, plugin: rate-limiting, {plugin}}}
- {{kind: KongPlugin, name: q, plugin: rate-limiting, config: {{minute: 5}}}}",
            ROUTE_YAML.replace("PLUGINS", "p")
        ));
        assert_eq!(configured_rule_windows(&cluster), ["5/minute"], "{plugin}");
    }
}

#[test]
fn access_plugins_that_cannot_be_enforced_close_their_route_and_are_reported() {
    let plugins = "
- {kind: KongPlugin, name: ldap, plugin: ldap-auth}
- {kind: KongPlugin, name: custom, plugin: company-sso}
- {kind: KongPlugin, name: allow, plugin: ip-restriction, config: {allow: [10.0.0.0/8]}}
- {kind: KongPlugin, name: deny, plugin: ip-restriction, config: {deny: [10.1.0.0/16]}}";
    for (named, reported) in [
        ("ldap", "KongPlugin infra/ldap"),
        ("custom", "KongPlugin infra/custom"),
        ("gone", "HTTPRoute infra/a"),
        ("allow, deny", "HTTPRoute infra/a"),
    ] {
        let cluster = Cluster::new(&(ROUTE_YAML.replace("PLUGINS", named) + plugins));
        assert_eq!(
            cluster.simulate_request("infra_same_80", "a.test/"),
            "503",
            "{named}"
        );
        assert_eq!(cluster.unenforced(), [reported]);
    }
    assert_eq!(
        Cluster::new(&(ROUTE_YAML.replace("PLUGINS", "allow") + plugins)).unenforced(),
        [""; 0]
    );
}

#[test]
fn an_ingress_allowlist_is_enforced_under_both_names_or_closes_the_ingress() {
    for name in ["allowlist", "whitelist"] {
        let cluster = |range: &str| {
            Cluster::new(&format!(
                "- {{kind: IngressClass, namespace: '', name: weir, spec: {{controller: weir-gateway.github.io/gateway}}}}
- {{kind: Ingress, name: a, annotations: {{nginx.ingress.kubernetes.io/{name}-source-range: {range}}},
    spec: {{ingressClassName: weir, defaultBackend: {{service: {{name: one, port: {{number: 8080}}}}}}}}}}"
            ))
        };
        let route = cluster("10.0.0.0/8").proxy_route_named("ingress_infra_a_default");
        assert_eq!(route["ip_restriction"]["allow"], json!(["10.0.0.0/8"]));
        let invalid = cluster("nonsense");
        assert_eq!(invalid.simulate_request("weir_ingress__80", "a.test/"), "503");
        assert_eq!(invalid.unenforced(), ["Ingress infra/a"]);
    }
}
