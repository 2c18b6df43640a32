//! Tests client selectors in rules, consumers, and their validation errors.

use std::path::PathBuf;

use weir_auth::{CredentialHash, CredentialKind};
use weir_rules::{CountBy, MissingKeyPolicy, Period, Selector};

use super::{collect_config_errors, prepend_base_yaml};
use crate::load::layer::Layer;
use crate::model::config::Config;
use crate::model::surroundings::HostInfo;

const COUNT_BY_YAML: &str = include_str!("../../../docs/examples/count-by.yaml");
const CONSUMERS_YAML: &str = include_str!("../../../docs/examples/consumers.yaml");
const EXEMPTIONS_YAML: &str = include_str!("../../../docs/examples/exemptions.yaml");
const EXCLUSIVE_GROUP_EXAMPLE_YAML: &str = include_str!("../../../docs/examples/one-of.yaml");

fn load_config(text: &str) -> Config {
    Config::from_yaml("w.yaml", text).unwrap_or_else(|errors| panic!("{errors}"))
}

#[test]
fn the_examples_read_back_from_their_json_but_for_their_secrets() {
    for text in [COUNT_BY_YAML, EXCLUSIVE_GROUP_EXAMPLE_YAML] {
        let config = load_config(text);
        assert_eq!(load_config(&config.to_unredacted_json().to_string()), config);
    }
    let shown = load_config(EXEMPTIONS_YAML).to_json().to_string();
    assert!(
        shown.contains("header:x-probe=(redacted)") && !shown.contains("7Gv0"),
        "{shown}"
    );
    let shown = format!(
        "{:?} {}",
        load_config(CONSUMERS_YAML),
        load_config(CONSUMERS_YAML).to_json()
    );
    let hash = CredentialHash::of_key(b"alice-paid-key").to_string();
    assert!(
        shown.contains("\"carol\":\"(redacted)\"") && !shown.contains(&hash[10..20]),
        "{shown}"
    );
}

#[test]
fn an_override_inherits_its_rule_for_selected_clients() {
    let config = load_config(CONSUMERS_YAML);
    let rules: Vec<_> = config
        .limits
        .rules
        .iter()
        .map(|rule| rule.name.as_str())
        .collect();
    assert_eq!(rules, ["plan/carol", "plan/paid", "plan", "per-key", "guests"]);
    let paid = &config.limits.rules[1];
    assert_eq!(paid.rule.only, [Selector::Group("paid".to_owned())]);
    assert_eq!(paid.overrides.as_deref(), Some("plan"));
    assert_eq!(
        (&paid.count_by, paid.missing),
        (&CountBy::Consumer, MissingKeyPolicy::Skip)
    );
    assert_eq!(paid.set(), config.limits.rules[2].set());
    assert_ne!(paid.id(Period::Minute), config.limits.rules[2].id(Period::Minute));
    let carol = &config.consumers[2];
    assert_eq!(
        carol.credentials[0].kind,
        CredentialKind::Basic("carol".to_owned())
    );
    assert_eq!(
        carol.credentials[0].hash,
        CredentialHash::of_password("carol", "carol-password")
    );
    let health = config.routes[1].auth.as_ref();
    assert!(health.is_none() && config.routes[0].auth.is_some());
}

#[test]
fn nodes_compare_rule_selectors() {
    let base = "rules: [{name: a, for: 10.0.0.0/8, windows: 5/minute}]";
    let digest = |text: &str| load_config(&prepend_base_yaml(text)).digest();
    for other in [
        base.replace("10.", "11."),
        base.replace("for:", "exempt:"),
        base.replace("for: 10.0.0.0/8", "for: 'header:a=b'"),
        base.replace("for: 10.0.0.0/8", "for: 'header:a=c'"),
        format!("{base}\nlimits: {{exempt: private}}"),
        format!("{base}\nlimits: {{deny: private}}"),
    ] {
        if other.contains("private") {
            let other = other.replace("10.0.0.0/8", "1.1.1.1");
            assert_ne!(
                digest(&base.replace("10.0.0.0/8", "1.1.1.1")),
                digest(&other),
                "{other}"
            );
        } else {
            assert_ne!(digest(base), digest(&other), "{other}");
        }
    }
    let secret = |value: &str| digest(&base.replace("10.0.0.0/8", &format!("'header:a={value}'")));
    assert_ne!(secret("b"), secret("c"));
}

#[test]
fn what_can_never_apply_or_names_nobody_is_refused_with_its_line_and_a_remedy() {
    let consumers =
        "all_routes: {auth: on}\nconsumer_groups: [free, paid]\nconsumers: [{name: alice, groups: paid}]\n";
    for (text, expected) in [
        (
            "rules:\n- name: a\n  windows: 5/minute\n  for: consumer:alcie",
            "w.yaml:9:8: rules[0].for: unknown consumer `alcie`; did you mean `alice`?",
        ),
        (
            "rules: [{name: a, windows: 5/minute, for: group:piad}]",
            "rules[0].for: unknown group `piad`; did you mean `paid`?",
        ),
        (
            "limits: {exempt: group:gold}",
            "limits.exempt: unknown group `gold`; add it under `consumer_groups`",
        ),
        (
            "rules: [{name: a, by: path, missing: skip, windows: 5/minute}]",
            "rules[0].missing: has no effect because `path` is never missing from a request; remove the key",
        ),
        (
            "rules: [{name: a, by: path, ipv4_prefix: 24, windows: 5/minute}]",
            "rules[0].ipv4_prefix: has no effect because the rule counts by `path`, not by IP address",
        ),
        (
            "rules: [{name: a, by: path+all, windows: 5/minute}]",
            "rules[0].by: `all` cannot be combined with other keys, because it counts all requests together",
        ),
        (
            "rules: [{name: a, windows: 5/minute, exempt: 10.1.0.0/16, deny: private}]",
            "rules[0].exempt: these clients are also denied by rules[0].deny; remove one of them",
        ),
        (
            "rules: [{name: a, windows: 5/minute, exempt: [private, 10.1.0.0/16]}]",
            "rules[0].exempt[1]: already covered by rules[0].exempt[0]",
        ),
        (
            "rules: [{name: a, windows: 5/minute, exempt: ['path:/a', 'path:/%61']}]",
            "rules[0].exempt[1]: already covered by rules[0].exempt[0]",
        ),
        (
            "rules: [{name: a, windows: 5/minute, for: 'path:a'}]",
            "rules[0].for: invalid path `a`; use an absolute path",
        ),
        (
            "limits: {exempt: private}\nrules: [{name: a, windows: 5/minute, for: 10.0.0.0/8}]",
            "rules[0].for: can never apply: `limits.exempt` covers all of its clients",
        ),
        (
            "rules: [{name: a, one_of: x, windows: 5/minute}, {name: b, one_of: x, for: group:paid, windows: 9/minute}]",
            "rules[1]: can never apply: the earlier rule `a` matches all of its requests; move this rule up",
        ),
        (
            "rules: [{name: a, one_of: plan, windows: 5/minute, for: group:paid}, {name: b, one_of: plans, windows: 9/minute}]",
            "rules[0].one_of: no other rule has `one_of: plan`; did you mean `plans`?",
        ),
        (
            "rules: [{name: a, windows: 5/minute, overrides: [{name: x, for: group:paid, windows: 9/minute}, \
             {name: y, for: group:paid, windows: 7/minute}]}]",
            "rules[0].overrides[1]: can never apply: the earlier rule `a/x`",
        ),
        (
            "rules: [{name: a, windows: 5/minute, for: 10.0.0.0/8, overrides: [{name: x, for: 127.0.0.0/8, windows: 9/minute}]}]",
            "rules[0].overrides[0].for: can never apply: rule `a` matches none of these clients; list \
             clients that the rule's `for` includes",
        ),
        (
            "rules: [{name: a, windows: 5/minute, for: 'path:/q', overrides: [{name: x, for: 'path:/z', windows: 9/minute}]}]",
            "rules[0].overrides[0].for: can never apply: rule `a` matches none of these clients; ",
        ),
        (
            "rules: [{name: a, hits: 7, windows: 9/minute, overrides: [{name: x, for: private, windows: 5/minute}]}]",
            "rules[0].hits: a cost of 7 per request exceeds the limit of 5",
        ),
        (
            "rules: [{name: a, windows: 5/minute, overrides: [{name: x, windows: 9/minute}]}]",
            "rules[0].overrides[0].for: missing; list the clients to match",
        ),
        (
            "rules: [{name: a, windows: 5/minute, for: []}]",
            "rules[0].for: must not be empty; add at least one entry",
        ),
    ] {
        let errors = collect_config_errors(&prepend_base_yaml(&format!("{consumers}{text}")));
        assert!(
            errors.iter().any(|error| error.contains(expected)),
            "{text}\n{errors:#?}"
        );
    }
    for text in [
        "rules: [{name: a, windows: 5/minute, for: consumer:alice}]",
        "rules: [{name: a, windows: 5/minute, by: consumer, missing: deny}]",
        "limits: {deny: group:free}",
    ] {
        let errors = collect_config_errors(&prepend_base_yaml(
            &format!("{consumers}{text}").replace("auth: on", "auth: off"),
        ));
        assert!(
            errors.len() == 1 && errors[0].contains("no matching route has authentication"),
            "{errors:#?}"
        );
    }
}

#[test]
fn consumers_are_unique_and_no_message_repeats_a_secret() {
    let hash = CredentialHash::of_key(b"k");
    for (text, expected) in [
        (
            "- name: a\n- name: a",
            "duplicate consumer `a`, first used by consumers[0].name at w.yaml:4:9",
        ),
        (
            "- {name: a, keys: hush-hush}",
            "invalid credential hash; use `sha256:`",
        ),
        (
            "- {name: a, basic: {u: hush-hush}}",
            "consumers[0].basic.u: invalid credential hash",
        ),
        (
            &format!("- {{name: a, keys: '{hash}'}}\n- {{name: b, keys: '{hash}'}}"),
            "duplicate credential, first used by consumers[0].keys",
        ),
        ("- {name: a, groups: 'a,b'}", "contains a comma"),
        ("- {name: ' a'}", "or surrounding spaces"),
        ("- {nam: a}", "did you mean `name`?"),
    ] {
        let errors = collect_config_errors(&prepend_base_yaml(&format!("consumers:\n{text}")));
        assert!(
            errors.iter().any(|error| error.contains(expected)),
            "{text}\n{errors:#?}"
        );
        assert!(
            errors
                .iter()
                .all(|error| !error.contains("hush-hush") && !error.contains(&hash.to_string()[9..]))
        );
    }
    for (text, expected) in [
        ("{from: []}", "all_routes.auth.from: must not be empty"),
        (
            "{from: [bearer, bearer]}",
            "all_routes.auth.from[1]: duplicate credential location `bearer`",
        ),
        ("{from: cookie:a}", "invalid credential location `cookie:a`"),
        ("{anonymous: guest}", "unknown consumer `guest`"),
        ("yes", "invalid value `yes`"),
    ] {
        let errors = collect_config_errors(&prepend_base_yaml(&format!("all_routes: {{auth: {text}}}")));
        assert!(
            errors.iter().any(|error| error.contains(expected)),
            "{text}\n{errors:#?}"
        );
    }
}

#[test]
fn a_file_of_consumers_adds_to_those_of_the_configuration() {
    let base = prepend_base_yaml(
        "all_routes: {auth: on}\nconsumers_file: more.yaml\nconsumers: [{name: a}]\nrules: [{name: r, for: consumer:b, windows: 5/minute}]",
    );
    let load = |text: &str| {
        let mut layer = Layer::from_yaml("w.yaml", &base)?;
        assert_eq!(layer.consumers_file().unwrap().to_str(), Some("more.yaml"));
        layer.add_consumers("more.yaml", text)?;
        Config::resolve(layer, &HostInfo::default())
    };
    let many: String = (0..5000)
        .map(|number| format!("- {{name: c{number}}}\n"))
        .collect();
    let config = load(&format!("consumers:\n- name: b\n{many}")).unwrap();
    assert_eq!(config.consumers.len(), 5002);
    assert_eq!(config.files_read_at_reload(), [PathBuf::from("more.yaml")]);
    for (text, expected) in [
        (
            "consumers: [{name: b}, {name: a}]",
            "more.yaml:1:31: consumers[2].name: duplicate consumer `a`",
        ),
        (
            "- name: b",
            "more.yaml:1:1: a consumers file must contain only a `consumers` list",
        ),
        ("consumers: []\nrules: []", "more.yaml:2:1: a consumers file"),
        ("consumers: []", "unknown consumer `b`"),
        ("", "more.yaml: the consumers file is empty"),
        ("# exported\n", "more.yaml: the consumers file is empty"),
        ("consumers:\n", "more.yaml: the consumers file is empty"),
    ] {
        let error = load(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn unsafe_or_contradictory_jwt_issuers_are_rejected() {
    let load = |issuer: &str| {
        let text = prepend_base_yaml(&format!("consumers: [{{name: a, tokens: [{{{issuer}}}]}}]"));
        Config::from_yaml("w.yaml", &text)
    };
    for (issuer, expected) in [
        ("issuer: app, discovery: on", "cannot be derived from `issuer`"),
        (
            "issuer: 'https://a', discovery: on, jwks: 'https://a/k'",
            "mutually exclusive",
        ),
        (
            "issuer: a, jwks: 'http://a/k', bearer_token_file: t",
            "require HTTPS",
        ),
        (
            "issuer: 'https://a/{tenantid}', jwks: 'https://a/k'",
            "without `audience`",
        ),
        ("issuer: a, secret: s, claims: {scope: []}", "must not be empty"),
    ] {
        let error = load(issuer).unwrap_err().to_string();
        assert!(error.contains(expected), "{issuer}: {error}");
    }
    let long = format!("https://a/{}", "x".repeat(150));
    let config = load(&format!(
        "issuer: '{long}', discovery: on, claims: {{org.id: [7, b]}}"
    ))
    .unwrap();
    let shown = &config.to_json()["consumers"][0]["tokens"][0];
    assert_eq!(
        shown["discovery"],
        format!("{long}/.well-known/openid-configuration")
    );
    assert_eq!(shown["claims"], serde_json::json!({ "org.id": ["7", "b"] }));
}
