//! Chooses the address to advertise when a node listens on a wildcard address: that of the interface that routes to the peers.
//!
//! The choice at startup is a guess, because DNS records and routes can appear later. Discovery corrects it until a listed peer
//! has answered, and again if the host loses that address (docs/internals/adr/0086).

use std::collections::BTreeSet;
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
/// The maximum number of routes that are looked up for one group of peers. Each takes four system calls.
const ROUTE_LOOKUPS_MAX: usize = 32;

/// Returns the address to advertise if none is configured. It is the address of the interface that routes to the peers, or else
/// of the interface with the default route. Returns `None` if gossip listens on a specific address, or if there is no route.
pub async fn advertise_address(config: &Config) -> Option<SocketAddr> {
    let gossip = config.cluster.gossip;
    if config.cluster.advertise.is_some() || !gossip.ip().is_unspecified() {
        return None;
    }
    let routes = Routes::of_host(gossip);
    let mut listed = Vec::new();
    let resolved = timeout(DNS_TIMEOUT, resolve_peers(config, &routes, &mut listed)).await;
    let ip = routes.first_guess(&listed, resolved.unwrap_or(false))?;
    info!(%ip, "advertising the address of the interface that routes to the peers");
    Some(SocketAddr::new(ip, gossip.port()))
}

/// The routing table, as a gossip socket with a wildcard address can use it.
pub(super) struct Routes {
    has_ipv6: bool,
    source_ip_for: fn(SocketAddr) -> Option<IpAddr>,
}

/// The peer addresses that discovery knows.
pub(super) struct KnownPeers {
    /// The addresses that seeds and DNS names list.
    pub(super) listed: Vec<SocketAddr>,
    /// Whether every path that works has had time to deliver an answer.
    pub(super) are_answers_due: bool,
    /// The senders of membership messages, whether listed or not.
    pub(super) senders: BTreeSet<SocketAddr>,
}

impl Routes {
    /// Returns this host's routes for a socket that listens on `gossip`.
    pub(super) fn of_host(gossip: SocketAddr) -> Self {
        Self {
            has_ipv6: gossip.is_ipv6(),
            source_ip_for,
        }
    }

    /// Returns the address to advertise at startup. `is_complete` means that every name has resolved.
    fn first_guess(&self, listed: &[SocketAddr], is_complete: bool) -> Option<IpAddr> {
        // Debian maps a host's own name to 127.0.1.1, so loopback is right only if no seed can be on another host.
        let is_one_host = is_complete && listed.iter().all(|peer| peer.ip().is_loopback());
        let loopback = listed.iter().copied().filter(|_| is_one_host);
        let probes = ROUTE_PROBE_ADDRESSES.map(|ip| SocketAddr::new(ip, 1));
        let fallbacks = loopback.chain(probes).filter_map(|peer| self.source(peer));
        let preferred = [self.to_other_hosts(listed), self.own_among(listed)];
        preferred.into_iter().flatten().chain(fallbacks).next()
    }

    /// Returns the address to advertise in place of `guess`, which stays if it is as good as any other.
    pub(super) fn correct(&self, guess: IpAddr, peers: &KnownPeers) -> IpAddr {
        let (listed, own) = (self.to_other_hosts(&peers.listed), self.own_among(&peers.listed));
        // The only seed of a cluster learns of other hosts when they contact it.
        let contacted = self.to_other_hosts(&peers.senders);
        let by_evidence = match peers.are_answers_due {
            true => [self.to_answering(peers), [own, contacted].concat(), listed],
            false => [listed, own, contacted],
        };
        let best = by_evidence.into_iter().find(|ips| !ips.is_empty());
        let others = best.filter(|ips| !ips.contains(&guess));
        others.and_then(|ips| ips.first().copied()).unwrap_or(guess)
    }

    /// Returns whether a listed peer has answered over the interface with the address `ip`.
    pub(super) fn is_confirmed(&self, ip: IpAddr, peers: &KnownPeers) -> bool {
        self.to_answering(peers).contains(&ip)
    }

    /// Returns the addresses of the interfaces over which listed peers have answered.
    pub(super) fn to_answering(&self, peers: &KnownPeers) -> Vec<IpAddr> {
        self.to_other_hosts(peers.listed.iter().filter(|peer| peers.senders.contains(peer)))
    }

    /// Returns the source address for each of `peers` that is on another host.
    fn to_other_hosts<'a>(&self, peers: impl IntoIterator<Item = &'a SocketAddr>) -> Vec<IpAddr> {
        let routes = self.beyond_loopback(peers);
        routes
            .filter_map(|(source, peer)| (source != peer).then_some(source))
            .collect()
    }

    /// Returns the addresses of this host among `peers`.
    fn own_among(&self, peers: &[SocketAddr]) -> Vec<IpAddr> {
        let routes = self.beyond_loopback(peers);
        routes
            .filter_map(|(source, peer)| (source == peer).then_some(source))
            .collect()
    }

    /// Returns the source and the destination of the routes to `peers`, except for loopback routes.
    fn beyond_loopback<'a>(
        &self,
        peers: impl IntoIterator<Item = &'a SocketAddr>,
    ) -> impl Iterator<Item = (IpAddr, IpAddr)> {
        let routes = peers
            .into_iter()
            .filter_map(|peer| Some((self.source(*peer)?, peer.ip())));
        routes
            .filter(|(source, _)| !source.is_loopback())
            .take(ROUTE_LOOKUPS_MAX)
    }

    fn source(&self, peer: SocketAddr) -> Option<IpAddr> {
        (self.source_ip_for)(peer).filter(|ip| self.has_ipv6 || ip.is_ipv4())
    }
}

/// Returns whether `address` belongs to this host. Sends nothing.
pub(super) fn is_on_this_host(address: SocketAddr) -> bool {
    match address {
        // The route to a secondary address has the primary one as its source. Binding alone proves nothing either, because
        // `ip_nonlocal_bind` allows any address; connecting then fails.
        SocketAddr::V4(_) => UdpSocket::bind((address.ip(), 0))
            .and_then(|it| it.connect(address))
            .is_ok(),
        SocketAddr::V6(_) => source_ip_for(address) == Some(address.ip()),
    }
}

/// Returns the source address that the routing table selects for `peer`. Sends nothing.
fn source_ip_for(peer: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr = match peer {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(peer).ok()?;
    let source = socket.local_addr().ok()?.ip().to_canonical();
    (!source.is_unspecified()).then_some(source)
}

/// Adds the addresses of seeds and DNS names to `listed`, until one is on another host. Returns whether every name has resolved.
async fn resolve_peers(config: &Config, routes: &Routes, listed: &mut Vec<SocketAddr>) -> bool {
    let mut resolver = PeerResolver::new(&config.dns.servers);
    let mut lookups = JoinSet::new();
    for (index, name) in config.cluster.seeds.iter().chain(&config.cluster.dns).enumerate() {
        if let Ok(address) = name.parse() {
            listed.push(address);
            continue;
        }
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
    let mut is_complete = true;
    while routes.to_other_hosts(listed.iter()).is_empty() {
        match lookups.join_next().await {
            Some(Ok((_, Ok(found)))) => listed.extend(found.addresses),
            Some(_) => is_complete = false,
            None => return is_complete,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIVATE: &str = "10.0.0.1";
    const PRIVATE_IPV6: &str = "fd00::1";
    const DEFAULT_ROUTE: &str = "172.18.0.2";
    const LOOPBACK: &str = "127.0.0.1";

    fn routes(has_ipv6: bool) -> Routes {
        let source_ip_for = |peer: SocketAddr| {
            let source = match peer.ip() {
                IpAddr::V6(_) => PRIVATE_IPV6,
                IpAddr::V4(ip) if ip.is_loopback() => LOOPBACK,
                IpAddr::V4(ip) if ip.octets()[0] == 10 => PRIVATE,
                IpAddr::V4(_) => DEFAULT_ROUTE,
            };
            source.parse().ok()
        };
        Routes {
            has_ipv6,
            source_ip_for,
        }
    }

    fn addresses<T: FromIterator<SocketAddr>>(ips: &str) -> T {
        let ips = ips.split_whitespace();
        ips.map(|ip| SocketAddr::new(ip.parse().unwrap(), 7946)).collect()
    }

    #[test]
    fn the_first_guess_is_loopback_only_if_every_seed_is() {
        for (listed, is_complete, has_ipv6, expected) in [
            ("127.0.1.1 10.0.0.2", true, false, PRIVATE),
            ("172.18.0.2 10.0.0.2", true, false, PRIVATE),
            ("127.0.1.1 10.0.0.1", true, false, PRIVATE),
            ("127.0.1.1", false, false, DEFAULT_ROUTE),
            ("127.0.0.1", true, false, LOOPBACK),
            ("", false, false, DEFAULT_ROUTE),
            ("127.0.1.1 fd00::2", true, true, PRIVATE_IPV6),
            ("fd00::2 10.0.0.2", true, false, PRIVATE),
        ] {
            let guess = routes(has_ipv6).first_guess(&addresses::<Vec<_>>(listed), is_complete);
            assert_eq!(guess, expected.parse().ok(), "{listed}");
        }
    }

    #[test]
    fn a_guess_changes_only_for_better_evidence() {
        // Each case has the expected address before and after answers are due.
        for (guess, listed, senders, expected, is_confirmed) in [
            (DEFAULT_ROUTE, "", "", [DEFAULT_ROUTE; 2], false),
            (DEFAULT_ROUTE, "10.0.0.1", "", [PRIVATE; 2], false),
            (DEFAULT_ROUTE, "10.0.0.2", "", [PRIVATE; 2], false),
            // A spare seed behind the default route.
            (
                DEFAULT_ROUTE,
                "192.0.2.9 10.0.0.2",
                "10.0.0.2",
                [DEFAULT_ROUTE, PRIVATE],
                true,
            ),
            (
                DEFAULT_ROUTE,
                "192.0.2.9 127.0.1.1",
                "10.0.0.2",
                [DEFAULT_ROUTE, PRIVATE],
                false,
            ),
            // A dual-stack peer.
            (
                PRIVATE,
                "10.0.0.2 fd00::2",
                "fd00::2",
                [PRIVATE, PRIVATE_IPV6],
                true,
            ),
            (
                PRIVATE,
                "10.0.0.2 fd00::2",
                "10.0.0.2 fd00::2",
                [PRIVATE; 2],
                true,
            ),
            // A container on this host makes the first contact.
            (PRIVATE, "10.0.0.1 10.0.0.2", "172.18.0.9", [PRIVATE; 2], false),
            (LOOPBACK, "127.0.1.1", "127.0.0.1", [LOOPBACK; 2], false),
            (LOOPBACK, "127.0.1.1", "10.0.0.2", [PRIVATE; 2], false),
        ] {
            let peers = |are_answers_due| KnownPeers {
                listed: addresses(listed),
                senders: addresses(senders),
                are_answers_due,
            };
            let ips =
                [false, true].map(|is_due| routes(true).correct(guess.parse().unwrap(), &peers(is_due)));
            assert_eq!(ips.map(|ip| ip.to_string()), expected, "{listed}; {senders}");
            assert_eq!(
                routes(true).is_confirmed(ips[1], &peers(true)),
                is_confirmed,
                "{listed}; {senders}"
            );
        }
    }
}
