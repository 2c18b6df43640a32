//! Finds the servers of a service in its SRV records (RFC 2782).

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_resolver::proto::rr::{RData, RecordType};
use tokio::task::JoinSet;

use super::{ResolveError, Resolver, SrvTarget, SrvTargets, look_up, remaining_ttl};

/// Resolves up to `records_max` SRV records of `name`. `None` if it has none, or is in `/etc/hosts`.
///
/// If the lookup of a target fails or is empty, its addresses in `known` are kept.
///
/// # Errors
/// No name server gave a definite answer.
pub async fn look_up_targets(
    resolver: &Resolver,
    name: &str,
    records_max: usize,
    known: &[SrvTarget],
) -> Result<Option<SrvTargets>, ResolveError> {
    if resolver.static_addresses(name).is_some() {
        return Ok(None);
    }
    let found = resolver.query_with_search_domains(name, false, |client, name| async move {
        Ok(client.lookup(name, RecordType::SRV).await?)
    });
    let found = match found.await {
        Ok(found) => found,
        Err(ResolveError::NoRecords) => return Ok(None),
        Err(error) => return Err(error),
    };
    let records = found.answers().iter().filter_map(|record| match &record.data {
        RData::SRV(srv) => Some(srv),
        _ => None,
    });
    if records.clone().next().is_none() {
        return Ok(None);
    }
    let known = known.iter().map(|target| (&target.host, &target.addresses));
    let known: HashMap<_, _> = known.collect();
    let mut lookups = JoinSet::new();
    for srv in records.filter(|srv| !srv.target.is_root()).take(records_max) {
        let (resolver, host) = (resolver.clone(), srv.target.to_lowercase().to_string());
        let additional = found.additionals().iter().filter(|it| it.name == srv.target);
        let additional = || additional.filter_map(|record| record.data.ip_addr()).collect();
        let given: Vec<IpAddr> = resolver.static_addresses(&host).unwrap_or_else(additional);
        let known = known.get(&host).into_iter().copied().flatten();
        let known = known.map(SocketAddr::ip).collect();
        let (port, priority, weight) = (srv.port, srv.priority, srv.weight);
        lookups.spawn(async move {
            let (addresses, ttl, failed) = match given.is_empty() {
                true => look_up_or_keep_known(&resolver, &host, known).await,
                false => (given, Duration::MAX, None),
            };
            let addresses = addresses.into_iter().map(|ip| SocketAddr::new(ip, port));
            let target = SrvTarget {
                host,
                addresses: addresses.collect(),
                priority,
                weight,
            };
            (target, ttl, failed)
        });
    }
    let mut all = SrvTargets {
        targets: Vec::new(),
        missing_hosts: Vec::new(),
        ttl: remaining_ttl(&found),
        error: None,
    };
    for (target, ttl, failed) in lookups.join_all().await {
        all.ttl = all.ttl.min(ttl);
        if failed == Some(ResolveError::NoRecords) {
            all.missing_hosts.push(target.host.clone());
        }
        if !matches!(all.error, Some(ResolveError::QueryFailed(_))) {
            all.error = failed.or(all.error);
        }
        all.targets
            .extend((!target.addresses.is_empty()).then_some(target));
    }
    Ok(Some(all))
}

/// Returns the addresses of `host`, their time to live, and the lookup error, if any. After an error, the previous addresses in
/// `known` are used.
async fn look_up_or_keep_known(
    resolver: &Resolver,
    host: &str,
    known: Vec<IpAddr>,
) -> (Vec<IpAddr>, Duration, Option<ResolveError>) {
    let failure = |error| ResolveError::QueryFailed(format!("SRV target `{host}`: {error}"));
    match look_up(resolver, host, &known).await {
        Ok(found) => (found.addresses, found.ttl, found.error.map(failure)),
        Err(ResolveError::QueryFailed(error)) => (known, Duration::MAX, Some(failure(error))),
        Err(ResolveError::NoRecords) => (known, Duration::MAX, Some(ResolveError::NoRecords)),
    }
}
