//! The authentication settings of a route.

use weir_rules::Selector;

use crate::credential_source::CredentialSource;
use crate::jwt::token::TokenPolicy;

/// The settings for authenticating the requests of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthConfig {
    /// The locations to search for a credential, in order. The first credential found is used.
    pub from: Vec<CredentialSource>,
    /// Whether a request needs one credential of each kind (JWT, API key, password) that `from` lists. The last credential
    /// identifies the consumer.
    pub each_kind: bool,
    /// Whether credentials are removed before the request is sent upstream.
    pub hide_credentials: bool,
    /// The consumer that unauthenticated requests count as. If `None`, they are rejected.
    pub anonymous: Option<String>,
    /// The requirements for JWTs.
    pub tokens: TokenPolicy,
    /// The allowed consumers and groups. If empty, all are allowed except those in `deny`.
    pub allow: Vec<Selector>,
    /// The denied consumers and groups. This takes precedence over `allow`.
    pub deny: Vec<Selector>,
    /// Whether OPTIONS requests skip authentication, because browsers send them without credentials.
    pub options_pass: bool,
}

impl AuthConfig {
    /// Creates settings that require a credential in one of `from`, and allow every consumer.
    #[must_use]
    pub fn new(from: Vec<CredentialSource>) -> Self {
        Self {
            from,
            each_kind: false,
            hide_credentials: false,
            anonymous: None,
            tokens: TokenPolicy::default(),
            allow: Vec::new(),
            deny: Vec::new(),
            options_pass: false,
        }
    }
}
