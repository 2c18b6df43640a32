//! Reports the usage of token buckets, concurrency limits, queues and bans in the same form as for windows: an amount used and
//! a limit.

use weir_core::decide::{Charge, Limiter, WindowState};
use weir_core::{Hits, KeyHash, LimitKind, Period, Rule, UnixMillis, WindowLimit};

use super::peer_state::{ClusterLoad, Survey};
use crate::views::{LimitView, rfc3339};

/// One key's usage of a token bucket, concurrency limit, queue or ban.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Occupancy {
    /// The index of the rule.
    pub(crate) rule_index: usize,
    pub(crate) key: KeyHash,
    /// The state of the limit; `None` for the rule's queue.
    pub(crate) state: Option<WindowState>,
    pub(crate) limit: u64,
    pub(crate) used: u64,
    /// The number of slots or queued requests on this node.
    used_locally: u64,
}

impl Occupancy {
    /// Returns the usage of `key` under `rule`, which is at `index`. `load` holds the key's requests on all nodes.
    pub(crate) fn read(
        limiter: &Limiter,
        (index, rule): (usize, &Rule),
        key: KeyHash,
        load: ClusterLoad,
        now: UnixMillis,
    ) -> Vec<Self> {
        let states = limit_states(limiter, index, key, rule.hits, now).into_iter();
        let from_states = states.filter(|state| !state.is_window()).map(|mut state| {
            // Include the usage that peers report. If this node has served no requests for the key, its bucket level is stale
            // and it does not know how many slots are in use.
            let reported = match () {
                () if state.is_bucket() => load.peer_tokens_used,
                () if state.is_concurrency() => load.peer_slots_used.saturating_add(load.local_slots_used),
                () => 0,
            };
            state.remaining = state.remaining.min(state.limit.saturating_sub(reported));
            let used = state.limit.saturating_sub(state.remaining);
            let slots = load.local_slots_used.min(used);
            Self {
                rule_index: index,
                key,
                state: Some(state),
                limit: state.limit,
                used,
                used_locally: if state.is_concurrency() { slots } else { 0 },
            }
        });
        let queue = rule.windows.iter().find(|limit| limit.kind() == LimitKind::Queue);
        let from_queue = queue.map(|queue| Self {
            rule_index: index,
            key,
            state: None,
            limit: queue.limit.hits(),
            used: load.local_queued_requests.max(load.peer_queued_requests),
            used_locally: load.local_queued_requests,
        });
        from_states.chain(from_queue).collect()
    }

    /// Calls `visit` for every bucket, concurrency limit and queue that is in use according to `survey`.
    pub(crate) fn for_each(limiter: &Limiter, survey: &Survey, now: UnixMillis, mut visit: impl FnMut(Self)) {
        let rules = limiter.rules();
        for (&(index, key), load) in &survey.loads {
            let Some(rule) = rules.get(index) else { continue };
            let all = Self::read(limiter, (index, rule), key, *load, now);
            all.into_iter().filter(|it| it.used > 0).for_each(&mut visit);
        }
    }

    pub(crate) fn remaining(&self) -> u64 {
        self.limit.saturating_sub(self.used)
    }

    /// Returns whether this limit would admit a request under `rule`. Always true for a queue.
    pub(crate) fn admits(&self, rule: &Rule) -> bool {
        match self.state {
            Some(state) if state.is_bucket() => state.remaining >= u64::from(rule.hits.get()),
            Some(state) => state.remaining > 0,
            // A full queue alone denies nothing, because a request is queued only after it exceeds another limit.
            None => true,
        }
    }

    /// Returns the capacity of the limit `changed`, if it is of the same kind as this limit.
    pub(crate) fn capacity_under_limit(&self, changed: WindowLimit) -> Option<u64> {
        match (changed.kind(), self.state) {
            (LimitKind::Bucket { burst }, Some(state)) if state.is_bucket() => Some(burst),
            (LimitKind::Concurrency, Some(state)) if state.is_concurrency() => Some(changed.limit.hits()),
            (LimitKind::Queue, None) => Some(changed.limit.hits()),
            _ => None,
        }
    }

    pub(crate) fn view(&self, rule: &Rule, now: UnixMillis) -> LimitView {
        let is_bucket = self.state.is_some_and(|state| state.is_bucket());
        let used_by_peers = self.used - self.used_locally;
        let period = self.state.map(|state| state.label());
        LimitView {
            rule: Some(rule.name.clone()),
            by: Some(rule.count_by.to_string()),
            key: self.key.to_string(),
            period: Some(period.unwrap_or_else(|| "queue".to_owned())),
            // Denials by these limits are counted per minute.
            window_start: rfc3339(Period::Minute.window_at(now).start),
            window_end: rfc3339(self.state.map_or(now, |state| state.window.end)),
            limit: Some(self.limit),
            own: self.used_locally,
            // A bucket does not record which node took its tokens.
            peers: if is_bucket { 0 } else { used_by_peers },
            total: self.used,
            remaining: Some(self.remaining()),
            ..LimitView::default()
        }
    }
}

/// Returns the state of each limit of `rule` for a request of `key` that costs `hits`. Counts nothing.
pub(super) fn limit_states(
    limiter: &Limiter,
    rule: usize,
    key: KeyHash,
    hits: Hits,
    now: UnixMillis,
) -> Vec<WindowState> {
    let decision = limiter.peek(&[Charge { rule, key, hits }], now);
    decision.windows.into_vec()
}
