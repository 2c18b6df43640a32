//! The section `ratelimit`.

use weir_rules::CountBy;

use super::collect_config_errors;
use crate::Config;
use crate::model::ratelimit::DescriptorLimit;

fn yaml_with_descriptors(text: &str) -> String {
    format!("node_id: a\nratelimit: {{domains: [{{domain: edge, descriptors: [\n{text}]}}]}}\n")
}

fn load_config(text: &str) -> Config {
    Config::from_yaml("w.yaml", &yaml_with_descriptors(text)).unwrap_or_else(|errors| panic!("{errors}"))
}

#[test]
fn each_limit_becomes_a_rule_that_is_named_by_its_place() {
    let config = load_config(
        "{key: a b, windows: [5/minute, 9/hour], mode: local, descriptors: [{key: c, value: /d=e, rate_limit: {unit: WEEK, requests_per_unit: 7}}]},\n\
         {key: a b, value: x, rate_limit: {unlimited: true}, detailed_metric: true},\n{key: none}",
    );
    let rules: Vec<_> = config
        .limits
        .rules
        .iter()
        .map(|rule| (rule.name.as_str(), rule.windows[0].to_string()))
        .collect();
    assert_eq!(
        rules,
        [
            ("edge/a%20b", "5/minute".to_owned()),
            ("edge/a%20b/c=%2Fd%3De", "7/7d".to_owned())
        ]
    );
    assert!(
        config
            .limits
            .rules
            .iter()
            .all(|rule| rule.count_by == CountBy::Descriptor)
    );
    let descriptors = &config.ratelimit.domains[0].descriptors;
    assert_eq!(descriptors[1].limit, DescriptorLimit::Unlimited);
    assert_eq!(descriptors[2].limit, DescriptorLimit::None);
    let json = config.to_unredacted_json().to_string();
    assert_eq!(Config::from_yaml("json", &json).unwrap(), config, "{json}");
}

#[test]
fn descriptor_options_survive_a_round_trip() {
    let config = load_config(
        "{key: a, value: x*y, share_threshold: true, quota_mode: true, metadata: {any: [1]},\n\
          rate_limit: {unit: week, requests_per_unit: 7, name: own, replaces: [{name: other}]}}",
    );
    let options = &config.ratelimit.domains[0].descriptors[0].options;
    assert!(options.share_threshold && options.quota_mode);
    assert_eq!(options.replaces, ["other"]);
    let json = config.to_unredacted_json().to_string();
    assert_eq!(Config::from_yaml("json", &json).unwrap(), config, "{json}");
}

#[test]
fn what_is_wrong_with_the_service_is_reported_with_place_and_remedy() {
    for (text, expected) in [
        (
            "node_id: a\nratelimit: {listen: '0.0.0.0:81'}",
            "w.yaml:2:21: ratelimit.listen: the rate limit service listens on non-loopback address \
             `0.0.0.0:81` without a token; set `ratelimit.token` (WEIR_RATELIMIT_TOKEN), or `insecure: \
             true` on a trusted network: anyone who reaches the port can exhaust other clients' limits",
        ),
        (
            "node_id: a\nratelimit: {listen: '127.0.0.1:8000'}",
            "w.yaml:2:21: ratelimit.listen: the proxy and the rate limit service both listen on port \
             8000; use different ports",
        ),
        (
            "node_id: a\nratelimit: {domains: [{domain: a}, {domain: a}]}",
            "w.yaml:2:45: ratelimit.domains[1].domain: duplicate domain, first defined by \
             ratelimit.domains[0].domain at w.yaml:2:32; remove one of them",
        ),
        (
            &yaml_with_descriptors("{key: a}, {key: a}"),
            "w.yaml:3:11: ratelimit.domains[0].descriptors[1]: duplicate descriptor, first defined by \
             ratelimit.domains[0].descriptors[0] at w.yaml:3:1; remove one of them",
        ),
        (
            &yaml_with_descriptors("{key: a, rate_limit: {unit: minutes, requests_per_unit: 1}}"),
            "w.yaml:3:29: ratelimit.domains[0].descriptors[0].rate_limit.unit: unknown unit `minutes`; \
             did you mean `minute`?",
        ),
        (
            &yaml_with_descriptors("{key: a, rate_limit: {unit: day}}"),
            "w.yaml:3:22: ratelimit.domains[0].descriptors[0].rate_limit.requests_per_unit: missing; set \
             it to an integer",
        ),
        (
            &yaml_with_descriptors("{key: a, windows: [1/day], rate_limit: {unlimited: true}}"),
            "w.yaml:3:40: ratelimit.domains[0].descriptors[0].rate_limit: `windows` and `rate_limit` are \
             mutually exclusive; remove one of them",
        ),
        (
            &yaml_with_descriptors("{key: a, mode: local}"),
            "w.yaml:3:16: ratelimit.domains[0].descriptors[0].mode: `mode` has no effect because \
             ratelimit.domains[0].descriptors[0] has no limit; add a limit, such as `windows: [5/minute]`",
        ),
        (
            &yaml_with_descriptors("{key: a, windows: [1/day], mode: bounded}"),
            "w.yaml:3:20: ratelimit.domains[0].descriptors[0].windows[0]: window 1/day is too long for \
             bounded mode: a crashed node's allowance is lost until the window ends; use windows of at most \
             one hour, set `bounded.allow_long_windows: true`, or change the rule's `mode`",
        ),
        (
            &yaml_with_descriptors("{key: '', value: x}"),
            "w.yaml:3:7: ratelimit.domains[0].descriptors[0].key: `` is empty, too long or contains \
             control characters; use 1 to 256 bytes without control characters",
        ),
        (
            &yaml_with_descriptors("{key: a, windows: [1/day], share_threshold: true}"),
            "w.yaml:3:1: ratelimit.domains[0].descriptors[0].value: `share_threshold` requires a value \
             with `*`; add a wildcard, or remove `share_threshold`",
        ),
        (
            &yaml_with_descriptors("{key: a, rate_limit: {unlimited: true, name: n, replaces: [{name: n}]}}"),
            "w.yaml:3:67: ratelimit.domains[0].descriptors[0].rate_limit.replaces[0].name: a limit cannot \
             replace itself; remove this entry",
        ),
    ] {
        assert_eq!(collect_config_errors(text), [expected], "{text}");
    }
    let crowded =
        collect_config_errors("node_id: a\nupstreams: []\nratelimit: {listen: '127.0.0.1:8001', token: ''}");
    assert_eq!(crowded.len(), 2, "{crowded:?}");
}

#[test]
fn a_node_that_serves_other_proxies_only_needs_no_upstream() {
    assert!(load_config("{key: a}").routes.is_empty());
    assert_eq!(collect_config_errors("node_id: a").len(), 1);
}

#[test]
fn nodes_agree_on_descriptors_that_count_and_their_order_does_not_matter() {
    let digest = |text: &str| load_config(text).digest();
    let one = digest("{key: a, windows: [5/minute]}, {key: b, windows: [5/minute]}");
    assert_eq!(
        one,
        digest("{key: b, windows: [5/minute]}, {key: a, windows: [5/minute]}")
    );
    assert_ne!(
        one,
        digest("{key: a, windows: [5/minute]}, {key: c, windows: [5/minute]}")
    );
    assert_ne!(
        one,
        digest("{key: a, windows: [6/minute]}, {key: b, windows: [5/minute]}")
    );
}
