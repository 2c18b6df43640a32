//! Serializes rules, as in the file and as input of the cluster digest.

use http::HeaderName;
use serde_json::{Value, json};
use weir_rules::{CountBy, MissingKeyPolicy, Rule, RuleScope, Selector};

use super::{limit_kinds, options, templates, token_costs};
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selector::RuleSelector;
use crate::sections::routes::json::match_json;
use crate::text::format::format_period;

/// Serializes `rules` in the format of the file.
pub(crate) fn rules_to_json(rules: &[RuleDefinition]) -> Value {
    // Tiers precede their rule.
    let families = rules.split_inclusive(|rule| rule.overrides.is_none());
    let families = families.filter_map(<[_]>::split_last);
    // Rules of the rate limit service are serialized with their descriptors.
    let own = families.filter(|(rule, _)| rule.count_by != CountBy::Descriptor);
    let with_tiers = |(rule, tiers): (&RuleDefinition, &[RuleDefinition])| {
        let mut json = to_json(rule, ToString::to_string);
        if !tiers.is_empty() {
            json["overrides"] = tiers.iter().map(override_to_json).collect();
        }
        if let Some(usage) = &rule.llm_token_cost {
            (json["hits"]["usage"], json["hits"]["prices"]) = token_costs::to_json(usage);
        }
        json["matches"] = matches_json(rule);
        add_definition_settings_json(rule, &mut json);
        json
    };
    own.map(with_tiers).collect()
}

/// Adds the settings that are not fields of [`Rule`], except `usage` and `matches`. Default values are omitted, so that the digest equals
/// that of earlier versions.
fn add_definition_settings_json(rule: &RuleDefinition, json: &mut Value) {
    for (key, list) in [
        ("for", &rule.only),
        ("exempt", &rule.exempt_selectors),
        ("deny", &rule.deny_selectors),
    ] {
        let extended = list.iter().filter(|it| it.is_extended());
        let extended: Vec<Value> = extended.map(|it| it.to_string().into()).collect();
        if !extended.is_empty() {
            let basic = json[key].as_array().cloned().unwrap_or_default();
            json[key] = [basic, extended].concat().into();
        }
    }
    if let Some(all) = &rule.templates {
        templates::add_json(all, json);
    }
    if rule.uses_parent_counters {
        json["counters"] = "shared".into();
    }
    if rule.reports_usage {
        let period = rule.report_period.map(format_period);
        json["report"] = period.map_or(true.into(), Value::from);
    }
    if json["hits"].is_number() && !(rule.holds_hits && rule.cost_by_route.is_empty()) {
        json["hits"] = json!({"all": json["hits"]});
    }
    if !rule.holds_hits {
        json["hits"]["hold"] = false.into();
    }
    if !rule.cost_by_route.is_empty() {
        let costs = rule.cost_by_route.iter();
        json["hits"]["by_route"] = costs.map(|(route, hits)| (route.clone(), hits.get())).collect();
    }
}

/// Returns the texts of `rules` for the configuration digest, in the form and order that all versions use.
pub(crate) fn digest_texts(rules: &[RuleDefinition], describe: impl Fn(&Selector) -> String) -> Vec<String> {
    let mut texts: Vec<_> = rules.iter().map(|rule| digest_text(rule, &describe)).collect();
    texts.sort_unstable();
    let mut by_name: Vec<_> = rules.iter().collect();
    by_name.sort_unstable_by_key(|rule| &rule.name);
    for rule in &by_name {
        let usage = rule.llm_token_cost.as_deref().map(token_costs::to_json);
        texts.extend(usage.map(|usage| json!([rule.name, usage]).to_string()));
    }
    for rule in by_name {
        let blank = json!({"extends": rule.name, "hits": 1});
        let mut json = blank.clone();
        add_definition_settings_json(rule, &mut json);
        if !rule.matches.is_empty() {
            json["matches"] = matches_json(rule);
            // Required values may be secrets, like that of a header selector.
            for one in json["matches"].as_array_mut().into_iter().flatten() {
                let values = json!([one["headers"].take(), one["query"].take()]).to_string();
                one["headers"] =
                    describe(&Selector::Header(HeaderName::from_static("matches"), values)).into();
            }
        }
        if json != blank || rule.within.iter().any(RuleSelector::is_extended) {
            texts.push(json.to_string());
        }
    }
    texts
}

/// Returns a canonical text that is equal for equivalent rules, regardless of the order of windows. `describe` formats each
/// selector.
fn digest_text(rule: &Rule, describe: impl Fn(&Selector) -> String) -> String {
    let mut json = to_json(rule, describe);
    json["overrides"] = json!(rule.overrides);
    if let Some(Value::Array(windows)) = json.get_mut("windows") {
        windows.sort_unstable_by_key(ToString::to_string);
    }
    // Nodes with different data for a time zone would count in different windows, so their digests must differ.
    let rule_windows = rule.windows.iter();
    let zones = rule_windows.filter_map(|window| window.period.zone_fingerprint());
    if let Some(fingerprint) = zones.reduce(u64::wrapping_add) {
        json["zone_rules"] = fingerprint.into();
    }
    json.to_string()
}

/// Serializes `selectors` as a JSON array, or null if there are none.
pub(crate) fn selectors_json(selectors: &[RuleSelector]) -> Value {
    selectors_json_with(selectors, ToString::to_string)
}

fn to_json(rule: &Rule, describe: impl Fn(&Selector) -> String) -> Value {
    let mut json = json!({
        "name": rule.name,
        "by": rule.count_by.to_string(),
        "missing": match rule.missing {
            MissingKeyPolicy::Ip => None,
            MissingKeyPolicy::Skip => Some("skip"),
            MissingKeyPolicy::Deny => Some("deny"),
        },
        "ipv4_prefix": rule.ipv4_prefix,
        "ipv6_prefix": rule.ipv6_prefix,
        "for": selectors_json_with(&rule.only, &describe),
        "exempt": selectors_json_with(&rule.exempt, &describe),
        "deny": selectors_json_with(&rule.deny, &describe),
        "one_of": rule.one_of,
        "mode": rule.mode,
    });
    limit_kinds::add_limits_json(&rule.windows, &mut json);
    options::add_options_json(rule, &mut json);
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

fn override_to_json(rule: &RuleDefinition) -> Value {
    let name = rule.name.rsplit('/').next().unwrap_or_default();
    let mut json = json!({
        "name": name,
        "for": selectors_json(&rule.only),
        "matches": matches_json(rule),
        "counters": rule.uses_parent_counters.then_some("shared"),
    });
    limit_kinds::add_limits_json(&rule.windows, &mut json);
    json
}

/// Serializes `matches` without `priority` and empty conditions, which only routes accept.
fn matches_json(rule: &RuleDefinition) -> Value {
    let mut all: Vec<_> = rule.matches.iter().map(match_json).collect();
    for keys in all.iter_mut().filter_map(Value::as_object_mut) {
        keys.retain(|key, value| key != "priority" && *value != json!([]) && *value != json!({}));
    }
    (!all.is_empty()).then_some(all).into()
}

fn selectors_json_with<S>(selectors: &[S], describe: impl Fn(&S) -> String) -> Value {
    match selectors {
        [] => Value::Null,
        some => some.iter().map(describe).collect(),
    }
}
