//! Decides when replication learns of a new peer.
//!
//! Membership can show a newcomer as live a round or two before the newcomer sees this node. Until then it ignores this node's
//! recalls, and requests would wait for it. A ready node therefore adds a younger peer with that peer's first frame.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::replica::{Generation, ReplicaId};

/// After this time, a silent newcomer is added too, so that it is probed and reported.
const FIRST_FRAME_WAIT: Duration = Duration::from_millis(500);

/// The live peers, and which of them have yet to send a frame.
#[derive(Default)]
pub(crate) struct PeerList {
    live: Vec<(ReplicaId, SocketAddr)>,
    /// The newcomers, each with the end of its wait.
    awaited: BTreeMap<ReplicaId, Duration>,
}

impl PeerList {
    /// Sets the live peers. New ones are awaited if they started after `awaits_after`, so two nodes never await each other.
    pub(crate) fn set_live(
        &mut self,
        live: &[(ReplicaId, SocketAddr)],
        awaits_after: Option<Generation>,
        now: Duration,
    ) {
        let known = BTreeMap::from_iter(std::mem::replace(&mut self.live, live.to_vec()));
        let awaited = live.iter().filter_map(|(peer, _)| {
            let is_newcomer = !known.contains_key(peer) && peer.generation > awaits_after?;
            let until = if is_newcomer {
                now + FIRST_FRAME_WAIT
            } else {
                *self.awaited.get(peer)?
            };
            Some((peer.clone(), until))
        });
        self.awaited = awaited.collect();
    }

    /// Handles a frame from `sender`. Returns whether that has added a peer.
    pub(crate) fn handle_frame(&mut self, sender: &ReplicaId) -> bool {
        self.awaited.remove(sender).is_some()
    }

    /// Adds the peers whose wait is over. Returns whether there were any.
    pub(crate) fn add_overdue(&mut self, now: Duration) -> bool {
        self.awaited.extract_if(.., |_, until| *until <= now).count() > 0
    }

    /// Returns the peers for replication.
    pub(crate) fn added(&self) -> Vec<(ReplicaId, SocketAddr)> {
        let added = self
            .live
            .iter()
            .filter(|(peer, _)| !self.awaited.contains_key(peer));
        added.cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(generation: u64) -> (ReplicaId, SocketAddr) {
        let (node, generation) = (format!("n{generation}").parse().unwrap(), Generation(generation));
        (ReplicaId { node, generation }, ([127, 0, 0, 1], 7946).into())
    }

    #[test]
    fn a_younger_peer_is_added_with_its_first_frame_or_after_the_wait() {
        let (mut list, live, own) = (PeerList::default(), [1, 3, 4].map(peer), Some(Generation(2)));
        list.set_live(&live, own, Duration::ZERO);
        assert_eq!(list.added(), live[..1]);
        assert!(!list.handle_frame(&peer(1).0));
        assert!(list.handle_frame(&peer(3).0));
        // Another view neither ends nor extends the wait.
        list.set_live(&live, own, FIRST_FRAME_WAIT / 2);
        assert!(!list.add_overdue(FIRST_FRAME_WAIT / 2));
        assert_eq!(list.added(), live[..2]);
        assert!(list.add_overdue(FIRST_FRAME_WAIT));
        assert_eq!(list.added(), live);
    }

    #[test]
    fn a_starting_node_adds_all_peers_at_once() {
        let (mut list, live) = (PeerList::default(), [1, 3].map(peer));
        list.set_live(&live, None, Duration::ZERO);
        assert_eq!(list.added(), live);
    }
}
