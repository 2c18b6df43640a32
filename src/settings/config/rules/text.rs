//! Rules as texts: as a file would say them, and for the digest by which nodes compare what they go by.

use serde_json::{Value, json};

use super::{kinds, options};
use weir_rules::{CountBy, Missing, Rule, RuleScope, Who};

/// The rules of a file, as it would say them.
pub(in crate::config) fn all_to_json(rules: &[Rule]) -> Value {
    // Those of the rate limit service stand with their descriptors.
    let own = |rule: &&Rule| rule.count_by != CountBy::Descriptor && rule.overrides.is_none();
    let with_overrides = |rule: &Rule| {
        let mut json = to_json(rule, ToString::to_string);
        let overrides = rules
            .iter()
            .filter(|one| one.overrides.as_ref() == Some(&rule.name));
        let overrides: Vec<Value> = overrides.map(override_to_json).collect();
        if !overrides.is_empty() {
            json["overrides"] = overrides.into();
        }
        json
    };
    rules.iter().filter(own).map(with_overrides).collect()
}

/// A text that two rules share exactly when they say the same, as far as `who` tells those apart whom they name; the order of
/// windows says nothing.
pub(in crate::config) fn digest_text(rule: &Rule, who: impl Fn(&Who) -> String) -> String {
    let mut json = to_json(rule, who);
    json["overrides"] = json!(rule.overrides);
    if let Some(Value::Array(windows)) = json.get_mut("windows") {
        windows.sort_unstable_by_key(ToString::to_string);
    }
    // Versions with different rules for a time zone count in different windows, which must show as a mismatch.
    let zones = rule
        .windows
        .iter()
        .filter_map(|window| window.period.zone_fingerprint());
    if let Some(fingerprint) = zones.reduce(u64::wrapping_add) {
        json["zone_rules"] = fingerprint.into();
    }
    json.to_string()
}

/// Those who are named; null for nobody.
pub(in crate::config) fn listed(named: &[Who]) -> Value {
    listed_by(named, ToString::to_string)
}

fn to_json(rule: &Rule, who: impl Fn(&Who) -> String) -> Value {
    let mut json = json!({
        "name": rule.name,
        "by": rule.count_by.to_string(),
        "missing": match rule.missing {
            Missing::Ip => None,
            Missing::Skip => Some("skip"),
            Missing::Deny => Some("deny"),
        },
        "ipv4_prefix": rule.ipv4_prefix,
        "ipv6_prefix": rule.ipv6_prefix,
        "for": listed_by(&rule.only, &who),
        "exempt": listed_by(&rule.exempt, &who),
        "deny": listed_by(&rule.deny, &who),
        "one_of": rule.one_of,
        "mode": rule.mode,
    });
    kinds::add_json(&rule.windows, &mut json);
    options::add_json(rule, &mut json);
    match &rule.scope {
        RuleScope::Everything => {}
        RuleScope::Routes(names) => match names.as_slice() {
            [name] => json["route"] = name.as_str().into(),
            names => json["route"] = names.into(),
        },
        RuleScope::Upstream(name) => json["upstream"] = name.as_str().into(),
    }
    json
}

fn override_to_json(rule: &Rule) -> Value {
    let name = rule.name.rsplit('/').next().unwrap_or_default();
    let mut json = json!({ "name": name, "for": listed(&rule.only) });
    kinds::add_json(&rule.windows, &mut json);
    json
}

fn listed_by(named: &[Who], who: impl Fn(&Who) -> String) -> Value {
    match named {
        [] => Value::Null,
        some => some.iter().map(who).collect(),
    }
}
