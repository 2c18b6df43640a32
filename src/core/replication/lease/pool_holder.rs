//! This node as a holder of token buckets and concurrency limits: when it reports, and to whom.
//!
//! Reports that no request waits for are in the background. An arbiter gets only a window of those at a time, so they cannot
//! delay the others for long.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::limit::pool::{
    ANSWER_LASTS, Delivery, Pool, PoolGrant, PoolKey, PoolRecall, PoolReport, Shape, Sharing,
};
use crate::limit::{Counters, Now, RowKey};
use crate::replication::codec::LeaseMessage;
use crate::replication::log::OriginIndex;
use crate::replication::origin::OWN;

use super::pools::registers;
use super::table::Table;
use super::{Leases, backoff};

/// The state of [`Leases`] as a holder of pools.
#[derive(Default)]
pub(super) struct PoolHolder {
    holdings: Table<PoolKey, Holding>,
    /// The pools whose background reports wait for each arbiter.
    deferred: BTreeMap<OriginIndex, VecDeque<PoolKey>>,
}

/// A pool with an account.
struct Holding {
    arbiter: OriginIndex,
    /// Reports since the last grant.
    attempts: u32,
    is_deferred: bool,
    /// The standby that knows slots of this node, and their number.
    standby: Option<(OriginIndex, u64)>,
}

/// The reason for looking at a pool.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    Change,
    Tick,
    Timer,
    /// The arbiter has room for its deferred report, or its report has been withdrawn.
    Resume,
}

impl PoolHolder {
    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        self.holdings.poll_timeout()
    }
}

impl Leases {
    /// Reports the pools that requests wait for.
    pub(in crate::replication) fn handle_pool_changes(&mut self, counters: &Counters, now: Now) {
        for key in counters.pools().take_unreported(false) {
            self.review_pool(counters, key, Trigger::Change, now);
        }
    }

    pub(super) fn repeat_pool_reports(&mut self, counters: &Counters, now: Now) {
        for key in self.pools.holder.holdings.due(now.monotonic) {
            self.review_pool(counters, key, Trigger::Timer, now);
        }
    }

    /// Reports to new arbiters and standbys.
    pub(super) fn review_holdings(&mut self, counters: &Counters, now: Now) {
        for key in self.pools.holder.holdings.keys() {
            self.review_pool(counters, key, Trigger::Change, now);
        }
    }

    /// Replaces the reports of tokens that were queued before this node had read its socket. They can lack a grant, and an
    /// arbiter that has dropped its ledger during the stall would charge those tokens again.
    pub(super) fn renew_bucket_reports(&mut self, counters: &Counters, now: Now) {
        let is_outdated = |message: &LeaseMessage| matches!(message, LeaseMessage::PoolReport(report) if report.shape.is_bucket() && report.term > 0);
        for RowKey { rule, key, .. } in self.peers.withdraw(is_outdated) {
            self.review_pool(counters, PoolKey { rule, key }, Trigger::Resume, now);
        }
    }

    /// Sends the deferred reports that their arbiters have room for.
    pub(super) fn send_deferred(&mut self, counters: &Counters, now: Now) {
        if self.pools.holder.deferred.is_empty() {
            return;
        }
        for arbiter in Vec::from_iter(self.pools.holder.deferred.keys().copied()) {
            while self.peers.has_background_room(arbiter) {
                let holder = &mut self.pools.holder;
                let Some(key) = holder.deferred.get_mut(&arbiter).and_then(VecDeque::pop_front) else {
                    holder.deferred.remove(&arbiter);
                    break;
                };
                let holding = holder
                    .holdings
                    .get_mut(&key)
                    .filter(|holding| holding.arbiter == arbiter);
                if holding.is_some_and(|holding| std::mem::take(&mut holding.is_deferred)) {
                    self.review_pool(counters, key, Trigger::Resume, now);
                }
            }
        }
    }

    /// Sends the reports that are due, and sets the timer of the next.
    pub(super) fn review_pool(&mut self, counters: &Counters, key: PoolKey, trigger: Trigger, now: Now) {
        let has_account = counters.pools().with(key, None, |pool, sharing| {
            if sharing.is_shared() {
                pool.load(registers(counters, key), sharing, now.wall);
            }
            // No request updates an idle pool when the client's limit ends, and the arbiter closes no account with a larger burst.
            if trigger == Trigger::Timer
                && !pool.awaits_answer()
                && let Some(shape) = self.pools.shapes.of(key)
            {
                pool.update(shape, now.wall);
            }
            if pool.has_account() {
                self.review_account(counters, (key, pool, sharing), trigger, now);
            }
            let slots = pool.slots_beyond_implicit(sharing);
            self.update_standby(counters, (key, pool.shape()), slots, now);
            pool.has_account()
        });
        if has_account != Some(true) {
            self.pools.holder.holdings.remove(&key);
        }
    }

    /// Tells the standby of an arbiter about the `slots` that this node holds, and withdraws them from the previous one.
    fn update_standby(
        &mut self,
        counters: &Counters,
        (key, shape): (PoolKey, Shape),
        slots: Option<u64>,
        now: Now,
    ) {
        let Some(holding) = self.pools.holder.holdings.get_mut(&key) else {
            return;
        };
        let next = slots
            .filter(|_| holding.arbiter == OWN)
            .and_then(|slots| Some((self.peers.standby(key.key)?, slots)));
        let last = std::mem::replace(&mut holding.standby, next);
        let withdrawn = last.filter(|(node, _)| next.is_none_or(|next| next.0 != *node));
        for (node, slots) in withdrawn
            .map(|(node, _)| (node, 0))
            .into_iter()
            .chain(next.filter(|_| next != last))
        {
            let report = PoolReport {
                shape: Shape::slots(shape.capacity),
                serial: counters.pools().next_serial(),
                used: slots.min(shape.capacity).cast_signed(),
                ..PoolReport::default()
            };
            self.send_pool(node, key, LeaseMessage::PoolReport(report), now);
        }
    }

    fn review_account(
        &mut self,
        counters: &Counters,
        (key, pool, sharing): (PoolKey, &mut Pool, Sharing),
        trigger: Trigger,
        now: Now,
    ) {
        let (pools, holder, arbiter) = (
            counters.pools(),
            &mut self.pools.holder,
            self.peers.arbiter(key.key),
        );
        let holding = holder.holdings.get_or_insert(key, || Holding {
            arbiter,
            attempts: 0,
            is_deferred: false,
            standby: None,
        });
        if std::mem::replace(&mut holding.arbiter, arbiter) != arbiter {
            (holding.attempts, holding.is_deferred) = (0, false);
            pool.restart();
        }
        pool.set_local(arbiter == OWN, sharing);
        let mut is_due = match trigger {
            Trigger::Change | Trigger::Tick => pool.needs_report(trigger == Trigger::Tick),
            Trigger::Timer | Trigger::Resume => true,
        };
        let (is_retry, is_background) = (
            trigger == Trigger::Timer && pool.awaits_answer(),
            pool.is_background(),
        );
        holding.attempts += u32::from(is_retry);
        if is_due && is_background {
            if !self.peers.has_background_room(arbiter) {
                let deferred = holder.deferred.entry(arbiter).or_default();
                // The queue can outlast its pools. Beyond its bound, reports are sent regardless.
                if holding.is_deferred || deferred.len() < pools.capacity() {
                    deferred.extend((!std::mem::replace(&mut holding.is_deferred, true)).then_some(key));
                    pool.defer_report();
                    is_due = false;
                }
            }
            if is_due {
                self.peers.note_background(arbiter, now.monotonic);
            }
        } else if is_retry && !pool.is_parked() && !pool.needs_report(false) {
            is_due = self.peers.take_retry(arbiter, now.monotonic);
        }
        holding.is_deferred &= !is_due;
        let may_close = trigger != Trigger::Change;
        let report = is_due.then(|| pool.report(pools.next_serial(), may_close, sharing, now.wall));
        let interval = self.peers.retry_interval(arbiter);
        let timer = match () {
            () if holding.is_deferred => None,
            () if !pool.awaits_answer() => pool.close_after(),
            () if is_background => Some(backoff(interval.max(ANSWER_LASTS), holding.attempts)),
            () if pool.is_parked() => Some(backoff(interval, holding.attempts).max(ANSWER_LASTS)),
            () => Some(backoff(interval, holding.attempts)),
        };
        holder
            .holdings
            .set_timer(key, timer.map(|after| now.monotonic.saturating_add(after)));
        if let Some(report) = report {
            self.send_pool(arbiter, key, LeaseMessage::PoolReport(report), now);
        }
    }

    pub(super) fn handle_pool_grant(
        &mut self,
        counters: &Counters,
        key: PoolKey,
        grant: &PoolGrant,
        now: Now,
    ) {
        let delivery = match () {
            () if self.monitor.is_reading(now.monotonic) => Delivery::Void,
            () if self.peers.states_lag(OWN) => Delivery::Late,
            () => Delivery::Prompt,
        };
        let apply = |pool: &mut Pool, sharing| {
            pool.merge(registers(counters, key), now.wall);
            pool.handle_grant(grant, delivery, sharing, now.wall)
        };
        if counters.pools().with(key, None, apply) == Some(true) {
            if let Some(holding) = self.pools.holder.holdings.get_mut(&key) {
                holding.attempts = 0;
            }
            self.review_pool(counters, key, Trigger::Change, now);
        }
    }

    pub(super) fn handle_pool_recall(
        &mut self,
        counters: &Counters,
        from: OriginIndex,
        key: PoolKey,
        recall: PoolRecall,
        now: Now,
    ) {
        let (pools, is_arbiter) = (counters.pools(), from == self.peers.arbiter(key.key));
        // A change of arbiters opens a new account, which must come first.
        self.review_pool(counters, key, Trigger::Change, now);
        let answer = pools.with(key, Some((recall.shape, now.wall)), |pool, sharing| {
            if sharing.is_shared() {
                pool.handle_recall(is_arbiter.then_some(recall.round), sharing);
            }
            (!is_arbiter || !sharing.is_shared())
                .then(|| pool.report_to_other(pools.next_serial(), recall.round, now.wall))
        });
        // A full table has no pool for this key, so no request can use its lease.
        let empty = || PoolReport {
            shape: recall.shape,
            serial: pools.next_serial(),
            round: recall.round,
            ..PoolReport::default()
        };
        if let Some(report) = answer.unwrap_or_else(|| Some(empty())) {
            self.send_pool(from, key, LeaseMessage::PoolReport(report), now);
        }
        self.review_pool(counters, key, Trigger::Change, now);
    }
}
