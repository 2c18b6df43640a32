//! Rejects rules for which the bounded mode cannot keep its guarantee.

use std::time::Duration;

use weir_rules::{SyncMode, WindowLimit};

use crate::Config;
use crate::diagnostics::error::Report;
use crate::model::replication::BoundedConfig;
use crate::schema::section_reader::Found;

/// Above this, a crash costs its part of the limit for longer than operators wait.
pub const LONG_WINDOW: Duration = Duration::from_secs(3600);

/// Reports what the bounded mode cannot promise of a rule that is decided by `mode`.
pub(crate) fn check_windows(
    mode: SyncMode,
    windows: &[Found<WindowLimit>],
    bounded: &BoundedConfig,
    report: &Report,
) {
    if mode != SyncMode::Bounded || bounded.allow_long_windows {
        return;
    }
    let long = |found: &&Found<WindowLimit>| found.value.period.nominal() > LONG_WINDOW;
    for found in windows.iter().filter(long) {
        report.wrong(&found.at, too_long(found.value), LONG_WINDOW_REMEDY);
    }
}

const LONG_WINDOW_REMEDY: &str =
    "use windows of at most one hour, set `bounded.allow_long_windows: true`, or change the rule's `mode`";

fn too_long(window: WindowLimit) -> String {
    format!(
        "window {window} is too long for bounded mode: a crashed node's tokens are lost until the window \
         ends"
    )
}

impl Config {
    /// Why the mode of the cluster cannot become `mode` while this configuration holds: the same as what a check
    /// of it would say, in a sentence. `None` where nothing stands against it.
    #[must_use]
    pub fn objection_to(&self, mode: SyncMode) -> Option<String> {
        let following = || self.limits.rules.iter().filter(|rule| rule.mode.is_none());
        let mut objections = following().filter_map(|rule| Some((rule, rule.objection_to(mode)?)));
        if let Some((rule, (_, objection))) = objections.next() {
            return Some(format!(
                "rule `{}`: {objection}; set `mode: gossip` on the rule",
                rule.name
            ));
        }
        if mode == SyncMode::Bounded
            && let Some(tier) = following().find(|rule| rule.shares_counters)
        {
            let (name, objection) = (&tier.name, SHARED_IN_BOUNDED);
            return Some(format!(
                "rule `{name}`: {objection}; set `mode: gossip` on the rule"
            ));
        }
        if mode != SyncMode::Bounded || self.bounded.allow_long_windows {
            return None;
        }
        let windows = following().flat_map(|rule| rule.counted_windows().map(move |window| (rule, window)));
        let long = windows
            .into_iter()
            .find(|(_, window)| window.period.nominal() > LONG_WINDOW);
        long.map(|(rule, window)| {
            format!(
                "rule `{}`: {}; {LONG_WINDOW_REMEDY}",
                rule.name,
                too_long(*window)
            )
        })
    }
}

/// Why bounded mode cannot honor `counters: shared`.
pub(crate) const SHARED_IN_BOUNDED: &str =
    "bounded mode allocates tokens by one limit per counter, so tiers cannot share counters";
