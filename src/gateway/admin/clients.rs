//! The commands about single clients: finding their keys, resetting them, and asking the peers.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use async_trait::async_trait;
use weir_admin::views::{NodeTraffic, ResetRequest, ResetView, ResetWindowView, UnbanView, rfc3339};
use weir_admin::{ClientAdmin, Completeness, Node as _, Refused, Selection};
use weir_cluster::Reply;
use weir_core::clients::{Answer, ClientId, OverrideKind, Question, family_id, family_name, tier_id};
use weir_core::decide::{Charge, ResetError, WindowState};
use weir_core::replica::ReplicaId;
use weir_core::{CountBy, IdentityHasher, KeyHash, LimitKind, Period, Rule, Window};
use weir_ratelimit_service::{Clients, NoClient};

use super::client_names;
use super::node::Observed;
use super::snapshots::unsaved;

/// The longest wait until the gossip thread has sent a reset. It normally takes a millisecond.
const SEND_TIMEOUT: Duration = Duration::from_secs(1);

#[async_trait]
impl ClientAdmin for Observed {
    fn keys_under(&self, rule: &Rule, name: &str) -> Vec<KeyHash> {
        let (config, mut keys) = (self.config.load(), Vec::new());
        let hasher = IdentityHasher::new(config.identity_key());
        client_names::identities(&config, rule, name, |identity| {
            keys.push(hasher.hash(identity));
            self.limiter.names().record(hasher.hash(identity), identity);
        });
        keys
    }

    fn group_key(&self, rule: &Rule, name: &str) -> Option<KeyHash> {
        let config = self.config.load();
        let group = client_names::group_of(&config, rule, name)?;
        self.keys_under(rule, group).first().copied()
    }

    fn key_of(&self, rule: &Rule, who: &ResetRequest) -> Result<KeyHash, Refused> {
        match (&who.key, &who.client) {
            (Some(_), Some(_)) => Err(Refused::Invalid(
                "specify either `client` or `key`, not both".to_owned(),
            )),
            (Some(key), None) => parse_key(key),
            (None, Some(name)) => self.key_named(rule, name),
            (None, None) => self.key_by_service(rule, None),
        }
    }

    fn configured_names(&self, keys: &HashSet<KeyHash>) -> HashMap<KeyHash, String> {
        client_names::configured(&self.config.load_full(), keys)
    }

    fn select(&self, rule: &Rule, name: &str) -> Selection {
        client_names::select(&self.config.load(), rule, name)
    }

    fn route_costs(&self, rule: &Rule) -> Vec<(String, u64)> {
        let config = self.config.load();
        let costs = config
            .rule(&rule.name)
            .into_iter()
            .flat_map(|it| &it.hits_by_route);
        costs
            .map(|(route, hits)| (route.clone(), hits.get().into()))
            .collect()
    }

    fn money_rules(&self) -> Vec<String> {
        let config = self.config.load();
        let rules = config.limits.rules.iter().filter(|rule| rule.counts_money());
        rules.map(|rule| rule.name.clone()).collect()
    }

    fn gaps(&self) -> Vec<String> {
        let status = self.cluster.status();
        let hides_names = status.sealing_key.is_none() && status.peers.iter().any(|peer| peer.live);
        let note = "gossip is not encrypted, so the names and tiers of other nodes' clients may be missing: set a gossip key";
        hides_names.then(|| note.to_owned()).into_iter().collect()
    }

    async fn completeness(&self, rule: &Rule, windows: &[(Period, Window)]) -> Completeness {
        self.find_gaps(rule, windows).await
    }

    async fn save_changes(&self) -> Result<(), Refused> {
        self.cluster.save_client_changes().await.map_err(unsaved)
    }

    async fn traffic(&self) -> NodeTraffic {
        let Answer { admitted, denied, .. } = self.monitor.answer(Question::default()).await;
        NodeTraffic {
            node_id: self.replica.node.to_string(),
            generation: self.replica.generation.0,
            admitted,
            denied,
        }
    }

    async fn ask_peers(&self, question: Question) -> Vec<(ReplicaId, Option<Answer>)> {
        // A node that has left has no peers.
        let replies = self.cluster.survey(question).await.unwrap_or_default();
        let answer = |(replica, reply)| match reply {
            Reply::Answered(answer) => (replica, Some(answer)),
            Reply::Silent | Reply::Unsupported => (replica, None),
        };
        replies.into_iter().map(answer).collect()
    }
}

impl Observed {
    /// Returns the places of `rule` and, unless it is a tier, of its tiers.
    fn with_tiers(&self, rule: &Rule) -> Vec<(usize, Rule)> {
        let rules = self.limiter.rules();
        let members = rules
            .iter()
            .filter(|(_, it)| it.name == rule.name || family_name(it) == rule.name);
        members.map(|(place, it)| (place, it.clone())).collect()
    }

    fn key_named(&self, rule: &Rule, name: &str) -> Result<KeyHash, Refused> {
        let (clients, now, members) = (self.limiter.clients(), self.now(), self.with_tiers(rule));
        let is_known = |key: &KeyHash| {
            let client = ClientId::new(family_id(rule), *key);
            [OverrideKind::Limits, OverrideKind::Ban]
                .iter()
                .any(|kind| clients.get(*kind, client, now).is_some())
                || members
                    .iter()
                    .any(|(place, _)| clients.is_counted(*place, *key, now))
        };
        let derived = self.keys_under(rule, name);
        let mut known: Vec<_> = derived.iter().copied().filter(is_known).collect();
        if known.is_empty() {
            // `weir limits top` shows long names truncated.
            known = self
                .limiter
                .names()
                .keys(name)
                .into_iter()
                .filter(is_known)
                .collect();
        }
        let is_ambiguous = derived.len() > 1 && rule.count_by.parts().contains(&CountBy::Credential);
        match (known.as_slice(), derived.first()) {
            ([key], _) => Ok(*key),
            ([], Some(key)) if !is_ambiguous => Ok(*key),
            ([], None) if rule.count_by.key_parts().len() > 1 => Err(Refused::Invalid(format!(
                "rule `{}` counts by `{}`: give all parts, joined by ` + `, as `weir limits show` prints them",
                rule.name, rule.count_by
            ))),
            ([], None) => self.key_by_service(rule, Some(name)),
            _ => {
                let (name, count) = (name.to_owned(), known.len().max(derived.len()));
                Err(Refused::Conflict(NoClient::Ambiguous { name, count }.to_string()))
            }
        }
    }

    /// Resolves a name as the rate limit service does, which explains why one is invalid.
    fn key_by_service(&self, rule: &Rule, name: Option<&str>) -> Result<KeyHash, Refused> {
        let clients = Clients {
            limiter: &self.limiter,
            config: &self.config.load(),
            now: self.now(),
        };
        clients.key_of(rule, name).map_err(|error| match error {
            NoClient::Ambiguous { .. } => Refused::Conflict(error.to_string()),
            NoClient::NotNamed { .. } if rule.count_by == CountBy::Ip && name.is_some() => {
                Refused::Invalid(format!("invalid IP address; {error}"))
            }
            NoClient::NoPath(..) | NoClient::NotNamed { .. } => Refused::Invalid(error.to_string()),
        })
    }

    /// Handles `POST /v1/limits/RULE/reset`.
    pub(crate) async fn reset_client(&self, name: &str, who: ResetRequest) -> Result<ResetView, Refused> {
        let (own_place, rule) = self.find_rule(name)?;
        let (key, now, clients) = (self.key_of(&rule, &who)?, self.now(), self.limiter.clients());
        let members = self.with_tiers(&rule);
        let counted: Vec<_> = members
            .iter()
            .map(|it| it.0)
            .filter(|it| clients.is_counted(*it, key, now))
            .collect();
        let mut windows = Vec::new();
        // Without known usage, a peer may still hold back a small count.
        for place in if counted.is_empty() {
            vec![own_place]
        } else {
            counted.clone()
        } {
            // An earlier tier may have shared these counters.
            if windows.is_empty() || clients.is_counted(place, key, now) {
                let reset = self.limiter.reset(place, key, now).map_err(|error| match error {
                    ResetError::NoRule => Refused::NotFound(error.to_string()),
                    ResetError::Bounded(_) | ResetError::TooMany(_) => {
                        Refused::Conflict(format!("rule `{name}`: {error}"))
                    }
                })?;
                windows.extend(reset);
            }
        }
        let tier = clients.tier_at(own_place, key, now);
        if let Some((place, _)) = members.iter().find(|(_, it)| Some(tier_id(it)) == tier) {
            let charge = Charge {
                rule: *place,
                key,
                hits: rule.hits,
            };
            windows = self.limiter.peek(&[charge], now).windows.into_vec();
        }
        self.send_now().await;
        weir_telemetry::log::info!(rule = name, client = self.loggable_name(&rule, key), %key, "client counters reset");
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
    pub(crate) async fn unban_client(&self, name: &str, who: ResetRequest) -> Result<UnbanView, Refused> {
        let (_, rule) = self.find_rule(name)?;
        let members = self.with_tiers(&rule);
        let mut limits = members.iter().flat_map(|(_, it)| &it.windows);
        if !limits.any(|limit| matches!(limit.kind(), LimitKind::Ban { .. })) {
            let problem = format!(
                "rule `{name}` has no `ban` for this client; `weir limits bans` shows the rule of each ban"
            );
            return Err(Refused::Conflict(problem));
        }
        let (key, now) = (self.key_of(&rule, &who)?, self.now());
        let places = || members.iter().map(|(place, _)| *place);
        let was_banned = places().filter(|it| self.limiter.lift_ban(*it, key, now)).count() > 0;
        if places().any(|place| self.limiter.banned_until(place, key, now).is_some()) {
            let problem =
                "the ban was not lifted because the counter table is full; increase `limits.max_keys`";
            return Err(Refused::Conflict(problem.to_owned()));
        }
        if was_banned {
            self.send_now().await;
            weir_telemetry::log::info!(rule = name, client = self.loggable_name(&rule, key), %key, "ban lifted");
        }
        let mut view = UnbanView::default();
        (view.rule, view.key, view.was_banned) = (name.to_owned(), key.to_string(), was_banned);
        Ok(view)
    }

    /// Peers get a change in any case. Waiting for it to be sent lets the caller use any node right away.
    async fn send_now(&self) {
        self.keeper.iter().for_each(|keeper| keeper.write_soon());
        let _ = tokio::time::timeout(SEND_TIMEOUT, self.cluster.flusher().request()).await;
    }

    fn loggable_name(&self, rule: &Rule, key: KeyHash) -> Option<String> {
        let clients = self.limiter.clients();
        clients.name(key).filter(|_| !clients.counts_credentials(rule))
    }
}

fn parse_key(text: &str) -> Result<KeyHash, Refused> {
    let is_key = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let number = u128::from_str_radix(text, 16).ok().filter(|_| is_key);
    number.map(KeyHash).ok_or_else(|| {
        let problem = "`key` must be 32 hexadecimal digits: copy it from `weir limits top --json`";
        Refused::Invalid(problem.to_owned())
    })
}
