//! Derives the charges of an HTTP request: its keys, tier and cost.

use std::cell::LazyCell;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use http::HeaderName;
use http::request::Parts;
use ipnet::IpNet;
use smallvec::SmallVec;
use weir_config::ClientIpHeader;
use weir_config::request::client_ip::{client_ip, hop_addresses, is_trusted};
use weir_core::decide::{Charge, Limiter, Networks};
use weir_core::{Hits, KeyHash, MissingKeyPolicy, Rule};
use weir_telemetry::clock::wall_clock;

use crate::rule::EnforceableRule;

pub(super) type Charges = SmallVec<[Charge; 2]>;
pub(super) type Extractor<T> = Box<dyn Fn(&Parts) -> T + Send + Sync>;

/// The rules and options of a layer.
#[derive(Default)]
pub(super) struct ChargeExtractor {
    pub(super) rules: Vec<LayerRule>,
    pub(super) peer_ip_extractor: Option<Extractor<Option<IpAddr>>>,
    pub(super) trusted_proxies: Vec<IpNet>,
    pub(super) client_ip_header: ClientIpHeader,
    pub(super) allowlist: Option<Networks>,
    pub(super) skip_predicate: Option<Extractor<bool>>,
    pub(super) tier_extractor: Option<Extractor<Option<String>>>,
    pub(super) cost_extractor: Option<Extractor<u32>>,
    has_logged_missing_address: AtomicBool,
    has_logged_unknown_tier: AtomicBool,
}

pub(super) struct LayerRule {
    pub(super) rule: Arc<EnforceableRule>,
    pub(super) key_source: KeySource,
    pub(super) on_missing_key: MissingKeyPolicy,
}

pub(super) enum KeySource {
    ClientAddress,
    Constant(KeyHash),
    Header(HeaderName),
    Function(Extractor<Option<String>>),
}

/// The reason why a request cannot be counted.
pub(super) enum MissingKey {
    /// The key is absent or ambiguous, and the rule has `missing: deny`.
    KeyValue,
    /// The application did not supply the client address.
    ClientAddress,
}

impl ChargeExtractor {
    /// Returns one charge for each rule that applies to `request`.
    pub(super) fn charges(&self, limiter: &Limiter, request: &Parts) -> Result<Charges, MissingKey> {
        let mut charges = Charges::new();
        let address = LazyCell::new(|| self.client_address(request));
        let is_allowed = |list: &Networks| {
            address.is_some_and(|address| list.contains(address) && !self.hides_client(address, request))
        };
        let skip_predicate = self.skip_predicate.as_ref();
        if self.allowlist.as_ref().is_some_and(is_allowed)
            || skip_predicate.is_some_and(|is_skipped| is_skipped(request))
        {
            return Ok(charges);
        }
        let tier = self.tier_of(request);
        let cost_extractor = self.cost_extractor.as_ref();
        let cost = cost_extractor.and_then(|cost| Hits::try_new(cost(request).clamp(1, Hits::MAX)));
        for rule in &self.rules {
            let Some(key) = rule.key(request, || address.ok_or_else(|| self.report_missing_address()))?
            else {
                continue;
            };
            let tier = tier.as_ref().and_then(|name| rule.rule.tiers.get(name));
            let tier = tier.unwrap_or(&rule.rule.base_tier);
            let charge = Charge {
                rule: tier.index,
                key,
                hits: tier.rule.hits,
            };
            let hits = cost.unwrap_or_else(|| configured_cost(limiter, (&tier.rule, &charge), request));
            charges.push(Charge { hits, ..charge });
        }
        Ok(charges)
    }

    fn client_address(&self, request: &Parts) -> Option<IpAddr> {
        let peer = self.peer_ip_extractor.as_ref()?(request)?;
        let proxies = &self.trusted_proxies;
        Some(client_ip(peer, &request.headers, proxies, self.client_ip_header))
    }

    /// Returns whether `address` is a trusted proxy whose forwarded client address is unreadable.
    fn hides_client(&self, address: IpAddr, request: &Parts) -> bool {
        is_trusted(address, &self.trusted_proxies)
            && hop_addresses(&request.headers, self.client_ip_header).any(|hop| hop.is_none())
    }

    fn tier_of(&self, request: &Parts) -> Option<String> {
        let tier = self.tier_extractor.as_ref()?(request)?;
        if !self.has_logged_unknown_tier.load(Relaxed)
            && !self.rules.iter().any(|rule| rule.rule.tiers.contains_key(&tier))
        {
            self.has_logged_unknown_tier.store(true, Relaxed);
            weir_telemetry::log::warn!(
                ?tier,
                "no rule of the layer has this plan; applying the rules' own limits"
            );
        }
        Some(tier)
    }

    #[cold]
    fn report_missing_address(&self) -> MissingKey {
        if !self.has_logged_missing_address.swap(true, Relaxed) {
            weir_telemetry::log::error!(
                "rejecting requests because the `client_ip` function of the layer returned no address; with axum, serve \
                 `into_make_service_with_connect_info`"
            );
        }
        MissingKey::ClientAddress
    }
}

impl LayerRule {
    /// Returns the key of `request`, or `None` if the rule skips it.
    fn key(
        &self,
        request: &Parts,
        address: impl FnOnce() -> Result<IpAddr, MissingKey>,
    ) -> Result<Option<KeyHash>, MissingKey> {
        let is_absent = match &self.key_source {
            KeySource::ClientAddress => return Ok(Some(self.rule.hash_address_key(address()?))),
            KeySource::Constant(key) => return Ok(Some(*key)),
            KeySource::Function(function) => match function(request) {
                Some(key) => return Ok(Some(self.rule.hash_text_key(&key))),
                None => true,
            },
            KeySource::Header(name) => {
                let mut values = request.headers.get_all(name).iter();
                match values.next() {
                    // Treat conflicting header values as a missing key. Otherwise a client could evade the limit by varying a
                    // value that the application ignores.
                    Some(first) if values.all(|other| other == first) => {
                        return Ok(Some(self.rule.hash_header_key(first.as_bytes())));
                    }
                    first => first.is_none(),
                }
            }
        };
        match self.on_missing_key {
            MissingKeyPolicy::Deny => Err(MissingKey::KeyValue),
            MissingKeyPolicy::Skip if is_absent => Ok(None),
            MissingKeyPolicy::Ip | MissingKeyPolicy::Skip => Ok(Some(self.rule.hash_address_key(address()?))),
        }
    }
}

fn configured_cost(limiter: &Limiter, (rule, charge): (&Rule, &Charge), request: &Parts) -> Hits {
    let sources = &rule.options.hits;
    if sources.by_method.is_empty() && sources.request_header.is_none() {
        rule.hits
    } else {
        let method_and_headers = (&request.method, &request.headers);
        limiter.request_cost((rule, charge), None, method_and_headers, wall_clock())
    }
}
