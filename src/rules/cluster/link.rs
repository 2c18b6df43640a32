//! The path to a peer, and the waits that depend on its round-trip time.

use std::time::Duration;

use super::replica::ReplicaId;

/// The default of `sync.confirmation_wait`, and the cap of [`token_wait`]. Enough for 2.5 round trips between any two regions.
pub const WAIT_MAX: Duration = Duration::from_secs(2);
/// A node can need tokens from several peers in turn.
const TOKEN_WAIT_ROUND_TRIPS: u32 = 4;

/// The path to one live peer.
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

/// Whether leases work over a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkState {
    /// They do.
    Healthy,
    /// Membership hears of the peer, possibly through others, but probes get no answer.
    Unreachable,
    /// Small probes are answered, and full-size ones are not.
    DropsLargeDatagrams,
    /// One of the two nodes uses a frame version without leases.
    Unsupported,
}

/// Returns the longest wait for tokens in bounded mode: `base` on a local network.
#[must_use]
pub fn token_wait(base: Duration, round_trip: Duration) -> Duration {
    (base + round_trip * TOKEN_WAIT_ROUND_TRIPS).min(WAIT_MAX)
}
