//! Properties of a rule that concern single clients and tiers.

use std::collections::HashMap;

use super::Rule;
use crate::time::Period;

/// Additional properties of a rule for the limiter. The public [`Rule`] type has no fields for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RuleProperties {
    /// Whether usage is reported: every count and client name is then replicated, and the previous window is retained.
    pub reports_usage: bool,
    /// The period of usage reports, if it replaces the periods of the rule's windows.
    pub report_period: Option<Period>,
    /// Whether this is a tier that uses the counters of its parent rule.
    pub uses_parent_counters: bool,
    /// Whether the tier of each client's last request is replicated.
    pub replicates_client_tier: bool,
    /// Whether the rule counts by a request attribute that contains credentials.
    pub counts_by_credential: bool,
}

/// The properties of rules and tiers, by name. Those that are not listed have the defaults.
pub type PropertiesByRule = HashMap<String, RuleProperties>;

/// Returns the name of `rule`, or of its parent rule if it is a tier.
#[must_use]
pub fn parent_rule_name(rule: &Rule) -> &str {
    rule.overrides.as_ref().unwrap_or(&rule.name)
}

/// Returns whether the keys of `rule` identify a part of the service, such as a route, instead of a client.
#[must_use]
pub fn has_non_client_key(rule: &Rule) -> bool {
    !rule.count_by.names_client()
}
