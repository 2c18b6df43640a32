//! The outcomes of reloads, for metrics and problems.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::Notify;
use weir_core::UnixMillis;
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::Problem;

/// The outcomes of reloads.
#[derive(Default)]
pub(crate) struct ReloadStats {
    pub(crate) applied_count: AtomicU64,
    pub(crate) rejected_count: AtomicU64,
    /// Wakes the task that publishes the usage history after each applied reload.
    pub(crate) applied: Notify,
    /// The first error of the last reload, if it failed.
    pub(crate) last_error: ArcSwapOption<String>,
    /// Why a changed file is not being loaded.
    pub(crate) unsettled_file: ArcSwapOption<String>,
    /// The time at which the active configuration was read, in Unix milliseconds.
    loaded_at: AtomicU64,
    /// The problems of the active configuration.
    pub(crate) config_problems: ArcSwap<Vec<Problem>>,
}

impl ReloadStats {
    /// Records that the active configuration was read now.
    pub(crate) fn record_load_time(&self) {
        self.loaded_at.store(wall_clock().0, Relaxed);
    }

    /// Returns the time at which the active configuration was read.
    pub(crate) fn loaded_at(&self) -> UnixMillis {
        UnixMillis(self.loaded_at.load(Relaxed))
    }

    /// Returns why the files are not active: one keeps changing, or the last reload had this first error.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.unsettled_file
            .load_full()
            .or_else(|| self.last_error.load_full())
            .as_deref()
            .cloned()
    }

    /// Returns the number of reloads for each outcome, paired with the outcome's metric label.
    pub(crate) fn counts_by_outcome(&self) -> Vec<(&'static str, u64)> {
        let applied = self.applied_count.load(Relaxed);
        let refused = self.rejected_count.load(Relaxed);
        vec![("applied", applied), ("refused", refused)]
    }
}
