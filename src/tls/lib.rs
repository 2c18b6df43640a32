//! Certificate loading and verification for all of Weir's TLS clients and servers. Pure.
//!
//! rustls follows the rules of the web PKI, which exclude certificates that OpenSSL's commands create by default. This crate
//! accepts those under the conditions in docs/internals/adr/0052, and names the cause where it cannot.
//!
//! - `identity`: pairs a certificate with its private key.
//! - `verifier`: the verifiers for rustls.
//! - `direct`: verifies the certificates that rustls rejects for their form.
//! - `key`: public keys and signatures.
//! - `explain`: messages for handshake failures.
//! - `hello`: the server name in a ClientHello of any TLS version.

mod direct;
mod explain;
mod hello;
mod identity;
mod key;
#[cfg(test)]
mod tests;
mod verifier;

use std::sync::{Arc, LazyLock};

use rustls::crypto::CryptoProvider;

pub use explain::{explain, explain_io};
pub use hello::{HelloReader, HelloState};
pub use identity::certified_key;
pub use key::unsupported_key;
pub use verifier::{ClientVerifier, ServerVerifier};

/// Returns the cryptography of all TLS connections.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> =
        LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));
    Arc::clone(&PROVIDER)
}
