//! Merges the replies of all nodes. Every number is a lower bound, and is marked exact only if the replies prove it.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use weir_core::{KeyHash, UnixMillis};

use super::messages::{ClientDemand, DenialRecord, DenialsReply, PeaksReply};

/// The consecutive resets of a client that are tried, before its later rows are assumed not to exist.
const RESET_GAP_MAX: u64 = 8;

/// The denials of the cluster that have one cause.
#[derive(Clone, Debug)]
pub struct ClusterDenial {
    /// The sum of the nodes' records.
    pub record: DenialRecord,
    /// The nodes that denied the requests.
    pub nodes: BTreeSet<String>,
}

/// The busiest clients of one counter.
#[derive(Clone, Debug)]
pub struct ClusterPeaks {
    /// The clients, busiest first.
    pub clients: Vec<ClusterPeak>,
    /// An upper bound on the peak of every other client, if one is known.
    pub others_at_most: Option<u64>,
}

/// The busiest window of one client.
#[derive(Clone, Debug)]
pub struct ClusterPeak {
    /// The client's key.
    pub key: KeyHash,
    /// The name of the key, unless it is unknown or may be a credential.
    pub name: Option<String>,
    /// The tier ID of the client's plan, if that is tracked.
    pub tier: Option<u64>,
    /// The end of the window.
    pub window_end: UnixMillis,
    /// A lower bound on the counted and the denied hits in that window.
    pub demand: u64,
    /// An upper bound on the client's demand in every window, if one is known.
    pub at_most: Option<u64>,
}

/// Bounds on the demand in one window.
#[derive(Clone, Copy)]
struct Bounds {
    at_least: u64,
    at_most: Option<u64>,
}

/// Sums the denials of the named nodes. Returns the most relevant first.
#[must_use]
pub fn merge_denials(replies: &[(String, DenialsReply)]) -> Vec<ClusterDenial> {
    let mut merged = BTreeMap::new();
    for (node, reply) in replies {
        for record in &reply.records {
            match merged.entry(&record.cause) {
                Entry::Vacant(entry) => {
                    entry.insert(ClusterDenial {
                        record: record.clone(),
                        nodes: BTreeSet::from([node.clone()]),
                    });
                }
                Entry::Occupied(entry) => entry.into_mut().add(node, record),
            }
        }
    }
    let mut denials: Vec<_> = merged.into_values().collect();
    for ClusterDenial { record, nodes } in &mut denials {
        let rule = &record.cause.rule;
        record.is_exact &= replies.iter().all(|(node, reply)| {
            reply.dropped_until.iter().all(|(dropped, _)| dropped != rule)
                && (nodes.contains(node) || !reply.truncated_rules.contains(rule))
        });
    }
    sort_by_relevance(&mut denials, |denial| &denial.record);
    denials
}

impl ClusterDenial {
    fn add(&mut self, node: &str, other: &DenialRecord) {
        let sum = &mut self.record;
        sum.name = sum.name.take().or_else(|| other.name.clone());
        sum.count = sum.count.saturating_add(other.count);
        sum.is_exact &= other.is_exact;
        sum.first_at = sum.first_at.min(other.first_at);
        sum.last_at = sum.last_at.max(other.last_at);
        self.nodes.insert(node.to_owned());
    }
}

/// Sorts `items` so that any first part has the newest and the most frequent denials of every rule, despite a flood.
pub(super) fn sort_by_relevance<T>(items: &mut Vec<T>, record: fn(&T) -> &DenialRecord) {
    type SortKey = fn(&DenialRecord) -> (u64, u64);
    let mut ranked: Vec<_> = items.drain(..).map(|item| (usize::MAX, item)).collect();
    let orders: [SortKey; 2] = [|it| (it.count, it.last_at), |it| (it.last_at, it.count)];
    for order in orders {
        ranked.sort_by_cached_key(|(_, item)| Reverse(order(record(item))));
        let mut next_ranks = HashMap::<&str, usize>::new();
        for (rank, item) in &mut ranked {
            let next = next_ranks.entry(&record(item).cause.rule).or_default();
            *rank = (*rank).min(*next);
            *next += 1;
        }
    }
    ranked.sort_by_cached_key(|(rank, _)| *rank);
    items.extend(ranked.into_iter().map(|(_, item)| item));
}

/// Finds the peaks of the cluster. Without `has_all_nodes`, no upper bound is known.
#[must_use]
pub fn merge_peaks(replies: &[PeaksReply], has_all_nodes: bool) -> ClusterPeaks {
    let is_bounded = has_all_nodes && replies.iter().all(|reply| reply.is_bounded);
    let mut by_key = BTreeMap::<_, Vec<Option<&ClientDemand>>>::new();
    for (node, reply) in replies.iter().enumerate() {
        for (key, client) in &reply.clients {
            by_key
                .entry(KeyHash(*key))
                .or_insert_with(|| vec![None; replies.len()])[node] = Some(client);
        }
    }
    // A reset moves a client to another key for the rest of the window.
    let later_keys: BTreeMap<_, _> = by_key
        .keys()
        .map(|key| (*key, keys_after_resets(*key, &by_key)))
        .collect();
    let moved: BTreeSet<_> = later_keys.values().flatten().collect();
    let original = later_keys.iter().filter(|(key, _)| !moved.contains(key));
    let peaks = original.filter_map(|(key, later)| {
        let rows: Vec<_> = later
            .iter()
            .chain([key])
            .filter_map(|key| by_key.get(key))
            .collect();
        let known = rows.iter().copied().flatten().flatten();
        // No node has the window that ends at zero, so it stands for all omitted ones.
        let ends: BTreeSet<_> = known
            .clone()
            .flat_map(|it| &it.windows)
            .map(|it| it.end)
            .chain([0])
            .collect();
        let windows = ends.into_iter().filter_map(|end| {
            let parts = rows.iter().map(|row| Bounds::of_window(replies, row, end));
            Some((parts.reduce(Bounds::plus)?, end))
        });
        let windows: Vec<_> = windows.collect();
        let (demand, end) = windows.iter().map(|(it, end)| (it.at_least, *end)).max()?;
        let at_most = windows
            .iter()
            .try_fold(0, |most, (it, _)| Some(it.at_most?.max(most)));
        Some(ClusterPeak {
            key: *key,
            name: known.clone().find_map(|it| it.name.clone()),
            tier: known.clone().find_map(|it| it.tier),
            window_end: UnixMillis(end),
            demand,
            at_most: at_most.filter(|_| is_bounded),
        })
    });
    let mut clients: Vec<_> = peaks.collect();
    clients.sort_by_key(|client| Reverse(client.demand));
    let others = Bounds::of_window(replies, &vec![None; replies.len()], 0);
    ClusterPeaks {
        clients,
        others_at_most: others.at_most.filter(|_| is_bounded),
    }
}

fn keys_after_resets<T>(key: KeyHash, known: &BTreeMap<KeyHash, T>) -> Vec<KeyHash> {
    let mut keys = Vec::new();
    let mut resets = 0;
    while let Some(next) =
        (resets + 1..=resets + RESET_GAP_MAX).find(|it| known.contains_key(&key.after_resets(*it)))
    {
        keys.push(key.after_resets(next));
        resets = next;
    }
    keys
}

impl Bounds {
    /// Returns the bounds for the window that ends at `end`. `client` has the part of each of `replies`.
    fn of_window(replies: &[PeaksReply], client: &[Option<&ClientDemand>], end: u64) -> Self {
        let [mut total, mut own, mut denied, mut unreported, mut lost_denied] = [0_u64; 5];
        for (reply, client) in replies.iter().zip(client) {
            let mut omitted = reply.omitted;
            omitted.raise(client.map(|it| it.omitted).unwrap_or_default());
            match client.and_then(|it| it.windows.iter().find(|window| window.end == end)) {
                Some(window) => {
                    total = total.max(window.total);
                    own = own.saturating_add(window.own);
                    denied = denied.saturating_add(window.denied);
                    // The denied hits may have been dropped before the row expired.
                    if window.denied == 0 {
                        lost_denied = lost_denied.saturating_add(omitted.denied);
                    }
                }
                None => unreported = unreported.saturating_add(omitted.hits),
            }
        }
        let explained = own.saturating_add(unreported);
        Self {
            at_least: own.max(total).saturating_add(denied),
            // Hits that no reply explains are those of a stopped node, whose denials are unknown.
            at_most: (explained >= total)
                .then(|| explained.saturating_add(denied).saturating_add(lost_denied)),
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            at_least: self.at_least.saturating_add(other.at_least),
            at_most: self.at_most.zip(other.at_most).map(|(a, b)| a.saturating_add(b)),
        }
    }
}
