//! Changes to requests by transformers and Lua functions.

use weir_config::PathChange;

use super::*;

fn convert_with_plugins(plugins: &str) -> (serde_json::Value, Vec<String>) {
    let text = format!(
        "_format_version: '3.0'\nservices: [{{name: s, url: 'http://h', routes: [{{name: r, paths: ['~/u/(?<id>\\d+)'], \
         strip_path: false, plugins: [{plugins}]}}]}}]"
    );
    let (config, findings) = convert_with_findings(&text);
    (config.to_unredacted_json()["routes"][0].clone(), findings)
}

#[test]
fn kong_templates_become_weir_templates() {
    let (route, findings) = convert_with_plugins(
        "{name: request-transformer, config: {add: {headers: ['X-Id:$(uri_captures.id)', 'X-Day:$(headers.a)$(os.date())'], \
         querystring: ['key:$(headers.apikey)']}}}",
    );
    assert_eq!(
        route["request_headers"]["default"],
        serde_json::json!({ "X-Id": "$(uri_captures.id)" })
    );
    assert_eq!(
        route["request_query"]["default"],
        serde_json::json!({ "key": "$(headers.apikey)" })
    );
    assert!(
        findings.len() == 1 && findings[0].contains("unsupported template in the value of `X-Day`"),
        "{findings:?}"
    );
}

#[test]
fn a_path_template_uses_the_captures_of_each_pattern() {
    let (config, _) = convert_with_findings(
        "_format_version: '3.0'\nservices: [{name: s, url: 'http://h', routes: [{name: r, paths: ['~/v1(?<rest>/a.*)', \
         '~/v2(?<rest>/b.*)'], plugins: [{name: request-transformer, config: {replace: {uri: \"$(uri_captures['rest'])\"}}}]}]}]",
    );
    for (name, expected) in [("r", "/v1(?<rest>/a.*).*"), ("r-2", "/v2(?<rest>/b.*).*")] {
        let RouteAction::Forward(forward) = &find_route(&config, name).action else {
            panic!("{name} is closed")
        };
        let Some(PathChange::Regex(pattern, replacement)) = &forward.path else {
            panic!("{forward:?}")
        };
        assert_eq!((pattern.as_str(), replacement.as_str()), (expected, "${rest}"));
    }
}

#[test]
fn advanced_transformers_make_the_changes_that_plain_ones_would() {
    let (route, findings) = convert_with_plugins(
        "{name: request-transformer-advanced, config: {dots_in_keys: true, allow: {body: []}, add: {headers: ['X-A:1']}}}, \
         {name: response-transformer-advanced, config: {add: {headers: ['X-B:2'], if_status: ['500']}, \
         remove: {headers: [X-C], if_status: []}}}",
    );
    assert_eq!(
        route["request_headers"]["default"],
        serde_json::json!({ "X-A": "1" })
    );
    assert_eq!(route["response_headers"]["remove"], serde_json::json!(["x-c"]));
    assert!(route["response_headers"]["default"]["X-B"].is_null());
    assert!(
        findings.len() == 1 && findings[0].contains("that depend on the status"),
        "{findings:?}"
    );
    let (_, findings) = convert_with_plugins(
        "{name: request-transformer-advanced, config: {add: {headers: ['X-A:1']}}}, \
         {name: request-transformer, config: {add: {headers: ['X-B:1']}}}",
    );
    assert!(
        findings[0].contains("the plugin `request-transformer-advanced` is not supported"),
        "{findings:?}"
    );
}

#[test]
fn clients_cannot_forge_headers_that_a_skipped_function_sets() {
    let function = "local payload = require(\"cjson.safe\").decode(x) kong.service.request.set_header(\"X-Role\", payload.r)";
    let (route, findings) = convert_with_plugins(&format!(
        "{{name: pre-function, config: {{access: ['{function}']}}}}, \
         {{name: request-transformer, config: {{remove: {{headers: [x-role]}}, add: {{headers: ['X-A:1']}}}}}}"
    ));
    assert_eq!(route["request_headers"]["remove"], serde_json::json!(["x-role"]));
    assert_eq!(
        route["request_headers"]["default"],
        serde_json::json!({ "X-A": "1" })
    );
    assert!(
        findings[0].contains("the plugin `pre-function` is not supported"),
        "{findings:?}"
    );
    let (route, _) = convert_with_plugins(&format!(
        "{{name: pre-function, config: {{access: ['{function}']}}}}"
    ));
    assert_eq!(route["request_headers"]["remove"], serde_json::json!(["x-role"]));
}
