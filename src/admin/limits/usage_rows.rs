//! Reads the rows of a usage report from the counter table (docs/internals/adr/0068).
//!
//! Usage is the content of the meter rows. Limit rows also hold allowances, inherited counts and failed logins, so they stand in
//! only where a replica wrote no meter rows: up to version 0.4.0, and before the rule had `report`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, StatusCode};
use weir_core::clients::{MeterTierAndLimit, family_id, tier_id};
use weir_core::decide::{Limiter, Rules};
use weir_core::replica::ReplicaId;
use weir_core::table::RowRef;
use weir_core::{CompanionKind, KeyHash, Period, RowKey, Rule, RuleId, UnixMillis, Window};
use weir_node::peers::incarnation;

use super::counter_rows::{CounterTableScanner, RowOwnerIndex};
use super::family::RuleFamily;
use crate::Node;
use crate::views::PeersView;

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
    /// The hits of `row` that the report includes.
    hits: u64,
    /// The rule index of the client's tier according to the configuration.
    tier_index: Option<usize>,
}

/// The hits of one replica, client and period, where the limit rows have more than the meter rows. Each entry has the index of
/// a [`UsageCounterRow`] and the replica's count in it.
#[derive(Default)]
struct UnmeteredHits {
    limits: Vec<(usize, u64)>,
    meters: Vec<(usize, u64)>,
}

/// Returns the usage of clients under `rule`, sorted by key. `window` selects the window to report for each period. A window
/// that contains the time `at` is treated as unfinished. The meters of `late_periods` started after their window.
pub(crate) async fn read_usage(
    node: &Arc<dyn Node>,
    scanner: &CounterTableScanner,
    (rules, rule): (Rules, String),
    at: UnixMillis,
    late_periods: &[Period],
    window: impl Fn(Period) -> Option<Window> + Send + 'static,
    is_wanted: impl Fn(&Limiter, KeyHash) -> bool + Send + 'static,
) -> Vec<UsageEntry> {
    let scanned = scanner.run(node, move |limiter, _| {
        let (mut source_rows, all_meters) = RuleFamily::find(&rules, &rule).map_or_else(
            |_| Default::default(),
            |it| source_rows(limiter, &rules, &it, window),
        );
        source_rows.retain(|part| is_wanted(limiter, part.meter_key.key));
        source_rows
            .sort_unstable_by_key(|it| (it.meter_key.key, it.period, it.meter_key.rule, !it.is_usage_meter));
        (source_rows, all_meters, rules, rule)
    });
    let (mut source_rows, all_meters, rules, rule) = scanned.await;
    let unmetered = find_unmetered_hits(&**node, &source_rows).await;
    let without_meters = replicas_without_counts(&**node, unmetered.keys().collect(), &all_meters).await;
    let predates_meter = |row: &UsageCounterRow| {
        late_periods.contains(&row.period)
            && row.tier_index.is_some_and(|index| {
                rules.get(index).is_some_and(limits_count_only_usage)
                    && node
                        .limiter()
                        .clients()
                        .metered_periods(index)
                        .contains(&row.period)
            })
    };
    let mut timely_periods = RuleFamily::find(&rules, &rule)
        .map(|family| node.limiter().clients().reported_periods(family.rule))
        .unwrap_or_default();
    timely_periods.retain(|period| !late_periods.contains(period));
    let members = node.peers();
    for (replica, all) in &unmetered {
        let is_gateway = is_known_gateway(&members, replica);
        for UnmeteredHits { limits, meters } in all {
            // A gateway without the report would have made the period late. The first meter row of a new gateway can
            // arrive after its limit rows, or after the scan.
            let writes_meters = is_gateway
                && limits
                    .iter()
                    .all(|(at, _)| timely_periods.contains(&source_rows[*at].period));
            if (!writes_meters && without_meters.contains(replica))
                || limits.iter().all(|(at, _)| predates_meter(&source_rows[*at]))
            {
                for &(at, hits) in meters {
                    source_rows[at].hits = source_rows[at].hits.saturating_sub(hits);
                }
                for &(at, hits) in limits {
                    source_rows[at].hits += hits;
                }
            }
        }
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

/// Returns the rows of the report, and all meter rows of the rule in any window.
fn source_rows(
    limiter: &Limiter,
    rules: &Rules,
    family: &RuleFamily<'_>,
    window: impl Fn(Period) -> Option<Window>,
) -> (Vec<UsageCounterRow>, Vec<RowRef>) {
    let (clients, id) = (limiter.clients(), family_id(family.rule));
    let configured = family.members.iter().flat_map(|&(index, rule)| {
        // A tier can have rows in the period of another, for example from before its billing day changed.
        let periods = clients
            .metered_periods(index)
            .into_iter()
            .chain(clients.reported_periods(rule));
        periods.map(move |period| (index, rule, period))
    });
    let configured: Vec<_> = configured.collect();
    let meter_of = |row: RuleId| row.companion(CompanionKind::ServedHits);
    let with_window = |period| Some((period, window(period)));
    let meters = configured.iter();
    let meters =
        meters.map(|&(index, rule, period)| (meter_of(rule.id(period)), (Some(index), with_window(period))));
    let mut meters: HashMap<_, _> = meters.collect();
    let owners = RowOwnerIndex::for_windows(limiter, rules, configured.into_iter());
    let mut source_rows = Vec::new();
    let mut all_meters = Vec::new();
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
        let (index, known) = *meters.entry(meter.rule).or_insert_with(recorded);
        if is_meter && (known.is_some() || found.rule == meter_of(id)) {
            all_meters.push(row);
        }
        if let Some((period, wanted)) = known
            && wanted == Some(found.window)
        {
            source_rows.push(UsageCounterRow {
                meter_key: meter,
                period,
                row,
                is_usage_meter: is_meter,
                hits: if is_meter { view.total() } else { 0 },
                tier_index: owner.map(|owner| owner.rule_index).or(index),
            });
        }
    });
    let periods = Vec::from_iter(
        meters
            .iter()
            .filter_map(|(id, (_, known))| Some((*id, known.as_ref()?.0))),
    );
    let mut copies = HashMap::new();
    source_rows.retain(|row| {
        !row.is_usage_meter
            || !*copies
                .entry(row.meter_key.rule)
                .or_insert_with(|| repeats_other_period(limiter, family, row, &periods))
    });
    (source_rows, all_meters)
}

/// Returns whether the meter of `row` repeats hits that its tier has under another billing day or time zone, as in the data of
/// version 0.5.0. `meters` lists the IDs and periods of the rule's meters.
fn repeats_other_period(
    limiter: &Limiter,
    family: &RuleFamily<'_>,
    row: &UsageCounterRow,
    meters: &[(RuleId, Period)],
) -> bool {
    let clients = limiter.clients();
    let id = family_id(family.rule);
    let Some(tier) = clients.tier_of_possible_copy(id, &row.meter_key) else {
        return false;
    };
    let is_alternative =
        |period: &Period| *period != row.period && period.unqualified() == row.period.unqualified();
    if let Some(&(index, _)) = family.members.iter().find(|(_, rule)| tier_id(rule) == tier) {
        let own = clients.metered_periods(index);
        return !own.contains(&row.period) && own.iter().any(is_alternative);
    }
    // The tier was removed. Its own period is the one with a recorded limit.
    let RowKey { window, key, .. } = row.meter_key;
    meters
        .iter()
        .filter(|(_, period)| is_alternative(period))
        .any(|&(rule, period)| {
            [window.start, last_millisecond(window)].into_iter().any(|time| {
                let window = period.window_at(time);
                let terms = clients.meter_tier_and_limit(id, &RowKey { rule, window, key });
                terms.is_some_and(|it| it.tier == tier && it.limit > 0)
            })
        })
}

/// Returns whether no version counts read-only checks or failed logins in the limit rows of `rule`.
fn limits_count_only_usage(rule: &Rule) -> bool {
    let hits = &rule.options.hits;
    let mut failures = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].into_iter();
    !rule.options.shadow
        && (!hits.has_status_filter()
            || failures.all(|it| hits.by_response(rule.hits, it, &HeaderMap::new()) == 0))
}

/// Compares the two kinds of `rows`, which are sorted by client and period, for each replica.
async fn find_unmetered_hits(
    node: &dyn Node,
    rows: &[UsageCounterRow],
) -> BTreeMap<ReplicaId, Vec<UnmeteredHits>> {
    let sum = |rows: &[(usize, u64)]| rows.iter().map(|(_, hits)| hits).sum::<u64>();
    let mut found = BTreeMap::<_, Vec<_>>::new();
    let mut of_client = BTreeMap::<_, UnmeteredHits>::new();
    let mut batch = Vec::new().into_iter();
    for (at, row) in rows.iter().enumerate() {
        if at % BATCH_ROWS_MAX == 0 {
            let next = rows[at..].iter().take(BATCH_ROWS_MAX).map(|it| it.row).collect();
            batch = node.row_counts(next).await.into_iter();
        }
        for count in batch.next().unwrap_or_default() {
            let hits = of_client.entry(count.replica).or_default();
            match row.is_usage_meter {
                true => hits.meters.push((at, count.admitted)),
                false => hits.limits.push((at, count.admitted)),
            }
        }
        if rows
            .get(at + 1)
            .is_none_or(|next| (next.meter_key.key, next.period) != (row.meter_key.key, row.period))
        {
            for (replica, hits) in std::mem::take(&mut of_client) {
                if sum(&hits.limits) > sum(&hits.meters) {
                    found.entry(replica).or_default().push(hits);
                }
            }
        }
    }
    found
}

/// Returns whether `replica` is one of `members`, and not an embedded node.
fn is_known_gateway(members: &PeersView, replica: &ReplicaId) -> bool {
    let mut members = members.peers.iter().chain([&members.this.node]);
    members.any(|member| member.admin_address.is_some() && member.incarnation() == incarnation(replica))
}

/// Returns those of `replicas` that have no count in any of `rows`.
async fn replicas_without_counts<'r>(
    node: &dyn Node,
    mut replicas: BTreeSet<&'r ReplicaId>,
    rows: &[RowRef],
) -> BTreeSet<&'r ReplicaId> {
    for batch in rows.chunks(BATCH_ROWS_MAX) {
        if replicas.is_empty() {
            break;
        }
        for count in node.row_counts(batch.to_vec()).await.iter().flatten() {
            replicas.remove(&count.replica);
        }
    }
    replicas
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
