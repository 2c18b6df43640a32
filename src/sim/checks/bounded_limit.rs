//! Checks the guarantee of bounded mode at every admission: the hits that all nodes admitted for one key in one window never
//! exceed the limit.
//!
//! A window is exempt if no node used bounded mode for it. If only some nodes used bounded mode, the window is exempt in these
//! cases (docs/internals/bounded.md, §3.3):
//!
//! - The window started after a switch away from bounded mode. Some nodes may learn of that switch late.
//! - The window started no later than a switch to bounded mode took effect. Until then, nodes may use the previous mode.
//! - The remaining nodes started after the last switch, were configured with another mode, and had not learned of the switch.

use std::collections::BTreeMap;

use weir_core::{RowKey, UnixMillis};

/// The hits that an admitted request adds to one row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowAdmission {
    pub(crate) row: RowKey,
    pub(crate) limit: u64,
    pub(crate) hits: u64,
    /// Whether the node decided in bounded mode.
    pub(crate) decided_in_bounded_mode: bool,
    /// Whether the node started after the last mode switch.
    pub(crate) node_started_after_mode_switch: bool,
}

/// The hits admitted for one row, in bounded mode and in other modes.
#[derive(Clone, Copy, Debug, Default)]
struct RowTotals {
    bounded_mode_hits: u64,
    other_mode_hits: u64,
    is_exempt_from_check: bool,
}

/// Sums the admissions of all nodes, and checks them against the limit.
#[derive(Debug, Default)]
pub(crate) struct LimitChecker {
    rows: BTreeMap<RowKey, RowTotals>,
    /// The time after which new windows may be decided in other modes.
    other_modes_allowed_after: Option<UnixMillis>,
    /// The time after which new windows must be decided in bounded mode, by the nodes that know of the switch.
    bounded_mode_required_after: Option<UnixMillis>,
    /// The larger of the old and the new limit, once nodes have different configurations.
    pub(crate) limit_during_change: Option<u64>,
    /// The number of admissions checked.
    pub(crate) admissions_checked: u64,
    /// The number of rows that reached exactly their limit.
    pub(crate) rows_at_limit: u64,
}

impl LimitChecker {
    /// Records a switch away from bounded mode at `now`, by the clock of the node that received the command.
    pub(crate) fn record_switch_from_bounded(&mut self, now: UnixMillis) {
        self.other_modes_allowed_after.get_or_insert(now);
    }

    /// Records a switch to bounded mode, for windows that start after `from`.
    pub(crate) fn record_switch_to_bounded(&mut self, from: UnixMillis) {
        self.bounded_mode_required_after = self.bounded_mode_required_after.max(Some(from));
    }

    /// Records an admission, and fails if it exceeds the limit.
    pub(crate) fn check_admission(&mut self, admission: &RowAdmission) -> Result<(), String> {
        let RowAdmission { row, limit, hits, .. } = *admission;
        let limit = self.limit_during_change.unwrap_or(limit);
        let totals = self.rows.entry(row).or_default();
        if admission.decided_in_bounded_mode {
            totals.bounded_mode_hits += hits;
        } else {
            totals.other_mode_hits += hits;
            let start = row.window.start;
            let after_switch = self.other_modes_allowed_after.is_some_and(|at| start > at);
            let before_switch = self.bounded_mode_required_after.is_some_and(|at| start <= at);
            totals.is_exempt_from_check |=
                admission.node_started_after_mode_switch || after_switch || before_switch;
        }
        if totals.bounded_mode_hits == 0 || totals.is_exempt_from_check {
            return Ok(());
        }
        self.admissions_checked += 1;
        let admitted = totals.bounded_mode_hits + totals.other_mode_hits;
        self.rows_at_limit += u64::from(admitted == limit);
        if admitted > limit {
            return Err(format!("{admitted} of {limit} admitted of {row:?} ({totals:?})"));
        }
        Ok(())
    }

    /// Returns the hits admitted for `row` so far, or `None` if a node admitted any outside bounded mode.
    pub(crate) fn bounded_mode_hits(&self, row: &RowKey) -> Option<u64> {
        let totals = self.rows.get(row).copied().unwrap_or_default();
        (totals.other_mode_hits == 0).then_some(totals.bounded_mode_hits)
    }
}
