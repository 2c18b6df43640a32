//! Resolves names with the C library, in a build without the Cargo feature `dns`.
//!
//! `getaddrinfo` has no SRV lookup, query flags or choice of name servers. `weir-embed`, the only user of this module, rejects
//! `dns.servers`.

#[path = "resolver/lookup.rs"]
mod lookup;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

pub use lookup::{CacheBypassFlags, ResolveError, ResolvedAddresses, RetryPolicy, SrvTarget, SrvTargets};

/// Creates resolvers.
#[derive(Debug)]
pub struct NameServers;

/// The resolver of the C library.
#[derive(Clone, Debug)]
pub struct Resolver;

impl NameServers {
    /// Uses the system's name servers and timeouts.
    pub fn new(_addresses: &[SocketAddr], _retry: Option<RetryPolicy>) -> Self {
        Self
    }

    /// Returns the resolver.
    pub fn resolver_with_flags(&mut self, _flags: CacheBypassFlags) -> Resolver {
        Resolver
    }
}

/// Returns the addresses of `name`.
///
/// # Errors
/// Always [`ResolveError::QueryFailed`], because the standard library does not distinguish a missing name from a failed query.
pub async fn look_up(
    _resolver: &Resolver,
    name: &str,
    _known: &[IpAddr],
) -> Result<ResolvedAddresses, ResolveError> {
    let found = tokio::net::lookup_host((name, 0)).await;
    let found = found.map_err(|error| ResolveError::QueryFailed(error.to_string()))?;
    Ok(ResolvedAddresses {
        addresses: found.map(|address| address.ip()).collect(),
        ttl: Duration::ZERO,
        error: None,
    })
}

/// Finds no SRV records.
///
/// # Errors
/// None.
pub async fn look_up_targets(
    _resolver: &Resolver,
    _name: &str,
    _records_max: usize,
    _known: &[SrvTarget],
) -> Result<Option<SrvTargets>, ResolveError> {
    Ok(None)
}
