//! Converts the audit of completed windows to JSON views and metrics, labeled with rule names.

use weir_core::RuleId;
use weir_core::decide::Limiter;
use weir_core::gossip::{AuditReport, ExcessTotal, KeyExcess, WindowAudit};
use weir_node::periods_by_id;

use super::metrics::{AuditedExcess, AuditedWindow};
use super::views::{AuditView, ExcessView, WindowAuditView, rfc3339};

/// Returns the JSON view of `snapshot`, with the rule and client names that this node knows.
pub(super) fn audit_view(snapshot: &AuditReport, limiter: &Limiter) -> AuditView {
    let worst = |excess: &KeyExcess, rule, period| over_admission_view(excess, rule, period, limiter);
    AuditView {
        windows: map_with_rule_labels(&snapshot.windows, limiter, |it| it.rule, window_view),
        worst: map_with_rule_labels(&snapshot.worst, limiter, |it| it.rule, worst),
    }
}

/// Returns one metric sample for each rule and period, from its last completed window.
#[must_use]
pub fn window_metric_samples(snapshot: &AuditReport, limiter: &Limiter) -> Vec<AuditedWindow> {
    let audited = |audit: &WindowAudit, rule, period| AuditedWindow {
        rule,
        period,
        mode: audit.mode,
        admitted: audit.admitted,
        excess_ratio: over_admission_ratio(audit.most, audit.limit),
    };
    map_with_rule_labels(&snapshot.windows, limiter, |it| it.rule, audited)
}

/// The highest usage of a rule's limit by any one client.
#[derive(Clone, Debug, PartialEq)]
pub struct PeakLimitUsage {
    /// The name of the rule.
    pub rule: String,
    /// The length of the window.
    pub period: String,
    /// The used fraction of the limit; 1 if the client used all of it.
    pub ratio: f64,
}

/// Returns the highest per-client usage for each rule and period, in the last completed window.
#[must_use]
#[expect(clippy::cast_precision_loss, reason = "a ratio, to a few digits")]
pub fn peak_limit_usage(snapshot: &AuditReport, limiter: &Limiter) -> Vec<PeakLimitUsage> {
    let convert = |audit: &WindowAudit, rule, period| PeakLimitUsage {
        rule,
        period,
        ratio: audit.most as f64 / audit.limit.max(1) as f64,
    };
    map_with_rule_labels(&snapshot.windows, limiter, |it| it.rule, convert)
}

/// Returns the hits admitted above the limits since startup, as one metric sample for each rule, period and mode.
#[must_use]
pub fn over_admission_metric_samples(snapshot: &AuditReport, limiter: &Limiter) -> Vec<AuditedExcess> {
    let audited = |total: &ExcessTotal, rule, period| AuditedExcess {
        rule,
        period,
        mode: total.mode,
        hits: total.excess,
    };
    map_with_rule_labels(&snapshot.totals, limiter, |it| it.rule, audited)
}

/// Converts each of `items` with the name and the period of its rule. Items of rules that this node does not have are omitted.
fn map_with_rule_labels<T, U>(
    items: &[T],
    limiter: &Limiter,
    id: fn(&T) -> RuleId,
    convert: impl Fn(&T, String, String) -> U,
) -> Vec<U> {
    let rules = limiter.rules();
    let periods = periods_by_id(&rules);
    let label = |item| {
        let (rule, period) = periods.get(&id(item))?;
        Some(convert(item, rule.name.clone(), period.to_string()))
    };
    items.iter().filter_map(label).collect()
}

fn window_view(audit: &WindowAudit, rule: String, period: String) -> WindowAuditView {
    WindowAuditView {
        rule,
        period,
        mode: audit.mode,
        window_start: rfc3339(audit.window.start),
        window_end: rfc3339(audit.window.end),
        limit: audit.limit,
        keys: audit.keys,
        keys_over: audit.keys_over,
        admitted: audit.admitted,
        excess: audit.excess,
        excess_ratio: over_admission_ratio(audit.most, audit.limit),
    }
}

fn over_admission_view(excess: &KeyExcess, rule: String, period: String, limiter: &Limiter) -> ExcessView {
    ExcessView {
        rule,
        period,
        mode: excess.mode,
        key: excess.key.to_string(),
        name: limiter.clients().name(excess.key),
        window_start: rfc3339(excess.window.start),
        limit: excess.limit,
        admitted: excess.admitted,
        excess_ratio: over_admission_ratio(excess.admitted, excess.limit),
    }
}

/// Returns the hits above the limit as a fraction of it: 2 if three times the limit was admitted.
#[expect(clippy::cast_precision_loss, reason = "a ratio, to a few digits")]
fn over_admission_ratio(admitted: u64, limit: u64) -> f64 {
    admitted.saturating_sub(limit) as f64 / limit.max(1) as f64
}
