//! Rate limiting plugins become rules with the same scope, key, windows and policy.

use super::*;

/// Converts a file with these `consumers` and two services, of which `api` requires authentication.
pub(super) fn convert_with_consumers(consumers: &str) -> (Vec<String>, Vec<String>) {
    let (config, findings) = convert_with_findings(&format!(
        "_format_version: '3.0'\nservices:\n- name: api\n  url: http://h\n  routes: [{{name: a, paths: [/a]}}]\n\
         \x20 plugins: [{{name: key-auth}}, {{name: rate-limiting, config: {{minute: 60}}}}]\n\
         - {{name: open, url: 'http://h', routes: [{{name: b, paths: [/b]}}]}}\n{consumers}"
    ));
    let json = config.to_unredacted_json();
    let said = |rule: &serde_json::Value| {
        let texts = [&rule["for"][0], &rule["windows"][0]];
        texts.map(|text| text.as_str().unwrap_or("-")).join(" ")
    };
    let rules = json["rules"].as_array().unwrap().iter().map(said);
    (rules.collect(), findings)
}

#[test]
fn a_consumers_limit_is_left_out_where_a_nearer_one_takes_all_its_requests() {
    let near = |key: &str| {
        format!(
            "{key}, plugins: [{{name: rate-limiting, config: {{minute: 100}}}}, \
             {{name: rate-limiting, service: api, config: {{minute: 50}}}}]"
        )
    };
    for (section, whom) in [
        ("consumers: [{id: 1, username", "consumer"),
        ("consumer_groups: [{name", "group"),
    ] {
        let (rules, findings) = convert_with_consumers(&format!("{section}: {}}}]", near("alice")));
        assert_eq!(
            rules,
            [format!("{whom}:alice 50/minute"), "- 60/minute".to_owned()]
        );
        let [finding] = findings.as_slice() else {
            panic!("{findings:?}")
        };
        let expected =
            "plugins[0]: more specific limits override this one for all requests; the limit is skipped";
        assert!(finding.ends_with(expected), "{finding}");
    }
}

#[test]
fn a_consumers_first_group_by_name_wins() {
    let group = |name: &str, limit: u8| {
        format!("{{name: {name}, plugins: [{{name: rate-limiting, config: {{minute: {limit}}}}}]}}")
    };
    let groups = [group("silver", 20), group("gold", 90)].join(", ");
    let (rules, findings) = convert_with_consumers(&format!(
        "consumer_groups: [{groups}]\nconsumers: [{{id: 1, username: ann, groups: [{{name: silver}}, {{name: gold}}]}}]"
    ));
    assert_eq!(
        rules,
        ["group:gold 90/minute", "group:silver 20/minute", "- 60/minute"]
    );
    assert_eq!(findings, [""; 0]);
}

#[test]
fn denial_responses_and_sliding_windows_match_kong() {
    let (config, findings) = convert_with_findings(
        "_format_version: '3.0'\nservices:\n- name: s\n  url: http://h\n  routes: [{name: a, paths: [/a]}]\n\
         \x20 plugins:\n\
         \x20 - {name: rate-limiting, config: {minute: 5, error_code: 503, error_message: later, hide_client_headers: true}}\n\
         \x20 - {name: rate-limiting-advanced, config: {limit: [9], window_size: [30], disable_penalty: true}}",
    );
    let json = config.to_unredacted_json();
    let [plain, advanced] = [0, 1].map(|place| &json["rules"][place]);
    assert_eq!(
        (
            &plain["denied"]["status"],
            &plain["denied"]["message"],
            &plain["headers"]
        ),
        (
            &serde_json::json!(503),
            &serde_json::json!("later"),
            &serde_json::json!("none")
        ),
        "{json:#}"
    );
    assert_eq!(advanced["algorithm"], "sliding", "{json:#}");
    assert_eq!(findings, [""; 0]);
}

#[test]
fn throttling_becomes_a_queue() {
    let file = |throttling: &str| {
        format!(
            "_format_version: '3.0'\nservices: [{{name: s, url: 'http://h', routes: [{{name: r, paths: [/r]}}]}}]\n\
             plugins: [{{name: rate-limiting-advanced, config: {{limit: [5], window_size: [60], \
             disable_penalty: true, throttling: {throttling}}}}}]"
        )
    };
    for (throttling, queue, differences) in [
        ("null", None, 0),
        ("{enabled: false, interval: 30}", None, 0),
        ("{enabled: true}", Some("queue 5 for 15s"), 0),
        (
            "{enabled: true, interval: 30.0, queue_limit: 100, retry_times: 3}",
            Some("queue 100 for 1m30s"),
            0,
        ),
        (
            "{enabled: true, interval: 200, queue_limit: 1000000}",
            Some("queue 65536 for 5m"),
            2,
        ),
    ] {
        let (config, findings) = convert_with_findings(&file(throttling));
        let limit = config.limits.rules[0].windows.get(1).map(ToString::to_string);
        assert_eq!(
            (limit.as_deref(), findings.len()),
            (queue, differences),
            "{throttling}"
        );
    }
    for (throttling, expected) in [
        ("{enabled: true, interval: 0}", "throttling.interval"),
        ("{enabled: true, retry_times: nan}", "throttling.retry_times"),
        ("{enabled: true, queue_limt: 9}", "`queue_limit`"),
    ] {
        let found = conversion_errors(&file(throttling));
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn identities_policies_and_windows_match_kong() {
    let said = |version: &str, config: &str| {
        let kind = if config.contains("window_size") {
            "rate-limiting-advanced"
        } else {
            "rate-limiting"
        };
        let (config, findings) = convert_with_findings(&format!(
            "_format_version: '{version}'\nservices: [{{name: s, url: 'http://h', routes: [{{name: r, paths: [/r]}}]}}]\n\
             consumers: [{{username: ann, id: a, keyauth_credentials: [{{key: k}}]}}]\n\
             plugins: [{{name: key-auth}}, {{name: {kind}, config: {{{config}}}}}]"
        ));
        assert_eq!(findings, [""; 0], "{config:?}");
        let json = config.to_unredacted_json();
        let said = |rule: &serde_json::Value| {
            let texts = [
                &rule["by"],
                &json["sync"]["mode"],
                &rule["windows"][0],
                &rule["algorithm"],
            ];
            let whom = rule["for"][0].as_str().map(|whom| format!("{whom} "));
            whom.unwrap_or_default() + &texts.map(|text| text.as_str().unwrap_or("-")).join(" ")
        };
        let rules = json["rules"].as_array().unwrap().iter().map(said);
        rules.collect::<Vec<_>>().join(", ")
    };
    for (version, config, expected) in [
        ("3.0", "minute: 5", "consumer local 5/minute -"),
        ("2.1", "minute: 5", "consumer gossip 5/minute -"),
        (
            "3.0",
            "hour: 5, limit_by: credential, policy: cluster",
            "credential gossip 5/hour -",
        ),
        ("3.0", "day: 5, limit_by: ip, policy: redis", "ip gossip 5/day -"),
        (
            "3.0",
            "month: 5, limit_by: service, policy: local",
            "upstream local 5/month -",
        ),
        (
            "3.0",
            "year: 5, limit_by: header, header_name: X-User",
            "header:x-user local 5/year -",
        ),
        (
            "3.0",
            "minute: 5, limit_by: path, path: /x",
            "path:/x all local 5/minute -, ip local 5/minute -",
        ),
        (
            "3.0",
            "limit: [5], window_size: [60], window_type: fixed, identifier: path, path: /x, strategy: redis",
            "path:/x all gossip 5/minute -, ip gossip 5/minute -",
        ),
        (
            "3.0",
            "limit: [5], window_size: [60], window_type: fixed, identifier: ip, strategy: redis",
            "ip gossip 5/minute -",
        ),
        (
            "3.0",
            "limit: [5], window_size: [90], disable_penalty: true, strategy: cluster, sync_rate: -1",
            "consumer local 5/1m30s sliding",
        ),
    ] {
        assert_eq!(said(version, config), expected, "{config}");
    }
}

#[test]
fn one_path_of_one_consumer_counts_by_address_and_the_report_says_so() {
    let (config, findings) = convert_with_findings(
        "_format_version: '3.0'\nservices: [{name: s, url: 'http://h', routes: [{name: r}]}]\nplugins: [{name: key-auth}]\n\
         consumers: [{username: ann, id: a, plugins: [{name: rate-limiting, config: {minute: 5, limit_by: path, path: /x}}]}]",
    );
    let rules = &config.to_unredacted_json()["rules"];
    assert_eq!(
        (&rules[0]["by"], rules[1].is_null()),
        (&"ip".into(), true),
        "{rules:#}"
    );
    let [finding] = findings.as_slice() else {
        panic!("{findings:?}")
    };
    assert!(
        finding.ends_with("counting by `path /x` is not supported; requests are counted by IP address"),
        "{finding}"
    );
}

#[test]
fn a_limit_is_for_the_routes_that_have_no_nearer_one() {
    let (config, _) = convert_with_findings(
        "_format_version: '3.0'\nservices:\n- name: s\n  url: http://h\n  routes:\n\
         \x20 - {name: a, paths: [/a]}\n  - {name: b, paths: [/b]}\n\
         \x20 - {name: c, paths: [/c], plugins: [{name: rate-limiting, config: {hour: 1}}]}\n\
         - name: t\n  url: http://h\n  routes: [{name: d, paths: [/d]}, {name: e, paths: [/e]}]\n\
         \x20 plugins: [{name: rate-limiting, config: {hour: 2}}]\n\
         plugins: [{name: rate-limiting, config: {hour: 3}}]",
    );
    let rules = config.to_unredacted_json();
    let scope = |name: &str| {
        let rules = rules["rules"].as_array().unwrap();
        let rule = rules.iter().find(|rule| rule["name"] == name).unwrap();
        (rule["route"].clone(), rule["upstream"].clone())
    };
    assert_eq!(
        scope("everything"),
        (serde_json::json!(["a", "b"]), serde_json::Value::Null)
    );
    assert_eq!(scope("c").0, serde_json::json!("c"));
    assert_eq!(scope("t").1, serde_json::json!("t"));
}

#[test]
fn limits_that_share_a_namespace_are_one_if_they_are_the_same() {
    let advanced = |limit: u8| {
        format!(
            "plugins: [{{name: rate-limiting-advanced, config: {{limit: [{limit}], window_size: [60], namespace: n}}}}]"
        )
    };
    let service = |name: &str, limit: u8| {
        let routes = format!("routes: [{{name: {name}, paths: [/{name}]}}]");
        format!(
            "- {{name: {name}, url: 'http://h', {routes}, {}}}\n",
            advanced(limit)
        )
    };
    let services = [service("a", 3), service("b", 3), service("c", 4)].concat();
    let (config, findings) = convert_with_findings(&format!("_format_version: '3.0'\nservices:\n{services}"));
    let rules = &config.to_unredacted_json()["rules"];
    assert_eq!(rules[0]["route"], serde_json::json!(["a", "b"]), "{rules:#}");
    assert_eq!(rules[1]["upstream"], "c", "{rules:#}");
    let penalties = findings
        .iter()
        .filter(|finding| finding.contains("Kong also counts denied requests"));
    assert_eq!(penalties.count(), 3, "{findings:?}");
    assert!(
        findings
            .iter()
            .any(|finding| finding.contains("in the same namespace")),
        "{findings:?}"
    );
}
