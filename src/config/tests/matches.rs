//! The `matches`, address files and templates of rules.

use std::net::Ipv4Addr;

use super::*;
use crate::{AddressFile, ClientAttributes};

const RULE: &str = "limits: {deny: 'addresses:a'}\nrules: [{name: r, windows: 1/minute, matches: [{methods: POST, headers: {x-a: one}}], \
    headers: {}, denied: {content_type: text/plain, template_file: t}, \
    overrides: [{name: p, matches: [{path: /p}], windows: 2/minute}, {name: q, for: 'addresses:a', windows: 3/minute}]}]";

/// Loads `yaml`, all of whose files have `content`.
fn load(yaml: &str, content: &str) -> (Config, Layer) {
    let mut layer = Layer::from_yaml("w.yaml", yaml).unwrap();
    layer.load_rule_files(|_, _| Ok(content.to_owned())).unwrap();
    (Config::resolve(&layer, &HostInfo::default()).unwrap(), layer)
}

#[test]
fn the_settings_survive_serialization_and_change_the_digest() {
    let yaml = prepend_base_yaml(RULE);
    let (config, _) = load(&yaml, "::1");
    assert_eq!(load(&config.to_unredacted_json().to_string(), "::1").0, config);
    assert_eq!(load(&yaml, "::1 # comment").0.digest(), config.digest());
    assert_ne!(load(&yaml, "::2").0.digest(), config.digest());
    for (old, new) in [
        ("POST", "PUT"),
        ("one", "two"),
        ("path: /p", "path: /q"),
        ("{}", "{a: b}"),
        ("deny", "exempt"),
    ] {
        assert_ne!(
            load(&yaml.replace(old, new), "::1").0.digest(),
            config.digest(),
            "{new}"
        );
    }
    config
        .check_rule_windows(
            &config.limits.rules[0],
            &["9/minute".to_owned()],
            SyncMode::Gossip,
        )
        .unwrap();
}

#[test]
fn a_lookup_evaluates_address_files_and_keeps_plans_with_matches() {
    let (config, _) = load(&prepend_base_yaml(RULE), "::1");
    for (address, tiers, rejected_by) in [
        ("::1", ["r/p", "r/q"], Some("limits.deny")),
        ("::2", ["r/p", "r"], None),
    ] {
        let client = ClientAttributes {
            address: address.parse().ok(),
            consumer: None,
        };
        let found = config.select("r", |selector| client.matches(selector));
        assert_eq!(Vec::from_iter(found.tiers.iter().map(|it| &*it.name)), tiers);
        assert_eq!(found.rejected_by, rejected_by);
    }
}

#[test]
fn invalid_settings_are_errors_and_ineffective_ones_are_warnings() {
    let yaml = |keys: &str| prepend_base_yaml(&format!("rules:\n- name: r\n  windows: 1/minute\n  {keys}"));
    for (keys, expected) in [
        ("deny: addresses:a", "only a configuration file"),
        ("denied: {template_file: a}", "only a configuration file"),
        ("denied: {template: a}", "content_type: missing"),
        ("matches: [{priority: 1}]", "unknown key"),
        ("headers: {X-A: {limit}}", "in quotes"),
        ("headers: {Content-Length: '1'}", "framing header"),
        (
            "overrides: [&a {name: a, matches: [{path: /a}], rate: 1/s}, {<<: *a, name: b}]",
            "can never apply",
        ),
    ] {
        let errors = collect_config_errors(&yaml(keys)).concat();
        assert!(errors.contains(expected), "{errors}");
    }
    for (keys, expected) in [
        ("headers: {X-A: '{remainig}'}", "not a placeholder"),
        ("headers: {X-A: '{{limit}}'}", "outer braces"),
        (
            "denied: {content_type: application/json, template: '[{rule}]'}",
            "not valid JSON",
        ),
        ("matches: [{headers: {user-agent: '*bot*'}}]", "not a wildcard"),
        ("denied: {message: 'wait {reset}'}", "sent as text"),
        ("matches: [{path: '/a/*'}]", "not a wildcard"),
        ("matches: [{path: /a}]", "avoids the `matches`"),
        (
            "matches: [{path: /a}]\nroutes: [{name: b, path: /b, upstream: app}]",
            "no route in scope",
        ),
        (
            "matches: [{methods: PUT}]\nratelimit: {listen: '127.0.0.1:1'}",
            "apply to `/v1/check`",
        ),
        (
            "headers: {X-A: a}\nratelimit: {listen: '127.0.0.1:1'}",
            "apply to `/v1/check`",
        ),
    ] {
        let (config, layer) = load(&yaml(keys), "");
        let warnings = format!("{:?}", config.warnings(&layer));
        assert!(warnings.contains(expected), "{keys}: {warnings}");
    }
}

#[test]
fn an_address_range_that_seems_cut_off_loads_with_a_warning() {
    for (range, is_reported) in [
        ("203.0.113.0/2", true),
        ("2001:db8::/3", true),
        ("fd12:3456::/8", true),
        ("0.0.0.0/0", false),
        ("224.0.0.0/4", false),
        ("10.1.2.3/8", false),
        ("192.168.1.1/24", false),
        ("fc00::/7", false),
        ("2001:db8::1/32", false),
    ] {
        let mut layer = Layer::from_yaml("w.yaml", "limits: {deny: 'addresses:a'}").unwrap();
        layer.load_rule_files(|_, _| Ok(format!("::1\n{range}"))).unwrap();
        let address = range.split('/').next().unwrap().parse().unwrap();
        assert!(layer.rule_files.addresses["a"].contains(address), "{range}");
        let mut warnings = layer.warnings.iter().map(ToString::to_string);
        assert_eq!(
            warnings.any(|it| it.starts_with("a:2:1: the range")),
            is_reported,
            "{range}"
        );
    }
}

#[test]
fn an_address_file_is_rejected_if_it_is_blank_ambiguous_or_too_long() {
    for line in [
        "::1;::2",
        "::1,::2",
        "10.0.0.0 255.0.0.0",
        "010.0.0.1",
        "::2-::1",
        "10.0.0.1-::1",
        "private",
        "<html>",
    ] {
        let error = AddressFile::parse("a", &format!("# list\r\n{line}"))
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("a:2:1: invalid address"), "{error}");
    }
    AddressFile::parse("a", " \n").unwrap_err();
    AddressFile::parse("a", "# none").unwrap();
    AddressFile::parse("a", &"::1\n".repeat(100_000)).unwrap();
    AddressFile::parse("a", &"::1\n".repeat(100_001)).unwrap_err();
}

proptest! {
    #[test]
    fn an_address_file_contains_exactly_its_ranges(
        ranges in prop::collection::vec((0..200_u32, 0..20_u32), 1..8),
        ending in prop::sample::select(vec!["\n", "\r", "\r\n\r\n", " ; note\n", "\t# ::1\n\u{feff}", ",\n  "]),
    ) {
        let lines = ranges.iter().map(|(first, more)| format!("{} - {}{ending}", Ipv4Addr::from(*first), Ipv4Addr::from(first + more)));
        let file = AddressFile::parse("a", &lines.collect::<String>()).unwrap();
        for address in 0..230 {
            let is_listed = ranges.iter().any(|(first, more)| (*first..=first + more).contains(&address));
            prop_assert_eq!(file.contains(Ipv4Addr::from(address).into()), is_listed);
        }
    }
}
