//! Converts the audit of completed windows to JSON views and metrics, labeled with rule names.

use weir_core::RuleId;
use weir_core::decide::Limiter;
use weir_core::gossip::{AuditReading, Excess, ExcessTotal, WindowAudit};
use weir_node::periods_by_id;

use super::metrics::{AuditedExcess, AuditedWindow};
use super::views::{AuditView, ExcessView, WindowAuditView, rfc3339};

/// `reading` with the names that the node knows.
pub(super) fn view(reading: &AuditReading, limiter: &Limiter) -> AuditView {
    let worst = |excess: &Excess, rule, period| worst(excess, rule, period, limiter);
    AuditView {
        windows: labeled(&reading.windows, limiter, |it| it.rule, window),
        worst: labeled(&reading.worst, limiter, |it| it.rule, worst),
    }
}

/// Its windows for a scrape: a sample for each rule and period.
#[must_use]
pub fn readings(reading: &AuditReading, limiter: &Limiter) -> Vec<AuditedWindow> {
    let audited = |audit: &WindowAudit, rule, period| AuditedWindow {
        rule,
        period,
        mode: audit.mode,
        admitted: audit.admitted,
        excess_ratio: excess_ratio(audit.most, audit.limit),
    };
    labeled(&reading.windows, limiter, |it| it.rule, audited)
}

/// How much of its limit the fullest client of a rule had.
#[derive(Clone, Debug, PartialEq)]
pub struct Fullest {
    /// The rule.
    pub rule: String,
    /// Length of the window.
    pub period: String,
    /// 1 where the client had all of it.
    pub ratio: f64,
}

/// The fullest client of each rule and period, in the newest window that is over.
#[must_use]
#[expect(clippy::cast_precision_loss, reason = "a ratio, to a few digits")]
pub fn fullest(reading: &AuditReading, limiter: &Limiter) -> Vec<Fullest> {
    let fullest = |audit: &WindowAudit, rule, period| Fullest {
        rule,
        period,
        ratio: audit.most as f64 / audit.limit.max(1) as f64,
    };
    labeled(&reading.windows, limiter, |it| it.rule, fullest)
}

/// What went beyond the limits in all windows since the start, for a scrape: a sample for each rule, period and mode.
#[must_use]
pub fn totals(reading: &AuditReading, limiter: &Limiter) -> Vec<AuditedExcess> {
    let audited = |total: &ExcessTotal, rule, period| AuditedExcess {
        rule,
        period,
        mode: total.mode,
        hits: total.excess,
    };
    labeled(&reading.totals, limiter, |it| it.rule, audited)
}

/// Converts each of `items` with the name and the period of its rule. Items of rules that this node does not have are omitted.
fn labeled<T, U>(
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

fn window(audit: &WindowAudit, rule: String, period: String) -> WindowAuditView {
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
        excess_ratio: excess_ratio(audit.most, audit.limit),
    }
}

fn worst(excess: &Excess, rule: String, period: String, limiter: &Limiter) -> ExcessView {
    ExcessView {
        rule,
        period,
        mode: excess.mode,
        key: excess.key.to_string(),
        name: limiter.clients().name(excess.key),
        window_start: rfc3339(excess.window.start),
        limit: excess.limit,
        admitted: excess.admitted,
        excess_ratio: excess_ratio(excess.admitted, excess.limit),
    }
}

/// What went beyond the limit, as a share of it: 2 where three times the limit was admitted.
#[expect(clippy::cast_precision_loss, reason = "a ratio, to a few digits")]
fn excess_ratio(admitted: u64, limit: u64) -> f64 {
    admitted.saturating_sub(limit) as f64 / limit.max(1) as f64
}
