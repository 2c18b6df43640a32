//! The response of a route with `respond.quota`: the limits of the caller.

use serde::Serialize;
use weir_config::{OnMissingKey, QuotaRule, for_each_applicable_rule};
use weir_core::clients::parent_rule_name;
use weir_core::decide::{Charge, Limiter, WindowState};
use weir_core::{HeaderStyle, Hits, IdentityHasher, Rule, UnixMillis};

use super::RequestAttrs;
use super::plan::{ChargePlan, Charges};
use super::selector::RuleSelectors;

#[derive(Default, Serialize)]
struct Quota<'r> {
    limits: Vec<LimitUsage<'r>>,
    banned_until: Option<String>,
}

#[derive(Serialize)]
struct LimitUsage<'r> {
    rule: &'r str,
    tier: Option<&'r str>,
    period: String,
    limit: u64,
    used: u64,
    remaining: u64,
    resets_at: String,
    reset_seconds: u64,
}

impl ChargePlan {
    /// Returns the rules to list in the quota response, or `None` if the route does not respond with the caller's quota.
    pub(crate) fn quota_rules(&self) -> Option<&[QuotaRule]> {
        self.quota_rules.as_deref()
    }

    /// Returns the charges to report in a quota response: one for the first applicable rule in each set of mutually exclusive
    /// rules. Returns `None` if a denylist rejects `subject`.
    ///
    /// Unlike [`Self::charges`], it ignores `missing: deny`, because a real request may have keys that the quota request lacks.
    pub(crate) fn quota_charges(
        &self,
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
    ) -> Option<Charges> {
        let mut charges = Charges::new();
        let global = RuleSelectors::matches(self.global_selectors.as_deref(), subject);
        let selected = for_each_applicable_rule(
            global,
            &self.rules,
            |planned| planned.matches(subject),
            |planned| match planned.key.hash(subject, hasher) {
                Err(OnMissingKey::Deny) => Ok(None),
                found => found.map(Some),
            },
            |planned, key| {
                let (rule, hits) = (planned.rule_index, Hits::ONE);
                charges.extend(key.flatten().map(|key| Charge { rule, key, hits }));
            },
        );
        (selected.is_ok() && !self.is_denylisted(global, subject)).then_some(charges)
    }
}

/// Returns the state of the counters of `charges`. Counts nothing, and omits the rules that are hidden from clients.
pub(crate) fn to_json(charges: impl Iterator<Item = Charge>, limiter: &Limiter, now: UnixMillis) -> Vec<u8> {
    let (rules, mut quota, mut ban) = (limiter.rules(), Quota::default(), None);
    for charge in charges {
        let Some(rule) = rules.get(charge.rule).filter(|rule| !rule.options.shadow) else {
            continue;
        };
        for state in limiter.peek(&[charge], now).windows {
            if state.is_ban() {
                ban = ban.max(Some(state.window.end));
            } else if rule.options.headers != Some(HeaderStyle::None) {
                let counted = limiter.clients().used_hits(charge.rule, charge.key, &state);
                quota.limits.push(LimitUsage::new(rule, &state, counted));
            }
        }
    }
    quota.banned_until = ban.map(|until| until.to_string());
    let mut body = serde_json::to_vec(&quota).expect("texts and numbers are valid JSON");
    body.push(b'\n');
    body
}

impl<'r> LimitUsage<'r> {
    fn new(rule: &'r Rule, state: &WindowState, counted: u64) -> Self {
        let family = parent_rule_name(rule);
        let suffix = rule.name.strip_prefix(family);
        Self {
            rule: family,
            tier: suffix.and_then(|rest| rest.strip_prefix('/')),
            period: state.label(),
            limit: state.limit,
            used: counted.max(state.limit.saturating_sub(state.remaining)),
            remaining: state.remaining,
            resets_at: state.window.end.to_string(),
            reset_seconds: state.reset_seconds,
        }
    }
}
