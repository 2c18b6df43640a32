//! The limit and sync mode of each window.
//!
//! A change between `local` and `gossip` applies immediately, because both use the same counts. Bounded mode distributes tokens
//! once per window, according to the limit. If it is involved, a window keeps its policy until it ends, and changes take effect
//! at a window boundary.

use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{Period, RuleId, SyncMode, UnixMillis};

/// The limit and sync mode that apply to one window of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowPolicy {
    /// The most hits per key.
    pub limit: u64,
    /// The sync mode in which nodes enforce the limit.
    pub mode: SyncMode,
}

/// The policies of the windows of one (rule, period).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PolicySchedule {
    newest_policy: WindowPolicy,
    /// Windows that start after this time use `newest_policy`.
    newest_policy_starts_after: UnixMillis,
    /// The policies of windows that start at or before `newest_policy_starts_after`, oldest first. Holds at most
    /// [`EARLIER_POLICIES_MAX`] entries.
    earlier_policies: SmallVec<[EarlierPolicy; 1]>,
    /// Bounded windows that start before this time have lost their guarantee: see [`PolicySchedule::is_suspended`].
    pub(crate) suspended_before: UnixMillis,
    /// The window period if the rule has sliding windows, where each window's hits also count toward the next window.
    pub(crate) sliding_period: Option<Period>,
    /// The period, if usage is reported: every count is replicated, and each window is kept until the next one ends.
    pub(crate) report_period: Option<Period>,
    /// Whether individual keys can have a limit other than the policy's.
    pub(crate) has_per_key_limits: bool,
    pub(crate) row_role: RowRole,
}

/// The kind of value that the rows of a schedule count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowRole {
    /// Admitted hits.
    AdmittedHits,
    /// Hits of which some may have been refunded, or counted beyond the limit.
    RefundableHits,
    /// The rows count the costs that responses have reported. Admission is decided on a separate row, which counts provisional
    /// hits (holds).
    SettledCosts,
    /// The rows count provisional, refundable hits (holds) for the rule with this ID.
    HeldHitsOf(RuleId),
    /// The rows store companion data other than holds, such as refunds, for the rule with this ID.
    CompanionRowOf(RuleId),
}

/// The policy of windows that start at or before `until`, and after the `until` of the preceding entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct EarlierPolicy {
    policy: WindowPolicy,
    applies_until: UnixMillis,
}

/// The maximum number of earlier policies that a schedule keeps. A policy expires with its windows, so this bound is reached
/// only if the mode changes often and windows last a year.
const EARLIER_POLICIES_MAX: usize = 16;
/// The largest assumed clock skew. Policies are retained for windows that ended up to this long before a change.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(3600);

/// The time at which a policy takes effect, if bounded mode is involved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PolicyStart {
    /// The policy applies to windows that start after this time.
    pub(crate) from: UnixMillis,
    /// Whether all nodes know the policy. Until then, the lower of the old and new limits applies.
    pub(crate) is_agreed: bool,
}

impl PolicyStart {
    pub(crate) fn at(from: UnixMillis) -> Self {
        Self {
            from,
            is_agreed: true,
        }
    }
}

impl From<WindowPolicy> for PolicySchedule {
    fn from(policy: WindowPolicy) -> Self {
        Self {
            newest_policy: policy,
            newest_policy_starts_after: UnixMillis(0),
            earlier_policies: SmallVec::new(),
            suspended_before: UnixMillis(0),
            sliding_period: None,
            report_period: None,
            has_per_key_limits: false,
            row_role: RowRole::AdmittedHits,
        }
    }
}

impl WindowPolicy {
    fn is_bounded_mode(self) -> bool {
        self.mode == SyncMode::Bounded
    }

    /// Returns the higher of the two limits, with the mode that has the weaker guarantee.
    pub(crate) fn loosest(self, other: Self) -> Self {
        Self {
            limit: self.limit.max(other.limit),
            mode: self.mode.min(other.mode),
        }
    }
}

impl PolicySchedule {
    /// Returns the period, if its rows are kept during the next window.
    pub(crate) fn retained_period(&self) -> Option<Period> {
        self.sliding_period.or(self.report_period)
    }

    /// Returns this schedule's modes, with `limit` for every window.
    pub(crate) fn with_limit(&self, limit: u64) -> Self {
        let mut next = self.clone();
        next.newest_policy.limit = limit;
        for earlier in &mut next.earlier_policies {
            earlier.policy.limit = limit;
        }
        next
    }

    /// Returns whether the window that starts at `start` began in bounded mode, and has given up its guarantee.
    pub(crate) fn is_suspended(&self, start: UnixMillis) -> bool {
        start < self.suspended_before && self.scheduled_policy_at(start).is_bounded_mode()
    }

    /// Returns the time after which windows have the policy that was last set.
    pub(crate) fn newest_policy_starts_after(&self) -> UnixMillis {
        self.newest_policy_starts_after
    }

    /// Returns the mode that was last set.
    pub(crate) fn newest_mode(&self) -> SyncMode {
        self.newest_policy.mode
    }

    /// Returns the policy of the window that starts at `start`. A suspended window follows every change at once, like any window
    /// in gossip mode, but cannot return to bounded mode.
    #[inline]
    pub(crate) fn policy_at(&self, start: UnixMillis) -> WindowPolicy {
        if self.is_suspended(start) {
            return WindowPolicy {
                mode: self.newest_policy.mode.min(SyncMode::Gossip),
                ..self.newest_policy
            };
        }
        self.scheduled_policy_at(start)
    }

    #[inline]
    fn scheduled_policy_at(&self, start: UnixMillis) -> WindowPolicy {
        if start > self.newest_policy_starts_after {
            self.newest_policy
        } else {
            self.earlier_policy_at(start)
        }
    }

    #[cold]
    fn earlier_policy_at(&self, start: UnixMillis) -> WindowPolicy {
        let mut policies = self.earlier_policies.iter();
        let earlier = policies.find(|earlier| start <= earlier.applies_until);
        earlier.map_or(self.newest_policy, |earlier| earlier.policy)
    }

    /// Returns this schedule with `policy` for windows that start after `from`, or for all windows if bounded mode is not
    /// involved. Changes that were planned for after `from` are cancelled.
    pub(crate) fn with_policy_from(&self, policy: WindowPolicy, from: UnixMillis, period: Period) -> Self {
        if !policy.is_bounded_mode() && !self.newest_policy.is_bounded_mode() {
            return self.with_immediate_policy(policy);
        }
        let mut next = self.clone();
        next.earlier_policies
            .retain(|earlier| earlier.applies_until < from);
        let previous = self.scheduled_policy_at(from);
        if previous != policy {
            next.earlier_policies.push(EarlierPolicy {
                policy: previous,
                applies_until: from,
            });
        }
        let oldest = period.window_at(from.minus(CLOCK_SKEW_MAX)).start;
        next.earlier_policies
            .retain(|earlier| earlier.applies_until >= oldest);
        if next.earlier_policies.len() > EARLIER_POLICIES_MAX {
            let first = next.earlier_policies.remove(0);
            next.earlier_policies[0].policy = stricter_policy(first.policy, next.earlier_policies[0].policy);
        }
        next.newest_policy = policy;
        let last_policy = next.earlier_policies.last();
        next.newest_policy_starts_after = last_policy.map_or(UnixMillis(0), |last| last.applies_until);
        next
    }

    /// Like [`PolicySchedule::with_policy_from`], but changes nothing if `policy` is already the newest policy.
    pub(crate) fn with_policy_if_different(
        &self,
        mut policy: WindowPolicy,
        start: PolicyStart,
        period: Period,
    ) -> Self {
        if !start.is_agreed && policy.is_bounded_mode() {
            policy.limit = policy.limit.min(self.newest_policy.limit);
        }
        if self.newest_policy == policy {
            return self.clone();
        }
        self.with_policy_from(policy, start.from, period)
    }

    fn with_immediate_policy(&self, policy: WindowPolicy) -> Self {
        let mut next = self.clone();
        next.newest_policy = policy;
        let is_unbounded = |earlier: &&mut EarlierPolicy| !earlier.policy.is_bounded_mode();
        for earlier in next.earlier_policies.iter_mut().filter(is_unbounded) {
            earlier.policy = policy;
        }
        next
    }

    /// Returns whether any window that is current at `now`, or in the future, is in bounded mode.
    pub(crate) fn has_bounded_mode_window(&self, now: UnixMillis, period: Period) -> bool {
        let mut after = None;
        let any_earlier = self.earlier_policies.iter().any(|earlier| {
            let last = period.window_at(earlier.applies_until);
            let has_window = after.is_none_or(|after| last.start > after);
            after = Some(earlier.applies_until);
            earlier.policy.is_bounded_mode() && has_window && last.end > now
        });
        self.newest_policy.is_bounded_mode() || any_earlier
    }
}

/// Merges two policies into one for the windows of both: a bounded window stays bounded, and its limit is not raised.
fn stricter_policy(a: WindowPolicy, b: WindowPolicy) -> WindowPolicy {
    match (a.is_bounded_mode(), b.is_bounded_mode()) {
        (true, true) => WindowPolicy {
            limit: a.limit.min(b.limit),
            ..a
        },
        (true, false) => a,
        (false, _) => b,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const fn policy(limit: u64, mode: SyncMode) -> WindowPolicy {
        WindowPolicy { limit, mode }
    }

    const LOCAL_POLICY: WindowPolicy = policy(5, SyncMode::Local);
    const GOSSIP_POLICY: WindowPolicy = policy(5, SyncMode::Gossip);
    const BOUNDED_POLICY: WindowPolicy = policy(5, SyncMode::Bounded);

    fn policy_at_second(schedule: &PolicySchedule, seconds: u64) -> WindowPolicy {
        schedule.policy_at(UnixMillis(seconds * 1000))
    }

    fn change_policy_at_second(
        schedule: &PolicySchedule,
        policy: WindowPolicy,
        seconds: u64,
    ) -> PolicySchedule {
        schedule.with_policy_from(policy, UnixMillis(seconds * 1000), Period::Day)
    }

    #[test]
    fn without_bounded_a_change_holds_at_once_and_with_it_between_two_windows() {
        let gossip = PolicySchedule::from(GOSSIP_POLICY);
        let local = change_policy_at_second(&gossip, LOCAL_POLICY, 100);
        assert_eq!(
            (policy_at_second(&local, 0), policy_at_second(&local, 200)),
            (LOCAL_POLICY, LOCAL_POLICY)
        );
        let bounded = change_policy_at_second(&local, BOUNDED_POLICY, 100);
        assert_eq!(
            (policy_at_second(&bounded, 0), policy_at_second(&bounded, 100)),
            (LOCAL_POLICY, LOCAL_POLICY)
        );
        assert_eq!(bounded.policy_at(UnixMillis(100_001)), BOUNDED_POLICY);
        let raised = change_policy_at_second(
            &bounded,
            WindowPolicy {
                limit: 9,
                ..BOUNDED_POLICY
            },
            200,
        );
        assert_eq!(
            (
                policy_at_second(&raised, 200),
                policy_at_second(&raised, 201).limit
            ),
            (BOUNDED_POLICY, 9)
        );
        let back = change_policy_at_second(
            &change_policy_at_second(&raised, GOSSIP_POLICY, 300),
            LOCAL_POLICY,
            0,
        );
        let expected = [
            LOCAL_POLICY,
            LOCAL_POLICY,
            BOUNDED_POLICY,
            WindowPolicy {
                limit: 9,
                ..BOUNDED_POLICY
            },
            LOCAL_POLICY,
        ];
        assert_eq!(
            [0, 100, 101, 201, 301].map(|seconds| policy_at_second(&back, seconds)),
            expected
        );
    }

    #[test]
    fn a_change_that_is_called_off_before_it_holds_leaves_nothing() {
        let planned = change_policy_at_second(&PolicySchedule::from(GOSSIP_POLICY), BOUNDED_POLICY, 100);
        assert_eq!(
            change_policy_at_second(&planned, GOSSIP_POLICY, 98),
            PolicySchedule::from(GOSSIP_POLICY)
        );
        // Repeating the change does not postpone the time at which it takes effect.
        assert_eq!(change_policy_at_second(&planned, BOUNDED_POLICY, 105), planned);
    }

    #[test]
    fn a_schedule_is_bounded_while_an_open_or_coming_window_is() {
        let is_bounded = |schedule: &PolicySchedule, seconds: u64, period| {
            schedule.has_bounded_mode_window(UnixMillis(seconds * 1000), period)
        };
        let planned = change_policy_at_second(&PolicySchedule::from(GOSSIP_POLICY), BOUNDED_POLICY, 100);
        assert!(is_bounded(&planned, 10, Period::Second));
        let over = change_policy_at_second(&planned, GOSSIP_POLICY, 200);
        assert!(is_bounded(&over, 200, Period::Second) && !is_bounded(&over, 201, Period::Second));
        assert!(is_bounded(&over, 239, Period::Minute) && !is_bounded(&over, 240, Period::Minute));
        assert!(!is_bounded(&PolicySchedule::from(LOCAL_POLICY), 0, Period::Day));
    }

    proptest! {
        /// After any sequence of policy changes, a started bounded window stays bounded and its limit never rises. No window
        /// becomes bounded after it has started.
        #[test]
        fn a_started_window_keeps_what_was_promised_for_it(
            changes in proptest::collection::vec((0usize..3, 1u64..9, 0u64..40_000), 1..60),
        ) {
            let day = 86_400_000;
            let mut schedule = PolicySchedule::from(GOSSIP_POLICY);
            let mut now = 40 * day;
            for (mode, limit, later) in changes {
                let mode = [SyncMode::Local, SyncMode::Gossip, SyncMode::Bounded][mode];
                // Windows that started up to now, and are not over.
                let starts: Vec<u64> = (0..100).map(|n| now - n * day / 100).collect();
                let before: Vec<_> = starts.iter().map(|start| schedule.policy_at(UnixMillis(*start))).collect();
                now += later;
                schedule = schedule.with_policy_from(policy(limit, mode), UnixMillis(now), Period::Day);
                for (start, before) in starts.into_iter().zip(before) {
                    let after = schedule.policy_at(UnixMillis(start));
                    prop_assert!(before.is_bounded_mode() || !after.is_bounded_mode() || schedule.earlier_policies.len() == EARLIER_POLICIES_MAX);
                    prop_assert!(!before.is_bounded_mode() || after.is_bounded_mode() && after.limit <= before.limit);
                }
            }
            prop_assert!(schedule.earlier_policies.len() <= EARLIER_POLICIES_MAX);
        }
    }
}
