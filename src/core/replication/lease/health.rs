//! The conditions under which burst protection is degraded, for `weir status` and metrics.

use std::time::Duration;

use weir_rules::{LinkHealth, LinkState, Now, UnixMillis};

use crate::replication::origin::Origins;

use super::Leases;
use super::link::Link;

/// A suspect is reported only after membership, which takes about 3 s, would have declared a crashed node dead.
const REPORTED_AFTER: Duration = Duration::from_secs(5);

/// The state of burst protection on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaseHealth {
    /// One for each live peer, in the order of their ids.
    pub links: Vec<LinkHealth>,
    /// Lease requests sent since the start, retransmissions included.
    pub requests: u64,
    /// Recalls sent as an arbiter since the start.
    pub recalls: u64,
    stalls: u64,
    last_stall: Option<UnixMillis>,
    lags: u64,
    last_lag: Option<UnixMillis>,
}

impl LeaseHealth {
    /// Returns the stalls after which this node gave up its leases, since the start.
    #[doc(hidden)]
    #[must_use]
    pub fn stalls(&self) -> u64 {
        self.stalls
    }

    /// Returns the end of the last such stall.
    #[doc(hidden)]
    #[must_use]
    pub fn last_stall(&self) -> Option<UnixMillis> {
        self.last_stall
    }

    /// Returns the periods in which this node read its peers' datagrams late, since the start.
    #[doc(hidden)]
    #[must_use]
    pub fn lags(&self) -> u64 {
        self.lags
    }

    /// Returns the end of the last such period.
    #[doc(hidden)]
    #[must_use]
    pub fn last_lag(&self) -> Option<UnixMillis> {
        self.last_lag
    }
}

impl Leases {
    pub(in crate::replication) fn health(&self, origins: &Origins, now: Now) -> LeaseHealth {
        let links = origins.live().map(|(index, origin)| {
            let link = self.peers.link(index);
            let state = match link {
                None => LinkState::Unsupported,
                Some(link) if link.suspected_for(now.monotonic) >= Some(REPORTED_AFTER) => {
                    LinkState::Unreachable
                }
                Some(link) if link.drops_large() => LinkState::DropsLargeDatagrams,
                Some(_) => LinkState::Healthy,
            };
            LinkHealth::new(origin.id().clone(), link.and_then(Link::round_trip), state)
        });
        LeaseHealth {
            links: links.collect(),
            requests: self.requests,
            recalls: self.recalls,
            stalls: self.stalls,
            last_stall: self.last_stall,
            lags: self.lags,
            last_lag: self.last_lag,
        }
    }
}
