//! The keys `routes`, `all_routes` and `routing`.
//!
//! - `settings`: declarations of matches and actions.
//! - `policy_settings`: declarations that routes share with `all_routes`.
//! - `reader`: reads one route.
//! - `basic_auth`: htpasswd users.
//! - `external_auth`: authorization by an HTTP service.
//! - `session_cookie`: session affinity.
//! - `llm`: routes to LLM APIs.
//! - `values`: parsers of single values.
//! - `conflicts`: duplicate matches and total size.
//! - `passthrough`: settings that TLS passthrough would bypass.
//! - `json`: serialization.

pub(crate) mod basic_auth;
pub(crate) mod conflicts;
pub(crate) mod external_auth;
pub(super) mod json;
pub(crate) mod llm;
pub(crate) mod passthrough;
pub(super) mod policy_settings;
pub(crate) mod reader;
pub(crate) mod session_cookie;
pub(crate) mod settings;
pub(crate) mod values;
