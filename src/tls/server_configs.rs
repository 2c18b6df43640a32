//! Makes a server use the key exchange group that its client prefers.
//!
//! rustls ignores the client's order, and ranks P-384 above X25519 and P-256. Many clients support P-384 but send no key share for
//! it, so their handshakes would need another round trip and a much slower curve. rustls has no setting for that ranking, so the
//! server has one configuration for each classical group, and selects it after reading the hello (docs/internals/adr/0052).

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::server::ClientHello;
use rustls::{NamedGroup, ServerConfig};

use crate::provider;

/// The configurations of one server, by the group that a client prefers. They can resume each other's sessions.
#[derive(Debug)]
pub struct ServerConfigs {
    all_groups: Arc<ServerConfig>,
    by_group: Vec<(NamedGroup, Arc<ServerConfig>)>,
}

impl ServerConfigs {
    /// Calls `build` with the provider of each configuration.
    ///
    /// # Errors
    /// `build` failed.
    pub fn new<E>(build: impl Fn(Arc<CryptoProvider>) -> Result<ServerConfig, E>) -> Result<Self, E> {
        let provider = provider();
        let all_groups = Arc::new(build(Arc::clone(&provider))?);
        let mut by_group = Vec::new();
        for &group in &provider.kx_groups {
            // TLS 1.2 has no post-quantum groups, so their clients may need another.
            let config = if group.name().post_quantum_secure() {
                Arc::clone(&all_groups)
            } else {
                let mut config = build(Arc::new(CryptoProvider {
                    kx_groups: vec![group],
                    ..CryptoProvider::clone(&provider)
                }))?;
                config.ticketer = Arc::clone(&all_groups.ticketer);
                config.session_storage = Arc::clone(&all_groups.session_storage);
                Arc::new(config)
            };
            by_group.push((group.name(), config));
        }
        Ok(Self { all_groups, by_group })
    }

    /// Returns the configuration for the first supported group in `hello`.
    #[must_use]
    pub fn select(&self, hello: &ClientHello<'_>) -> Arc<ServerConfig> {
        let mut offered = hello.named_groups().unwrap_or_default().iter();
        let preferred = offered.find_map(|offered| self.by_group.iter().find(|(group, _)| group == offered));
        Arc::clone(preferred.map_or(&self.all_groups, |(_, config)| config))
    }
}
