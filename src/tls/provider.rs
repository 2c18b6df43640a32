//! The algorithms of all TLS connections: those of ring, and a post-quantum key exchange.

use std::sync::{Arc, LazyLock};

use rustls::crypto::ring::{self, kx_group};
use rustls::crypto::{CryptoProvider, SupportedKxGroup};

/// Returns the crypto provider for all TLS connections.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        // A server follows the client's order. A client sends a share only for the first group, which keeps its hello within one
        // TCP segment, as some older servers and firewalls require.
        let classical = [kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
        #[expect(
            deprecated,
            reason = "it lacks a post-quantum key exchange, which is added here"
        )]
        let defaults = ring::default_provider();
        Arc::new(CryptoProvider {
            kx_groups: classical.into_iter().chain(post_quantum_group()).collect(),
            ..defaults
        })
    });
    Arc::clone(&PROVIDER)
}

/// Returns X25519MLKEM768, if the CPU has the instructions that graviola requires.
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
fn post_quantum_group() -> Option<&'static dyn SupportedKxGroup> {
    graviola::util::is_cpu_supported().then_some(rustls_graviola::kx::X25519MLKEM768)
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn post_quantum_group() -> Option<&'static dyn SupportedKxGroup> {
    None
}
