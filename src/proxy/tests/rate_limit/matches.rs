//! `matches` and address files. `routing::server_models` tests the readings of paths.

use weir_config::{HostInfo, Layer};

use super::plans::{bearer_header, count_admitted, start_gateway_with_rules};
use crate::tests::auth::jwt::send_get;
use crate::tests::*;

#[tokio::test]
async fn the_conditions_of_a_rule_and_its_plan_hold_together_with_for() {
    let gateway = start_gateway_with_rules(
        "{name: r, by: 'claim:sub', for: 'group:paid', windows: 1/year, \
         matches: [{path_prefix: /v1, query: {format: csv}}, {headers: {user-agent: {regex: '(?i).*bot.*'}}}, \
         {scheme: https}, {methods: POST}, {headers: {x-consumer-username: two}}], \
         overrides: [{name: p, matches: [{path: /small}, {query: {c: a}}, {headers: {x-c: a}}], windows: 3/year}]}",
    );
    let cases = [
        ("one", "/v1/a?format=csv", "", 1),
        ("one", "/v1/a?format=json&form%61t=csv", "", 1),
        ("one", "/v1/a?format=json", "", 20),
        ("one", "/v11?format=csv", "", 20),
        ("two", "/v1/a?format=csv", "", 20),
        ("one", "/", "|User-Agent: a|User-Agent: SomeBot/1", 1),
        ("one", "/small", "|User-Agent: bot", 3),
        ("one", "/small", "", 20),
        ("one", "/small", "|User-Agent: a|User-Agent: bot", 3),
        ("one", "/?c=a&c=a", "|User-Agent: bot", 3),
        ("one", "/?c=a&c=b", "|User-Agent: bot", 1),
        ("one", "/", "|User-Agent: bot|X-C: b|X-C: a", 1),
        ("one", "/", "|X-Consumer-Username: two", 20),
    ];
    for (index, (issuer, path, more, expected)) in cases.into_iter().enumerate() {
        let fields = bearer_header(issuer, &format!(r#""sub":"{index}""#)) + more;
        assert_eq!(
            count_admitted(&gateway, path, &fields).await,
            expected,
            "{path} {more}"
        );
    }
}

#[tokio::test]
async fn the_quota_route_lists_each_rule_for_the_requests_that_it_matches() {
    let gateway = start_gateway_with_rules(
        "{name: search, one_of: g, by: consumer, matches: [{path_prefix: /search}], windows: 2/year}, \
         {name: core, one_of: g, by: consumer, windows: 5/year}, \
         {name: bots, by: consumer, matches: [{headers: {user-agent: bot}}], windows: 1/year}",
    );
    let fields = bearer_header("one", r#""sub":"a""#);
    assert_eq!(count_admitted(&gateway, "/search", &fields).await, 2);
    let quota = send_get(&gateway, "/quota", &fields).await.body_json();
    let limits = quota["limits"].as_array().unwrap().iter();
    let listed: Vec<_> = limits
        .map(|it| format!("{} {}", it["rule"], it["remaining"]))
        .collect();
    assert_eq!(listed, [r#""search" 0"#, r#""core" 5"#]);
}

#[tokio::test]
async fn forward_auth_applies_conditions_address_files_and_templates_to_the_original_request() {
    let yaml = "node_id: a\nlisten: [{address: '127.0.0.1:0', forward_auth: true}]\nproxy: {workers: 1, trusted_proxies: 127.0.0.1}\n\
                limits: {deny: 'addresses:1', exempt: 'addresses:2'}\n\
                rules: [{name: r, windows: 1/year, matches: [{methods: POST, path: /a, scheme: https}], headers: {X-Left: '{remaining}'}, \
                overrides: [{name: p, for: 'addresses:3', windows: 5/year}]}]";
    let mut layer = Layer::from_yaml("test", yaml).unwrap();
    layer
        .load_rule_files(|path, _| Ok(format!("192.0.2.{}", path.display())))
        .unwrap();
    let config = Config::resolve(layer, &HostInfo::default()).unwrap();
    let gateway = Gateway::start_from_shared(proxy_shared_from_config(
        config,
        Arc::new(|| Box::pin(std::future::ready(()))),
    ));
    for (client, method, status, left) in [
        (1, "GET", 403, None),
        (2, "POST", 200, None),
        (3, "POST", 200, Some("4")),
        (4, "POST", 200, Some("0")),
        (4, "POST", 429, Some("0")),
        (4, "GET", 200, None),
    ] {
        let fields = format!(
            "X-Forwarded-For: 192.0.2.{client}|X-Forwarded-Method: {method}|X-Forwarded-Host: a|X-Forwarded-Uri: /a|X-Forwarded-Proto: https"
        );
        let response = send_get(&gateway, "/auth", &fields).await;
        assert_eq!(
            (response.status(), response.header("x-left").as_deref()),
            (status, left),
            "{fields}"
        );
    }
}
