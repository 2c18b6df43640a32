//! Consumers: whom requests prove to be from, and by what. Pure.
//!
//! Owns what is kept of credentials, which is their hashes only, and how a request is matched with them: one hash and one
//! search, however many consumers there are. Signed tokens are confirmed by the keys of their issuers. Promises to compare in
//! constant time, and that no credential is ever shown.

mod access;
mod credential;
mod credential_source;
mod directory;
#[cfg_attr(not(feature = "gateway"), path = "htpasswd_disabled.rs")]
mod htpasswd;
mod jwt;
pub mod pem;
mod rejection;

pub use access::{Access, Callers};
pub use credential::{CREDENTIAL_BYTES_MAX, Credential, CredentialHash, CredentialKind, KeyExpiries, NoHash};
pub use credential_source::{NoSource, Presented, Source};
pub use directory::{Caller, Directory, FIELDS, Known, Presentation, Unproven};
pub use htpasswd::{HtpasswdError, HtpasswdUser};
pub use jwt::claims::{Claims, RequiredClaim};
pub use jwt::discovery::{DiscoveryError, well_known};
pub use jwt::jwks::{FetchOptions, KeysUrl, NoKeys, NoKeysUrl, PublishedKeys};
pub use jwt::key::{NoKey, TokenKey};
pub use jwt::location::TokenPlace;
pub use jwt::tenant::PLACEHOLDER as TENANT_PLACEHOLDER;
pub use jwt::token::{TOKEN_BYTES_MAX, TokenTerms, TokenTimes};
pub use rejection::{Rejection, TokenRejection};

use weir_rules::Who;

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
    pub published: Option<KeysUrl>,
    /// By this algorithm, if by one only.
    pub algorithm: Option<&'static str>,
    /// Whom the tokens have to be for, one of these; empty: anybody.
    pub audiences: Vec<String>,
    /// Claims that its tokens must have.
    pub claims: Vec<RequiredClaim>,
    /// How `published` is fetched.
    pub fetch: FetchOptions,
}

/// How requests prove whom they are from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthConfig {
    /// Where a credential is looked for, in this order; the first that is there decides.
    pub from: Vec<Source>,
    /// Whether one of each kind is asked for: a token, a key, a password. The last of these says whom a request is from.
    pub each_kind: bool,
    /// Upstreams do not see it.
    pub hide_credentials: bool,
    /// Whom a request counts as that proves nothing; without, it is refused.
    pub anonymous: Option<String>,
    /// What tokens have to say.
    pub tokens: TokenTerms,
    /// The consumers and groups that may call; empty: all that are not in `deny`.
    pub allow: Vec<Who>,
    /// Those that may not, even if `allow` has them.
    pub deny: Vec<Who>,
    /// Whether OPTIONS requests pass unasked: browsers send no credential with them.
    pub options_pass: bool,
}

impl AuthConfig {
    /// Asks for a credential in one of `from`, and lets every consumer in.
    #[must_use]
    pub fn new(from: Vec<Source>) -> Self {
        Self {
            from,
            each_kind: false,
            hide_credentials: false,
            anonymous: None,
            tokens: TokenTerms::default(),
            allow: Vec::new(),
            deny: Vec::new(),
            options_pass: false,
        }
    }
}
