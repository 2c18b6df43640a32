//! Completes this node's counters with the peers' unsent counts, and with the limits that their callers supplied.

use std::collections::{BTreeSet, HashMap};

use weir_core::clients::{CounterQuery, PeerCounter, is_request_rule, split_named_limit};
use weir_core::decide::Limiter;
use weir_core::{KeyHash, RowKey, UnixMillis};

use crate::Node;
use crate::views::{LimitView, ReplicaView};

/// The peers' answers to a [`CounterQuery`].
#[derive(Default)]
pub(crate) struct PeerCounters {
    /// The parts of each counter, with their replicas.
    rows: HashMap<RowKey, Vec<(String, PeerCounter)>>,
    /// The nodes that did not answer, or were already considered unreachable.
    pub(crate) unreached: Vec<String>,
}

impl PeerCounters {
    pub(crate) async fn fetch(node: &dyn Node, query: CounterQuery) -> Self {
        let mut all = Self::default();
        let Some(admin) = node.client_admin() else {
            return all;
        };
        all.unreached = admin.unreachable_peers();
        for (replica, reply) in admin.query_peers(query.into_survey()).await {
            let Some(reply) = reply else {
                all.unreached.push(replica.node.to_string());
                continue;
            };
            for counter in reply.extension.value::<Vec<PeerCounter>>().unwrap_or_default() {
                all.rows
                    .entry(counter.row())
                    .or_default()
                    .push((replica.to_string(), counter));
            }
        }
        all
    }

    /// Returns whether a peer has counted `key` under the rule at `index` since its last reset.
    pub(crate) fn has_hits(&self, limiter: &Limiter, index: usize, key: KeyHash, now: UnixMillis) -> bool {
        let rows = limiter.clients().current_rows(index, key, now);
        rows.iter()
            .flat_map(|row| self.parts(row))
            .any(|(_, it)| it.hits > 0)
    }

    /// Returns the limits of the last call on each node.
    pub(crate) fn stated_limits(&self, limiter: &Limiter, row: &RowKey) -> BTreeSet<u64> {
        let of_peers = self.parts(row).iter().filter_map(|(_, it)| it.stated_limit);
        of_peers.chain(limiter.clients().stated_limit(row)).collect()
    }

    /// Adds the unsent counts of `row` to its `view`. Replaces a hidden rule with the caller's name, key and highest limit.
    pub(crate) fn complete(&self, limiter: &Limiter, row: &RowKey, view: &mut LimitView) {
        for (replica, counter) in self.parts(row).iter().filter(|(_, it)| it.hits > 0) {
            let known = view.replicas.entry(replica.clone()).or_insert(ReplicaView {
                admitted: 0,
                granted: 0,
            });
            let unsent = counter.hits.saturating_sub(known.admitted);
            for count in [&mut known.admitted, &mut view.peers, &mut view.total] {
                *count = count.saturating_add(unsent);
            }
        }
        if let Some(rule) = view.rule.as_deref().filter(|rule| is_request_rule(rule)) {
            view.limit = self.stated_limits(limiter, row).pop_last();
            view.remaining = view.limit;
            if let Some((name, key)) = view.name.as_deref().and_then(|it| split_named_limit(rule, it)) {
                view.rule = Some(name.to_owned());
                view.name = Some(key.to_owned());
            }
        } else if self.parts(row).is_empty() {
            return;
        }
        view.remaining = view
            .remaining
            .min(view.limit.map(|it| it.saturating_sub(view.total)));
    }

    fn parts(&self, row: &RowKey) -> &[(String, PeerCounter)] {
        self.rows.get(row).map_or(&[], Vec::as_slice)
    }
}

/// Returns the warning of a change that has not reached `nodes`, if there are any.
pub(crate) fn unreached_warning(nodes: &[String]) -> Option<String> {
    (!nodes.is_empty()).then(|| {
        format!("could not reach {}. A node that is still running applies this change only once it is reachable again", nodes.join(", "))
    })
}
