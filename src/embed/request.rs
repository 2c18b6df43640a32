//! One request with a cost or a tier, and the permit of an admitted one.

use std::fmt;

use weir_core::Hits;
use weir_core::decide::{Charge, WindowState};
use weir_telemetry::clock::wall_clock;

use crate::node::{CostHold, FinalDecision};
use crate::rule::Tier;
use crate::{Decision, Error, RateLimiter};

/// A request that has not been decided yet. Created by [`RateLimiter::request`].
///
/// Its methods fail with [`Error::UnknownRule`] for an unknown rule or tier, and with [`Error::UnsupportedRule`],
/// [`Error::InvalidKey`] or [`Error::Stopped`]. Nothing is counted then.
#[derive(Clone, Copy)]
#[must_use = "a request is decided by `check`, `acquire` or `peek`"]
pub struct Request<'a> {
    limiter: &'a RateLimiter,
    rule: &'a str,
    key: &'a str,
    cost: Option<u32>,
    tier: Option<&'a str>,
}

/// An admitted request. Dropping it releases its concurrency slot; its cost stays counted.
#[must_use = "dropping a permit releases its concurrency slot"]
pub struct Permit {
    admission: FinalDecision,
    charge: Charge,
    limiter: RateLimiter,
}

impl RateLimiter {
    /// Returns a request under `rule`, with the `key` of [`RateLimiter::check`].
    pub fn request<'a>(&'a self, rule: &'a str, key: &'a str) -> Request<'a> {
        Request {
            limiter: self,
            rule,
            key,
            cost: None,
            tier: None,
        }
    }
}

impl<'a> Request<'a> {
    /// Sets the hits or tokens that the request takes, from 1 to 1,000,000,000 (default: the rule's `hits`). It takes one
    /// concurrency slot whatever its cost.
    pub fn cost(mut self, cost: u32) -> Self {
        self.cost = Some(cost);
        self
    }

    /// Applies the limits of a [tier](crate::Builder::tier) instead of those of the rule.
    pub fn tier(mut self, tier: impl Into<Option<&'a str>>) -> Self {
        self.tier = tier.into();
        self
    }

    /// Decides the request as [`RateLimiter::check`] does.
    ///
    /// # Errors
    /// See [`Request`]. A rule with a concurrency limit needs [`Request::acquire`].
    pub async fn check(self) -> Result<Decision, Error> {
        let (tier, charge) = self.charge()?;
        if tier.rule.has_concurrency_limit() {
            let reason = "`check` holds no slot of a `concurrent` limit; use `acquire` or a layer";
            return Err(Error::unsupported(self.rule, reason));
        }
        self.limiter.node.mark_rule_used_without_slots(charge.rule);
        let verdict = self.limiter.node.decide(&[charge]).await?;
        Ok(Decision::new(&verdict.decision, &[charge]))
    }

    /// Decides the request, and returns a permit if it is admitted or else the denial. Keep the permit until the work has ended.
    ///
    /// # Errors
    /// See [`Request`].
    pub async fn acquire(self) -> Result<Result<Permit, Decision>, Error> {
        let (node, (_, charge)) = (&self.limiter.node, self.charge()?);
        let mut verdict = node.decide(&[charge]).await?;
        if verdict.decision.denier().is_some() {
            return Ok(Err(Decision::new(&verdict.decision, &[charge])));
        }
        // Token buckets always support refunds. Windows support them only if the rule is refundable, and then a hold already
        // exists.
        if verdict.cost_hold.is_none() && !verdict.decision.windows.iter().any(WindowState::is_window) {
            verdict.cost_hold = Some(CostHold::new(node, &[charge], &verdict.decision, wall_clock()));
        }
        Ok(Ok(Permit {
            admission: verdict,
            charge,
            limiter: self.limiter.clone(),
        }))
    }

    /// Returns whether the request would be admitted now, as far as this node knows. It counts nothing and never waits.
    ///
    /// # Errors
    /// See [`Request`].
    pub fn peek(self) -> Result<Decision, Error> {
        let charges = [self.charge()?.1];
        self.limiter.node.require_running()?;
        let decision = self.limiter.node.limiter().peek(&charges, wall_clock());
        Ok(Decision::new(&decision, &charges))
    }

    fn charge(&self) -> Result<(&'a Tier, Charge), Error> {
        let rule = self.limiter.node.rules.get(self.rule)?;
        let tier = match self.tier {
            None => &rule.base_tier,
            Some(name) => {
                let unknown = || Error::UnknownRule(format!("{}/{name}", self.rule));
                rule.tiers.get(name).ok_or_else(unknown)?
            }
        };
        let hits = self.cost.map_or(Some(tier.rule.hits), Hits::try_new);
        let reason = "expected a cost of 1 to 1,000,000,000; `peek` counts nothing";
        let invalid = || Error::unsupported(self.rule, reason);
        let charge = Charge {
            rule: tier.index,
            key: rule.hash_key(self.key)?,
            hits: hits.ok_or_else(invalid)?,
        };
        Ok((tier, charge))
    }
}

impl Permit {
    /// Returns the decision that admitted the request.
    pub fn decision(&self) -> Decision {
        Decision::new(&self.admission.decision, &[self.charge])
    }

    /// Refunds the whole cost of the request. This is [`Permit::settle`] with zero.
    ///
    /// # Errors
    /// Those of [`Permit::settle`].
    pub fn refund(self) -> Result<(), Error> {
        self.settle(0)
    }

    /// Replaces the cost of the request with its actual `cost`, which may be higher.
    ///
    /// A token bucket carries any excess as debt. A window counts at most its limit. Only the window that counted the request
    /// is corrected, not a later one.
    ///
    /// # Errors
    /// [`Error::UnsupportedRule`] if the rule has windows and is not [refundable](crate::Builder::refundable), or
    /// [`Error::Stopped`]. The original cost stays counted.
    pub fn settle(mut self, cost: u32) -> Result<(), Error> {
        let node = &self.limiter.node;
        node.require_running()?;
        let Some(hold) = &mut self.admission.cost_hold else {
            let reason =
                "its windows take no refunds; call `Builder::refundable`, or set `hits.response_header`";
            return Err(Error::unsupported(&node.rule_at(self.charge.rule).name, reason));
        };
        hold.settle(&mut [], |_, _| cost.into());
        Ok(())
    }
}

/// Omits the key, which may be a secret.
impl fmt::Debug for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("rule", &self.rule)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Permit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Permit").field(&self.decision()).finish()
    }
}
