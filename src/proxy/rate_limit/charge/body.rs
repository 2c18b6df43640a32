//! Selects the charges of a request whose body is not read yet, or has several values for a field.

use std::cell::Cell;

use weir_config::{DenyReason, RuleMatch, SelectableRule as _, for_each_applicable_rule};
use weir_core::IdentityHasher;

use super::RequestAttrs;
use super::plan::{ChargePlan, Charges, PlannedRule, RuleDenial, merge_charges};
use super::selector::RuleSelectors;
use crate::rate_limit::body::BodyFields;

/// Returns the union of the charges that `select` returns for each combination of the values of `fields`.
#[inline(never)]
pub(super) fn charges_for_all_values(
    fields: &BodyFields<'_>,
    mut select: impl FnMut() -> Result<Charges, RuleDenial>,
) -> Result<Charges, RuleDenial> {
    let (mut all, mut denial) = (Charges::new(), None);
    fields.for_each_combination(|| match select() {
        Ok(charges) => merge_charges(&mut all, charges),
        Err(found) => denial = denial.or(Some(found)),
    });
    // An unreadable field explains the rejection better than `missing: deny`.
    let unreadable = fields
        .failed_rule()
        .map(|rule| (DenyReason::MissingKey, Some(rule)));
    unreadable.or(denial).map_or(Ok(all), Err)
}

impl ChargePlan {
    /// Returns the charges of enforced rules that the request has with any body.
    ///
    /// # Errors
    /// The request is rejected with any body.
    pub(crate) fn charges_before_body(
        &self,
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
    ) -> Result<Charges, RuleDenial> {
        let select = || match &self.readings {
            Some(readings) => {
                readings.charges(subject, |plan, subject| plan.certain_charges(subject, hasher))
            }
            None => self.certain_charges(subject, hasher),
        };
        subject
            .body_fields
            .map_or_else(select, |fields| charges_for_all_values(fields, select))
    }

    fn certain_charges(
        &self,
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
    ) -> Result<Charges, RuleDenial> {
        // The last rule that may apply, and then excludes the later ones of its set.
        let undecided = Cell::new(None);
        let matches = |planned: &PlannedRule| {
            if planned.is_shadow() || undecided.get() == Some(planned.mutual_exclusion_id) {
                return RuleMatch::NotSelected;
            }
            let found = planned.matches(subject);
            let needs_body = planned.reads_model || (planned.reads_body && subject.body_fields.is_none());
            // A body can only add to the selectors that match, so it cannot lift a denial.
            if needs_body && found != RuleMatch::Denied {
                undecided.set(Some(planned.mutual_exclusion_id));
                return RuleMatch::NotSelected;
            }
            found
        };
        let mut charges = Charges::new();
        for_each_applicable_rule(
            RuleSelectors::matches(self.global_selectors.as_deref(), subject),
            &self.rules,
            matches,
            |planned| planned.key.hash(subject, hasher),
            |planned, key| charges.extend(key.map(|key| planned.charge(key))),
        )
        .map_err(|(reason, planned)| (reason, planned.map(|it| it.rule_index)))?;
        Ok(charges)
    }
}
