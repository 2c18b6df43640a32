//! Extracts the rule settings that the limiter needs and the public `Rule` type lacks.

use std::collections::HashSet;

use weir_auth::{CredentialSource, TokenLocation};
use weir_rules::{CountBy, KeyPart, PropertiesByRule, RuleProperties, parent_rule_name};

use crate::Config;
use crate::model::rules::selector::RuleSelector;

impl Config {
    /// Returns, by rule name, the limiter's settings that [`Rule`](weir_rules::Rule) lacks. Rules with only defaults are
    /// omitted.
    #[must_use]
    pub fn rule_properties(&self) -> PropertiesByRule {
        let rules = &self.limits.rules;
        // Find the rules that must replicate each client's tier. With separate counters and only basic selectors, this is
        // unnecessary, because the admin API can derive the tier from the client's name.
        let tiers = rules.iter().filter(|rule| {
            rule.overrides.is_some()
                && (rule.uses_parent_counters
                    || rule
                        .only
                        .iter()
                        .any(|it| it.is_extended() && !matches!(it, RuleSelector::Addresses(_))))
        });
        let tracked: HashSet<_> = tiers.map(|tier| parent_rule_name(tier)).collect();
        let auths = self.routes.iter().flat_map(|route| &route.auth);
        let credentials: HashSet<_> = auths
            .flat_map(|auth| &auth.from)
            .filter_map(count_by_for_credential)
            .map(KeyPart::CountBy)
            .collect();
        let traits = rules.iter().filter_map(|rule| {
            let traits = RuleProperties {
                reports_usage: rule.reports_usage,
                report_period: rule.report_period,
                uses_parent_counters: rule.uses_parent_counters,
                replicates_client_tier: tracked.contains(parent_rule_name(rule)),
                counts_by_credential: rule
                    .count_by
                    .key_parts()
                    .iter()
                    .any(|part| credentials.contains(part)),
            };
            (traits != RuleProperties::default()).then(|| (rule.name.clone(), traits))
        });
        traits.collect()
    }
}

/// Returns the `CountBy` value that reads the same header or query parameter as the credential `source`. Cookies and
/// `Authorization` are omitted, because the limiter handles them itself.
fn count_by_for_credential(source: &CredentialSource) -> Option<CountBy> {
    match source {
        CredentialSource::Header(name) | CredentialSource::Token(TokenLocation::Header(name)) => {
            Some(CountBy::Header(name.clone()))
        }
        CredentialSource::Query(name) | CredentialSource::Token(TokenLocation::Query(name)) => {
            Some(CountBy::Query(name.clone()))
        }
        CredentialSource::Bearer
        | CredentialSource::Basic
        | CredentialSource::Token(TokenLocation::Cookie(_)) => None,
    }
}
