//! Makes a server use the key exchange group that its client prefers.
//!
//! rustls ignores the client's order, and ranks P-384 above X25519 and P-256. Many clients support P-384 but send no key share for
//! it, so their handshakes would need another round trip and a much slower curve. rustls has no setting for that ranking, so the
//! server has configurations for each classical group, and selects one after reading the hello (docs/internals/adr/0052).

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::server::ClientHello;
use rustls::{NamedGroup, ServerConfig};

use crate::provider;

/// The configurations of one server, by the group that a client prefers. They can resume each other's sessions.
#[derive(Debug)]
pub struct ServerConfigs {
    all_groups: Arc<ServerConfig>,
    post_quantum_groups: Vec<NamedGroup>,
    by_group: Vec<GroupConfigs>,
}

/// The configurations for clients that prefer `group` to the other classical groups.
#[derive(Debug)]
struct GroupConfigs {
    group: NamedGroup,
    alone: Arc<ServerConfig>,
    /// For clients that list a post-quantum group before it. They still need `group` if they negotiate TLS 1.2.
    with_post_quantum: Arc<ServerConfig>,
}

impl ServerConfigs {
    /// Calls `build` with the provider of each configuration.
    ///
    /// # Errors
    /// `build` failed.
    pub fn new<E>(build: impl Fn(Arc<CryptoProvider>) -> Result<ServerConfig, E>) -> Result<Self, E> {
        let provider = provider();
        let all_groups = Arc::new(build(Arc::clone(&provider))?);
        let restricted_to = |kx_groups| {
            let mut config = build(Arc::new(CryptoProvider {
                kx_groups,
                ..CryptoProvider::clone(&provider)
            }))?;
            config.ticketer = Arc::clone(&all_groups.ticketer);
            config.session_storage = Arc::clone(&all_groups.session_storage);
            Ok(Arc::new(config))
        };
        let groups = provider.kx_groups.iter().copied();
        let (post_quantum, classical): (Vec<_>, Vec<_>) =
            groups.partition(|group| group.name().post_quantum_secure());
        let mut by_group = Vec::new();
        for group in classical {
            by_group.push(GroupConfigs {
                group: group.name(),
                alone: restricted_to(vec![group])?,
                with_post_quantum: restricted_to([&post_quantum[..], &[group]].concat())?,
            });
        }
        Ok(Self {
            all_groups,
            post_quantum_groups: post_quantum.iter().map(|group| group.name()).collect(),
            by_group,
        })
    }

    /// Returns the configuration for the first supported groups in `hello`.
    #[must_use]
    pub fn select(&self, hello: &ClientHello<'_>) -> Arc<ServerConfig> {
        let mut prefers_post_quantum = false;
        for offered in hello.named_groups().unwrap_or_default() {
            prefers_post_quantum |= self.post_quantum_groups.contains(offered);
            match self.by_group.iter().find(|configs| configs.group == *offered) {
                Some(configs) if prefers_post_quantum => return Arc::clone(&configs.with_post_quantum),
                Some(configs) => return Arc::clone(&configs.alone),
                None => {}
            }
        }
        Arc::clone(&self.all_groups)
    }
}
