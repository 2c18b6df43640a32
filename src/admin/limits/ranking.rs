//! The ranking of the most used limits in the cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use weir_core::clients::{CounterQuery, SurveyQuery, is_request_rule, parent_rule_name};
use weir_core::decide::Limiter;
use weir_core::table::{RowRef, RowView};
use weir_core::{CountBy, KeyHash, RuleId, UnixMillis};

use super::actions::actions_by_rule;
use super::counter_rows::{CounterTableScanner, RowOwner, RowOwnerIndex, net_hits, row_view};
use super::family::RuleFamily;
use super::occupancy::{Occupancy, limit_states};
use super::peer_counters::PeerCounters;
use super::peer_state::{ClusterLoad, DenialCounts, Survey};
use super::usage_report;
use crate::Node;
use crate::views::{ClusterRanking, ClusterRow, LimitView, RankedView};

/// The usage value that represents 100% of a limit, in parts per million.
const FULL_USAGE_PPM: u64 = 1_000_000;

/// The bucket levels that are read beyond the length of a ranking. They make up for levels that a reset has made obsolete.
const EXTRA_LEVELS: usize = 200;

/// The order of a ranking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SortOrder {
    /// Sorts by the number of hits.
    Hits,
    /// Sorts by the used fraction of the limit, then by denials, then by hits.
    UsedFraction,
}

/// The sort key of an entry; the highest is shown first.
type UsageSortKey = (u64, u64, u64);

impl SortOrder {
    /// Returns the sort key of an entry. `limit` is `None` for a rule that only other nodes have.
    fn rank(self, used: u64, limit: Option<u64>, denials: impl FnOnce() -> u64) -> UsageSortKey {
        let share = |limit: u64| match used >= limit {
            true => FULL_USAGE_PPM,
            false => (u128::from(used) * u128::from(FULL_USAGE_PPM) / u128::from(limit)) as u64,
        };
        match self {
            Self::Hits => (0, 0, used),
            Self::UsedFraction => (limit.map_or(0, share), denials(), used),
        }
    }
}

/// An entry of the ranking, before the client's name and the per-node counts are added.
struct RankedEntry {
    rank: UsageSortKey,
    /// The rule index and the client's key.
    rule_and_client_key: Option<(usize, KeyHash)>,
    row: Option<(RowRef, RowView)>,
    view: LimitView,
    is_shadow: bool,
    denials: DenialCounts,
}

/// Returns the `max_rows` most used windows, buckets, concurrency limits and queues. Bans rank as fully used.
pub(crate) async fn rank_most_used_limits(
    node: &Arc<dyn Node>,
    scanner: &CounterTableScanner,
    max_rows: usize,
    order: SortOrder,
) -> ClusterRanking {
    let question = SurveyQuery {
        top_key_count: u16::try_from(2 * max_rows).unwrap_or(u16::MAX),
        ..SurveyQuery::default()
    };
    let has_service = node
        .limiter()
        .rules()
        .iter()
        .any(|(_, it)| is_request_rule(&it.name));
    let (mut survey, counters) = tokio::join!(Survey::from_peers(&**node, question), async {
        match has_service {
            true => PeerCounters::fetch(&**node, CounterQuery::MostUsed).await,
            false => PeerCounters::default(),
        }
    });
    survey.counters = counters;
    let scanned = scanner.run(node, move |limiter, now| {
        let rank_without_denials = |used, limit| {
            let (share, _, used) = order.rank(used, Some(limit), || 0);
            (share, used)
        };
        survey.add_local_denials(limiter, now);
        // The lowest level is on top. A bucket can have a level in each of two windows.
        let (read_level, mut levels) = (limiter.bucket_level_reader(now), BinaryHeap::new());
        let add_level = |row: &RowView| {
            let Some((index, used, burst)) = read_level(row) else {
                return;
            };
            let entry = (Reverse(rank_without_denials(used, burst)), index, row.key.key);
            if levels.len() < 2 * max_rows + EXTRA_LEVELS {
                levels.push(entry);
            } else if let Some(mut lowest) = levels.peek_mut().filter(|lowest| entry < **lowest) {
                *lowest = entry;
            }
        };
        let (live_rows, mut entries) = top_windows(limiter, &survey, now, (max_rows, order), add_level);
        for (_, index, key) in levels {
            survey.add_bucket(index, key);
        }
        let omitted = survey.add_top_local_loads(limiter, max_rows, &rank_without_denials, now);
        let (live_usages, usages) = top_occupancies(limiter, &survey, now, (max_rows, order));
        entries.extend(usages);
        entries.sort_by_key(|entry| Reverse(entry.rank));
        entries.truncate(max_rows);
        (survey, live_rows + live_usages + omitted, entries)
    });
    let (mut survey, live_keys, entries) = scanned.await;
    let answered = survey.responders.clone();
    let clients = entries.iter().filter_map(|entry| entry.rule_and_client_key);
    survey.find_client_names(node, clients.collect()).await;
    let rows = entries.iter().filter_map(|entry| Some(entry.row?.0)).collect();
    let mut counts = node.row_counts(rows).await.into_iter();
    let (limiter, mut limits) = (node.limiter(), Vec::new());
    for entry in entries {
        let (client, row, mut view) = (entry.rule_and_client_key, entry.row, entry.view);
        if let Some((_, row)) = row {
            let counted = row_view(limiter.counters(), &row, counts.next().unwrap_or_default());
            (view.own, view.peers, view.total) = (counted.own, counted.peers, counted.total);
            view.replicas = counted.replicas;
        }
        let key = client.map(|(_, key)| key).or(row.map(|(_, row)| row.key.key));
        view.name = key.and_then(|key| survey.name(limiter, key));
        if !is_limit_superseded(&**node, client, &view) {
            if let Some((_, row)) = row {
                survey.counters.complete(limiter, &row.key, &mut view);
            }
            let rules = limiter.rules();
            let rule = client.and_then(|(index, _)| rules.get(index));
            let admits = Some(has_room(&view, rule.map_or(1, |it| it.hits.get().into())));
            let ranked = RankedView {
                counted: view,
                shadow: entry.is_shadow,
                denied_here: entry.denials.local,
            };
            let denied = entry.denials.cluster_total;
            limits.push(ClusterRow {
                ranked,
                denied,
                admits,
            });
        }
    }
    ClusterRanking {
        node_id: Some(node.peers().this.node.node_id),
        live_keys,
        limits,
        rules: node.rules(),
        answered,
        reports: usage_report::available_reports(limiter),
        money_rules: money_rule_names(&**node),
        actions: actions_by_rule(limiter, node.now()),
    }
}

/// Returns whether the limit of `view` admits a request that costs `hits`.
fn has_room(view: &LimitView, hits: u64) -> bool {
    let cost = match view.period.as_deref() {
        // A request is queued only after it exceeds another limit.
        Some("queue") => 0,
        Some("concurrent") => 1,
        _ => hits,
    };
    view.remaining.is_none_or(|remaining| remaining >= cost)
}

/// Returns the names of the rules and tiers that count money.
pub(crate) fn money_rule_names(node: &dyn Node) -> Vec<String> {
    let admin = node.client_admin();
    admin.map(|admin| admin.money_rule_names()).unwrap_or_default()
}

/// Returns whether an exhausted limit no longer applies, because a reload has exempted the client or moved the client to
/// another tier.
fn is_limit_superseded(node: &dyn Node, client: Option<(usize, KeyHash)>, view: &LimitView) -> bool {
    let rules = node.limiter().rules();
    let selected = || {
        let (rule, name) = (rules.get(client?.0)?, view.name.as_ref()?);
        let tiers = node.client_admin()?.select_tiers(rule, name).tiers;
        // An operator ban is listed under the rule, and applies to all tiers.
        let is_ban = view.period.as_deref() == Some("ban") && parent_rule_name(rule) == rule.name;
        Some(tiers.contains(&rule.name) || is_ban && !tiers.is_empty())
    };
    view.remaining == Some(0) && selected() == Some(false)
}

/// Returns the number of counter rows in current windows, and the `max_rows` highest-ranked rows. Uses a heap of `max_rows`
/// entries to keep memory use small. Passes companion rows, such as bucket levels, to `visit_companion`.
fn top_windows(
    limiter: &Limiter,
    survey: &Survey,
    now: UnixMillis,
    (max_rows, order): (usize, SortOrder),
    mut visit_companion: impl FnMut(&RowView),
) -> (u64, Vec<RankedEntry>) {
    let (rules, counters) = (limiter.rules(), limiter.counters());
    let owners = RowOwnerIndex::new(limiter, &rules);
    let limit_of = |owner: &RowOwner<'_>, row: &RowView| {
        if is_request_rule(&owner.rule.name) {
            return survey.counters.stated_limits(limiter, &row.key).pop_last();
        }
        // A request to the rate limit service can specify its own limit, which is stored in the row.
        let stated = row.limit.filter(|_| owner.rule.count_by == CountBy::Descriptor);
        let clients = limiter.clients();
        stated.or_else(|| clients.limit_at(owner.rule_index, owner.period, owner.key, now))
    };
    let denials_of = |owner: Option<RowOwner<'_>>, row: &RowView| {
        owner.map_or_else(DenialCounts::default, |it| {
            survey.denials(it.rule_index, it.key, row.key.window)
        })
    };
    // The least used row is on top of the heap. On a tie, the row in the earlier table slot ranks higher.
    let (mut live, mut top) = (0, BinaryHeap::with_capacity(max_rows + 1));
    counters.for_each_live(|row, view| {
        if view.key.rule.is_companion() {
            return visit_companion(&view);
        }
        if view.key.window.end <= now || view.key.rule == RuleId::RESETS {
            return;
        }
        live += 1;
        let owner = owners.get(&view.key, now);
        if owner.is_some_and(|owner| !owner.is_active_row) {
            return;
        }
        let carried = view.slides().then(|| counters.carried(&view.key, now));
        let limit = owner.and_then(|owner| limit_of(&owner, &view));
        let used = net_hits(counters, &view) + carried.unwrap_or(0);
        let rank = order.rank(used, limit, || denials_of(owner, &view).cluster_total);
        top.push((Reverse(rank), row));
        if top.len() > max_rows {
            top.pop();
        }
    });
    let sorted = top.into_sorted_vec().into_iter();
    let entries = sorted.filter_map(|(Reverse(rank), row)| {
        // The row may have been evicted since the scan.
        let counted = counters.view(row)?;
        let owner = owners.get(&counted.key, now);
        let mut view = row_view(counters, &counted, Vec::new());
        if let Some(owner) = owner {
            let (index, rule, period, key) = (owner.rule_index, owner.rule, owner.period, owner.key);
            let states = limit_states(limiter, index, key, rule.hits, now);
            let state = states.iter().find(|it| it.is_window() && it.period == period)?;
            (view.rule, view.by) = (Some(rule.name.clone()), Some(rule.count_by.to_string()));
            (view.key, view.period, view.resets) =
                (key.to_string(), Some(period.to_string()), owner.reset_count);
            (view.limit, view.remaining) = (Some(state.limit), Some(state.remaining));
        }
        Some(RankedEntry {
            rank,
            rule_and_client_key: owner.map(|owner| (owner.rule_index, owner.key)),
            row: Some((row, counted)),
            view,
            is_shadow: owner.is_some_and(|owner| owner.rule.options.shadow),
            denials: denials_of(owner, &counted),
        })
    });
    (live, entries.collect())
}

/// Returns the number of buckets, concurrency limits and queues in use, and the `max_rows` highest-ranked entries. The entries
/// also include bans.
fn top_occupancies(
    limiter: &Limiter,
    survey: &Survey,
    now: UnixMillis,
    (max_rows, order): (usize, SortOrder),
) -> (u64, Vec<RankedEntry>) {
    let rules = limiter.rules();
    let families = RuleFamily::all_by_name(&rules);
    let denials_of = |usage: &Occupancy| {
        let Some(state) = usage.state else {
            return DenialCounts::default();
        };
        let rule = rules.get(usage.rule_index);
        let family = rule.and_then(|rule| families.get(parent_rule_name(rule)));
        let members = family.iter().flat_map(|family| &family.members);
        let indices = members.filter(|(index, _)| state.is_ban() || *index == usage.rule_index);
        let all = indices.map(|(index, _)| survey.denials(*index, usage.key, state.window));
        all.max_by_key(|denials| denials.cluster_total)
            .unwrap_or_default()
    };
    let (mut live, mut top) = (0, BTreeMap::new());
    let mut add = |usage: Occupancy| {
        let rank = order.rank(usage.used, Some(usage.limit), || denials_of(&usage).cluster_total);
        let window = usage.state.map(|it| it.window);
        top.insert((Reverse(rank), usage.rule_index, usage.key, window), usage);
        if top.len() > max_rows {
            top.pop_last();
        }
    };
    Occupancy::for_each(limiter, survey, now, |usage| {
        live += 1;
        add(usage);
    });
    let bans = limiter.bans(now).into_iter();
    for ban in bans.filter(|_| order == SortOrder::UsedFraction) {
        let Some(rule) = rules.get(ban.rule) else { continue };
        let usages = Occupancy::read(limiter, (ban.rule, rule), ban.key, ClusterLoad::default(), now);
        let is_ban = |usage: &Occupancy| usage.state.is_some_and(|it| it.is_ban());
        usages.into_iter().filter(is_ban).for_each(&mut add);
    }
    let entries = top.into_iter().filter_map(|((Reverse(rank), ..), usage)| {
        let rule = rules.get(usage.rule_index)?;
        Some(RankedEntry {
            rank,
            rule_and_client_key: Some((usage.rule_index, usage.key)),
            row: None,
            view: usage.view(rule, now),
            is_shadow: rule.options.shadow,
            denials: denials_of(&usage),
        })
    });
    (live, entries.collect())
}
