//! Resolves the DNS names of peers.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::timeout;
use weir_io::resolver::{
    NameServers, ResolveError, Resolver, RetryPolicy, SrvTarget, SrvTargets, look_up, look_up_targets,
};

use super::scheduler::{ADDRESSES_MAX, DnsQuery};

/// The timeout and the number of attempts for DNS queries. A lost datagram delays startup by one timeout, so the usual five
/// seconds would be too long for a pod.
const RETRY_POLICY: RetryPolicy = RetryPolicy {
    timeout: Duration::from_millis(500),
    attempts: 4,
};
/// The extra time that an SRV lookup may take after the address lookup. Some servers forward SRV queries to the Internet.
const SRV_EXTRA_TIMEOUT: Duration = Duration::from_millis(100);

/// Resolves the DNS names of peers.
#[derive(Debug)]
pub(crate) struct PeerResolver {
    servers: NameServers,
    /// The most recent SRV records of each configured name, by source index. At most one lookup per name runs at a time.
    srv_targets: HashMap<usize, Arc<Mutex<Vec<SrvTarget>>>>,
}

/// The peer addresses that a lookup found.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ResolvedPeers {
    pub(crate) addresses: Vec<SocketAddr>,
    /// Set if a part of the lookup failed, so that peers may be missing.
    pub(crate) partial_error: Option<String>,
}

#[cfg(test)]
impl From<Vec<SocketAddr>> for ResolvedPeers {
    fn from(addresses: Vec<SocketAddr>) -> Self {
        Self {
            addresses,
            partial_error: None,
        }
    }
}

impl PeerResolver {
    /// Creates a resolver that queries `servers`, or the system's name servers if the list is empty.
    pub(crate) fn new(servers: &[SocketAddr]) -> Self {
        Self {
            servers: NameServers::new(servers, Some(RETRY_POLICY)),
            srv_targets: HashMap::new(),
        }
    }

    /// Returns a lookup future that does not borrow the resolver, so that it can be spawned.
    pub(crate) fn look_up(
        &mut self,
        query: DnsQuery,
    ) -> impl Future<Output = (usize, Result<ResolvedPeers, ResolveError>)> + Send + use<> {
        let (index, limit) = (query.source_index, query.timeout);
        let resolver = self.servers.resolver_with_flags(query.cache_bypass);
        let targets = Arc::clone(self.srv_targets.entry(index).or_default());
        async move {
            let mut targets = targets.lock().await;
            let result = resolve(&resolver, &query, &mut targets);
            let result = timeout(limit, result).await;
            let timed_out = || {
                let message = format!("DNS query timed out after {limit:?}");
                Err(ResolveError::QueryFailed(message))
            };
            (index, result.unwrap_or_else(|_| timed_out()))
        }
    }
}

/// Resolves a name to its SRV targets with their ports, or else to its A and AAAA records with the configured port.
async fn resolve(
    resolver: &Resolver,
    query: &DnsQuery,
    known: &mut Vec<SrvTarget>,
) -> Result<ResolvedPeers, ResolveError> {
    // The format was validated with the configuration.
    let (host, port) = query.name.rsplit_once(':').unwrap_or((&query.name, "0"));
    let port = port.parse().unwrap_or(0);
    let addresses = host_addresses(resolver, host, port, &query.last_addresses);
    if !query.is_service {
        return addresses.await;
    }
    let previous = known.clone();
    let targets = look_up_targets(resolver, host, ADDRESSES_MAX, &previous);
    tokio::pin!(addresses, targets);
    let (service, early) = if query.always_query_srv {
        tokio::select! {
            biased;
            found = &mut targets => (Some(found), None),
            found = &mut addresses => (None, Some(found)),
        }
    } else {
        // Look up the addresses first. A name without addresses has no SRV targets either, and an SRV query would put a
        // negative answer into DNS caches.
        (None, Some(Ok(addresses.as_mut().await?)))
    };
    let service = match service {
        Some(service) => service,
        None if previous.is_empty() && matches!(early, Some(Ok(_) | Err(ResolveError::NoRecords))) => {
            timeout(SRV_EXTRA_TIMEOUT, targets).await.unwrap_or(Ok(None))
        }
        None => targets.await,
    };
    let failed = match service {
        Ok(Some(SrvTargets { targets, error, .. })) => {
            let failed = error.filter(|error| *error != ResolveError::NoRecords);
            if !targets.is_empty() {
                *known = targets;
                let addresses = known.iter().flat_map(|target| &target.addresses);
                return Ok(ResolvedPeers {
                    addresses: addresses.copied().collect(),
                    partial_error: failed.map(|error| error.to_string()),
                });
            }
            failed
        }
        Ok(None) => None,
        // Some name servers never answer SRV queries, so report the error only if an earlier SRV lookup found targets.
        Err(error) => (!previous.is_empty()).then_some(error),
    };
    // Do not fall back to the configured port if SRV ports are already known.
    if let Some(error) = failed.as_ref().filter(|_| !previous.is_empty()) {
        return Err(error.clone());
    }
    let found = match early {
        Some(found) => found,
        None => addresses.await,
    };
    let mut found = found.map_err(|error| failed.clone().unwrap_or(error))?;
    found.partial_error = found.partial_error.or(failed.map(|error| error.to_string()));
    known.clear();
    Ok(found)
}

async fn host_addresses(
    resolver: &Resolver,
    host: &str,
    port: u16,
    known: &[SocketAddr],
) -> Result<ResolvedPeers, ResolveError> {
    let known: Vec<IpAddr> = known.iter().map(SocketAddr::ip).collect();
    let found = look_up(resolver, host, &known).await?;
    let ips = found.addresses.into_iter();
    Ok(ResolvedPeers {
        addresses: ips.map(|ip| SocketAddr::new(ip, port)).collect(),
        partial_error: found.error,
    })
}

#[cfg(test)]
mod tests {
    use tokio::net::UdpSocket;
    use tokio::sync::watch;
    use weir_io::resolver::CacheBypassFlags;

    use super::*;

    /// Runs a test DNS server for `s.test`, whose SRV targets are `a.test` and `b.test` at port 1. The last byte of each name's
    /// address is the name's first letter.
    ///
    /// `failing` selects the queries that get SERVFAIL. A lowercase letter selects the address queries for that name, and `S`
    /// selects the SRV query.
    async fn serve_test_dns(socket: UdpSocket, failing: watch::Receiver<&'static str>) {
        let mut query = [0; 512];
        while let Ok((_, client)) = socket.recv_from(&mut query).await {
            let (letter, kind) = (query[13], query[21]);
            let fails = failing
                .borrow()
                .contains(if kind == 33 { 'S' } else { char::from(letter) });
            let records: Vec<Vec<u8>> = match kind {
                _ if fails => Vec::new(),
                1 => vec![vec![127, 0, 0, letter]],
                33 => [b"\x01a", b"\x01b"]
                    .map(|name| [&[0, 0, 0, 0, 0, 1][..], name, b"\x04test\0"].concat())
                    .into(),
                _ => Vec::new(),
            };
            let head = [
                0x81,
                0x80 + 2 * u8::from(fails),
                0,
                1,
                0,
                records.len() as u8,
                0,
                0,
                0,
                0,
            ];
            let mut response = [&query[..2], &head, &query[12..24]].concat();
            for data in records {
                response.extend([0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 1, 0, data.len() as u8]);
                response.extend(data);
            }
            socket.send_to(&response, client).await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_failed_lookup_removes_no_srv_target_and_is_reported() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let mut names = PeerResolver::new(&[socket.local_addr().unwrap()]);
        let (failing, receiver) = watch::channel("");
        tokio::spawn(serve_test_dns(socket, receiver));
        // Each case lists the failing queries, the expected peers as letter and port, and whether the answer is complete. When
        // the address lookup of `s` fails, the result does not depend on which answer arrives first.
        for (fails, expected) in [
            ("Ss", None),
            ("S", Some(("s2", true))),
            ("as", Some(("b1", false))),
            ("", Some(("a1 b1", true))),
            ("a", Some(("a1 b1", false))),
            ("ab", Some(("a1 b1", false))),
            ("S", None),
        ] {
            failing.send_replace(fails);
            let query = DnsQuery {
                source_index: 0,
                name: "s.test:2".to_owned(),
                is_service: true,
                last_addresses: Vec::new(),
                cache_bypass: CacheBypassFlags::default(),
                always_query_srv: true,
                timeout: Duration::from_secs(20),
            };
            let found = names.look_up(query).await.1.ok().map(|mut found| {
                found.addresses.sort_unstable();
                let letters = found.addresses.iter().map(|address| match address.ip() {
                    IpAddr::V4(ip) => format!("{}{}", char::from(ip.octets()[3]), address.port()),
                    IpAddr::V6(ip) => ip.to_string(),
                });
                (
                    letters.collect::<Vec<_>>().join(" "),
                    found.partial_error.is_none(),
                )
            });
            assert_eq!(
                found,
                expected.map(|(peers, is_complete)| (peers.to_owned(), is_complete)),
                "{fails}"
            );
        }
    }
}
