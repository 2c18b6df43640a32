//! Runtime changes that operators make to rules, on top of the configuration.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use weir_rules::{Period, Rule, RuleId, UnixMillis, WindowLimits};

use crate::clients::add_request_rules;
use crate::table::schedule::PolicyStart;

/// A runtime change of one rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Amendment {
    /// The rule's new windows; `None` restores the configured ones.
    pub windows: Option<WindowLimits>,
    /// In bounded mode, the change applies to windows that start after this time.
    pub from: UnixMillis,
    /// Whether every live node knows of the change. Until then, a new bounded window has the lower of the two limits.
    pub is_agreed: bool,
}

/// The times at which rule changes take effect for windows in bounded mode.
pub(crate) struct RuleChangeTimes {
    amendment_start_times: HashMap<RuleId, PolicyStart>,
    /// The time for all windows without an amendment.
    default_from: UnixMillis,
}

impl RuleChangeTimes {
    /// Returns when the change takes effect for the windows of `id`.
    pub(crate) fn for_window(&self, id: RuleId) -> PolicyStart {
        let amended = self.amendment_start_times.get(&id).copied();
        amended.unwrap_or(PolicyStart::at(self.default_from))
    }
}

/// The configured rules and their runtime amendments.
pub(crate) struct RuleInputs {
    configured_rules: Vec<Rule>,
    amendments: BTreeMap<String, Amendment>,
    /// The periods of callers' limits that need a hidden rule.
    pub(crate) request_periods: BTreeSet<Period>,
}

impl RuleInputs {
    /// Creates the inputs without amendments.
    pub(crate) fn new(configured: Vec<Rule>) -> Self {
        Self {
            configured_rules: configured,
            amendments: BTreeMap::new(),
            request_periods: BTreeSet::new(),
        }
    }

    /// Replaces the configured rules, and returns the rules to activate. Amendments for the same names still apply.
    pub(crate) fn replace_configured_rules(
        &mut self,
        configured: Vec<Rule>,
        from: UnixMillis,
    ) -> (Vec<Rule>, RuleChangeTimes) {
        self.configured_rules = configured;
        let rules = self.rules();
        // A reload does not turn a pending amendment into an agreed one.
        let pending = self.change_times(&rules).filter(|(_, start)| !start.is_agreed);
        let amended = pending.map(|(id, start)| (id, PolicyStart { from, ..start }));
        let times = RuleChangeTimes {
            amendment_start_times: amended.collect(),
            default_from: from,
        };
        (rules, times)
    }

    /// Replaces all amendments, and returns the rules to activate.
    pub(crate) fn replace_amendments(
        &mut self,
        amendments: BTreeMap<String, Amendment>,
    ) -> (Vec<Rule>, RuleChangeTimes) {
        let previous = self.rules();
        self.amendments = amendments;
        let rules = self.rules();
        // Include both the windows that are added and the windows that are removed.
        let amended = self.change_times(&previous).chain(self.change_times(&rules));
        let times = RuleChangeTimes {
            amendment_start_times: amended.collect(),
            default_from: UnixMillis(0),
        };
        (rules, times)
    }

    /// Replaces the periods of callers' limits, and returns the rules to activate.
    pub(crate) fn replace_request_periods(
        &mut self,
        periods: BTreeSet<Period>,
    ) -> (Vec<Rule>, RuleChangeTimes) {
        self.request_periods = periods;
        self.replace_amendments(self.amendments.clone())
    }

    /// Returns the windows that were set at runtime, by rule name.
    pub(crate) fn amended_windows(&self) -> Vec<(String, WindowLimits)> {
        let changed = self.amendments.iter();
        changed
            .filter_map(|(name, change)| Some((name.clone(), change.windows.clone()?)))
            .collect()
    }

    /// Returns the rule `name` as configured.
    pub(crate) fn configured_rule(&self, name: &str) -> Option<&Rule> {
        self.configured_rules.iter().find(|rule| rule.name == name)
    }

    /// Returns the configured rules with their amendments applied.
    fn rules(&self) -> Vec<Rule> {
        let amended = |rule: &Rule| {
            let amendment = self.amendments.get(&rule.name);
            let windows = amendment.and_then(|amendment| amendment.windows.clone());
            Rule {
                windows: windows.unwrap_or_else(|| rule.windows.clone()),
                ..rule.clone()
            }
        };
        let mut rules = self.configured_rules.iter().map(amended).collect();
        add_request_rules(&mut rules, &self.request_periods);
        rules
    }

    /// Returns when the change takes effect for each window of the amended `rules`.
    fn change_times<'a>(&'a self, rules: &'a [Rule]) -> impl Iterator<Item = (RuleId, PolicyStart)> + 'a {
        let amended = rules.iter().filter_map(|rule| {
            let amendment = self.amendments.get(&rule.name)?;
            let start = PolicyStart {
                from: amendment.from,
                is_agreed: amendment.is_agreed,
            };
            Some((rule, start))
        });
        amended.flat_map(|(rule, start)| {
            let ids = rule.windows.iter().map(|window| rule.id(window.period));
            ids.map(move |id| (id, start))
        })
    }
}

#[cfg(test)]
mod tests {
    use weir_rules::{GossipSendThresholds, Hits, KeyHash, SyncMode};

    use super::*;
    use crate::decide::decision::Charge;
    use crate::decide::limiter::Limiter;

    const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

    fn parse_windows(texts: &[&str]) -> WindowLimits {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn build_limiter(mode: SyncMode) -> Limiter {
        let rules = vec![
            Rule::new("a", parse_windows(&["3/minute", "5/hour"])),
            Rule::new("b", parse_windows(&["7/minute"])),
        ];
        Limiter::new(rules, mode, GossipSendThresholds::default(), 1024)
    }

    fn build_amendments(texts: Option<&[&str]>, from: u64) -> BTreeMap<String, Amendment> {
        let amendment = Amendment {
            windows: texts.map(parse_windows),
            from: UnixMillis(from),
            is_agreed: true,
        };
        BTreeMap::from([
            ("a".to_owned(), amendment),
            (
                "none".to_owned(),
                Amendment {
                    windows: None,
                    from: NOW,
                    is_agreed: true,
                },
            ),
        ])
    }

    /// Returns the limits that apply to a request at `now`.
    fn effective_limits(limiter: &Limiter, now: UnixMillis) -> Vec<u64> {
        let charges = [0, 1].map(|rule| Charge {
            rule,
            key: KeyHash(7),
            hits: Hits::ONE,
        });
        let decision = limiter.peek(&charges, now);
        decision.windows.iter().map(|window| window.limit).collect()
    }

    #[test]
    fn a_change_holds_at_once_outlives_a_reload_and_can_be_taken_back() {
        let limiter = build_limiter(SyncMode::Gossip);
        limiter.amend(build_amendments(Some(&["9/minute"]), NOW.0 + 5_000));
        assert_eq!(effective_limits(&limiter, NOW), [9, 7]);
        let reloaded = vec![
            Rule::new("a", parse_windows(&["4/minute"])),
            Rule::new("b", parse_windows(&["8/minute"])),
        ];
        limiter.set_rules(reloaded, NOW);
        assert_eq!(effective_limits(&limiter, NOW), [9, 8]);
        assert_eq!(
            limiter.configured_rule("a").unwrap().windows,
            parse_windows(&["4/minute"])
        );
        limiter.amend(build_amendments(None, NOW.0));
        assert_eq!(effective_limits(&limiter, NOW), [4, 8]);
    }

    #[test]
    fn in_bounded_mode_a_change_holds_from_the_first_window_after_its_start_and_moves_no_other_rule() {
        let limiter = build_limiter(SyncMode::Bounded);
        let later = |seconds: u64| UnixMillis(NOW.0 + seconds * 1_000);
        limiter.amend(build_amendments(Some(&["9/minute", "10/hour"]), NOW.0 + 61_000));
        assert_eq!(effective_limits(&limiter, NOW), [3, 5, 7]);
        assert_eq!(effective_limits(&limiter, later(60)), [3, 5, 7]);
        assert_eq!(effective_limits(&limiter, later(120)), [9, 5, 7]);
        assert_eq!(effective_limits(&limiter, later(3_600)), [9, 10, 7]);
        // A reload that does not change the rule keeps the scheduled limit change.
        limiter.set_rules(vec![limiter.configured_rule("a").unwrap()], NOW);
        assert_eq!(effective_limits(&limiter, later(60)), [3, 5]);
        assert_eq!(effective_limits(&limiter, later(120)), [9, 5]);
    }
}
