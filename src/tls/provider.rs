//! The algorithms of all TLS connections: those of ring, and a post-quantum key exchange.

use std::sync::{Arc, LazyLock};

use rustls::client::{KeyShareSelection, KeyShareSelector};
use rustls::crypto::ring::{self, kx_group};
use rustls::crypto::{CryptoProvider, SupportedKxGroup};

/// Returns the crypto provider for all TLS connections.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        let mut provider = classical_provider();
        provider.kx_groups.extend(post_quantum_group());
        Arc::new(provider)
    });
    Arc::clone(&PROVIDER)
}

/// Sets the provider of libraries that build their own TLS clients, unless the process has one. The default of rustls starts with
/// P-384, which is much slower than X25519. The post-quantum group is omitted, because those clients would always send its share.
pub fn install_default_provider() {
    let _ = classical_provider().install_default();
}

fn classical_provider() -> CryptoProvider {
    #[expect(
        deprecated,
        reason = "it lacks a post-quantum key exchange, which `provider` adds"
    )]
    let defaults = ring::default_provider();
    CryptoProvider {
        kx_groups: vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1],
        ..defaults
    }
}

/// Makes a client send one key share: for the group that the server chose before, or else for X25519. That keeps its hello within
/// one TCP segment, as some older servers and firewalls require. By default, rustls adds a post-quantum share of over 1 KB.
#[derive(Debug)]
pub struct OneKeyShare;

impl KeyShareSelector for OneKeyShare {
    fn select_key_shares(
        &self,
        hint: Option<usize>,
        _: &[&'static dyn SupportedKxGroup],
    ) -> KeyShareSelection {
        KeyShareSelection::new().with(hint.unwrap_or(0))
    }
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
