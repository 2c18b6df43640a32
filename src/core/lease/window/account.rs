//! The holder's side of the lease of one row: its term, and its outstanding request. Does no I/O.
//!
//! The lease only rises within a term, and the node starts a new term whenever it lowers the lease or changes arbiters.
//! So the newest report and the arbiter's own grants for its term are an upper bound of the lease, whatever was lost,
//! duplicated or reordered.

use crate::decide::LeaseDemand;
use crate::gossip::codec::{COUNT_MAX, GrantStatus, LeaseGrant, LeaseReport};

/// The generator of serial numbers and lease terms. All rows of a node share one generator, so numbers keep increasing when a
/// row drops its held lease and opens another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct SerialCounter(u64);

impl SerialCounter {
    pub(super) fn next(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

/// The effective limit, local count and waiting requests of one row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaseUsage {
    pub(crate) effective_limit: u64,
    pub(crate) local_hits: u64,
    pub(crate) demand: LeaseDemand,
}

impl LeaseUsage {
    pub(crate) fn covered_count(&self) -> u64 {
        (self.local_hits + self.demand.covered_hits).min(COUNT_MAX)
    }

    fn hits_with_all_demand(&self) -> u64 {
        (self.covered_count() + self.demand.uncovered_hits).min(COUNT_MAX)
    }
}

/// The holder's state for the lease of one row: its term, ceiling and outstanding request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct HeldWindowLease {
    lease_term: u64,
    ceiling: u64,
    /// The serial number and the wanted count of the newest request without a final reply.
    pending_request: Option<(u64, u64)>,
}

impl HeldWindowLease {
    /// Opens a held lease whose initial ceiling is `lease`.
    pub(crate) fn open(lease: u64, serials: &mut SerialCounter) -> Self {
        Self {
            lease_term: serials.next(),
            ceiling: lease,
            pending_request: None,
        }
    }

    pub(crate) fn ceiling(&self) -> u64 {
        self.ceiling
    }

    pub(crate) fn has_pending_request(&self) -> bool {
        self.pending_request.is_some()
    }

    /// Returns whether requests are waiting for hits that have not been requested from the arbiter yet.
    pub(crate) fn needs_request(&self, usage: &LeaseUsage) -> bool {
        let is_too_small = |(_, wanted): (u64, u64)| wanted < usage.hits_with_all_demand();
        usage.demand.uncovered_hits > 0 && self.pending_request.is_none_or(is_too_small)
    }

    /// Stops waiting for a reply. A late reply still raises the lease.
    pub(crate) fn cancel_request(&mut self) {
        self.pending_request = None;
    }

    /// Lowers the lease to `ceiling`. The caller must apply the lower lease before it reads the count for its next report.
    pub(crate) fn lower_ceiling(&mut self, ceiling: u64, serials: &mut SerialCounter) {
        if ceiling < self.ceiling {
            *self = Self::open(ceiling, serials);
        }
    }

    /// Applies a grant. Returns false if it belongs to another term and changed nothing.
    pub(crate) fn handle_grant(&mut self, grant: &LeaseGrant) -> bool {
        if grant.term != self.lease_term {
            return false;
        }
        self.ceiling = self.ceiling.max(grant.lease_ceiling);
        let status = grant.status;
        if matches!(status, GrantStatus::Complete | GrantStatus::Exhausted { .. }) {
            self.pending_request
                .take_if(|(serial, _)| *serial <= grant.acknowledged_report_serial);
        }
        true
    }

    /// Returns the next report for the arbiter. If `is_request` is true, the held lease then expects a reply.
    pub(crate) fn next_report(
        &mut self,
        usage: &LeaseUsage,
        is_request: bool,
        serials: &mut SerialCounter,
    ) -> LeaseReport {
        // Requests that were decided without a lease may have exceeded the ceiling.
        self.ceiling = self.ceiling.max(usage.covered_count());
        let serial = serials.next();
        if is_request {
            self.pending_request = Some((serial, usage.hits_with_all_demand()));
        }
        LeaseReport {
            report_serial: serial,
            term: self.lease_term,
            effective_limit: usage.effective_limit,
            admitted_hits: usage.local_hits,
            lease_ceiling: self.ceiling,
            covered: usage.covered_count(),
            wanted_ceiling: usage.hits_with_all_demand(),
            first_uncovered_cost: usage.demand.first_uncovered_cost,
            has_mixed_costs: usage.demand.has_mixed_costs,
            depends_on_other_limits: usage.demand.has_multi_row_waiters,
            is_request,
        }
    }
}
