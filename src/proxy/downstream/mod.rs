//! Serves client connections, up to the point where `exchange` takes a request.
//!
//! - `serve`: the stages of a connection, in order.
//! - `handshake`: reads the PROXY header, and terminates TLS.
//! - `proxy_protocol`: parses the PROXY header.
//! - `tls_passthrough`: relays TLS without decrypting it.
//! - `preface`: detects the HTTP version.
//! - `http1`, `http2`: the servers of each protocol.
//! - `linger`: closes a connection without losing the response.

mod handshake;
mod http1;
mod http2;
mod linger;
mod preface;
pub mod proxy_protocol;
pub(crate) mod serve;
mod tls_passthrough;
