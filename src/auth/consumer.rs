//! Consumers and their JWT issuers.

use crate::credential::Credential;
use crate::jwt::claims::RequiredClaim;
use crate::jwt::jwks::{FetchOptions, JwksUrl};
use crate::jwt::key::TokenKey;

/// A named API client, as configured by an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consumer {
    /// Unique name.
    pub name: String,
    /// An optional ID that is sent to upstreams.
    pub id: Option<String>,
    /// An optional custom ID that is sent to upstreams.
    pub custom_id: Option<String>,
    /// The groups that the consumer belongs to.
    pub groups: Vec<String>,
    /// The consumer's API keys and passwords; empty for an anonymous consumer.
    pub credentials: Vec<Credential>,
    /// The issuers whose JWTs also authenticate the consumer.
    pub issuers: Vec<Issuer>,
}

/// An issuer of JWTs for a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    /// The unique name by which tokens identify the issuer.
    pub name: String,
    /// The configured keys, any of which may verify a token.
    pub keys: Vec<TokenKey>,
    /// The URL at which the issuer publishes further keys.
    pub published: Option<JwksUrl>,
    /// The only accepted signature algorithm, if it is restricted.
    pub algorithm: Option<&'static str>,
    /// The accepted audiences, of which a token must name one. If empty, any audience is accepted.
    pub audiences: Vec<String>,
    /// The claims that tokens from this issuer must have.
    pub claims: Vec<RequiredClaim>,
    /// The options for fetching the JWKS at `published`.
    pub fetch: FetchOptions,
}
