//! Consumers and their JWT issuers.

use crate::credential::Credential;
use crate::jwt::claims::RequiredClaim;
use crate::jwt::jwks::{FetchOptions, JwksUrl};
use crate::jwt::key::TokenKey;

/// Somebody who uses an API, as an operator knows him.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consumer {
    /// Unique name.
    pub name: String,
    /// An id for upstreams, if it has one.
    pub id: Option<String>,
    /// What upstreams call it, if they call it something else.
    pub custom_id: Option<String>,
    /// The groups that it is in.
    pub groups: Vec<String>,
    /// What it proves itself by; an anonymous consumer has nothing.
    pub credentials: Vec<Credential>,
    /// Whose tokens prove it, too.
    pub issuers: Vec<Issuer>,
}

/// Who signs tokens for a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    /// What its tokens call it; unique.
    pub name: String,
    /// Any of these has signed them.
    pub keys: Vec<TokenKey>,
    /// Or any of those that are published here.
    pub published: Option<JwksUrl>,
    /// By this algorithm, if by one only.
    pub algorithm: Option<&'static str>,
    /// Whom the tokens have to be for, one of these; empty: anybody.
    pub audiences: Vec<String>,
    /// Claims that its tokens must have.
    pub claims: Vec<RequiredClaim>,
    /// How `published` is fetched.
    pub fetch: FetchOptions,
}
