//! What is asked, and what keeps it from being answered. Pure.

use std::net::IpAddr;

use thiserror::Error;

use crate::decision::limit_names::NAMES_MAX;
use crate::decision::rule_selection::Facts;
use weir_core::limit::{CountBy, Hits, Identity, IpPrefixes, Missing, Rule};

/// Most descriptors of one question. Envoy Gateway sends one for each rule: up to 256 per policy.
pub(super) const DESCRIPTORS_MAX: usize = 4096;
/// Most entries of one descriptor. Envoy Gateway sends one for each condition of a rule: up to about 1,160.
pub(super) const ENTRIES_MAX: usize = 4096;

/// The longest name of a limit that comes with a check, as for a domain.
pub(super) const NAME_BYTES_MAX: usize = 256;

/// What is asked about: one descriptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AskedDescriptor {
    /// Keys and values.
    pub entries: Vec<(String, String)>,
    /// How much it costs; 0 only looks.
    pub hits: u64,
}

/// The client of a check of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Client {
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
    pub(super) fn key_for(&self, rule: &Rule) -> Option<&[u8]> {
        let consumer = self.consumer.as_deref();
        let consumer = consumer.filter(|name| rule.count_by == CountBy::Consumer && !name.is_empty());
        self.key.as_deref().or(consumer.map(str::as_bytes))
    }

    /// Returns the setting that decides this check, if it lacks a key that a client of `rule` can omit.
    pub(super) fn missing(&self, rule: &Rule) -> Option<Missing> {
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
    pub(super) fn facts(&self) -> Result<Facts<'_>, Unanswerable> {
        let address = self.ip.as_deref().map(str::parse).transpose();
        Ok(Facts {
            address: address.map_err(|_| Unanswerable::InvalidIp)?,
            consumer: self.consumer.as_deref(),
            ..Facts::default()
        })
    }
}

/// Why a question cannot be answered, and what to do. Nothing was counted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(super) enum Unanswerable {
    #[error("missing domain")]
    NoDomain,
    #[error("missing descriptors")]
    NoDescriptors,
    #[error("too many descriptors: got {0}, the maximum is {DESCRIPTORS_MAX}")]
    TooManyDescriptors(usize),
    #[error("a descriptor must have 1 to {ENTRIES_MAX} entries, got {0}")]
    Entries(usize),
    #[error("descriptor entry has an empty key")]
    NoKey,
    #[error("too many hits: got {0}, the maximum per request is {max}", max = Hits::MAX)]
    Hits(u64),
    #[error("no rate limit configuration loaded")]
    NoConfiguration,
    #[error("rule `{0}` not found")]
    NoRule(String),
    #[error("rule `{rule}` counts by {by}: specify the key to count")]
    KeyMissing { rule: String, by: String },
    #[error("rule `{0}` counts by ip, but the key is not a valid IP address")]
    NoAddress(String),
    #[error("`limit` requires a `name` of 1 to {NAME_BYTES_MAX} bytes and one UTF-8 `key`")]
    NameOrKey,
    #[error(
        "invalid `limit`: use HITS/PERIOD, such as `100/minute`, with 1 to 4294967294 hits and one of the periods {0}"
    )]
    Limit(String),
    #[error("{NAMES_MAX} other limit names are in use: use a fixed `name`, and put the client in `key`")]
    TooManyNames,
    #[error("`ip` is not a valid IP address")]
    InvalidIp,
    #[error("rule `{0}` counts by path, but the key is not a valid path")]
    NoPath(String),
    #[error(
        "rule `{rule}` counts by {by}, which is only available for proxied requests: use a domain \
         with descriptors"
    )]
    NotAskable { rule: String, by: String },
}

impl From<Unanswerable> for tonic::Status {
    fn from(error: Unanswerable) -> Self {
        match error {
            Unanswerable::NoConfiguration => Self::unavailable(error.to_string()),
            _ => Self::invalid_argument(error.to_string()),
        }
    }
}

/// Checks the domain and the number of descriptors.
pub(super) fn check_call(domain: &str, descriptors: usize) -> Result<(), Unanswerable> {
    match descriptors {
        _ if domain.is_empty() => Err(Unanswerable::NoDomain),
        0 => Err(Unanswerable::NoDescriptors),
        1..=DESCRIPTORS_MAX => Ok(()),
        more => Err(Unanswerable::TooManyDescriptors(more)),
    }
}

/// Whether a question about descriptors is one: within bounds, and with all that it needs.
pub(super) fn check_form(domain: &str, asked: &[AskedDescriptor]) -> Result<(), Unanswerable> {
    check_call(domain, asked.len())?;
    for AskedDescriptor { entries, .. } in asked {
        if !(1..=ENTRIES_MAX).contains(&entries.len()) {
            return Err(Unanswerable::Entries(entries.len()));
        }
        if entries.iter().any(|(key, _)| key.is_empty()) {
            return Err(Unanswerable::NoKey);
        }
    }
    Ok(())
}

/// Who `key` is to a rule of the file: the same as for a request that the proxy forwards.
pub(super) fn identity<'k>(
    rule: &Rule,
    key: Option<&'k [u8]>,
    prefixes: IpPrefixes,
) -> Result<Identity<'k>, Unanswerable> {
    let name = || rule.name.clone();
    let by = rule.count_by.to_string();
    match (&rule.count_by, key) {
        (CountBy::All, _) => Ok(Identity::All),
        (CountBy::Ip, Some(key)) => {
            let address = std::str::from_utf8(key)
                .ok()
                .and_then(|text| text.parse::<IpAddr>().ok());
            let address = address.ok_or_else(|| Unanswerable::NoAddress(name()))?;
            Ok(rule.prefixes(prefixes).identity(address))
        }
        (CountBy::Header(_), Some(key)) => Ok(Identity::Header(key)),
        (CountBy::Cookie(_), Some(key)) => Ok(Identity::Cookie(key)),
        (CountBy::Consumer, Some(key)) => match std::str::from_utf8(key) {
            Ok(consumer) => Ok(Identity::Consumer(consumer)),
            Err(_) => Err(Unanswerable::KeyMissing { rule: name(), by }),
        },
        (CountBy::Ip | CountBy::Header(_) | CountBy::Cookie(_) | CountBy::Consumer | CountBy::Path, None) => {
            Err(Unanswerable::KeyMissing { rule: name(), by })
        }
        _ => Err(Unanswerable::NotAskable { rule: name(), by }),
    }
}
