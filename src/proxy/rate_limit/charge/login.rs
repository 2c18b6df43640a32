//! Selects the rules that count failed authentication, before the caller is known.

use http::{HeaderMap, StatusCode};
use weir_config::{Lacking, RuleMatch, select};
use weir_core::{IdentityHasher, Rule};

use super::Subject;
use super::plan::{ChargePlan, Charges};
use super::selector::Gate;

/// The statuses of failed authentication and authorization.
pub(crate) const FAILURES: [StatusCode; 2] = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN];

/// Whether `hits.statuses` of `rule` includes one of [`FAILURES`].
pub(super) fn counts_failures(rule: &Rule) -> bool {
    let hits = &rule.options.hits;
    let counts = |status: &StatusCode| hits.by_response(rule.hits, *status, &HeaderMap::new()) > 0;
    hits.selects_statuses() && FAILURES.iter().any(counts)
}

impl ChargePlan {
    /// Whether any rule counts failed authentication.
    pub(crate) fn counts_failed_logins(&self) -> bool {
        self.entries.iter().any(|planned| planned.counts_failed_logins)
    }

    /// The charges for a failed authentication of `subject`, which has no caller.
    ///
    /// A client that `deny` or `missing: deny` would reject after authentication is charged too, in the second case by
    /// IP address. Otherwise it could guess without limit, and recognize a correct guess by its 403.
    pub(crate) fn login_charges(&self, subject: &Subject<'_>, hasher: &IdentityHasher) -> Charges {
        let mut charges = Charges::new();
        let everywhere = Gate::matches(self.everywhere.as_deref(), subject);
        // A denylist takes precedence over exemptions.
        let is_listed = self.is_listed(everywhere, subject);
        let counted = |found| match found {
            RuleMatch::Exempt if is_listed => RuleMatch::Applies,
            RuleMatch::Denied => RuleMatch::Applies,
            found => found,
        };
        // Nothing is rejected.
        let _ = select(
            counted(everywhere),
            &self.entries,
            |planned| counted(planned.matches(subject)),
            |planned| match planned.key.hash(subject, hasher) {
                Err(Lacking::Deny) => Ok(planned.key.hash_of_address(subject, hasher)),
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
