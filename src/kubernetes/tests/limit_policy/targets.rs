//! The routes and Services that each `LimitPolicy` applies to.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::tests::{Cluster, assert_valid_config, json_array_items, json_to_text};

/// A Gateway with two listeners for different hosts, and routes to two Services.
const SHOP_OBJECTS_YAML: &str = "
- {kind: Gateway, name: shop, spec: {gatewayClassName: weir, listeners: [
    {name: any, port: 80, protocol: HTTP}, {name: vip, port: 80, protocol: HTTP, hostname: vip.test}]}}
- {kind: HTTPRoute, name: cart, spec: {parentRefs: [{name: shop}], rules: [
    {name: pay, matches: [{path: {value: /pay}}], backendRefs: [{name: one, port: 8080}]},
    {name: rest, backendRefs: [{name: two, port: 8080}]}]}}
- {kind: HTTPRoute, name: other, spec: {parentRefs: [{name: all}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
";

fn limit_policy_yaml(name: &str, targets: &str, rules: &str) -> String {
    format!("- {{kind: LimitPolicy, name: {name}, spec: {{targetRefs: [{targets}], rules: [{rules}]}}}}\n")
}

fn target_ref_yaml(kind: &str, name: &str, section: &str) -> String {
    let group = if kind == "Service" {
        "''"
    } else {
        "gateway.networking.k8s.io"
    };
    let section = if section.is_empty() {
        String::new()
    } else {
        format!(", sectionName: {section}")
    };
    format!("{{group: {group}, kind: {kind}, name: {name}{section}}}")
}

/// Summarizes each rate limit rule as its name and its scope, such as `2*pay 2*rest`. The scope is either an upstream, or the
/// number of proxy routes for each rule (`pay`, `rest`) of the `HTTPRoute` `cart`.
fn summarize_rate_limit_rules(cluster: &Cluster) -> Vec<String> {
    let rule = |rule: &Value| {
        let scope = [&rule["route"], &rule["upstream"]].map(json_array_items).concat();
        let mut parts = BTreeMap::<_, usize>::new();
        for name in scope.iter().map(json_to_text) {
            let part = ["pay", "rest"].into_iter().find(|part| name.contains(part));
            *parts.entry(part.map_or(name.clone(), str::to_owned)).or_default() += 1;
        }
        let parts: Vec<_> = parts
            .iter()
            .map(|(part, count)| format!("{count}*{part}"))
            .collect();
        format!("{}: {}", json_to_text(&rule["name"]), parts.join(" "))
    };
    json_array_items(&cluster.config_document["rules"])
        .iter()
        .map(rule)
        .collect()
}

#[test]
fn a_policy_limits_its_targets_and_reports_whether_it_is_enforced() {
    let limit = "{name: a, windows: 5/minute}";
    for (kind, name, section, expected) in [
        // Each listener gets a separate proxy route for each rule of the `HTTPRoute`.
        ("Gateway", "shop", "", "2*pay 2*rest"),
        ("Gateway", "shop", "vip", "1*pay 1*rest"),
        ("HTTPRoute", "cart", "", "2*pay 2*rest"),
        ("HTTPRoute", "cart", "pay", "2*pay"),
        ("Service", "one", "", "1*infra_one_8080"),
    ] {
        let cluster = Cluster::new(
            &(SHOP_OBJECTS_YAML.to_owned()
                + &limit_policy_yaml("p", &target_ref_yaml(kind, name, section), limit)),
        );
        assert_eq!(
            summarize_rate_limit_rules(&cluster),
            [format!("infra_p_a: {expected}")]
        );
        assert_eq!(
            cluster.summarize_conditions_of("LimitPolicy p"),
            format!("{name}: Accepted Enforced")
        );
        assert_valid_config(&cluster, name);
    }
}

#[test]
fn a_more_specific_policy_replaces_only_default_rules() {
    let platform = "{name: default, default: true, windows: 5/minute}, {name: most, windows: 100/minute}";
    let team = "{name: own, windows: 50/minute}";
    let objects = SHOP_OBJECTS_YAML.to_owned()
        + &limit_policy_yaml("platform", &target_ref_yaml("Gateway", "shop", ""), platform)
        + &limit_policy_yaml("team", &target_ref_yaml("HTTPRoute", "cart", "pay"), team);
    let cluster = Cluster::new(&objects);
    assert_eq!(
        summarize_rate_limit_rules(&cluster),
        [
            "infra_platform_default: 2*rest",
            "infra_platform_most: 2*pay 2*rest",
            "infra_team_own: 2*pay",
        ]
    );
}

#[test]
fn an_invalid_policy_is_reported_and_affects_no_other() {
    let fine = limit_policy_yaml(
        "fine",
        &target_ref_yaml("HTTPRoute", "cart", ""),
        "{windows: 7/minute}",
    );
    for (targets, rules_of, told) in [
        (
            target_ref_yaml("HTTPRoute", "cart", ""),
            "{windows: 5/fortnight}",
            "cart: Accepted=Invalid Enforced=Invalid",
        ),
        (
            target_ref_yaml("HTTPRoute", "cart", ""),
            "{windows: 5/minute, for: 'group:a'}",
            "cart: Accepted=Invalid Enforced=Invalid",
        ),
        (
            target_ref_yaml("HTTPRoute", "none", ""),
            "{windows: 5/minute}",
            "none: Accepted=TargetNotFound Enforced=TargetNotFound",
        ),
        (
            target_ref_yaml("HTTPRoute", "cart", "none"),
            "{windows: 5/minute}",
            "cart: Accepted=TargetNotFound Enforced=TargetNotFound",
        ),
        (
            target_ref_yaml("ConfigMap", "cart", ""),
            "{windows: 5/minute}",
            "cart: Accepted=Invalid Enforced=Invalid",
        ),
    ] {
        let cluster = Cluster::new(
            &(SHOP_OBJECTS_YAML.to_owned() + &limit_policy_yaml("p", &targets, rules_of) + &fine),
        );
        assert_eq!(
            cluster.summarize_conditions_of("LimitPolicy p"),
            told,
            "{rules_of}"
        );
        assert_eq!(
            cluster.summarize_conditions_of("LimitPolicy fine"),
            "cart: Accepted Enforced"
        );
        assert_eq!(
            summarize_rate_limit_rules(&cluster),
            ["infra_fine_0: 2*pay 2*rest"]
        );
        assert_valid_config(&cluster, rules_of);
    }
}

#[test]
fn one_of_is_scoped_to_its_policy_and_dropped_from_a_lone_rule() {
    let rules_of = "{name: a, oneOf: s, by: 'header:x-a', missing: skip, windows: 5/minute}, {name: b, oneOf: s, default: true, windows: 6/minute}";
    let policies = limit_policy_yaml("p", &target_ref_yaml("Gateway", "shop", ""), rules_of);
    let cluster = Cluster::new(&(SHOP_OBJECTS_YAML.to_owned() + &policies));
    let sets = |cluster: &Cluster| -> Vec<_> {
        let rules = json_array_items(&cluster.config_document["rules"]);
        rules.iter().map(|rule| rule["one_of"].clone()).collect()
    };
    assert_eq!(sets(&cluster), ["infra_p_s", "infra_p_s"]);
    let other = limit_policy_yaml(
        "q",
        &target_ref_yaml("HTTPRoute", "cart", ""),
        "{windows: 7/minute}",
    );
    let cluster = Cluster::new(&(SHOP_OBJECTS_YAML.to_owned() + &policies + &other));
    assert_eq!(sets(&cluster), [Value::Null, Value::Null]);
    assert_valid_config(&cluster, "one is left");
}
