//! Plans from claims and groups, costs per route, and the quota route.

use crate::tests::auth::jwt::{send_get, signed_jwt};
use crate::tests::*;

pub(crate) const JWT_SECRET: &str = "0123456789abcdef0123456789abcdef";

pub(super) fn start_gateway_with_rules(rules: &str) -> Gateway {
    let yaml = format!(
        "node_id: n1\nlisten: 127.0.0.1:0\nall_routes: {{auth: {{from: jwt}}}}\nconsumers:\n\
         - {{name: one, groups: [paid, red], tokens: [{{issuer: one, audience: api, secret: {JWT_SECRET}}}]}}\n\
         - {{name: two, groups: [red], tokens: [{{issuer: two, audience: api, secret: {JWT_SECRET}}}]}}\n\
         routes:\n\
         - {{name: api, respond: {{body: ok}}}}\n\
         - {{name: reports, path: /reports, respond: {{body: ok}}}}\n\
         - {{name: quota, path: /quota, respond: {{quota: true}}}}\n\
         rules: [{rules}]\n"
    );
    Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

pub(crate) fn bearer_header(issuer: &str, claims: &str) -> String {
    let claims = format!(r#"{{"iss":"{issuer}","aud":"api","exp":4102444800,{claims}}}"#);
    format!("Authorization: Bearer {}", signed_jwt(JWT_SECRET, &claims))
}

pub(super) async fn count_admitted(gateway: &Gateway, path: &str, fields: &str) -> usize {
    let mut count = 0;
    while count < 20 && send_get(gateway, path, fields).await.status() == 200 {
        count += 1;
    }
    count
}

#[tokio::test]
async fn nested_list_and_scope_claims_select_tiers() {
    let gateway = start_gateway_with_rules(
        "{name: plan, by: 'claim:sub', windows: 1/year, exempt: 'claim:staff=true', deny: 'claim:locked=*', overrides: [\
         {name: nested, for: 'claim:org.plan=pro', windows: 2/year}, \
         {name: list, for: ['claim:roles=gold', 'claim:scope=bulk'], windows: 3/year}]}",
    );
    for (claims, expected) in [
        (r#""sub":"a","plan":"pro""#, 1),
        (r#""sub":"b","org":{"plan":"pro"}"#, 2),
        (r#""sub":"c","roles":["user","gold"]"#, 3),
        (r#""sub":"d","scope":"read bulk""#, 3),
        (r#""sub":"e","roles":"golden""#, 1),
        (r#""sub":"f","staff":true"#, 20),
        (r#""sub":"g","locked":"today""#, 0),
    ] {
        assert_eq!(
            count_admitted(&gateway, "/", &bearer_header("one", claims)).await,
            expected,
            "{claims}"
        );
    }
}

#[tokio::test]
async fn a_consumer_counts_as_its_first_group_that_the_rule_lists() {
    for (keys, expected) in [("", [3, 3]), ("for: 'group:red',", [3, 0])] {
        let gateway = start_gateway_with_rules(&format!("{{name: team, {keys} by: group, windows: 3/year}}"));
        for (issuer, expected) in ["one", "two"].into_iter().zip(expected) {
            let fields = bearer_header(issuer, r#""sub":"a""#) + "|X-Consumer-Groups: other";
            assert_eq!(count_admitted(&gateway, "/", &fields).await, expected, "{keys}");
        }
    }
}

#[tokio::test]
async fn the_quota_route_reports_the_cost_of_other_routes_and_charges_nothing() {
    let gateway = start_gateway_with_rules(
        "{name: plan, route: [api, reports], by: 'claim:sub', windows: 10/year, hits: {by_route: {reports: 10}}, \
         overrides: [{name: pro, for: 'claim:plan=pro', windows: 25/year}]}, \
         {name: trial, by: 'claim:sub', windows: 1/year, shadow: true}, {name: service, by: all, windows: 7/year}",
    );
    let fields = bearer_header("one", r#""sub":"a","plan":"pro""#);
    assert_eq!(count_admitted(&gateway, "/reports", &fields).await, 2);
    assert_eq!(count_admitted(&gateway, "/quota", &fields).await, 20);
    let response = send_get(&gateway, "/quota", &fields).await;
    assert_eq!(response.header("cache-control").as_deref(), Some("no-store"));
    let quota: serde_json::Value = serde_json::from_str(response.body_text()).unwrap();
    let [limit] = &quota["limits"].as_array().unwrap()[..] else {
        panic!("{quota}")
    };
    let values = ["rule", "tier", "period", "limit", "used", "remaining"].map(|key| limit[key].to_string());
    assert_eq!(values.join(" "), r#""plan" "pro" "year" 25 20 5"#);
    assert_eq!(count_admitted(&gateway, "/", &fields).await, 5);
    assert_eq!(send_get(&gateway, "/quota", "").await.status(), 401);
}
