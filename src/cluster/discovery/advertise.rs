//! Chooses the address to advertise when a node listens on a wildcard address. Uses the address of the interface that routes to
//! the peers.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;
use weir_config::Config;
use weir_io::resolver::CacheBypassFlags;
use weir_telemetry::log::info;

use super::dns::PeerResolver;
use super::scheduler::DnsQuery;

/// The timeout for resolving the names of peers. After it, the default route determines the address.
const DNS_TIMEOUT: Duration = Duration::from_secs(1);
/// Documentation addresses that no host has (RFC 5737, RFC 3849), so they are routed by the default route.
const ROUTE_PROBE_ADDRESSES: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// Returns the address to advertise if none is configured. It is the address of the interface that routes to the peers, or else
/// of the interface with the default route. Returns `None` if gossip listens on a specific address, or if there is no route.
pub async fn advertise_address(config: &Config) -> Option<SocketAddr> {
    let gossip = config.cluster.gossip;
    if config.cluster.advertise.is_some() || !gossip.ip().is_unspecified() {
        return None;
    }
    let is_usable = |ip: &IpAddr| gossip.is_ipv6() || ip.is_ipv4();
    let peers = timeout(DNS_TIMEOUT, peer_addresses(config)).await;
    let peers = peers.unwrap_or_default();
    let probes = ROUTE_PROBE_ADDRESSES.map(|ip| SocketAddr::new(ip, gossip.port()));
    let mut sources = peers.into_iter().chain(probes).filter_map(source_ip_for);
    let ip = sources.find(is_usable)?;
    info!(%ip, "advertising the address of the interface that routes to the peers");
    Some(SocketAddr::new(ip, gossip.port()))
}

/// Returns the source address that the routing table selects for `peer`. Sends nothing.
pub(crate) fn source_ip_for(peer: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr = match peer {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(peer).ok()?;
    let source = socket.local_addr().ok()?.ip().to_canonical();
    (!source.is_unspecified()).then_some(source)
}

/// Returns the peer addresses that are configured as IP literals. If there are none, returns the addresses of the first DNS
/// name that resolves.
async fn peer_addresses(config: &Config) -> Vec<SocketAddr> {
    let all = || config.cluster.seeds.iter().chain(&config.cluster.dns);
    let addresses: Vec<_> = all().filter_map(|name| name.parse().ok()).collect();
    if !addresses.is_empty() {
        return addresses;
    }
    let mut resolver = PeerResolver::new(&config.dns.servers);
    let mut lookups = JoinSet::new();
    for (index, name) in all().enumerate() {
        lookups.spawn(resolver.look_up(DnsQuery {
            source_index: index,
            name: name.clone(),
            is_service: false,
            last_addresses: Vec::new(),
            cache_bypass: CacheBypassFlags::default(),
            always_query_srv: false,
            timeout: DNS_TIMEOUT,
        }));
    }
    while let Some(done) = lookups.join_next().await {
        if let Ok((_, Ok(found))) = done {
            return found.addresses;
        }
    }
    Vec::new()
}
