//! Authenticates requests by API key, password or JWT. Does no I/O.
//!
//! - `consumer`: consumers and their JWT issuers.
//! - `policy`: the authentication settings of a route.
//! - `credential`: hashed credentials.
//! - `credential_source`: where a request carries them.
//! - `directory`: finds the consumer of a request.
//! - `access`: allow and deny lists.
//! - `rejection`: the reasons for a failure.
//! - `jwt`: token verification.
//! - `htpasswd`: password hashes of htpasswd files.
//! - `pem`: tells inline PEM from a file path.
//!
//! API keys and consumer passwords are stored only as hashes. A lookup takes one hash and one search, however many consumers
//! there are. Comparisons take constant time, and no credential is ever shown.
//!
//! Without the Cargo feature `gateway`, the `*_disabled.rs` files replace their namesakes, and no htpasswd password or JWT can be
//! verified.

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

pub use access::{AccessList, ConsumerSet};
pub use consumer::{Consumer, Issuer};
pub use credential::{
    CREDENTIAL_BYTES_MAX, Credential, CredentialHash, CredentialKind, InvalidHash, KeyExpiries,
};
pub use credential_source::{CredentialSource, FoundCredential, InvalidSource};
pub use directory::{AuthRequest, CONSUMER_HEADERS, Caller, ConsumerEntry, ConsumerIndex};
pub use htpasswd::{HtpasswdError, HtpasswdUser};
pub use jwt::claims::{Claims, RequiredClaim};
pub use jwt::discovery::{DiscoveryError, discovery_url};
pub use jwt::jwks::{EmptyJwks, FetchOptions, InvalidJwksUrl, JwksCache, JwksUrl};
pub use jwt::key::{NoKey, TokenKey};
pub use jwt::location::TokenLocation;
pub use jwt::tenant::TENANT_PLACEHOLDER;
pub use jwt::token::{TOKEN_BYTES_MAX, TimeChecks, TokenPolicy};
pub use policy::AuthConfig;
pub use rejection::{AuthFailure, AuthRejection, TokenRejection};
