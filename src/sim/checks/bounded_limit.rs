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
pub(crate) struct Admission {
    pub(crate) row: RowKey,
    pub(crate) limit: u64,
    pub(crate) hits: u64,
    /// Decided as bounded.
    pub(crate) is_bounded: bool,
    /// By a node that started after the last switch.
    pub(crate) by_newcomer: bool,
}

/// What was admitted of one row.
#[derive(Clone, Copy, Debug, Default)]
struct Judged {
    bounded: u64,
    free: u64,
    is_exempt: bool,
}

/// Sums up admissions.
#[derive(Debug, Default)]
pub(crate) struct Promise {
    rows: BTreeMap<RowKey, Judged>,
    /// Windows that start later may be decided by other modes.
    away_from: Option<UnixMillis>,
    /// Windows that start later are to be decided as bounded, by whoever has heard of it.
    bounded_from: Option<UnixMillis>,
    /// Admissions judged.
    pub(crate) judged: u64,
    /// Rows that came to exactly their limit.
    pub(crate) filled: u64,
}

impl Promise {
    /// The cluster is switched away from bounded mode at `now`, by the clock of whom that was asked of.
    pub(crate) fn switched_away(&mut self, now: UnixMillis) {
        self.away_from.get_or_insert(now);
    }

    /// The cluster is switched to bounded mode, for windows that start after `from`.
    pub(crate) fn switched_to_bounded(&mut self, from: UnixMillis) {
        self.bounded_from = self.bounded_from.max(Some(from));
    }

    /// Judges an admission.
    pub(crate) fn admitted(&mut self, admission: &Admission) -> Result<(), String> {
        let Admission { row, limit, hits, .. } = *admission;
        let judged = self.rows.entry(row).or_default();
        if admission.is_bounded {
            judged.bounded += hits;
        } else {
            judged.free += hits;
            let after_switch = self.away_from.is_some_and(|from| row.window.start > from);
            let before_switch = self.bounded_from.is_some_and(|from| row.window.start <= from);
            judged.is_exempt |= admission.by_newcomer || after_switch || before_switch;
        }
        if judged.bounded == 0 || judged.is_exempt {
            return Ok(());
        }
        self.judged += 1;
        let admitted = judged.bounded + judged.free;
        self.filled += u64::from(admitted == limit);
        if admitted > limit {
            return Err(format!("{admitted} of {limit} admitted of {row:?} ({judged:?})"));
        }
        Ok(())
    }

    /// What was admitted of `row` so far, if it is judged and nobody decided it by another mode.
    pub(crate) fn spent(&self, row: &RowKey) -> Option<u64> {
        let judged = self.rows.get(row).copied().unwrap_or_default();
        (judged.free == 0).then_some(judged.bounded)
    }
}
