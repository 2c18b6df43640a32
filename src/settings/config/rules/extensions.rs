//! The settings of rules and routes that the released [`Rule`] and `RouteConfig` have no field for.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt;
use std::time::Duration;

use serde_json::Value;

use crate::config::json::text;
use crate::config::{Config, RouteConfig};
use crate::consumers::{KeyExpiries, Source, TokenPlace};
use weir_rules::{CountBy, Hits, Rule, RuleError, RuleTraits, TraitsByRule, family_name};

/// Selects requests by a value that authentication or TLS has verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selector {
    /// The JWT has this value in the claim `name`, or in the list that the claim holds.
    Claim {
        /// Dots select nested claims.
        name: String,
        /// `*` accepts any value.
        value: String,
    },
    /// The client certificate has this name.
    ClientCert(String),
}

impl Selector {
    /// Returns `None` if `text` is another kind of selector.
    pub(super) fn parse(text: &str) -> Option<Result<Self, RuleError>> {
        let invalid = |form: &str| RuleError(format!("invalid selector: expected `{form}`"));
        Some(match text.split_once(':')? {
            ("claim", claim) => match claim.split_once('=') {
                Some((name, value)) if !name.is_empty() && !value.is_empty() => Ok(Self::Claim {
                    name: name.to_owned(),
                    value: value.to_owned(),
                }),
                _ => Err(invalid("claim:NAME=VALUE")),
            },
            ("client_cert", "") => Err(invalid("client_cert:NAME")),
            ("client_cert", name) => Ok(Self::ClientCert(name.to_owned())),
            _ => return None,
        })
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim { name, value } => write!(f, "claim:{name}={value}"),
            Self::ClientCert(name) => write!(f, "client_cert:{name}"),
        }
    }
}

/// The additional settings of one rule or tier. Each list of selectors continues the list of the same name in [`Rule`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleExtension {
    /// `for`.
    pub only: Vec<Selector>,
    /// The `for` of a tier's rule.
    pub within: Vec<Selector>,
    /// `exempt`.
    pub exempt: Vec<Selector>,
    /// `deny`.
    pub deny: Vec<Selector>,
    /// `hits.by_route`.
    pub hits_by_route: BTreeMap<String, Hits>,
    /// `report`.
    pub reports: bool,
    /// `counters: shared`.
    pub shares_counters: bool,
}

impl RuleExtension {
    /// Returns all its selectors.
    pub fn selectors(&self) -> impl Iterator<Item = &Selector> {
        [&self.only, &self.within, &self.exempt, &self.deny]
            .into_iter()
            .flatten()
    }

    /// Adds its keys to the `json` of its rule, or of its tier.
    fn add_json(&self, json: &mut Value, is_tier: bool) {
        let lists = [
            ("for", &self.only),
            ("exempt", &self.exempt),
            ("deny", &self.deny),
        ];
        for (key, selectors) in lists.into_iter().filter(|(key, _)| !is_tier || *key == "for") {
            if !selectors.is_empty() {
                let others = json[key].as_array().cloned().unwrap_or_default().into_iter();
                json[key] = others
                    .chain(selectors.iter().map(|it| it.to_string().into()))
                    .collect();
            }
        }
        if self.shares_counters {
            json["counters"] = "shared".into();
        }
        if self.reports && !is_tier {
            json["report"] = true.into();
        }
        if !self.hits_by_route.is_empty() && !is_tier {
            if json["hits"].is_number() {
                json["hits"] = serde_json::json!({"all": json["hits"]});
            }
            let costs = self.hits_by_route.iter();
            json["hits"]["by_route"] = costs.map(|(route, hits)| (route.clone(), hits.get())).collect();
        }
    }
}

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extensions {
    /// `consumers[].keys[].expires`.
    pub key_expiries: KeyExpiries,
    /// By the name of the rule or tier. None of them is the default.
    rules: BTreeMap<String, RuleExtension>,
    /// The routes with `respond.quota`.
    pub(in crate::config) quota_routes: BTreeSet<String>,
    /// `idle_timeout`, by the name of the route.
    pub(in crate::config) idle_timeouts: BTreeMap<String, Duration>,
}

impl Extensions {
    /// Returns the additional settings of `rule`.
    #[must_use]
    pub fn of(&self, rule: &Rule) -> &RuleExtension {
        static NONE: RuleExtension = RuleExtension {
            only: Vec::new(),
            within: Vec::new(),
            exempt: Vec::new(),
            deny: Vec::new(),
            hits_by_route: BTreeMap::new(),
            reports: false,
            shares_counters: false,
        };
        self.rules.get(&rule.name).unwrap_or(&NONE)
    }

    /// Returns whether `route` responds with the caller's quota.
    #[must_use]
    pub fn is_quota_route(&self, route: &RouteConfig) -> bool {
        self.quota_routes.contains(&route.name)
    }

    /// Returns the `idle_timeout` of `route`, if it overrides that of its upstreams. Zero disables it.
    #[must_use]
    pub fn idle_timeout(&self, route: &RouteConfig) -> Option<Duration> {
        self.idle_timeouts.get(&route.name).copied()
    }

    pub(super) fn insert(&mut self, rule: &Rule, extension: RuleExtension) {
        if extension != RuleExtension::default() {
            self.rules.insert(rule.name.clone(), extension);
        }
    }

    pub(in crate::config) fn extend(&mut self, others: Self) {
        self.rules.extend(others.rules);
        self.quota_routes.extend(others.quota_routes);
        self.idle_timeouts.extend(others.idle_timeouts);
    }

    /// Adds its keys to a JSON list of `rules`.
    pub(in crate::config) fn add_to_rules(&self, mut rules: Value) -> Value {
        for rule in rules.as_array_mut().into_iter().flatten() {
            let name = rule["name"].as_str().unwrap_or_default().to_owned();
            self.rules
                .get(&name)
                .inspect(|extension| extension.add_json(rule, false));
            for tier in rule
                .get_mut("overrides")
                .and_then(Value::as_array_mut)
                .into_iter()
                .flatten()
            {
                let name = format!("{name}/{}", tier["name"].as_str().unwrap_or_default());
                self.rules
                    .get(&name)
                    .inspect(|extension| extension.add_json(tier, true));
            }
        }
        rules
    }

    /// Returns the JSON of `route`.
    pub(in crate::config) fn route_to_json(&self, route: &RouteConfig) -> Value {
        let mut json = route.to_json();
        if let Some(timeout) = self.idle_timeout(route) {
            json["idle_timeout"] = text(timeout).into();
        }
        if self.is_quota_route(route) {
            json["respond"] = serde_json::json!({"quota": true});
        }
        json
    }

    /// Returns one text for each extended rule, for the configuration digest.
    pub(in crate::config) fn digest_texts(&self) -> impl Iterator<Item = String> {
        self.rules.iter().map(|(name, extension)| {
            let mut json = serde_json::json!({"extends": name, "hits": 1});
            extension.add_json(&mut json, false);
            json.to_string()
        })
    }
}

impl Config {
    /// Returns the traits of the rules that have any.
    #[must_use]
    pub fn rule_traits(&self) -> TraitsByRule {
        let rules = &self.limits.rules;
        // The admin API can derive the tier of other selectors from the client's name.
        let tiers = rules.iter().filter(|rule| {
            let extension = self.extensions.of(rule);
            rule.overrides.is_some() && (extension.shares_counters || !extension.only.is_empty())
        });
        let tracked: HashSet<_> = tiers.map(family_name).collect();
        let sources = self
            .routes
            .iter()
            .flat_map(|route| &route.auth)
            .flat_map(|auth| &auth.from);
        let credentials: HashSet<_> = sources.filter_map(key_of_source).collect();
        let traits = rules.iter().map(|rule| {
            let traits = RuleTraits {
                reports: self.extensions.of(rule).reports,
                shares_counters: self.extensions.of(rule).shares_counters,
                tracks_tier: tracked.contains(family_name(rule)),
                counts_credentials: rule
                    .count_by
                    .parts()
                    .iter()
                    .any(|part| credentials.contains(part)),
            };
            (rule, traits)
        });
        let special = traits.filter(|(_, traits)| *traits != RuleTraits::default());
        special
            .map(|(rule, traits)| (rule.name.clone(), traits))
            .collect()
    }
}

/// Returns the rate limit key that would read the credential in `source`. The limiter itself knows cookies and `Authorization`.
fn key_of_source(source: &Source) -> Option<CountBy> {
    match source {
        Source::Header(name) | Source::Token(TokenPlace::Header(name)) => Some(CountBy::Header(name.clone())),
        Source::Query(name) | Source::Token(TokenPlace::Query(name)) => Some(CountBy::Query(name.clone())),
        Source::Bearer | Source::Basic | Source::Token(TokenPlace::Cookie(_)) => None,
    }
}
