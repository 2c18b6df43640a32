//! Translates Kong's consumers.
//!
//! - `groups`: consumer groups and ACL groups.
//! - `jwt_issuers`: JWT credentials.
//! - `credentials`: each consumer, with its API keys and passwords.

mod credentials;
pub(crate) mod groups;
mod jwt_issuers;

pub(crate) use credentials::convert_consumers;
