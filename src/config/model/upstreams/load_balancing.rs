//! Load balancing policies and their text form.

use std::fmt;
use std::str::FromStr;

use http::HeaderName;

/// The load balancing policy, which selects an endpoint for each request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Balance {
    /// Weighted round robin.
    #[default]
    RoundRobin,
    /// Picks two endpoints at random, and uses the one with fewer requests in flight from this node relative to its weight
    /// (Mitzenmacher, "The power of two choices in randomized load balancing", 2001).
    LeastRequest,
    /// Consistent hashing (Karger et al. 1997): the same key goes to the same endpoint. Requests without the key use round
    /// robin.
    Hash(HashBy),
}

/// The request attribute that [`Balance::Hash`] hashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HashBy {
    /// The client's address.
    Ip,
    /// The first value of a header field.
    Header(HeaderName),
    /// The value of a cookie.
    Cookie(String),
    /// The path.
    Path,
    /// All values of a query parameter.
    Query(String),
    /// The authenticated consumer, if the route has authentication.
    Consumer,
    /// The first of these attributes that the request has.
    FirstOf(Vec<HashBy>),
}

/// The maximum number of keys in [`HashBy::FirstOf`].
const HASH_KEYS_MAX: usize = 4;

/// The error for a string that is not a valid load balancing policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid load balancing algorithm")]
pub struct InvalidBalance;

impl FromStr for Balance {
    type Err = InvalidBalance;

    fn from_str(text: &str) -> Result<Self, InvalidBalance> {
        match text {
            "round_robin" => return Ok(Self::RoundRobin),
            "least_request" => return Ok(Self::LeastRequest),
            _ => {}
        }
        let keys = text.strip_prefix("hash:").ok_or(InvalidBalance)?;
        let mut keys: Vec<HashBy> = keys.split('/').map(str::parse).collect::<Result<_, _>>()?;
        match keys.len() {
            1 => Ok(Self::Hash(keys.remove(0))),
            2..=HASH_KEYS_MAX => Ok(Self::Hash(HashBy::FirstOf(keys))),
            _ => Err(InvalidBalance),
        }
    }
}

impl FromStr for HashBy {
    type Err = InvalidBalance;

    /// Parses one hash key, without the `hash:` prefix.
    fn from_str(text: &str) -> Result<Self, InvalidBalance> {
        let is_token = |name: &&str| {
            let allowed = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
            (1..=64).contains(&name.len()) && name.bytes().all(allowed)
        };
        match text {
            "ip" => return Ok(Self::Ip),
            "path" => return Ok(Self::Path),
            "consumer" => return Ok(Self::Consumer),
            _ => {}
        }
        let (kind, name) = text.split_once(':').ok_or(InvalidBalance)?;
        let name = Some(name).filter(is_token).ok_or(InvalidBalance)?;
        match kind {
            "header" => HeaderName::from_bytes(name.as_bytes())
                .map(Self::Header)
                .map_err(|_| InvalidBalance),
            "cookie" => Ok(Self::Cookie(name.to_owned())),
            "query" => Ok(Self::Query(name.to_owned())),
            _ => Err(InvalidBalance),
        }
    }
}

impl fmt::Display for Balance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RoundRobin => f.write_str("round_robin"),
            Self::LeastRequest => f.write_str("least_request"),
            Self::Hash(by) => write!(f, "hash:{by}"),
        }
    }
}

impl fmt::Display for HashBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip => f.write_str("ip"),
            Self::Header(name) => write!(f, "header:{name}"),
            Self::Cookie(name) => write!(f, "cookie:{name}"),
            Self::Path => f.write_str("path"),
            Self::Query(name) => write!(f, "query:{name}"),
            Self::Consumer => f.write_str("consumer"),
            Self::FirstOf(keys) => {
                for (index, key) in keys.iter().enumerate() {
                    let separator = if index == 0 { "" } else { "/" };
                    write!(f, "{separator}{key}")?;
                }
                Ok(())
            }
        }
    }
}
