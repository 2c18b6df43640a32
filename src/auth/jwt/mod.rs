//! Verifies JSON Web Tokens (RFC 7519).
//!
//! - `location`: where a request carries its token.
//! - `token`: parses a token and checks its times and audience.
//! - `claims`: claim lookup and required values.
//! - `issuers`: finds the issuer and verifies the token.
//! - `tenant`: multi-tenant issuers.
//! - `key`: verification keys.
//! - `signature_cache`: recent successful verifications.
//! - `jwks`: cached key sets.
//! - `jwk`: parses key documents.
//! - `discovery`: OpenID Connect discovery.
//! - `key_misses`: unknown key IDs.

pub(crate) mod claims;
pub(crate) mod discovery;
pub(crate) mod issuers;
#[cfg_attr(not(feature = "gateway"), path = "jwk_disabled.rs")]
mod jwk;
pub(crate) mod jwks;
#[cfg_attr(not(feature = "gateway"), path = "key_disabled.rs")]
pub(crate) mod key;
mod key_misses;
pub(crate) mod location;
mod signature_cache;
pub(crate) mod tenant;
pub(crate) mod token;
