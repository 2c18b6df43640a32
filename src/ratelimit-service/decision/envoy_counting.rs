//! Counts the descriptors of a `ShouldRateLimit` call, each by itself, within Envoy's timeout.
//!
//! Hits that may fit take the ordinary decision, so leases and tokens protect the limit. Hits that are denied are then
//! counted beyond it, but only once the admitted hits leave no room for them. Counted any earlier, they would deny the calls
//! that hold or wait for the rest of the limit.

#![expect(clippy::disallowed_methods, reason = "a shell: waits end by the real clock")]

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

use tokio::time::Instant;
use weir_core::decide::{Adjustment, Charge, Decision, Due, Outcome};
use weir_core::{Hits, KeyHash, UnixMillis};
use weir_node::WaitBudget;
use weir_telemetry::clock::wall_clock;

use super::state::Judge;
use crate::LEASE_WAIT_MAX;

/// The part of [`LEASE_WAIT_MAX`] that a call may spend waiting for the peers' counts after a process pause.
const PAUSE_WAIT_MAX: Duration = Duration::from_millis(5);
/// All waits of a call in gossip mode end within this time. Envoy's timeout is 20 ms, and includes the network.
const WAITS_MAX: Duration = Duration::from_millis(12);
/// The pauses, in milliseconds, after which denied hits try again to be counted. Together they exceed the timeout of a peer.
const RECOUNT_PAUSES: [u64; 6] = [10, 20, 40, 80, 160, 320];
/// Replication is woken after this many descriptors. Left to its tick, it takes in 1,000 changed counters at a time at 10,000
/// calls per second, and calls on the same core wait almost a millisecond for that.
pub(crate) const DESCRIPTORS_PER_WAKE: u64 = 128;

/// More hits count as this many, which exceeds every limit of envoyproxy/ratelimit.
const HITS_MAX: u64 = 1 << 32;

/// What one descriptor asks of its counter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Demand {
    pub(crate) rule: usize,
    pub(crate) key: KeyHash,
    /// Replaces the limit of the rule.
    pub(crate) limit: Option<u32>,
    pub(crate) action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Add(u64),
    /// Counts nothing, and passes at exactly the limit.
    Check,
    Refund(u64),
}

/// The result of a [`Demand`].
pub(crate) struct Counted {
    pub(crate) key: KeyHash,
    /// Denied if the descriptor is over its limit.
    pub(crate) decision: Decision,
    /// The cluster's count in the tightest window, which can exceed the limit.
    pub(crate) count: u64,
}

impl Action {
    pub(crate) fn hits(self) -> u64 {
        match self {
            Self::Add(hits) | Self::Refund(hits) => hits,
            Self::Check => 0,
        }
    }
}

impl Counted {
    pub(crate) fn is_over(&self) -> bool {
        self.decision.outcome != Outcome::Admitted
    }
}

impl Judge {
    /// Applies `demands`, and returns their results in the same order.
    ///
    /// With `spare`, descriptors within their limit are only checked if another one is over. Its value says whether a
    /// descriptor without a counter is.
    pub(crate) async fn count_each(
        self: &Arc<Self>,
        demands: Vec<Demand>,
        spare: Option<bool>,
    ) -> Vec<Counted> {
        let (judge, started) = (Arc::clone(self), Instant::now());
        let mut counting = Box::pin(async move { judge.count_all(demands, spare, started).await });
        // Most calls need no wait. The others continue in a task of their own, so that their hits count even if Envoy
        // cancels the call.
        let counts = match poll_fn(|context| Poll::Ready(counting.as_mut().poll(context))).await {
            Poll::Ready(counts) => counts,
            Poll::Pending => tokio::spawn(counting).await.expect("counting does not panic"),
        };
        let due = counts
            .iter()
            .map(|counted| counted.decision.due)
            .fold(self.due_by_volume(counts.len() as u64), Due::max);
        if let Some(announcement) = self.decider.announce(due) {
            announcement
                .sent_within(WAITS_MAX.saturating_sub(started.elapsed()))
                .await;
        }
        counts
    }

    fn due_by_volume(&self, descriptors: u64) -> Due {
        let before = self.descriptors_counted.fetch_add(descriptors, Relaxed);
        if before % DESCRIPTORS_PER_WAKE + descriptors >= DESCRIPTORS_PER_WAKE {
            Due::Wake
        } else {
            Due::No
        }
    }

    async fn count_all(
        &self,
        mut demands: Vec<Demand>,
        spare: Option<bool>,
        started: Instant,
    ) -> Vec<Counted> {
        let charges = demands.iter().map(|demand| demand.charge(Hits::ONE));
        self.decider
            .resync(charges, WaitBudget::brief(PAUSE_WAIT_MAX, LEASE_WAIT_MAX))
            .await;
        if let Some(is_any_over) = spare {
            self.spare(&mut demands, is_any_over);
        }
        if let [demand] = *demands {
            return vec![self.apply(demand, started).await];
        }
        // All descriptors wait for their leases at the same time.
        let mut pending: Vec<_> = demands
            .iter()
            .map(|demand| Box::pin(self.apply(*demand, started)))
            .collect();
        let mut counts: Vec<_> = demands.iter().map(|_| None).collect();
        poll_fn(|context| {
            for (applying, counted) in pending
                .iter_mut()
                .zip(&mut counts)
                .filter(|(_, counted)| counted.is_none())
            {
                if let Poll::Ready(result) = applying.as_mut().poll(context) {
                    *counted = Some(result);
                }
            }
            if counts.iter().all(Option::is_some) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
        counts.into_iter().flatten().collect()
    }

    /// Implements `STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT`.
    fn spare(&self, demands: &mut [Demand], is_any_over: bool) {
        let would_exceed = |demand: &Demand| {
            let Counted { decision, .. } = self.check(demand);
            let is_full = decision
                .windows
                .iter()
                .any(|state| state.remaining < demand.action.hits());
            !matches!(demand.action, Action::Refund(_)) && (is_full || decision.outcome != Outcome::Admitted)
        };
        let exceeding: Vec<_> = demands.iter().map(would_exceed).collect();
        if is_any_over || exceeding.contains(&true) {
            let fitting = demands.iter_mut().zip(exceeding).filter(|(_, exceeds)| !exceeds);
            for (demand, _) in fitting.filter(|(demand, _)| matches!(demand.action, Action::Add(_))) {
                demand.action = Action::Check;
            }
        }
    }

    async fn apply(&self, demand: Demand, started: Instant) -> Counted {
        match demand.action {
            Action::Check => self.check(&demand),
            Action::Add(hits) => self.add(&demand, hits, started).await,
            Action::Refund(hits) => {
                let mut counted = self.adjust(&demand, Adjustment::Refund(hits));
                counted.decision.outcome = Outcome::Admitted;
                counted
            }
        }
    }

    async fn add(&self, demand: &Demand, hits: u64, started: Instant) -> Counted {
        let hits = hits.min(HITS_MAX);
        let Some(cost) = u32::try_from(hits).ok().and_then(Hits::try_new) else {
            return self.adjust(demand, Adjustment::Count(hits));
        };
        let (limiter, charges) = (self.limiter(), [demand.charge(cost)]);
        let now = self.state_limit(demand);
        // The pause check has already run for the whole call.
        let budget = WaitBudget::brief(Duration::ZERO, LEASE_WAIT_MAX.saturating_sub(started.elapsed()));
        let mut decision = self.decider.decide_without_slots(&charges, now, budget).await;
        if decision.outcome == Outcome::Admitted {
            let tightest = decision.windows.iter().min_by_key(|state| state.remaining);
            let count = tightest.map_or(0, |state| state.limit.saturating_sub(state.remaining));
            return Counted {
                key: demand.key,
                decision,
                count,
            };
        }
        let now = self.state_limit(demand);
        if !limiter.exceeds_counted(demand.rule, demand.key, hits, now) {
            self.count_later(*demand, hits, now);
            return Counted {
                decision,
                ..self.check(demand)
            };
        }
        let counted = self.adjust(demand, Adjustment::Count(hits));
        decision.due = decision.due.max(counted.decision.due);
        decision.created |= counted.decision.created;
        for (state, after) in decision.windows.iter_mut().zip(&counted.decision.windows) {
            state.remaining = state.remaining.min(after.remaining);
        }
        Counted { decision, ..counted }
    }

    /// Counts hits that were denied at `now` because other calls hold the rest of the limit, after those calls. If their counts
    /// do not arrive, as when a node has failed, the hits are counted after the last pause.
    fn count_later(&self, demand: Demand, hits: u64, now: UnixMillis) {
        let decider = self.decider.clone();
        tokio::spawn(async move {
            let limiter = decider.limiter();
            for pause in RECOUNT_PAUSES {
                tokio::time::sleep(Duration::from_millis(pause)).await;
                if limiter.exceeds_counted(demand.rule, demand.key, hits, now) {
                    break;
                }
            }
            let usage = limiter.adjust(demand.rule, demand.key, Adjustment::Count(hits), now);
            drop(decider.announce(usage.due));
        });
    }

    fn check(&self, demand: &Demand) -> Counted {
        self.adjust(demand, Adjustment::Count(0))
    }

    /// Changes the count regardless of the limit. The descriptor is over if the count then exceeds it.
    fn adjust(&self, demand: &Demand, change: Adjustment) -> Counted {
        let usage = self
            .limiter()
            .adjust(demand.rule, demand.key, change, self.state_limit(demand));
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
        Counted {
            key: demand.key,
            decision,
            count,
        }
    }

    /// Tells the limiter which limit applies to `demand` in the current window, and returns the current time.
    fn state_limit(&self, demand: &Demand) -> UnixMillis {
        let now = wall_clock();
        self.limiter()
            .state_limit(demand.rule, demand.key, demand.limit.map(u64::from), now);
        now
    }
}

impl Demand {
    fn charge(&self, hits: Hits) -> Charge {
        Charge {
            rule: self.rule,
            key: self.key,
            hits,
        }
    }
}
