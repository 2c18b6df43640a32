//! The periods for which a rule or tier reports usage, and the IDs of their rows.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use weir_rules::{CompanionKind, KeyHash, Period, RowKey, Rule, RuleId, UnixMillis, Window};

use super::rule_settings::{family_id, tier_id};
use crate::decide::rules::window::CompiledWindow;
use crate::table::schedule::PolicySchedule;

/// A count of requests that a reported rule keeps in each window, for all its clients together.
#[derive(Clone, Copy)]
pub enum RequestTally {
    /// Requests that were admitted before their cost was known.
    Held = 1,
    /// Those whose cost has since reached its meter row.
    Settled = 2,
    /// Requests that only the limit rows count. The row shows that those rows are not the usage of its replicas.
    Unbilled = 3,
}

impl RequestTally {
    /// Returns the meter row of this count for the rule `family`.
    #[must_use]
    pub fn row(self, family: RuleId, window: Window) -> RowKey {
        RowKey {
            rule: family.companion(CompanionKind::ServedHits),
            window,
            key: KeyHash(self as u128),
        }
    }
}

/// The periods over which one rule or tier records usage for reports.
pub(crate) struct UsageMeter {
    pub(super) parent_rule: RuleId,
    pub(super) tier: RuleId,
    pub(super) rule_name: String,
    pub(super) periods: Vec<MeteredPeriod>,
    pub(crate) bill: Bill,
}

/// Identifies the meters of which only one counts a request.
#[derive(PartialEq, Eq)]
pub(crate) enum Bill {
    /// A rule and its tiers.
    Family(RuleId),
    /// The enforced rules of a `one_of` group, or its shadow rules.
    OneOf { group: String, is_shadow: bool },
}

pub(super) struct MeteredPeriod {
    pub(super) counter_id: RuleId,
    pub(super) period: Period,
    /// The limits of the rule's window for this period, if it has one.
    pub(super) limit_schedule: Option<PolicySchedule>,
    /// Whether this tier counts in the rows of its parent rule.
    pub(super) uses_parent_rows: bool,
    /// The end of the last window for which the usage report metadata (labels and limit) was recorded, in Unix milliseconds.
    pub(super) metadata_valid_until: AtomicU64,
}

impl UsageMeter {
    /// Creates the meters of `rule`, which has these `windows`, for `periods`.
    pub(crate) fn new(
        rule: &Rule,
        windows: &[CompiledWindow],
        periods: impl Iterator<Item = Period>,
    ) -> Self {
        let metered = |period| {
            let window = windows.iter().find(|it| it.period == period);
            let id = window.map_or_else(|| rule.id(period), |it| it.id);
            MeteredPeriod {
                counter_id: id.companion(CompanionKind::ServedHits),
                period,
                limit_schedule: window.map(|it| it.schedule.clone()),
                uses_parent_rows: id != rule.id(period),
                metadata_valid_until: AtomicU64::new(0),
            }
        };
        Self {
            parent_rule: family_id(rule),
            tier: tier_id(rule),
            rule_name: rule.name.clone(),
            periods: periods.map(metered).collect(),
            bill: match &rule.one_of {
                Some(group) => Bill::OneOf {
                    group: group.clone(),
                    is_shadow: rule.options.shadow,
                },
                None => Bill::Family(family_id(rule)),
            },
        }
    }

    /// Returns the time until which a usage report can include a request made at `now`.
    pub(super) fn reportable_until(&self, now: UnixMillis) -> UnixMillis {
        let until = |it: &MeteredPeriod| {
            let known = UnixMillis(it.metadata_valid_until.load(Relaxed));
            let end = if known > now {
                known
            } else {
                it.period.window_at(now).end
            };
            // Months and days vary in length.
            end.plus(it.period.nominal() * 9 / 8)
        };
        self.periods.iter().map(until).fold(now, UnixMillis::max)
    }
}
