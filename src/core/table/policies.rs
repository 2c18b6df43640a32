//! What the rules of this node say about the windows of their periods, and what they said before.
//!
//! Rules and modes change while a window runs, and between its end and the moment that it is judged. So what was in force
//! before a change is remembered, with the time of the change.

use std::collections::HashMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use smallvec::SmallVec;
use weir_rules::{CompanionKind, Period, RuleId, UnixMillis, Window};

use super::schedule::{Policy, RowRole, Schedule};

/// By the (rule, period) that they are for.
type Schedules = HashMap<RuleId, Schedule>;
/// What was in force for each (rule, period) until some time, oldest first.
type History = HashMap<RuleId, SmallVec<[(UnixMillis, Schedule); 1]>>;

/// Changes remembered of each (rule, period). Only limits that change all day under windows of a month come to this.
const CHANGES_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Policies {
    current: ArcSwap<Schedules>,
    history: ArcSwap<History>,
}

impl Policies {
    /// Puts `next` in force at `now`, and remembers what it replaces. Called by one thread at a time.
    pub(super) fn replace(&self, next: Schedules, now: UnixMillis) {
        let previous = self.current.load();
        let mut history = History::clone(&self.history.load());
        history.retain(|rule, _| next.contains_key(rule));
        for (rule, schedule) in previous.iter() {
            if next.get(rule).is_some_and(|next| next != schedule) {
                let changes = history.entry(*rule).or_default();
                if changes.len() == CHANGES_MAX {
                    changes.remove(0);
                }
                changes.push((now, schedule.clone()));
            }
        }
        self.history.store(Arc::new(history));
        self.current.store(Arc::new(next));
    }

    /// What decides `window` of `rule`; `None` when this node has no such rule.
    pub(super) fn get(&self, rule: RuleId, window: Window) -> Option<Policy> {
        let current = self.current.load();
        current.get(&rule).map(|schedule| schedule.at(window.start))
    }

    /// Returns whether `rule` has a schedule that passes `test`.
    pub(super) fn matches(&self, rule: RuleId, test: impl FnOnce(&Schedule) -> bool) -> bool {
        self.current.load().get(&rule).is_some_and(test)
    }

    pub(super) fn role(&self, rule: RuleId) -> Option<RowRole> {
        self.current.load().get(&rule).map(|schedule| schedule.role)
    }

    /// What `window` of `rule` was decided by; where that changed meanwhile, the highest limit and the loosest mode that
    /// it had. `None` when this node has no such rule.
    pub(super) fn loosest(&self, rule: RuleId, window: Window) -> Option<Policy> {
        let (history, schedules) = (self.history.load(), self.current.load());
        let history = history.get(&rule).into_iter().flatten();
        let current = (UnixMillis(u64::MAX), schedules.get(&rule)?);
        let all = history.map(|(until, schedule)| (*until, schedule)).chain([current]);
        let mut since = UnixMillis(0);
        let overlapping = all.filter(|(until, _)| {
            let since = std::mem::replace(&mut since, *until);
            since < window.end && window.start <= *until
        });
        let policies = overlapping.map(|(_, schedule)| schedule.at(window.start));
        policies.reduce(Policy::loosest)
    }

    /// When the rows of a window cease to matter: with it, or under a rule whose windows slide or are reported, with the next one.
    pub(super) fn expiry(&self, rule: RuleId, window: Window) -> UnixMillis {
        if rule.companion_kind() == Some(CompanionKind::Metered) {
            // Its rule may be gone. The next month or day is at most an eighth longer.
            return window.end.plus(window.end.since(window.start) * 9 / 8);
        }
        let schedules = self.current.load();
        let next = |period: Period| period.window_at(window.end).end;
        if rule == RuleId::RESETS {
            // Of whichever rules have this window. What a client counted before it was reset must not come back.
            let sliding = schedules.values().filter_map(Schedule::retained_period);
            let same = sliding.filter(|period| period.window_at(window.start) == window);
            return same.map(next).max().unwrap_or(window.end);
        }
        let sliding = schedules.get(&rule).and_then(Schedule::retained_period);
        sliding.map_or(window.end, next)
    }

    /// The window before `window`, where that still counts.
    pub(super) fn window_before(&self, rule: RuleId, window: Window) -> Option<Window> {
        let period = self.current.load().get(&rule)?.sliding_period?;
        Some(period.window_before(window))
    }
}
