//! The most used counters, for an operator to read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::sync::Arc;

use tokio::sync::Semaphore;

use weir_core::limit::{
    Charge, Counters, DeniedKey, KeyHash, Limiter, Period, RowKey, RowRef, RowView, Rule, RuleId, UnixMillis,
    WindowLimit, WindowState,
};
use weir_core::readings::{RowCount, RowCounts};
use weir_node::periods_by_id;

use super::usage::Usage;
use super::views::{
    ClientView, ClientWindowView, LimitView, PreviewView, PreviewWindowView, RankedView, RankingView,
    ReplicaView, rfc3339,
};
use super::{Node, Refused};

/// Goes through the counters for one request at a time: a table of a million takes a good part of a second.
pub(super) struct Sweeps(Arc<Semaphore>);

impl Sweeps {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }

    /// [`sweep`], off the thread that answers probes. One that nobody waits for any more ends by itself, and holds the
    /// next up until then, so that they never pile up.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        node: &Arc<dyn Node>,
        sweep: impl FnOnce(&Limiter, UnixMillis) -> T + Send + 'static,
    ) -> T {
        let node = Arc::clone(node);
        let turn = Arc::clone(&self.0).acquire_owned().await.expect("never closed");
        let swept = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            sweep(node.limiter(), node.now())
        });
        swept.await.expect("a sweep does not panic")
    }
}

/// By what counters are ranked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// Their hits.
    Total,
    /// The part of its limit that a client has used, then how often it was denied here, then its hits.
    Share,
}

/// The sort key of an entry; the highest is shown first.
type Rank = (u64, u64, u64);

impl Order {
    fn rank(self, used: u64, limit: Option<u64>, denials: impl FnOnce() -> u64) -> Rank {
        match self {
            Self::Total => (0, 0, used),
            Self::Share => (share(used, limit), denials(), used),
        }
    }
}

/// In millionths; nothing of a rule that only other nodes have.
fn share(used: u64, limit: Option<u64>) -> u64 {
    let limit = limit.map_or(u128::MAX, |limit| u128::from(limit.max(1)));
    let share = u128::from(used) * 1_000_000 / limit;
    // Of those at their limit, none is fuller than another.
    u64::try_from(share.min(1_000_000)).unwrap_or(1_000_000)
}

/// Returns the hits of `row` that were not refunded.
fn used(counters: &Counters, row: &RowView) -> u64 {
    row.total().saturating_sub(counters.refunded(&row.key))
}

/// How often this node has denied a request, by the counter that was full.
type Denials = HashMap<RowKey, u64>;

fn denials(limiter: &Limiter, now: UnixMillis) -> Denials {
    let rules = limiter.rules();
    let of_row = |denied: DeniedKey| {
        let (rule, window) = (rules.get(denied.rule)?.id(denied.period), denied.window);
        let key = limiter.counters().present_key(rule, window, denied.key);
        Some((RowKey { rule, window, key }, denied.count))
    };
    limiter
        .denied_keys()
        .read(now)
        .into_iter()
        .filter_map(of_row)
        .collect()
}

/// Returns the number of buckets, concurrency limits and queues in use, and the `shown` most used of them.
fn sweep_usages(
    limiter: &Limiter,
    now: UnixMillis,
    shown: usize,
    order: Order,
) -> (u64, Vec<(Rank, RankedView)>) {
    // The start of the window identifies the kind of limit.
    let denials = limiter.denied_keys().read(now).into_iter();
    let denials: HashMap<_, _> = denials
        .map(|denied| ((denied.rule, denied.key, denied.window.start), denied.count))
        .collect();
    let denials_of = |usage: &Usage| {
        let start = usage.state.map(|state| state.window.start);
        let count = start.and_then(|start| denials.get(&(usage.place, usage.key, start)));
        count.copied().unwrap_or(0)
    };
    let mut live = 0;
    let mut top = BTreeMap::new();
    Usage::for_each(limiter, now, |usage| {
        live += 1;
        let rank = order.rank(usage.used, Some(usage.limit), || denials_of(&usage));
        top.insert((Reverse(rank), live), usage);
        if top.len() > shown {
            top.pop_last();
        }
    });
    let rules = limiter.rules();
    let views = top.into_iter().filter_map(|((Reverse(rank), _), usage)| {
        let rule = rules.get(usage.place)?;
        let view = RankedView {
            counted: usage.view(limiter, rule, now),
            shadow: rule.options.shadow,
            denied_here: denials_of(&usage),
        };
        Some((rank, view))
    });
    (live, views.collect())
}

/// What was found in the counters.
struct Swept {
    live: u64,
    /// The most used.
    top: Vec<(Rank, RowRef, RowView)>,
    /// Those that count resets.
    resets: Vec<RowView>,
    denials: Denials,
}

/// The `shown` most used counters of windows that have not ended, buckets, concurrency limits and queues.
pub(super) async fn most_used(
    node: &Arc<dyn Node>,
    sweeps: &Sweeps,
    shown: usize,
    order: Order,
) -> RankingView {
    let swept = sweeps.run(node, move |limiter, now| {
        (
            sweep(limiter, now, shown, order),
            sweep_usages(limiter, now, shown, order),
        )
    });
    let (swept, (live_usages, usages)) = swept.await;
    let Swept {
        live,
        top,
        resets,
        denials,
    } = swept;
    let rules = node.limiter().rules();
    let periods = periods_by_id(&rules);
    let clients = reset_clients(&resets, &periods);
    let is_present = |row: &RowView| !matches!(clients.get(&row.key), Some(ResetCounter::Before));
    let top: Vec<_> = top.into_iter().filter(|(.., row)| is_present(row)).collect();
    let counts = node
        .row_counts(top.iter().map(|(_, row, _)| *row).collect())
        .await;
    let mut counts = counts.into_iter();
    let view = |(rank, _, row): (Rank, RowRef, RowView)| {
        let counts = counts.next().unwrap_or_default();
        let (key, resets) = match clients.get(&row.key) {
            Some(ResetCounter::Since { client, resets }) => (*client, *resets),
            _ => (row.key.key, 0),
        };
        let rule = periods.get(&row.key.rule).copied();
        let view = RankedView {
            counted: LimitView {
                key: key.to_string(),
                name: node.limiter().names().name(key),
                resets,
                ..limit_view(node.limiter().counters(), &row, rule, counts)
            },
            shadow: rule.is_some_and(|(rule, _)| rule.options.shadow),
            denied_here: denials.get(&row.key).copied().unwrap_or(0),
        };
        (rank, view)
    };
    let mut limits: Vec<_> = top.into_iter().map(view).chain(usages).collect();
    limits.sort_by_key(|(rank, _)| Reverse(*rank));
    RankingView {
        node_id: Some(node.peers().this.node.node_id),
        live_keys: live + live_usages,
        limits: limits.into_iter().take(shown).map(|(_, view)| view).collect(),
        rules: node.rules(),
    }
}

/// Counts the live rows and keeps the `shown` largest in a heap of that size, so that a million keys
/// cost one pass and little memory.
fn sweep(limiter: &Limiter, now: UnixMillis, shown: usize, order: Order) -> Swept {
    let mut live = 0;
    let mut resets = Vec::new();
    let denials = denials(limiter, now);
    // The least used stands on top of the heap, and makes way. Ties go to the earlier slot.
    let mut top = BinaryHeap::with_capacity(shown + 1);
    let counters = limiter.counters();
    counters.for_each_live(|row, view| {
        if view.key.window.end <= now || view.key.rule.is_companion() {
            return;
        }
        if view.key.rule == RuleId::RESETS {
            resets.push(view);
            return;
        }
        live += 1;
        let denied = || denials.get(&view.key).copied().unwrap_or(0);
        top.push((
            Reverse(order.rank(used(counters, &view), view.limit, denied)),
            row,
        ));
        if top.len() > shown {
            top.pop();
        }
    });
    let rows = top.into_sorted_vec().into_iter();
    // A row may have been evicted since.
    Swept {
        live,
        top: rows
            .filter_map(|(Reverse(rank), row)| Some((rank, row, counters.view(row)?)))
            .collect(),
        resets,
        denials,
    }
}

/// What a counter of a client that was reset stands for.
enum ResetCounter {
    /// What it was admitted since.
    Since { client: KeyHash, resets: u64 },
    /// What nobody asks for any more.
    Before,
}

/// Resets of one client whose former counters are recognised: more are no calls to support.
const FORMER_MAX: u64 = 100;

/// The counters of clients that were reset.
fn reset_clients(
    resets: &[RowView],
    periods: &HashMap<RuleId, (&Rule, Period)>,
) -> HashMap<RowKey, ResetCounter> {
    let mut clients = HashMap::new();
    for row in resets {
        let window = row.key.window;
        // A reset does not say of which rule: it may be any that has such a window.
        let rules = periods
            .iter()
            .filter(|(_, (_, period))| period.window_at(window.start) == window);
        for (rule, _) in rules {
            let client = rule.swap_reset(row.key.key);
            let counter = |resets| RowKey {
                rule: *rule,
                window,
                key: client.after_resets(resets),
            };
            let resets = row.total();
            let former = resets.saturating_sub(FORMER_MAX)..resets;
            clients.extend(former.map(|resets| (counter(resets), ResetCounter::Before)));
            clients.insert(counter(resets), ResetCounter::Since { client, resets });
        }
    }
    clients
}

/// Every limit that a client called `client` is counted in.
pub(super) async fn client_view(node: &Arc<dyn Node>, sweeps: &Sweeps, client: &str) -> ClientView {
    let keys = node.keys_of(client);
    let mut windows = client_windows(node, &keys).await;
    let rules = node.limiter().rules();
    if keys
        .iter()
        .filter_map(|(place, _)| rules.get(*place))
        .any(|rule| !rule.has_only_windows())
    {
        let usages = sweeps.run(node, move |limiter, now| client_usages(limiter, &keys, now));
        windows.extend(usages.await);
    }
    ClientView {
        client: client.to_owned(),
        windows,
    }
}

/// Returns the buckets, concurrency limits, queues and bans of `keys`.
fn client_usages(limiter: &Limiter, keys: &[(usize, KeyHash)], now: UnixMillis) -> Vec<ClientWindowView> {
    let (rules, loads) = (limiter.rules(), limiter.key_loads());
    let mut views = Vec::new();
    for &(place, key) in keys {
        let Some(rule) = rules.get(place) else { continue };
        let load = loads.iter().find(|load| (load.rule, load.key) == (place, key));
        let usages = Usage::read(limiter, (place, rule), (key, load), now);
        views.extend(usages.iter().map(|usage| ClientWindowView {
            counted: usage.view(limiter, rule, now),
            mode: rule.mode_in(limiter.mode()),
            shadow: rule.options.shadow,
            admits: usage.admits(rule),
            reset_seconds: usage.state.map_or(0, |state| state.reset_seconds),
        }));
    }
    views
}

/// Returns the windows of `keys`.
async fn client_windows(node: &Arc<dyn Node>, keys: &[(usize, KeyHash)]) -> Vec<ClientWindowView> {
    let (limiter, now) = (node.limiter(), node.now());
    let rules = limiter.rules();
    let mut found = Vec::new();
    for &(place, key) in keys {
        let Some((_, rule)) = rules.iter().find(|(known, _)| *known == place) else {
            continue;
        };
        let charge = Charge {
            rule: place,
            key,
            hits: rule.hits,
        };
        for state in limiter
            .peek(&[charge], now)
            .windows
            .into_iter()
            .filter(WindowState::is_window)
        {
            let id = rule.id(state.period);
            let counters = limiter.counters();
            let row = counters.find(&RowKey {
                rule: id,
                window: state.window,
                key: counters.present_key(id, state.window, key),
            });
            found.push((rule, key, state, row));
        }
    }
    let rows = found.iter().filter_map(|(.., row)| *row).collect();
    let mut counts = node.row_counts(rows).await.into_iter();
    let view = |(rule, key, state, row): (&Rule, KeyHash, WindowState, Option<RowRef>)| {
        let counts = row.map_or_else(Vec::new, |_| counts.next().unwrap_or_default());
        let row = row.and_then(|row| limiter.counters().view(row));
        let counted = match &row {
            Some(row) => limit_view(limiter.counters(), row, Some((rule, state.period)), counts),
            None => uncounted(rule, &state),
        };
        ClientWindowView {
            counted: LimitView {
                key: key.to_string(),
                name: limiter.names().name(key),
                resets: limiter
                    .counters()
                    .resets(rule.id(state.period), state.window, key),
                remaining: Some(state.remaining),
                ..counted
            },
            mode: rule.mode_in(limiter.mode()),
            shadow: rule.options.shadow,
            admits: state.remaining >= u64::from(rule.hits.get()),
            reset_seconds: state.reset_seconds,
        }
    };
    found.into_iter().map(view).collect()
}

/// A window in which nobody has counted the client yet.
fn uncounted(rule: &Rule, state: &WindowState) -> LimitView {
    LimitView {
        rule: Some(rule.name.clone()),
        by: Some(rule.count_by.to_string()),
        key: String::new(),
        name: None,
        period: Some(state.period.to_string()),
        window_start: rfc3339(state.window.start),
        window_end: rfc3339(state.window.end),
        limit: Some(state.limit),
        own: 0,
        peers: 0,
        total: 0,
        remaining: None,
        rights: None,
        resets: 0,
        replicas: BTreeMap::new(),
    }
}

/// What it would mean for the clients of `rule` to have `windows`.
///
/// # Errors
/// There is no such rule any more.
pub(super) async fn preview(
    node: &Arc<dyn Node>,
    sweeps: &Sweeps,
    rule: &str,
    windows: Vec<WindowLimit>,
) -> Result<PreviewView, Refused> {
    let rules = node.limiter().rules();
    let known = rules.iter().find(|(_, known)| known.name == rule);
    let (rule_place, known) = known.ok_or_else(|| Refused::NotFound(format!("rule `{rule}` not found")))?;
    let mut changed: Vec<_> = windows
        .iter()
        .map(|window| PreviewWindowView {
            window: window.to_string(),
            clients: 0,
            denied: 0,
            would_be_denied: 0,
        })
        .collect();
    let ids: Vec<_> = windows
        .iter()
        .map(|window| window.is_window().then(|| known.id(window.period)))
        .collect();
    let current = known.clone();
    let counted = sweeps.run(node, move |limiter, now| {
        let mut count = |place: usize, used: u64, limit: Option<u64>, changed_limit: u64| {
            changed[place].clients += 1;
            changed[place].denied += u64::from(limit.is_some_and(|limit| used >= limit));
            changed[place].would_be_denied += u64::from(used >= changed_limit);
        };
        let counters = limiter.counters();
        counters.for_each_live(|_, row| {
            let place = ids.iter().position(|id| *id == Some(row.key.rule));
            let Some(place) = place.filter(|_| row.key.window.end > now) else {
                return;
            };
            count(
                place,
                used(counters, &row),
                row.limit,
                windows[place].limit.hits(),
            );
        });
        Usage::for_each(limiter, now, |usage| {
            for (place, limit) in windows.iter().enumerate().filter(|_| usage.place == rule_place) {
                if let Some(size) = usage.size_under(&current, *limit) {
                    count(place, usage.used, Some(usage.limit), size);
                }
            }
        });
        changed
    });
    Ok(PreviewView {
        rule: rule.to_owned(),
        windows: known.windows.iter().map(ToString::to_string).collect(),
        changed: counted.await,
    })
}

fn limit_view(
    counters: &Counters,
    row: &RowView,
    rule: Option<(&Rule, Period)>,
    counts: RowCounts,
) -> LimitView {
    let (own, peers) = admitted(row, &counts);
    LimitView {
        rule: rule.map(|(rule, _)| rule.name.clone()),
        by: rule.map(|(rule, _)| rule.count_by.to_string()),
        key: String::new(),
        name: None,
        resets: 0,
        period: rule.map(|(_, period)| period.to_string()),
        window_start: rfc3339(row.key.window.start),
        window_end: rfc3339(row.key.window.end),
        limit: row.limit,
        own,
        peers,
        total: own
            .saturating_add(peers)
            .saturating_sub(counters.refunded(&row.key)),
        remaining: row.limit.map(|limit| limit.saturating_sub(used(counters, row))),
        rights: row.bounded.then(|| row.rights()),
        replicas: counts
            .into_iter()
            .map(|count| (count.replica.to_string(), replica_view(&count)))
            .collect(),
    }
}

fn replica_view(count: &RowCount) -> ReplicaView {
    ReplicaView {
        admitted: count.admitted,
        granted: count.granted,
    }
}

/// What this node and the others admitted. In bounded mode the row itself says what is not to be had: its own count
/// has what was granted, and its peers' what no live node has.
fn admitted(row: &RowView, counts: &[RowCount]) -> (u64, u64) {
    if !row.bounded || counts.is_empty() {
        return (row.own, row.peers);
    }
    let sum = |own| {
        let counts = counts.iter().filter(|count| count.is_own == own);
        counts.map(|count| count.admitted).fold(0, u64::saturating_add)
    };
    (sum(true), sum(false))
}
