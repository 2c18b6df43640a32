//! Reports the bounded windows that admit less than their limit, or that have lost their guarantee.

use std::collections::BTreeSet;
use std::time::Duration;

use weir_core::decide::DenialReason;
use weir_core::{Period, SyncMode, UnixMillis};
use weir_telemetry::problem::{Problem, join_names};

use super::Monitor;

/// The time that a node may need to take its share of a new window.
const SHARE_DELAY_MAX: Duration = Duration::from_secs(1);

impl Monitor {
    /// Returns the periods in whose current window this node depends on the allowance of its peers.
    pub(super) fn periods_without_share(&self, now: UnixMillis) -> BTreeSet<Period> {
        let windows = self.limiter.windows_without_share(now.minus(SHARE_DELAY_MAX));
        windows.into_iter().map(|(_, period)| period).collect()
    }

    /// Returns a note for the status while a switch to bounded mode does not apply to all current windows.
    #[must_use]
    pub fn pending_switch(&self, now: UnixMillis) -> Option<Problem> {
        let (set, rules) = (self.cluster.mode(), self.limiter.rules());
        let is_bounded =
            |start| start > set.from || set.bounded.is_some_and(|it| it.from < start && start <= it.until);
        let (mut names, mut until) = (BTreeSet::new(), None);
        for (_, rule) in rules
            .iter()
            .filter(|(_, it)| it.mode.is_none() && it.mode_in(set.mode) == SyncMode::Bounded)
        {
            for limit in rule
                .counted_windows()
                .filter(|it| !is_bounded(it.period.window_at(now).start))
            {
                names.insert(rule.name.clone());
                until = until.max(Some(limit.period.window_at(set.from).end));
            }
        }
        Some(Problem::BoundedModePending {
            until: until?.to_string(),
            rules: join_names(names.into_iter()),
        })
    }

    pub(super) fn bounded_mode_problems(&self, now: UnixMillis) -> Vec<Problem> {
        let mut problems = Vec::new();
        let denying = self.rules_without_allowance(now);
        let mut reduced = self.limiter.rules_with_lost_allowance(now);
        reduced.retain(|rule| !denying.contains(rule));
        if !reduced.is_empty() {
            let rules = join_names(reduced.into_iter());
            problems.push(Problem::AllowanceLost { rules });
        }
        if !denying.is_empty() {
            let rules = join_names(denying.into_iter());
            let awaited = self.cluster.awaited_addresses();
            problems.push(match awaited.is_empty() {
                true => Problem::NoAllowance { rules },
                false => Problem::NoAllowanceUntilAllAnswer {
                    rules,
                    addresses: join_names(awaited.iter().map(ToString::to_string)),
                },
            });
        }
        let suspended = self.limiter.suspended_rules(now);
        if !suspended.is_empty() {
            let rules = join_names(suspended.into_iter());
            problems.push(Problem::GuaranteeSuspended { rules });
        }
        problems
    }

    /// Returns the rules that have denied requests here, and have a window of which no live node holds a share. The denials
    /// alone prove nothing, because a restarted node gives the same reason to a client that has reached its limit.
    fn rules_without_allowance(&self, now: UnixMillis) -> BTreeSet<String> {
        let windows = self.limiter.windows_without_share(now.minus(SHARE_DELAY_MAX));
        let lacking: BTreeSet<_> = windows
            .into_iter()
            .filter(|(_, period)| self.cluster.peers_lack_share(*period))
            .map(|(rule, _)| rule)
            .collect();
        if lacking.is_empty() {
            return lacking;
        }
        let denials = self
            .sources
            .decision_counts
            .iter()
            .flat_map(|counts| counts.denials());
        denials
            .filter(|denial| denial.reason == Some(DenialReason::NoShare) && lacking.contains(&denial.rule))
            .map(|denial| denial.rule)
            .collect()
    }
}
