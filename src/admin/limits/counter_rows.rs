//! Scans the counter table, and maps its rows to rules, tiers and clients.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::Semaphore;
use weir_core::counters::Counters;
use weir_core::decide::{Limiter, Rules};
use weir_core::readings::{RowCount, RowCounts};
use weir_core::table::RowView;
use weir_core::{KeyHash, Period, RowKey, Rule, RuleId, UnixMillis};

use super::family::RuleFamily;
use crate::Node;
use crate::views::{LimitView, ReplicaView, rfc3339};

/// The maximum number of earlier resets of one client whose counters are still attributed to it.
const CLIENT_RESETS_MAX: u64 = 1_000;

/// Runs one scan of the counter table at a time, because scanning a million rows takes a large fraction of a second.
pub(crate) struct CounterTableScanner(Arc<Semaphore>);

impl CounterTableScanner {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }

    /// Runs `scan` on a blocking thread, so that health probes are not delayed. The next scan waits for this one even if the
    /// caller is cancelled, so scans never run concurrently.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        node: &Arc<dyn Node>,
        scan: impl FnOnce(&Limiter, UnixMillis) -> T + Send + 'static,
    ) -> T {
        let node = Arc::clone(node);
        let permit = Arc::clone(&self.0).acquire_owned().await.expect("never closed");
        let result = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            scan(node.limiter(), node.now())
        });
        result.await.expect("a sweep does not panic")
    }
}

/// Maps counter rows to their rules and clients.
pub(crate) struct RowOwnerIndex<'r> {
    limiter: &'r Limiter,
    pub(crate) families: HashMap<&'r str, RuleFamily<'r>>,
    rules_by_id: HashMap<RuleId, (usize, &'r Rule, Period)>,
    /// The counter rows of clients that were reset. Each value holds the client's key, the number of resets before the row was
    /// created, and the client's total number of resets.
    resets: HashMap<RowKey, (KeyHash, u64, u64)>,
}

/// The rule, period and client that a counter row belongs to.
#[derive(Clone, Copy)]
pub(crate) struct RowOwner<'r> {
    /// The index of `rule`.
    pub(crate) rule_index: usize,
    /// The rule or tier. If several tiers share the row, this is the client's tier.
    pub(crate) rule: &'r Rule,
    pub(crate) period: Period,
    pub(crate) key: KeyHash,
    /// The number of times that the client was reset in this window.
    pub(crate) reset_count: u64,
    /// False if the client has since been reset, or has moved to a tier with other counters.
    pub(crate) is_active_row: bool,
}

impl<'r> RowOwnerIndex<'r> {
    /// Builds the mapping for all windows of `rules`. Scans the counter table if any client has been reset.
    pub(crate) fn new(limiter: &'r Limiter, rules: &'r Rules) -> Self {
        let windows = rules
            .iter()
            .flat_map(|(index, rule)| rule.counted_windows().map(move |it| (index, rule, it.period)));
        Self::for_windows(limiter, rules, windows)
    }

    /// Like [`RowOwnerIndex::new`], but only for the given rule indices, rules and periods.
    pub(crate) fn for_windows(
        limiter: &'r Limiter,
        rules: &'r Rules,
        windows: impl Iterator<Item = (usize, &'r Rule, Period)>,
    ) -> Self {
        let by_id: HashMap<_, _> = windows.map(|owner| (owner.1.id(owner.2), owner)).collect();
        let mut resets = HashMap::new();
        if limiter.counters().live_resets() > 0 {
            limiter.counters().for_each_live(|_, row| {
                if row.key.rule == RuleId::RESETS {
                    index_reset_rows(&mut resets, limiter.counters(), &row, &by_id);
                }
            });
        }
        Self {
            limiter,
            families: RuleFamily::all_by_name(rules),
            rules_by_id: by_id,
            resets,
        }
    }

    /// Returns the owner of `row` at `time`; `None` if this node has no such rule.
    pub(crate) fn get(&self, row: &RowKey, time: UnixMillis) -> Option<RowOwner<'r>> {
        let &(index, rule, period) = self.rules_by_id.get(&row.rule)?;
        let (key, earlier, resets) = self.resets.get(row).copied().unwrap_or((row.key, 0, 0));
        let mut owner = RowOwner {
            rule_index: index,
            rule,
            period,
            key,
            reset_count: resets,
            is_active_row: earlier == resets,
        };
        let family = self.families.get(weir_core::clients::parent_rule_name(rule))?;
        if let Some((index, tier)) = family.last_seen_tier(self.limiter, key, time) {
            if self.limiter.clients().counter_id(index, period) == Some(row.rule) {
                (owner.rule_index, owner.rule) = (index, tier);
            } else {
                owner.is_active_row = false;
            }
        }
        Some(owner)
    }
}

fn index_reset_rows(
    resets: &mut HashMap<RowKey, (KeyHash, u64, u64)>,
    counters: &Counters,
    row: &RowView,
    by_id: &HashMap<RuleId, (usize, &Rule, Period)>,
) {
    let (window, count) = (row.key.window, row.total());
    // A reset does not record its rule, so try every rule that has this window.
    let has_window = |period: &Period| period.window_at(window.start) == window;
    for (&rule, _) in by_id.iter().filter(|(_, (.., period))| has_window(period)) {
        let client = rule.swap_reset(row.key.key);
        for earlier in count.saturating_sub(CLIENT_RESETS_MAX)..=count {
            let key = client.after_resets(earlier);
            let counter = RowKey { rule, window, key };
            if counters.find(&counter).is_some() {
                resets.insert(counter, (client, earlier, count));
            }
        }
    }
}

/// Returns the hits of `row` that were not refunded.
pub(crate) fn net_hits(counters: &Counters, row: &RowView) -> u64 {
    row.total().saturating_sub(counters.refunded(&row.key))
}

/// Builds a `LimitView` from the counts of `row`, without information about its rule or client.
pub(crate) fn row_view(counters: &Counters, row: &RowView, counts: RowCounts) -> LimitView {
    let (local, peers) = local_and_peer_hits(row, &counts);
    let replica = |count: RowCount| {
        let view = ReplicaView {
            admitted: count.admitted,
            granted: count.granted,
        };
        (count.replica.to_string(), view)
    };
    let refunded = counters.refunded(&row.key);
    LimitView {
        key: row.key.key.to_string(),
        window_start: rfc3339(row.key.window.start),
        window_end: rfc3339(row.key.window.end),
        limit: row.limit,
        own: local,
        peers,
        total: local.saturating_add(peers).saturating_sub(refunded),
        rights: row.bounded.then(|| row.rights()),
        replicas: counts.into_iter().map(replica).collect(),
        ..LimitView::default()
    }
}

/// Returns the hits admitted by this node and the hits admitted by its peers. If the window is or was bounded, they are summed
/// from `counts`, because the row's totals also include granted and lost tokens.
pub(crate) fn local_and_peer_hits(row: &RowView, counts: &[RowCount]) -> (u64, u64) {
    if counts.is_empty() || !row.bounded && counts.iter().all(|count| count.granted == 0) {
        return (row.own.saturating_sub(row.outstanding), row.peers);
    }
    let sum = |local| {
        let counts = counts.iter().filter(|count| count.is_own == local);
        counts.map(|count| count.admitted).fold(0, u64::saturating_add)
    };
    (sum(true), sum(false))
}
