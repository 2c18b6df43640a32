//! Charges a request under the rules of every reading of its path, and to each counter once.

use std::sync::Arc;

use http::Method;
use weir_core::decide::Charge;
use weir_core::{Identity, IdentityHasher};

use super::captures::{CapturedValues, Captures};
use super::plan::{ChargePlan, Charges};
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
    pub(super) hasher: IdentityHasher,
}

impl ReadingPlan {
    fn subject<'r>(&'r self, request: &RequestAttrs<'r>) -> RequestAttrs<'r> {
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
            for charge in select(&reading.plan, &reading.subject(request))? {
                match all
                    .iter_mut()
                    .find(|it| (it.rule, it.key) == (charge.rule, charge.key))
                {
                    Some(known) => known.hits = known.hits.max(charge.hits),
                    None => all.push(charge),
                }
            }
        }
        Ok(all)
    }

    /// Calls `visit` with the identity of `charge` in the reading that produced it.
    pub(super) fn with_identity(
        &self,
        charge: &Charge,
        request: &RequestAttrs<'_>,
        visit: impl FnOnce(&Identity<'_>),
    ) {
        for reading in &self.all {
            let subject = reading.subject(request);
            if let Some(planned) = reading.plan.rule(charge.rule)
                && planned.key.hash(&subject, &self.hasher) == Ok(charge.key)
            {
                let _ = planned.key.with_identity(&subject, visit);
                return;
            }
        }
    }
}
