//! Selects the rules that count failed authentication, before the caller is known.

use std::convert::Infallible;

use weir_config::{OnMissingKey, RuleMatch, for_each_applicable_rule};
use weir_core::IdentityHasher;

use super::RequestAttrs;
use super::plan::{ChargePlan, Charges};
use super::selector::RuleSelectors;

impl ChargePlan {
    /// Whether any rule counts failed authentication.
    pub(crate) fn counts_failed_logins(&self) -> bool {
        self.plans()
            .any(|plan| plan.rules.iter().any(|planned| planned.counts_failed_logins))
    }

    /// Returns the rate limit charges for a request that failed authentication. `subject` has no authenticated caller.
    ///
    /// A client is charged even if `deny` or `missing: deny` would reject it after authentication. With `missing: deny`, it is
    /// charged by IP address. Without these charges, the client could guess credentials without limit, and recognize a correct
    /// guess by the 403 response.
    pub(crate) fn login_charges(&self, subject: &RequestAttrs<'_>, hasher: &IdentityHasher) -> Charges {
        if let Some(readings) = &self.readings {
            let Ok(all) = readings
                .charges::<Infallible>(subject, |plan, subject| Ok(plan.login_charges(subject, hasher)));
            return self.group_by_family(all, subject, hasher);
        }
        let mut charges = Charges::new();
        let global = RuleSelectors::matches(self.global_selectors.as_deref(), subject);
        // A denylist takes precedence over exemptions.
        let is_denied = self.is_denylisted(global, subject);
        let counted = |found| match found {
            RuleMatch::Exempt if is_denied => RuleMatch::Applies,
            RuleMatch::Denied => RuleMatch::Applies,
            found => found,
        };
        // The selection cannot fail, because denials are mapped to charges.
        let _ = for_each_applicable_rule(
            counted(global),
            &self.rules,
            |planned| counted(planned.matches(subject)),
            |planned| match planned.key.hash(subject, hasher) {
                Err(OnMissingKey::Deny) => Ok(planned.key.address_hash(subject, hasher)),
                found => found,
            },
            |planned, key| {
                let key = key.filter(|_| planned.counts_failed_logins);
                charges.extend(key.map(|key| planned.charge(key)));
            },
        );
        charges
    }
}
