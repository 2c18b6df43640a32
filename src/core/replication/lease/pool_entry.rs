//! One node in the ledger of a pool: its last report, and the grants that follow it. Pure.

use std::time::Duration;

use crate::limit::UnixMillis;
use crate::limit::pool::{Level, PoolReport, Shape};
use crate::replication::log::OriginIndex;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Entry {
    pub(super) node: OriginIndex,
    pub(super) report: PoolReport,
    pub(super) granted: u64,
    pub(super) charged: i64,
    /// The unmet demand that preceded the current round, and the report that it was in.
    pub(super) overdue: u64,
    pub(super) overdue_serial: u64,
    /// See `PoolGrant::denied_before`; zero once it has been sent.
    pub(super) denied_before: u64,
    pub(super) needs_answer: bool,
    /// When the bucket is full, according to the last grant.
    pub(super) full_at: UnixMillis,
    /// The node may have returned to its implicit lease.
    pub(super) is_closed: bool,
    /// The node may have used another arbiter since its report.
    pub(super) is_stale: bool,
    pub(super) reported_at: Duration,
    /// Since its report, the node may have returned to an implicit lease that this ledger has not granted.
    pub(super) is_quiet: bool,
}

impl Entry {
    pub(super) fn new(node: OriginIndex) -> Self {
        Self {
            node,
            report: PoolReport::default(),
            granted: 0,
            charged: 0,
            overdue: 0,
            overdue_serial: 0,
            denied_before: 0,
            needs_answer: false,
            full_at: UnixMillis(0),
            is_closed: false,
            is_stale: true,
            reported_at: Duration::ZERO,
            is_quiet: false,
        }
    }

    /// Returns the grants that the node had not received when it reported.
    fn in_transit(&self) -> u64 {
        self.granted - self.report.granted
    }

    /// Returns the part of those that waiting requests will use.
    fn covered(&self) -> u64 {
        let (in_transit, report) = (self.in_transit(), &self.report);
        if in_transit < report.next_cost {
            // The node returns a part of a cost, so the next grant must be whole.
            0
        } else if in_transit >= report.wanted || report.has_mixed_costs {
            in_transit.min(report.wanted)
        } else {
            in_transit - in_transit % report.next_cost.max(1)
        }
    }

    pub(super) fn unmet(&self) -> u64 {
        self.report.wanted - self.covered()
    }

    pub(super) fn unused(&self) -> u64 {
        self.report
            .unused
            .saturating_add(self.in_transit() - self.covered())
    }

    pub(super) fn held(&self, shape: Shape) -> u64 {
        if shape.is_bucket() {
            return 0;
        }
        u64::try_from(self.report.used).unwrap_or(0) + self.covered()
    }

    /// Returns whether the cost of the next request is known. If not, the node reports again after the grant.
    pub(super) fn is_servable(&self) -> bool {
        self.unmet() > 0 && (!self.report.has_mixed_costs || self.in_transit() == 0)
    }

    pub(super) fn needs_decision(&self) -> bool {
        self.report.needs_decision && self.is_servable()
    }

    /// Returns the part of `wanted` to grant in one turn of `nodes`: whole requests, and at least one if it fits `free`.
    pub(super) fn share(&self, wanted: u64, free: u64, nodes: u64) -> u64 {
        let cost = self.report.next_cost.max(1);
        let fair = free / nodes;
        if wanted <= fair {
            wanted
        } else if !self.is_servable() || cost > free {
            0
        } else if self.report.has_mixed_costs {
            cost.min(wanted)
        } else {
            (fair - fair % cost).max(cost).min(wanted)
        }
    }

    pub(super) fn grant(&mut self, amount: u64, level: &mut Level, shape: Shape) {
        self.granted = self.granted.saturating_add(amount);
        self.overdue = self.overdue.saturating_sub(amount);
        self.needs_answer = true;
        self.settle(level, shape);
    }

    /// Takes from the bucket the tokens that the node has spent or is about to, or returns those that it did not.
    pub(super) fn settle(&mut self, level: &mut Level, shape: Shape) {
        let charged = self.report.used.wrapping_add(self.covered().cast_signed());
        level.spend(shape, charged.wrapping_sub(self.charged));
        self.charged = charged;
    }

    /// Denies `amount` of the demand, up to the report `serial`.
    pub(super) fn deny(&mut self, amount: u64, serial: u64) {
        if amount == 0 || !self.needs_decision() {
            return;
        }
        (self.denied_before, self.needs_answer) = (serial, true);
        if !self.report.has_queued {
            self.report.wanted -= amount.min(self.unmet());
        }
        self.report.needs_decision &= serial < self.report.serial;
        self.overdue = 0;
    }
}
