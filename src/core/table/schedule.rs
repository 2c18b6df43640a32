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
pub struct Policy {
    /// The most hits per key.
    pub limit: u64,
    /// The sync mode in which nodes enforce the limit.
    pub mode: SyncMode,
}

/// The policies of the windows of one (rule, period).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Schedule {
    newest: Policy,
    /// The time after which new windows have the `newest` policy.
    newest_from: UnixMillis,
    /// The policies of windows that start at or before `from`: oldest first, at most [`EARLIER_POLICIES_MAX`].
    earlier_policies: SmallVec<[EarlierPolicy; 1]>,
    /// The period, if windows slide, so that each also counts toward the next.
    pub(crate) sliding_period: Option<Period>,
    /// The period, if usage is reported: every count is replicated, and each window is kept until the next one ends.
    pub(crate) report_period: Option<Period>,
    /// Whether individual keys can have a limit other than the policy's.
    pub(crate) has_key_limits: bool,
    pub(crate) role: RowRole,
}

/// The meaning of the rows of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowRole {
    /// Admitted hits.
    AdmittedHits,
    /// Hits of which some may have been refunded, or counted beyond the limit.
    Refundable,
    /// The costs that responses have reported. Requests are admitted by the row of their holds.
    SettledCosts,
    /// The holds of the rows of this ID. They are refundable.
    Holds(RuleId),
    /// Other companions of the rows of this ID.
    Companion(RuleId),
}

/// The policy of windows that start at or before `until`, and after the `until` of the preceding entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct EarlierPolicy {
    policy: Policy,
    until: UnixMillis,
}

/// The most earlier policies retained. They expire with their windows, so only frequent mode changes under year-long windows
/// reach this.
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

impl From<Policy> for Schedule {
    fn from(policy: Policy) -> Self {
        Self {
            newest: policy,
            newest_from: UnixMillis(0),
            earlier_policies: SmallVec::new(),
            sliding_period: None,
            report_period: None,
            has_key_limits: false,
            role: RowRole::AdmittedHits,
        }
    }
}

impl Policy {
    fn is_bounded(self) -> bool {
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

impl Schedule {
    /// Returns the period, if its rows are kept during the next window.
    pub(crate) fn retained_period(&self) -> Option<Period> {
        self.sliding_period.or(self.report_period)
    }

    /// Returns the policy of the window that starts at `start`.
    #[inline]
    pub(crate) fn at(&self, start: UnixMillis) -> Policy {
        if start > self.newest_from {
            self.newest
        } else {
            self.earlier_policy_at(start)
        }
    }

    #[cold]
    fn earlier_policy_at(&self, start: UnixMillis) -> Policy {
        let mut policies = self.earlier_policies.iter();
        let earlier = policies.find(|earlier| start <= earlier.until);
        earlier.map_or(self.newest, |earlier| earlier.policy)
    }

    /// Returns this schedule with `policy` for windows that start after `from`, or for all windows if bounded mode is not
    /// involved. Changes that were planned for after `from` are cancelled.
    pub(crate) fn change(&self, policy: Policy, from: UnixMillis, period: Period) -> Self {
        if !policy.is_bounded() && !self.newest.is_bounded() {
            return self.change_at_once(policy);
        }
        let mut next = self.clone();
        next.earlier_policies.retain(|earlier| earlier.until < from);
        let previous = self.at(from);
        if previous != policy {
            next.earlier_policies.push(EarlierPolicy {
                policy: previous,
                until: from,
            });
        }
        let oldest = period.window_at(from.minus(CLOCK_SKEW_MAX)).start;
        next.earlier_policies.retain(|earlier| earlier.until >= oldest);
        if next.earlier_policies.len() > EARLIER_POLICIES_MAX {
            let first = next.earlier_policies.remove(0);
            next.earlier_policies[0].policy = stricter(first.policy, next.earlier_policies[0].policy);
        }
        next.newest = policy;
        let last_policy = next.earlier_policies.last();
        next.newest_from = last_policy.map_or(UnixMillis(0), |last| last.until);
        next
    }

    /// Like [`Schedule::change`], but changes nothing if `policy` is already the newest policy.
    pub(crate) fn change_if_different(&self, mut policy: Policy, start: PolicyStart, period: Period) -> Self {
        if !start.is_agreed && policy.is_bounded() {
            policy.limit = policy.limit.min(self.newest.limit);
        }
        if self.newest == policy {
            return self.clone();
        }
        self.change(policy, start.from, period)
    }

    fn change_at_once(&self, policy: Policy) -> Self {
        let mut next = self.clone();
        next.newest = policy;
        let is_unbounded = |earlier: &&mut EarlierPolicy| !earlier.policy.is_bounded();
        for earlier in next.earlier_policies.iter_mut().filter(is_unbounded) {
            earlier.policy = policy;
        }
        next
    }

    /// Returns whether any window that is current at `now`, or in the future, is in bounded mode.
    pub(crate) fn is_bounded(&self, now: UnixMillis, period: Period) -> bool {
        let mut after = None;
        let any_earlier = self.earlier_policies.iter().any(|earlier| {
            let last = period.window_at(earlier.until);
            let has_window = after.is_none_or(|after| last.start > after);
            after = Some(earlier.until);
            earlier.policy.is_bounded() && has_window && last.end > now
        });
        self.newest.is_bounded() || any_earlier
    }
}

/// Merges two policies into one for the windows of both: a bounded window stays bounded, and its limit is not raised.
fn stricter(a: Policy, b: Policy) -> Policy {
    match (a.is_bounded(), b.is_bounded()) {
        (true, true) => Policy {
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

    const fn policy(limit: u64, mode: SyncMode) -> Policy {
        Policy { limit, mode }
    }

    const LOCAL: Policy = policy(5, SyncMode::Local);
    const GOSSIP: Policy = policy(5, SyncMode::Gossip);
    const BOUNDED: Policy = policy(5, SyncMode::Bounded);

    fn at(schedule: &Schedule, seconds: u64) -> Policy {
        schedule.at(UnixMillis(seconds * 1000))
    }

    fn change(schedule: &Schedule, policy: Policy, seconds: u64) -> Schedule {
        schedule.change(policy, UnixMillis(seconds * 1000), Period::Day)
    }

    #[test]
    fn without_bounded_a_change_holds_at_once_and_with_it_between_two_windows() {
        let gossip = Schedule::from(GOSSIP);
        let local = change(&gossip, LOCAL, 100);
        assert_eq!((at(&local, 0), at(&local, 200)), (LOCAL, LOCAL));
        let bounded = change(&local, BOUNDED, 100);
        assert_eq!((at(&bounded, 0), at(&bounded, 100)), (LOCAL, LOCAL));
        assert_eq!(bounded.at(UnixMillis(100_001)), BOUNDED);
        let raised = change(&bounded, Policy { limit: 9, ..BOUNDED }, 200);
        assert_eq!((at(&raised, 200), at(&raised, 201).limit), (BOUNDED, 9));
        let back = change(&change(&raised, GOSSIP, 300), LOCAL, 0);
        let expected = [LOCAL, LOCAL, BOUNDED, Policy { limit: 9, ..BOUNDED }, LOCAL];
        assert_eq!(
            [0, 100, 101, 201, 301].map(|seconds| at(&back, seconds)),
            expected
        );
    }

    #[test]
    fn a_change_that_is_called_off_before_it_holds_leaves_nothing() {
        let planned = change(&Schedule::from(GOSSIP), BOUNDED, 100);
        assert_eq!(change(&planned, GOSSIP, 98), Schedule::from(GOSSIP));
        // Heard of again, it holds when it was to hold.
        assert_eq!(change(&planned, BOUNDED, 105), planned);
    }

    #[test]
    fn a_schedule_is_bounded_while_an_open_or_coming_window_is() {
        let is_bounded = |schedule: &Schedule, seconds: u64, period| {
            schedule.is_bounded(UnixMillis(seconds * 1000), period)
        };
        let planned = change(&Schedule::from(GOSSIP), BOUNDED, 100);
        assert!(is_bounded(&planned, 10, Period::Second));
        let over = change(&planned, GOSSIP, 200);
        assert!(is_bounded(&over, 200, Period::Second) && !is_bounded(&over, 201, Period::Second));
        assert!(is_bounded(&over, 239, Period::Minute) && !is_bounded(&over, 240, Period::Minute));
        assert!(!is_bounded(&Schedule::from(LOCAL), 0, Period::Day));
    }

    proptest! {
        /// Whatever is changed, and however often: a bounded window stays bounded, its limit never rises, and
        /// no window becomes bounded after it started.
        #[test]
        fn a_started_window_keeps_what_was_promised_for_it(
            changes in proptest::collection::vec((0usize..3, 1u64..9, 0u64..40_000), 1..60),
        ) {
            let day = 86_400_000;
            let mut schedule = Schedule::from(GOSSIP);
            let mut now = 40 * day;
            for (mode, limit, later) in changes {
                let mode = [SyncMode::Local, SyncMode::Gossip, SyncMode::Bounded][mode];
                // Windows that started up to now, and are not over.
                let starts: Vec<u64> = (0..100).map(|n| now - n * day / 100).collect();
                let before: Vec<_> = starts.iter().map(|start| schedule.at(UnixMillis(*start))).collect();
                now += later;
                schedule = schedule.change(policy(limit, mode), UnixMillis(now), Period::Day);
                for (start, before) in starts.into_iter().zip(before) {
                    let after = schedule.at(UnixMillis(start));
                    prop_assert!(before.is_bounded() || !after.is_bounded() || schedule.earlier_policies.len() == EARLIER_POLICIES_MAX);
                    prop_assert!(!before.is_bounded() || after.is_bounded() && after.limit <= before.limit);
                }
            }
            prop_assert!(schedule.earlier_policies.len() <= EARLIER_POLICIES_MAX);
        }
    }
}
