//! Combines the state that is not replicated, such as denials and requests in flight, from all nodes.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use weir_core::clients::{SurveyQuery, tier_id};
use weir_core::decide::{KeyLoad, Limiter};
use weir_core::{KeyHash, UnixMillis, Window};

use super::peer_counters::PeerCounters;
use crate::Node;
use crate::node::ClientAdmin;
use crate::views::{NodeTraffic, TrafficView};

/// One key's use of a bucket, a concurrency limit and a queue, on this node and on its peers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClusterLoad {
    pub(crate) local_slots_used: u64,
    pub(crate) local_queued_requests: u64,
    pub(crate) peer_slots_used: u64,
    /// The length of the longest queue on any peer.
    pub(crate) peer_queued_requests: u64,
    /// The highest number of tokens missing from the bucket on any peer.
    pub(crate) peer_tokens_used: u64,
}

/// Lower bounds on how often one limit denied one key, on this node and in the whole cluster.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DenialCounts {
    pub(crate) local: u64,
    pub(crate) cluster_total: u64,
}

/// The unreplicated state collected from all nodes: denials, loads and client names. Rules are identified by their local
/// indices.
#[derive(Default)]
pub(crate) struct Survey {
    denials: HashMap<(usize, KeyHash, Window), DenialCounts>,
    pub(crate) loads: HashMap<(usize, KeyHash), ClusterLoad>,
    /// The keys that match the search on a peer.
    pub(crate) keys_matching_name: Vec<KeyHash>,
    pub(crate) responders: Vec<String>,
    pub(crate) unresponsive_peers: Vec<String>,
    pub(crate) counters: PeerCounters,
    names: HashMap<KeyHash, String>,
}

impl Survey {
    /// Sends `question` to the peers of `node`, and collects their replies.
    pub(crate) async fn from_peers(node: &dyn Node, question: SurveyQuery) -> Self {
        let mut survey = Self::default();
        survey.query_peers(node, question).await;
        survey
    }

    /// Sends a follow-up `question` to the peers, and merges their replies into this survey. The question must not request
    /// denials again, or they would be counted twice.
    pub(crate) async fn query_peers(&mut self, node: &dyn Node, question: SurveyQuery) {
        let Some(admin) = node.client_admin() else { return };
        let replies = admin.query_peers(question).await;
        let rules = node.limiter().rules();
        let indices = rules.iter().map(|(index, rule)| (tier_id(rule).0, index));
        let indices: HashMap<_, _> = indices.collect();
        let mut loads = HashMap::<_, ClusterLoad>::new();
        (self.responders, self.unresponsive_peers) = (Vec::new(), Vec::new());
        for (replica, reply) in replies {
            let Some(reply) = reply else {
                self.unresponsive_peers.push(replica.node.to_string());
                continue;
            };
            self.responders.push(replica.node.to_string());
            self.keys_matching_name
                .extend(reply.matching_keys.into_iter().map(KeyHash));
            let names = reply.key_names.into_iter();
            self.names.extend(names.map(|(key, name)| (KeyHash(key), name)));
            for it in reply.denials {
                let (start, end) = (UnixMillis(it.window.0), UnixMillis(it.window.1));
                if let Some(index) = indices.get(&it.rule_id) {
                    let denials = self.denials_mut(*index, KeyHash(it.key), Window { start, end });
                    denials.cluster_total = denials.cluster_total.saturating_add(it.count);
                }
            }
            for it in reply.key_loads {
                let Some(index) = indices.get(&it.rule_id) else {
                    continue;
                };
                let load = loads.entry((*index, KeyHash(it.key))).or_default();
                load.peer_slots_used = load.peer_slots_used.saturating_add(it.in_flight);
                load.peer_queued_requests = load.peer_queued_requests.max(it.queued);
                load.peer_tokens_used = load.peer_tokens_used.max(it.tokens_used);
            }
        }
        for (client, remote) in loads {
            let load = self.loads.entry(client).or_default();
            *load = ClusterLoad {
                local_slots_used: load.local_slots_used,
                local_queued_requests: load.local_queued_requests,
                ..remote
            };
        }
    }

    /// Adds the state of this node. Scans its buckets.
    pub(crate) fn add_local_state(&mut self, limiter: &Limiter, now: UnixMillis) {
        self.add_local_denials(limiter, now);
        self.add_local_loads(limiter.key_loads());
    }

    /// Adds the loads of this node, except those that cannot be among the first `count` by `rank`. Returns how many of the
    /// omitted limits are in use. Call [`Survey::add_local_denials`] first.
    pub(crate) fn add_top_local_loads(
        &mut self,
        limiter: &Limiter,
        count: usize,
        rank: &dyn Fn(u64, u64) -> (u64, u64),
        now: UnixMillis,
    ) -> u64 {
        let known = self.loads.keys().copied().chain(self.denied_keys());
        let (loads, omitted) = limiter.top_key_loads(known.collect(), count.max(1), &[rank], now);
        self.add_local_loads(loads);
        omitted
    }

    /// Adds the bucket of `key` under the rule at `index`, which this process may never have used.
    pub(crate) fn add_bucket(&mut self, index: usize, key: KeyHash) {
        self.loads.entry((index, key)).or_default();
    }

    /// Adds the denials of this node.
    pub(crate) fn add_local_denials(&mut self, limiter: &Limiter, now: UnixMillis) {
        for it in limiter.denied_keys().read(now) {
            let denials = self.denials_mut(it.rule, it.key, it.window);
            denials.local += it.count;
            denials.cluster_total = denials.cluster_total.saturating_add(it.count);
        }
    }

    fn add_local_loads(&mut self, loads: Vec<KeyLoad>) {
        for it in loads {
            let load = self.loads.entry((it.rule, it.key)).or_default();
            (load.local_slots_used, load.local_queued_requests) = (it.slots, it.queued);
        }
    }

    /// Returns how often `key` was denied by the limit that `window` identifies, under the rule at `index`.
    pub(crate) fn denials(&self, index: usize, key: KeyHash, window: Window) -> DenialCounts {
        let denials = self.denials.get(&(index, key, normalize_window(window)));
        denials.copied().unwrap_or_default()
    }

    /// Returns the load of `key` under the rule at `index`.
    pub(super) fn cluster_load(&self, index: usize, key: KeyHash) -> ClusterLoad {
        self.loads.get(&(index, key)).copied().unwrap_or_default()
    }

    /// Returns the rule indices and keys that were denied recently.
    pub(crate) fn denied_keys(&self) -> impl Iterator<Item = (usize, KeyHash)> {
        self.denials.keys().map(|(index, key, _)| (*index, *key))
    }

    fn denials_mut(&mut self, index: usize, key: KeyHash, window: Window) -> &mut DenialCounts {
        let window = normalize_window(window);
        self.denials.entry((index, key, window)).or_default()
    }

    /// Returns the client name for `key`, as known to this node, the configuration or a peer. Call
    /// [`Survey::find_client_names`] first.
    pub(crate) fn name(&self, limiter: &Limiter, key: KeyHash) -> Option<String> {
        let local = limiter.clients().name(key);
        local.or_else(|| self.names.get(&key).cloned())
    }

    /// Looks up the names of the `keys` that this node has not seen. Each key is paired with its rule index.
    pub(crate) async fn find_client_names(&mut self, node: &Arc<dyn Node>, mut keys: Vec<(usize, KeyHash)>) {
        let limiter = node.limiter();
        // Version 0.6.0 and earlier keep a credential as a name, and send it if the query pairs its key with another rule.
        let rules = limiter.rules();
        let is_secret = |index| {
            rules
                .get(index)
                .is_some_and(|rule| limiter.clients().counts_credentials(rule))
        };
        let secret: HashSet<_> = keys.iter().filter(|it| is_secret(it.0)).map(|it| it.1).collect();
        self.names.retain(|key, _| !secret.contains(key));
        keys.retain(|(_, key)| !secret.contains(key) && self.name(limiter, *key).is_none());
        if keys.is_empty() {
            return;
        }
        self.names
            .extend(configured_client_names(node, keys.iter().map(|(_, key)| *key).collect()).await);
        keys.retain(|(_, key)| !self.names.contains_key(key));
        if !keys.is_empty() {
            self.query_peers(&**node, survey_query_for_keys(limiter, &keys))
                .await;
        }
    }
}

/// Runs [`ClientAdmin::configured_client_names`] on a blocking thread, so that probes are not delayed.
pub(crate) async fn configured_client_names(
    node: &Arc<dyn Node>,
    keys: HashSet<KeyHash>,
) -> HashMap<KeyHash, String> {
    let node = Arc::clone(node);
    let names =
        tokio::task::spawn_blocking(move || Some(node.client_admin()?.configured_client_names(&keys)));
    names.await.ok().flatten().unwrap_or_default()
}

/// Returns the query that requests the names and loads of `keys` from peers.
pub(crate) fn survey_query_for_keys(limiter: &Limiter, keys: &[(usize, KeyHash)]) -> SurveyQuery {
    let rules = limiter.rules();
    let keys = keys.iter();
    let keys = keys.filter_map(|(index, key)| Some((tier_id(rules.get(*index)?).0, key.0)));
    SurveyQuery {
        keys: keys.collect(),
        ..SurveyQuery::default()
    }
}

/// Normalizes `window` so that it can serve as the identifier of a limit. For buckets and other limits without a window,
/// `start` encodes the kind of limit and `end` varies.
fn normalize_window(window: Window) -> Window {
    let end = window.end.max(window.start);
    Window { end, ..window }
}

/// Returns the numbers of admitted and denied requests of each node.
pub(crate) async fn request_counts_by_node(admin: &dyn ClientAdmin, now: UnixMillis) -> TrafficView {
    let (mut nodes, mut missing) = (vec![admin.request_counts().await], Vec::new());
    for (replica, reply) in admin.query_peers(SurveyQuery::default()).await {
        let node_id = replica.node.to_string();
        match reply {
            Some(reply) => nodes.push(NodeTraffic {
                node_id,
                generation: replica.generation.0,
                admitted: reply.admitted_request_total,
                denied: reply.denied_request_total,
            }),
            None => missing.push(node_id),
        }
    }
    let at = now.0;
    TrafficView { at, nodes, missing }
}
