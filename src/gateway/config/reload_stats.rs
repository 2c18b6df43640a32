//! The outcomes of reloads, for metrics and problems.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use arc_swap::{ArcSwap, ArcSwapOption};
use weir_core::UnixMillis;
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::Problem;

/// The outcomes of reloads.
#[derive(Default)]
pub(crate) struct ReloadCounts {
    pub(crate) applied: AtomicU64,
    pub(crate) refused: AtomicU64,
    /// The first error of the last reload, if it failed.
    pub(crate) refusal: ArcSwapOption<String>,
    /// The time at which the active configuration was read, in Unix milliseconds.
    since: AtomicU64,
    /// The problems of the active configuration.
    pub(crate) problems: ArcSwap<Vec<Problem>>,
}

impl ReloadCounts {
    /// Records that the active configuration was read now.
    pub(crate) fn note_read(&self) {
        self.since.store(wall_clock().0, Relaxed);
    }

    /// Returns the time at which the active configuration was read.
    pub(crate) fn since(&self) -> UnixMillis {
        UnixMillis(self.since.load(Relaxed))
    }

    /// Returns the first error of the last reload.
    pub(crate) fn refusal(&self) -> Option<String> {
        self.refusal.load().as_deref().cloned()
    }

    /// Returns the counts by their labels in metrics.
    pub(crate) fn readings(&self) -> Vec<(&'static str, u64)> {
        let counts = [("applied", &self.applied), ("refused", &self.refused)];
        let readings = counts.map(|(outcome, count)| (outcome, count.load(Relaxed)));
        readings.to_vec()
    }
}
