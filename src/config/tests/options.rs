//! Tests that rule options survive a JSON round trip, and that invalid ones are rejected.

use http::{HeaderMap, Method, StatusCode};
use weir_rules::{Algorithm, HeaderStyle, NoSharePolicy, OverflowPolicy, SyncMode};

use super::{collect_config_errors, prepend_base_yaml};
use crate::Config;

const EXAMPLES: [&str; 6] = [
    include_str!("../../../docs/examples/sliding.yaml"),
    include_str!("../../../docs/examples/hits.yaml"),
    include_str!("../../../docs/examples/login.yaml"),
    include_str!("../../../docs/examples/shadow.yaml"),
    include_str!("../../../docs/examples/denied.yaml"),
    include_str!("../../../docs/examples/fail-policy.yaml"),
];

#[test]
fn every_option_becomes_the_value_it_says_and_reads_back() {
    let full = prepend_base_yaml(
        "limits: {headers: both, explain_denials: true}\n\
         rules:\n  - name: a\n    windows: [100/minute]\n    algorithm: sliding\n    shadow: true\n    headers: none\n    \
         overflow: allow\n    when_without_share: gossip\n    \
         hits: {all: 2, by_method: {POST: 5, GET: 1}, request_header: X-A, response_header: X-B, \
         hide_response_header: true, statuses: [401, 5xx]}\n    \
         denied: {status: 403, message: 'no \"more\"', content_type: text/plain, headers: {X-B: b, X-A: a}}\n",
    );
    let config = Config::from_yaml("w.yaml", &full).unwrap();
    assert_eq!(config.limits.headers.style, HeaderStyle::Both);
    let rule = &config.limits.rules[0];
    let options = &rule.options;
    assert_eq!(
        (options.algorithm, options.shadow, options.headers),
        (Algorithm::Sliding, true, Some(HeaderStyle::None))
    );
    assert_eq!(options.fails.overflow, Some(OverflowPolicy::Allow));
    assert_eq!(options.fails.without_share, Some(NoSharePolicy::Gossip));
    let hits =
        [Method::GET, Method::POST, Method::PUT].map(|method| rule.hits_of(&method, &HeaderMap::new()).get());
    assert_eq!(hits, [1, 5, 2]);
    assert_eq!(
        (options.denied.status, options.denied.headers.len()),
        (StatusCode::FORBIDDEN, 2)
    );
    let others = EXAMPLES.map(|text| Config::from_yaml("example", text).unwrap());
    for config in others.into_iter().chain([config]) {
        let json = config.to_unredacted_json().to_string();
        assert_eq!(Config::from_yaml("json", &json).unwrap(), config, "{json}");
    }
}

#[test]
fn what_a_mode_cannot_promise_is_refused_with_the_reason() {
    let refused = |mode: &str, option: &str| {
        collect_config_errors(&prepend_base_yaml(&format!(
            "{mode}\nrules:\n  - {{name: a, windows: [5/minute], {option}}}\n"
        )))
    };
    let bounded = "sync: {mode: bounded}";
    let sliding = refused(bounded, "algorithm: sliding");
    assert!(
        sliding[0].contains("rules[0].algorithm: bounded mode divides an allowance per fixed window")
            && sliding[0].ends_with("; set `mode: gossip` on the rule"),
        "{sliding:?}"
    );
    for hits in ["statuses: 401", "response_header: x-cost"] {
        for mode in [bounded, "", "sync: {mode: local}"] {
            let own = if mode == bounded { "" } else { ", mode: bounded" };
            let late = refused(mode, &format!("hits: {{{hits}}}{own}"));
            assert!(
                late[0].contains("rules[0].hits: bounded mode spends allowance before it admits a request"),
                "{late:?}"
            );
        }
    }
    // Switching a running cluster to bounded mode is also rejected, unless the unsupported rule sets its own mode.
    for (mode, is_refused) in [("", true), (", mode: gossip", false)] {
        let text = prepend_base_yaml(&format!(
            "rules: [{{name: a, windows: [5/minute], algorithm: sliding{mode}}}]"
        ));
        let objection = Config::from_yaml("w.yaml", &text)
            .unwrap()
            .describe_sync_mode_conflict(SyncMode::Bounded);
        assert_eq!(
            objection.is_some_and(|why| why.starts_with("rule `a`: bounded mode divides an allowance")),
            is_refused
        );
    }
}

#[test]
fn wrong_options_are_refused_with_the_remedy() {
    for (option, expected) in [
        (
            "algorithm: slide",
            "rules[0].algorithm: unknown algorithm `slide`: expected `fixed` or `sliding`",
        ),
        (
            "headers: [kong]",
            "rules[0].headers: expected a single value, found a list; put the value directly after the \
             colon",
        ),
        (
            "headers: all",
            "rules[0].headers: invalid header style `all`: expected `kong`, `ietf`, `both` or `none`",
        ),
        (
            "hits: 6",
            "rules[0].hits: a cost of 6 per request exceeds the limit of 5; lower the cost or raise the \
             limit",
        ),
        (
            "hits: {all: 0}",
            "rules[0].hits.all: `0` is out of range; use 1 to 1000000000",
        ),
        (
            "hits: {by_method: {POST: 6}}",
            "rules[0].hits.by_method.POST: a cost of 6 per request exceeds the limit of 5; lower the cost \
             or raise the limit",
        ),
        (
            "hits: {by_method: {post: 1}}",
            "rules[0].hits.by_method.post: invalid HTTP method `post`; use `POST`",
        ),
        (
            "hits: {statuses: [4xx, 40]}",
            "from 200 to 599, such as `401`, `4xx` or `400-404`",
        ),
        (
            "hits: {statuses: []}",
            "rules[0].hits.statuses: must not be empty; add at least one status, or remove the key to \
             count all responses",
        ),
        (
            "denied: {headers: {content-type: text/plain}}",
            "rules[0].denied.headers.content-type: `Content-Type` cannot be set in `headers`; use \
             `content_type`",
        ),
        (
            "for: 10.1.0.0/16, exempt: 10.0.0.0/8",
            "rules[0].exempt: the rule can never apply: `exempt` covers all of its clients; remove one of \
             the entries, or the rule",
        ),
        (
            "deny: ['::/0', 0.0.0.0/0]",
            "rules[0].deny[0]: the rule can never apply: `deny` covers all of its clients; remove one of \
             the entries, or the rule",
        ),
        (
            "hits: {hide_response_header: true}",
            "rules[0].hits.hide_response_header: requires `response_header`; set `response_header`, or \
             remove this key",
        ),
        (
            "denied: {status: 200}",
            "rules[0].denied.status: `200` is out of range; use 400 to 599",
        ),
        (
            "denied: {content_type: json}",
            "rules[0].denied.content_type: invalid media type `json`; use a type such as `application/json`",
        ),
        (
            "denied: {headers: {content-length: 1}}",
            "`content-length` is a hop-by-hop or framing header and cannot be modified; remove it, Weir \
             sets it for each connection",
        ),
        (
            "denied: {headers: {a: x, A: y}}",
            "rules[0].denied.headers.A: duplicate key; remove one of them",
        ),
        (
            "overflow: drop",
            "rules[0].overflow: invalid value `drop`: expected `deny` or `allow`",
        ),
    ] {
        let errors = collect_config_errors(&prepend_base_yaml(&format!(
            "rules:\n  - {{name: a, windows: [5/minute], {option}}}\n"
        )));
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert!(errors[0].ends_with(expected), "{errors:?}");
    }
}

#[test]
fn billing_periods_read_back_and_are_validated_like_other_windows() {
    let rule = |keys: &str| prepend_base_yaml(&format!("rules: [{{name: a, {keys}}}]\n"));
    let text = rule(
        "windows: [5/day@asia/tokyo, 50/week], \
         overrides: [{name: b, for: private, windows: 9/month-from-31@Europe/Berlin}]",
    );
    let config = Config::from_yaml("w.yaml", &text).unwrap();
    let json = config.to_unredacted_json();
    assert_eq!(json["rules"][0]["windows"][0], "5/day@Asia/Tokyo");
    let again = Config::from_yaml("w.yaml", &json.to_string()).unwrap();
    assert_eq!(again.limits.rules, config.limits.rules);
    let objection = config.describe_sync_mode_conflict(SyncMode::Bounded).unwrap();
    assert!(objection.contains("too long for bounded mode"), "{objection}");
    for (keys, expected) in [
        (
            "windows: [5/month, 5/30d, 9/month@Asia/Tokyo]",
            "differ only in time zone",
        ),
        ("windows: [5/week, 9/day@Asia/Tokyo]", "unreachable"),
        ("windows: 5/week, mode: bounded", "too long for bounded mode"),
        ("windows: 5/day@Tokyo", "did you mean `Asia/Tokyo`?"),
    ] {
        let error = Config::from_yaml("w.yaml", &rule(keys)).unwrap_err().to_string();
        assert!(error.contains(expected), "{keys}: {error}");
    }
}
