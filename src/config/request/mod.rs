//! Derives the two request properties that routes and rules compare with the configuration.
//!
//! - `path`: the normalized path.
//! - `client_ip`: the client address behind trusted proxies.

pub mod client_ip;
pub mod path;
