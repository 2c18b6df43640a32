//! The addresses of a target, ranked by DNS and by their reachability from this host. Does no I/O.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use weir_io::resolver::SrvTarget;

/// The weight of the heaviest address of an SRV priority. It bounds the size of hash rings.
const WEIGHT_MAX: f64 = 100.0;

/// Added to the priority of an unroutable address.
const UNROUTABLE_PRIORITY_PENALTY: u32 = 1 << u16::BITS;

/// One address of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct EndpointAddress {
    pub(crate) socket: SocketAddr,
    /// Among a target's available addresses, those with the lowest value get the requests. The others are standbys.
    pub(crate) priority: u32,
    /// The multiplier for the target's weight.
    pub(crate) weight: u32,
    /// Whether the target has this IP address with another port too.
    pub(crate) shares_ip_with_sibling: bool,
}

impl From<SocketAddr> for EndpointAddress {
    fn from(socket: SocketAddr) -> Self {
        Self {
            socket,
            priority: 0,
            weight: 1,
            shares_ip_with_sibling: false,
        }
    }
}

impl EndpointAddress {
    /// Creates an endpoint address. If this host has no route to the address, it ranks behind all SRV priorities (RFC 6724 §6,
    /// rule 1).
    pub(crate) fn new(socket: SocketAddr, priority: u16, is_routable: impl Fn(SocketAddr) -> bool) -> Self {
        let penalty = u32::from(!is_routable(socket)) * UNROUTABLE_PRIORITY_PENALTY;
        Self {
            priority: u32::from(priority) + penalty,
            ..socket.into()
        }
    }

    pub(crate) fn is_routable(self) -> bool {
        self.priority < UNROUTABLE_PRIORITY_PENALTY
    }
}

/// Converts SRV records to endpoint addresses. A record's weight is its share of the traffic within its priority (RFC 2782), so
/// the weight is divided among the record's addresses.
pub(crate) fn from_srv(
    targets: &[SrvTarget],
    is_routable: impl Fn(SocketAddr) -> bool,
) -> Vec<EndpointAddress> {
    // Maps each priority and address to two traffic shares: one by SRV weight, and one as if all records had equal weight.
    let mut priorities = BTreeMap::<u32, BTreeMap<SocketAddr, (f64, f64)>>::new();
    let mut ports = HashMap::new();
    for target in targets {
        let ranked = |socket: &SocketAddr| EndpointAddress::new(*socket, target.priority, &is_routable);
        let addresses: Vec<_> = target.addresses.iter().map(ranked).collect();
        let routable = addresses.iter().filter(|address| address.is_routable()).count();
        let unroutable = addresses.len() - routable;
        for address in &addresses {
            let is_routable = address.is_routable();
            let count = if is_routable { routable } else { unroutable } as f64;
            let shares = priorities.entry(address.priority).or_default();
            let share = shares.entry(address.socket).or_default();
            *share = (share.0 + f64::from(target.weight) / count, share.1 + 1.0 / count);
            let socket = address.socket;
            let (port, is_shared) = ports.entry(socket.ip()).or_insert((socket.port(), false));
            *is_shared |= *port != socket.port();
        }
    }
    let mut addresses = Vec::new();
    for (priority, shares) in priorities {
        let has_weights = shares.values().any(|(weighted, _)| *weighted > 0.0);
        let share = |&(weighted, equal): &(f64, f64)| if has_weights { weighted } else { equal };
        let heaviest = shares.values().map(share).fold(0.0, f64::max);
        // Weight 0 has "a very small chance of being selected".
        let weight = |shares: &(f64, f64)| (share(shares) * WEIGHT_MAX / heaviest).round().max(1.0) as u32;
        // Equal weights become 1, as for addresses without SRV records.
        let is_even = shares.values().all(|it| f64::from(weight(it)) >= WEIGHT_MAX);
        addresses.extend(shares.iter().map(|(socket, shares)| EndpointAddress {
            socket: *socket,
            priority,
            weight: if is_even { 1 } else { weight(shares) },
            shares_ip_with_sibling: ports.get(&socket.ip()).is_some_and(|(_, is_shared)| *is_shared),
        }));
    }
    addresses
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{Rng as _, SeedableRng as _};

    use super::*;

    /// Converts `(priority, weight, hosts)` tuples to endpoint addresses. Host numbers of 200 and above are unroutable.
    fn addresses_from_srv_tuples(records: &[(u16, u16, &[u8])]) -> Vec<EndpointAddress> {
        let target = |&(priority, weight, hosts): &(u16, u16, &[u8])| SrvTarget {
            host: String::new(),
            addresses: hosts.iter().map(|host| ([10, 0, 0, *host], 80).into()).collect(),
            priority,
            weight,
        };
        let targets: Vec<_> = records.iter().map(target).collect();
        from_srv(&targets, |socket| socket < ([10, 0, 0, 200], 0).into())
    }

    #[test]
    fn srv_weights_are_shares_of_records_and_never_become_zero() {
        let weights = |records: &[(u16, u16, &[u8])]| -> Vec<u32> {
            addresses_from_srv_tuples(records)
                .iter()
                .map(|address| address.weight)
                .collect()
        };
        assert_eq!(weights(&[(0, 0, &[1]), (0, 0, &[2])]), [1, 1]);
        assert_eq!(weights(&[(0, 33, &[1]), (0, 33, &[2])]), [1, 1]);
        assert_eq!(weights(&[(0, 90, &[1]), (0, 10, &[2])]), [100, 11]);
        assert_eq!(
            weights(&[(0, 65_535, &[1]), (0, 32_768, &[2]), (0, 0, &[3])]),
            [100, 50, 1]
        );
        assert_eq!(weights(&[(0, 0, &[1]), (0, 0, &[2, 3])]), [100, 50, 50]);
        assert_eq!(weights(&[(0, 5, &[1]), (0, 5, &[2, 200])]), [1, 1, 1]);
        assert_eq!(weights(&[(0, 5, &[1]), (0, 5, &[1]), (0, 5, &[2])]), [100, 50]);
        assert_eq!(
            weights(&[(0, 1, &[1]), (0, 2, &[2]), (1, 60_000, &[3])]),
            [50, 100, 1]
        );
    }

    #[test]
    fn the_share_of_a_record_does_not_depend_on_its_addresses_or_on_other_priorities() {
        for seed in 0..1000 {
            let mut rng = SmallRng::seed_from_u64(seed);
            let hosts: Vec<Vec<u8>> = (0..5)
                .map(|at| (0..rng.random_range(1..4)).map(|n| 10 * at + n).collect())
                .collect();
            let records: Vec<_> = hosts
                .iter()
                .map(|hosts| (rng.random_range(0..2), rng.random_range(1..=u16::MAX), &hosts[..]))
                .collect();
            let addresses = addresses_from_srv_tuples(&records);
            for &(priority, weight, hosts) in &records {
                let peers = records.iter().filter(|record| record.0 == priority);
                let expected = f64::from(weight) / peers.map(|record| f64::from(record.1)).sum::<f64>();
                let group = addresses
                    .iter()
                    .filter(|address| address.priority == u32::from(priority));
                let is_own = |address: &&EndpointAddress| {
                    hosts
                        .iter()
                        .any(|host| address.socket == ([10, 0, 0, *host], 80).into())
                };
                let own: u32 = group.clone().filter(is_own).map(|address| address.weight).sum();
                let found = f64::from(own) / f64::from(group.map(|address| address.weight).sum::<u32>());
                // Each of up to 15 addresses is rounded to 1% of the heaviest.
                assert!(
                    (found - expected).abs() < 0.05,
                    "seed {seed}: {found}, not {expected}"
                );
            }
        }
    }
}
