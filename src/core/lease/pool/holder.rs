//! This node as a holder of token buckets and concurrency limits: decides when to report, and to which node.

use weir_rules::UnixMillis;

use super::PoolKey;
use super::arbiter::{PoolLeases, registers, send_lease_message};
use super::message::{PoolGrant, PoolRecall, PoolReport};
use super::state::{ARBITER_REPLY_TTL, Pool, PoolSharing};
use crate::counters::Counters;
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::LOCAL;
use crate::lease::bucket::balance::PoolShape;
use crate::lease::peers::LeaseContext;
use crate::lease::peers::link::backoff;
use crate::lease::peers::peer_set::Peers;

/// The reporting state of a pool for which this node holds an explicit lease.
pub(crate) struct PoolReportingState {
    arbiter: OriginIndex,
    /// The number of reports sent since the last grant.
    unanswered_report_count: u32,
    /// The tokens that this node had spent when the arbiter last changed.
    spent_at_handover: i64,
    /// The standby that this node's slots were last reported to, and the number of those slots.
    slots_reported_to_standby: Option<(OriginIndex, u64)>,
}

/// The event that causes a pool to be reviewed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PoolReviewTrigger {
    PoolChanged,
    Tick,
    Timer,
}

/// Applies a new replicated level to the pool of `key`, if this node has one.
pub(crate) fn apply_new_level(counters: &Counters, key: PoolKey, now: UnixMillis) {
    counters.pools().with_pool(key, None, |pool, sharing| {
        if sharing.is_shared() {
            pool.handle_new_level(registers(counters, key), sharing, now);
        }
    });
}

impl PoolLeases {
    /// Sends the pending reports of one pool, and sets the timer for the next. Returns the serial number of a report to the arbiter.
    pub(crate) fn review(
        &mut self,
        cx: &mut LeaseContext<'_>,
        key: PoolKey,
        trigger: PoolReviewTrigger,
    ) -> Option<u64> {
        let mut serial = None;
        let has_account = cx.counters.pools().with_pool(key, None, |pool, sharing| {
            if sharing.is_shared() {
                pool.load(registers(cx.counters, key), sharing, cx.now.wall);
            }
            if pool.has_held_lease() {
                serial = self.review_held_lease(cx, (key, pool, sharing), trigger);
            }
            let slots = pool.slots_over_implicit_lease(sharing);
            self.report_slots_to_standby(cx.peers, cx.counters, (key, pool.shape()), slots);
            pool.has_held_lease()
        });
        if has_account != Some(true) {
            self.holdings.remove(&key);
        }
        serial
    }

    /// Reports the `slots` that this node holds as the key's arbiter to the standby (the next arbiter). Withdraws the report
    /// from the previous standby.
    fn report_slots_to_standby(
        &mut self,
        peers: &mut Peers,
        counters: &Counters,
        (key, shape): (PoolKey, PoolShape),
        slots: Option<u64>,
    ) {
        let Some(holding) = self.holdings.get_mut(&key) else {
            return;
        };
        let next = slots
            .filter(|_| holding.arbiter == LOCAL)
            .and_then(|slots| Some((peers.standby(key.key)?, slots)));
        let last = std::mem::replace(&mut holding.slots_reported_to_standby, next);
        let withdrawn = last.filter(|(node, _)| next.is_none_or(|next| next.0 != *node));
        let withdrawal = withdrawn.map(|(node, _)| (node, 0));
        for (node, slots) in withdrawal.into_iter().chain(next.filter(|_| next != last)) {
            let report = PoolReport {
                shape: PoolShape::slots(shape.capacity),
                serial: counters.pools().next_serial(),
                used_capacity: slots.min(shape.capacity).cast_signed(),
                ..PoolReport::default()
            };
            send_lease_message(peers, node, key, LeaseMessage::PoolReport(report));
        }
    }

    fn review_held_lease(
        &mut self,
        cx: &mut LeaseContext<'_>,
        (key, pool, sharing): (PoolKey, &mut Pool, PoolSharing),
        trigger: PoolReviewTrigger,
    ) -> Option<u64> {
        let arbiter = cx.peers.arbiter(key.key);
        let holding = self.holdings.get_or_insert(key, || PoolReportingState {
            arbiter,
            unanswered_report_count: 0,
            spent_at_handover: pool.charged_tokens,
            slots_reported_to_standby: None,
        });
        if std::mem::replace(&mut holding.arbiter, arbiter) != arbiter {
            holding.unanswered_report_count = 0;
            pool.reset_held_lease();
            // A slow node reads the replies too late, so every further arbiter would charge the same costs again.
            let reported = std::mem::replace(&mut holding.spent_at_handover, pool.spent());
            if cx.peers.is_local_node_lagging()
                && !cx.peers.is_leaving
                && (pool.charged_tokens..=pool.spent()).contains(&reported)
            {
                pool.charged_tokens = reported;
            }
        }
        let must_report =
            trigger == PoolReviewTrigger::Timer || pool.needs_report(trigger == PoolReviewTrigger::Tick);
        holding.unanswered_report_count +=
            u32::from(trigger == PoolReviewTrigger::Timer && pool.awaits_reply());
        let may_close = trigger != PoolReviewTrigger::PoolChanged;
        let report = must_report
            .then(|| pool.next_report(cx.counters.pools().next_serial(), may_close, sharing, cx.now.wall));
        let retry = backoff(cx.peers.retry_interval(arbiter), holding.unanswered_report_count);
        let timer = match () {
            () if !pool.awaits_reply() => pool.lease_close_delay(),
            () if pool.can_delay_reports() => Some(retry.max(ARBITER_REPLY_TTL)),
            () => Some(retry),
        };
        self.holdings
            .set_timer(key, timer.map(|after| cx.now.monotonic.saturating_add(after)));
        let report = report?;
        send_lease_message(cx.peers, arbiter, key, LeaseMessage::PoolReport(report));
        if trigger == PoolReviewTrigger::PoolChanged && pool.has_uncharged_costs_near_limit(sharing) {
            cx.peers.skip_batching();
        }
        Some(report.serial)
    }

    pub(crate) fn handle_grant(&mut self, cx: &mut LeaseContext<'_>, key: PoolKey, grant: &PoolGrant) {
        let apply = |pool: &mut Pool, sharing| {
            if !pool.shape().is_bucket() && grant.nanos_to_full > 0 {
                // Only the arbiter may have noticed that a node with slots has fallen silent.
                cx.counters.record_node_fault(cx.now.wall);
            }
            pool.merge_level(registers(cx.counters, key), cx.now.wall);
            pool.handle_grant(grant, sharing, cx.now.wall)
        };
        if cx.counters.pools().with_pool(key, None, apply) == Some(true) {
            if let Some(holding) = self.holdings.get_mut(&key) {
                holding.unanswered_report_count = 0;
            }
            self.review(cx, key, PoolReviewTrigger::PoolChanged);
        }
    }

    pub(crate) fn handle_recall(
        &mut self,
        cx: &mut LeaseContext<'_>,
        from: OriginIndex,
        key: PoolKey,
        recall: PoolRecall,
    ) {
        let (pools, is_arbiter) = (cx.counters.pools(), from == cx.peers.arbiter(key.key));
        // Review the pool first: if the arbiter has changed, a new held lease must be opened before the recall is applied.
        self.review(cx, key, PoolReviewTrigger::PoolChanged);
        let answer = pools.with_pool(key, Some((recall.shape, cx.now.wall)), |pool, sharing| {
            if sharing.is_shared() {
                pool.handle_recall(is_arbiter.then_some(recall.round), sharing);
            }
            (!is_arbiter || !sharing.is_shared())
                .then(|| pool.report_to_non_arbiter(pools.next_serial(), recall.round, cx.now.wall))
        });
        // A full table has no pool for this key, so no request can use its lease.
        let empty = || PoolReport {
            shape: recall.shape,
            serial: pools.next_serial(),
            recall_round: recall.round,
            ..PoolReport::default()
        };
        if let Some(report) = answer.unwrap_or_else(|| Some(empty())) {
            send_lease_message(cx.peers, from, key, LeaseMessage::PoolReport(report));
        }
        self.review(cx, key, PoolReviewTrigger::PoolChanged);
    }
}
