//! Records the outcome of each request under the rules of one configuration generation.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use weir_core::UnixMillis;
use weir_core::decide::{Charge, Decision, DenialReason, Limiter, Rules};
use weir_telemetry::clock::wall_clock;

use crate::counts::DecisionCounts;
use crate::counts::sharded::Sharded;
use crate::history::buffer::{Denial, DeniedClient, RequestDetails};

/// The decision counters for the rules of one configuration generation, addressed by rule index.
pub struct RuleCounters {
    limiter: Arc<Limiter>,
    counts: Arc<DecisionCounts>,
    rules: Rules,
    admitted_by_rule: Vec<Option<Arc<Sharded<AtomicU64>>>>,
}

impl RuleCounters {
    /// The rule name that is reported for allow and deny lists that apply to all rules.
    pub const ALL_RULES_LABEL: &str = "*";

    pub(crate) fn new(limiter: Arc<Limiter>, counts: Arc<DecisionCounts>) -> Self {
        let rules = limiter.rules();
        let names = rules.iter().map(|(_, rule)| rule.name.as_str());
        let names: HashSet<_> = names.chain([Self::ALL_RULES_LABEL]).collect();
        let is_current = |name: &String| names.contains(name.as_str());
        counts.admitted_by_rule.retain(is_current);
        counts.denials.retain(|name| names.contains(name));
        let mut admitted = vec![None; rules.iter().map(|(index, _)| index + 1).max().unwrap_or(0)];
        for (index, rule) in rules.iter() {
            admitted[index] = Some(counts.admitted_by_rule.get_or_create(&rule.name));
        }
        Self {
            limiter,
            counts,
            rules,
            admitted_by_rule: admitted,
        }
    }

    /// Counts a request that `worker` admitted under the rules at `indices`.
    #[inline]
    pub fn count_admitted(&self, indices: impl IntoIterator<Item = usize>, worker: usize) {
        if let Some(outcomes) = self.counts.outcomes.shard(worker) {
            outcomes.admitted.fetch_add(1, Relaxed);
        }
        for index in indices {
            let tally = self.admitted_by_rule.get(index).and_then(Option::as_ref);
            if let Some(count) = tally.and_then(|tally| tally.shard(worker)) {
                count.fetch_add(1, Relaxed);
            }
        }
    }

    /// Counts a request that `decision` denied, in the shard of `worker`, and attributes the denial to `charge`.
    ///
    /// Returns whether this is the first known denial of the key. If so, the caller records the client's name. This node may
    /// not know the name yet, because the client may have used up its limit on other nodes.
    pub fn record_denied(
        &self,
        decision: &Decision,
        charge: Option<&Charge>,
        request: RequestDetails<'_>,
        worker: usize,
    ) -> bool {
        if let Some(outcomes) = self.counts.outcomes.shard(worker) {
            outcomes.denied.fetch_add(1, Relaxed);
            if !decision.short.is_empty() {
                outcomes.denied_no_local_tokens.fetch_add(1, Relaxed);
            }
            if decision.reason == DenialReason::NoShare {
                outcomes.denied_without_share.fetch_add(1, Relaxed);
            }
        }
        let Some(state) = decision.denier() else {
            return false;
        };
        let now = wall_clock();
        if let Some(rule) = self.rules.get(state.rule) {
            self.counts.denials.record(&rule.name, decision.reason, now);
            // Log each ban once. Only the denial that causes the ban creates the ban's row; later denials have the ban as
            // their reason.
            if decision.created
                && matches!(decision.reason, DenialReason::Limit | DenialReason::InFlight)
                && let Some(&Charge { key, .. }) = charge
                && let Some(until) = self.limiter.banned_until(state.rule, key, now)
            {
                self.counts.ban_log.record(&self.limiter, rule, key, until, now);
            }
        }
        charge.is_some_and(|charge| self.record_denied_client(decision, charge, request, false, now))
    }

    /// Counts a request from `address` that `rule` rejected without a decision, for example by its deny list.
    pub fn record_rejected(
        &self,
        rule: &str,
        reason: DenialReason,
        address: Option<IpAddr>,
        request: RequestDetails<'_>,
    ) {
        let now = wall_clock();
        self.counts.denials.record(rule, reason, now);
        self.counts
            .denial_buffers
            .record(&rejection(rule, Some(reason), address, request), now);
    }

    /// Remembers a denial by the descriptor limit of zero called `name`, which has no rule and no counters.
    pub fn record_zero_limit(&self, name: &str, is_shadow: bool, request: RequestDetails<'_>) {
        let name = if name.is_empty() { "(limit of zero)" } else { name };
        let denial = Denial {
            is_shadow,
            ..rejection(name, Some(DenialReason::Limit), None, request)
        };
        self.counts.denial_buffers.record(&denial, wall_clock());
    }

    /// Counts a request whose `charge` a shadow rule would have denied. Returns the same as [`RuleCounters::record_denied`].
    pub fn record_shadow_denial(
        &self,
        decision: &Decision,
        charge: &Charge,
        request: RequestDetails<'_>,
    ) -> bool {
        let now = wall_clock();
        self.count_shadow_denial(charge.rule, now);
        self.record_denied_client(decision, charge, request, true, now)
    }

    /// Counts a request from `address` that the shadow rule at `index` would have rejected without a decision.
    pub fn record_shadow_rejection(
        &self,
        index: usize,
        address: Option<IpAddr>,
        request: RequestDetails<'_>,
    ) {
        let now = wall_clock();
        self.count_shadow_denial(index, now);
        if let Some(rule) = self.rules.get(index) {
            let denial = Denial {
                is_shadow: true,
                ..rejection(&rule.name, None, address, request)
            };
            self.counts.denial_buffers.record(&denial, now);
        }
    }

    /// Counts a denial by the shadow rule at `index`, and logs the first one in each minute.
    fn count_shadow_denial(&self, index: usize, now: UnixMillis) {
        if let Some(rule) = self.rules.get(index)
            && self.counts.denials.record_shadow_denial(&rule.name, now)
        {
            weir_telemetry::log::info!(target: "weir::proxy::service::held", rule = rule.name, "shadow rule would have denied requests");
        }
    }

    /// Attributes a denial to the client of `charge`. Returns whether it is the first known denial of the key.
    #[inline]
    fn record_denied_client(
        &self,
        decision: &Decision,
        charge: &Charge,
        request: RequestDetails<'_>,
        is_shadow: bool,
        now: UnixMillis,
    ) -> bool {
        let Some(state) = decision.denier() else {
            return false;
        };
        if let Some(rule) = self.rules.get(state.rule) {
            let denial = Denial {
                rule: &rule.name,
                client: DeniedClient::Key(charge.key),
                limit: Some(state),
                reason: Some(decision.reason),
                is_shadow,
                hits: if request.adds_no_demand {
                    0
                } else {
                    charge.hits.get().into()
                },
                request,
            };
            self.counts.denial_buffers.record(&denial, now);
        }
        self.limiter.denied_keys().count(charge.key, state, now)
    }
}

fn rejection<'a>(
    rule: &'a str,
    reason: Option<DenialReason>,
    address: Option<IpAddr>,
    request: RequestDetails<'a>,
) -> Denial<'a> {
    Denial {
        rule,
        client: address.map_or(DeniedClient::Unknown, DeniedClient::Address),
        limit: None,
        reason,
        is_shadow: false,
        hits: 0,
        request,
    }
}
