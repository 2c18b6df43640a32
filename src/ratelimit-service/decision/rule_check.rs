//! A check of one client, under a configured rule or under a limit that comes with the check.

use std::net::{IpAddr, Ipv4Addr};

use weir_config::request::path::RequestPath;
use weir_config::{Barred, Config, Lacking};
use weir_core::decide::{Adjustment, DenialReason};
use weir_core::{CountBy, Identity, LimitKind, Missing, Period, Rule, WindowLimit};
use weir_node::RuleCounters;
use weir_telemetry::clock::wall_clock;

use super::answer::{ServiceAnswer, Status};
use super::check::JudgedDescriptor;
use super::rule_selection::{Alternatives, Facts, Tier};
use super::state::{Edition, Judge};
use crate::client_lookup::identity;
use crate::descriptors::matcher::{KnownDescriptor, KnownLimit};
use crate::validation::{NAME_BYTES_MAX, Unanswerable};

/// The limit of the hidden rules, which applies to a key until a request states another.
const UNSTATED: u64 = u32::MAX as u64;

impl Judge {
    /// Decides a check under the rule called `name`. `hits` defaults to the rule's cost. With `queue`, it waits in the rule's queue.
    pub(crate) async fn ask_rule(
        &self,
        name: &str,
        client: &Client,
        hits: Option<u64>,
        queue: Option<bool>,
    ) -> Result<ServiceAnswer, Unanswerable> {
        let edition = self.edition();
        let found = edition.rules.iter().find(|(_, rule)| rule.name == name);
        let (_, rule) = found.ok_or_else(|| Unanswerable::NoRule(name.to_owned()))?;
        let (key, mut facts) = (client.key_for(rule), client.facts()?);
        let path;
        let identity = match (client.missing(rule), &rule.count_by, key) {
            (Some(Missing::Ip), ..) => {
                let address = facts.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
                Ok(rule.prefixes(edition.prefixes).identity(address))
            }
            (Some(Missing::Skip), ..) => Err(Lacking::Skip),
            (Some(Missing::Deny), ..) => Err(Lacking::Deny),
            (None, CountBy::Path, Some(key)) => {
                let no_path = || Unanswerable::NoPath(name.to_owned());
                let text = std::str::from_utf8(key).map_err(|_| no_path())?;
                path = RequestPath::try_new(text, edition.slashes).map_err(|_| no_path())?;
                facts.path = Some(path.normal());
                Ok(Identity::Path(path.counted()))
            }
            _ => Ok(identity(rule, key, edition.prefixes)?),
        };
        let is_shared = client.missing(rule) == Some(Missing::Ip) && facts.address.is_none();
        let text = std::str::from_utf8(key.unwrap_or_default()).ok();
        match &rule.count_by {
            CountBy::Ip => facts.address = text.and_then(|text| text.parse::<IpAddr>().ok()),
            CountBy::Consumer => facts.consumer = text,
            CountBy::Header(header) if !client.is_ambiguous => {
                facts.header = Some((header, key.unwrap_or_default()));
            }
            _ => {}
        }
        let tiers = edition.selection.tiers(name);
        let tiers = tiers.ok_or_else(|| Unanswerable::NoRule(name.to_owned()))?;
        let (tier, identity) = match self.select(&edition, name, tiers, facts, identity) {
            Ok(selected) => selected,
            Err(answer) => return Ok(*answer),
        };
        let rule = edition.rules.get(tier.place).unwrap_or(rule);
        if is_shared {
            self.metrics.without_key(name);
        }
        if tier.has_variable_cost && hits.is_none() {
            self.metrics
                .incomplete(|| format!("the `hits` of rule `{name}` without the cost of each request"));
        }
        let item = JudgedDescriptor {
            key: self.hasher.hash(&identity),
            identity,
            hits: hits.unwrap_or(u64::from(rule.hits.get())),
            known: Some(KnownDescriptor {
                limit: KnownLimit::Rule(tier.place),
                name: rule.name.clone(),
                shadow: rule.options.shadow,
            }),
        };
        let answer = self.decide(&edition, &[item], queue == Some(true)).await?;
        if answer.is_denied && queue.is_none() && has_queue(rule) {
            self.metrics
                .incomplete(|| format!("the `queue` of rule `{name}` without the parameter `queue`"));
        }
        Ok(answer)
    }

    /// Decides a check under `limit`. All checks with the same `name`, key and period share a counter.
    pub(crate) async fn ask_limit(
        &self,
        (name, limit): (&str, &str),
        client: &Client,
        hits: Option<u64>,
    ) -> Result<ServiceAnswer, Unanswerable> {
        let edition = self.edition();
        let key = client.key.clone().and_then(|key| String::from_utf8(key).ok());
        let key = key
            .filter(|_| (1..=NAME_BYTES_MAX).contains(&name.len()))
            .ok_or(Unanswerable::NameOrKey)?;
        let (limit, period, place) = parse_limit(&edition, limit)?;
        let tiers = edition.selection.unconditional();
        if let Err(answer) = self.select(&edition, name, tiers, client.facts()?, Ok(())) {
            return Ok(*answer);
        }
        let now = wall_clock();
        self.limit_names.admit(name, period.window_at(now).end, now)?;
        // Envoy's descriptors under the same rule begin with `domain`.
        let entries = [("name".to_owned(), name.to_owned()), ("key".to_owned(), key)];
        let identity = Identity::Descriptor(&entries);
        let (limiter, key, hits) = (self.limiter(), self.hasher.hash(&identity), hits.unwrap_or(1));
        let known = Some(KnownDescriptor {
            limit: KnownLimit::Rule(place),
            name: name.to_owned(),
            shadow: false,
        });
        let items = [JudgedDescriptor {
            identity,
            key,
            hits,
            known,
        }];
        limiter.state_limit(place, key, Some(limit), now);
        let mut answer = self.decide(&edition, &items, false).await?;
        // A limit is stated for one window. If the wait for a lease has outlasted that, the check was admitted without one.
        let is_unlimited = |status: &Status| status.window.is_some_and(|window| window.limit == UNSTATED);
        if !answer.is_denied && answer.statuses.iter().any(is_unlimited) {
            let now = wall_clock();
            drop(
                self.decider
                    .announce(limiter.adjust(place, key, Adjustment::Refund(hits), now).due),
            );
            limiter.state_limit(place, key, Some(limit), now);
            answer = self.decide(&edition, &items, false).await?;
        }
        answer
            .statuses
            .iter_mut()
            .for_each(|status| status.rule = name.to_owned());
        Ok(answer)
    }

    /// Returns the one of `tiers` that counts the check called `name`, and its key.
    ///
    /// # Errors
    /// The answer to a check that is not counted.
    fn select<'t, K: Copy>(
        &self,
        edition: &Edition,
        name: &str,
        tiers: Alternatives<'t>,
        facts: Facts<'_>,
        key: Result<K, Lacking>,
    ) -> Result<(&'t Tier, K), Box<ServiceAnswer>> {
        let selected = edition.selection.select(tiers, &facts, key);
        if let Some((list, fact)) = facts.unknown.into_inner() {
            self.metrics
                .incomplete(|| format!("`{list}` to checks of `{name}` without {fact}"));
        }
        let mut answer = ServiceAnswer::default();
        match selected {
            Ok(Some((tier, Some(key)))) => return Ok((tier, key)),
            Ok(Some((tier, None))) => {
                self.metrics.shadow_denied();
                edition.counters.shadowed(tier.place);
            }
            Ok(None) => {}
            Err((barred, tier)) => {
                let reason = match barred {
                    Barred::Listed => DenialReason::DenyList,
                    Barred::Unidentified => DenialReason::Unidentified,
                };
                let rule = tier.and_then(|tier| edition.rules.get(tier.place));
                edition
                    .counters
                    .rejected(rule.map_or(RuleCounters::ALL_RULES, |rule| &rule.name), reason);
                (answer.is_denied, answer.is_barred, answer.reason) = (true, true, reason.label());
            }
        }
        answer.statuses.push(Status {
            is_over: answer.is_denied,
            rule: name.to_owned(),
            ..Status::default()
        });
        Err(Box::new(answer))
    }
}

fn has_queue(rule: &Rule) -> bool {
    (rule.windows.iter()).any(|limit| limit.kind() == LimitKind::Queue)
}

/// Returns the hits and the period of the limit in `text`, and the place of the hidden rule for that period.
fn parse_limit(edition: &Edition, text: &str) -> Result<(u64, Period, usize), Unanswerable> {
    let limit = (text.len() <= NAME_BYTES_MAX)
        .then(|| text.parse::<WindowLimit>().ok())
        .flatten();
    let limit = limit.filter(|limit| limit.is_window() && limit.limit.hits() < UNSTATED);
    let found = limit.and_then(|it| Some((it.limit.hits(), it.period, edition.request_rule(it.period)?)));
    found.ok_or_else(|| Unanswerable::Limit(Config::REQUEST_LIMIT_PERIODS.join(", ")))
}

/// The client of a check of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Client {
    pub key: Option<Vec<u8>>,
    /// There is no `key` because the request has several.
    pub is_ambiguous: bool,
    /// The address for selectors and `missing: ip`.
    pub ip: Option<String>,
    /// The consumer for selectors; empty for an anonymous client.
    pub consumer: Option<String>,
}

impl Client {
    /// Returns the key for `rule`. The consumer is that of a rule by consumer, unless the check has another.
    pub(crate) fn key_for(&self, rule: &Rule) -> Option<&[u8]> {
        let consumer = self.consumer.as_deref();
        let consumer = consumer.filter(|name| rule.count_by == CountBy::Consumer && !name.is_empty());
        self.key.as_deref().or(consumer.map(str::as_bytes))
    }

    /// Returns the setting that decides this check, if it lacks a key that a client of `rule` can omit.
    pub(crate) fn missing(&self, rule: &Rule) -> Option<Missing> {
        let is_optional = matches!(
            rule.count_by,
            CountBy::Header(_) | CountBy::Cookie(_) | CountBy::Consumer
        );
        (is_optional && self.key_for(rule).is_none()).then_some(match rule.missing {
            // Repeating a header must not evade the rule.
            Missing::Skip if self.is_ambiguous => Missing::Ip,
            missing => missing,
        })
    }

    /// Returns the facts that the check has beside its key.
    pub(crate) fn facts(&self) -> Result<Facts<'_>, Unanswerable> {
        let address = self.ip.as_deref().map(str::parse).transpose();
        Ok(Facts {
            address: address.map_err(|_| Unanswerable::InvalidIp)?,
            consumer: self.consumer.as_deref(),
            ..Facts::default()
        })
    }
}
