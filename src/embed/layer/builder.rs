//! Collects the options of a layer, and validates them against its rules.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use http::header::HOST;
use http::request::Parts;
use ipnet::IpNet;
use weir_config::ClientIpHeader;
use weir_core::{CountBy, MissingKeyPolicy, Selector};

use super::RateLimitLayer;
use super::charges::{ChargeExtractor, Extractor, KeySource, LayerRule};
use crate::node::Node;
use crate::{Error, RateLimiter};

/// Configures a [`RateLimitLayer`]. Created by [`RateLimiter::layer_builder`].
#[must_use]
pub struct LayerBuilder {
    node: Arc<Node>,
    rule_names: Vec<String>,
    /// Each key function, with its rule name and an optional override of the rule's `missing` setting.
    key_extractors: Vec<(String, Extractor<Option<String>>, Option<MissingKeyPolicy>)>,
    trusted_proxies: Vec<String>,
    allowlist: Vec<String>,
    extractor: ChargeExtractor,
}

impl RateLimiter {
    /// Returns a builder for a tower layer that counts each request under all of `rules` or, if one denies it, under none.
    pub fn layer_builder(&self, rules: impl IntoIterator<Item: AsRef<str>>) -> LayerBuilder {
        let mut names = Vec::new();
        for name in to_strings(rules) {
            // A repeated name must not count a request twice.
            if !names.contains(&name) {
                names.push(name);
            }
        }
        LayerBuilder {
            node: Arc::clone(&self.node),
            rule_names: names,
            key_extractors: Vec::new(),
            trusted_proxies: Vec::new(),
            allowlist: Vec::new(),
            extractor: ChargeExtractor::default(),
        }
    }
}

impl LayerBuilder {
    /// Sets the function that returns the address of the connection, which each framework stores in its own request extension.
    ///
    /// It is required for an allowlist, and for a rule that counts by `ip` or falls back to it when its key is missing.
    pub fn client_ip(mut self, address: impl Fn(&Parts) -> Option<IpAddr> + Send + Sync + 'static) -> Self {
        self.extractor.peer_ip_extractor = Some(Box::new(address));
        self
    }

    /// Adds the addresses or CIDR ranges of load balancers, or `private`. For their connections, the client is the rightmost
    /// address in `X-Forwarded-For` that is not trusted, so clients cannot forge it.
    pub fn trusted_proxies(mut self, networks: impl IntoIterator<Item: AsRef<str>>) -> Self {
        self.trusted_proxies.extend(to_strings(networks));
        self
    }

    /// Reads the `Forwarded` header (RFC 7239) of trusted proxies instead of `X-Forwarded-For`.
    pub fn use_forwarded_header(mut self) -> Self {
        self.extractor.client_ip_header = ClientIpHeader::Forwarded;
        self
    }

    /// Adds client addresses or CIDR ranges, or `private`, whose requests are neither counted nor denied.
    pub fn allowlist(mut self, networks: impl IntoIterator<Item: AsRef<str>>) -> Self {
        self.allowlist.extend(to_strings(networks));
        self
    }

    /// Sets the function that selects further requests that are neither counted nor denied, for example by method or path.
    pub fn skip_if(mut self, is_skipped: impl Fn(&Parts) -> bool + Send + Sync + 'static) -> Self {
        self.extractor.skip_predicate = Some(Box::new(is_skipped));
        self
    }

    /// Sets the function that returns the key of `rule`, such as the user that an earlier layer has authenticated.
    ///
    /// The rule must count by `consumer`, `claim`, `cookie` or `header`. For `None`, its `missing` setting applies, which by default
    /// counts the client address.
    pub fn key(mut self, rule: &str, key: impl Fn(&Parts) -> Option<String> + Send + Sync + 'static) -> Self {
        self.key_extractors.push((rule.to_owned(), Box::new(key), None));
        self
    }

    /// Like [`LayerBuilder::key`], but a request without a key is rejected with 403.
    pub fn required_key(
        mut self,
        rule: &str,
        key: impl Fn(&Parts) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        self.key_extractors
            .push((rule.to_owned(), Box::new(key), Some(MissingKeyPolicy::Deny)));
        self
    }

    /// Sets the function that returns the [tier](crate::Builder::tier) of a request. It is required if a rule has tiers.
    ///
    /// A rule without that tier applies its own limits. The first name that no rule has is logged.
    pub fn tier(mut self, tier: impl Fn(&Parts) -> Option<String> + Send + Sync + 'static) -> Self {
        self.extractor.tier_extractor = Some(Box::new(tier));
        self
    }

    /// Sets the function that returns the cost of a request under all rules, instead of their `hits`. The result is clamped to the
    /// range from 1 to 1,000,000,000.
    pub fn cost(mut self, cost: impl Fn(&Parts) -> u32 + Send + Sync + 'static) -> Self {
        self.extractor.cost_extractor = Some(Box::new(cost));
        self
    }

    /// Returns the layer.
    ///
    /// # Errors
    /// [`Error::NoRules`], [`Error::UnknownRule`], [`Error::UnsupportedRule`] if a rule lacks a function that it needs, or
    /// [`Error::Config`] for an invalid option.
    pub fn build(mut self) -> Result<RateLimitLayer, Error> {
        if self.rule_names.is_empty() {
            return Err(Error::NoRules);
        }
        for name in std::mem::take(&mut self.rule_names) {
            let rule = self.build_layer_rule(&name)?;
            self.extractor.rules.push(rule);
        }
        if let Some((rule, ..)) = self.key_extractors.first() {
            let problem = format!("rule `{rule}` is not in this layer, or has two key functions");
            let remedy = "set one for a rule of the layer";
            return Err(Error::invalid_argument("LayerBuilder::key", problem, remedy));
        }
        if self.extractor.client_ip_header == ClientIpHeader::Forwarded && self.trusted_proxies.is_empty() {
            let method = "LayerBuilder::use_forwarded_header";
            let remedy = "call `trusted_proxies`";
            return Err(Error::invalid_argument(method, "no proxy is trusted", remedy));
        }
        self.extractor.trusted_proxies =
            self.parse_networks("LayerBuilder::trusted_proxies", &self.trusted_proxies)?;
        if !self.allowlist.is_empty() {
            let networks = self.parse_networks("LayerBuilder::allowlist", &self.allowlist)?;
            self.extractor.allowlist = Some(networks.into_iter().collect());
        }
        Ok(RateLimitLayer::new(self.node, self.extractor))
    }

    fn build_layer_rule(&mut self, name: &str) -> Result<LayerRule, Error> {
        let keyed = Arc::clone(self.node.rules.get(name)?);
        let (count_by, mut missing) = (&keyed.base_tier.rule.count_by, keyed.base_tier.rule.missing);
        let function = self.key_extractors.iter().position(|(rule, ..)| rule == name);
        let unsupported = |remedy| {
            let reason = format!("it counts by `{count_by}`; {remedy}");
            Err(Error::unsupported(name, reason))
        };
        let source = match (count_by, function.map(|at| self.key_extractors.remove(at))) {
            (CountBy::Ip, None) => KeySource::ClientAddress,
            (CountBy::All, None) => KeySource::Constant(keyed.hash_text_key("")),
            (CountBy::Ip | CountBy::All, Some(_)) => {
                return unsupported("use `consumer` with a key function");
            }
            (_, Some((_, function, replacement))) => {
                missing = replacement.unwrap_or(missing);
                KeySource::Function(function)
            }
            // The gateway counts the normalized host instead of the header's value.
            (CountBy::Header(header), None) if header != HOST => KeySource::Header(header.clone()),
            (_, None) => return unsupported("extract that value with `LayerBuilder::key`"),
        };
        let needs_address = match source {
            KeySource::ClientAddress => true,
            KeySource::Constant(_) => false,
            KeySource::Header(_) | KeySource::Function(_) => missing == MissingKeyPolicy::Ip,
        };
        if needs_address && self.extractor.peer_ip_extractor.is_none() {
            return unsupported(match source {
                KeySource::ClientAddress => "call `LayerBuilder::client_ip`",
                _ => {
                    "call `LayerBuilder::client_ip` for requests without a key, or use `LayerBuilder::required_key`"
                }
            });
        }
        if !keyed.tiers.is_empty() && self.extractor.tier_extractor.is_none() {
            let reason = "it has plans (`overrides`); select them with `LayerBuilder::tier`";
            return Err(Error::unsupported(name, reason));
        }
        Ok(LayerRule {
            rule: keyed,
            key_source: source,
            on_missing_key: missing,
        })
    }

    fn parse_networks(&self, method: &'static str, to_strings: &[String]) -> Result<Vec<IpNet>, Error> {
        let mut networks = Vec::new();
        for text in to_strings {
            if self.extractor.peer_ip_extractor.is_none() {
                let problem = "the client address is unknown";
                return Err(Error::invalid_argument(method, problem, "call `client_ip`"));
            }
            match text.parse() {
                Ok(selector @ (Selector::Network(_) | Selector::Private)) => {
                    networks.extend(selector.networks());
                }
                _ => {
                    let remedy = "use an IP address, a CIDR range such as `10.0.0.0/8`, or `private`";
                    let problem = format!("invalid network `{text}`");
                    return Err(Error::invalid_argument(method, problem, remedy));
                }
            }
        }
        Ok(networks)
    }
}

impl fmt::Debug for LayerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LayerBuilder")
            .field("rules", &self.rule_names)
            .finish_non_exhaustive()
    }
}

fn to_strings(values: impl IntoIterator<Item: AsRef<str>>) -> impl Iterator<Item = String> {
    values.into_iter().map(|value| value.as_ref().to_owned())
}
