//! The headers and query parameters that carry credentials.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName};
use thiserror::Error;
use weir_rules::{FormEncoded, without_parameter};

use super::credential::{CREDENTIAL_BYTES_MAX, CredentialHash};
use crate::jwt::location::TokenLocation;

/// Standard base64 that also accepts missing padding, which some clients omit.
pub(super) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The base64url encoding of JWTs (RFC 7515 §2), with optional padding.
pub(super) const BASE64_URL: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A location in a request that can carry a credential.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CredentialSource {
    /// An API key in this header.
    Header(HeaderName),
    /// An API key in the query parameter with this decoded name.
    Query(String),
    /// An API key as `Authorization: Bearer KEY` (RFC 6750 §2.1).
    Bearer,
    /// A username and a password as `Authorization: Basic …` (RFC 7617).
    Basic,
    /// A signed token (RFC 7519).
    Token(TokenLocation),
}

/// The credential found at one location in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoundCredential {
    /// No credential is present.
    Nothing,
    /// The credential is duplicated, too long or malformed.
    Unusable,
    /// An API key.
    Key(CredentialHash),
    /// A username with a password.
    Basic(CredentialHash),
}

impl CredentialSource {
    /// Extracts and hashes the credential at this location in `headers` or `query`. JWT locations yield
    /// [`FoundCredential::Nothing`], because tokens are verified rather than hashed.
    #[must_use]
    pub fn presented(&self, headers: &HeaderMap, query: &str) -> FoundCredential {
        match self {
            Self::Header(name) => match single_header(headers, name) {
                Ok(Some(key)) => parse_api_key(key),
                Ok(None) => FoundCredential::Nothing,
                Err(DuplicateHeader) => FoundCredential::Unusable,
            },
            Self::Query(name) => match FormEncoded::parameter(query, name) {
                None => FoundCredential::Nothing,
                Some(text) => {
                    let key: Vec<u8> = text.bytes().take(CREDENTIAL_BYTES_MAX + 1).collect();
                    parse_api_key(&key)
                }
            },
            Self::Bearer => parse_authorization(headers, b"bearer", parse_api_key),
            Self::Basic => parse_authorization(headers, b"basic", parse_basic_credentials),
            Self::Token(_) => FoundCredential::Nothing,
        }
    }

    /// Removes the credential from the headers that are sent upstream. [`CredentialSource::hidden_in`] removes it from a query.
    pub fn hide(&self, headers: &mut HeaderMap) {
        match self {
            Self::Header(name) => drop(headers.remove(name)),
            Self::Query(_) => {}
            Self::Bearer | Self::Basic => drop(headers.remove(AUTHORIZATION)),
            Self::Token(location) => location.strip_token(headers),
        }
    }

    /// Returns `query` without the credential, or `None` if it does not contain one.
    #[must_use]
    pub fn hidden_in(&self, query: &str) -> Option<String> {
        let name = self.parameter()?;
        FormEncoded::parameter(query, name).map(|_| without_parameter(query, name))
    }

    /// Returns the name of the query parameter, if the credential is in the query.
    #[must_use]
    pub fn parameter(&self) -> Option<&str> {
        match self {
            Self::Query(name) | Self::Token(TokenLocation::Query(name)) => Some(name),
            _ => None,
        }
    }

    /// Returns the `WWW-Authenticate` value for a request without a credential (RFC 9110 §11.6.1).
    #[must_use]
    pub fn challenge(&self) -> &'static str {
        match self {
            Self::Header(_) | Self::Query(_) => "Key realm=\"weir\"",
            Self::Bearer | Self::Token(_) => "Bearer realm=\"weir\"",
            Self::Basic => "Basic realm=\"weir\", charset=\"UTF-8\"",
        }
    }
}

pub(super) struct DuplicateHeader;

/// Returns the value of a header that may occur only once. Duplicates are an error, because an upstream could use a different
/// value than the one that Weir checked.
pub(super) fn single_header<'h>(
    headers: &'h HeaderMap,
    name: &HeaderName,
) -> Result<Option<&'h [u8]>, DuplicateHeader> {
    let mut lines = headers.get_all(name).iter();
    match (lines.next(), lines.next()) {
        (_, Some(_)) => Err(DuplicateHeader),
        (first, None) => Ok(first.map(|value| value.as_bytes())),
    }
}

/// Checks that the `Authorization` header starts with `scheme`, ignoring case (RFC 9110 §11.1), and parses the rest of the
/// value with `read`.
fn parse_authorization(
    headers: &HeaderMap,
    scheme: &[u8],
    read: impl Fn(&[u8]) -> FoundCredential,
) -> FoundCredential {
    let value = match single_header(headers, &AUTHORIZATION) {
        Ok(Some(value)) => value,
        Ok(None) => return FoundCredential::Nothing,
        Err(DuplicateHeader) => return FoundCredential::Unusable,
    };
    strip_scheme(value, scheme).map_or(FoundCredential::Nothing, read)
}

/// Returns the part of `value` after `scheme`, if it starts with that scheme.
pub(super) fn strip_scheme<'v>(value: &'v [u8], scheme: &[u8]) -> Option<&'v [u8]> {
    match value.split_at_checked(scheme.len()) {
        Some((found, [b' ', rest @ ..])) if found.eq_ignore_ascii_case(scheme) => Some(rest.trim_ascii()),
        _ => None,
    }
}

fn parse_api_key(key: &[u8]) -> FoundCredential {
    if (1..=CREDENTIAL_BYTES_MAX).contains(&key.len()) {
        FoundCredential::Key(CredentialHash::of_key(key))
    } else {
        FoundCredential::Unusable
    }
}

fn parse_basic_credentials(encoded: &[u8]) -> FoundCredential {
    // The buffer has slack for slightly oversized input, which the length check rejects.
    let mut decoded = [0; CREDENTIAL_BYTES_MAX + 4];
    match BASE64.decode_slice(encoded, &mut decoded) {
        Ok(length @ 1..=CREDENTIAL_BYTES_MAX) => {
            let pair = decoded.get(..length).unwrap_or_default();
            FoundCredential::Basic(CredentialHash::of_key(pair))
        }
        _ => FoundCredential::Unusable,
    }
}

impl fmt::Display for CredentialSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Header(name) => write!(f, "header:{name}"),
            Self::Query(name) => write!(f, "query:{name}"),
            Self::Bearer => f.write_str("bearer"),
            Self::Basic => f.write_str("basic"),
            Self::Token(location) => write!(f, "{location}"),
        }
    }
}

/// The error for a string that is not a valid credential source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "expected `header:NAME`, `query:NAME`, `bearer`, `basic`, `jwt`, `jwt:header:NAME`, `jwt:cookie:NAME` or `jwt:query:NAME`"
)]
pub struct InvalidSource;

impl FromStr for CredentialSource {
    type Err = InvalidSource;
    /// Parses `header:NAME`, `query:NAME`, `bearer`, `basic`, or `jwt` with an optional location.
    fn from_str(text: &str) -> Result<Self, InvalidSource> {
        if let Some(rest) = text.strip_prefix("jwt") {
            return TokenLocation::parse(rest).map(Self::Token).ok_or(InvalidSource);
        }
        match text.split_once(':') {
            Some(("header", name)) => name.parse().map(Self::Header).map_err(|_| InvalidSource),
            Some(("query", name)) if !name.is_empty() => Ok(Self::Query(name.to_owned())),
            None if text == "bearer" => Ok(Self::Bearer),
            None if text == "basic" => Ok(Self::Basic),
            _ => Err(InvalidSource),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_too_long_or_garbled_is_no_credential_and_is_not_hashed() {
        let presented = |source: CredentialSource, name: &'static str, value: &str| {
            let headers = HeaderMap::from_iter([(HeaderName::from_static(name), value.parse().unwrap())]);
            source.presented(&headers, "")
        };
        let key = |length: usize| {
            presented(
                CredentialSource::Bearer,
                "authorization",
                &format!("Bearer {}", "k".repeat(length)),
            )
        };
        assert!(matches!(key(CREDENTIAL_BYTES_MAX), FoundCredential::Key(_)));
        assert_eq!(key(CREDENTIAL_BYTES_MAX + 1), FoundCredential::Unusable);
        let basic = |length: usize| {
            let encoded = BASE64.encode("p".repeat(length));
            presented(
                CredentialSource::Basic,
                "authorization",
                &format!("Basic {encoded}"),
            )
        };
        assert!(matches!(basic(CREDENTIAL_BYTES_MAX), FoundCredential::Basic(_)));
        for length in [0, CREDENTIAL_BYTES_MAX + 1, 9000] {
            assert_eq!(basic(length), FoundCredential::Unusable, "{length}");
        }
        assert_eq!(
            presented(CredentialSource::Basic, "authorization", "Basic ???"),
            FoundCredential::Unusable
        );
        assert_eq!(
            presented(CredentialSource::Basic, "authorization", "Basic"),
            FoundCredential::Nothing
        );
    }

    #[test]
    fn a_place_reads_back_from_its_text() {
        for text in [
            "header:x-api-key",
            "query:api_key",
            "bearer",
            "basic",
            "jwt",
            "jwt:cookie:s",
        ] {
            assert_eq!(text.parse::<CredentialSource>().unwrap().to_string(), text);
        }
        for text in ["", "header:", "query:", "bearer:", "cookie:a", "Basic"] {
            assert_eq!(text.parse::<CredentialSource>(), Err(InvalidSource), "{text}");
        }
    }
}
