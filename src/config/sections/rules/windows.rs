//! The key `windows`, and its consistency with the limits in `limit_kinds`.

use weir_rules::{SyncMode, WindowLimit};

use super::token_costs::allow_dollar_amounts;
use super::{bounded_mode, limit_kinds};
use crate::diagnostics::error::ErrorCollector;
use crate::model::replication::BoundedConfig;
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::syntax::parse_rule_value;

/// The maximum number of windows per rule: the six calendar periods, and six of other lengths.
const WINDOWS_MAX: usize = 12;

/// Reads all limits of a rule whose effective sync mode is `mode`.
pub(crate) fn read(
    section: &mut Section<'_>,
    (mode, bounded): (SyncMode, &BoundedConfig),
    counts_money: bool,
    report: &ErrorCollector,
) -> Option<Vec<Spanned<WindowLimit>>> {
    let has_other_quota = ["rate", "burst", "concurrent"].iter().any(|key| section.has(key));
    if section.has("windows") || !has_other_quota {
        section.require_elements("windows", NO_LIMIT_REMEDY);
    }
    // `windows` also accepts other kinds of limits in text form, because `--limit` and `weir limits set` pass them that way.
    let parse_window = allow_dollar_amounts(counts_money, parse_rule_value::<WindowLimit>);
    let listed = section.values("windows", parse_window);
    let others = limit_kinds::read(section, counts_money, report);
    let Spanned { value: listed, at } = listed.or_else(|| {
        let at = section.locate("windows");
        let value = Vec::new();
        has_other_quota.then_some(Spanned { value, at })
    })?;
    let (windows, mut limits): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|found| found.value.is_window());
    let lists_no_quota = windows.is_empty() && limits.iter().all(|found| !limit_kinds::is_quota(found.value));
    if lists_no_quota && !limits.is_empty() && !has_other_quota {
        report.error(&at, "a queue or a ban is not a limit by itself", NO_LIMIT_REMEDY);
    }
    limits.extend(others);
    check_limit_kinds(&limits, mode, report);
    let mut windows = Spanned { value: windows, at };
    check_windows(&windows, report);
    bounded_mode::check_long_windows(mode, &windows.value, bounded, report);
    windows.value.append(&mut limits);
    Some(windows.value)
}

const NO_LIMIT_REMEDY: &str = "add at least one window, such as `5/minute`, or set `rate` or `concurrent`";

/// Reports two limits of the same kind, and limits that `mode` does not support.
fn check_limit_kinds(limits: &[Spanned<WindowLimit>], mode: SyncMode, report: &ErrorCollector) {
    for (at, found) in limits.iter().enumerate() {
        let mut preceding = limits[..at].iter();
        if let Some(earlier) = preceding.find(|earlier| earlier.value.replaces(found.value)) {
            let problem = format!("same kind of limit as {}", earlier.at.path);
            let remedy = "remove one of them, or use a separate rule for each";
            report.error(&found.at, problem, remedy);
        }
        if let Some((_, conflict)) = found.value.objection_to(mode) {
            report.error(&found.at, conflict, "set `mode: gossip` on the rule");
        }
    }
}

/// Reports two windows with the same period. Like Kong, also reports a longer window with a lower limit than a shorter one.
pub(crate) fn check_windows(windows: &Spanned<Vec<Spanned<WindowLimit>>>, report: &ErrorCollector) {
    if windows.value.len() > WINDOWS_MAX {
        let problem = format!("too many windows ({})", windows.value.len());
        report.error(&windows.at, problem, format!("the maximum is {WINDOWS_MAX}"));
    }
    let mut sorted: Vec<_> = windows.value.iter().collect();
    sorted.sort_by_key(|found| (found.value.period.nominal(), found.value.period.unqualified()));
    for pair in sorted.windows(2) {
        let [shorter, longer] = pair else { continue };
        let (short, long) = (shorter.value, longer.value);
        if short.period == long.period {
            let problem = format!("same period as {}", shorter.at.path);
            report.error(&longer.at, problem, "remove one of them");
        } else if short.period.unqualified() == long.period.unqualified() {
            let problem = format!(
                "`{}` and `{}` differ only in time zone or start day",
                short.period, long.period
            );
            let remedy = "use the same period, or a separate rule for each";
            report.error(&longer.at, problem, remedy);
        } else if long.limit < short.limit && short.period.nominal() < long.period.nominal() {
            let problem = format!(
                "the limit of {} in this longer window makes the limit of {} in {} unreachable",
                long.limit.hits(),
                short.limit.hits(),
                shorter.at.path
            );
            report.error(&longer.at, problem, "raise this limit or lower the other");
        }
    }
}
