//! Resolves the names of upstreams, peers and external services as the C library does: `/etc/hosts` first, then each search
//! candidate at each name server, in order.
//!
//! Nothing is cached here; callers decide when to repeat a lookup. [`CacheBypassFlags`] bypasses the caches of name servers.
//!
//! - `lookup`: options and results.
//! - `system`, `hosts`: the system's resolver files.
//! - `search`: the order of names and name servers.
//! - `srv`: SRV records.
//! - `cache_bypass`: queries that miss a name server's cache.
//! - `malformed`: responses that cannot be parsed.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: records expire by a real clock"
)]

mod cache_bypass;
mod hosts;
mod lookup;
mod malformed;
mod search;
mod srv;
mod system;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::{Name, RData, RecordType};

use system::SystemConfig;

pub use lookup::{CacheBypassFlags, ResolveError, ResolvedAddresses, RetryPolicy, SrvTarget, SrvTargets};
pub use search::Resolver;
pub use srv::look_up_targets;

/// Creates resolvers for the configured or the system's name servers, and follows changes of the system's files.
#[derive(Debug)]
pub struct NameServers {
    addresses: Vec<SocketAddr>,
    retry: Option<RetryPolicy>,
    system: Option<Arc<SystemConfig>>,
    resolvers: Vec<(CacheBypassFlags, Resolver)>,
}

impl NameServers {
    /// Uses the name servers at `addresses`, without search domains. If `addresses` is empty, uses the system's name servers.
    pub fn new(addresses: &[SocketAddr], retry: Option<RetryPolicy>) -> Self {
        Self {
            addresses: addresses.to_vec(),
            retry,
            system: None,
            resolvers: Vec::new(),
        }
    }

    /// Returns a resolver for the current `/etc/hosts` and `/etc/resolv.conf`.
    pub fn resolver(&mut self) -> Resolver {
        self.resolver_with_flags(CacheBypassFlags::default())
    }

    /// Returns a resolver that sets `flags` on its queries.
    pub fn resolver_with_flags(&mut self, flags: CacheBypassFlags) -> Resolver {
        if self.system.take_if(|system| system.has_changed()).is_some() {
            self.resolvers.clear();
        }
        if let Some((_, resolver)) = self.resolvers.iter().find(|(other, _)| *other == flags) {
            return resolver.clone();
        }
        let system = self.system.get_or_insert_with(|| Arc::new(SystemConfig::read()));
        let resolver = Resolver::new(system, &self.addresses, self.retry, flags);
        self.resolvers.push((flags, resolver.clone()));
        resolver
    }
}

/// Returns the IPv4 and IPv6 addresses of `name`. If the query for one address family fails, the addresses of that family in
/// `known` are returned in its place.
///
/// # Errors
/// Neither family has an address.
pub async fn look_up(
    resolver: &Resolver,
    name: &str,
    known: &[IpAddr],
) -> Result<ResolvedAddresses, ResolveError> {
    if let Some(addresses) = resolver.static_addresses(name) {
        return Ok(ResolvedAddresses {
            addresses,
            ttl: Duration::ZERO,
            error: None,
        });
    }
    // Both families come from one server. Otherwise a private IPv4 address could be mixed with a public IPv6 address.
    let found = resolver.query_with_search_domains(
        name,
        resolver.needs_proof_of_absence,
        |client, name| async move {
            let (v4, v6) = tokio::join!(
                client.lookup(name.clone(), RecordType::A),
                client.lookup(name, RecordType::AAAA)
            );
            merge_lookups(v4, v6, known)
        },
    );
    found.await
}

/// Returns the names in the PTR records of `address`.
///
/// # Errors
/// It has none, or no name server gave a definite answer.
pub async fn look_up_names(resolver: &Resolver, address: IpAddr) -> Result<Vec<String>, ResolveError> {
    let reverse = Name::from(address).to_string();
    let found = resolver.query_with_search_domains(&reverse, false, |client, name| async move {
        Ok(client.lookup(name, RecordType::PTR).await?)
    });
    let found = found.await?;
    let names = found.answers().iter().filter_map(|record| match &record.data {
        RData::PTR(name) => Some(name.to_string()),
        _ => None,
    });
    Ok(names.collect())
}

/// Merges one server's responses to the A and the AAAA query.
fn merge_lookups(
    v4: Result<Lookup, NetError>,
    v6: Result<Lookup, NetError>,
    known: &[IpAddr],
) -> Result<ResolvedAddresses, search::QueryError> {
    let (mut addresses, mut ttl, mut failures) = (Vec::new(), Duration::MAX, Vec::new());
    let mut is_absence_proven = false;
    for (is_ipv4, response) in [(true, v4), (false, v6)] {
        match response {
            Ok(lookup) => {
                addresses.extend(lookup.answers().iter().filter_map(|record| record.data.ip_addr()));
                ttl = ttl.min(remaining_ttl(&lookup));
            }
            Err(error) if error.is_no_records_found() => {
                is_absence_proven |= matches!(error.into(), search::QueryError::NoRecords);
            }
            Err(error) => failures.push((is_ipv4, error)),
        }
    }
    let failure = failures.pop();
    if addresses.is_empty() {
        return Err(match failure {
            None if is_absence_proven => search::QueryError::NoRecords,
            None => search::QueryError::UnprovenNoRecords,
            Some((_, error)) if failures.is_empty() => search::QueryError::OneFamilyFailed(error),
            Some((_, error)) => error.into(),
        });
    }
    let failed = failure.and_then(|(is_ipv4, error)| {
        let before = addresses.len();
        addresses.extend(known.iter().filter(|ip| ip.is_ipv4() == is_ipv4));
        (addresses.len() > before).then(|| error.to_string())
    });
    Ok(ResolvedAddresses {
        addresses,
        ttl,
        error: failed,
    })
}

fn remaining_ttl(lookup: &Lookup) -> Duration {
    lookup.valid_until().saturating_duration_since(Instant::now())
}
