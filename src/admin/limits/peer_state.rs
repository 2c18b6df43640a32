//! Combines the state that is not replicated, such as denials and requests in flight, from all nodes.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use weir_core::clients::{Question, tier_id};
use weir_core::decide::Limiter;
use weir_core::{KeyHash, UnixMillis, Window};

use crate::Node;
use crate::node::ClientAdmin;
use crate::views::{NodeTraffic, TrafficView};

/// The use of a bucket, a concurrency limit and a queue by one key.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Load {
    pub(crate) own_slots: u64,
    pub(crate) own_queued: u64,
    pub(crate) peer_slots: u64,
    /// The longest queue of a peer.
    pub(crate) peer_queued: u64,
    /// The most tokens that are missing on a peer.
    pub(crate) peer_tokens: u64,
}

/// Lower bounds of the denials of one key by one limit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Denials {
    pub(crate) here: u64,
    pub(crate) all: u64,
}

/// See the module. Rules are given by their places on this node.
#[derive(Default)]
pub(crate) struct Survey {
    denials: HashMap<(usize, KeyHash, Window), Denials>,
    pub(crate) loads: HashMap<(usize, KeyHash), Load>,
    /// The keys that match the search on a peer.
    pub(crate) matches: Vec<KeyHash>,
    pub(crate) answered: Vec<String>,
    pub(crate) silent: Vec<String>,
    names: HashMap<KeyHash, String>,
}

impl Survey {
    /// Puts `question` to the peers of `node`.
    pub(crate) async fn of_peers(node: &dyn Node, question: Question) -> Self {
        let mut survey = Self::default();
        survey.ask(node, question).await;
        survey
    }

    /// Adds the answers to another `question`, which must not ask for denials again.
    pub(crate) async fn ask(&mut self, node: &dyn Node, question: Question) {
        let Some(admin) = node.client_admin() else { return };
        let replies = admin.ask_peers(question).await;
        let rules = node.limiter().rules();
        let places: HashMap<_, _> = rules
            .iter()
            .map(|(place, rule)| (tier_id(rule).0, place))
            .collect();
        let mut loads = HashMap::<_, Load>::new();
        (self.answered, self.silent) = (Vec::new(), Vec::new());
        for (replica, answer) in replies {
            let Some(answer) = answer else {
                self.silent.push(replica.node.to_string());
                continue;
            };
            self.answered.push(replica.node.to_string());
            self.matches.extend(answer.matches.into_iter().map(KeyHash));
            self.names
                .extend(answer.names.into_iter().map(|(key, name)| (KeyHash(key), name)));
            for it in answer.denials {
                let (start, end) = (UnixMillis(it.window.0), UnixMillis(it.window.1));
                if let Some(place) = places.get(&it.rule) {
                    let denials = self.denials_mut(*place, KeyHash(it.key), Window { start, end });
                    denials.all = denials.all.saturating_add(it.count);
                }
            }
            for it in answer.requests {
                let Some(place) = places.get(&it.rule) else {
                    continue;
                };
                let load = loads.entry((*place, KeyHash(it.key))).or_default();
                load.peer_slots = load.peer_slots.saturating_add(it.slots);
                load.peer_queued = load.peer_queued.max(it.queued);
                load.peer_tokens = load.peer_tokens.max(it.tokens);
            }
        }
        for (client, theirs) in loads {
            let load = self.loads.entry(client).or_default();
            *load = Load {
                own_slots: load.own_slots,
                own_queued: load.own_queued,
                ..theirs
            };
        }
    }

    /// Adds the state of this node. Scans its buckets.
    pub(crate) fn add_local(&mut self, limiter: &Limiter, now: UnixMillis) {
        for it in limiter.denied_keys().read(now) {
            let denials = self.denials_mut(it.rule, it.key, it.window);
            denials.here += it.count;
            denials.all = denials.all.saturating_add(it.count);
        }
        for it in limiter.key_loads() {
            let load = self.loads.entry((it.rule, it.key)).or_default();
            (load.own_slots, load.own_queued) = (it.slots, it.queued);
        }
    }

    /// Returns the denials of `key` by the limit whose state has `window`.
    pub(crate) fn denials(&self, place: usize, key: KeyHash, window: Window) -> Denials {
        self.denials
            .get(&(place, key, limit_of(window)))
            .copied()
            .unwrap_or_default()
    }

    /// Returns the use of the rule at `place` by `key`.
    pub(super) fn load(&self, place: usize, key: KeyHash) -> Load {
        self.loads.get(&(place, key)).copied().unwrap_or_default()
    }

    /// Returns the places and keys that were denied recently.
    pub(crate) fn denied_keys(&self) -> impl Iterator<Item = (usize, KeyHash)> {
        self.denials.keys().map(|(place, key, _)| (*place, *key))
    }

    fn denials_mut(&mut self, place: usize, key: KeyHash, window: Window) -> &mut Denials {
        self.denials.entry((place, key, limit_of(window))).or_default()
    }

    /// Returns the name of `key` from this node, the configuration or a peer, once [`Survey::find_names`] has run.
    pub(crate) fn name(&self, limiter: &Limiter, key: KeyHash) -> Option<String> {
        limiter
            .clients()
            .name(key)
            .or_else(|| self.names.get(&key).cloned())
    }

    /// Looks up the names of those `keys` that this node has not seen. Each comes with the place of its rule.
    pub(crate) async fn find_names(&mut self, node: &Arc<dyn Node>, mut keys: Vec<(usize, KeyHash)>) {
        let limiter = node.limiter();
        keys.retain(|(_, key)| self.name(limiter, *key).is_none());
        if keys.is_empty() {
            return;
        }
        self.names
            .extend(configured_names(node, keys.iter().map(|(_, key)| *key).collect()).await);
        keys.retain(|(_, key)| !self.names.contains_key(key));
        if !keys.is_empty() {
            self.ask(&**node, question_about(limiter, &keys)).await;
        }
    }
}

/// Runs [`ClientAdmin::configured_names`] off the thread that answers probes.
pub(crate) async fn configured_names(
    node: &Arc<dyn Node>,
    keys: HashSet<KeyHash>,
) -> HashMap<KeyHash, String> {
    let node = Arc::clone(node);
    let names = tokio::task::spawn_blocking(move || Some(node.client_admin()?.configured_names(&keys)));
    names.await.ok().flatten().unwrap_or_default()
}

/// Returns the question for the names and loads of `keys`.
pub(crate) fn question_about(limiter: &Limiter, keys: &[(usize, KeyHash)]) -> Question {
    let rules = limiter.rules();
    let keys = keys
        .iter()
        .filter_map(|(place, key)| Some((tier_id(rules.get(*place)?).0, key.0)));
    Question {
        keys: keys.collect(),
        ..Question::default()
    }
}

/// Identifies the limit of a state. For other limits than windows, the start holds the kind and the end varies.
fn limit_of(window: Window) -> Window {
    Window {
        end: window.end.max(window.start),
        ..window
    }
}

/// Returns the decisions of all nodes.
pub(crate) async fn traffic(admin: &dyn ClientAdmin, now: UnixMillis) -> TrafficView {
    let (mut nodes, mut missing) = (vec![admin.traffic().await], Vec::new());
    for (replica, answer) in admin.ask_peers(Question::default()).await {
        let node_id = replica.node.to_string();
        match answer {
            Some(answer) => nodes.push(NodeTraffic {
                node_id,
                generation: replica.generation.0,
                admitted: answer.admitted,
                denied: answer.denied,
            }),
            None => missing.push(node_id),
        }
    }
    TrafficView {
        at: now.0,
        nodes,
        missing,
    }
}
