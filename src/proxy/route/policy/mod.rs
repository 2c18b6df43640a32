//! The policies that a route applies before rate limiting.
//!
//! - `checks`: runs the policies other than authentication.
//! - `cors`: cross-origin requests.
//! - `session_cookie`: session affinity.
//! - `authentication`: credentials and access lists.

pub(crate) mod authentication;
pub(crate) mod checks;
pub(crate) mod cors;
mod session_cookie;
