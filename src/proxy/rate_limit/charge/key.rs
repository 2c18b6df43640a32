//! Extracts the key of a rule from a request.

use std::sync::Arc;

use http::header::{COOKIE, HOST, HeaderMap, HeaderValue};
use weir_config::OnMissingKey;
use weir_core::{
    CompositeKey, CountBy, FormEncoded, Identity, IdentityHasher, IpPrefixes, KeyHash, KeyPart,
    MissingKeyPolicy, Rule, Selector,
};

use super::RequestAttrs;
use crate::rate_limit::body::{FieldUse, Folding};

/// Computes the key of one rule for the requests of one route.
pub(super) struct KeyExtractor {
    count_by: CountBy,
    on_missing: MissingKeyPolicy,
    field_use: FieldUse,
    folding: Folding,
    /// Whether the key contains the path or a capture.
    counts_by_path: bool,
    ip_prefixes: IpPrefixes,
    /// The precomputed key, if it is the same for every request.
    fixed_key: Option<KeyHash>,
    /// The name of the route, if the rule counts by route.
    route: Option<Box<str>>,
    upstream: Option<Box<str>>,
    /// Set if the rule counts by group.
    group_chooser: Option<Box<ConsumerGroupChooser>>,
}

/// Chooses the consumer group under which a request is counted, because a consumer may belong to several groups.
struct ConsumerGroupChooser {
    /// The sorted names of all groups. A consumer refers to them by index.
    group_names: Arc<[String]>,
    /// The indexes of the groups in the rule's `for` setting. They are chosen before a consumer's other groups.
    preferred_groups: Box<[usize]>,
}

impl ConsumerGroupChooser {
    fn new(rule: &Rule, names: &Arc<[String]>) -> Self {
        let listed = if rule.overrides.is_some() {
            &rule.within
        } else {
            &rule.only
        };
        let index = |selector: &Selector| match selector {
            Selector::Group(name) => names.binary_search(name).ok(),
            _ => None,
        };
        Self {
            preferred_groups: listed.iter().filter_map(index).collect(),
            group_names: Arc::clone(names),
        }
    }

    fn choose(&self, subject: &RequestAttrs<'_>) -> Option<&str> {
        let groups = &subject.caller.as_ref()?.consumer.groups;
        let preferred = groups.iter().find(|index| self.preferred_groups.contains(index));
        let index = preferred.or(groups.first())?;
        self.group_names.get(*index).map(String::as_str)
    }
}

impl KeyExtractor {
    pub(super) fn new(
        rule: &Rule,
        (field_use, folding): (FieldUse, Folding),
        defaults: IpPrefixes,
        group_names: &Arc<[String]>,
        (route, upstream): (&str, Option<&str>),
        hasher: &IdentityHasher,
    ) -> Self {
        let fixed = match rule.count_by {
            CountBy::Route => Some(Identity::Route(route)),
            CountBy::Upstream => Some(Identity::Upstream(upstream.unwrap_or_default())),
            CountBy::All => Some(Identity::All),
            _ => None,
        };
        let has = |part| rule.count_by.has_part(&part);
        Self {
            route: has(CountBy::Route).then(|| route.into()),
            upstream: upstream.filter(|_| has(CountBy::Upstream)).map(Box::from),
            fixed_key: fixed.map(|identity| hasher.hash(&identity)),
            ip_prefixes: rule.prefixes(defaults),
            count_by: rule.count_by.clone(),
            on_missing: rule.missing,
            field_use,
            folding,
            counts_by_path: rule
                .count_by
                .key_parts()
                .iter()
                .any(|part| matches!(part, KeyPart::CountBy(CountBy::Path) | KeyPart::Capture(_))),
            group_chooser: (rule.count_by.key_parts().contains(&KeyPart::ConsumerGroup))
                .then(|| Box::new(ConsumerGroupChooser::new(rule, group_names))),
        }
    }

    /// Makes a request that lacks a value have no key, instead of that of its IP address.
    pub(super) fn without_fallback(mut self) -> Self {
        self.on_missing = MissingKeyPolicy::Deny;
        self
    }

    pub(super) fn counts_by_path(&self) -> bool {
        self.counts_by_path
    }

    /// Returns the key under which the request is counted.
    #[inline]
    pub(super) fn hash(
        &self,
        subject: &RequestAttrs<'_>,
        hasher: &IdentityHasher,
    ) -> Result<KeyHash, OnMissingKey> {
        match self.fixed_key {
            Some(key) => Ok(key),
            None => self.with_identity(subject, |identity| hasher.hash(identity)),
        }
    }

    /// The key of the client's IP address.
    pub(super) fn address_hash(&self, subject: &RequestAttrs<'_>, hasher: &IdentityHasher) -> KeyHash {
        hasher.hash(&self.ip_prefixes.identity(subject.client_ip))
    }

    /// Calls `read` with the identity that the request is counted by, without copying it.
    #[inline]
    pub(super) fn with_identity<R>(
        &self,
        subject: &RequestAttrs<'_>,
        read: impl FnOnce(&Identity<'_>) -> R,
    ) -> Result<R, OnMissingKey> {
        let CountBy::Combination(combination) = &self.count_by else {
            let found = find_identity(&self.count_by, subject, self);
            return Ok(read(&self.apply_missing_key_policy(found, subject)?));
        };
        let mut identities = [Identity::All; CompositeKey::PARTS_MAX];
        let mut count = 0;
        for (identity, part) in identities.iter_mut().zip(combination.key_parts()) {
            *identity = self.apply_missing_key_policy(self.find_key_part(part, subject), subject)?;
            count += 1;
        }
        Ok(match identities.get(..count).unwrap_or_default() {
            [one] => read(one),
            several => read(&Identity::Several(several)),
        })
    }

    /// Returns the request's value for one part of a counter key. For a group, certificate or model, the value is the same text
    /// that upstreams receive in headers.
    fn find_key_part<'s>(
        &'s self,
        part: &'s KeyPart,
        subject: &'s RequestAttrs<'_>,
    ) -> Result<Identity<'s>, KeyError> {
        let name = match part {
            KeyPart::CountBy(part) => return find_identity(part, subject, self),
            KeyPart::ConsumerGroup => self.group_chooser.as_ref().and_then(|it| it.choose(subject)),
            KeyPart::ClientCert => subject.certificate.name.as_deref(),
            KeyPart::LlmModel => subject.llm_model,
            KeyPart::Capture(name) => subject.captures.get(name, subject.rate_limit_path),
            KeyPart::Body(field) => subject
                .body_fields
                .and_then(|body| body.get(field, self.folding, self.field_use)),
        };
        name.and_then(|name| part.identity(name.as_bytes(), self.ip_prefixes))
            .ok_or(KeyError::Missing)
    }

    #[inline]
    fn apply_missing_key_policy<'s>(
        &self,
        found: Result<Identity<'s>, KeyError>,
        subject: &RequestAttrs<'_>,
    ) -> Result<Identity<'s>, OnMissingKey> {
        match (found, self.on_missing) {
            (Ok(identity), _) => Ok(identity),
            (Err(KeyError::Missing), MissingKeyPolicy::Skip) => Err(OnMissingKey::Skip),
            (Err(_), MissingKeyPolicy::Deny) => Err(OnMissingKey::Deny),
            (Err(_), MissingKeyPolicy::Ip | MissingKeyPolicy::Skip) => {
                Ok(self.ip_prefixes.identity(subject.client_ip))
            }
        }
    }
}

/// The reason why a request has no usable value for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyError {
    Missing,
    /// The request has several different values for the key. The upstream could use any of them, so counting by one of them
    /// could let the client evade its limit.
    Ambiguous,
}

#[inline]
fn find_identity<'s>(
    part: &'s CountBy,
    subject: &'s RequestAttrs<'_>,
    key: &'s KeyExtractor,
) -> Result<Identity<'s>, KeyError> {
    let caller = || subject.caller.as_ref().ok_or(KeyError::Missing);
    Ok(match part {
        CountBy::Ip => key.ip_prefixes.identity(subject.client_ip),
        // The normalized host is independent of the client's spelling and HTTP version.
        CountBy::Header(name) if *name == HOST => Identity::Header(subject.host.normalized().as_bytes()),
        CountBy::Header(name) => {
            let lines = subject.headers.get_all(name).iter();
            Identity::Header(unique_value(lines.map(HeaderValue::as_bytes))?)
        }
        CountBy::Cookie(name) => Identity::Cookie(unique_value(cookies(subject.headers, name.as_bytes()))?),
        CountBy::Query(name) => Identity::Query(unique_value(FormEncoded::parameters(subject.query, name))?),
        CountBy::Path => Identity::Path(subject.rate_limit_path),
        CountBy::Method => Identity::Method(subject.method.as_str()),
        CountBy::Route => Identity::Route(key.route.as_deref().unwrap_or(subject.route)),
        CountBy::Upstream => {
            let upstream = key.upstream.as_deref().or(subject.upstream);
            Identity::Upstream(upstream.ok_or(KeyError::Missing)?)
        }
        CountBy::Consumer => Identity::Consumer(&caller()?.consumer.name),
        CountBy::Credential => {
            let caller = caller()?;
            let credential = caller.credential().ok_or(KeyError::Missing)?;
            Identity::Credential(credential.bytes(), &caller.consumer.name)
        }
        CountBy::Claim(name) => Identity::Claim(caller()?.claim(name).ok_or(KeyError::Missing)?),
        // These variants are not expected here: they never occur in a combination, and proxied requests have no descriptor.
        CountBy::All | CountBy::Combination(_) | CountBy::Descriptor => Identity::All,
    })
}

/// Returns the only distinct value, which may be repeated.
#[inline]
fn unique_value<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Result<T, KeyError> {
    let first = values.next().ok_or(KeyError::Missing)?;
    if values.all(|other| other == first) {
        Ok(first)
    } else {
        Err(KeyError::Ambiguous)
    }
}

/// Returns the values of all cookies called `name`, without surrounding quotes (RFC 6265 §4.1.1). Reads every `Cookie` line,
/// because HTTP/2 may send one line per cookie (RFC 9113 §8.2.3).
fn cookies<'h>(headers: &'h HeaderMap, name: &'h [u8]) -> impl Iterator<Item = &'h [u8]> {
    let lines = headers.get_all(COOKIE).iter();
    let pairs = lines.flat_map(|line| line.as_bytes().split(|&byte| byte == b';'));
    pairs.filter_map(move |pair| {
        let value = pair.trim_ascii().strip_prefix(name)?.strip_prefix(b"=")?;
        let after_quote = value.strip_prefix(b"\"");
        let inner = after_quote.and_then(|value| value.strip_suffix(b"\""));
        Some(inner.unwrap_or(value))
    })
}
