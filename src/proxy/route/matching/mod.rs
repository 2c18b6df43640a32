//! Finds the route of a request.
//!
//! - `router`: the order of precedence, and the index by listener and host.
//! - `path_trie`: the index of one host by path.
//! - `candidate`: the conditions on method, scheme, headers and query.
//! - `host`: normalizes host names.
//! - `misdirected`: compares the host with the TLS server name.

pub(crate) mod candidate;
pub(crate) mod host;
pub(crate) mod misdirected;
mod path_trie;
pub(crate) mod router;
