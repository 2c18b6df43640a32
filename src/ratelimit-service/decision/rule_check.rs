//! Checks one client against a configured rule, or against a limit that the request supplies.

use std::net::{IpAddr, Ipv4Addr};

use http::header::HOST;
use weir_config::request::path::RequestPath;
use weir_config::request::routing::RequestHost;
use weir_config::{DenyReason, OnMissingKey};
use weir_core::clients::{KeyChange, named_limit_entries};
use weir_core::decide::DenialReason;
use weir_core::{CountBy, Identity, LimitKind, MissingKeyPolicy, Rule, WindowLimit};
use weir_node::RuleCounters;
use weir_node::history::RequestDetails;
use weir_telemetry::clock::wall_clock;

use super::answer::{LimitStatus, ServiceDecision};
use super::check::CheckItem;
use super::rule_selection::{CheckAttributes, ExclusiveTiers, SelectedTiers};
use super::state::{ActiveConfig, Evaluator};
use crate::client_lookup::identity_from_key;
use crate::descriptors::matcher::{MatchedLimit, ResolvedLimit};
use crate::validation::{LIMIT_NAME_BYTES_MAX, RequestError};

/// The placeholder limit of the internal rules that count request-supplied limits. It applies to a key until a request supplies
/// the actual limit.
const PLACEHOLDER_LIMIT: u64 = u32::MAX as u64;

impl Evaluator {
    /// Decides a check under the rule called `name`. `hits` defaults to the rule's cost. With `queue`, it waits in the rule's queue.
    pub(crate) async fn check_named_rule(
        &self,
        name: &str,
        client: &ClientIdentifiers,
        hits: Option<u64>,
        queue: Option<bool>,
        details: RequestDetails<'_>,
    ) -> Result<ServiceDecision, RequestError> {
        let config = self.config();
        let found = config.rules.iter().find(|(_, rule)| rule.name == name);
        let (_, rule) = found.ok_or_else(|| RequestError::UnknownRule(name.to_owned()))?;
        let (key, mut attrs) = (client.key_for(rule), client.attributes()?);
        let text = std::str::from_utf8(key.unwrap_or_default()).ok();
        let sent_host = text.filter(|_| key.is_some() && rule.count_by == CountBy::Header(HOST));
        let host = sent_host.map(RequestHost::new);
        let path;
        let path_key;
        let identity = match (client.missing_key_policy(rule), &rule.count_by, key) {
            (Some(MissingKeyPolicy::Ip), ..) => {
                let address = attrs.client_ip.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
                Ok(rule.prefixes(config.ip_prefixes).identity(address))
            }
            (Some(MissingKeyPolicy::Skip), ..) => Err(OnMissingKey::Skip),
            (Some(MissingKeyPolicy::Deny), ..) => Err(OnMissingKey::Deny),
            (None, CountBy::Path, Some(key)) => {
                let no_path = || RequestError::KeyNotPath(name.to_owned());
                let text = std::str::from_utf8(key).map_err(|_| no_path())?;
                path = RequestPath::try_new(text, config.escaped_slashes).map_err(|_| no_path())?;
                attrs.path = Some(path.normal());
                path_key = path.rate_limit_key(config.has_tolerant_upstreams);
                Ok(Identity::Path(&path_key))
            }
            _ => {
                let key = host.as_ref().map(|host| host.normalized().as_bytes()).or(key);
                Ok(identity_from_key(rule, key, config.ip_prefixes)?)
            }
        };
        let is_shared =
            client.missing_key_policy(rule) == Some(MissingKeyPolicy::Ip) && attrs.client_ip.is_none();
        match &rule.count_by {
            CountBy::Ip => attrs.client_ip = text.and_then(|text| text.parse::<IpAddr>().ok()),
            CountBy::Consumer => attrs.consumer = text,
            CountBy::Header(header) if !client.has_multiple_keys => {
                attrs.header = Some((header, key.unwrap_or_default()));
            }
            _ => {}
        }
        let tiers = config.rule_matcher.tiers(name);
        let tiers = tiers.ok_or_else(|| RequestError::UnknownRule(name.to_owned()))?;
        let selected = match self.select_tier(&config, name, tiers, attrs, identity, details) {
            Ok(selected) => selected,
            Err(result) => return Ok(*result),
        };
        if is_shared {
            self.metrics.checks_without_key(name);
        }
        let mut items = Vec::new();
        for (tier, identity) in selected.into_iter().flatten() {
            if tier.has_variable_cost && hits.is_none() {
                let setting = || format!("the `hits` of rule `{name}` without the cost of each request");
                self.metrics.incomplete_checks(setting);
            }
            let rule = config.rules.get(tier.rule_index).unwrap_or(rule);
            let former = sent_host.map(|host| Identity::Header(host.as_bytes()));
            let former = former.filter(|former| self.uses_former_key(tier.rule_index, former, &identity));
            let identity = former.unwrap_or(identity);
            items.push(CheckItem {
                key: self.hasher.hash(&identity),
                identity,
                hits: hits.unwrap_or(u64::from(rule.hits.get())),
                stated_limit: None,
                matched_limit: Some(MatchedLimit {
                    limit: ResolvedLimit::RuleIndex(tier.rule_index),
                    name: rule.name.clone(),
                    is_shadow: rule.options.shadow,
                }),
            });
        }
        let mut result = self
            .decide_check(&config, &items, queue == Some(true), details)
            .await?;
        let enforced = selected[0].and_then(|(tier, _)| config.rules.get(tier.rule_index));
        // The response describes a shadow rule only if the caller named one, and no enforced rule applies.
        result
            .statuses
            .truncate(usize::from(enforced.is_some() || rule.options.shadow));
        if result.is_denied && queue.is_none() && enforced.is_some_and(has_queue) {
            self.metrics
                .incomplete_checks(|| format!("the `queue` of rule `{name}` without the parameter `queue`"));
        }
        Ok(result)
    }

    /// Returns whether a ban or a client limit is stored only under the `former` identity. Up to version 0.8.0, checks counted
    /// each spelling of a host separately.
    fn uses_former_key(&self, rule_index: usize, former: &Identity<'_>, current: &Identity<'_>) -> bool {
        let [former, current] = [former, current].map(|identity| self.hasher.hash(identity));
        let clients = self.limiter().clients();
        former != current && clients.uses_former_key(rule_index, KeyChange { former, current }, wall_clock())
    }

    /// Decides a check under a `limit` that the request supplies. All checks with the same `name`, key and period share a
    /// counter.
    pub(crate) async fn check_limit(
        &self,
        (name, limit): (&str, &str),
        client: &ClientIdentifiers,
        hits: Option<u64>,
        details: RequestDetails<'_>,
    ) -> Result<ServiceDecision, RequestError> {
        let config = self.config();
        let key = client.key.clone().and_then(|key| String::from_utf8(key).ok());
        let key = key.filter(|_| (1..=LIMIT_NAME_BYTES_MAX).contains(&name.len()));
        let key = key.ok_or(RequestError::InvalidNameOrKey)?;
        let limit = parse_limit(limit)?;
        let tiers = config.rule_matcher.catch_all_tier();
        if let Err(result) = self.select_tier(&config, name, tiers, client.attributes()?, Ok(()), details) {
            return Ok(*result);
        }
        let now = wall_clock();
        let window_end = limit.period.window_at(now).end;
        if self.limit_names.register(name, window_end, now)? {
            self.limiter()
                .clients()
                .register_limit_name(name, window_end, now);
        }
        let (rule_index, config) = match config.request_limit_rule(limit.period) {
            Some(index) => (index, config),
            None => self.register_period(limit, now)?,
        };
        let entries = named_limit_entries(name, key);
        let identity = Identity::Descriptor(&entries);
        let items = [CheckItem {
            key: self.hasher.hash(&identity),
            identity,
            hits: hits.unwrap_or(1),
            stated_limit: Some(limit.limit.hits()),
            matched_limit: Some(MatchedLimit {
                limit: ResolvedLimit::RuleIndex(rule_index),
                name: name.to_owned(),
                is_shadow: false,
            }),
        }];
        let mut result = self.decide_check(&config, &items, false, details).await?;
        for status in &mut result.statuses {
            name.clone_into(&mut status.rule);
        }
        Ok(result)
    }

    /// Selects the tiers that count a check of the rule or limit `name`.
    ///
    /// # Errors
    /// Returns the final decision if the check is rejected or no tier counts it.
    fn select_tier<'t, K: Copy>(
        &self,
        config: &ActiveConfig,
        name: &str,
        tiers: ExclusiveTiers<'t>,
        attrs: CheckAttributes<'_>,
        key: Result<K, OnMissingKey>,
        details: RequestDetails<'_>,
    ) -> Result<SelectedTiers<'t, K>, Box<ServiceDecision>> {
        let selected = config.rule_matcher.select_tier(tiers, &attrs, key);
        if let Some((list, attribute)) = attrs.unevaluated_list.into_inner() {
            self.metrics
                .incomplete_checks(|| format!("`{list}` to checks of `{name}` without {attribute}"));
        }
        let mut result = ServiceDecision::default();
        match selected {
            Ok(selected) => {
                if let [_, Some((tier, None))] = selected {
                    self.metrics.shadow_denied();
                    config
                        .counters
                        .record_shadow_rejection(tier.rule_index, attrs.client_ip, details);
                }
                let counting = selected.map(|it| it.and_then(|(tier, key)| Some((tier, key?))));
                if counting.iter().any(Option::is_some) {
                    return Ok(counting);
                }
            }
            Err((rejection, tier)) => {
                let reason = match rejection {
                    DenyReason::Denylist => DenialReason::DenyList,
                    DenyReason::MissingKey => DenialReason::Unidentified,
                };
                let rule = tier.and_then(|tier| config.rules.get(tier.rule_index));
                let rule_name = rule.map_or(RuleCounters::ALL_RULES_LABEL, |rule| &rule.name);
                config
                    .counters
                    .record_rejected(rule_name, reason, attrs.client_ip, details);
                (result.is_denied, result.is_forbidden, result.denial_reason) = (true, true, reason.label());
            }
        }
        result.statuses.push(LimitStatus {
            is_over_limit: result.is_denied,
            rule: name.to_owned(),
            ..LimitStatus::default()
        });
        Err(Box::new(result))
    }
}

fn has_queue(rule: &Rule) -> bool {
    (rule.windows.iter()).any(|limit| limit.kind() == LimitKind::Queue)
}

fn parse_limit(text: &str) -> Result<WindowLimit, RequestError> {
    let limit = (text.len() <= LIMIT_NAME_BYTES_MAX).then(|| text.parse::<WindowLimit>().ok());
    let limit = limit.flatten();
    let limit = limit.filter(|limit| limit.is_window() && limit.limit.hits() < PLACEHOLDER_LIMIT);
    limit.ok_or(RequestError::InvalidLimit)
}

/// The client that a `/v1/check` request identifies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientIdentifiers {
    pub key: Option<Vec<u8>>,
    /// Whether `key` is unset because the request has several `X-Weir-Key` headers.
    pub has_multiple_keys: bool,
    /// The address for selectors and `missing: ip`.
    pub ip: Option<String>,
    /// The consumer for selectors; empty for an anonymous client.
    pub consumer: Option<String>,
}

impl ClientIdentifiers {
    /// Returns the client's key for `rule`. If the rule counts by consumer, the key defaults to the consumer's name.
    pub(crate) fn key_for(&self, rule: &Rule) -> Option<&[u8]> {
        let consumer = self.consumer.as_deref();
        let consumer = consumer.filter(|name| rule.count_by == CountBy::Consumer && !name.is_empty());
        self.key.as_deref().or(consumer.map(str::as_bytes))
    }

    /// Returns the rule's `missing` policy, if the check has no key and `rule` counts by a header, cookie or consumer.
    pub(crate) fn missing_key_policy(&self, rule: &Rule) -> Option<MissingKeyPolicy> {
        let by = &rule.count_by;
        let is_optional = matches!(by, CountBy::Header(_) | CountBy::Cookie(_) | CountBy::Consumer);
        (is_optional && self.key_for(rule).is_none()).then_some(match rule.missing {
            // Repeating a header must not evade the rule.
            MissingKeyPolicy::Skip if self.has_multiple_keys => MissingKeyPolicy::Ip,
            missing => missing,
        })
    }

    /// Adds the consumer to `details`, unless its name is too long to remember.
    pub(crate) fn with_consumer<'a>(&'a self, details: RequestDetails<'a>) -> RequestDetails<'a> {
        let consumer = self
            .consumer
            .as_deref()
            .filter(|name| (1..=LIMIT_NAME_BYTES_MAX).contains(&name.len()));
        RequestDetails { consumer, ..details }
    }

    /// Returns the client's address and consumer, for matching selectors.
    pub(crate) fn attributes(&self) -> Result<CheckAttributes<'_>, RequestError> {
        let address = self.ip.as_deref().map(str::parse).transpose();
        Ok(CheckAttributes {
            client_ip: address.map_err(|_| RequestError::InvalidIp)?,
            consumer: self.consumer.as_deref(),
            ..CheckAttributes::default()
        })
    }
}
