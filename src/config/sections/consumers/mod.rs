//! The keys `consumers`, `consumer_groups` and `auth`.
//!
//! - `settings`: the declarations.
//! - `consumer`: reads consumers and groups.
//! - `api_keys`: API keys and their expiry.
//! - `issuers`: JWT issuers.
//! - `claims`: required JWT claims.
//! - `auth`: authentication of a route.
//! - `values`: names and credential hashes.

pub(crate) mod api_keys;
pub(crate) mod auth;
mod claims;
pub(super) mod consumer;
mod issuers;
pub(super) mod settings;
mod values;
