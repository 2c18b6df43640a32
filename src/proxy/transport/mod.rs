//! The byte streams below HTTP.
//!
//! - `socket`: a TCP connection.
//! - `stream`: a connection with or without TLS.
//! - `tls`: certificates and handshakes.
//! - `write_through`: implements `AsyncWrite` for wrappers.

pub(crate) mod socket;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod write_through;
