//! Leases: the part of a limit that a node may spend in gossip mode while counts are in transit.
//!
//! A lease is a ceiling on the node's own count of one row. Every node starts with an implicit lease, and the arbiter of
//! the key raises or lowers it (`lease/window/ledger.rs`). This module holds the sizes that requests, lease holders and
//! arbiters must agree on. `room` is the limit, less the weight of the previous window if windows slide. Does no I/O.

use std::time::Duration;

/// A lease never exceeds this multiple of the hits that its holder has asked for. An arbiter without a ledger can
/// therefore derive an upper bound of every lease from the replicated counts.
const LEASE_GROWTH_FACTOR: u64 = 4;

/// The least time before a silent peer is suspected: TCP's minimum retransmission timeout on Linux. A busy peer can
/// stall for many round trips, and suspecting a live arbiter gives its keys a second one.
const PEER_TIMEOUT_MIN: Duration = Duration::from_millis(200);

/// An explicit lease, which is stored with a row and replaces the implicit one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lease {
    /// The most that this node's count may reach.
    pub(crate) ceiling: u64,
    /// The hits of other nodes as last reported by the arbiter, which learns of them before they are replicated.
    pub(crate) peer_hits: u64,
}

/// Returns the lease that each of `nodes` nodes holds without asking the arbiter. These leases add up to half of `room` (the
/// effective limit), or are one hit each.
pub(crate) fn implicit_lease(room: u64, nodes: u64) -> u64 {
    if room < nodes {
        0
    } else {
        (room / (2 * nodes.max(1))).max(1)
    }
}

/// Returns the highest count that a node may reach: the ceiling of its explicit `lease`, or its implicit lease if it has none.
///
/// The implicit lease is capped at an equal share of what remains of `room` after the hits of the `peers`. The cap is needed
/// because the arbiter may have leased out the rest before this node joined, before another node left, or before `room` grew.
pub(crate) fn ceiling(lease: Option<Lease>, peers: u64, room: u64, nodes: u64) -> u64 {
    match lease {
        Some(lease) => lease.ceiling,
        None => implicit_lease(room, nodes).min(room.saturating_sub(peers) / nodes.max(1)),
    }
}

/// Returns whether the implicit lease is less than half used at `count`: the common case, tested without a division.
#[inline]
pub(crate) fn is_far_from_limit(count: u64, peers: u64, room: u64, nodes: u64) -> bool {
    // No overflow: a count has 40 bits, `nodes` has 16, and `peers` has 54.
    4 * nodes * count < room && 2 * peers <= room
}

/// Returns the largest lease that a node can hold after it has asked for `count` hits.
pub(crate) fn upper_bound(count: u64, room: u64, nodes: u64) -> u64 {
    // A single hit does not predict more traffic, and a limit below the node count has no spare hits.
    let grown = if count < 2 || room < nodes {
        count
    } else {
        count.saturating_mul(LEASE_GROWTH_FACTOR)
    };
    grown.max(implicit_lease(room, nodes))
}

/// Returns the hits to lease in advance to a node that accounts for `count` of `total` hits. They are at most a quarter of
/// `room`, because the node can spend them at once and stall before it sends its count.
pub(crate) fn hits_to_lease_ahead(count: u64, total: u64, room: u64, nodes: u64) -> u64 {
    (upper_bound(count, room, nodes) - count)
        .min(expected_remaining_hits(count, total, room, nodes) / 2)
        .min(room.div_ceil(4))
}

/// Returns whether a node should renew its lease in the background, so that no request has to wait for it.
pub(crate) fn needs_renewal(count: u64, ceiling: u64, total: u64, room: u64, nodes: u64) -> bool {
    let unused = ceiling.saturating_sub(count);
    if count < 2 || room < nodes || unused > count {
        return false;
    }
    let threshold = expected_remaining_hits(count, total, room, nodes) / 4;
    threshold > 0 && unused <= threshold
}

/// Returns the remaining hits of the limit that a node would use if its share of the traffic stayed the same. The result is at
/// least an equal share.
fn expected_remaining_hits(count: u64, total: u64, room: u64, nodes: u64) -> u64 {
    let remaining = room.saturating_sub(total);
    let by_traffic = u128::from(remaining) * u128::from(count) / u128::from(total.max(count).max(1));
    let even_share = remaining / nodes.max(1);
    u64::try_from(by_traffic).unwrap_or(remaining).max(even_share)
}

/// Returns how long a peer with this round-trip time may stay silent before it is suspected.
pub(crate) fn peer_timeout(round_trip: Duration) -> Duration {
    PEER_TIMEOUT_MIN + 3 * round_trip
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_implicit_leases_of_all_nodes_fit_the_room(room in 0..5_000_u64, nodes in 1..1_000_u64) {
            prop_assert!(implicit_lease(room, nodes) * nodes <= room);
        }

        #[test]
        fn the_unused_implicit_leases_of_all_nodes_fit_the_remaining_room(
            counts in proptest::collection::vec(0..20_u64, 2..20), room in 0..400_u64,
        ) {
            let (total, nodes) = (counts.iter().sum::<u64>(), counts.len() as u64);
            let unused = counts.iter().map(|count| ceiling(None, total - count, room, nodes).saturating_sub(*count));
            prop_assert!(unused.sum::<u64>() <= room.saturating_sub(total));
        }

        #[test]
        fn the_fast_path_admits_only_within_the_implicit_lease(
            count in 1..200_u64, peers in 0..5_000_u64, room in 0..5_000_u64, nodes in 2..40_u64,
        ) {
            if is_far_from_limit(count, peers, room, nodes) {
                prop_assert!(count <= ceiling(None, peers, room, nodes));
            }
        }

        #[test]
        fn a_renewal_ends_the_need_for_one_and_stays_within_the_upper_bound(
            count in 0..2_000_u64, peers in 0..2_000_u64, room in 0..5_000_u64, nodes in 2..40_u64,
        ) {
            let total = count + peers;
            let renewed = count + hits_to_lease_ahead(count, total, room, nodes);
            prop_assert!(renewed <= upper_bound(count, room, nodes));
            prop_assert!(!needs_renewal(count, renewed, total, room, nodes));
        }
    }
}
