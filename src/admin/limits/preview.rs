//! The dry run of a limit change.
//!
//! A client would be denied if its peak demand exceeded the new limit, or if it has used up that limit now. The same test
//! is applied to the current limit and the same data, so a higher limit never denies more clients.

use std::collections::HashMap;
use std::sync::Arc;

use weir_core::clients::{ClientId, OverrideKind, family_id};
use weir_core::decide::Limiter;
use weir_core::{Algorithm, KeyHash, Rule, RuleId, UnixMillis, WindowLimit};
use weir_node::history::RETENTION;

use super::counter_rows::{CounterTableScanner, RowOwnerIndex, net_hits};
use super::history::peaks::{PeriodPeaks, RulePeaks};
use super::occupancy::Occupancy;
use super::peer_state::Survey;
use crate::views::{Accuracy, DryRunBaseline, DryRunLimit, DryRunView, rfc3339};
use crate::{AdminError, Node};

/// Counts the clients that one limit would deny.
struct Tally<'l> {
    limiter: &'l Limiter,
    now: UnixMillis,
    family: RuleId,
    changed: WindowLimit,
    view: DryRunLimit,
    /// Whether each client with a peak would be denied; `None` if its bounds allow both.
    verdicts: HashMap<KeyHash, Option<bool>>,
    /// Whether no client without a peak can exceed the limit.
    do_others_fit: bool,
}

/// Returns the effect that the limits in `windows` would have on the recent clients of `rule`.
///
/// # Errors
/// The rule no longer exists.
pub(crate) async fn preview(
    node: &Arc<dyn Node>,
    scanner: &CounterTableScanner,
    rule: &str,
    windows: Vec<WindowLimit>,
) -> Result<DryRunView, AdminError> {
    let rules = node.limiter().rules();
    let active = rules.iter().find(|(_, active)| active.name == rule);
    let (rule_index, active) =
        active.ok_or_else(|| AdminError::NotFound(format!("rule `{rule}` not found")))?;
    // Without peaks, the result is marked as a lower bound.
    let RulePeaks { periods, notes, .. } = RulePeaks::query(node, rule_index, active, RETENTION)
        .await
        .unwrap_or_default();
    let current = active.clone();
    let counted = scanner.run(node, move |limiter, now| {
        let replaced = windows
            .iter()
            .map(|changed| current.windows.iter().find(|it| it.replaces(*changed)));
        let limits = windows.iter().chain(replaced.clone().flatten());
        let mut tallies =
            Vec::from_iter(limits.map(|limit| Tally::new(limiter, &current, *limit, &periods, now)));
        add_current_usage(limiter, rule_index, &mut tallies, now);
        let mut baselines = tallies.split_off(windows.len()).into_iter().map(Tally::finish);
        let views = tallies
            .into_iter()
            .zip(replaced)
            .map(|(tally, replaced)| DryRunLimit {
                baseline: replaced.and_then(|_| baselines.next()).map(|it| DryRunBaseline {
                    window: it.counts.window,
                    would_be_denied: it.counts.would_be_denied,
                    accuracy: it.accuracy,
                }),
                ..tally.finish()
            });
        views.collect()
    });
    Ok(DryRunView {
        rule: rule.to_owned(),
        windows: active.windows.iter().map(ToString::to_string).collect(),
        changed: counted.await,
        notes,
    })
}

fn add_current_usage(limiter: &Limiter, rule_index: usize, tallies: &mut [Tally<'_>], now: UnixMillis) {
    let counters = limiter.counters();
    let rules = limiter.rules();
    let owners = RowOwnerIndex::new(limiter, &rules);
    let (read_level, mut survey) = (limiter.bucket_level_reader(now), Survey::default());
    counters.for_each_live(|_, row| {
        if read_level(&row).is_some_and(|(index, ..)| index == rule_index) {
            survey.add_bucket(rule_index, row.key.key);
        }
        let owner = owners.get(&row.key, now).filter(|_| row.key.window.end > now);
        let Some(owner) = owner.filter(|it| it.is_active_row && it.rule_index == rule_index) else {
            return;
        };
        let limit = limiter
            .clients()
            .limit_at(rule_index, owner.period, owner.key, now);
        for tally in tallies
            .iter_mut()
            .filter(|it| it.changed.is_window() && it.changed.period == owner.period)
        {
            tally.add_usage(
                owner.key,
                net_hits(counters, &row),
                limit,
                tally.limit_of(owner.key).limit.hits(),
            );
        }
    });
    survey.add_local_state(limiter, now);
    Occupancy::for_each(limiter, &survey, now, |usage| {
        for tally in tallies.iter_mut().filter(|_| usage.rule_index == rule_index) {
            if let Some(size) = usage.capacity_under_limit(tally.limit_of(usage.key)) {
                tally.add_usage(usage.key, usage.used, Some(usage.limit), size);
            }
        }
    });
}

impl<'l> Tally<'l> {
    fn new(
        limiter: &'l Limiter,
        rule: &Rule,
        changed: WindowLimit,
        periods: &[PeriodPeaks],
        now: UnixMillis,
    ) -> Self {
        let mut tally = Self {
            limiter,
            now,
            family: family_id(rule),
            changed,
            view: DryRunLimit::default(),
            verdicts: HashMap::new(),
            do_others_fit: false,
        };
        if let Some(period) = periods
            .iter()
            .find(|it| changed.is_window() && it.limit.period == changed.period)
        {
            tally.add_peaks(period, rule.options.algorithm);
        }
        tally
    }

    fn add_peaks(&mut self, period: &PeriodPeaks, algorithm: Algorithm) {
        // A sliding window overlaps two fixed ones.
        let overlap = if algorithm == Algorithm::Sliding { 2 } else { 1 };
        let fits =
            |at_most: Option<u64>, limit| at_most.is_some_and(|it| it.saturating_mul(overlap) <= limit);
        for client in &period.peaks.clients {
            let limit = self.limit_of(client.key).limit.hits();
            let exceeds = client.demand > limit.saturating_mul(period.limit_multiplier);
            self.verdicts.insert(
                client.key,
                (exceeds || fits(client.at_most, limit)).then_some(exceeds),
            );
        }
        self.do_others_fit = fits(period.peaks.others_at_most, self.changed.limit.hits());
        self.view.has_all_clients = period.peaks.others_at_most == Some(0);
        self.view.since = Some(rfc3339(period.since));
    }

    /// Returns the limit of `key` after the change, which does not affect a client limit.
    fn limit_of(&self, key: KeyHash) -> WindowLimit {
        let own = self
            .limiter
            .clients()
            .get(OverrideKind::Limits, ClientId::new(self.family, key), self.now);
        let mut own = own.into_iter().flat_map(|it| it.limits.0);
        let own = own.find(|it| it.replaces(self.changed) && it.period == self.changed.period);
        own.unwrap_or(self.changed)
    }

    fn add_usage(&mut self, key: KeyHash, used: u64, limit: Option<u64>, changed_limit: u64) {
        let counts = &mut self.view.counts;
        counts.denied += u64::from(limit.is_some_and(|limit| used >= limit));
        match self.verdicts.get_mut(&key) {
            Some(verdict) if used >= changed_limit => *verdict = Some(true),
            Some(_) => {}
            None => {
                counts.clients += 1;
                counts.would_be_denied += u64::from(used >= changed_limit);
            }
        }
    }

    fn finish(mut self) -> DryRunLimit {
        let counts = &mut self.view.counts;
        counts.window = self.changed.to_string();
        counts.clients += self.verdicts.len() as u64;
        counts.would_be_denied += self.verdicts.values().filter(|it| **it == Some(true)).count() as u64;
        let is_exact =
            counts.clients > 0 && self.do_others_fit && self.verdicts.values().all(Option::is_some);
        self.view.accuracy = match counts.would_be_denied {
            _ if is_exact => Accuracy::Exact,
            0 => Accuracy::Unknown,
            _ => Accuracy::AtLeast,
        };
        self.view
    }
}
