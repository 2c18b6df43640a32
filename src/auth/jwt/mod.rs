//! TODO: the job of this folder, and its modules in reading order.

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
