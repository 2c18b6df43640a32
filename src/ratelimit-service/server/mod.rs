//! Accepts connections and serves HTTP on them, for any request handler.
//!
//! - `listener`: listener threads, connection limits and timeouts.
//! - `stream`: a connection of any transport.
//! - `authority`: accepts any HTTP/2 `:authority`.
//! - `tls`, `client_verifier`: TLS configuration, and the check of client certificates.

pub(crate) mod authority;
mod client_verifier;
pub(crate) mod listener;
pub(crate) mod stream;
pub(crate) mod tls;
