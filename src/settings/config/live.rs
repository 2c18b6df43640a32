//! What may be changed of a rule in a running cluster: what the same change in the file would be told.

use serde_json::json;

use super::error::Report;
use super::json::without_nulls;
use super::read::Section;
use super::traffic::Names;
use super::{Config, Layer, rules};
use weir_rules::{Rule, SyncMode, Windows};

/// The rule, in the document that is checked.
const RULE: &str = "rules[0]";

impl Config {
    /// Why this configuration cannot hold, while the cluster is in `mode`, with the windows that were set `live`, by the
    /// names of their rules. `None` where nothing stands against it.
    #[must_use]
    pub fn objection_to_live(&self, live: &[(String, Windows)], mode: SyncMode) -> Option<String> {
        live.iter().find_map(|(name, windows)| {
            let rule = self.limits.rules.iter().find(|rule| rule.name == *name)?;
            let texts: Vec<_> = windows.iter().map(ToString::to_string).collect();
            let problem = self.check_windows_of(rule, &texts, mode).err()?;
            Some(format!(
                "rule `{name}` has a runtime override ({}) that conflicts with this configuration: \
                 {problem}. Remove the override first: `weir limits unset {name}`",
                texts.join(", ")
            ))
        })
    }

    /// Reads the `windows` that `rule` is to have while the cluster is in `mode`. It keeps its queue and its ban.
    ///
    /// # Errors
    /// Everything that a check of the configuration would say of the rule with these windows, in a sentence.
    pub fn check_windows_of(
        &self,
        rule: &Rule,
        windows: &[String],
        mode: SyncMode,
    ) -> Result<Windows, String> {
        // Those of the rate limit service stand elsewhere, and say no more than this.
        let synthetic = || json!({ "name": "live", "by": "all", "hits": rule.hits.get(), "mode": rule.mode });
        let own = rules::all_to_json(std::slice::from_ref(rule));
        let own = without_nulls(self.token_costs.added_to(own));
        let mut own = own.get(0).cloned().unwrap_or_else(synthetic);
        own["windows"] = windows.into();
        if let Some(keys) = own.as_object_mut() {
            keys.retain(|key, _| !rules::kinds::KEYS.contains(&key.as_str()));
        }
        if own["mode"].is_null() {
            own["mode"] = json!(mode);
        }
        // The rule by itself: whom and what it names was there before, and there may be a hundred thousand of them.
        let layer = Layer::from_yaml("the request", &json!({ "rules": [own] }).to_string());
        let layer = layer.map_err(|errors| errors.to_string())?;
        let report = Report::default();
        let mut root = Section::open(&layer.root, String::new(), &report);
        for section in root.sections("rules") {
            rules::read(section, &mut Names::default(), (mode, &self.bounded), &report);
        }
        if let Some(errors) = report.into_errors() {
            let of_rule = errors.as_slice().iter().filter_map(|error| {
                let key = error.key.strip_prefix(RULE)?.trim_start_matches('.');
                let remedy = if error.remedy.is_empty() { "" } else { "; " };
                Some(format!("{key}: {}{remedy}{}", error.problem, error.remedy))
            });
            let of_rule: Vec<_> = of_rule.collect();
            return Err(of_rule.join(". ").replace("rules[0].", ""));
        }
        let windows = windows.iter().map(|text| text.parse());
        let mut limits = windows
            .collect::<Result<_, weir_rules::RuleError>>()
            .map_err(|error| error.to_string())?;
        rules::kinds::inherit(&mut limits, &rule.windows);
        Ok(limits.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "node_id: a\nadmin: {token: secret}\ncluster: {identity_secret: secret}\n\
        upstreams: [{name: up, targets: [http://h:1]}]\n\
        rules: [{name: r, by: ip, windows: [5/minute, 100/hour], upstream: up, hits: 3}]\n";

    fn check(mode: SyncMode, windows: &[&str]) -> Result<Windows, String> {
        let config = Config::from_yaml("test", FILE).unwrap_or_else(|errors| panic!("{errors}"));
        let windows: Vec<_> = windows.iter().map(|text| (*text).to_owned()).collect();
        config.check_windows_of(&config.limits.rules[0], &windows, mode)
    }

    #[test]
    fn windows_are_checked_as_in_a_file() {
        let read = check(SyncMode::Gossip, &["9/minute", "1000/day"]).unwrap();
        assert_eq!(
            read.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["9/minute", "1000/day"]
        );
        for (windows, expected) in [
            (vec!["9/minuet"], "windows[0]"),
            (vec![], "windows"),
            (vec!["9/minute", "5/hour"], "unreachable"),
            (vec!["9/minute", "8/60s"], "same period"),
            (vec!["2/minute"], "hits"),
        ] {
            let error = check(SyncMode::Gossip, &windows).unwrap_err();
            assert!(error.contains(expected), "{windows:?}: {error}");
            assert!(!error.contains("the request"), "{error}");
        }
    }

    #[test]
    fn windows_are_checked_whoever_else_is_in_the_configuration() {
        let whom = "consumers: [{name: alice}]\nroutes: [{name: home, upstream: up, auth: on}]\n";
        let file = FILE.replace("upstream: up, hits", "route: home, for: 'consumer:alice', hits");
        let mut config =
            Config::from_yaml("test", &format!("{file}{whom}")).unwrap_or_else(|errors| panic!("{errors}"));
        let alice = config.consumers[0].clone();
        config.consumers.resize(60_000, alice);
        let check = |windows: &[&str]| {
            let windows: Vec<_> = windows.iter().map(|text| (*text).to_owned()).collect();
            config.check_windows_of(&config.limits.rules[0], &windows, SyncMode::Gossip)
        };
        check(&["9/minute"]).unwrap();
        let error = check(&["9/minute", "5/hour"]).unwrap_err();
        assert!(error.contains("unreachable"), "{error}");
    }

    #[test]
    fn what_was_set_live_stands_against_what_it_does_not_go_with() {
        let live = |text: &str| [("r".to_owned(), Windows::from_iter([text.parse().unwrap()]))];
        let config = Config::from_yaml("test", FILE).unwrap_or_else(|errors| panic!("{errors}"));
        let objection = |text, mode| config.objection_to_live(&live(text), mode);
        assert_eq!(objection("3/day", SyncMode::Gossip), None);
        let hits = objection("2/day", SyncMode::Gossip).unwrap();
        assert!(
            hits.contains("weir limits unset r") && hits.contains("a cost of 3"),
            "{hits}"
        );
        let long = objection("3/day", SyncMode::Bounded).unwrap();
        assert!(long.contains("bounded mode"), "{long}");
        let other = [("gone".to_owned(), live("2/day")[0].1.clone())];
        assert_eq!(config.objection_to_live(&other, SyncMode::Gossip), None);
    }

    #[test]
    fn the_mode_that_is_in_force_decides_what_it_can_promise() {
        let error = check(SyncMode::Bounded, &["9/day"]).unwrap_err();
        assert!(error.contains("bounded mode"), "{error}");
        check(SyncMode::Bounded, &["9/hour"]).unwrap();
    }
}
