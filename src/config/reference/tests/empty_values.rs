//! An empty value never removes a restriction: every setting of the reference is tried as null, `""`, `[]` and `{}`.
//!
//! A setting must reject these values or be listed here, so a new setting fails the test until it is classified.

use serde_json::{Value, json};

use super::{all_keys, errors_at, full_config, set_at_path};
use crate::Config;
use crate::load::layer::Layer;
use crate::model::surroundings::HostInfo;
use crate::schema::setting::{IfAbsent, Key};
use crate::schema::values::ValueType;

/// The lists and maps whose entries grant access. An empty value is safe, because it can only admit fewer requests.
const ALLOWLIST_SETTINGS: &[&str] = &[
    "consumers",
    "consumer_groups",
    "consumers[].keys",
    "consumers[].basic",
    "consumers[].groups",
    "consumers[].tokens",
    "consumers[].tokens[].secret",
    "consumers[].tokens[].public_key",
    "routes[].cors.origins",
    "routes[].cors.methods",
    "routes[].cors.headers",
    "routes[].cors.exposed_headers",
    "routes[].user_agents.allow",
    "routes[].upstreams",
    "upstreams",
    "proxy.trusted_proxies",
    "kubernetes.take_over",
    "kubernetes.shared_hosts",
];

/// The lists whose entries each deny or limit something. An empty list is safe, because removing the last entry lifts only that
/// entry's restriction.
const DENYLIST_SETTINGS: &[&str] = &[
    "rules",
    "rules[].overrides",
    "routes[].ip_restriction.deny",
    "routes[].user_agents.deny",
    "ratelimit.domains",
];

/// Settings, and prefixes of settings, that do not decide who has access.
const NON_ACCESS_CONTROL_SETTINGS: &[&str] = &[
    "listen[].tls.certificates[].hosts",
    "cluster.seeds",
    "cluster.dns",
    "rules[].hits.by_method",
    "rules[].hits.by_route",
    "rules[].denied.",
    "ratelimit.domains[].",
    "dns.",
    "upstreams[].retries.",
    "upstreams[].ejection.",
    "upstreams[].health.",
    "routes[].request_headers.",
    "routes[].response_headers.",
    "routes[].respond.",
    "routes[].mirror",
    "routes[].rewrite.",
    "routes[].redirect.",
    "routes[].session_cookie.",
    "rules[].matches[].headers.NAME.",
    "kubernetes.pod_labels",
    "kubernetes.service.annotations",
    "log.",
];

/// The conditions that `/v1/config` prints as `[]` or `{}`. These two values are accepted with a warning, but null is an error.
const SETTINGS_PRINTED_EMPTY: &[&str] = &[
    "routes[].hosts",
    "routes[].methods",
    "routes[].headers",
    "routes[].query",
    "routes[].matches[].methods",
    "routes[].matches[].headers",
    "routes[].matches[].query",
    "routes[].external_auth.copy_headers",
    "kubernetes.service.source_ranges",
];

/// The pattern settings for which an empty string is safe, because it either matches no request or denies all requests.
const FAIL_CLOSED_PATTERN_SETTINGS: &[&str] = &[
    "routes[].path_regex",
    "routes[].matches[].path_regex",
    "routes[].cors.origins[].regex",
    "routes[].user_agents.deny",
];

/// A setting that must accept `[]`, which the Helm chart writes to mean all namespaces. Null is an error.
const NAMESPACES_SETTING: &str = "kubernetes.namespaces";

fn empty_values(key: &Key) -> Vec<Value> {
    match key.value_type {
        // An empty section is the same as a section whose keys are all absent.
        ValueType::Object(_) => Vec::new(),
        ValueType::List(_) | ValueType::ObjectList(_) => {
            vec![Value::Null, json!(""), json!([]), json!([null])]
        }
        ValueType::MapOf(_) => vec![Value::Null, json!(""), json!({})],
        _ => vec![Value::Null, json!("")],
    }
}

fn is_listed(lists: &[&[&str]], path: &str) -> bool {
    let mut listed = lists.iter().copied().flatten();
    listed.any(|one| path == *one || (one.ends_with('.') && path.starts_with(one)))
}

fn warns_at(document: &Value, key_path: &str) -> bool {
    let layer = Layer::from_yaml("test", &document.to_string()).unwrap();
    let config = Config::resolve(&layer, &HostInfo::default()).unwrap();
    config
        .warnings(&layer)
        .iter()
        .any(|warning| warning.key == key_path)
}

#[test]
fn no_empty_value_removes_a_restriction() {
    let (mut open, mut rejected) = (Vec::new(), 0);
    for (path, key) in all_keys().filter(|(path, _)| !is_listed(&[NON_ACCESS_CONTROL_SETTINGS], path)) {
        for value in empty_values(key) {
            let mut document = full_config();
            document["kubernetes"] = json!({"enabled": true});
            let place = set_at_path(&mut document, &path, value.clone());
            let is_explicit = value == json!([]) || value == json!({});
            let has_errors = || super::parse_config(&document).is_err();
            // An error at another key counts as a rejection only for a list of sections, where an empty item lacks required
            // keys.
            let is_rejected = !errors_at(&document, &place).is_empty()
                || (matches!(key.value_type, ValueType::ObjectList(_))
                    && value == json!([null])
                    && has_errors());
            rejected += usize::from(is_rejected);
            let is_safe = is_rejected
                || (is_listed(&[ALLOWLIST_SETTINGS], &path) && (is_explicit || value.is_null()))
                || (is_listed(&[FAIL_CLOSED_PATTERN_SETTINGS], &path) && value == "")
                || (is_listed(&[DENYLIST_SETTINGS], &path)
                    && (is_explicit || has_errors() || warns_at(&document, &place)))
                || (is_listed(&[SETTINGS_PRINTED_EMPTY], &path)
                    && is_explicit
                    && (has_errors() || warns_at(&document, &place)))
                || (path == NAMESPACES_SETTING && is_explicit);
            if !is_safe {
                open.push(format!("`{path}: {value}`"));
            }
        }
    }
    assert!(
        open.is_empty(),
        "reject these with `Section::reject_empty`, or classify the settings in {}:\n{}",
        file!(),
        open.join("\n")
    );
    assert!(rejected > 400, "{rejected}");
}

#[test]
fn the_classification_names_existing_settings_and_no_allowlist() {
    let all: Vec<_> = all_keys().collect();
    for listed in [
        ALLOWLIST_SETTINGS,
        DENYLIST_SETTINGS,
        NON_ACCESS_CONTROL_SETTINGS,
        SETTINGS_PRINTED_EMPTY,
        FAIL_CLOSED_PATTERN_SETTINGS,
    ]
    .concat()
    {
        assert!(
            all.iter().any(|(path, _)| is_listed(&[&[listed]], path)),
            "{listed}"
        );
    }
    for (path, key) in all
        .iter()
        .filter(|(path, _)| is_listed(&[DENYLIST_SETTINGS], path))
    {
        assert!(
            matches!(key.if_absent, IfAbsent::DocumentedDefault("none")),
            "{path}"
        );
    }
}

#[test]
fn the_restrictions_of_all_routes_cannot_be_lifted_by_an_empty_value() {
    for (path, value) in [
        ("all_routes", Value::Null),
        ("routes[].ip_restriction", json!({"deny": []})),
    ] {
        let mut document = full_config();
        set_at_path(
            &mut document,
            "all_routes.ip_restriction",
            json!({"allow": ["10.0.0.0/8"]}),
        );
        let place = set_at_path(&mut document, path, value);
        let errors = super::parse_config(&document).unwrap_err().to_string();
        assert!(errors.contains(&place), "{errors}");
    }
}

#[test]
fn an_empty_denylist_that_replaces_no_restriction_is_a_warning() {
    for parent in ["routes[]", "all_routes"] {
        for deny in [json!([]), Value::Null] {
            let mut document = full_config();
            set_at_path(&mut document, "all_routes.ip_restriction", json!("off"));
            let path = format!("{parent}.ip_restriction");
            let place = set_at_path(&mut document, &path, json!({"deny": deny, "status": 404}));
            assert!(warns_at(&document, &format!("{place}.deny")), "{place}: {deny}");
            let config = super::parse_config(&document).unwrap();
            set_at_path(&mut document, &path, json!("off"));
            assert_eq!(config, super::parse_config(&document).unwrap());
        }
    }
}

#[test]
fn a_section_that_protects_a_route_stays_closed_when_it_is_empty() {
    for section in [
        "auth",
        "basic_auth",
        "external_auth",
        "ip_restriction",
        "user_agents",
    ] {
        for parent in ["routes[]", "all_routes"] {
            let mut document = full_config();
            let place = set_at_path(&mut document, &format!("{parent}.{section}"), json!({}));
            match super::parse_config(&document) {
                Ok(config) => assert!(section == "auth" && config.routes[0].auth.is_some(), "{place}"),
                Err(errors) => assert!(errors.to_string().contains(&place), "{errors}"),
            }
        }
    }
}

#[test]
fn an_empty_allowlist_is_valid_only_in_the_printed_form_of_a_denylist() {
    let with = |restriction: &Value| {
        let mut document = full_config();
        let place = set_at_path(&mut document, "routes[].ip_restriction", restriction.clone());
        (document, place)
    };
    let config = super::parse_config(&with(&json!({"deny": ["192.0.2.0/24"]})).0).unwrap();
    let json = config.to_json();
    let mut restrictions = json["routes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|route| &route["ip_restriction"]);
    let printed = restrictions
        .find(|one| one["deny"] == json!(["192.0.2.0/24"]))
        .unwrap();
    assert_eq!(printed["allow"], json!([]));
    let (document, place) = with(printed);
    assert_eq!(super::parse_config(&document).unwrap(), config);
    assert!(warns_at(&document, &format!("{place}.allow")));
    let changed = |key: &str, value: Value| {
        let mut changed = printed.clone();
        changed[key] = value;
        changed
    };
    for restriction in [
        json!({"allow": [], "deny": ["192.0.2.0/24"]}),
        changed("allow", Value::Null),
        changed("deny", json!([])),
    ] {
        super::parse_config(&with(&restriction).0).expect_err(&restriction.to_string());
    }
}
