//! The key `windows`, and its consistency with the limits in `limit_kinds`.

use weir_rules::{SyncMode, WindowLimit};

use super::token_costs::in_unit;
use super::{bounded_mode, limit_kinds};
use crate::diagnostics::error::Report;
use crate::model::replication::BoundedConfig;
use crate::schema::section_reader::{Found, Section};
use crate::sections::syntax::rule_text;

/// Most windows of one rule: the six of the calendar, and room for as many of other lengths.
const WINDOWS_MAX: usize = 12;

/// Reads all limits of a rule that is decided by `mode`.
pub(crate) fn read(
    section: &mut Section<'_>,
    (mode, bounded): (SyncMode, &BoundedConfig),
    counts_money: bool,
    report: &Report,
) -> Option<Vec<Found<WindowLimit>>> {
    let has_other_quota = ["rate", "burst", "concurrent"].iter().any(|key| section.has(key));
    if section.has("windows") || !has_other_quota {
        section.require_elements("windows", QUOTA_REMEDY);
    }
    // The text forms of the other kinds come from `--limit` and `weir limits set`.
    let listed = section.values("windows", in_unit(counts_money, rule_text::<WindowLimit>));
    let others = limit_kinds::read(section, counts_money, report);
    let Found { value: listed, at } = listed.or_else(|| {
        let at = section.at_of("windows");
        has_other_quota.then_some(Found {
            value: Vec::new(),
            at,
        })
    })?;
    let (windows, mut limits): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|found| found.value.is_window());
    let lists_no_quota = windows.is_empty() && limits.iter().all(|found| !limit_kinds::is_quota(found.value));
    if lists_no_quota && !limits.is_empty() && !has_other_quota {
        report.wrong(&at, "a queue or a ban is not a limit by itself", QUOTA_REMEDY);
    }
    limits.extend(others);
    check_kinds(&limits, mode, report);
    let mut windows = Found { value: windows, at };
    check_windows(&windows, report);
    bounded_mode::check_windows(mode, &windows.value, bounded, report);
    windows.value.append(&mut limits);
    Some(windows.value)
}

const QUOTA_REMEDY: &str = "add at least one window, such as `5/minute`, or set `rate` or `concurrent`";

/// A rule has at most one limit of each kind besides windows, and none that its `mode` cannot honor.
fn check_kinds(limits: &[Found<WindowLimit>], mode: SyncMode, report: &Report) {
    for (at, found) in limits.iter().enumerate() {
        if let Some(earlier) = limits[..at]
            .iter()
            .find(|earlier| earlier.value.replaces(found.value))
        {
            let problem = format!("same kind of limit as {}", earlier.at.key);
            report.wrong(
                &found.at,
                problem,
                "remove one of them, or use a separate rule for each",
            );
        }
        if let Some((_, objection)) = found.value.objection_to(mode) {
            report.wrong(&found.at, objection, "set `mode: gossip` on the rule");
        }
    }
}

/// No two windows of a rule are the same, and none that is longer has a smaller limit: the shorter one
/// would then never be reached, which is how Kong sees it too.
pub(crate) fn check_windows(windows: &Found<Vec<Found<WindowLimit>>>, report: &Report) {
    if windows.value.len() > WINDOWS_MAX {
        let problem = format!("too many windows ({})", windows.value.len());
        report.wrong(&windows.at, problem, format!("the maximum is {WINDOWS_MAX}"));
    }
    let mut sorted: Vec<_> = windows.value.iter().collect();
    sorted.sort_by_key(|found| (found.value.period.nominal(), found.value.period.unqualified()));
    for pair in sorted.windows(2) {
        let [shorter, longer] = pair else { continue };
        let (short, long) = (shorter.value, longer.value);
        if short.period == long.period {
            let problem = format!("same period as {}", shorter.at.key);
            report.wrong(&longer.at, problem, "remove one of them");
        } else if short.period.unqualified() == long.period.unqualified() {
            let problem = format!(
                "`{}` and `{}` differ only in time zone or start day",
                short.period, long.period
            );
            report.wrong(
                &longer.at,
                problem,
                "use the same period, or a separate rule for each",
            );
        } else if long.limit < short.limit && short.period.nominal() < long.period.nominal() {
            let problem = format!(
                "the limit of {} in this longer window makes the limit of {} in {} unreachable",
                long.limit.hits(),
                short.limit.hits(),
                shorter.at.key
            );
            report.wrong(&longer.at, problem, "raise this limit or lower the other");
        }
    }
}
