//! Answers `ShouldRateLimit` as envoyproxy/ratelimit does (src/service/ratelimit.go), for `weir run` and `weir ratelimit`.
//!
//! Each descriptor is counted by itself, also when it or another one is over its limit. Envoy reports costs after the
//! response with an ordinary call and ignores the answer, so hits that do not fit must still count.

use std::borrow::Cow;
use std::sync::Arc;

use weir_core::Identity;
use weir_core::decide::{Decision, Limiter, Outcome as Verdict};
use weir_telemetry::clock::wall_clock;

use super::answer::{ServiceAnswer, Status};
use super::envoy_counting::{Action, Counted, Demand};
use super::envoy_response;
use super::request_log::RequestLog;
use super::state::{Behavior, Edition, Judge, SHARD};
use crate::descriptors::matcher::{Descriptors, KnownDescriptor, KnownLimit, Match, drop_replaced};
use crate::descriptors::tree::{Entry, NodeId};
use crate::envoy_stats::{Hit, LimitStat, ServiceStat, Stats};
use crate::metrics::Api;
use crate::protocol::call::{Call, CallDescriptor, Reply};
use crate::protocol::unit::Unit;
use crate::validation::{Unanswerable, check_call};

/// A descriptor of a call that has a limit.
struct Limited<'a> {
    known: KnownDescriptor,
    /// `None` if the limit came with the request.
    found: Option<Match<'a>>,
    /// The entries that identify the counter.
    counted_entries: Cow<'a, [Entry]>,
    requested_limit: Option<u32>,
    action: Action,
}

impl Judge {
    pub(crate) async fn should_rate_limit(
        self: &Arc<Self>,
        call: &Call,
        log: &RequestLog,
    ) -> Result<Reply, Unanswerable> {
        let edition = self.edition();
        let standalone = self.standalone.as_ref();
        let stats = standalone.map(|standalone| &*standalone.stats);
        let descriptors =
            check_call(&call.domain, call.descriptors.len()).and_then(|()| edition.descriptors());
        let descriptors = descriptors.inspect_err(|_| {
            stats
                .iter()
                .for_each(|stats| stats.count(ServiceStat::ServiceError));
        })?;
        self.report_ignored_list(&edition);
        let domain = descriptors.tree.domain(&call.domain);
        if let (None, Some(stats)) = (domain, stats) {
            stats
                .of_unknown_domain(&call.domain)
                .add(LimitStat::DomainNotFound, call.descriptors.len() as u64);
        }
        let limits = limits(self.limiter(), &edition, descriptors, domain, call);
        let demands = limits.iter().flatten().filter_map(|limited| self.demand(limited));
        let default = Behavior::default();
        let behavior = standalone.map_or(&default, |standalone| &standalone.behavior);
        let has_zero_limit = limits.iter().flatten().any(Limited::is_over_zero);
        let spare = behavior.stop_increment.then_some(has_zero_limit);
        let mut counts = self.count_each(demands.collect(), spare).await.into_iter();

        let (mut statuses, mut enforced) = (Vec::with_capacity(limits.len()), Decision::default());
        for (limited, asked) in limits.iter().zip(&call.descriptors) {
            let Some(limited) = limited else {
                statuses.push(Status::default());
                continue;
            };
            let counted = matches!(limited.known.limit, KnownLimit::Rule(_))
                .then(|| counts.next())
                .flatten();
            let (status, hit) = self.conclude(&edition, limited, counted.as_ref());
            if let Some(counted) = &counted {
                let is_shadow = limited.known.shadow || behavior.shadow_mode;
                self.record(&edition, limited, counted, is_shadow);
            }
            if let (Some(stats), Some(hit)) = (stats, hit) {
                limited.record(stats, descriptors, (&call.domain, &asked.entries), hit);
            }
            if let Some(counted) = counted.filter(|_| !limited.known.shadow) {
                append(&mut enforced, counted.decision);
            }
            statuses.push(status);
        }

        for (status, limited) in statuses.iter_mut().zip(&limits) {
            let found = limited.as_ref().and_then(|limited| limited.found);
            status.in_quota_mode = behavior.quota_mode || found.is_some_and(|found| found.policy.quota_mode);
        }
        let is_over = is_over(&statuses);
        if let (true, Some(stats)) = (is_over && behavior.shadow_mode, stats) {
            stats.count(ServiceStat::GlobalShadowMode);
        }
        if !is_over {
            enforced.outcome = Verdict::Admitted;
        }
        let answer = ServiceAnswer {
            is_denied: is_over && !behavior.shadow_mode,
            is_barred: false,
            is_atomic: false,
            reason: enforced.reason.label(),
            is_limited: statuses.iter().any(|status| status.window.is_some()),
            headers: match standalone {
                Some(_) => http::HeaderMap::new(),
                None => edition.headers(enforced, Decision::default()),
            },
            statuses,
        };
        self.metrics.asked(Api::Envoy, answer.outcome());
        let entries = call.descriptors.iter().map(|asked| &asked.entries[..]);
        log.decided(&answer, Some(&call.domain), entries);
        let passed = limits
            .iter()
            .zip(&answer.statuses)
            .filter(|(_, status)| !status.is_over && !status.is_unlimited);
        let passed = passed.filter_map(|(limited, _)| Some(&limited.as_ref()?.found?.policy.metadata));
        Ok(Reply {
            response: envoy_response::response(&answer, behavior.headers.as_ref()),
            metadata: behavior
                .dynamic_metadata
                .then(|| envoy_response::metadata(call, passed)),
        })
    }

    fn demand(&self, limited: &Limited<'_>) -> Option<Demand> {
        let KnownLimit::Rule(rule) = limited.known.limit else {
            return None;
        };
        Some(Demand {
            rule,
            key: self.hasher.hash(&Identity::Descriptor(&limited.counted_entries)),
            limit: limited.requested_limit,
            action: limited.action,
        })
    }

    /// Counts the decision of a descriptor under its rule, and records the client for the admin API.
    fn record(&self, edition: &Edition, limited: &Limited<'_>, counted: &Counted, is_shadow: bool) {
        let Counted { key, decision, .. } = counted;
        let mut is_new = decision.created;
        match (limited.known.limit, limited.action) {
            (KnownLimit::Rule(_), Action::Add(_) | Action::Check) if counted.is_over() && !is_shadow => {
                is_new |= edition.counters.denied(decision, Some(*key), SHARD);
            }
            (KnownLimit::Rule(place), Action::Add(_) | Action::Check) => {
                edition.counters.admitted([place], SHARD);
                if counted.is_over() {
                    edition.counters.shadowed(place);
                }
            }
            _ => {}
        }
        if is_new {
            self.limiter()
                .names()
                .record(*key, &Identity::Descriptor(&limited.counted_entries));
        }
    }

    /// Returns the status of a descriptor and its statistics.
    fn conclude(
        &self,
        edition: &Edition,
        limited: &Limited<'_>,
        counted: Option<&Counted>,
    ) -> (Status, Option<Hit>) {
        let now = wall_clock();
        let is_over = counted.map_or(limited.is_over_zero(), Counted::is_over);
        let windows = counted.map_or(&[][..], |counted| &counted.decision.windows);
        let mut status = Status::new(&limited.known, &edition.rules, windows, is_over, now);
        status.is_over = is_over && !limited.known.shadow;
        if is_over && limited.known.shadow {
            self.metrics.shadow_denied();
        }
        let hits = limited.action.hits();
        let hit = status.window.map(|window| Hit {
            hits,
            count: counted.map_or(hits, |counted| counted.count),
            limit: window.limit,
            is_over,
            shadow_mode: limited.known.shadow,
        });
        (status, hit)
    }
}

/// Returns the limit of each descriptor of `call`.
fn limits<'a>(
    limiter: &Limiter,
    edition: &Edition,
    descriptors: &'a Descriptors,
    domain: Option<NodeId>,
    call: &'a Call,
) -> Vec<Option<Limited<'a>>> {
    // An override without a valid unit is ignored: failing the call would admit the request.
    let requested = |asked: &CallDescriptor| {
        let limit = asked.limit.filter(|_| domain.is_some())?;
        Some((limit.requests_per_unit, Unit::from_number(limit.unit)?))
    };
    let configured = |asked: &CallDescriptor| descriptors.find(domain, &asked.entries);
    let matches = call
        .descriptors
        .iter()
        .map(|asked| requested(asked).map_or_else(|| configured(asked), |_| None));
    let mut matches: Vec<_> = matches.collect();
    drop_replaced(&mut matches);
    let limited = |(asked, found): (&'a CallDescriptor, Option<Match<'a>>)| {
        let action = match asked.hits_addend.unwrap_or(call.hits_addend.max(1).into()) {
            hits if asked.is_negative_hits => Action::Refund(hits),
            0 => Action::Check,
            hits => Action::Add(hits),
        };
        let Some((limit, unit)) = requested(asked) else {
            let found = found?;
            let counted_entries = descriptors.tree.counted_entries(found.node, &asked.entries);
            return Some(Limited {
                known: found.known(),
                found: Some(found),
                counted_entries,
                requested_limit: None,
                action,
            });
        };
        // The original has one counter per descriptor and window, whichever limit applies.
        let (known_limit, counted_entries) = match configured(asked).map(|found| found.limit) {
            _ if limit == 0 => (KnownLimit::Nothing(unit.period()), Cow::default()),
            Some(KnownLimit::Rule(place)) if edition.takes_limit(place, unit, limiter.mode()) => {
                (KnownLimit::Rule(place), Cow::from(&asked.entries))
            }
            _ => {
                let domain = ("domain".to_owned(), call.domain.clone());
                (
                    KnownLimit::Rule(edition.request_rule(unit.period())?),
                    std::iter::once(domain).chain(asked.entries.clone()).collect(),
                )
            }
        };
        let known = KnownDescriptor {
            limit: known_limit,
            name: String::new(),
            shadow: false,
        };
        Some(Limited {
            known,
            found: None,
            counted_entries,
            requested_limit: Some(limit),
            action,
        })
    };
    call.descriptors.iter().zip(matches).map(limited).collect()
}

impl Limited<'_> {
    /// A limit of zero has no counter, and denies everything but refunds.
    fn is_over_zero(&self) -> bool {
        matches!(self.known.limit, KnownLimit::Nothing(_)) && !matches!(self.action, Action::Refund(_))
    }

    fn record(
        &self,
        stats: &Stats,
        descriptors: &Descriptors,
        (domain, entries): (&str, &[Entry]),
        hit: Hit,
    ) {
        let counters = match self.found {
            Some(found) => stats.of_limit(
                &descriptors.tree.path(found.node),
                entries,
                found.policy.detailed_metric,
            ),
            None => stats.of_override(domain, entries),
        };
        match self.action {
            Action::Refund(hits) => counters.add(LimitStat::TotalNegativeHits, hits),
            Action::Add(_) | Action::Check => stats.record(&counters, hit),
        }
    }
}

/// A call is over the limit if an ordinary descriptor is, or if all descriptors in quota mode are.
fn is_over(statuses: &[Status]) -> bool {
    let (mut is_ordinary_over, mut are_quotas_over) = (false, None);
    for status in statuses.iter().filter(|status| !status.is_unlimited) {
        match status.in_quota_mode {
            true => *are_quotas_over.get_or_insert(true) &= status.is_over,
            false => is_ordinary_over |= status.is_over,
        }
    }
    is_ordinary_over || are_quotas_over == Some(true)
}

/// Adds the windows of `next` to `all`, which is denied by the window that ends last.
fn append(all: &mut Decision, mut next: Decision) {
    let end = |decision: &Decision| match decision.outcome {
        Verdict::Denied { window } => decision.windows.get(window).map(|state| state.window.end),
        Verdict::Admitted => None,
    };
    if let (Verdict::Denied { window }, true) = (next.outcome, end(&next) > end(all)) {
        all.outcome = Verdict::Denied {
            window: all.windows.len() + window,
        };
        all.reason = next.reason;
    }
    all.windows.append(&mut next.windows);
}
