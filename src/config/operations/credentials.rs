//! Decides which values of a request are credentials (docs/internals/clients.md#names).

use std::collections::{HashMap, HashSet};

use http::HeaderName;
use weir_auth::{CredentialSource, TokenLocation};
use weir_rules::{CountBy, KeyPart, Rule};

use crate::model::routes::index::RouteIndex;
use crate::{Config, ExternalAuth, Forward};

/// The endings of the headers in which authentication passes a credential on to the upstream, instead of an identity.
const FORWARDED_CREDENTIAL_ENDINGS: [&str; 7] = [
    "api-key",
    "apikey",
    "authorization",
    "cookie",
    "password",
    "secret",
    "token",
];

/// The parts of a request that authentication reads and sets.
pub(crate) struct Credentials<'c> {
    /// The parts that any route reads. A client may send its credential to the other routes too.
    read: HashSet<KeyPart>,
    /// The headers that identify an authenticated client, each with the names of the routes that set it.
    identities: HashMap<&'c HeaderName, HashSet<&'c str>>,
    routes: RouteIndex<'c>,
}

impl<'c> Credentials<'c> {
    pub(crate) fn new(config: &'c Config) -> Self {
        let (mut read, mut identities) = (HashSet::new(), HashMap::<_, HashSet<_>>::new());
        for route in config.routes.iter() {
            let service = route.terms.external_auth.as_ref();
            let cached = service.into_iter().flat_map(cached_credentials);
            let sources = route.auth.iter().flat_map(|auth| &auth.from);
            let parts = sources.map(count_by).chain(cached.cloned().map(CountBy::Header));
            read.extend(parts.map(KeyPart::CountBy));
            let copied = service.into_iter().flat_map(|it| &it.copy_headers);
            for name in copied.chain(route.action.forwards().flat_map(Forward::claim_headers)) {
                let mut endings = FORWARDED_CREDENTIAL_ENDINGS.iter();
                if !endings.any(|ending| name.as_str().ends_with(ending)) {
                    identities.entry(name).or_default().insert(route.name.as_str());
                }
            }
        }
        Self {
            read,
            identities,
            routes: RouteIndex::new(config.routes.iter()),
        }
    }

    /// Returns the parts of the key of `rule` whose values are credentials.
    pub(crate) fn counted_by(&self, rule: &Rule) -> Vec<KeyPart> {
        let is_identity = |part: &KeyPart| match part {
            KeyPart::CountBy(CountBy::Header(name)) => self.identities.get(name).is_some_and(|setters| {
                let mut routes = self.routes.in_scope(&rule.scope);
                routes.any(|route| setters.contains(route.name.as_str()))
            }),
            _ => false,
        };
        let mut parts = rule.count_by.key_parts();
        parts.retain(|part| self.read.contains(part) || part.looks_like_credential() && !is_identity(part));
        parts
    }
}

impl Config {
    /// Returns the query parameters that carry credentials.
    #[doc(hidden)]
    #[must_use]
    pub fn credential_parameters(&self) -> HashSet<String> {
        let credentials = Credentials::new(self);
        let counted = self
            .limits
            .rules
            .iter()
            .flat_map(|rule| credentials.counted_by(rule));
        let parameter = |part| match part {
            KeyPart::CountBy(CountBy::Query(name)) => Some(name),
            _ => None,
        };
        let parts = counted.chain(credentials.read.iter().cloned());
        parts.filter_map(parameter).collect()
    }
}

/// Returns the headers in the cache key of `service` that may be credentials. A header that the service returns is a name,
/// such as a tenant, if another header is evidently the credential.
fn cached_credentials(service: &ExternalAuth) -> impl Iterator<Item = &HeaderName> {
    let is_evident =
        |name: &HeaderName| KeyPart::CountBy(CountBy::Header(name.clone())).looks_like_credential();
    let headers = service.cache.iter().flat_map(|cache| &cache.headers);
    let has_evident = headers.clone().any(is_evident);
    headers.filter(move |&name| !has_evident || is_evident(name) || !service.copy_headers.contains(name))
}

/// Returns the key that has the same value as `source`.
fn count_by(source: &CredentialSource) -> CountBy {
    match source {
        CredentialSource::Header(name) | CredentialSource::Token(TokenLocation::Header(name)) => {
            CountBy::Header(name.clone())
        }
        CredentialSource::Query(name) | CredentialSource::Token(TokenLocation::Query(name)) => {
            CountBy::Query(name.clone())
        }
        CredentialSource::Token(TokenLocation::Cookie(name)) => CountBy::Cookie(name.clone()),
        CredentialSource::Bearer | CredentialSource::Basic => CountBy::Header(http::header::AUTHORIZATION),
    }
}
