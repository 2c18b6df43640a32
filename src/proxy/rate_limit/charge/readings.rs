//! Charges a request under the rules of every reading of its path, and to each counter once.

use std::sync::Arc;

use http::Method;
use weir_core::IdentityHasher;
use weir_core::decide::Charge;

use super::captures::{CapturedValues, Captures};
use super::plan::{ChargePlan, Charges, merge_charges};
use super::subject::{MatchTarget, RequestAttrs, TargetReading};

/// The rules of one reading, and the request as they see it.
#[derive(Clone)]
pub(crate) struct ReadingPlan {
    pub(crate) plan: ChargePlan,
    /// The `path:` selector that the reading matches, if any.
    pub(crate) selector_path: Option<Arc<str>>,
    /// The key under `by: path`.
    pub(crate) key_path: String,
    pub(crate) captures: CapturedValues,
    pub(crate) method: Method,
    /// `None` if no `matches` of the plan depends on the path or the method.
    pub(crate) target: Option<TargetReading>,
}

/// The rules of all readings of one request.
#[derive(Clone)]
pub(super) struct ReadingPlans {
    pub(super) all: Vec<ReadingPlan>,
}

impl ReadingPlan {
    pub(super) fn subject<'r>(&'r self, request: &RequestAttrs<'r>) -> RequestAttrs<'r> {
        RequestAttrs {
            caller: request.caller.clone(),
            path: self.selector_path.as_deref().unwrap_or_default(),
            rate_limit_path: &self.key_path,
            captures: Captures::Read(&self.captures),
            method: &self.method,
            target: self
                .target
                .as_ref()
                .map_or(MatchTarget::Literal, MatchTarget::Reading),
            ..*request
        }
    }
}

impl ReadingPlans {
    /// Returns the union of the charges that `select` returns for each reading, with the highest cost for each counter.
    #[cold]
    pub(super) fn charges<E>(
        &self,
        request: &RequestAttrs<'_>,
        mut select: impl FnMut(&ChargePlan, &RequestAttrs<'_>) -> Result<Charges, E>,
    ) -> Result<Charges, E> {
        let mut all = Charges::new();
        for reading in &self.all {
            merge_charges(&mut all, select(&reading.plan, &reading.subject(request))?);
        }
        Ok(all)
    }
}

impl ChargePlan {
    /// Makes the merged `charges` of each rule and its tiers adjacent, and gives them their highest cost.
    ///
    /// The first of them is billed: the first tier that matches, under the key of the earliest reading. A reading that lacks the
    /// key comes last, because its IP address names no payer.
    #[inline(never)]
    pub(super) fn group_by_family(
        &self,
        mut charges: Charges,
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
    ) -> Charges {
        let planned = |charge: &Charge| self.plans().find_map(|plan| plan.rule(charge.rule));
        let family_of = |charge: &Charge| planned(charge).map(|rule| rule.family_position);
        charges.sort_by_key(family_of);
        for family in charges.chunk_by_mut(|one, next| family_of(one) == family_of(next)) {
            family.sort_by_key(|charge| {
                planned(charge).map(|rule| {
                    (
                        charge.key == rule.key.address_hash(subject, hasher),
                        rule.position,
                    )
                })
            });
            let cost = family
                .iter()
                .fold(family[0].hits, |cost, charge| cost.max(charge.hits));
            family.iter_mut().for_each(|charge| charge.hits = cost);
        }
        charges
    }
}
