//! The response to the client.
//!
//! - `reply`: the types of upstream and local responses.
//! - `build`: creates the response, and adds Weir's headers.
//! - `body`: streams its body.
//! - `usage_drain`: reads the token usage after the client has disconnected.

pub(crate) mod body;
pub(super) mod build;
pub(super) mod reply;
mod usage_drain;
