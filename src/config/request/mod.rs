//! Derives the request properties that routes and rules compare with the configuration.
//!
//! - `path`: the normalized path.
//! - `routing`: the route.
//! - `key_value`: the normalized value of a key part.
//! - `client_ip`: the client address behind trusted proxies.

pub mod client_ip;
mod key_value;
pub mod path;
#[doc(hidden)]
pub mod routing;
