//! Detects a cluster that different gossip keys or cluster IDs have split. Does no I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use weir_core::UnixMillis;
use weir_telemetry::problem::{GossipMismatch, Problem, join_names};

/// How long a rejected datagram counts as recent. Nodes contact their seeds several times within this period.
const DATAGRAM_DROP_RECENCY: Duration = Duration::from_secs(60);
/// The number of remembered senders from which only listed ones are added. Any host can send a datagram.
const SENDERS_MAX: usize = 64;

/// The senders of rejected datagrams, each with the setting that differs.
pub(super) type Rejections = BTreeMap<SocketAddr, GossipMismatch>;

/// Detects a split cluster from the datagrams that this node could not decrypt.
#[derive(Default)]
pub(super) struct SplitDetector {
    /// The cause and the time of the last rejection, by sender.
    senders: BTreeMap<SocketAddr, (GossipMismatch, UnixMillis)>,
}

impl SplitDetector {
    /// Records the `new` rejections, and returns the recent ones that indicate a split.
    ///
    /// A rejected datagram alone is no proof: discovery must also list a `silent` address.
    pub(super) fn update(
        &mut self,
        new: Rejections,
        silent: &[SocketAddr],
        live_peers: &[SocketAddr],
        now: UnixMillis,
    ) -> Rejections {
        for (sender, mismatch) in new {
            if self.senders.len() < SENDERS_MAX || silent.contains(&sender) {
                self.senders.insert(sender, (mismatch, now));
            }
        }
        self.senders
            .retain(|sender, (_, at)| now.since(*at) < DATAGRAM_DROP_RECENCY && !live_peers.contains(sender));
        let recent = self
            .senders
            .iter()
            .map(|(sender, (mismatch, _))| (*sender, *mismatch));
        let (listed, unlisted): (Rejections, Rejections) =
            recent.partition(|(sender, _)| silent.contains(sender));
        // Behind NAT, a silent node sends from another address. A node without peers reports its isolation instead.
        match listed.is_empty() && !silent.is_empty() && !live_peers.is_empty() {
            true => unlisted,
            false => listed,
        }
    }
}

/// Returns one problem for each cause of `rejections`.
pub(super) fn problems(rejections: Rejections) -> impl Iterator<Item = Problem> {
    let mut by_cause: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (sender, mismatch) in rejections {
        by_cause.entry(mismatch).or_default().push(sender.to_string());
    }
    by_cause
        .into_iter()
        .map(|(mismatch, senders)| Problem::GossipRejected {
            senders: Some(join_names(senders.into_iter())),
            mismatch: Some(mismatch),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_needs_recent_rejections_and_a_silent_address() {
        let [peer, seed, other] = [2, 3, 9].map(|host| SocketAddr::from(([10, 0, 0, host], 7946)));
        let mut detector = SplitDetector::default();
        let mut senders = |new: &[SocketAddr], silent: &[SocketAddr], live: &[SocketAddr], now| {
            let new = new.iter().map(|sender| (*sender, GossipMismatch::Key)).collect();
            Vec::from_iter(detector.update(new, silent, live, UnixMillis(now)).into_keys())
        };
        assert_eq!(senders(&[], &[seed], &[peer], 0), [], "a seed is only down");
        assert_eq!(senders(&[other, peer], &[seed], &[peer], 0), [other]);
        assert_eq!(senders(&[], &[], &[peer], 0), [], "all seeds are peers");
        assert_eq!(senders(&[], &[seed], &[], 0), [], "the node is alone");
        assert_eq!(senders(&[seed], &[seed], &[], 0), [seed]);
        assert_eq!(senders(&[], &[seed], &[peer], 59_999), [seed]);
        assert_eq!(senders(&[], &[seed], &[peer], 60_000), []);
    }
}
