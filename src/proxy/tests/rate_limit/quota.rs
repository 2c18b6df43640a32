//! The quota route shows only the caller's own limits.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::plans::{JWT_SECRET, bearer_header};
use crate::tests::auth::external::start_auth_service;
use crate::tests::auth::jwt::send_get;
use crate::tests::*;

const API_KEY_HEADER: &str = "X-Api-Key: acme-key";
const TENANT_FROM_CLAIM: &str = "auth: {from: jwt}, request_headers: {set: {X-Tenant: '$(claims.tenant)'}}";

fn quota_config_yaml(routes: &str, rules: &str) -> String {
    format!(
        "consumers:\n\
         - {{name: acme, groups: [paid], keys: sha256:afacab3575137afa4e00d9cbcafcb14c9ae25f779d964eb0ea5b2c4eb5dfd163}}\n\
         - {{name: one, groups: [paid], tokens: [{{issuer: one, audience: api, secret: {JWT_SECRET}}}]}}\n\
         - {{name: two, tokens: [{{issuer: two, audience: api, secret: {JWT_SECRET}}}]}}\n\
         routes: [{routes}]\nrules: [{rules}]\n"
    )
}

/// Returns the rule, limit and remainder of each entry.
fn parse_quota_entries(response: &HttpMessage) -> Vec<String> {
    assert_eq!(response.status(), 200, "{}", response.body_text());
    let text = |it: &serde_json::Value| {
        format!(
            "{} {} {}",
            it["rule"].as_str().unwrap(),
            it["limit"],
            it["remaining"]
        )
    };
    response.body_json()["limits"]
        .as_array()
        .unwrap()
        .iter()
        .map(text)
        .collect()
}

async fn fetch_quota(gateway: &Gateway, fields: &str) -> Vec<String> {
    parse_quota_entries(&with_timeout(send_get(gateway, "/quota", fields)).await)
}

#[tokio::test]
async fn a_rule_is_listed_exactly_as_its_route_applies_it_to_the_same_request() {
    let upstream = MockUpstream::spawn_echo().await;
    let restrictions = [
        "auth: 'off'",
        "auth: on",
        "auth: {from: jwt}",
        "auth: {from: [jwt, 'header:x-api-key'], allow: 'group:paid'}",
        "auth: {from: [jwt, 'header:x-api-key'], deny: 'consumer:one'}",
        "auth: {from: jwt, tokens: {claims: {tenant: a}}}",
        "auth: on, ip_restriction: {deny: 127.0.0.1}",
        "auth: on, user_agents: {deny: bot}",
        "auth: on, headers: {X-Version: '2'}",
        TENANT_FROM_CLAIM,
        TENANT_FROM_CLAIM,
    ];
    let keys = [
        "ip",
        "consumer",
        "credential",
        "group",
        "claim:tenant",
        "header:x-tenant",
        "header:x-consumer-username",
    ];
    let tiers = ["header:x-tenant=a", "header:x-consumer-groups=paid", "private"];
    let callers = [
        API_KEY_HEADER.to_owned(),
        bearer_header("one", r#""tenant":"a""#),
        bearer_header("two", r#""tenant":"b""#),
    ];
    let extras = [
        "",
        "X-Tenant: a",
        "X-Consumer-Groups: paid|X-Consumer-Username: acme",
        "User-Agent: bot",
        "X-Version: 2",
    ];
    let (mut shown, mut omitted) = (0, 0);
    for seed in 0..20 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut routes = vec![
            "{name: quota, path: /quota, respond: {quota: true}, auth: {from: [jwt, 'header:x-api-key']}}"
                .to_owned(),
        ];
        let (mut rules, mut completions) = (Vec::new(), Vec::new());
        for index in 0..5 {
            let [restriction, key, tier] =
                [&restrictions[..], &keys, &tiers].map(|all| *all.choose(rng).unwrap());
            // Any caller can reach a route by adding the header that the route requires. The caller sees only its own usage,
            // unless the rule counts by a header that the caller chooses.
            completions.push(if key.starts_with("header:") {
                ""
            } else {
                "|X-Version: 2"
            });
            routes.push(format!(
                "{{name: r{index}, path: /{index}, upstream: up, {restriction}}}"
            ));
            let tier = format!("overrides: [{{name: t, for: '{tier}', windows: 200/year}}]");
            let tier = if rng.random() { &*tier } else { "" };
            rules.push(format!(
                "{{name: r{index}, route: r{index}, by: '{key}', windows: 100/year, {tier}}}"
            ));
        }
        let gateway = Gateway::start(
            upstream.address,
            &quota_config_yaml(&routes.join(", "), &rules.join(", ")),
        );
        for _ in 0..12 {
            let fields = format!("{}|{}", callers.choose(rng).unwrap(), extras.choose(rng).unwrap());
            let mut expected = Vec::new();
            for (index, completion) in completions.iter().enumerate() {
                let completion = if fields.contains("X-Version") {
                    ""
                } else {
                    completion
                };
                let response = with_timeout(send_get(
                    &gateway,
                    &format!("/{index}"),
                    &format!("{fields}{completion}"),
                ))
                .await;
                if response.status() == 200 {
                    let [limit, remaining] =
                        ["limit", "remaining"].map(|it| response.header(&format!("ratelimit-{it}")).unwrap());
                    expected.push(format!("r{index} {limit} {remaining}"));
                }
            }
            assert_eq!(
                fetch_quota(&gateway, &fields).await,
                expected,
                "seed {seed}: {fields}"
            );
            (shown, omitted) = (shown + expected.len(), omitted + 5 - expected.len());
        }
    }
    assert!(shown > 200 && omitted > 200, "{shown} {omitted}");
}

#[tokio::test]
async fn a_route_that_trusts_a_header_does_not_reveal_the_counters_of_one_that_sets_it() {
    let upstream = MockUpstream::spawn_echo().await;
    let routes = format!(
        "{{name: open, path: /open, upstream: up}}, {{name: api, path: /api, upstream: up, {TENANT_FROM_CLAIM}}}, \
         {{name: quota, path: /quota, respond: {{quota: true}}, auth: {{from: [jwt, 'header:x-api-key']}}}}"
    );
    let rules = "{name: plan, by: 'header:x-tenant', windows: 9/year}, {name: own, by: consumer, windows: 5/year, exempt: 'consumer:two'}";
    let gateway = Gateway::start(upstream.address, &quota_config_yaml(&routes, rules));
    let owner = bearer_header("one", r#""tenant":"a""#);
    send_get(&gateway, "/api", &owner).await;
    assert_eq!(fetch_quota(&gateway, &owner).await, ["plan 9 8", "own 5 4"]);
    let other = bearer_header("two", r#""tenant":"b""#) + "|X-Tenant: a";
    assert_eq!(fetch_quota(&gateway, &other).await, ["plan 9 9"]);
    assert_eq!(
        fetch_quota(&gateway, &format!("{API_KEY_HEADER}|X-Tenant: a")).await,
        ["own 5 5"]
    );
}

#[tokio::test]
async fn a_header_from_external_authentication_needs_the_same_service() {
    let (app, (service, _requests)) = (MockUpstream::spawn_echo().await, start_auth_service().await);
    let external = "external_auth: {upstream: auth, copy_headers: X-User}";
    for (quota, expected) in [
        (external, &["plan 9 8"][..]),
        ("external_auth: {upstream: auth}", &[]),
        ("", &[]),
    ] {
        let yaml = format!(
            "  - {{name: auth, targets: 'http://{}'}}\n\
             routes: [{{name: api, upstream: up, {external}}}, {{name: quota, path: /quota, respond: {{quota: true}}, {quota}}}]\n\
             rules: [{{name: plan, by: 'header:x-user', windows: 9/year}}]\n",
            service.address
        );
        let gateway = Gateway::start(app.address, &yaml);
        for user in ["ann", "ann", "bob"] {
            send_get(&gateway, "/", &format!("X-Reply: 200 OK^X-User: {user}")).await;
        }
        assert_eq!(
            fetch_quota(&gateway, "X-Reply: 200 OK^X-User: bob|X-User: ann").await,
            expected,
            "{quota}"
        );
    }
}

#[tokio::test]
async fn a_key_that_selects_the_route_needs_access_to_all_routes() {
    let upstream = MockUpstream::spawn_echo().await;
    let routes = "{name: a, hosts: a, path: /api, upstream: up, auth: {from: jwt, allow: 'consumer:one'}}, \
         {name: rest, upstream: up, auth: {from: jwt}}, {name: quota, path: /quota, respond: {quota: true}, auth: {from: jwt}}";
    let gateway = Gateway::start(
        upstream.address,
        &quota_config_yaml(routes, "{name: site, by: 'header:host', windows: 9/year}"),
    );
    assert_eq!(
        fetch_quota(&gateway, &bearer_header("one", r#""sub":"a""#)).await,
        ["site 9 9"]
    );
    assert_eq!(
        fetch_quota(&gateway, &bearer_header("two", r#""sub":"a""#)).await,
        [""; 0]
    );
}

#[tokio::test]
async fn a_second_credential_is_not_verified_and_a_replaced_rule_is_found_on_another_route() {
    let upstream = MockUpstream::spawn_echo().await;
    let routes = "{name: keys, path: /keys, upstream: up, auth: on}, {name: a, path: /a, upstream: up, auth: {from: jwt}}, \
         {name: b, path: /b, upstream: up, auth: {from: jwt}}, \
         {name: quota, path: /quota, respond: {quota: true}, auth: {from: [jwt, 'header:x-api-key']}}";
    let rules = "{name: keys, route: keys, by: consumer, windows: 7/year}, \
         {name: special, route: a, by: consumer, windows: 8/year, one_of: plan}, {name: usual, by: consumer, windows: 9/year, one_of: plan}";
    let gateway = Gateway::start(upstream.address, &quota_config_yaml(routes, rules));
    let fields = format!("{}|{API_KEY_HEADER}", bearer_header("one", r#""sub":"a""#));
    assert_eq!(fetch_quota(&gateway, &fields).await, ["special 8 8", "usual 9 9"]);
}

#[tokio::test]
async fn the_rules_of_another_listener_are_omitted() {
    let yaml = "node_id: n1\nlisten: [{name: public, address: '127.0.0.1:0'}, {name: private, address: '127.0.0.1:0'}]\n\
         routes: [{name: api, listeners: private, respond: {body: ok}}, {name: quota, path: /quota, respond: {quota: true}}]\n\
         rules: [{name: plan, by: 'header:x-tenant', windows: 9/year}]\n";
    let gateway = Gateway::start_from_yaml(yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    for (listener, expected) in [(0, &[][..]), (1, &["plan 9 9"])] {
        let mut client = RawConnection::new(
            TcpStream::connect(gateway.proxy.addresses()[listener])
                .await
                .unwrap(),
        );
        client
            .send("GET /quota HTTP/1.1\r\nHost: a\r\nX-Tenant: a\r\n\r\n")
            .await;
        assert_eq!(
            parse_quota_entries(&with_timeout(client.read_message()).await),
            expected
        );
    }
}
