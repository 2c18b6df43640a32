//! Consumers: whom requests prove to be from, and by what. Pure.
//!
//! Owns what is kept of credentials, which is their hashes only, and how a request is matched with them: one hash and one
//! search, however many consumers there are. Signed tokens are confirmed by the keys of their issuers. Promises to compare in
//! constant time, and that no credential is ever shown.

mod access;
mod consumer;
mod credential;
mod credential_source;
mod directory;
#[cfg_attr(not(feature = "gateway"), path = "htpasswd_disabled.rs")]
mod htpasswd;
mod jwt;
pub mod pem;
mod policy;
mod rejection;

pub use access::{Access, Callers};
pub use consumer::{Consumer, Issuer};
pub use credential::{CREDENTIAL_BYTES_MAX, Credential, CredentialHash, CredentialKind, KeyExpiries, NoHash};
pub use credential_source::{NoSource, Presented, Source};
pub use directory::{Caller, Directory, FIELDS, Known, Presentation};
pub use htpasswd::{HtpasswdError, HtpasswdUser};
pub use jwt::claims::{Claims, RequiredClaim};
pub use jwt::discovery::{DiscoveryError, well_known};
pub use jwt::jwks::{FetchOptions, KeysUrl, NoKeys, NoKeysUrl, PublishedKeys};
pub use jwt::key::{NoKey, TokenKey};
pub use jwt::location::TokenPlace;
pub use jwt::tenant::PLACEHOLDER as TENANT_PLACEHOLDER;
pub use jwt::token::{TOKEN_BYTES_MAX, TokenTerms, TokenTimes};
pub use policy::AuthConfig;
pub use rejection::{Rejection, TokenRejection, Unproven};
