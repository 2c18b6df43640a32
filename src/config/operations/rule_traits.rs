//! Derives the limiter's view of the rule settings that the released `Rule` lacks.

use std::collections::HashSet;

use weir_auth::{Source, TokenPlace};
use weir_rules::{CountBy, RuleTraits, TraitsByRule, family_name};

use crate::Config;
use crate::model::rules::selector::Selector;

impl Config {
    /// Derives the limiter's view of the settings that [`Rule`](weir_rules::Rule) lacks. Rules with only defaults are left out.
    #[must_use]
    pub fn rule_traits(&self) -> TraitsByRule {
        let rules = &self.limits.rules;
        // The admin API can derive the tier of other selectors from the client's name.
        let tiers = rules.iter().filter(|rule| {
            rule.overrides.is_some() && (rule.shares_counters || rule.only.iter().any(Selector::is_newer))
        });
        let tracked: HashSet<_> = tiers.map(|tier| family_name(tier)).collect();
        let auths = self.routes.iter().flat_map(|route| &route.auth);
        let credentials: HashSet<_> = auths
            .flat_map(|auth| &auth.from)
            .filter_map(key_of_source)
            .collect();
        let traits = rules.iter().filter_map(|rule| {
            let traits = RuleTraits {
                reports: rule.reports,
                report_period: rule.report_period,
                shares_counters: rule.shares_counters,
                tracks_tier: tracked.contains(family_name(rule)),
                counts_credentials: (rule.count_by.parts().iter()).any(|part| credentials.contains(part)),
            };
            (traits != RuleTraits::default()).then(|| (rule.name.clone(), traits))
        });
        traits.collect()
    }
}

/// Returns the rate limit key that would read the credential in `source`. The limiter itself knows cookies and `Authorization`.
fn key_of_source(source: &Source) -> Option<CountBy> {
    match source {
        Source::Header(name) | Source::Token(TokenPlace::Header(name)) => Some(CountBy::Header(name.clone())),
        Source::Query(name) | Source::Token(TokenPlace::Query(name)) => Some(CountBy::Query(name.clone())),
        Source::Bearer | Source::Basic | Source::Token(TokenPlace::Cookie(_)) => None,
    }
}
