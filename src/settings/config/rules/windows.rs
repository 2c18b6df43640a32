//! How much a rule admits and over which time: `windows`.

use crate::config::error::Report;
use crate::config::read::{Found, Section};
use crate::config::syntax::window_limit;
use crate::config::{BoundedConfig, bounded};
use weir_core::limit::{SyncMode, WindowLimit};

/// Most windows of one rule: the six of the calendar, and room for as many of other lengths.
const WINDOWS_MAX: usize = 12;

/// Reads the windows of a rule that is decided by `mode`.
pub(super) fn read(
    section: &mut Section<'_>,
    (mode, bounded): (SyncMode, &BoundedConfig),
    report: &Report,
) -> Option<Vec<Found<WindowLimit>>> {
    section.require_elements("windows", "add at least one window, such as `5/minute`");
    let windows = section.values("windows", window_limit)?;
    check_windows(&windows, report);
    bounded::check_windows(mode, &windows.value, bounded, report);
    Some(windows.value)
}

/// No two windows of a rule are the same, and none that is longer has a smaller limit: the shorter one
/// would then never be reached, which is how Kong sees it too.
pub(in crate::config) fn check_windows(windows: &Found<Vec<Found<WindowLimit>>>, report: &Report) {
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
