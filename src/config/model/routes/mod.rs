//! The types of routes.
//!
//! - `route`: matches and actions.
//! - `index`: the routes in the scope of a rule.
//! - `policies`: CORS, IP restrictions, correlation IDs and session cookies.
//! - `basic_auth`: htpasswd users.
//! - `external_auth`: authorization by an HTTP service.
//! - `user_agents`: `User-Agent` restrictions.
//! - `llm`: routes to LLM APIs.
//! - `changes`: header and query modifications.
//! - `template`: values that are computed per request.
//! - `pattern`: regular expressions.

pub(crate) mod basic_auth;
pub(crate) mod changes;
pub(crate) mod external_auth;
pub(crate) mod index;
pub(crate) mod llm;
pub(crate) mod pattern;
pub(crate) mod policies;
pub(crate) mod route;
pub(crate) mod template;
pub(crate) mod user_agents;
