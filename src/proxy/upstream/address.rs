//! The addresses of a target, ranked by DNS and by their reachability from this host. Pure.

use std::net::SocketAddr;

use weir_io::resolver::Target;

/// The weight of the heaviest SRV target. It bounds the size of hash rings, and gives the lightest target 1% of its share.
const WEIGHT_MAX: u32 = 100;

/// Added to the priority of an unroutable address.
const UNROUTABLE: u32 = 1 << u16::BITS;

/// One address of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Address {
    pub(super) socket: SocketAddr,
    /// Among a target's available addresses, those with the lowest value get the requests. The others are standbys.
    pub(super) priority: u32,
    /// Multiplies the weight of the target.
    pub(super) weight: u32,
}

impl From<SocketAddr> for Address {
    fn from(socket: SocketAddr) -> Self {
        Self {
            socket,
            priority: 0,
            weight: 1,
        }
    }
}

impl Address {
    /// Ranks it behind all SRV priorities, because this host has no route to it (RFC 6724 §6, rule 1).
    pub(super) fn demote(&mut self) {
        self.priority += UNROUTABLE;
    }

    pub(super) fn is_routable(self) -> bool {
        self.priority < UNROUTABLE
    }
}

/// Converts SRV targets. Equal weights become 1, as for addresses without SRV records.
pub(super) fn of_srv(targets: &[Target]) -> Vec<Address> {
    let weights = targets.iter().map(|target| u32::from(target.weight));
    let heaviest = weights.clone().max().unwrap_or(0);
    let is_even = weights.min() == Some(heaviest);
    let address = |target: &Target| Address {
        socket: target.address,
        priority: target.priority.into(),
        // RFC 2782: weight 0 has a very small chance of being selected.
        weight: if is_even {
            1
        } else {
            (u32::from(target.weight) * WEIGHT_MAX / heaviest).max(1)
        },
    };
    targets.iter().map(address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn srv_weights_keep_their_proportions_and_never_become_zero() {
        let weights = |weights: &[u16]| -> Vec<u32> {
            let target = |&weight| Target {
                address: ([10, 0, 0, 1], 80).into(),
                priority: 0,
                weight,
            };
            let targets: Vec<_> = weights.iter().map(target).collect();
            of_srv(&targets).iter().map(|address| address.weight).collect()
        };
        assert_eq!(weights(&[0, 0]), [1, 1]);
        assert_eq!(weights(&[33, 33]), [1, 1]);
        assert_eq!(weights(&[90, 10]), [100, 11]);
        assert_eq!(weights(&[65_535, 32_768, 0]), [100, 50, 1]);
    }
}
