//! The leases that this node holds: requests them for waiting requests, renews them, and gives them back.

use weir_rules::RowKey;

use super::WindowLeases;
use super::account::{Account, Usage};
use super::size::{self, Lease};
use crate::counters::Counters;
use crate::counters::lease_state::LeasedRow;
use crate::decide::Demand;
use crate::gossip::codec::{LeaseGrant, LeaseMessage, Verdict};
use crate::gossip::log::version_log::OriginIndex;
use crate::lease::peers::Context;
use crate::lease::peers::link::backoff;
use crate::table::{RowRef, RowView};

/// An account, and the state of its request.
pub(crate) struct Holding {
    account: Account,
    arbiter: OriginIndex,
    /// Retransmissions since the last answer.
    attempts: u32,
}

/// The reason for looking at a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trigger {
    /// Its waiting requests, its lease or its arbiter have changed.
    Demand,
    /// It has counted hits.
    Hits,
    /// Its timer has expired.
    Retry,
    /// An arbiter has sent [`Verdict::Recall`].
    Recall {
        from: OriginIndex,
        keep: u64,
        preempts: bool,
    },
}

/// Returns the lease of `reading`, lowered to the bound that an arbiter without a ledger derives from the count.
fn ceiling_without_ledger(counters: &Counters, reading: &LeasedRow) -> u64 {
    let most = size::upper_bound(reading.view.own, reading.room, counters.lead().of());
    reading.lease.ceiling.min(most)
}

fn usage_of(counters: &Counters, row: RowRef, reading: &LeasedRow) -> Usage {
    Usage {
        room: reading.room,
        count: reading.view.own,
        demand: counters.waiting().demand(row, reading.unused()),
    }
}

impl WindowLeases {
    /// `row`, which is not bounded, has counted hits here or on a peer.
    pub(crate) fn handle_count(&mut self, cx: &mut Context<'_>, row: RowRef, view: &RowView, is_own: bool) {
        if !cx.counters.is_leased(view.key.rule) {
            return;
        }
        if self.ledgers.has_timers() && self.ledgers.timer(&view.key).is_some() {
            self.unallocated.insert(view.key);
        }
        let may_be_low = is_own && view.own > 1 && !cx.counters.lead().is_free();
        if may_be_low || self.holdings.has_timers() && self.holdings.timer(&row).is_some() {
            let trigger = if is_own { Trigger::Hits } else { Trigger::Demand };
            self.review(cx, row, trigger);
        }
    }

    /// Requests wait for a lease of `row`.
    pub(crate) fn handle_demand(&mut self, cx: &mut Context<'_>, row: RowRef) {
        self.review(cx, row, Trigger::Demand);
    }

    /// Gives up all explicit leases, and the grants in transit.
    pub(crate) fn void_accounts(&mut self, counters: &Counters) {
        counters.revoke_leases();
        for row in self.holdings.keys() {
            if let Some(holding) = self.holdings.get_mut(&row) {
                holding.account = Account::open(0, &mut self.serials);
            }
        }
    }

    /// Applies a message of an arbiter, and wakes or denies the waiting requests.
    pub(crate) fn handle_grant(
        &mut self,
        cx: &mut Context<'_>,
        from: OriginIndex,
        key: RowKey,
        grant: LeaseGrant,
    ) {
        let row = cx.counters.find(&key);
        let Some((row, reading)) = row.and_then(|row| Some((row, cx.counters.leased_row(row, cx.now.wall)?)))
        else {
            if let Verdict::Recall { .. } = grant.verdict {
                // The rule is unknown here or in another mode, so no request uses a lease.
                let count = row
                    .and_then(|row| cx.counters.view(row))
                    .map_or(0, |view| view.own);
                let usage = Usage {
                    room: 0,
                    count,
                    demand: Demand::default(),
                };
                let report = Account::open(count, &mut self.serials).report(&usage, false, &mut self.serials);
                cx.peers.send(from, key, LeaseMessage::Report(report));
            }
            return;
        };
        if let Some(holding) = self.holdings.get_mut(&row)
            && holding.account.handle_grant(&grant)
        {
            holding.attempts = 0;
            let lease = Lease {
                ceiling: holding.account.lease(),
                others: grant.others,
            };
            cx.counters.set_lease(row, lease);
            let own = cx.counters.view(row).map_or(0, |view| view.own);
            let unused = lease.ceiling.saturating_sub(own);
            if let Verdict::Exhausted { most } = grant.verdict {
                cx.counters.waiting().remain(row, most.saturating_sub(own));
            }
            if lease.ceiling > reading.lease.ceiling {
                cx.counters.waiting().rights_came(row, unused);
            }
        }
        let trigger = match grant.verdict {
            Verdict::Recall { keep, preempts } => Trigger::Recall { from, keep, preempts },
            _ => Trigger::Demand,
        };
        self.review(cx, row, trigger);
    }

    /// Denies the waiting requests that the limit has no room for, and reports to the arbiter if necessary.
    pub(crate) fn review(&mut self, cx: &mut Context<'_>, row: RowRef, trigger: Trigger) {
        let nodes = cx.counters.lead().of();
        let is_recall = matches!(trigger, Trigger::Recall { .. });
        let reading = cx
            .counters
            .leased_row(row, cx.now.wall)
            .filter(|_| is_recall || !cx.counters.lead().is_free());
        let Some(reading) = reading else {
            // The row is gone, or leases no longer apply to it: the requests decide again.
            self.holdings.set_timer(row, None);
            return cx.counters.waiting().rights_came(row, u64::MAX);
        };
        cx.counters.waiting().remain(row, reading.left());
        let usage = usage_of(cx.counters, row, &reading);
        let is_low = size::is_low(
            usage.count,
            reading.lease.ceiling,
            reading.total(),
            reading.room,
            nodes,
        );
        let has_waiters = usage.demand.covered + usage.demand.uncovered > 0;
        if !(has_waiters || is_recall || is_low && trigger == Trigger::Hits) {
            if trigger == Trigger::Retry
                && let Some(holding) = self.holdings.get_mut(&row)
            {
                // An unanswered renewal is repeated with the next hit.
                holding.account.cancel_request();
            }
            let is_renewing = self
                .holdings
                .get(&row)
                .is_some_and(|holding| holding.account.has_request());
            if !is_renewing {
                self.holdings.set_timer(row, None);
            }
            return;
        }
        if trigger == Trigger::Retry && usage.demand.covered > 0 {
            cx.counters.waiting().rights_came(row, reading.unused());
        }
        self.report(cx, row, (reading, usage), trigger);
    }

    fn report(
        &mut self,
        cx: &mut Context<'_>,
        row: RowRef,
        (mut reading, mut usage): (LeasedRow, Usage),
        trigger: Trigger,
    ) {
        let (key, serials) = (reading.view.key, &mut self.serials);
        let arbiter = cx.peers.arbiter(key.key);
        let holding = self.holdings.touch(row, cx.now.monotonic, || Holding {
            account: Account::open(reading.lease.ceiling, serials),
            arbiter,
            attempts: 0,
        });
        if std::mem::replace(&mut holding.arbiter, arbiter) != arbiter {
            // This voids the outstanding request and the grants in transit. The new arbiter has no ledger.
            holding.account = Account::open(ceiling_without_ledger(cx.counters, &reading), serials);
            holding.attempts = 0;
        }
        let account = &mut holding.account;
        if reading.lease.ceiling.max(usage.count + usage.demand.covered) < account.lease()
            && cx.counters.lease(row).is_some()
        {
            // A change of the rules has lowered the lease.
            *account = Account::open(reading.lease.ceiling.max(usage.count), serials);
        }
        let had_request = account.has_request();
        match trigger {
            Trigger::Recall { keep, preempts, .. } => {
                let needed = if preempts { usage.count } else { usage.covered() };
                account.release(needed + keep, serials);
            }
            // The rest is too small for any waiting request, and giving it back now voids no grant.
            _ if usage.demand.uncovered > 0 && !had_request => account.release(usage.covered(), serials),
            _ => {}
        }
        if cx
            .counters
            .lease(row)
            .is_none_or(|lease| lease.ceiling != account.lease())
        {
            reading.lease.ceiling = account.lease();
            cx.counters.set_lease(row, reading.lease);
            // Requests may have used the higher lease until now.
            reading.view.own = cx.counters.view(row).map_or(usage.count, |view| view.own);
            usage = usage_of(cx.counters, row, &reading);
        }
        let lacks = usage.demand.uncovered > 0;
        let asks = account.needs_request(&usage)
            || match trigger {
                Trigger::Hits => !account.has_request() && usage.demand.covered == 0,
                Trigger::Retry => lacks,
                Trigger::Recall { from, .. } => from == arbiter && lacks,
                Trigger::Demand => false,
            };
        let recaller = match trigger {
            Trigger::Recall { from, .. } if !(asks && from == arbiter) => Some(from),
            _ => None,
        };
        if recaller == Some(arbiter) || trigger == Trigger::Retry && !asks {
            // No answer to an outstanding request is expected any more.
            account.cancel_request();
        }
        let answer = recaller.map(|to| (to, account.report(&usage, false, serials)));
        let request = asks.then(|| (arbiter, account.report(&usage, true, serials)));
        holding.attempts += u32::from(trigger == Trigger::Retry);
        let retry_at = cx.now.monotonic + backoff(cx.peers.retry_interval(arbiter), holding.attempts);
        let is_active = holding.account.has_request() || usage.demand.covered > 0 || lacks;
        let running = self
            .holdings
            .timer(&row)
            .filter(|_| trigger != Trigger::Retry && (had_request || !asks));
        self.holdings
            .set_timer(row, is_active.then(|| running.unwrap_or(retry_at)));
        for (to, report) in answer.into_iter().chain(request) {
            cx.peers.send(to, key, LeaseMessage::Report(report));
        }
    }

    /// Closes idle accounts. Their leases stay, within the bound that an arbiter derives from the count.
    pub(crate) fn close_idle_accounts(&mut self, cx: &mut Context<'_>) {
        let cutoff = cx.now.monotonic.saturating_sub(cx.peers.timeout());
        while let Some((row, _)) = self.holdings.pop_idle(cutoff) {
            if let Some(reading) = cx.counters.leased_row(row, cx.now.wall) {
                let ceiling = ceiling_without_ledger(cx.counters, &reading);
                cx.counters.set_lease(row, Lease { ceiling, others: 0 });
            }
        }
    }
}
