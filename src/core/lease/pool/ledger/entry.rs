//! One node in the ledger of a pool: its last report, and the grants that follow it. Does no I/O.
//!
//! Tokens that are granted to waiting requests are holds, until the node reports that it has spent or returned them.

use std::time::Duration;

use weir_rules::UnixMillis;

use crate::gossip::log::version_log::OriginIndex;
use crate::lease::bucket::balance::{Balance, PoolShape};
use crate::lease::peers::cluster::Cluster;
use crate::lease::pool::message::{PoolReport, REPORTED_IDLE_MILLIS_MAX};

/// The state of one node in a pool's ledger: its last report, and the grants made since.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct LedgerEntry {
    pub(crate) node: OriginIndex,
    pub(crate) report: PoolReport,
    pub(crate) granted_total: u64,
    /// The value of `granted_total` after the last grant of which the node may return a remainder.
    pub(crate) partial_grant_total: u64,
    /// The node's final (no longer held) token costs, held tokens and refunded tokens that have already been applied to the
    /// bucket.
    pub(crate) charged_tokens: i64,
    pub(crate) held_tokens: u64,
    pub(crate) refunded: u64,
    /// When the node last spent a token.
    pub(crate) last_spent_at: UnixMillis,
    /// The unmet demand from before the current recall round, and the serial number of the report that contained it.
    pub(crate) demand_before_recall: u64,
    pub(crate) serial_before_recall: u64,
    /// The `PoolGrant::deny_before_serial` of the next grant; zero once it has been sent.
    pub(crate) deny_before_serial: u64,
    pub(crate) needs_reply: bool,
    /// Whether the node may have returned to its implicit lease.
    pub(crate) is_lease_closed: bool,
    /// Whether the node may have used another arbiter since its report.
    pub(crate) is_report_stale: bool,
    pub(crate) reported_at: Duration,
    /// Whether, since its report, the node may have returned to an implicit lease that this ledger has not granted.
    pub(crate) may_hold_implicit_lease: bool,
}

impl LedgerEntry {
    pub(crate) fn new(node: OriginIndex) -> Self {
        Self {
            node,
            is_report_stale: true,
            ..Self::default()
        }
    }

    /// Replaces the report with a newer one.
    pub(crate) fn set_report(&mut self, report: &PoolReport, now: Duration) {
        if report.term != self.report.term || report.term == 0 {
            // A slow node can start several lease terms before it learns that its costs were charged. Do not charge those
            // costs again.
            let repeats = (report.used_capacity, report.charged_tokens)
                == (self.report.used_capacity, self.report.charged_tokens);
            let was_idle = report.idle_millis >= REPORTED_IDLE_MILLIS_MAX
                || Duration::from_millis(report.idle_millis) > now.saturating_sub(self.reported_at);
            let is_charged = repeats && was_idle && self.report.term > 0;
            if !is_charged {
                self.charged_tokens = report.charged_tokens;
            }
            (self.granted_total, self.demand_before_recall, self.refunded) =
                (0, 0, report.token_holds.refunded);
            self.partial_grant_total = 0;
        }
        (self.report, self.reported_at) = (*report, now);
        self.granted_total = self.granted_total.max(report.granted_total);
        self.demand_before_recall = self.demand_before_recall.min(self.unmet_demand());
        self.needs_reply = report.term > 0;
        (self.is_lease_closed, self.may_hold_implicit_lease) = (false, false);
    }

    /// Applies the new holds and final costs of the node to a bucket. The ledger then refunds the holds that are no longer open.
    pub(crate) fn charge_reported_usage(&mut self, balance: &mut Balance, shape: PoolShape) {
        if !shape.is_bucket() {
            return;
        }
        // A reset makes `uncharged` negative.
        let uncharged = self.report.spent().wrapping_sub(self.charged_tokens);
        let refunds = self.report.token_holds;
        let spent = uncharged.max(0).cast_unsigned();
        let holds = refunds.pending.saturating_add(self.demand_covered_by_grants());
        let ended = spent.saturating_add(refunds.refunded.saturating_sub(self.refunded));
        let new_holds = holds.saturating_add(ended).saturating_sub(self.held_tokens);
        balance.hold_tokens(shape, new_holds);
        balance.commit_held_tokens(shape, spent);
        // A new arbiter can charge costs some time after the report. Reply now, or the node would report the same costs to the
        // next ledger.
        self.needs_reply |= uncharged != 0 && self.report.term > 0;
        balance.charge(shape, uncharged.min(0));
        (self.charged_tokens, self.held_tokens, self.refunded) =
            (self.report.spent(), holds, refunds.refunded);
    }

    /// Returns the grants that the node had not received when it reported.
    fn grants_in_transit(&self) -> u64 {
        self.granted_total - self.report.granted_total
    }

    /// Returns the part of the grants in transit that waiting requests will use.
    fn demand_covered_by_grants(&self) -> u64 {
        let (in_transit, report) = (self.grants_in_transit(), &self.report);
        if in_transit < report.next_waiter_cost {
            // The node returns a grant that covers only part of a request, so the next grant must cover the whole cost.
            0
        } else if in_transit >= report.demand || report.has_mixed_costs {
            in_transit.min(report.demand)
        } else {
            in_transit - in_transit % report.next_waiter_cost.max(1)
        }
    }

    /// Returns the tokens up to the last partial grant that are in transit, if other nodes wait for the remainder of that grant.
    ///
    /// They do not wait if the bucket refills that much within a timeout, or if the node refunds tokens. A flood then always
    /// has a partial grant in transit, and the nodes would be answered one per round trip.
    pub(crate) fn returnable_tokens(&self, shape: PoolShape, cluster: Cluster<'_>) -> u64 {
        let in_transit = self.partial_grant_total.saturating_sub(self.report.granted_total);
        let is_awaited = in_transit > 0
            && cluster.all_know_remainders
            && self.report.token_holds.refunded == 0
            && shape.refill_time(in_transit) > cluster.reply_timeout
            && cluster.is_responsive(self.node);
        if is_awaited { in_transit } else { 0 }
    }

    pub(crate) fn unmet_demand(&self) -> u64 {
        self.report.demand - self.demand_covered_by_grants()
    }

    pub(crate) fn unused_lease(&self) -> u64 {
        self.report.unused_lease.saturating_add(self.spare_grants())
    }

    /// Returns the part of the grants in transit that no request waits for.
    pub(crate) fn spare_grants(&self) -> u64 {
        self.grants_in_transit() - self.demand_covered_by_grants()
    }

    pub(crate) fn slots(&self, shape: PoolShape) -> u64 {
        if shape.is_bucket() {
            return 0;
        }
        u64::try_from(self.report.used_capacity).unwrap_or(0) + self.demand_covered_by_grants()
    }

    pub(crate) fn needs_decision(&self) -> bool {
        self.report.needs_decision && self.unmet_demand() > 0
    }

    /// Returns the unmet cost of the node's requests in the rule's queue.
    pub(crate) fn queued_cost(&self) -> u64 {
        self.unmet_demand() * u64::from(self.report.has_queued_requests)
    }

    pub(crate) fn smallest_grant(&self) -> u64 {
        self.report.next_waiter_cost.min(self.unmet_demand()).max(1)
    }

    /// Returns how much of `wanted` to grant out of `free` slots or tokens.
    ///
    /// If all waiting requests have the same cost, the grant covers whole requests. With mixed costs, the node would return the
    /// remainder of a partial grant. It therefore gets a partial grant only if it has queued requests, or if no recall can free
    /// more (`is_final`).
    pub(crate) fn grant_size(&self, wanted: u64, free: u64, is_final: bool) -> u64 {
        let cost = self.smallest_grant();
        if wanted <= free {
            wanted
        } else if !self.report.has_mixed_costs {
            free - free % cost
        } else if cost <= free && (is_final || self.report.has_queued_requests) {
            free
        } else {
            0
        }
    }

    pub(crate) fn grant(&mut self, amount: u64) {
        self.granted_total = self.granted_total.saturating_add(amount);
        self.demand_before_recall = self.demand_before_recall.saturating_sub(amount);
        self.needs_reply = true;
    }

    /// Grants `amount` of the `wanted` slots or tokens to waiting requests.
    pub(crate) fn grant_to_waiters(&mut self, amount: u64, wanted: u64) {
        self.grant(amount);
        let report = &self.report;
        if amount < wanted
            && report.shape.is_bucket()
            && report.has_mixed_costs
            && !report.has_queued_requests
        {
            self.partial_grant_total = self.granted_total;
        }
    }

    /// Denies `amount` of the node's demand. The denial applies only to requests older than the report with this `serial`
    /// number.
    pub(crate) fn deny_demand(&mut self, amount: u64, serial: u64) {
        if amount == 0 || !self.needs_decision() {
            return;
        }
        (self.deny_before_serial, self.needs_reply) = (serial, true);
        if !self.report.has_queued_requests {
            self.report.demand -= amount.min(self.unmet_demand());
        }
        self.report.needs_decision &= serial < self.report.serial;
        self.demand_before_recall = 0;
    }
}
