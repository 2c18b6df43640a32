//! `weir check --manifests` warns about an open rule that takes requests from a protected one.

use super::check::{check_manifests, check_result_of};
use super::required_policy::filter;
use crate::CheckResult;

const CANARY: &str = "{path: {value: /api}, headers: [{name: x-canary, value: '1'}]}";

/// Checks a route whose rule for `/api` needs a key, and follows a rule with `matched` and `filters`. The Gateway has a limit.
fn check_rule(matched: &str, filters: &str) -> (CheckResult, String) {
    let (gateway_api, weir) = ("gateway.networking.k8s.io/v1", "weir-gateway.github.io/v1alpha1");
    let route = format!(
        "parentRefs: [{{name: web}}], hostnames: [a.test], rules: [
  {{matches: [{matched}], filters: [{filters}], backendRefs: [{{name: canary, port: 80}}]}},
  {{matches: [{{path: {{value: /api}}}}], filters: [{}], backendRefs: [{{name: app, port: 80}}]}}]",
        filter("keys")
    );
    let limit = "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}], rules: [{windows: 5/minute}]";
    let objects = [
        (
            gateway_api,
            "GatewayClass",
            "weir",
            "controllerName: weir-gateway.github.io/gateway",
        ),
        (
            gateway_api,
            "Gateway",
            "web",
            "gatewayClassName: weir, listeners: [{name: http, port: 80, protocol: HTTP}]",
        ),
        (gateway_api, "HTTPRoute", "api", &*route),
        (weir, "RoutePolicy", "keys", "auth: 'on'"),
        (weir, "RoutePolicy", "public", "auth: 'off'"),
        (weir, "LimitPolicy", "limit", limit),
    ];
    let documents = objects.map(|(version, kind, name, spec)| {
        format!("apiVersion: {version}\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}")
    });
    check_result_of(&check_manifests(&documents.join("\n---\n")), "api")
}

#[test]
fn an_open_rule_is_reported_until_it_has_a_policy() {
    for (matched, cause) in [
        (CANARY, "x-canary"),
        ("{path: {type: RegularExpression, value: '.*[.]json'}}", ".json"),
        ("{path: {value: /api}}", "the same match"),
    ] {
        let (result, reasons) = check_rule(matched, "");
        assert!(
            result == CheckResult::Different && reasons.contains(cause),
            "{matched}: {reasons}"
        );
        for policy in ["keys", "public"] {
            assert_eq!(
                check_rule(matched, &filter(policy)),
                (CheckResult::Working, String::new()),
                "{matched}"
            );
        }
    }
}

#[test]
fn a_public_path_below_or_above_a_protected_one_is_not_reported() {
    for matched in ["{path: {value: /api/health}}", "{path: {value: /}}"] {
        assert_eq!(check_rule(matched, ""), (CheckResult::Working, String::new()));
    }
}

#[test]
fn the_example_of_the_manual_protects_an_added_rule() {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/kubernetes-policies.md");
    let page = std::fs::read_to_string(path).unwrap();
    let example = page
        .split("```")
        .find(|block| block.starts_with("yaml") && block.contains("ExtensionRef"));
    let canary = "    - {matches: [{headers: [{name: x-canary, value: '1'}]}], backendRefs: [{name: canary, port: 80}]}\n";
    let extended = example.unwrap()["yaml".len()..].replacen("  rules:\n", &format!("  rules:\n{canary}"), 1);
    let is_bypassed = |text: &str| {
        check_result_of(&check_manifests(text), "chat")
            .1
            .contains("bypassed")
    };
    assert!(!is_bypassed(&extended));
    assert!(is_bypassed(&extended.replacen(
        "  targetRefs:",
        "  # targetRefs:",
        1
    )));
}
