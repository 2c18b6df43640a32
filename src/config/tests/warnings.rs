//! Warnings about valid but ineffective settings.

use super::{read_example_files, *};
use crate::load::layer::Layer;
use crate::model::config::Config;
use crate::model::surroundings::HostInfo;

const STRICT_UPSTREAMS: &str = "routing: {tolerant_upstreams: false}";

pub(super) fn collect_warnings(text: &str) -> Vec<String> {
    let layer = Layer::from_yaml("w.yaml", text).unwrap();
    let surroundings = HostInfo {
        host_name: Some("a".to_owned()),
        ..HostInfo::default()
    };
    let config = Config::resolve(layer.clone(), &surroundings).unwrap_or_else(|errors| panic!("{errors}"));
    config.warnings(&layer).iter().map(ToString::to_string).collect()
}

fn route_yaml(keys: &str) -> String {
    format!("routes: [{{name: r, upstream: app, {keys}}}]\n")
}

fn two_rules_yaml(keys: &str) -> String {
    format!("rules: [{{name: a, windows: 5/minute}}, {{name: b, windows: 5/minute, {keys}}}]\n")
}

fn consumer_yaml_with_issuer(name: &str) -> String {
    format!("consumers: [{{name: c, tokens: [{{issuer: '{name}', secret: s}}]}}]\n")
}

#[test]
fn each_ineffective_setting_gets_one_warning_at_its_key() {
    let upgrade = "routes: [{name: r, scheme: http, redirect: {scheme: https}}]";
    for (text, expected) in [
        (
            route_yaml("path_prefix: /api/*"),
            "w.yaml:3:10: routes[0]: path `/api/*` is compared literally",
        ),
        (
            route_yaml("session_cookie: {name: s}"),
            "set its `balance` to `hash:cookie:s`",
        ),
        (
            route_yaml("tls_passthrough: true") + "rules: [{name: a, windows: 5/minute}]",
            "rule `a` does not apply to TLS passthrough",
        ),
        (
            route_yaml(
                "tls_passthrough: true}, {name: s, upstream: app, path: /a, ip_restriction: {allow: 10.0.0.1}",
            ),
            "bypass the access rules of route `s`",
        ),
        (
            route_yaml("path: /a") + "rules: [{name: a, rate: 5/day@Asia/Tokyo}]",
            "rules[0].rate: the bucket of `a` refills continuously",
        ),
        (route_yaml("path: /users/:id"), "path parameters are not supported"),
        (
            route_yaml("path: '/users/%7Bid%7D'"),
            "path parameters are not supported",
        ),
        (
            route_yaml("path_starts_with: /v1/.+"),
            "regular expressions are not supported",
        ),
        (route_yaml("path_regex: /api/*"), "only repeats the slash"),
        (
            route_yaml("headers: {authorization: 'Bearer *'}"),
            "on `authorization` is not a wildcard",
        ),
        (route_yaml("scheme: https"), "route `r` requires HTTPS"),
        (upgrade.to_owned(), "route `r` requires HTTPS"),
        (
            route_yaml("body_bytes_max: 9999") + "proxy: {body_bytes_max: 5000}",
            "has no effect above",
        ),
        (
            two_rules_yaml("for: 'path:/login/*'"),
            "rules[1].for: `path:/login/*` matches one exact path",
        ),
        (
            two_rules_yaml("overrides: [{name: o, for: 'path:/a/*', windows: 9/minute}]"),
            "rules[1].overrides: `path:/a/*`",
        ),
        (
            "limits: {deny: 'path:/admin/*'}".to_owned(),
            "limits.deny: `path:/admin/*`",
        ),
        (
            route_yaml("path_prefix: /api, strip_prefix: true") + &two_rules_yaml("for: 'path:/login'"),
            "no route in scope matches",
        ),
        (
            two_rules_yaml("by: consumer"),
            "rules[1].by: requests are counted by IP address",
        ),
        (
            route_yaml("auth: on") + &two_rules_yaml("by: 'claim:sub'"),
            "`claim:sub` is always missing",
        ),
        (
            two_rules_yaml("by: 'header:X-Forwarded-For'"),
            "clients can evade this limit",
        ),
        (two_rules_yaml("by: 'header:X-Request-Id'"), "identifies one request"),
        (
            route_yaml("correlation_id: {header: x-trace}") + &two_rules_yaml("by: 'header:x-trace'"),
            "identifies one request",
        ),
        (two_rules_yaml("exempt: 'header:via=1.1 weir'"), "clients can evade"),
        (consumer_yaml_with_issuer("a"), "all routes are public"),
        (consumer_yaml_with_issuer("a") + &route_yaml("auth: on"), "no route accepts JWTs"),
        (route_yaml("auth: {from: jwt}"), "every JWT is rejected"),
        (
            route_yaml("auth: {tokens: {claims: {scope: admin}}}"),
            "`auth.tokens` has no effect",
        ),
        (
            consumer_yaml_with_issuer("https://cloud.google.com/iap") + &route_yaml("auth: {from: jwt}"),
            "all of its customers",
        ),
        (
            route_yaml("request_headers: {set: {x-plan: free}}") + &two_rules_yaml("exempt: 'header:x-plan=pro'"),
            "rules[1].exempt: clients choose the `x-plan`",
        ),
        (
            consumer_yaml_with_issuer("a")
                + &route_yaml("auth: {from: jwt}, request_headers: {default: {x-plan: $(claims.plan)}}")
                + &two_rules_yaml("by: 'header:x-plan'"),
            "clients choose the `x-plan`",
        ),
        (
            route_yaml("request_query: {set: {plan: free}}") + &two_rules_yaml("by: 'query:plan'"),
            "before `request_query` sets it",
        ),
        (
            "limits: {deny: 192.0.2.1}\nratelimit: {listen: '127.0.0.1:8081', domains: [{domain: d, descriptors: [{key: k, windows: 1/day}]}]}".to_owned(),
            "limits.deny: does not apply to the descriptors",
        ),
        (two_rules_yaml("by: 'header:x-consumer-id'"), "set `auth` on the routes"),
        (two_rules_yaml("for: 'header:x-forwarded-proto=http'"), "clients can evade"),
        (
            "limits: {deny: 'header:x-real-ip=192.0.2.1'}".to_owned(),
            "limits.deny: clients can evade",
        ),
        (
            route_yaml("auth: on, headers: {x-consumer-groups: admin}"),
            "which any client can send",
        ),
        (
            route_yaml("path_prefix: /admin, auth: on}, {name: s, upstream: app, priority: 1") + STRICT_UPSTREAMS,
            "the access rules of route `r` are bypassed",
        ),
        (
            route_yaml("ip_restriction: {allow: 10.0.0.0/8, deny: 0.0.0.0/0}"),
            "`deny` covers it",
        ),
        (
            "routes: [{name: r, respond: {status: 200}}]\n".to_owned() + &two_rules_yaml("upstream: app"),
            "no route forwards to this upstream",
        ),
        (
            format!("consumers: [{{name: c, basic: {{u: 'sha256:{:064}'}}}}]\n", 0)
                + &route_yaml("auth: {from: bearer}"),
            "add `basic` to `auth.from`",
        ),
        (
            "cluster: {seeds: '10.0.0.2:7946'}".to_owned(),
            "cannot join `10.0.0.2:7946`",
        ),
        (
            "cluster: {dns: 'weir-peers:7946'}".to_owned(),
            "is a loopback address",
        ),
        (
            "proxy: {trusted_proxies: 0.0.0.0/0}".to_owned(),
            "trusts every client",
        ),
        (
            "rules: [{name: a, windows: 5/month}]".to_owned(),
            "set `limits.snapshot.path`",
        ),
        ("proxy: {client_ip_header: forwarded}".to_owned(), "has no effect"),
        (
            "ratelimit: {token: t}".to_owned(),
            "`ratelimit.listen` is not set",
        ),
        ("tracing: {sample: 1}".to_owned(), "`tracing.endpoint` is not set"),
        (
            "kubernetes: {namespaces: shop}".to_owned(),
            "`kubernetes.enabled`",
        ),
        (
            two_rules_yaml("mode: gossip, when_without_share: local"),
            "is not `bounded`",
        ),
        (
            route_yaml("tls_passthrough: true, cors: {max_age: 1m}"),
            "routes[0].cors: has no effect",
        ),
        (
            route_yaml("auth: {from: bearer, each_kind: true}"),
            "only one credential type",
        ),
        (
            route_yaml("path: /a, auth: on}, {name: s, upstream: app, priority: 1, query: {bot: '1'}"),
            "`GET /a` with the parameter `bot`",
        ),
        (two_rules_yaml("for: 'header:user-agent=*Bot*'"), "is not a wildcard"),
        (two_rules_yaml("for: 'path:/login'"), "`/login/` avoids `path:/login`"),
        (
            route_yaml("path_prefix: /a/b, auth: on}, {name: s, upstream: app, path_prefix: /a"),
            "`GET /a/B` avoids the restrictions of route `r`",
        ),
        (
            route_yaml("path: /1}, {name: s, upstream: app") + &two_rules_yaml("route: r"),
            "`GET /1/` avoids",
        ),
        (route_yaml("methods: GET, auth: on}, {name: s, upstream: app"), "`HEAD /` avoids"),
        (route_yaml("hosts: []"), "matches all hosts"),
        ("rules:".to_owned(), "rules: has no value"),
    ] {
        let found = collect_warnings(&format!("{BASE_YAML}{text}"));
        assert!(
            matches!(&found[..], [one] if one.contains(expected)),
            "{text}: {found:#?}"
        );
    }
}

#[test]
fn effective_settings_and_the_examples_get_no_warning() {
    let own = [
        route_yaml("path: '/v1/items:batchGet'"),
        route_yaml("path: /odata/$metadata"),
        route_yaml("path_regex: '/api/[^/]+/*'"),
        route_yaml("scheme: https") + "proxy: {trusted_proxies: 10.0.0.0/8}",
        route_yaml("scheme: https")
            + "listen: [{address: '127.0.0.1:1', tls: {certificates: [{cert: a, key: b}]}}]",
        route_yaml("path_prefix: /api") + &two_rules_yaml("for: 'path:/api/login'") + STRICT_UPSTREAMS,
        route_yaml("path: /health}, {name: s, upstream: app, auth: on"),
        route_yaml("auth: on}, {name: s, upstream: app, priority: 1, methods: OPTIONS"),
        two_rules_yaml("for: 'header:accept=*/*'"),
        consumer_yaml_with_issuer("a")
            + &route_yaml("auth: {from: jwt}, request_headers: {set: {x-plan: $(claims.plan)}}")
            + &two_rules_yaml("by: 'header:x-consumer-groups', for: 'header:x-plan=pro'"),
        route_yaml("request_headers: {set: {authorization: Bearer a}}")
            + &two_rules_yaml("by: 'header:authorization'"),
        route_yaml("path_prefix: /admin, auth: on}, {name: s, upstream: app, path_prefix: /ad, priority: 1"),
        "cluster: {seeds: ['127.0.0.2:1', 'localhost:1', '[::1]:1']}".to_owned(),
        "tracing: {sample: 0.01}\nkubernetes: {enabled: false, take_over: []}".to_owned(),
    ];
    let own = own.map(|text| (text.clone(), format!("{BASE_YAML}{text}")));
    let found = own
        .into_iter()
        .chain(read_example_files())
        .map(|(name, text)| (name, collect_warnings(&text)));
    let found: Vec<_> = found.filter(|(_, warnings)| !warnings.is_empty()).collect();
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn passthrough_that_would_bypass_its_own_route_is_an_error() {
    for (keys, expected) in [
        ("basic_auth: {users: 'a:{PLAIN}b'}", "would bypass"),
        ("external_auth: {upstream: app}", "would bypass"),
        ("path_prefix: /api", "only be matched by host"),
    ] {
        let route = route_yaml(&format!("tls_passthrough: true, {keys}"));
        let text = format!("node_id: a\nupstreams: [{{name: app, targets: 'http://a'}}]\n{route}");
        let errors = Config::from_yaml("w.yaml", &text).unwrap_err().to_string();
        assert!(errors.contains(expected), "{errors}");
    }
}

#[test]
fn a_key_source_that_a_route_lacks_gets_a_warning() {
    let routes = route_yaml("path_regex: '/t/(?<id>.*)', read_body: 1KiB}, {name: s, upstream: app");
    for (keys, expected) in [
        ("route: r, by: 'capture:id+body:a', for: 'body:b=c'", None),
        ("by: 'capture:id+body:a', missing: skip", None),
        (
            "by: 'capture:id'",
            Some("`capture:id` on route `s`, so requests are counted by IP"),
        ),
        (
            "by: 'capture:di', missing: skip",
            Some("`capture:di` on any route, so the rule does not apply"),
        ),
        (
            "by: 'body:a', missing: deny",
            Some("`body:a` on route `s`, so every request is rejected"),
        ),
        (
            "deny: 'body:a=b'",
            Some("`body:a` on route `s`, so the selector never matches"),
        ),
    ] {
        let found = collect_warnings(&format!(
            "{BASE_YAML}{STRICT_UPSTREAMS}\n{routes}{}",
            two_rules_yaml(keys)
        ));
        assert_eq!(found.len(), usize::from(expected.is_some()), "{keys}: {found:?}");
        assert!(
            found.iter().zip(expected).all(|(one, text)| one.contains(text)),
            "{found:?}"
        );
    }
}
