//! The leases that this node holds: requests them for waiting requests, renews them, and gives them back.

use weir_rules::RowKey;

use super::WindowLeases;
use super::account::{HeldWindowLease, LeaseUsage, SerialCounter};
use super::size::{self, Lease};
use crate::counters::Counters;
use crate::counters::lease_state::LeasedRow;
use crate::decide::LeaseDemand;
use crate::gossip::codec::{COUNT_MAX, GrantStatus, LeaseGrant, LeaseMessage, LeaseReport};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::LOCAL;
use crate::lease::peers::LeaseContext;
use crate::lease::peers::link::backoff;
use crate::table::{RowRef, RowView};

/// The held lease of one row, with its arbiter and retry count.
pub(crate) struct LeaseReportingState {
    held_lease: HeldWindowLease,
    arbiter: OriginIndex,
    /// The number of retransmissions since the last reply.
    retransmissions: u32,
}

/// The reason for reviewing the lease of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseReviewTrigger {
    /// The row's waiting requests, lease or arbiter have changed.
    DemandChanged,
    /// This node has counted hits in the row.
    HitsCounted,
    /// The retransmission timer has expired.
    Retry,
    /// An arbiter has sent [`GrantStatus::Recall`].
    Recall {
        from: OriginIndex,
        keep: u64,
        preempts: bool,
    },
}

/// Returns the row's lease ceiling, capped at the upper bound that a new arbiter would derive from the replicated count.
fn ceiling_without_ledger(counters: &Counters, leased: &LeasedRow) -> u64 {
    let nodes = counters.lead().node_count();
    let most = size::upper_bound(leased.view.own, leased.effective_limit, nodes);
    leased.lease.ceiling.min(most)
}

fn lease_usage_of(counters: &Counters, row: RowRef, leased: &LeasedRow) -> LeaseUsage {
    LeaseUsage {
        effective_limit: leased
            .effective_limit
            .saturating_add(counters.granted_tokens().get(row))
            .min(COUNT_MAX),
        local_hits: leased.view.own,
        demand: counters.waiting().demand(row, leased.unused_lease_hits()),
    }
}

/// Tells the next arbiter of a large grant of this arbiter to itself, because the node can stall before it sends the counts.
fn report_grant_to_standby(
    cx: &mut LeaseContext<'_>,
    leased: &LeasedRow,
    demand: LeaseDemand,
    serials: &mut SerialCounter,
) {
    let view = &leased.view;
    if demand.covered_hits > (leased.effective_limit / 8).max(1)
        && let Some(standby) = cx.peers.standby(view.key.key)
    {
        let covered = (view.own + demand.covered_hits).min(COUNT_MAX);
        let report = LeaseReport {
            report_serial: serials.next(),
            // Later grants are not reported, so the standby must assume the largest lease.
            lease_ceiling: leased.effective_limit.max(covered),
            covered,
            wanted_ceiling: covered,
            depends_on_other_limits: demand.has_multi_row_waiters,
            ..LeaseReport::default()
        };
        cx.peers
            .send(standby, view.key, LeaseMessage::LeaseReport(report));
    }
}

impl WindowLeases {
    /// Handles new hits in `row`, counted by this node or by a peer. The row must not be in bounded mode.
    pub(crate) fn handle_new_hits(
        &mut self,
        cx: &mut LeaseContext<'_>,
        row: RowRef,
        view: &RowView,
        is_local: bool,
    ) {
        if !cx.counters.uses_leases(view.key.rule) {
            return;
        }
        if self.ledgers.has_timers() && self.ledgers.timer(&view.key).is_some() {
            self.changed_ledgers.insert(view.key);
        }
        let may_be_low = is_local && view.own > 1 && !cx.counters.lead().is_free();
        if may_be_low || self.holdings.has_timers() && self.holdings.timer(&row).is_some() {
            let trigger = if is_local {
                LeaseReviewTrigger::HitsCounted
            } else {
                LeaseReviewTrigger::DemandChanged
            };
            self.review_lease(cx, row, trigger);
        }
    }

    /// Requests a lease, if needed, for the requests that wait for `row`.
    pub(crate) fn handle_demand(&mut self, cx: &mut LeaseContext<'_>, row: RowRef) {
        self.review_lease(cx, row, LeaseReviewTrigger::DemandChanged);
    }

    /// Gives up all explicit leases, and the grants in transit.
    pub(crate) fn drop_explicit_leases(&mut self, counters: &Counters) {
        counters.revoke_leases();
        for row in self.holdings.keys() {
            if let Some(holding) = self.holdings.get_mut(&row) {
                holding.held_lease = HeldWindowLease::open(0, &mut self.serials);
            }
        }
    }

    /// Applies a grant or recall from an arbiter, and wakes or denies the waiting requests.
    pub(crate) fn handle_grant(
        &mut self,
        cx: &mut LeaseContext<'_>,
        from: OriginIndex,
        key: RowKey,
        grant: LeaseGrant,
    ) {
        let row = cx.counters.find(&key);
        let Some((row, leased)) = row.and_then(|row| Some((row, cx.counters.leased_row(row, cx.now.wall)?)))
        else {
            if let GrantStatus::Recall { .. } = grant.status {
                // The rule is unknown here or in another mode, so no request uses a lease.
                let view = row.and_then(|row| cx.counters.view(row));
                let count = view.map_or(0, |view| view.own);
                let usage = LeaseUsage {
                    effective_limit: 0,
                    local_hits: count,
                    demand: LeaseDemand::default(),
                };
                let mut held_lease = HeldWindowLease::open(count, &mut self.serials);
                let report = held_lease.next_report(&usage, false, &mut self.serials);
                cx.peers.send(from, key, LeaseMessage::LeaseReport(report));
            }
            return;
        };
        if let Some(holding) = self.holdings.get_mut(&row)
            && holding.held_lease.handle_grant(&grant)
        {
            holding.retransmissions = 0;
            let lease = Lease {
                ceiling: holding.held_lease.ceiling(),
                peer_hits: grant
                    .other_nodes_hits
                    .saturating_sub(cx.counters.granted_tokens().get(row)),
            };
            cx.counters.set_lease(row, lease);
            let own = cx.counters.view(row).map_or(0, |view| view.own);
            let unused = lease.ceiling.saturating_sub(own);
            if let GrantStatus::Exhausted { count_max: most } = grant.status {
                cx.counters.waiting().assign_hits(row, most.saturating_sub(own));
            }
            if lease.ceiling > leased.lease.ceiling {
                if from == LOCAL {
                    let demand = cx.counters.waiting().demand(row, unused);
                    report_grant_to_standby(cx, &leased, demand, &mut self.serials);
                }
                cx.counters.waiting().rights_came(row, unused);
            }
        }
        let trigger = match grant.status {
            GrantStatus::Recall { keep, preempts } => LeaseReviewTrigger::Recall { from, keep, preempts },
            _ => LeaseReviewTrigger::DemandChanged,
        };
        self.review_lease(cx, row, trigger);
    }

    /// Denies the waiting requests that exceed the limit, and reports to the arbiter if necessary.
    pub(crate) fn review_lease(
        &mut self,
        cx: &mut LeaseContext<'_>,
        row: RowRef,
        trigger: LeaseReviewTrigger,
    ) {
        let nodes = cx.counters.lead().node_count();
        let is_recall = matches!(trigger, LeaseReviewTrigger::Recall { .. });
        let leased = cx.counters.leased_row(row, cx.now.wall);
        let Some(leased) = leased.filter(|_| is_recall || !cx.counters.lead().is_free()) else {
            // The row is gone, or leases no longer apply to it, so the waiting requests are evaluated again.
            self.holdings.set_timer(row, None);
            cx.counters.waiting().assign_hits(row, u64::MAX);
            return cx.counters.waiting().rights_came(row, u64::MAX);
        };
        cx.counters.waiting().assign_hits(row, leased.remaining_hits());
        let usage = lease_usage_of(cx.counters, row, &leased);
        let (ceiling, limit) = (leased.lease.ceiling, leased.effective_limit);
        let is_low = size::needs_renewal(usage.local_hits, ceiling, leased.cluster_hits(), limit, nodes);
        let has_waiters = usage.demand.covered_hits + usage.demand.uncovered_hits > 0;
        if !(has_waiters || is_recall || is_low && trigger == LeaseReviewTrigger::HitsCounted) {
            if trigger == LeaseReviewTrigger::Retry
                && let Some(holding) = self.holdings.get_mut(&row)
            {
                // An unanswered renewal is repeated with the next hit.
                holding.held_lease.cancel_request();
            }
            let holding = self.holdings.get(&row);
            let is_renewing = holding.is_some_and(|holding| holding.held_lease.has_pending_request());
            if !is_renewing {
                self.holdings.set_timer(row, None);
            }
            return;
        }
        if trigger == LeaseReviewTrigger::Retry && usage.demand.covered_hits > 0 {
            cx.counters.waiting().rights_came(row, leased.unused_lease_hits());
        }
        self.send_report(cx, row, (leased, usage), trigger);
    }

    fn send_report(
        &mut self,
        cx: &mut LeaseContext<'_>,
        row: RowRef,
        (mut leased, mut usage): (LeasedRow, LeaseUsage),
        trigger: LeaseReviewTrigger,
    ) {
        let (key, serials) = (leased.view.key, &mut self.serials);
        let arbiter = cx.peers.arbiter(key.key);
        let holding = self
            .holdings
            .touch_or_insert(row, cx.now.monotonic, || LeaseReportingState {
                held_lease: HeldWindowLease::open(leased.lease.ceiling, serials),
                arbiter,
                retransmissions: 0,
            });
        if std::mem::replace(&mut holding.arbiter, arbiter) != arbiter {
            // This voids the outstanding request and the grants in transit. The new arbiter has no ledger.
            holding.held_lease = HeldWindowLease::open(ceiling_without_ledger(cx.counters, &leased), serials);
            holding.retransmissions = 0;
        }
        let account = &mut holding.held_lease;
        let covered_count = usage.local_hits + usage.demand.covered_hits;
        if leased.lease.ceiling.max(covered_count) < account.ceiling() && cx.counters.lease(row).is_some() {
            // A change of the rules has lowered the lease.
            *account = HeldWindowLease::open(leased.lease.ceiling.max(usage.local_hits), serials);
        }
        let had_request = account.has_pending_request();
        match trigger {
            LeaseReviewTrigger::Recall { keep, preempts, .. } => {
                let needed = if preempts {
                    usage.local_hits
                } else {
                    usage.covered_count()
                };
                account.lower_ceiling(needed + keep, serials);
            }
            // The unused part of the lease is too small for any waiting request. No lease request is outstanding, so releasing
            // that part now invalidates no grant.
            _ if usage.demand.uncovered_hits > 0 && !had_request => {
                account.lower_ceiling(usage.covered_count(), serials);
            }
            _ => {}
        }
        let stored = cx.counters.lease(row);
        if stored.is_none_or(|lease| lease.ceiling != account.ceiling()) {
            leased.lease.ceiling = account.ceiling();
            cx.counters.set_lease(row, leased.lease);
            // Requests may have used the higher lease until now.
            leased.view.own = cx.counters.view(row).map_or(usage.local_hits, |view| view.own);
            usage = lease_usage_of(cx.counters, row, &leased);
        }
        let is_uncovered = usage.demand.uncovered_hits > 0;
        let must_request = account.needs_request(&usage)
            || match trigger {
                LeaseReviewTrigger::HitsCounted => {
                    !account.has_pending_request() && usage.demand.covered_hits == 0
                }
                LeaseReviewTrigger::Retry => is_uncovered,
                LeaseReviewTrigger::Recall { from, .. } => from == arbiter && is_uncovered,
                LeaseReviewTrigger::DemandChanged => false,
            };
        let recaller = match trigger {
            LeaseReviewTrigger::Recall { from, .. } if !(must_request && from == arbiter) => Some(from),
            _ => None,
        };
        if recaller == Some(arbiter) || trigger == LeaseReviewTrigger::Retry && !must_request {
            // The outstanding request will get no reply.
            account.cancel_request();
        }
        let reply = recaller.map(|to| (to, account.next_report(&usage, false, serials)));
        let request = must_request.then(|| (arbiter, account.next_report(&usage, true, serials)));
        holding.retransmissions += u32::from(trigger == LeaseReviewTrigger::Retry);
        let retry_at = cx.now.monotonic + backoff(cx.peers.retry_interval(arbiter), holding.retransmissions);
        let is_active =
            holding.held_lease.has_pending_request() || usage.demand.covered_hits > 0 || is_uncovered;
        let keeps_timer = trigger != LeaseReviewTrigger::Retry && (had_request || !must_request);
        let running = self.holdings.timer(&row).filter(|_| keeps_timer);
        self.holdings
            .set_timer(row, is_active.then(|| running.unwrap_or(retry_at)));
        for (to, report) in reply.into_iter().chain(request) {
            cx.peers.send(to, key, LeaseMessage::LeaseReport(report));
        }
    }

    /// Drops the tracking state of idle held leases. Each row keeps its ceiling, capped at the upper bound that an arbiter
    /// derives from the row's count.
    pub(crate) fn close_idle_held_leases(&mut self, cx: &mut LeaseContext<'_>) {
        let cutoff = cx.now.monotonic.saturating_sub(cx.peers.reply_timeout());
        while let Some((row, _)) = self.holdings.pop_idle(cutoff) {
            if let Some(leased) = cx.counters.leased_row(row, cx.now.wall) {
                let (ceiling, peer_hits) = (ceiling_without_ledger(cx.counters, &leased), 0);
                cx.counters.set_lease(row, Lease { ceiling, peer_hits });
            }
        }
    }
}
