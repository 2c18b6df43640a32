//! Tests of the verifiers.
//!
//! - `handshakes`: the certificates that OpenSSL creates, in each role.
//! - `differential`: generated chains, compared with `openssl verify`.

mod differential;
mod handshakes;
