//! The parts of HTTP that client and upstream connections share.
//!
//! - `http1`: parsing, serialization and buffers.
//! - `http2`: bodies and header compression on top of h2.
//! - `headers`: the headers that a proxy adds, removes and interprets.
//! - `body`: the request body, from the client to an upstream.

pub(crate) mod body;
pub(crate) mod headers;
pub mod http1;
pub(crate) mod http2;
