//! The network path to a peer, and the timeouts that depend on its round-trip time.

use std::time::Duration;

use super::replica::ReplicaId;

/// The default of `sync.confirmation_wait`, and the cap of [`token_wait_timeout`]. Enough for 2.5 round trips between any two regions.
pub const PEER_WAIT_MAX: Duration = Duration::from_secs(2);
/// The number of round trips that a wait for tokens allows, because a node may have to ask several peers in sequence.
const TOKEN_WAIT_ROUND_TRIPS: u32 = 4;

/// The health of the network path to one live peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkHealth {
    /// The peer.
    pub peer: ReplicaId,
    /// The smoothed round-trip time; `None` until it has been measured.
    pub round_trip: Option<Duration>,
    /// Whether leases work over this path.
    pub state: LinkState,
}

impl LinkHealth {
    /// Describes the path to `peer`.
    #[doc(hidden)]
    #[must_use]
    pub fn new(peer: ReplicaId, round_trip: Option<Duration>, state: LinkState) -> Self {
        Self {
            peer,
            round_trip,
            state,
        }
    }
}

/// The state of the network path to a peer, which determines whether leases work over it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkState {
    /// Leases work over the path.
    Healthy,
    /// Membership reports the peer as live, possibly through other nodes, but it does not respond to probes.
    Unreachable,
    /// Small probes are answered, and full-size ones are not.
    DropsLargeDatagrams,
    /// One of the two nodes uses a frame version without leases.
    Unsupported,
}

/// Returns the maximum wait for tokens in bounded mode: `base` plus an allowance for `round_trip`, capped at [`PEER_WAIT_MAX`].
#[must_use]
pub fn token_wait_timeout(base: Duration, round_trip: Duration) -> Duration {
    (base + round_trip * TOKEN_WAIT_ROUND_TRIPS).min(PEER_WAIT_MAX)
}
