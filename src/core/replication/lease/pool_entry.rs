//! One node in the ledger of a pool: its last report, and the grants that follow it. Pure.
//!
//! A report has only one cost and the sum. If the costs differ, a grant can end within a request, and the node returns
//! the remainder. Such a grant is tentative if the bucket cannot refill it quickly: it stays in the level, like a lease.

use std::time::Duration;

use crate::limit::UnixMillis;
use crate::limit::pool::{Level, PoolGrant, PoolReport, Shape};
use crate::replication::log::OriginIndex;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Entry {
    pub(super) node: OriginIndex,
    pub(super) report: PoolReport,
    pub(super) granted: u64,
    pub(super) charged: i64,
    /// The part of the last grant that the node may return, until it has reported that grant.
    tentative: u64,
    /// The largest reported cost since the node last had no grant in transit, or only one cost.
    largest_cost: u64,
    /// Since it last had no grant in transit, it got a partial grant or a denial, or returned tokens. Later grants may not match its requests.
    is_unaligned: bool,
    /// The node returns the remainder of the last grant within this time. Zero if it may keep that grant.
    return_time: Duration,
    /// The grants that were sent, but that the node has not reported.
    unconfirmed: Option<Unconfirmed>,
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

/// The serial number of the oldest unconfirmed grant, and the totals of the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Unconfirmed {
    serial: u64,
    granted: u64,
    charged: i64,
}

impl Entry {
    pub(super) fn new(node: OriginIndex) -> Self {
        Self {
            node,
            report: PoolReport::default(),
            granted: 0,
            charged: 0,
            tentative: 0,
            largest_cost: 0,
            is_unaligned: false,
            return_time: Duration::ZERO,
            unconfirmed: None,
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

    /// Returns the tokens that denied requests have returned between the last report and a newer one. Refunds before the first
    /// report to this ledger are already in its level.
    pub(super) fn refunds_until(&self, report: &PoolReport) -> u64 {
        if self.is_stale || self.report.term == 0 {
            return 0;
        }
        report
            .refunds
            .refunded
            .saturating_sub(self.report.refunds.refunded)
    }

    /// Replaces the report with a newer one.
    pub(super) fn set_report(&mut self, report: &PoolReport) {
        let received = report.granted.saturating_sub(self.report.granted);
        let spent = u64::try_from(report.used.wrapping_sub(self.report.used)).unwrap_or(0);
        self.is_unaligned |= report.has_mixed_costs && spent < received;
        let is_settled =
            |sent: &mut Unconfirmed| report.term != self.report.term || report.granted >= sent.granted;
        self.unconfirmed.take_if(is_settled);
        self.report = *report;
        self.granted = self.granted.max(report.granted);
        if self.in_transit() == 0 {
            (self.largest_cost, self.is_unaligned) = (0, false);
        }
        let earlier_cost = if report.has_mixed_costs {
            self.largest_cost
        } else {
            0
        };
        self.largest_cost = earlier_cost.max(report.next_cost);
        self.tentative = self.tentative.min(self.in_transit());
        if self.is_topped_up() && report.has_mixed_costs && self.in_transit() < report.wanted {
            // The requests have overtaken a top-up, which can end within one of them.
            self.mark_partial(self.in_transit().saturating_sub(report.next_cost));
        }
        self.overdue = self.overdue.min(self.unmet());
    }

    /// Returns the grants that the node had not received when it reported.
    fn in_transit(&self) -> u64 {
        self.granted - self.report.granted
    }

    /// Returns the grants in transit that are not tentative.
    fn firm_in_transit(&self) -> u64 {
        self.in_transit().saturating_sub(self.tentative)
    }

    /// Returns the part of those that waiting requests will use.
    fn covered(&self) -> u64 {
        let (in_transit, report) = (self.firm_in_transit(), &self.report);
        if in_transit < report.next_cost {
            // The node returns a part of a cost, so the next grant must be whole.
            0
        } else if in_transit >= report.wanted || report.has_mixed_costs {
            in_transit.min(report.wanted)
        } else {
            in_transit - in_transit % report.next_cost.max(1)
        }
    }

    /// Returns the part of the grants in transit that has left the bucket. A small remainder is included: as a lease, it would
    /// keep a small bucket full, which discards the refill.
    fn prepaid(&self) -> u64 {
        let tokens = self.firm_in_transit();
        if self.is_unaligned && self.is_replaced_soon(tokens) {
            tokens
        } else {
            self.covered()
        }
    }

    /// Returns whether the bucket can gain `tokens` before a remainder returns. Denials do not wait for such a remainder: with a steady
    /// supply of tokens, one would always be in transit.
    fn is_replaced_soon(&self, tokens: u64) -> bool {
        let (shape, has_refunds) = (self.report.shape, self.report.refunds.pending > 0);
        shape.is_bucket() && (has_refunds || shape.refill_time(tokens) <= self.return_time)
    }

    pub(super) fn unmet(&self) -> u64 {
        self.report.wanted - self.covered()
    }

    pub(super) fn unused(&self) -> u64 {
        self.report
            .unused
            .saturating_add(self.in_transit() - self.prepaid())
    }

    /// Returns the grants for waiting requests that are in transit, but have not left the bucket.
    pub(super) fn uncharged_grants(&self) -> u64 {
        // Other ledgers count a top-up as an implicit lease.
        if self.is_topped_up() {
            self.tentative
        } else {
            self.in_transit() - self.prepaid()
        }
    }

    /// Returns the grants in transit that have left the bucket, if the node may return a part of them.
    pub(super) fn charged_partial_grants(&self) -> u64 {
        if self.is_unaligned && !self.is_quiet {
            self.prepaid()
        } else {
            0
        }
    }

    /// Returns the tokens that have left the bucket, but that no admitted request has used yet.
    pub(super) fn returnable(&self) -> u64 {
        // Other nodes do not report when they have used a grant.
        let is_current = self.report.refunds.refunded > 0 && !self.is_quiet;
        let in_transit = if is_current { self.prepaid() } else { 0 };
        in_transit.saturating_add(self.report.refunds.pending)
    }

    pub(super) fn held(&self, shape: Shape) -> u64 {
        if shape.is_bucket() {
            return 0;
        }
        u64::try_from(self.report.used).unwrap_or(0) + self.covered()
    }

    /// Returns whether the node may keep the last grant.
    fn is_topped_up(&self) -> bool {
        self.return_time.is_zero()
    }

    pub(super) fn has_tentative_grant(&self) -> bool {
        self.tentative > 0
    }

    /// Returns whether requests are known to wait. After a tentative grant, the node must report again.
    pub(super) fn is_servable(&self) -> bool {
        self.unmet() >= self.smallest_grant() && !self.has_tentative_grant()
    }

    pub(super) fn needs_decision(&self) -> bool {
        self.report.needs_decision && self.is_servable()
    }

    /// Returns the smallest useful grant. If the next request is unknown, the grant must fit any of them.
    pub(super) fn smallest_grant(&self) -> u64 {
        let cost = if self.report.has_mixed_costs && self.is_unaligned {
            self.largest_cost
        } else {
            self.report.next_cost.min(self.unmet())
        };
        cost.max(1)
    }

    /// Returns the most that one of the waiting requests can cost.
    pub(super) fn cost_max(&self) -> u64 {
        if self.report.has_mixed_costs {
            self.report.shape.capacity
        } else {
            self.report.next_cost
        }
    }

    /// Returns the demand that preceded the current round, or else all unmet demand.
    pub(super) fn demand(&self, is_overdue: bool) -> u64 {
        if is_overdue { self.overdue } else { self.unmet() }
    }

    /// Returns the part of `wanted` to grant in one turn of `nodes`: at least one request if it fits `free`, and whole requests
    /// if their costs are known.
    pub(super) fn share(&self, wanted: u64, free: u64, nodes: u64) -> u64 {
        let (cost, fair) = (self.smallest_grant(), free / nodes);
        if !self.is_servable() {
            0
        } else if wanted <= fair {
            wanted
        } else if cost > free {
            0
        } else if self.report.has_mixed_costs {
            fair.max(cost).min(wanted)
        } else {
            (fair - fair % cost).max(cost).min(wanted)
        }
    }

    /// Grants `amount` to waiting requests. The node returns a remainder within `return_time`.
    pub(super) fn serve(&mut self, amount: u64, return_time: Duration, level: &mut Level, shape: Shape) {
        self.return_time = return_time;
        if self.report.has_mixed_costs && amount < self.unmet() {
            let first = self.report.next_cost.saturating_sub(self.in_transit());
            self.mark_partial(amount.saturating_sub(first));
        }
        self.grant(amount, level, shape);
    }

    /// Records that the node may return the last `uncertain` tokens of its grants.
    fn mark_partial(&mut self, uncertain: u64) {
        self.is_unaligned = true;
        if !self.is_replaced_soon(uncertain) {
            self.tentative = uncertain;
        }
    }

    /// Records that `grant` is being sent. Returns a repetition of the unconfirmed grants for earlier reports.
    ///
    /// Their tokens were charged for the requests of those reports. A node that has dropped them, and gets them only with the
    /// serial number of `grant`, would spend them on later requests although the bucket has refilled meanwhile.
    pub(super) fn record_grant(&mut self, grant: &PoolGrant) -> Option<PoolGrant> {
        let earlier = self.unconfirmed;
        if grant.granted > earlier.map_or(self.report.granted, |sent| sent.granted) {
            self.unconfirmed = Some(Unconfirmed {
                serial: earlier.map_or(grant.serial, |sent| sent.serial),
                granted: grant.granted,
                charged: grant.charged,
            });
        }
        earlier
            .filter(|sent| sent.serial < grant.serial)
            .map(|sent| PoolGrant {
                serial: sent.serial,
                granted: sent.granted,
                charged: sent.charged,
                denied_before: 0,
                is_closed: false,
                ..*grant
            })
    }

    /// Adds `amount` to the lease that the node may keep.
    pub(super) fn top_up(&mut self, amount: u64, level: &mut Level, shape: Shape) {
        self.return_time = Duration::ZERO;
        self.grant(amount, level, shape);
    }

    fn grant(&mut self, amount: u64, level: &mut Level, shape: Shape) {
        self.granted = self.granted.saturating_add(amount);
        self.overdue = self.overdue.saturating_sub(amount);
        self.needs_answer = true;
        self.settle(level, shape);
    }

    /// Takes from the bucket the tokens that the node has spent or is about to, or returns those that it did not.
    pub(super) fn settle(&mut self, level: &mut Level, shape: Shape) {
        let charged = self.report.used.wrapping_add(self.prepaid().cast_signed());
        level.spend(shape, charged.wrapping_sub(self.charged));
        self.charged = charged;
    }

    /// Denies `amount` of the demand, up to the report `serial`.
    pub(super) fn deny(&mut self, amount: u64, serial: u64) {
        if amount == 0 || !self.needs_decision() {
            return;
        }
        (self.denied_before, self.needs_answer) = (serial, true);
        self.is_unaligned |= self.report.has_mixed_costs;
        if !self.report.has_queued {
            self.report.wanted -= amount.min(self.unmet());
        }
        self.report.needs_decision &= serial < self.report.serial;
        self.overdue = 0;
    }
}
