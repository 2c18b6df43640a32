//! Handles `ShouldRateLimit` as envoyproxy/ratelimit does (src/service/ratelimit.go), for `weir run` and `weir ratelimit`.
//!
//! Each descriptor is counted independently, even if any descriptor of the call is over its limit. Hits beyond the limit must
//! count because Envoy also uses ordinary calls to report the cost of a request that it has already served. Envoy ignores the
//! reply to such a call.

use std::borrow::Cow;
use std::sync::Arc;

use weir_core::decide::{Charge, Decision, Limiter, Outcome as Verdict};
use weir_core::{Hits, Identity};
use weir_node::history::RequestDetails;
use weir_telemetry::clock::wall_clock;

use super::answer::{LimitStatus, ServiceDecision};
use super::envoy_counting::{CounterAction, CounterUpdate, CounterUpdateResult};
use super::envoy_response;
use super::request_log::RequestLog;
use super::state::{ActiveConfig, Evaluator, METRICS_SHARD, ResponseOptions};
use crate::descriptors::matcher::{
    DescriptorMatch, DescriptorMatcher, MatchedLimit, ResolvedLimit, drop_replaced_limits,
};
use crate::descriptors::tree::{Entry, NodeId};
use crate::envoy_stats::{EnvoyStats, HitSample, LimitStat, ServiceStat};
use crate::metrics::Api;
use crate::protocol::call::{CallDescriptor, RateLimitCall, RateLimitReply};
use crate::protocol::unit::{MonthLength, Unit};
use crate::validation::{RequestError, validate_call};

/// A descriptor of a call, together with the limit that applies to it.
struct DescriptorWithLimit<'a> {
    matched_limit: MatchedLimit,
    /// The configured descriptor that matched; `None` if the limit came with the request.
    config_match: Option<DescriptorMatch<'a>>,
    /// The entries that identify the counter.
    counter_key_entries: Cow<'a, [Entry]>,
    limit_override: Option<u32>,
    action: CounterAction,
}

impl Evaluator {
    pub(crate) async fn should_rate_limit(
        self: &Arc<Self>,
        call: &RateLimitCall,
        log: &RequestLog,
    ) -> Result<RateLimitReply, RequestError> {
        let config = self.config();
        let standalone = self.standalone_inputs.as_ref();
        let stats = standalone.map(|standalone| &*standalone.stats);
        let descriptors =
            validate_call(&call.domain, call.descriptors.len()).and_then(|()| config.descriptor_matcher());
        let descriptors = descriptors.inspect_err(|_| {
            if let Some(stats) = stats {
                stats.increment(ServiceStat::ServiceError);
            }
        })?;
        self.report_ignored_selector_list(&config);
        let domain = descriptors.tree.find_domain(&call.domain);
        if let (None, Some(stats)) = (domain, stats) {
            let counters = stats.stats_for_unknown_domain(&call.domain);
            counters.add(LimitStat::DomainNotFound, call.descriptors.len() as u64);
        }
        let default = ResponseOptions::default();
        let behavior = standalone.map_or(&default, |standalone| &standalone.options);
        let limits = resolve_descriptor_limits(
            self.limiter(),
            &config,
            descriptors,
            domain,
            call,
            behavior.month_length,
        );
        let limited = limits.iter().flatten();
        let updates = limited.filter_map(|limited| self.build_counter_update(limited));
        let has_zero_limit = limits
            .iter()
            .flatten()
            .any(DescriptorWithLimit::exceeds_zero_limit);
        let stop_increment = behavior.stop_increment_over_limit.then_some(has_zero_limit);
        let counts = self.count_each(updates.collect(), stop_increment).await;
        let mut counts = counts.into_iter();

        let (mut statuses, mut enforced) = (Vec::with_capacity(limits.len()), Decision::default());
        for (limited, descriptor) in limits.iter().zip(&call.descriptors) {
            let Some(limited) = limited else {
                statuses.push(LimitStatus::default());
                continue;
            };
            let is_counted = matches!(limited.matched_limit.limit, ResolvedLimit::RuleIndex(_));
            let counted = is_counted.then(|| counts.next()).flatten();
            let (status, hit) = self.status_and_stats(&config, limited, counted.as_ref());
            let is_shadow = limited.matched_limit.is_shadow || behavior.shadow_mode;
            if let Some(counted) = &counted {
                self.record_decision(&config, limited, counted, is_shadow, log);
            } else if limited.exceeds_zero_limit() {
                config
                    .counters
                    .record_zero_limit(&limited.matched_limit.name, is_shadow, log.details());
            }
            if let (Some(stats), Some(hit)) = (stats, hit) {
                limited.record_stats(stats, descriptors, (&call.domain, &descriptor.entries), hit);
            }
            if let Some(counted) = counted.filter(|_| !limited.matched_limit.is_shadow) {
                append_decision(&mut enforced, counted.decision);
            }
            statuses.push(status);
        }

        for (status, limited) in statuses.iter_mut().zip(&limits) {
            let found = limited.as_ref().and_then(|limited| limited.config_match);
            status.in_quota_mode = behavior.quota_mode || found.is_some_and(|found| found.policy.quota_mode);
        }
        let is_over_limit = is_over_limit(&statuses);
        if let (true, Some(stats)) = (is_over_limit && behavior.shadow_mode, stats) {
            stats.increment(ServiceStat::GlobalShadowMode);
        }
        if !is_over_limit {
            enforced.outcome = Verdict::Admitted;
        }
        let result = ServiceDecision {
            is_denied: is_over_limit && !behavior.shadow_mode,
            is_forbidden: false,
            counts_all_or_none: false,
            denial_reason: enforced.reason.label(),
            has_limit: statuses.iter().any(|status| status.window.is_some()),
            response_headers: match standalone {
                Some(_) => http::HeaderMap::new(),
                None => config.rate_limit_headers(enforced, Decision::default()),
            },
            statuses,
        };
        self.metrics.record_call(Api::Envoy, result.outcome());
        let entries = call.descriptors.iter().map(|descriptor| &descriptor.entries[..]);
        log.log_result(&result, Some(&call.domain), entries);
        let outcomes = limits.iter().zip(&result.statuses);
        let passed = outcomes.filter(|(_, status)| !status.is_over_limit && !status.is_unlimited);
        let passed = passed.filter_map(|(limited, _)| Some(&limited.as_ref()?.config_match?.policy.metadata));
        let metadata = || envoy_response::build_dynamic_metadata(call, passed);
        Ok(RateLimitReply {
            response: envoy_response::build_response(&result, behavior.rate_limit_header_names.as_ref()),
            dynamic_metadata: behavior.emits_dynamic_metadata.then(metadata),
        })
    }

    fn build_counter_update(&self, limited: &DescriptorWithLimit<'_>) -> Option<CounterUpdate> {
        let ResolvedLimit::RuleIndex(rule) = limited.matched_limit.limit else {
            return None;
        };
        let identity = Identity::Descriptor(&limited.counter_key_entries);
        Some(CounterUpdate {
            rule_index: rule,
            key: self.hasher.hash(&identity),
            limit: limited.limit_override,
            action: limited.action,
        })
    }

    /// Records the decision for a descriptor in its rule's metrics, and the client's name for the admin API.
    fn record_decision(
        &self,
        config: &ActiveConfig,
        limited: &DescriptorWithLimit<'_>,
        counted: &CounterUpdateResult,
        is_shadow: bool,
        log: &RequestLog,
    ) {
        let CounterUpdateResult { key, decision, .. } = counted;
        let mut is_new = decision.created;
        let charge = |rule| Charge {
            rule,
            key: *key,
            hits: Hits::ONE,
        };
        // The counter already has the denied hits.
        let details = RequestDetails {
            adds_no_demand: true,
            ..log.details()
        };
        match (limited.matched_limit.limit, limited.action) {
            (ResolvedLimit::RuleIndex(rule_index), CounterAction::AddHits(_) | CounterAction::CheckOnly)
                if counted.is_over_limit() && !is_shadow =>
            {
                is_new |= config.counters.record_denied(
                    decision,
                    Some(&charge(rule_index)),
                    details,
                    METRICS_SHARD,
                );
            }
            (ResolvedLimit::RuleIndex(rule_index), CounterAction::AddHits(_) | CounterAction::CheckOnly) => {
                config.counters.count_admitted([rule_index], METRICS_SHARD);
                if counted.is_over_limit() {
                    is_new |= config
                        .counters
                        .record_shadow_denial(decision, &charge(rule_index), details);
                }
            }
            _ => {}
        }
        if is_new && let ResolvedLimit::RuleIndex(rule_index) = limited.matched_limit.limit {
            let identity = Identity::Descriptor(&limited.counter_key_entries);
            self.limiter().clients().record_name(rule_index, *key, &identity);
        }
    }

    /// Returns the status of a descriptor and its statistics.
    fn status_and_stats(
        &self,
        config: &ActiveConfig,
        limited: &DescriptorWithLimit<'_>,
        counted: Option<&CounterUpdateResult>,
    ) -> (LimitStatus, Option<HitSample>) {
        let now = wall_clock();
        let is_over_limit = counted.map_or(limited.exceeds_zero_limit(), CounterUpdateResult::is_over_limit);
        let windows = counted.map_or(&[][..], |counted| &counted.decision.windows);
        let mut status = LimitStatus::new(&limited.matched_limit, &config.rules, windows, is_over_limit, now);
        status.is_over_limit = is_over_limit && !limited.matched_limit.is_shadow;
        if is_over_limit && limited.matched_limit.is_shadow {
            self.metrics.shadow_denied();
        }
        let hits = limited.action.hits();
        let hit = status.window.map(|window| HitSample {
            hits,
            count_after_hits: counted.map_or(hits, |counted| counted.count),
            limit: window.limit,
            is_over_limit,
            shadow_mode: limited.matched_limit.is_shadow,
        });
        (status, hit)
    }
}

/// Returns the limit of each descriptor of `call`.
fn resolve_descriptor_limits<'a>(
    limiter: &Limiter,
    config: &ActiveConfig,
    descriptors: &'a DescriptorMatcher,
    domain: Option<NodeId>,
    call: &'a RateLimitCall,
    month_length: MonthLength,
) -> Vec<Option<DescriptorWithLimit<'a>>> {
    // Ignore a limit override without a valid unit. If the call failed instead, Envoy would admit the request.
    let requested = |descriptor: &CallDescriptor| {
        let limit = descriptor.limit.filter(|_| domain.is_some())?;
        Some((limit.requests_per_unit, Unit::from_proto_number(limit.unit)?))
    };
    let configured = |descriptor: &CallDescriptor| descriptors.find(domain, &descriptor.entries);
    let matches = call.descriptors.iter();
    let matches =
        matches.map(|descriptor| requested(descriptor).map_or_else(|| configured(descriptor), |_| None));
    let mut matches: Vec<_> = matches.collect();
    drop_replaced_limits(&mut matches);
    let limited = |(descriptor, found): (&'a CallDescriptor, Option<DescriptorMatch<'a>>)| {
        let action = match descriptor.hits_addend.unwrap_or(call.hits_addend.max(1).into()) {
            hits if descriptor.is_negative_hits => CounterAction::RefundHits(hits),
            0 => CounterAction::CheckOnly,
            hits => CounterAction::AddHits(hits),
        };
        let Some((limit, unit)) = requested(descriptor) else {
            let found = found?;
            let tree = &descriptors.tree;
            return Some(DescriptorWithLimit {
                matched_limit: found.to_limit(),
                config_match: Some(found),
                counter_key_entries: tree.counter_key_entries(found.node, &descriptor.entries),
                limit_override: None,
                action,
            });
        };
        // envoyproxy/ratelimit has one counter per descriptor and window, whichever limit applies.
        let (known_limit, counted_entries) = match configured(descriptor).map(|found| found.limit) {
            _ if limit == 0 => (ResolvedLimit::Zero(unit.period(month_length)), Cow::default()),
            Some(ResolvedLimit::RuleIndex(rule_index))
                if config.accepts_limit(rule_index, unit, limiter.mode()) =>
            {
                let entries = Cow::from(&descriptor.entries);
                (ResolvedLimit::RuleIndex(rule_index), entries)
            }
            _ => {
                let domain = ("domain".to_owned(), call.domain.clone());
                let rule_index = config.request_limit_rule(unit.period(month_length))?;
                let entries = std::iter::once(domain).chain(descriptor.entries.clone());
                (ResolvedLimit::RuleIndex(rule_index), entries.collect())
            }
        };
        Some(DescriptorWithLimit {
            matched_limit: MatchedLimit {
                limit: known_limit,
                name: String::new(),
                is_shadow: false,
            },
            config_match: None,
            counter_key_entries: counted_entries,
            limit_override: Some(limit),
            action,
        })
    };
    call.descriptors.iter().zip(matches).map(limited).collect()
}

impl DescriptorWithLimit<'_> {
    /// Returns whether a limit of zero denies the descriptor. Such a limit has no counter, and denies everything but refunds.
    fn exceeds_zero_limit(&self) -> bool {
        matches!(self.matched_limit.limit, ResolvedLimit::Zero(_))
            && !matches!(self.action, CounterAction::RefundHits(_))
    }

    fn record_stats(
        &self,
        stats: &EnvoyStats,
        descriptors: &DescriptorMatcher,
        (domain, entries): (&str, &[Entry]),
        hit: HitSample,
    ) {
        let counters = match self.config_match {
            Some(found) => {
                let path = descriptors.tree.path_from_root(found.node);
                stats.stats_for_limit(&path, entries, found.policy.detailed_metric)
            }
            None => stats.stats_for_limit_override(domain, entries),
        };
        match self.action {
            CounterAction::RefundHits(hits) => counters.add(LimitStat::TotalNegativeHits, hits),
            CounterAction::AddHits(_) | CounterAction::CheckOnly => stats.record_hits(&counters, hit),
        }
    }
}

/// Returns whether a call is over the limit. It is if any descriptor outside quota mode is over its limit, or if all
/// descriptors in quota mode are over theirs.
fn is_over_limit(statuses: &[LimitStatus]) -> bool {
    let (mut is_ordinary_over, mut are_quotas_over) = (false, None);
    for status in statuses.iter().filter(|status| !status.is_unlimited) {
        match status.in_quota_mode {
            true => *are_quotas_over.get_or_insert(true) &= status.is_over_limit,
            false => is_ordinary_over |= status.is_over_limit,
        }
    }
    is_ordinary_over || are_quotas_over == Some(true)
}

/// Appends the windows of `next` to `all`. If both are denied, the denial whose window ends later is reported.
fn append_decision(all: &mut Decision, mut next: Decision) {
    let end = |decision: &Decision| match decision.outcome {
        Verdict::Denied { window } => decision.windows.get(window).map(|state| state.window.end),
        Verdict::Admitted => None,
    };
    if let (Verdict::Denied { window }, true) = (next.outcome, end(&next) > end(all)) {
        let window = all.windows.len() + window;
        all.outcome = Verdict::Denied { window };
        all.reason = next.reason;
    }
    all.windows.append(&mut next.windows);
}
