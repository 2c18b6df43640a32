//! This node as a holder of token buckets and concurrency limits: when it reports, and to whom.

use super::PoolKey;
use super::arbiter::{PoolLeases, registers, send};
use super::message::{PoolGrant, PoolRecall, PoolReport};
use super::state::{ANSWER_LASTS, Pool, Sharing};
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::OWN;
use crate::lease::bucket::balance::Shape;
use crate::lease::peers::link::backoff;
use crate::lease::peers::peer_set::Peers;
use crate::table::Counters;
use weir_rules::Now;

/// A pool with an account.
pub(crate) struct Holding {
    arbiter: OriginIndex,
    /// Reports since the last grant.
    attempts: u32,
    /// The standby that knows slots of this node, and their number.
    standby: Option<(OriginIndex, u64)>,
}

/// The reason for looking at a pool.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trigger {
    Change,
    Tick,
    Timer,
}

impl PoolLeases {
    /// Reports the pools that requests wait for.
    pub(crate) fn handle_changes(&mut self, peers: &mut Peers, counters: &Counters, now: Now) {
        for key in counters.pools().take_unreported(false) {
            self.review(peers, counters, key, Trigger::Change, now);
        }
    }

    /// Sends the reports that are due, and sets the timer of the next.
    pub(crate) fn review(
        &mut self,
        peers: &mut Peers,
        counters: &Counters,
        key: PoolKey,
        trigger: Trigger,
        now: Now,
    ) {
        let has_account = counters.pools().with(key, None, |pool, sharing| {
            if sharing.is_shared() {
                pool.load(registers(counters, key), sharing, now.wall);
            }
            // No request updates an idle pool when the client's limit ends, and the arbiter closes no account with a larger burst.
            if trigger == Trigger::Timer
                && !pool.awaits_answer()
                && let Some(shape) = self.shapes.of(key)
            {
                pool.update(shape, now.wall);
            }
            if pool.has_account() {
                self.review_account(peers, counters, (key, pool, sharing), trigger, now);
            }
            let slots = pool.slots_beyond_implicit(sharing);
            self.update_standby(peers, counters, (key, pool.shape()), slots);
            pool.has_account()
        });
        if has_account != Some(true) {
            self.holdings.remove(&key);
        }
    }

    /// Tells the standby of an arbiter about the `slots` that this node holds, and withdraws them from the previous one.
    fn update_standby(
        &mut self,
        peers: &mut Peers,
        counters: &Counters,
        (key, shape): (PoolKey, Shape),
        slots: Option<u64>,
    ) {
        let Some(holding) = self.holdings.get_mut(&key) else {
            return;
        };
        let next = slots
            .filter(|_| holding.arbiter == OWN)
            .and_then(|slots| Some((peers.standby(key.key)?, slots)));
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
            send(peers, node, key, LeaseMessage::PoolReport(report));
        }
    }

    fn review_account(
        &mut self,
        peers: &mut Peers,
        counters: &Counters,
        (key, pool, sharing): (PoolKey, &mut Pool, Sharing),
        trigger: Trigger,
        now: Now,
    ) {
        let arbiter = peers.arbiter(key.key);
        let holding = self.holdings.get_or_insert(key, || Holding {
            arbiter,
            attempts: 0,
            standby: None,
        });
        if std::mem::replace(&mut holding.arbiter, arbiter) != arbiter {
            holding.attempts = 0;
            pool.restart();
        }
        let is_due = trigger == Trigger::Timer || pool.needs_report(trigger == Trigger::Tick);
        holding.attempts += u32::from(trigger == Trigger::Timer && pool.awaits_answer());
        let may_close = trigger != Trigger::Change;
        let report =
            is_due.then(|| pool.report(counters.pools().next_serial(), may_close, sharing, now.wall));
        let retry = backoff(peers.retry_interval(arbiter), holding.attempts);
        let timer = match () {
            () if !pool.awaits_answer() => pool.close_after(),
            () if pool.is_parked() => Some(retry.max(ANSWER_LASTS)),
            () => Some(retry),
        };
        self.holdings
            .set_timer(key, timer.map(|after| now.monotonic.saturating_add(after)));
        if let Some(report) = report {
            send(peers, arbiter, key, LeaseMessage::PoolReport(report));
        }
    }

    pub(crate) fn handle_grant(
        &mut self,
        peers: &mut Peers,
        counters: &Counters,
        key: PoolKey,
        grant: &PoolGrant,
        now: Now,
    ) {
        let apply = |pool: &mut Pool, sharing| {
            pool.merge(registers(counters, key), now.wall);
            pool.handle_grant(grant, sharing, now.wall)
        };
        if counters.pools().with(key, None, apply) == Some(true) {
            if let Some(holding) = self.holdings.get_mut(&key) {
                holding.attempts = 0;
            }
            self.review(peers, counters, key, Trigger::Change, now);
        }
    }

    pub(crate) fn handle_recall(
        &mut self,
        peers: &mut Peers,
        counters: &Counters,
        from: OriginIndex,
        key: PoolKey,
        recall: PoolRecall,
        now: Now,
    ) {
        let (pools, is_arbiter) = (counters.pools(), from == peers.arbiter(key.key));
        // A change of arbiters opens a new account, which must come first.
        self.review(peers, counters, key, Trigger::Change, now);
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
            send(peers, from, key, LeaseMessage::PoolReport(report));
        }
        self.review(peers, counters, key, Trigger::Change, now);
    }
}
