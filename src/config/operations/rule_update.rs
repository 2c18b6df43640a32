//! Validates a change to a rule in a running cluster, with the same errors as in the file.

use serde_json::json;
use weir_rules::{MicroDollars, Rule, SyncMode, WindowLimit, WindowLimits, parent_rule_name};

use crate::Config;
use crate::diagnostics::error::{ErrorCollector, Origin};
use crate::diagnostics::key_path::KeyPath;
use crate::document::Item;
use crate::model::rules::definition::RuleDefinition;
use crate::schema::section_reader::Section;
use crate::sections::names::NameRegistry;
use crate::sections::rules::{limit_kinds, rule};

impl Config {
    /// Returns an error message if this configuration conflicts with the runtime limit overrides in `live`. `live` pairs rule
    /// names with their limits, and `mode` is the cluster's sync mode.
    #[must_use]
    pub fn override_conflict(&self, live: &[(String, WindowLimits)], mode: SyncMode) -> Option<String> {
        live.iter().find_map(|(name, windows)| {
            let texts: Vec<_> = windows.iter().map(ToString::to_string).collect();
            let problem = self
                .check_limit_change(self.rule(name)?, &texts, live, mode)
                .err()?;
            Some(format!(
                "rule `{name}` has a runtime change ({}) that conflicts with this configuration: \
                 {problem}. Remove the runtime change first: `weir limits unset {name}`",
                texts.join(", ")
            ))
        })
    }

    /// Like [`Config::check_limit_change`], but assumes that no other runtime overrides exist.
    ///
    /// # Errors
    /// The same as for [`Config::check_limit_change`].
    pub fn check_rule_windows(
        &self,
        rule: &Rule,
        windows: &[String],
        mode: SyncMode,
    ) -> Result<WindowLimits, String> {
        self.check_limit_change(rule, windows, &[], mode)
    }

    /// Parses and validates new `windows` for `rule`. `mode` is the cluster's sync mode, and `live` holds the runtime overrides
    /// of other rules. The rule keeps its queue and ban settings.
    ///
    /// # Errors
    /// Returns one message with all errors that the changed rule and its tiers would cause in a configuration file.
    pub fn check_limit_change(
        &self,
        rule: &Rule,
        windows: &[String],
        live: &[(String, WindowLimits)],
        mode: SyncMode,
    ) -> Result<WindowLimits, String> {
        let members = self.limits.rules.iter();
        let members = members.filter(|it| parent_rule_name(it) == parent_rule_name(rule));
        let mut family: Vec<RuleDefinition> = members.cloned().collect();
        for (name, windows) in live {
            if let Some(member) = family.iter_mut().find(|it| it.name == *name) {
                member.windows.clone_from(windows);
            }
        }
        // A rule of the rate limit service has no other settings.
        let plain = || json!({ "name": "live", "by": "all", "hits": rule.hits.get(), "mode": rule.mode });
        let mut json = crate::sections::rules::json::rules_to_json(&family)
            .get(0)
            .cloned()
            .unwrap_or_else(plain);
        let tier = family
            .iter()
            .position(|it| it.name == rule.name && it.overrides.is_some());
        let changed = match tier {
            Some(tier) => &mut json["overrides"][tier],
            None => &mut json,
        };
        if let Some(keys) = changed.as_object_mut() {
            keys.retain(|key, _| !limit_kinds::SETTING_KEYS.contains(&key.as_str()));
        }
        changed["windows"] = windows.into();
        // The names that the rule refers to are not checked again. They were validated before, and there may be a hundred
        // thousand of them.
        let layer = Item::of_json(&Origin::Nowhere, &json).into_layer();
        let report = ErrorCollector::default();
        let section = Section::open(&layer.root, KeyPath::default(), &report);
        // Validate local mode like gossip mode. A running cluster may be switched to local mode even with rules that a file
        // with `mode: local` would reject.
        let mode = mode.max(SyncMode::Gossip);
        let mut names = NameRegistry::new(self.limits.files.clone());
        rule::read(section, &mut names, (mode, &self.bounded), self.routing, &report);
        if let Some(errors) = report.into_errors() {
            let described = errors.as_slice().iter().map(|error| {
                let remedy = if error.remedy.is_empty() { "" } else { "; " };
                format!("{}: {}{remedy}{}", error.key, error.problem, error.remedy)
            });
            let own = tier.map_or_else(String::new, |tier| format!("overrides[{tier}]."));
            let message = described.collect::<Vec<_>>().join(". ").replace(&own, "");
            let counts_money = family.iter().any(RuleDefinition::counts_money);
            return Err(quote_limits(&message, windows, counts_money));
        }
        let windows = windows.iter().map(|text| text.parse());
        let mut limits = windows
            .collect::<Result<_, weir_rules::RuleError>>()
            .map_err(|error| error.to_string())?;
        limit_kinds::inherit_queue_and_ban(&mut limits, &rule.windows);
        Ok(limits.into())
    }
}

/// Adds the limit to each of its positions in `message`, because a merged change has no list that the operator has seen.
fn quote_limits(message: &str, windows: &[String], counts_money: bool) -> String {
    let quote = |word: &str| {
        let (index, rest) = word.strip_prefix("windows[")?.split_once(']')?;
        let limit: WindowLimit = windows.get(index.parse::<usize>().ok()?)?.parse().ok()?;
        let text = if counts_money {
            MicroDollars::format_limit_in_dollars(limit)
        } else {
            limit.to_string()
        };
        Some(format!("windows[{index}] ({text}){rest}"))
    };
    let words = message
        .split(' ')
        .map(|word| quote(word).unwrap_or_else(|| word.to_owned()));
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG_YAML: &str = "node_id: a\nadmin: {token: secret}\ncluster: {identity_secret: secret}\n\
        upstreams: [{name: up, targets: [http://h:1]}]\n\
        rules: [{name: r, by: ip, windows: [5/minute, 100/hour], upstream: up, hits: 3}]\n";

    fn check_windows(mode: SyncMode, windows: &[&str]) -> Result<WindowLimits, String> {
        let config = Config::from_yaml("test", CONFIG_YAML).unwrap_or_else(|errors| panic!("{errors}"));
        let windows: Vec<_> = windows.iter().map(|text| (*text).to_owned()).collect();
        config.check_rule_windows(&config.limits.rules[0], &windows, mode)
    }

    #[test]
    fn windows_are_checked_as_in_a_file() {
        let read = check_windows(SyncMode::Gossip, &["9/minute", "1000/day"]).unwrap();
        assert_eq!(
            read.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["9/minute", "1000/day"]
        );
        for (windows, expected) in [
            (vec!["9/minuet"], "windows[0]"),
            (vec![], "windows"),
            (vec!["9/minute", "5/hour"], "unreachable"),
            (vec!["9/minute", "5/hour"], "windows[1] (5/hour): "),
            (vec!["9/minute", "8/60s"], "same period"),
            (vec!["2/minute"], "hits"),
        ] {
            let error = check_windows(SyncMode::Gossip, &windows).unwrap_err();
            assert!(error.contains(expected), "{windows:?}: {error}");
            assert!(!error.contains("the request"), "{error}");
        }
    }

    #[test]
    fn windows_are_checked_whoever_else_is_in_the_configuration() {
        let whom = "consumers: [{name: alice}]\nroutes: [{name: home, upstream: up, auth: on}]\n";
        let file = CONFIG_YAML.replace("upstream: up, hits", "route: home, for: 'consumer:alice', hits");
        let mut config =
            Config::from_yaml("test", &format!("{file}{whom}")).unwrap_or_else(|errors| panic!("{errors}"));
        let alice = config.consumers[0].clone();
        config.consumers = vec![alice; 60_000].into();
        let check = |windows: &[&str]| {
            let windows: Vec<_> = windows.iter().map(|text| (*text).to_owned()).collect();
            config.check_rule_windows(&config.limits.rules[0], &windows, SyncMode::Gossip)
        };
        check(&["9/minute"]).unwrap();
        let error = check(&["9/minute", "5/hour"]).unwrap_err();
        assert!(error.contains("unreachable"), "{error}");
    }

    #[test]
    fn what_was_set_live_stands_against_what_it_does_not_go_with() {
        let live = |text: &str| [("r".to_owned(), WindowLimits::from_iter([text.parse().unwrap()]))];
        let config = Config::from_yaml("test", CONFIG_YAML).unwrap_or_else(|errors| panic!("{errors}"));
        let objection = |text, mode| config.override_conflict(&live(text), mode);
        assert_eq!(objection("3/day", SyncMode::Gossip), None);
        let hits = objection("2/day", SyncMode::Gossip).unwrap();
        assert!(
            hits.contains("weir limits unset r") && hits.contains("a cost of 3"),
            "{hits}"
        );
        let long = objection("3/day", SyncMode::Bounded).unwrap();
        assert!(long.contains("bounded mode"), "{long}");
        let other = [("gone".to_owned(), live("2/day")[0].1.clone())];
        assert_eq!(config.override_conflict(&other, SyncMode::Gossip), None);
    }

    #[test]
    fn a_runtime_change_is_valid_exactly_if_the_same_file_is() {
        let limits = [
            "5/hour",
            "100/hour",
            "100/day",
            "9/hour, 99/day",
            "10/second burst 20",
            "3 concurrent",
        ];
        let settings = [
            "by: ip",
            "hits: {by_route: {default: 10}}",
            "report: true",
            "algorithm: sliding",
        ];
        let (mut valid, mut invalid) = (0, 0);
        for (setting, counters) in settings
            .into_iter()
            .flat_map(|it| [(it, "shared"), (it, "separate")])
        {
            let load = |own: &str, tier: &str| {
                let tier = format!("{{name: t, for: private, windows: [{tier}], counters: {counters}}}");
                let rule = format!("{{name: r, windows: [{own}], {setting}, overrides: [{tier}]}}");
                let head = CONFIG_YAML.split("rules:").next().unwrap();
                Config::from_yaml("test", &format!("{head}rules: [{rule}]"))
            };
            let config = load("50/hour", "60/hour").unwrap();
            let texts = |limits: &str| limits.split(", ").map(str::to_owned).collect::<Vec<_>>();
            for (own, tier) in limits.into_iter().flat_map(|own| limits.map(|tier| (own, tier))) {
                let is_valid = load(own, tier).is_ok();
                *(if is_valid { &mut valid } else { &mut invalid }) += 1;
                for [(name, new), (other, set)] in [[("r", own), ("r/t", tier)], [("r/t", tier), ("r", own)]]
                {
                    let set = texts(set).iter().map(|it| it.parse().unwrap()).collect();
                    let (rule, live) = (config.rule(name).unwrap(), [(other.to_owned(), set)]);
                    let checked = config.check_limit_change(rule, &texts(new), &live, SyncMode::Gossip);
                    assert_eq!(
                        checked.is_ok(),
                        is_valid,
                        "{setting}, {counters}, {own}, {tier}: {checked:?}"
                    );
                }
            }
        }
        assert!(valid > 50 && invalid > 50, "{valid} {invalid}");
    }

    #[test]
    fn the_mode_that_is_in_force_decides_what_it_can_promise() {
        let error = check_windows(SyncMode::Bounded, &["9/day"]).unwrap_err();
        assert!(error.contains("bounded mode"), "{error}");
        check_windows(SyncMode::Bounded, &["9/hour"]).unwrap();
    }
}
