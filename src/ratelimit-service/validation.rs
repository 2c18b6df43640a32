//! The bounds of a call, and the errors for calls that cannot be decided. Does no I/O.

use thiserror::Error;
use weir_core::Hits;
use weir_core::clients::REQUEST_PERIODS_MAX;

/// The maximum number of descriptors in one call. Envoy Gateway sends one for each rule: up to 256 per policy.
pub(super) const DESCRIPTORS_MAX: usize = 4096;
/// The maximum number of entries in one descriptor. Envoy Gateway sends one for each condition of a rule: up to about 1,160.
pub(super) const DESCRIPTOR_ENTRIES_MAX: usize = 4096;

/// The maximum length of the name of a request-supplied limit, the same as for a domain.
pub(super) const LIMIT_NAME_BYTES_MAX: usize = 256;

/// One descriptor of a `/v1/check` request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CheckDescriptor {
    /// The key-value pairs of the descriptor.
    pub entries: Vec<(String, String)>,
    /// The cost in hits; 0 checks the limit without counting.
    pub hits: u64,
}

/// The reason why a call cannot be decided, with advice in the message. Nothing was counted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(super) enum RequestError {
    #[error("missing domain")]
    NoDomain,
    #[error("missing descriptors")]
    NoDescriptors,
    #[error("too many descriptors: got {0}, the maximum is {DESCRIPTORS_MAX}")]
    TooManyDescriptors(usize),
    #[error("a descriptor must have 1 to {DESCRIPTOR_ENTRIES_MAX} entries, got {0}")]
    InvalidEntryCount(usize),
    #[error("descriptor entry has an empty key")]
    EmptyKey,
    #[error("too many hits: got {0}, the maximum per request is {max}", max = Hits::MAX)]
    TooManyHits(u64),
    #[error("no rate limit configuration loaded")]
    NoConfiguration,
    #[error("rule `{0}` not found")]
    UnknownRule(String),
    #[error("rule `{rule}` counts by {by}: specify the key to count")]
    KeyMissing { rule: String, by: String },
    #[error("rule `{0}` counts by ip, but the key is not a valid IP address")]
    KeyNotIp(String),
    #[error("`limit` requires a `name` of 1 to {LIMIT_NAME_BYTES_MAX} bytes and one UTF-8 `key`")]
    InvalidNameOrKey,
    #[error(
        "invalid `limit`: use HITS/PERIOD, such as `100/minute`, with 1 to 4294967294 hits and a period from 100ms to a year"
    )]
    InvalidLimit,
    #[error(
        "{REQUEST_PERIODS_MAX} other custom periods are in use: use one of them, or a unit such as `minute`"
    )]
    TooManyPeriods,
    #[error(
        "{LIMIT_NAMES_MAX} other limit names are in use: use a fixed `name`, and put the client in `key`"
    )]
    TooManyLimitNames,
    #[error("`ip` is not a valid IP address")]
    InvalidIp,
    #[error("rule `{0}` counts by path, but the key is not a valid path")]
    KeyNotPath(String),
    #[error(
        "rule `{rule}` counts by {by}, which is only available for proxied requests: use a domain \
         with descriptors"
    )]
    ProxyOnlyRule { rule: String, by: String },
}

impl From<RequestError> for tonic::Status {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::NoConfiguration => Self::unavailable(error.to_string()),
            _ => Self::invalid_argument(error.to_string()),
        }
    }
}

/// Checks the domain and the number of descriptors.
pub(super) fn validate_call(domain: &str, descriptors: usize) -> Result<(), RequestError> {
    match descriptors {
        _ if domain.is_empty() => Err(RequestError::NoDomain),
        0 => Err(RequestError::NoDescriptors),
        1..=DESCRIPTORS_MAX => Ok(()),
        more => Err(RequestError::TooManyDescriptors(more)),
    }
}

/// Validates the domain and descriptors of a check: all counts are within bounds, and every entry has a key.
pub(super) fn validate_descriptors(
    domain: &str,
    descriptors: &[CheckDescriptor],
) -> Result<(), RequestError> {
    validate_call(domain, descriptors.len())?;
    for CheckDescriptor { entries, .. } in descriptors {
        if !(1..=DESCRIPTOR_ENTRIES_MAX).contains(&entries.len()) {
            return Err(RequestError::InvalidEntryCount(entries.len()));
        }
        if entries.iter().any(|(key, _)| key.is_empty()) {
            return Err(RequestError::EmptyKey);
        }
    }
    Ok(())
}

/// The maximum number of request-supplied limit names in use on a node.
pub(crate) const LIMIT_NAMES_MAX: usize = 1024;
