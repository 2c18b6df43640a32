//! The first step: prepares and validates a received request.
//!
//! - `context`: its connection, configuration, ID, host and client address.
//! - `forward_auth`: restores the original request from another proxy's subrequest.
//! - `method`: the case of the method.
//! - `validate`: the checks that apply to every request.

pub(super) mod context;
mod forward_auth;
mod method;
pub(super) mod validate;
