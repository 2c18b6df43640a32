//! What `kubectl get` and `weir check --manifests` say about a policy with several targets.

use std::fmt::Write as _;

use serde_json::{Value, json};
use weir_config::Config;

use super::Cluster;
use super::required_policy::filter;
use crate::CheckResult;
use crate::check::Manifests;
use crate::options::Options;

const GROUP: &str = "gateway.networking.k8s.io";

fn route(name: &str, parent: &str, filters: &str) -> String {
    format!(
        "- {{kind: HTTPRoute, name: {name}, spec: {{parentRefs: [{{name: {parent}}}], hostnames: [{name}.test], rules: [
    {{filters: [{filters}], backendRefs: [{{name: one, port: 8080}}]}}]}}}}\n"
    )
}

fn policy_specs(second_target: &Value) -> [(&'static str, Value); 2] {
    let mut second = second_target.clone();
    (second["group"], second["kind"]) = (json!(GROUP), json!("HTTPRoute"));
    let targets = json!([{"group": GROUP, "kind": "HTTPRoute", "name": "a"}, second]);
    [
        ("RoutePolicy", json!({"targetRefs": targets, "auth": "on"})),
        (
            "LimitPolicy",
            json!({"targetRefs": targets, "rules": [{"windows": "5/minute"}]}),
        ),
    ]
}

/// The column `ENFORCED` of `kubectl get`, which has the first match of its JSONPath.
fn enforced_column(cluster: &Cluster, policy: &str) -> Value {
    let conditions = cluster.object(policy)["status"]["ancestors"][0]["conditions"].clone();
    let mut conditions = conditions.as_array().unwrap().iter();
    conditions.find(|one| one["type"] == "Enforced").unwrap()["status"].clone()
}

#[test]
fn a_policy_is_listed_as_enforced_only_while_it_is_on_all_targets() {
    for (kind, spec) in policy_specs(&json!({"name": "b"})) {
        let mut cluster = Cluster::new(&format!(
            "{}- {{kind: {kind}, name: p, spec: {spec}}}",
            route("a", "same", "")
        ));
        assert_eq!(enforced_column(&cluster, &format!("{kind} p")), "False");
        for (parent, expected) in [("same", "True"), ("foreign", "False"), ("same", "True")] {
            cluster.upsert_objects(&route("b", parent, ""));
            cluster.reconcile();
            assert_eq!(
                enforced_column(&cluster, &format!("{kind} p")),
                expected,
                "{kind}, {parent}"
            );
        }
    }
}

#[test]
fn a_conflict_shows_on_its_own_target_even_if_the_status_cannot_list_all() {
    let mut objects = "- {kind: RoutePolicy, name: keys, spec: {auth: on}}\n".to_owned();
    for number in 10..30 {
        objects += &route(&format!("r{number}"), "same", &filter("keys"));
    }
    let mut cluster = Cluster::new(&objects);
    assert_eq!(enforced_column(&cluster, "RoutePolicy keys"), "True");
    cluster.upsert_objects(
        &route("r29", "same", &filter("keys"))
            .replace("name: r29,", "name: r29, annotations: {konghq.com/plugins: key},"),
    );
    cluster.upsert_objects("- {kind: KongPlugin, name: key, plugin: key-auth}");
    cluster.reconcile();
    let conditions = cluster.summarize_conditions_of("RoutePolicy keys");
    assert!(
        conditions.starts_with("r29: Accepted Enforced=PartiallyEnforced"),
        "{conditions}"
    );
    assert_eq!(conditions.matches("PartiallyEnforced").count(), 1);
    assert!(
        cluster
            .unenforced()
            .contains(&"RoutePolicy infra/keys".to_owned())
    );
}

#[test]
fn a_rule_that_works_on_only_one_target_is_reported_until_its_remedy_is_followed() {
    let targets = ["a", "b"].map(|name| json!({"group": GROUP, "kind": "HTTPRoute", "name": name}));
    for (rule, settings, column, remedy) in [
        (
            "deny: 'consumer:acme'",
            "auth: on",
            "False",
            "set `auth: on` in a RoutePolicy",
        ),
        ("by: model", "llm: on", "False", "set `llm: on` in a RoutePolicy"),
        (
            "by: consumer",
            "auth: on",
            "True",
            "on HTTPRoute `b`, which has no authentication; set `auth`",
        ),
        (
            "by: 'body:user'",
            "readBody: 1KiB",
            "True",
            "set `readBody` in a RoutePolicy",
        ),
    ] {
        let mut cluster = Cluster::new(&format!(
            "{}{}- {{kind: RoutePolicy, name: settings, spec: {{{settings}}}}}
- {{kind: LimitPolicy, name: p, spec: {{targetRefs: {}, rules: [{{windows: 5/minute, {rule}}}]}}}}",
            route("a", "same", &filter("settings")),
            route("b", "same", ""),
            json!(targets),
        ));
        let file = "{node_id: a, kubernetes: {enabled: true}, consumers: [{name: acme}]}";
        cluster.options.node_config = Some(Config::from_yaml("file", file).unwrap().into());
        cluster.reconcile();
        assert_eq!(enforced_column(&cluster, "LimitPolicy p"), column, "{rule}");
        assert!(
            cluster
                .summarize_conditions_of("LimitPolicy p")
                .split("; ")
                .any(|one| one == "a: Accepted Enforced"),
            "{rule}"
        );
        assert!(
            cluster.events().concat().contains(remedy),
            "{:?}",
            cluster.events()
        );
        cluster.upsert_objects(&route("b", "same", &filter("settings")));
        cluster.reconcile();
        assert_eq!(enforced_column(&cluster, "LimitPolicy p"), "True", "{rule}");
        assert_eq!(cluster.events(), [""; 0], "{rule}");
    }
}

/// Checks the policy `p` together with the routes `a` and `b`, whose parents are `parents`.
fn check_policy(kind: &str, spec: &Value, parents: [&str; 2]) -> (CheckResult, String) {
    let mut text = String::new();
    let mut add = |version: &str, kind: &str, name: &str, spec: &Value| {
        let object = json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec});
        writeln!(text, "---\n{object}").unwrap();
    };
    let version = format!("{GROUP}/v1");
    let listener = json!({"name": "http", "port": 80, "protocol": "HTTP"});
    add(
        &version,
        "Gateway",
        "own",
        &json!({"gatewayClassName": "weir", "listeners": [listener]}),
    );
    for (name, parent) in ["a", "b"].into_iter().zip(parents) {
        let rules = json!([{"backendRefs": [{"name": "app", "port": 80}]}]);
        let spec =
            json!({"parentRefs": [{"name": parent}], "hostnames": [format!("{name}.test")], "rules": rules});
        add(&version, "HTTPRoute", name, &spec);
    }
    add("weir-gateway.github.io/v1alpha1", kind, "p", spec);
    let mut manifests = Manifests::default();
    manifests.add("a.yaml", &text).unwrap();
    let report = manifests.check(&Options::default());
    let policy = report.objects.iter().find(|one| one.kind == kind).unwrap();
    (policy.result, policy.reasons.join("; "))
}

#[test]
fn the_check_of_a_policy_covers_all_of_its_targets() {
    for (target, parents, expected, reason) in [
        (json!({"name": "b"}), ["own", "own"], CheckResult::Working, ""),
        (
            json!({"name": "b"}),
            ["own", "foreign"],
            CheckResult::Different,
            "not enforced on HTTPRoute `default/b`",
        ),
        (
            json!({"name": "b"}),
            ["foreign", "foreign"],
            CheckResult::Skipped,
            "not enforced on HTTPRoute `default/a`",
        ),
        (
            json!({"name": "c"}),
            ["own", "own"],
            CheckResult::Different,
            "HTTPRoute `default/c` not found",
        ),
        (
            json!({"name": "b", "sectionName": "old"}),
            ["own", "own"],
            CheckResult::Different,
            "has no section `old`",
        ),
    ] {
        for (kind, spec) in policy_specs(&target) {
            let (result, reasons) = check_policy(kind, &spec, parents);
            assert!(
                result == expected && reasons.contains(reason),
                "{kind}, {target}: {result:?}, {reasons}"
            );
        }
    }
    let (result, reasons) = check_policy("RoutePolicy", &json!({"auth": "on"}), ["own", "own"]);
    assert!(
        result == CheckResult::Different && reasons.contains("it has no target"),
        "{reasons}"
    );
}
