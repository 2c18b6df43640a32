//! Checks the guarantee of bounded mode at every admission: the hits that all nodes admitted for one key in one
//! window never exceed its limit.
//!
//! These are the only exceptions (docs/internals/bounded.md, §3.3):
//!
//! 1. A window that no node decided as bounded is not judged.
//! 2. A window that some nodes decided as bounded and some did not is not judged where it started after a switch
//!    away from bounded mode, of which some may hear late.
//! 3. Nor where it started no later than the switch to bounded mode was to hold: until then others decide by the
//!    former mode.
//! 4. Nor where whoever did not decide it as bounded had started after the last switch, with another mode in its
//!    configuration, and had not heard of the switch.

use std::collections::BTreeMap;

use weir_core::{RowKey, UnixMillis};

/// One admission, or a part of it: hits of one row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowAdmission {
    pub(crate) row: RowKey,
    pub(crate) limit: u64,
    pub(crate) hits: u64,
    /// Decided as bounded.
    pub(crate) is_bounded: bool,
    /// By a node that started after the last switch.
    pub(crate) is_by_new_node: bool,
}

/// What was admitted of one row.
#[derive(Clone, Copy, Debug, Default)]
struct RowTotals {
    bounded: u64,
    unbounded: u64,
    is_exempt: bool,
}

/// Sums up admissions.
#[derive(Debug, Default)]
pub(crate) struct LimitChecker {
    rows: BTreeMap<RowKey, RowTotals>,
    /// Windows that start later may be decided by other modes.
    unbounded_from: Option<UnixMillis>,
    /// Windows that start later are to be decided as bounded, by whoever has heard of it.
    bounded_from: Option<UnixMillis>,
    /// Admissions judged.
    pub(crate) checked: u64,
    /// Rows that came to exactly their limit.
    pub(crate) rows_at_limit: u64,
}

impl LimitChecker {
    /// The cluster is switched away from bounded mode at `now`, by the clock of whom that was asked of.
    pub(crate) fn switched_away(&mut self, now: UnixMillis) {
        self.unbounded_from.get_or_insert(now);
    }

    /// The cluster is switched to bounded mode, for windows that start after `from`.
    pub(crate) fn switched_to_bounded(&mut self, from: UnixMillis) {
        self.bounded_from = self.bounded_from.max(Some(from));
    }

    /// Judges an admission.
    pub(crate) fn check(&mut self, admission: &RowAdmission) -> Result<(), String> {
        let RowAdmission { row, limit, hits, .. } = *admission;
        let totals = self.rows.entry(row).or_default();
        if admission.is_bounded {
            totals.bounded += hits;
        } else {
            totals.unbounded += hits;
            let after_switch = self.unbounded_from.is_some_and(|from| row.window.start > from);
            let before_switch = self.bounded_from.is_some_and(|from| row.window.start <= from);
            totals.is_exempt |= admission.is_by_new_node || after_switch || before_switch;
        }
        if totals.bounded == 0 || totals.is_exempt {
            return Ok(());
        }
        self.checked += 1;
        let admitted = totals.bounded + totals.unbounded;
        self.rows_at_limit += u64::from(admitted == limit);
        if admitted > limit {
            return Err(format!("{admitted} of {limit} admitted of {row:?} ({totals:?})"));
        }
        Ok(())
    }

    /// What was admitted of `row` so far, if it is judged and nobody decided it by another mode.
    pub(crate) fn spent(&self, row: &RowKey) -> Option<u64> {
        let totals = self.rows.get(row).copied().unwrap_or_default();
        (totals.unbounded == 0).then_some(totals.bounded)
    }
}
