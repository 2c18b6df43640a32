//! Token buckets, concurrency limits, queues and bans in rules.

use weir_rules::{Rule, SyncMode};

use super::{collect_config_errors, prepend_base_yaml};
use crate::Config;

fn load(rules: &str) -> Config {
    Config::from_yaml("w.yaml", &prepend_base_yaml(&format!("rules:\n{rules}\n"))).unwrap()
}

fn format_limits(rule: &Rule) -> String {
    let texts: Vec<_> = rule.windows.iter().map(ToString::to_string).collect();
    texts.join(", ")
}

#[test]
fn overrides_replace_the_limits_and_inherit_the_queue_and_the_ban() {
    let config = load(
        "  - name: a\n    windows: 900/day\n    rate: 10/second\n    burst: 50\n    concurrent: 4\n    \
         queue: {wait: 1s}\n    ban: {after: 20/minute, for: 31d}\n    overrides:\n      \
         - {name: b, for: private, rate: 7/minute, queue: {wait: 90s, requests_max: 3}}",
    );
    let all: Vec<_> = config
        .limits
        .rules
        .iter()
        .map(|rule| format_limits(rule))
        .collect();
    assert_eq!(
        all,
        [
            "7/minute burst 7, queue 3 for 1m30s, ban 31d after 20/minute",
            "900/day, 10/second burst 50, 4 concurrent, queue 1000 for 1s, ban 31d after 20/minute",
        ]
    );
    let json = config.to_unredacted_json().to_string();
    assert_eq!(Config::from_yaml("json", &json).unwrap(), config, "{json}");
}

#[test]
fn contradictions_are_reported_at_their_key() {
    for (keys, expected) in [
        ("burst: 5", "burst: requires `rate`"),
        (
            "rate: 1/day, burst: 99",
            "burst: burst 99 is out of range for rate `1/day`: expected 1 to 31",
        ),
        (
            "rate: 5/second burst 5",
            "rate: `5/second burst 5` is not allowed here",
        ),
        (
            "rate: 5/second, burst: 3, hits: 4",
            "hits: a cost of 4 per request exceeds the limit of 3",
        ),
        (
            "rate: 5/second, algorithm: sliding",
            "algorithm: applies only to `windows`",
        ),
        (
            "rate: 5/second, windows: 9/second burst 9",
            "rate: same kind of limit as rules[0].windows",
        ),
        (
            "rate: 5/second, mode: bounded",
            "rate: bounded mode divides an allowance per fixed window",
        ),
        (
            "concurrent: 5, mode: bounded",
            "concurrent: bounded mode cannot tell a crash from a partition",
        ),
        (
            "concurrent: 5, hits: 2",
            "hits: a request takes one `concurrent` slot whatever its cost",
        ),
        ("queue: {wait: 1s}", "windows: missing"),
        (
            "windows: queue 5 for 1s",
            "windows: a queue or a ban is not a limit by itself",
        ),
        ("windows: 5/day, queue: {requests_max: 5}", "queue.wait: missing"),
        ("windows: 5/day, ban: {after: 5/minute}", "ban.for: missing"),
    ] {
        let errors = collect_config_errors(&prepend_base_yaml(&format!("rules:\n  - {{name: a, {keys}}}\n")));
        let is_reported = errors
            .iter()
            .any(|error| error.contains(&format!("rules[0].{expected}")));
        assert!(is_reported, "{keys}: {errors:?}");
    }
}

#[test]
fn a_live_switch_to_bounded_mode_is_refused_for_buckets_and_concurrency_only() {
    for (keys, is_refused) in [
        ("rate: 5/second", true),
        ("concurrent: 5", true),
        ("concurrent: 5, mode: gossip", false),
        (
            "windows: 5/minute, queue: {wait: 5s}, ban: {after: 9/day, for: 2h}",
            false,
        ),
    ] {
        let objection =
            load(&format!("  - {{name: a, {keys}}}")).describe_sync_mode_conflict(SyncMode::Bounded);
        assert_eq!(objection.is_some(), is_refused, "{keys}: {objection:?}");
    }
}

#[test]
fn a_live_change_can_set_any_kind_and_keeps_the_ban() {
    let config = load("  - {name: a, rate: 5/second, ban: {after: 9/day, for: 2h}}");
    let (rule, texts) = (&config.limits.rules[0], ["3 concurrent".to_owned()]);
    let windows = config.check_rule_windows(rule, &texts, SyncMode::Gossip).unwrap();
    let changed = Rule {
        windows,
        ..rule.rule.clone()
    };
    assert_eq!(format_limits(&changed), "3 concurrent, ban 2h after 9/day");
    let refusal = config
        .check_rule_windows(rule, &texts, SyncMode::Bounded)
        .unwrap_err();
    assert!(refusal.contains("bounded mode cannot"), "{refusal}");
}

#[test]
fn settings_that_disable_leases_are_warned_about() {
    for (sync, keys, expected) in [
        ("frame_version: 4", "concurrent: 2", Some("sync.frame_version")),
        (
            "confirmation_wait: 0s",
            "rate: 2/second",
            Some("sync.confirmation_wait"),
        ),
        ("frame_version: 4", "concurrent: 2, mode: local", None),
        ("frame_version: 4", "windows: 2/second", None),
    ] {
        let text = prepend_base_yaml(&format!("sync: {{{sync}}}\nrules: [{{name: a, {keys}}}]\n"));
        let layer = crate::load::layer::Layer::from_yaml("w.yaml", &text).unwrap();
        let warnings = Config::from_yaml("w.yaml", &text).unwrap().warnings(&layer);
        assert_eq!(
            warnings.first().map(|warning| warning.key.as_str()),
            expected,
            "{sync}, {keys}"
        );
    }
}
