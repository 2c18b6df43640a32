//! The authentication settings of a route.

use weir_rules::Selector;

use crate::credential_source::CredentialSource;
use crate::jwt::token::TokenPolicy;

/// How requests prove whom they are from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthConfig {
    /// Where a credential is looked for, in this order; the first that is there decides.
    pub from: Vec<CredentialSource>,
    /// Whether one of each kind is asked for: a token, a key, a password. The last of these says whom a request is from.
    pub each_kind: bool,
    /// Upstreams do not see it.
    pub hide_credentials: bool,
    /// Whom a request counts as that proves nothing; without, it is refused.
    pub anonymous: Option<String>,
    /// What tokens have to say.
    pub tokens: TokenPolicy,
    /// The consumers and groups that may call; empty: all that are not in `deny`.
    pub allow: Vec<Selector>,
    /// Those that may not, even if `allow` has them.
    pub deny: Vec<Selector>,
    /// Whether OPTIONS requests pass unasked: browsers send no credential with them.
    pub options_pass: bool,
}

impl AuthConfig {
    /// Asks for a credential in one of `from`, and lets every consumer in.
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
