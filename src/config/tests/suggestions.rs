//! Remedies for common mistakes, and the notations that other products use.

use super::{collect_config_errors, prepend_base_yaml};
use crate::load::layer::Layer;
use crate::model::config::Config;

#[test]
fn syntax_errors_show_the_line_and_a_remedy() {
    for (text, line, remedy) in [
        ("node_id:\u{a0}a\nlisten: a", "`listen: a`", "no-break spaces"),
        ("sync:\n\ttick: 1s", "`tick: 1s`", "not tabs"),
        (
            "sync:\n  tick: 1s\n   alpha: 0.5",
            "`alpha: …`",
            "by the same amount",
        ),
        ("rules:\n  - name: a\n   by: ip", "`by: ip`", "by the same amount"),
        (
            "routes:\n- name: a\n  hosts: [*.example.com]",
            "`hosts: [*.example.com]`",
            "quote values that start with `*`",
        ),
        (
            "routes:\n- name: a\n  hosts:\n  - *.example.com",
            "`- *.example.com`",
            "quote values that start with `*`",
        ),
        (
            "rules:\n  - name: a\n    by: header: x-api-key",
            "`by: header: x-api-key`",
            "remove the space",
        ),
        ("admin: {token: ${TOKEN}}", "`admin: …`", "quote references"),
        (
            "routes:\n- path_regex: \"/a\\d\"",
            "`- path_regex: \"/a\\d\"`",
            "single quotes",
        ),
    ] {
        let error = collect_config_errors(text).concat();
        assert!(error.contains(line) && error.contains(remedy), "{text}: {error}");
    }
}

#[test]
fn no_syntax_error_shows_a_secret() {
    let valid = "admin:\n  listen: 127.0.0.1:1\n  token: hush\nconsumers:\n- name: a\n  tokens:\n  - issuer: a\n    \
        secret:\n    - hush\n  - {issuer: b, secret: hush}\nall_routes:\n  request_query:\n    set:\n      name: hush\n\
        node_id: a # hush\n";
    let mut invalid = 0;
    for at in 0..valid.len() {
        let (before, after) = valid.split_at(at);
        let inserted = "\t [{\"'*:@-".chars().map(|c| format!("{before}{c}{after}"));
        for text in inserted.chain([format!("{before}{}", &after[1..])]) {
            if let Err(errors) = Layer::from_yaml("w.yaml", &text) {
                invalid += 1;
                assert!(!errors.to_string().contains("hush"), "{text}: {errors}");
            }
        }
    }
    assert!(invalid > 300, "{invalid}");
}

#[test]
fn the_vocabulary_of_other_gateways_gets_a_suggestion() {
    let rule = |keys: &str| prepend_base_yaml(&format!("rules: [{{name: a, windows: 5/minute, {keys}}}]"));
    for (text, expected) in [
        (rule("limit: 5"), "did you mean `windows`?"),
        (rule("dry_run: true"), "did you mean `shadow`?"),
        (rule("by: [ip, path]"), "`by: ip+path`"),
        (rule("by: {header: x-a}"), "write `header:VALUE`"),
        (rule("for: [group: paid]"), "write `group:VALUE`"),
        (rule("algorithm: token_bucket"), "with `rate`"),
        ("_format_version: '3.0'\nservices: []".to_owned(), "--kong"),
        ("apiVersion: v1\nkind: Service".to_owned(), "--manifests"),
        (prepend_base_yaml("log: {filter: verbose}"), "unknown log level"),
        (
            prepend_base_yaml("proxy: {body_bytes_max: 10m}"),
            "the unit is ambiguous",
        ),
        (prepend_base_yaml("proxy: {body_bytes_max: 1.5}"), "invalid size"),
        (
            prepend_base_yaml("proxy: {header_bytes_max: 1GB}"),
            "out of range",
        ),
    ] {
        let found = collect_config_errors(&text);
        assert!(
            matches!(&found[..], [one] if one.contains(expected)),
            "{text}: {found:?}"
        );
    }
}

#[test]
fn a_misplaced_key_is_sent_to_its_section_unless_that_is_a_guess() {
    for (text, expected) in [
        ("seeds: [a:7946]", "move it to `cluster.seeds`"),
        ("proxy: {seeds: [a:7946]}", "move it to `cluster.seeds`"),
        ("mode: local", "move it to `sync.mode` or `rules[].mode`"),
        ("limits: {rules: []}", "move it to the top level"),
        ("rate_limit: 5/minute", "the top-level list `rules`"),
        ("windows: 5/minute", "move it to `rules[].windows`"),
        (
            "routes: [{name: a, respond: {}, rate: 5/s}]",
            "the rule's `route`",
        ),
        (
            "rules: [{name: a, rate: 5/s, status: 503}]",
            "`rules[].denied.status`",
        ),
        (
            "rules: [{name: a, rate: 5/s, nodelay: true}]",
            "only with `queue`",
        ),
        ("routes: [{name: a, respond: {}, timeout: 5s}]", "valid keys are"),
        (
            "rules: [{name: a, rate: 5/s, hosts: a.test}]",
            "the rule's `route`",
        ),
        ("rules: [{name: a, rate: 5/s, path: /api}]", "path_prefix"),
        (
            "consumers: [{name: a, windows: 5/minute}]",
            "`for: consumer:NAME`",
        ),
        ("proxy: {timeout: 5s}", "valid keys are"),
        ("name: a", "valid keys are"),
    ] {
        let found = collect_config_errors(&prepend_base_yaml(text));
        assert!(
            matches!(&found[..], [one] if one.contains(expected)),
            "{text}: {found:?}"
        );
    }
}

#[test]
fn sizes_ports_and_log_levels_take_their_usual_forms() {
    let read = |text: &str| Config::from_yaml("w.yaml", &prepend_base_yaml(text)).unwrap();
    for (size, bytes) in [
        ("10MB", 10_000_000),
        ("512Mi", 512 << 20),
        ("1.5 GiB", 3 << 29),
        ("64kb", 64_000),
        ("1_000", 1000),
        ("9223372036854775807", u64::MAX / 2),
    ] {
        let config = read(&format!("proxy: {{body_bytes_max: {size}}}"));
        assert_eq!(config.proxy.body_bytes_max, Some(bytes), "{size}");
    }
    assert_eq!(
        read("listen: :8000").listen[0].address.to_string(),
        "0.0.0.0:8000"
    );
    assert!(
        collect_config_errors(&prepend_base_yaml("admin: {listen: ':8001'}"))[0]
            .contains("without an admin token")
    );
    assert_eq!(
        read("log: {filter: 'WARNING,weir=warning'}").log.filter,
        "warn,weir=warn"
    );
}
