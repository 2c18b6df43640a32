//! Properties of a rule that concern single clients and tiers.

use std::collections::HashMap;

use super::{CountBy, KeyPart, Rule};
use crate::time::Period;

/// The properties of a rule that the limiter needs, and that the released [`Rule`] has no field for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RuleProperties {
    /// Every count and name is replicated, and the previous window is kept.
    pub reports_usage: bool,
    /// The only reported period, in place of those of the windows.
    pub report_period: Option<Period>,
    /// It is a tier that counts in the windows of its rule.
    pub shares_counters: bool,
    /// The tier of each client's last request is replicated.
    pub tracks_tier: bool,
    /// Its key is a location that authentication reads credentials from.
    pub counts_credentials: bool,
}

/// The traits of rules and tiers by name. An unlisted one has the default.
pub type PropertiesByRule = HashMap<String, RuleProperties>;

/// Returns the name of `rule`, or of the rule whose tier it is.
#[must_use]
pub fn family_name(rule: &Rule) -> &str {
    rule.overrides.as_ref().unwrap_or(&rule.name)
}

/// Returns whether the keys of `rule` stand for a part of the service, such as a route, instead of a client.
#[must_use]
pub fn has_service_key(rule: &Rule) -> bool {
    is_service_key(&rule.count_by)
}

fn is_service_key(count_by: &CountBy) -> bool {
    match count_by {
        CountBy::All | CountBy::Route | CountBy::Upstream | CountBy::Path | CountBy::Method => true,
        CountBy::Combination(combination) => combination.key_parts().iter().all(|part| match part {
            KeyPart::Basic(part) => is_service_key(part),
            KeyPart::Model => true,
            KeyPart::Group | KeyPart::ClientCert => false,
        }),
        _ => false,
    }
}
