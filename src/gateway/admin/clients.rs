//! The admin API commands for a single client: finding its keys, resetting its counters, and querying the peers about it.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use async_trait::async_trait;
use weir_admin::views::{NodeTraffic, ResetRequest, ResetView, ResetWindowView, UnbanView, rfc3339};
use weir_admin::{AdminError, ClientAdmin, Node as _, ReportCompleteness, TierSelection};
use weir_cluster::SurveyReply;
use weir_core::clients::{
    ClientId, FormerRecord, Override, OverrideKind, PeerReply, SurveyQuery, family_id, is_request_rule,
    named_limit_entries, parent_rule_name, tier_id,
};
use weir_core::decide::{Charge, ResetError, WindowState};
use weir_core::replica::ReplicaId;
use weir_core::{
    CountBy, Hits, Identity, IdentityHasher, KeyHash, LimitKind, PartOrder, Period, Rule, UnixMillis, Window,
};
use weir_node::peers::NodeState;
use weir_ratelimit_service::{ClientLookup, ClientLookupError};

use super::node::NodeParts;
use super::snapshots::save_error;
use super::{client_names, name_coverage};

/// The longest wait until the gossip thread has sent a reset. It normally takes a millisecond.
const FLUSH_TO_PEERS_TIMEOUT: Duration = Duration::from_secs(1);

#[async_trait]
impl ClientAdmin for NodeParts {
    fn candidate_keys(&self, rule: &Rule, name: &str) -> Vec<KeyHash> {
        let keys = self.current_keys(rule, name).into_iter();
        keys.map(|key| self.find_counted_key(rule, key, name)).collect()
    }

    fn former_keys(&self, rule: &Rule, key: KeyHash, name: Option<&str>) -> Vec<KeyHash> {
        self.find_former_keys(rule, key, name)
    }

    fn former_records(&self, rule: &Rule, kind: OverrideKind) -> Vec<(Override, FormerRecord)> {
        self.list_former_records(rule, kind)
    }

    fn resolve_counted_key(&self, rule: &Rule, request: &ResetRequest) -> Result<KeyHash, AdminError> {
        let key = self.resolve_key(rule, request)?;
        Ok(request
            .client
            .as_ref()
            .map_or(key, |name| self.find_counted_key(rule, key, name)))
    }

    fn consumer_group_key(&self, rule: &Rule, name: &str) -> Option<KeyHash> {
        let config = self.config.load();
        let group = client_names::consumer_group_of(&config, rule, name)?;
        self.candidate_keys(rule, group).first().copied()
    }

    fn resolve_key(&self, rule: &Rule, request: &ResetRequest) -> Result<KeyHash, AdminError> {
        let both_given = "specify either `client` or `key`, not both";
        match (&request.key, &request.client) {
            (Some(_), Some(_)) => Err(AdminError::Invalid(both_given.to_owned())),
            (Some(key), None) => parse_key(key),
            (None, Some(name)) => {
                let key = self.key_for_client_name(rule, name)?;
                self.record_name(rule, name, |it| it == key);
                Ok(key)
            }
            (None, None) => self.key_via_ratelimit_service(rule, None),
        }
    }

    fn named_limit_key(&self, name: &str, key: &str) -> KeyHash {
        let hasher = IdentityHasher::new(self.config.load().identity_key());
        hasher.hash(&Identity::Descriptor(&named_limit_entries(name, key.to_owned())))
    }

    fn check_name(&self, rule: &Rule, name: &str, key: KeyHash) -> Result<Vec<String>, String> {
        let members = self.rule_and_its_tiers(rule);
        // An operator ban counts as usage, but does not show that any request has had this key.
        let is_counted = members.iter().any(|(index, _)| {
            let charge = Charge {
                rule: *index,
                key,
                hits: Hits::ONE,
            };
            let states = self.limiter.peek(&[charge], self.now()).windows;
            states.iter().any(|it| !it.is_ban() && it.remaining < it.limit)
        });
        name_coverage::check_name(&self.config.load(), rule, name, key, is_counted)
    }

    fn rule_conditions(&self, rule: &Rule, name: &str) -> Option<String> {
        name_coverage::rule_conditions(&self.config.load(), rule, name)
    }

    fn unchecked_rules(&self, name: &str, checked: &[&str]) -> Vec<String> {
        name_coverage::unchecked_rules(&self.config.load(), name, checked)
    }

    fn unreachable_peers(&self) -> Vec<String> {
        let cluster = self.monitor.cluster_state();
        let dead = cluster.peers.iter().filter(|it| it.state == NodeState::Dead);
        dead.map(|it| it.node_id.clone())
            .chain(cluster.missing_addresses())
            .collect()
    }

    fn nodes_since(&self, start: UnixMillis) -> Vec<String> {
        self.monitor.nodes_since(start)
    }

    fn configured_client_names(&self, keys: &HashSet<KeyHash>) -> HashMap<KeyHash, String> {
        client_names::configured_names_by_key(&self.config.load_full(), keys)
    }

    fn select_tiers(&self, rule: &Rule, name: &str) -> TierSelection {
        client_names::select_tier(&self.config.load(), rule, name)
    }

    fn route_costs(&self, rule: &Rule) -> Vec<(String, u64)> {
        let config = self.config.load();
        let configured = config.rule(&rule.name).into_iter();
        let costs = configured.flat_map(|it| &it.cost_by_route);
        let costs = costs.map(|(route, hits)| (route.clone(), hits.get().into()));
        costs.collect()
    }

    fn money_rule_names(&self) -> Vec<String> {
        let config = self.config.load();
        let rules = config.limits.rules.iter().filter(|rule| rule.counts_money());
        rules.map(|rule| rule.name.clone()).collect()
    }

    fn missing_name_warnings(&self) -> Vec<String> {
        let status = self.cluster.status();
        let hides_names = status.sealing_key.is_none() && status.peers.iter().any(|peer| peer.live);
        let note = "gossip is not encrypted, so the names and plans of other nodes' clients may be missing: set a gossip key";
        hides_names.then(|| note.to_owned()).into_iter().collect()
    }

    async fn report_completeness(&self, rule: &Rule, windows: &[(Period, Window)]) -> ReportCompleteness {
        self.find_gaps(rule, windows).await
    }

    async fn save_overrides(&self) -> Result<(), AdminError> {
        self.cluster.save_client_overrides().await.map_err(save_error)
    }

    async fn query_self(&self, question: SurveyQuery) -> PeerReply {
        self.monitor.answer_survey(question).await
    }

    async fn request_counts(&self) -> NodeTraffic {
        let reply = self.monitor.answer_survey(SurveyQuery::default()).await;
        NodeTraffic {
            node_id: self.replica.node.to_string(),
            generation: self.replica.generation.0,
            admitted: reply.admitted_request_total,
            denied: reply.denied_request_total,
        }
    }

    async fn query_peers(&self, question: SurveyQuery) -> Vec<(ReplicaId, Option<PeerReply>)> {
        // The query fails if this node has left the cluster. There are no peers to reply in that case.
        let replies = self.cluster.survey(question).await.unwrap_or_default();
        let answer = |(replica, reply)| match reply {
            SurveyReply::Answered(answer) => (replica, Some(answer)),
            SurveyReply::TimedOut | SurveyReply::Unsupported => (replica, None),
        };
        replies.into_iter().map(answer).collect()
    }
}

impl NodeParts {
    fn current_keys(&self, rule: &Rule, name: &str) -> Vec<KeyHash> {
        let mut keys = self.keys_in_order(rule, name, self.part_order(rule, name));
        // A lookup tries every rule. `name` may be a credential of another rule, which has the same key.
        self.record_name(rule, name, |key| self.is_known_client(rule, key));
        // Reports print an unnamed client as `key:HASH`. The literal keys stay, because a client can also have such a name.
        if let Some(key) = name.strip_prefix("key:").and_then(|hash| parse_key(hash).ok()) {
            keys.insert(0, key);
        }
        if is_request_rule(&rule.name) {
            let names = self.limiter.clients().limit_names();
            keys.extend(names.iter().map(|limit| self.named_limit_key(limit, name)));
        }
        keys
    }

    /// Returns `rule` and, unless it is a tier, its tiers, each with its rule index.
    pub(super) fn rule_and_its_tiers(&self, rule: &Rule) -> Vec<(usize, Rule)> {
        let rules = self.limiter.rules();
        let is_member = |it: &Rule| it.name == rule.name || parent_rule_name(it) == rule.name;
        let members = rules.iter().filter(|(_, it)| is_member(it));
        members.map(|(index, it)| (index, it.clone())).collect()
    }

    fn keys_in_order(&self, rule: &Rule, name: &str, order: PartOrder) -> Vec<KeyHash> {
        let config = self.config.load();
        let hasher = IdentityHasher::new(config.identity_key());
        let mut keys = Vec::new();
        client_names::for_each_identity(&config, rule, name, order, |identity| {
            keys.push(hasher.hash(identity));
        });
        keys
    }

    /// Records `name` for those of its keys under `rule` that `is_wanted` accepts.
    fn record_name(&self, rule: &Rule, name: &str, is_wanted: impl Fn(KeyHash) -> bool) {
        let (config, rules) = (self.config.load(), self.limiter.rules());
        let Some((index, _)) = rules.iter().find(|(_, it)| it.name == rule.name) else {
            return;
        };
        let hasher = IdentityHasher::new(config.identity_key());
        client_names::for_each_identity(&config, rule, name, self.part_order(rule, name), |identity| {
            let key = hasher.hash(identity);
            if is_wanted(key) {
                self.limiter.clients().record_name(index, key, identity);
            }
        });
    }

    /// Returns the order of the values in `name`. It is the order in which names are shown, unless only the configured order
    /// is valid or names a known client.
    fn part_order(&self, rule: &Rule, name: &str) -> PartOrder {
        let rank = |order| {
            self.keys_in_order(rule, name, order)
                .iter()
                .map(|key| self.is_known_client(rule, *key))
                .max()
        };
        if rule.count_by.key_parts().len() > 1 && rank(PartOrder::Configured) > rank(PartOrder::Sorted) {
            PartOrder::Configured
        } else {
            PartOrder::Sorted
        }
    }

    /// Returns whether this node has a count, a limit or a ban of `key`.
    fn is_known_client(&self, rule: &Rule, key: KeyHash) -> bool {
        let clients = self.limiter.clients();
        let now = self.now();
        let has_override = |kind| {
            clients
                .get(kind, ClientId::new(family_id(rule), key), now)
                .is_some()
        };
        has_override(OverrideKind::Limits)
            || has_override(OverrideKind::Ban)
            || self
                .rule_and_its_tiers(rule)
                .iter()
                .any(|it| clients.has_usage(it.0, key, now))
    }

    fn key_for_client_name(&self, rule: &Rule, name: &str) -> Result<KeyHash, AdminError> {
        let is_known = |key: &KeyHash| self.is_known_client(rule, *key);
        let derived = self.current_keys(rule, name);
        let mut known: Vec<_> = derived.iter().copied().filter(is_known).collect();
        if known.is_empty()
            && derived
                .iter()
                .all(|key| self.find_counted_key(rule, *key, name) == *key)
        {
            // `weir limits top` shows long names truncated.
            let named = self.limiter.names().keys(name);
            known = named.into_iter().filter(is_known).collect();
        }
        let is_ambiguous = derived.len() > 1 && rule.count_by.has_part(&CountBy::Credential);
        match (known.as_slice(), derived.first()) {
            ([key], _) => Ok(*key),
            ([], Some(key)) if !is_ambiguous => Ok(*key),
            ([], None) if rule.count_by.key_parts().len() > 1 => Err(AdminError::Invalid(format!(
                "rule `{}` counts by `{}`: give all parts, joined by ` + `, as `weir limits show` prints them",
                rule.name, rule.count_by
            ))),
            ([], None) => self.key_via_ratelimit_service(rule, Some(name)),
            _ => {
                let (name, count) = (name.to_owned(), known.len().max(derived.len()));
                let error = ClientLookupError::Ambiguous { name, count };
                Err(AdminError::Conflict(error.to_string()))
            }
        }
    }

    /// Resolves a client name as the rate limit service does, whose errors explain why a name is invalid.
    fn key_via_ratelimit_service(&self, rule: &Rule, name: Option<&str>) -> Result<KeyHash, AdminError> {
        let clients = ClientLookup {
            limiter: &self.limiter,
            config: &self.config.load(),
            now: self.now(),
        };
        clients.resolve_key(rule, name).map_err(|error| match error {
            ClientLookupError::Ambiguous { .. } => AdminError::Conflict(error.to_string()),
            ClientLookupError::NotNamed { .. } if rule.count_by == CountBy::Ip && name.is_some() => {
                AdminError::Invalid(format!("invalid IP address; {error}"))
            }
            ClientLookupError::NoPath(..) | ClientLookupError::NotNamed { .. } => {
                AdminError::Invalid(error.to_string())
            }
        })
    }

    /// Handles `POST /v1/limits/RULE/reset`.
    pub(crate) async fn reset_client(
        &self,
        name: &str,
        request: ResetRequest,
    ) -> Result<ResetView, AdminError> {
        let (rule_index, rule) = self.find_rule(name)?;
        let key = self.resolve_key(&rule, &request)?;
        let (now, clients) = (self.now(), self.limiter.clients());
        let members = self.rule_and_its_tiers(&rule);
        let indices = members.iter().map(|it| it.0);
        let counted: Vec<_> = indices.filter(|it| clients.has_usage(*it, key, now)).collect();
        let mut windows = Vec::new();
        // Even without known usage, a peer may have a small count that it has not sent yet.
        let fallback = counted.is_empty().then_some(rule_index);
        for index in counted.iter().copied().chain(fallback) {
            // This tier may share its counters with a tier that was already reset.
            if windows.is_empty() || clients.has_usage(index, key, now) {
                let reset = self.limiter.reset(index, key, now).map_err(|error| match error {
                    ResetError::NoRule => AdminError::NotFound(error.to_string()),
                    ResetError::Bounded(_) | ResetError::TooMany(_) => {
                        AdminError::Conflict(format!("rule `{name}`: {error}"))
                    }
                })?;
                windows.extend(reset);
            }
        }
        let tier = clients.tier_at(rule_index, key, now);
        if let Some((index, _)) = members.iter().find(|(_, it)| Some(tier_id(it)) == tier) {
            let charge = Charge {
                rule: *index,
                key,
                hits: rule.hits,
            };
            windows = self.limiter.peek(&[charge], now).windows.into_vec();
        }
        self.flush_to_peers().await;
        weir_telemetry::log::info!(rule = name, client = self.limiter.clients().name(key), %key, "client counters reset");
        let view = |window: &WindowState| ResetWindowView {
            period: window.label(),
            window_end: rfc3339(window.window.end),
            limit: window.limit,
            remaining: window.remaining,
        };
        Ok(ResetView {
            rule: name.to_owned(),
            key: key.to_string(),
            is_counted: !counted.is_empty(),
            windows: windows.iter().filter(|state| !state.is_ban()).map(view).collect(),
        })
    }

    /// Lifts the automatic bans for `POST /v1/limits/RULE/unban`.
    pub(crate) async fn unban_client(
        &self,
        name: &str,
        request: ResetRequest,
    ) -> Result<UnbanView, AdminError> {
        let (_, rule) = self.find_rule(name)?;
        let members = self.rule_and_its_tiers(&rule);
        let mut limits = members.iter().flat_map(|(_, it)| &it.windows);
        if !limits.any(|limit| matches!(limit.kind(), LimitKind::Ban { .. })) {
            let problem = format!(
                "rule `{name}` has no `ban` for this client; `weir limits bans` shows the rule of each ban"
            );
            return Err(AdminError::Conflict(problem));
        }
        let (key, now) = (self.resolve_counted_key(&rule, &request)?, self.now());
        let indices = || members.iter().map(|(index, _)| *index);
        let lifted = indices().filter(|it| self.limiter.lift_ban(*it, key, now));
        let was_banned = lifted.count() > 0;
        if indices().any(|index| self.limiter.banned_until(index, key, now).is_some()) {
            let problem =
                "the ban was not lifted because the counter table is full; increase `limits.max_keys`";
            return Err(AdminError::Conflict(problem.to_owned()));
        }
        if was_banned {
            self.flush_to_peers().await;
            weir_telemetry::log::info!(rule = name, client = self.limiter.clients().name(key), %key, "ban lifted");
        }
        let mut view = UnbanView::default();
        (view.rule, view.key, view.was_banned) = (name.to_owned(), key.to_string(), was_banned);
        Ok(view)
    }

    /// Sends a change to the peers immediately, and waits until it is sent. Gossip would deliver it eventually, but waiting
    /// lets the API caller see the change on any node right away.
    async fn flush_to_peers(&self) {
        self.snapshot_writer.iter().for_each(|keeper| keeper.write_soon());
        let _ = tokio::time::timeout(FLUSH_TO_PEERS_TIMEOUT, self.cluster.flusher().request()).await;
    }
}

fn parse_key(text: &str) -> Result<KeyHash, AdminError> {
    let is_key = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let number = u128::from_str_radix(text, 16).ok().filter(|_| is_key);
    number.map(KeyHash).ok_or_else(|| {
        let problem = "`key` must be 32 hexadecimal digits: copy it from `weir limits top --json`";
        AdminError::Invalid(problem.to_owned())
    })
}
