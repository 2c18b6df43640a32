//! Rejects rules for which the bounded mode cannot keep its guarantee.

use std::time::Duration;

use weir_rules::{SyncMode, WindowLimit};

use crate::Config;
use crate::diagnostics::error::ErrorCollector;
use crate::model::replication::BoundedConfig;
use crate::schema::section_reader::Spanned;

/// The longest window that bounded mode allows by default. A crashed node's allowance is lost until the window ends.
pub const LONG_WINDOW_THRESHOLD: Duration = Duration::from_secs(3600);

/// Reports windows that are too long for bounded mode. Does nothing if the rule's effective `mode` is not bounded.
pub(crate) fn check_long_windows(
    mode: SyncMode,
    windows: &[Spanned<WindowLimit>],
    bounded: &BoundedConfig,
    report: &ErrorCollector,
) {
    if mode != SyncMode::Bounded || bounded.allow_long_windows {
        return;
    }
    let long = |found: &&Spanned<WindowLimit>| found.value.period.nominal() > LONG_WINDOW_THRESHOLD;
    for found in windows.iter().filter(long) {
        report.error(&found.at, long_window_message(found.value), LONG_WINDOW_REMEDY);
    }
}

const LONG_WINDOW_REMEDY: &str =
    "use windows of at most one hour, set `bounded.allow_long_windows: true`, or change the rule's `mode`";

fn long_window_message(window: WindowLimit) -> String {
    format!(
        "window {window} is too long for bounded mode: a crashed node's allowance is lost until the window \
         ends"
    )
}

impl Config {
    /// Returns an error message if the cluster cannot switch to `mode` with this configuration. It names the same problem that
    /// validating the file would.
    #[must_use]
    pub fn describe_sync_mode_conflict(&self, mode: SyncMode) -> Option<String> {
        let describe =
            |name: &str, conflict: &str| format!("rule `{name}`: {conflict}; set `mode: gossip` on the rule");
        let inheriting = || self.limits.rules.iter().filter(|rule| rule.mode.is_none());
        let mut conflicts = inheriting().filter_map(|rule| Some((rule, rule.objection_to(mode)?)));
        if let Some((rule, (_, conflict))) = conflicts.next() {
            return Some(describe(&rule.name, conflict));
        }
        if mode == SyncMode::Bounded
            && let Some(tier) = inheriting().find(|rule| rule.uses_parent_counters)
        {
            return Some(describe(&tier.name, SHARED_COUNTERS_ERROR));
        }
        if mode != SyncMode::Bounded || self.bounded.allow_long_windows {
            return None;
        }
        let mut windows =
            inheriting().flat_map(|rule| rule.counted_windows().map(move |window| (rule, window)));
        let (rule, window) = windows.find(|(_, window)| window.period.nominal() > LONG_WINDOW_THRESHOLD)?;
        let problem = long_window_message(*window);
        Some(format!("rule `{}`: {problem}; {LONG_WINDOW_REMEDY}", rule.name))
    }
}

/// The error message for `counters: shared` in bounded mode.
pub(crate) const SHARED_COUNTERS_ERROR: &str =
    "bounded mode divides one limit per counter into allowances, so plans cannot share counters";
