//! Checks the guarantee of bounded mode at every admission: the hits that all nodes admitted for one key in one window never
//! exceed the limit.
//!
//! The hits admitted in bounded mode always count. Hits in other modes count too if the operator's commands made the window
//! bounded, unless their node had not received the last command (docs/bounded-mode.md, "Assumptions").

use std::collections::BTreeMap;

use weir_core::membership::ModeVersion;
use weir_core::{RowKey, SyncMode, UnixMillis};

use super::exclusions::Exclusions;

/// The hits that an admitted request adds to one row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowAdmission {
    pub(crate) row: RowKey,
    pub(crate) limit: u64,
    pub(crate) hits: u64,
    /// Whether the node decided in bounded mode.
    pub(crate) decided_in_bounded_mode: bool,
    /// The mode that the node has been told. `None` if the row's rule has its own mode.
    pub(crate) node_mode: Option<ModeVersion>,
    /// Whether the node started before the first mode switch, so that every node with a share has waited for it.
    pub(crate) node_predates_switches: bool,
}

/// The hits admitted for one row, in bounded mode and in other modes.
#[derive(Clone, Copy, Debug, Default)]
struct RowTotals {
    bounded_mode_hits: u64,
    /// Hits in other modes, of nodes that had received the last switch.
    informed_hits: u64,
    /// Hits in other modes, of members that had not received it. No node may take a share while they can occur.
    uninformed_member_hits: u64,
    has_other_mode_hits: bool,
}

/// Sums the admissions of all nodes, and checks them against the limit.
#[derive(Debug, Default)]
pub(crate) struct LimitChecker {
    rows: BTreeMap<RowKey, RowTotals>,
    /// The windows that start after the first time, and at or before the second, must be bounded.
    bounded_spans: Vec<(UnixMillis, UnixMillis)>,
    last_switch: Option<ModeVersion>,
    /// The limit to check while nodes have different ones.
    pub(crate) limit_during_change: Option<u64>,
    /// The number of admissions checked.
    pub(crate) admissions_checked: u64,
    /// The number of rows that reached exactly their limit.
    pub(crate) rows_at_limit: u64,
    pub(crate) exclusions: Exclusions,
}

const NEVER: UnixMillis = UnixMillis(u64::MAX);

impl LimitChecker {
    /// Returns the checker of a cluster that starts in `mode`.
    pub(crate) fn new(mode: SyncMode) -> Self {
        Self {
            bounded_spans: Vec::from_iter((mode == SyncMode::Bounded).then_some((UnixMillis(0), NEVER))),
            ..Self::default()
        }
    }

    /// Records that the operator switched a node from `previous` to `next`.
    pub(crate) fn record_switch(&mut self, previous: ModeVersion, next: ModeVersion) {
        if !self.is_last_switch(previous) || self.exclusions.conflicting_switches > 0 {
            self.exclusions.conflicting_switches = 1;
            self.bounded_spans.clear();
            return;
        }
        self.last_switch = Some(next);
        let open_span = self.bounded_spans.last_mut().filter(|(_, until)| *until == NEVER);
        match (open_span, next.mode == SyncMode::Bounded) {
            (None, true) => self.bounded_spans.push((next.from, NEVER)),
            (Some((_, until)), false) => *until = next.from,
            _ => {}
        }
    }

    /// Records `weir mode gossip --now`.
    #[cfg(test)]
    pub(crate) fn give_up_guarantee(&mut self) {
        self.bounded_spans.clear();
    }

    fn is_last_switch(&self, mode: ModeVersion) -> bool {
        self.last_switch.is_none_or(|last| last == mode)
    }

    /// Records an admission, and fails if it exceeds the limit.
    pub(crate) fn check_admission(&mut self, admission: &RowAdmission) -> Result<(), String> {
        let RowAdmission { row, limit, hits, .. } = *admission;
        let limit = self.limit_during_change.unwrap_or(limit);
        let start = row.window.start;
        let must_be_bounded = self
            .bounded_spans
            .iter()
            .any(|(from, until)| *from < start && start <= *until);
        let is_informed = admission
            .node_mode
            .filter(|_| must_be_bounded)
            .map(|mode| self.is_last_switch(mode));
        let totals = self.rows.entry(row).or_default();
        totals.has_other_mode_hits |= !admission.decided_in_bounded_mode;
        match is_informed {
            _ if admission.decided_in_bounded_mode => totals.bounded_mode_hits += hits,
            None => return Ok(()),
            Some(true) => totals.informed_hits += hits,
            Some(false) => {
                self.exclusions.hits_before_switch_arrived += hits;
                totals.uninformed_member_hits += if admission.node_predates_switches { hits } else { 0 };
            }
        }
        let mut admitted = totals.bounded_mode_hits + totals.informed_hits;
        if admitted == 0 {
            return Ok(());
        }
        admitted += totals.uninformed_member_hits;
        self.admissions_checked += 1;
        self.rows_at_limit += u64::from(admitted == limit);
        if admitted > limit {
            return Err(format!("{admitted} of {limit} admitted of {row:?} ({totals:?})"));
        }
        Ok(())
    }

    /// Returns the hits admitted for `row` so far, or `None` if a node admitted any outside bounded mode.
    pub(crate) fn bounded_mode_hits(&self, row: &RowKey) -> Option<u64> {
        let totals = self.rows.get(row).copied().unwrap_or_default();
        (!totals.has_other_mode_hits).then_some(totals.bounded_mode_hits)
    }
}
