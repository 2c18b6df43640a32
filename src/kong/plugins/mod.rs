//! Translates the configuration of each supported plugin. The converter decides to which routes it applies.
//!
//! - `authentication`: `key-auth`, `basic-auth`, `jwt` and `acl`.
//! - `rate_limiting`: `rate-limiting` and `rate-limiting-advanced`.
//! - `transformers`: `request-transformer` and `response-transformer`.
//! - `responses`: `redirect` and `request-termination`.
//! - `route_options`: the plugins that become one key of a route, such as `cors`.

mod authentication;
pub(crate) mod rate_limiting;
mod responses;
mod route_options;
pub(crate) mod transformers;

pub(crate) use authentication::{auth, effective_plugins};
pub use rate_limiting::SyncPolicyMapping;
pub use responses::redirect_to;
pub(crate) use responses::{convert_redirect, error_reply, termination_response};
pub(crate) use route_options::ROUTE_PLUGINS;
