//! Reads the rows of a usage report from the counter table (docs/internals/adr/0068).
//!
//! Each hit is counted in the client's meter row, which records usage for reports. It is usually also counted in the limit row,
//! which enforces the limit. Nodes up to version 0.4.0 write only limit rows. For each replica, the report therefore uses
//! whichever kind of row has more hits.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use weir_core::clients::{MeterTierAndLimit, family_id, tier_id};
use weir_core::decide::{Limiter, Rules};
use weir_core::readings::RowCounts;
use weir_core::table::RowRef;
use weir_core::{CompanionKind, KeyHash, Period, RowKey, RuleId, UnixMillis, Window};

use super::counter_rows::{CounterTableScanner, RowOwnerIndex};
use super::family::RuleFamily;
use crate::Node;

/// The maximum number of rows whose per-replica counts are fetched in one batch.
const BATCH_ROWS_MAX: usize = 1_000;

/// The usage of one client under one tier in one window.
#[derive(Clone)]
pub(crate) struct UsageEntry {
    pub(crate) key: KeyHash,
    /// The name of the tier or of the rule.
    pub(crate) tier: Arc<str>,
    pub(crate) period: Period,
    pub(crate) used: u64,
    pub(crate) limit: u64,
}

/// A counter row that contributes to a report: either a meter row, which records usage, or a limit row, which enforces a limit.
/// A client that was reset has several limit rows.
struct UsageCounterRow {
    /// The key of the meter row that this row belongs to.
    meter_key: RowKey,
    period: Period,
    row: RowRef,
    is_usage_meter: bool,
    is_bounded_mode: bool,
    /// The hits in `row`. Deduplication reduces this value to the hits that the report includes.
    hits: u64,
    /// The rule index of the client's tier according to the configuration.
    tier_index: Option<usize>,
}

/// Returns the usage of clients under `rule`, sorted by key. `window` selects the window to report for each period. A window
/// that contains the time `at` is treated as unfinished.
pub(crate) async fn read_usage(
    node: &Arc<dyn Node>,
    scanner: &CounterTableScanner,
    (rules, rule): (Rules, String),
    at: UnixMillis,
    window: impl Fn(Period) -> Option<Window> + Send + 'static,
    is_wanted: impl Fn(&Limiter, KeyHash) -> bool + Send + 'static,
) -> Vec<UsageEntry> {
    let scanned = scanner.run(node, move |limiter, _| {
        let mut source_rows = RuleFamily::find(&rules, &rule)
            .map_or_else(|_| Vec::new(), |it| source_rows(limiter, &rules, &it, window));
        source_rows.retain(|part| is_wanted(limiter, part.meter_key.key));
        source_rows
            .sort_unstable_by_key(|it| (it.meter_key.key, it.period, it.meter_key.rule, !it.is_usage_meter));
        (source_rows, rules, rule)
    });
    let (mut source_rows, rules, rule) = scanned.await;
    let mut rest = &mut source_rows[..];
    while let Some(last) = rest.get(BATCH_ROWS_MAX / 2).or(rest.last()) {
        let end = rest.partition_point(|part| part.meter_key.key <= last.meter_key.key);
        let (some, later) = rest.split_at_mut(end);
        let mut counts = Vec::new();
        for source_rows in some.chunks(BATCH_ROWS_MAX) {
            let rows = source_rows.iter().map(|part| part.row).collect();
            let mut found = node.row_counts(rows).await;
            found.resize(source_rows.len(), Vec::new());
            counts.append(&mut found);
        }
        let mut counts = counts.into_iter();
        let group_key = |row: &UsageCounterRow| (row.meter_key.key, row.period);
        for group in some.chunk_by_mut(|one, next| group_key(one) == group_key(next)) {
            deduplicate_hits(group, &mut counts);
        }
        rest = later;
    }
    let described = scanner.run(node, move |limiter, _| {
        let groups = source_rows.chunk_by(|one, next| one.meter_key == next.meter_key);
        let groups = groups.map(|source_rows| (source_rows, source_rows.iter().map(|it| it.hits).sum()));
        let groups = groups.filter(|(_, used)| *used > 0);
        RuleFamily::find(&rules, &rule)
            .map_or_else(|_| Vec::new(), |family| entries(limiter, &family, groups, at))
    });
    described.await
}

fn source_rows(
    limiter: &Limiter,
    rules: &Rules,
    family: &RuleFamily<'_>,
    window: impl Fn(Period) -> Option<Window>,
) -> Vec<UsageCounterRow> {
    let (clients, id) = (limiter.clients(), family_id(family.rule));
    let configured = family.members.iter().flat_map(|&(index, rule)| {
        let periods = clients.metered_periods(index).into_iter();
        periods.map(move |period| (index, rule, period))
    });
    let configured: Vec<_> = configured.collect();
    let meter_of = |row: RuleId| row.companion(CompanionKind::ServedHits);
    let with_window = |period| Some((period, window(period)?));
    let meters = configured.iter();
    let meters =
        meters.map(|&(index, rule, period)| (meter_of(rule.id(period)), (Some(index), with_window(period))));
    let mut meters: HashMap<_, _> = meters.collect();
    let owners = RowOwnerIndex::for_windows(limiter, rules, configured.into_iter());
    let mut source_rows = Vec::new();
    limiter.counters().for_each_live(|row, view| {
        let found = view.key;
        let is_meter = found.rule.companion_row_kind() == Some(CompanionKind::ServedHits);
        let owner = owners.get(&found, last_millisecond(found.window));
        if !is_meter && owner.is_none() {
            return;
        }
        let meter = RowKey {
            rule: meter_of(found.rule),
            key: owner.map_or(found.key, |owner| owner.key),
            ..found
        };
        // If the meter's tier or period was removed from the configuration, use the label that was recorded for it.
        let recorded = || {
            let label = clients.tier_or_period_label(id, meter.rule);
            (None, label.and_then(|it| with_window(it.parse().ok()?)))
        };
        if let (index, Some((period, wanted))) = *meters.entry(meter.rule).or_insert_with(recorded)
            && wanted == found.window
        {
            source_rows.push(UsageCounterRow {
                meter_key: meter,
                period,
                row,
                is_usage_meter: is_meter,
                is_bounded_mode: view.bounded,
                hits: view.total(),
                tier_index: owner.map(|owner| owner.rule_index).or(index),
            });
        }
    });
    source_rows
}

/// Adjusts the hits in `source_rows` so that no hit is counted twice. All rows belong to one client and period. `counts` yields
/// the per-replica counts of each row.
fn deduplicate_hits(source_rows: &mut [UsageCounterRow], counts: &mut impl Iterator<Item = RowCounts>) {
    let mut by_replica = BTreeMap::<_, [Vec<(usize, u64)>; 2]>::new();
    for (at, (part, counts)) in source_rows.iter_mut().zip(counts).enumerate() {
        // The row's total can exceed the sum of its per-replica counts. The difference is hits from before an eviction, which
        // belong to no replica. In bounded mode, the difference is unspent tokens instead.
        let total = std::mem::take(&mut part.hits);
        let rest = total.saturating_sub(counts.iter().map(|count| count.admitted).sum());
        let rest = (!part.is_bounded_mode || counts.is_empty()).then_some((None, rest));
        let counts = counts.into_iter();
        let counts = counts.map(|count| (Some(count.replica), count.admitted));
        for (replica, hits) in counts.chain(rest) {
            by_replica.entry(replica).or_default()[usize::from(part.is_usage_meter)].push((at, hits));
        }
    }
    let sum = |rows: &[(usize, u64)]| rows.iter().map(|(_, hits)| hits).sum::<u64>();
    for [limits, meters] in by_replica.into_values() {
        let prefers_limits = sum(&limits) > sum(&meters);
        for (at, hits) in if prefers_limits { limits } else { meters } {
            source_rows[at].hits += hits;
        }
    }
}

/// Builds a usage entry, including the tier and the limit, for each of `groups`. For a finished window, the recorded tier and
/// limit are used.
fn entries<'p>(
    limiter: &Limiter,
    family: &RuleFamily<'_>,
    groups: impl Iterator<Item = (&'p [UsageCounterRow], u64)>,
    at: UnixMillis,
) -> Vec<UsageEntry> {
    let (clients, id) = (limiter.clients(), family_id(family.rule));
    let members = family.members.iter();
    let tiers = members.map(|(index, rule)| (tier_id(rule), (Some(*index), Arc::<str>::from(&*rule.name))));
    let mut tiers: HashMap<_, _> = tiers.collect();
    let ids: HashMap<_, _> = tiers.iter().map(|(id, (index, _))| (*index, *id)).collect();
    let entry = |(source_rows, used): (&[UsageCounterRow], u64)| {
        let (part, index) = (source_rows.first()?, source_rows.last()?.tier_index);
        let (RowKey { key, window, .. }, period) = (part.meter_key, part.period);
        let terms = clients.meter_tier_and_limit(id, &part.meter_key);
        let terms = terms.filter(|_| part.is_usage_meter);
        let tier = terms.map(|it| it.tier).or_else(|| ids.get(&index).copied());
        let tier = tier.unwrap_or(part.meter_key.rule);
        let removed = || {
            let name = clients.tier_or_period_label(id, tier);
            let name = name.unwrap_or_else(|| format!("{}/{tier}", family.rule.name));
            (None, name.into())
        };
        let (index, tier) = tiers.entry(tier).or_insert_with(removed).clone();
        let limit_time = last_millisecond(window).min(at);
        let limit = match (terms, index) {
            (Some(MeterTierAndLimit { limit, .. }), _) if window.end <= at || index.is_none() => Some(limit),
            _ => index.and_then(|index| clients.limit_at(index, period, key, limit_time)),
        };
        Some(UsageEntry {
            key,
            tier,
            period,
            used,
            limit: limit.unwrap_or(0),
        })
    };
    let mut entries: Vec<_> = groups.filter_map(entry).collect();
    entries.sort_by(|a, b| (a.key, &a.tier, a.period).cmp(&(b.key, &b.tier, b.period)));
    // Merge duplicate entries. A tier has two meter rows if it shared its rule's counters for part of the window.
    entries.dedup_by(|next, previous| {
        let is_same = (next.key, &next.tier, next.period) == (previous.key, &previous.tier, previous.period);
        if is_same {
            (previous.used, previous.limit) = (previous.used + next.used, previous.limit.max(next.limit));
        }
        is_same
    });
    entries
}

fn last_millisecond(window: Window) -> UnixMillis {
    window.end.minus(Duration::from_millis(1))
}

#[cfg(test)]
mod tests {
    use weir_core::readings::RowCount;
    use weir_core::replica::{Generation, ReplicaId};
    use weir_core::{GossipSendThresholds, SyncMode};

    use super::*;

    #[test]
    fn the_hits_of_a_replica_without_meters_count_once_beside_those_above_a_limit() {
        let limiter = Limiter::new(Vec::new(), SyncMode::Gossip, GossipSendThresholds::default(), 64);
        let (period, now) = (Period::Month, UnixMillis(1_700_000_000_000));
        let meter = RowKey {
            rule: RuleId(1),
            window: period.window_at(now),
            key: KeyHash(1),
        };
        let row = limiter.counters().find_or_insert(&meter, now).unwrap();
        let mut source_rows = [true, false, false].map(|is_meter| UsageCounterRow {
            meter_key: meter,
            period,
            row,
            is_usage_meter: is_meter,
            is_bounded_mode: false,
            hits: 0,
            tier_index: None,
        });
        let count = |&(generation, admitted): &(u64, u64)| RowCount {
            replica: ReplicaId {
                node: "a".parse().unwrap(),
                generation: Generation(generation),
            },
            is_own: false,
            admitted,
            granted: 0,
        };
        // Generation 1 writes no meter row. Generation 2 serves 100 hits, of which the limit rows count 4 before a reset and 5
        // after it.
        let rows: [&[_]; 3] = [&[(2, 100)], &[(1, 6), (2, 4)], &[(1, 1), (2, 5)]];
        let mut counts = rows.into_iter().map(|row| row.iter().map(count).collect());
        deduplicate_hits(&mut source_rows, &mut counts);
        assert_eq!(source_rows.map(|part| part.hits), [100, 6, 1]);
    }
}
