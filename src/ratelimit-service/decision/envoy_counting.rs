//! Counts the descriptors of a `ShouldRateLimit` call independently, within Envoy's timeout.
//!
//! Hits that may be within the limit go through the ordinary decision, in which leases and tokens enforce the limit. Denied
//! hits are counted too, but only once the counted hits plus the denied hits exceed the limit. Counting them earlier would deny
//! other calls that hold or wait for the remaining quota.

#![expect(clippy::disallowed_methods, reason = "a shell: waits end by the real clock")]

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

use tokio::time::Instant;
use weir_core::decide::{Adjustment, Charge, Decision, Outcome, SyncAction};
use weir_core::{Hits, KeyHash, UnixMillis};
use weir_node::WaitBudget;
use weir_telemetry::clock::wall_clock;

use super::state::Evaluator;
use crate::LEASE_WAIT_MAX;

/// The part of [`LEASE_WAIT_MAX`] that a call may spend waiting for the peers' counts after a process pause.
const WAIT_AFTER_PAUSE_MAX: Duration = Duration::from_millis(5);
/// All waits of a call in gossip mode end within this time. Envoy's timeout is 20 ms, and includes the network.
const CALL_TOTAL_WAIT_MAX: Duration = Duration::from_millis(12);
/// The delays, in milliseconds, between attempts to count denied hits. In total, they are longer than the timeout for a peer.
const COUNT_RETRY_DELAYS_MS: [u64; 6] = [10, 20, 40, 80, 160, 320];
/// Replication is woken before its next tick each time that this many descriptors have been counted. Without this, at 10,000
/// calls per second, each tick would process 1,000 changed counters and delay calls on the same core by almost a millisecond.
pub(crate) const DESCRIPTORS_PER_GOSSIP_WAKE: u64 = 128;

/// The cap on the hits of one descriptor. It exceeds every limit that envoyproxy/ratelimit supports.
const DESCRIPTOR_HITS_MAX: u64 = 1 << 32;

/// The operation that one descriptor performs on its counter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CounterUpdate {
    pub(crate) rule_index: usize,
    pub(crate) key: KeyHash,
    /// A limit from the request that replaces the rule's limit.
    pub(crate) limit: Option<u32>,
    pub(crate) action: CounterAction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CounterAction {
    AddHits(u64),
    /// Checks the limit without counting. A count of exactly the limit passes.
    CheckOnly,
    RefundHits(u64),
}

/// The result of a [`CounterUpdate`].
pub(crate) struct CounterUpdateResult {
    pub(crate) key: KeyHash,
    /// The decision, which is a denial if the descriptor is over its limit.
    pub(crate) decision: Decision,
    /// The cluster's count in the tightest window, which can exceed the limit.
    pub(crate) count: u64,
}

impl CounterAction {
    pub(crate) fn hits(self) -> u64 {
        match self {
            Self::AddHits(hits) | Self::RefundHits(hits) => hits,
            Self::CheckOnly => 0,
        }
    }
}

impl CounterUpdateResult {
    pub(crate) fn is_over_limit(&self) -> bool {
        self.decision.outcome != Outcome::Admitted
    }
}

impl Evaluator {
    /// Applies `updates`, and returns their results in the same order.
    ///
    /// If `stop_increment` is `Some` and any descriptor is over its limit, the other descriptors are checked but not counted.
    /// `Some(true)` means that a descriptor without a counter is already known to be over its limit.
    pub(crate) async fn count_each(
        self: &Arc<Self>,
        updates: Vec<CounterUpdate>,
        stop_increment: Option<bool>,
    ) -> Vec<CounterUpdateResult> {
        let (evaluator, started) = (Arc::clone(self), Instant::now());
        let mut counting =
            Box::pin(async move { evaluator.count_all(updates, stop_increment, started).await });
        // Most calls complete on the first poll. A call that must wait continues in a separate task, so that its hits count
        // even if Envoy cancels the call.
        let counts = match poll_fn(|context| Poll::Ready(counting.as_mut().poll(context))).await {
            Poll::Ready(counts) => counts,
            Poll::Pending => tokio::spawn(counting).await.expect("counting does not panic"),
        };
        let due = counts.iter().map(|counted| counted.decision.due);
        let due = due.fold(self.sync_action_for_load(counts.len() as u64), SyncAction::max);
        if let Some(announcement) = self.decider.start_gossip_flush(due) {
            let time_left = CALL_TOTAL_WAIT_MAX.saturating_sub(started.elapsed());
            announcement.wait_until_sent_within(time_left).await;
        }
        counts
    }

    fn sync_action_for_load(&self, descriptors: u64) -> SyncAction {
        let before = self.descriptors_counted.fetch_add(descriptors, Relaxed);
        let is_due = before % DESCRIPTORS_PER_GOSSIP_WAKE + descriptors >= DESCRIPTORS_PER_GOSSIP_WAKE;
        if is_due { SyncAction::Wake } else { SyncAction::No }
    }

    async fn count_all(
        &self,
        mut updates: Vec<CounterUpdate>,
        stop_increment: Option<bool>,
        started: Instant,
    ) -> Vec<CounterUpdateResult> {
        let charges = updates.iter().map(|update| update.charge_for(Hits::ONE));
        let budget = WaitBudget::without_queuing(WAIT_AFTER_PAUSE_MAX, LEASE_WAIT_MAX);
        self.decider.resync(charges, budget).await;
        if let Some(is_any_over) = stop_increment {
            self.skip_increments_if_over_limit(&mut updates, is_any_over);
        }
        if let [update] = *updates {
            return vec![self.apply(update, started).await];
        }
        // All descriptors wait for their leases at the same time.
        let pending = updates.iter().map(|it| Box::pin(self.apply(*it, started)));
        let mut pending: Vec<_> = pending.collect();
        let mut counts: Vec<_> = updates.iter().map(|_| None).collect();
        poll_fn(|context| {
            let all = pending.iter_mut().zip(&mut counts);
            for (applying, counted) in all.filter(|(_, counted)| counted.is_none()) {
                if let Poll::Ready(result) = applying.as_mut().poll(context) {
                    *counted = Some(result);
                }
            }
            let is_done = counts.iter().all(Option::is_some);
            if is_done { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        counts.into_iter().flatten().collect()
    }

    /// Implements `STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT`.
    fn skip_increments_if_over_limit(&self, updates: &mut [CounterUpdate], is_any_over: bool) {
        let would_exceed = |update: &CounterUpdate| {
            let CounterUpdateResult { decision, .. } = self.check_without_counting(update);
            let hits = update.action.hits();
            let is_full = decision.windows.iter().any(|state| state.remaining < hits);
            !matches!(update.action, CounterAction::RefundHits(_))
                && (is_full || decision.outcome != Outcome::Admitted)
        };
        let exceeding: Vec<_> = updates.iter().map(would_exceed).collect();
        if is_any_over || exceeding.contains(&true) {
            let fitting = updates.iter_mut().zip(exceeding).filter(|(_, exceeds)| !exceeds);
            for (update, _) in
                fitting.filter(|(update, _)| matches!(update.action, CounterAction::AddHits(_)))
            {
                update.action = CounterAction::CheckOnly;
            }
        }
    }

    async fn apply(&self, update: CounterUpdate, started: Instant) -> CounterUpdateResult {
        match update.action {
            CounterAction::CheckOnly => self.check_without_counting(&update),
            CounterAction::AddHits(hits) => self.add_hits(&update, hits, started).await,
            CounterAction::RefundHits(hits) => {
                let mut counted = self.adjust_counter(&update, Adjustment::Refund(hits));
                counted.decision.outcome = Outcome::Admitted;
                counted
            }
        }
    }

    async fn add_hits(&self, update: &CounterUpdate, hits: u64, started: Instant) -> CounterUpdateResult {
        let hits = hits.min(DESCRIPTOR_HITS_MAX);
        let Some(cost) = u32::try_from(hits).ok().and_then(Hits::try_new) else {
            return self.adjust_counter(update, Adjustment::Count(hits));
        };
        let (limiter, charges) = (self.limiter(), [update.charge_for(cost)]);
        let now = self.apply_limit_override(update);
        // The call as a whole has already waited for the peers' counts after any process pause.
        let budget =
            WaitBudget::without_queuing(Duration::ZERO, LEASE_WAIT_MAX.saturating_sub(started.elapsed()));
        let mut decision = self.decider.decide_without_slots(&charges, now, budget).await;
        if decision.outcome == Outcome::Admitted {
            let tightest = decision.windows.iter().min_by_key(|state| state.remaining);
            let count = tightest.map_or(0, |state| state.limit.saturating_sub(state.remaining));
            let key = update.key;
            return CounterUpdateResult { key, decision, count };
        }
        let now = self.apply_limit_override(update);
        if !limiter.exceeds_counted(update.rule_index, update.key, hits, now) {
            self.count_denied_hits_later(*update, hits, now);
            let checked = self.check_without_counting(update);
            return CounterUpdateResult { decision, ..checked };
        }
        let counted = self.adjust_counter(update, Adjustment::Count(hits));
        decision.due = decision.due.max(counted.decision.due);
        decision.created |= counted.decision.created;
        for (state, after) in decision.windows.iter_mut().zip(&counted.decision.windows) {
            state.remaining = state.remaining.min(after.remaining);
        }
        CounterUpdateResult { decision, ..counted }
    }

    /// Counts denied `hits` in a background task. The task first waits for the counts of the calls that had reserved the
    /// remaining quota at `now`. If those counts do not arrive, for example because a node has failed, the hits are counted
    /// after the last retry delay.
    fn count_denied_hits_later(&self, update: CounterUpdate, hits: u64, now: UnixMillis) {
        let decider = self.decider.clone();
        tokio::spawn(async move {
            let limiter = decider.limiter();
            for pause in COUNT_RETRY_DELAYS_MS {
                tokio::time::sleep(Duration::from_millis(pause)).await;
                if limiter.exceeds_counted(update.rule_index, update.key, hits, now) {
                    break;
                }
            }
            let usage = limiter.adjust(update.rule_index, update.key, Adjustment::Count(hits), now);
            drop(decider.start_gossip_flush(usage.due));
        });
    }

    fn check_without_counting(&self, update: &CounterUpdate) -> CounterUpdateResult {
        self.adjust_counter(update, Adjustment::Count(0))
    }

    /// Applies `change` to the counter regardless of the limit. The descriptor is reported as over its limit if the new count
    /// exceeds the limit.
    fn adjust_counter(&self, update: &CounterUpdate, change: Adjustment) -> CounterUpdateResult {
        let (limiter, now) = (self.limiter(), self.apply_limit_override(update));
        let usage = limiter.adjust(update.rule_index, update.key, change, now);
        let windows = usage.windows.iter().zip(usage.used.iter().copied()).enumerate();
        let fullest = windows.max_by_key(|(_, (state, used))| i128::from(*used) - i128::from(state.limit));
        let (outcome, count) = match fullest {
            Some((window, (state, used))) if used > state.limit => (Outcome::Denied { window }, used),
            Some((_, (_, used))) => (Outcome::Admitted, used),
            None => (Outcome::Admitted, 0),
        };
        let decision = Decision {
            outcome,
            windows: usage.windows,
            due: usage.due,
            created: usage.created,
            ..Decision::default()
        };
        let key = update.key;
        CounterUpdateResult { key, decision, count }
    }

    /// Sets the limit that applies to `update` in the current window, and returns the current time.
    fn apply_limit_override(&self, update: &CounterUpdate) -> UnixMillis {
        let (limiter, now) = (self.limiter(), wall_clock());
        limiter.state_limit(update.rule_index, update.key, update.limit.map(u64::from), now);
        now
    }
}

impl CounterUpdate {
    fn charge_for(&self, hits: Hits) -> Charge {
        let (rule, key) = (self.rule_index, self.key);
        Charge { rule, key, hits }
    }
}
