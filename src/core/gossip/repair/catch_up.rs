//! Decides when a starting node has caught up. The node has caught up when it holds all log versions in the digests of its
//! first peers, except for versions that no node can supply any more.
//!
//! All times exclude the stalls of this node, so that a stall does not use up a wait.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use super::digest;
use crate::gossip::codec::{Digest, Version};
use crate::gossip::log::replica_logs::ReplicaLogs;
use crate::gossip::rows::origin::Origins;
use crate::replica::ReplicaId;

/// The minimum time between discovering the first peer and being caught up: five rounds of digests. The first peer may have
/// started at the same time and have no data, so the node waits for more peers.
const PEER_DISCOVERY_TIME_MIN: Duration = Duration::from_millis(500);

/// Catching up ends after this long without progress, because the remaining data was lost with its owner or is on an
/// unreachable peer. The timeout spans twenty rounds of digests. At 50% packet loss, all twenty fail in one start out of 10⁵.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of peers to catch up with. More are not needed: each peer has most of the data, and later changes arrive
/// through normal replication.
const CATCH_UP_PEERS_MAX: usize = 8;

/// The maximum number of out-of-order pages buffered per peer: more than a digest of 32,768 logs usually has.
const REORDERED_PAGES_MAX: usize = 4_096;

/// The log versions that a peer claimed in its first complete digest.
#[derive(Debug, Default)]
struct PeerLogVersions {
    /// The last log ID up to which the received digest pages have no gap; `None` before the first page.
    last_covered_log: Option<ReplicaId>,
    /// The ranges of the pages that arrived out of order, keyed by their lower bound.
    reordered_pages: BTreeMap<Option<ReplicaId>, Option<ReplicaId>>,
    is_complete: bool,
    /// The version of each log that the peer claims to hold. Leading entries are removed once this node holds those versions.
    missing_versions: BTreeMap<ReplicaId, Version>,
}

impl PeerLogVersions {
    /// Adds a page of the peer's first digest. Pages may arrive in any order, and a page of a later digest can replace a lost
    /// one. Returns whether the received pages cover more logs than before.
    fn add_digest_page(&mut self, page: &Digest) -> bool {
        let is_covered = page.up_to.is_some() && page.up_to <= self.last_covered_log;
        if is_covered
            || page.above > self.last_covered_log && self.reordered_pages.len() >= REORDERED_PAGES_MAX
        {
            return false;
        }
        for entry in &page.entries {
            let slot = self.missing_versions.entry(entry.log.clone());
            let claimed = slot.or_insert(entry.confirmed);
            *claimed = entry.confirmed.min(*claimed);
        }
        self.reordered_pages
            .insert(page.above.clone(), page.up_to.clone());
        let mut has_advanced = false;
        while let Some(next) = self.reordered_pages.first_entry()
            && *next.key() <= self.last_covered_log
        {
            let up_to = next.remove();
            self.is_complete |= up_to.is_none();
            self.last_covered_log = self.last_covered_log.take().max(up_to);
            has_advanced = true;
        }
        has_advanced
    }

    /// Lowers the versions expected from the peer to those in `page`, which is from a later digest. The peer can no longer
    /// supply rows whose windows have ended since its first digest.
    fn lower_to_digest_page(&mut self, page: &Digest) {
        let above = page.above.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        for (log, claimed) in self.missing_versions.range_mut((above, Bound::Unbounded)) {
            if page.up_to.as_ref().is_some_and(|up_to| log > up_to) {
                break;
            }
            *claimed = (*claimed).min(digest::claimed_version(page, log));
        }
    }
}

/// The phase of catching up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// The initial sync.
    #[default]
    Starting,
    /// The initial sync, after a stall. The claims of the peers are outdated, so [`Phase::Resuming`] follows.
    StartingAfterStall,
    /// A further sync after a stall.
    Resuming,
    Done,
    /// The missing versions did not arrive.
    TimedOut,
}

/// Tracks whether this node has caught up with its peers after a start or a stall.
#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    /// The time at which membership first showed a live peer.
    first_peer_seen_at: Option<Duration>,
    peers: BTreeMap<ReplicaId, PeerLogVersions>,
    /// The lowest number of missing versions so far, and the time at which it was reached.
    fewest_missing_versions: Option<Version>,
    progressed_at: Duration,
    phase: Phase,
}

impl CatchUp {
    /// Restarts catching up. The peers are already known, so the first one that replies is sufficient. A starting node first
    /// finishes its initial sync: on an overloaded host, it would otherwise never become ready.
    pub(crate) fn restart_after_stall(&mut self, now: Duration) {
        match self.phase {
            Phase::Starting | Phase::StartingAfterStall => self.record_stall(now),
            Phase::Resuming | Phase::Done | Phase::TimedOut => self.resume(now),
        }
    }

    fn resume(&mut self, now: Duration) {
        *self = Self {
            first_peer_seen_at: Some(now.saturating_sub(PEER_DISCOVERY_TIME_MIN)),
            progressed_at: now,
            phase: Phase::Resuming,
            ..Self::default()
        };
    }

    /// Records a stall. After its first one, a starting node looks for peers again.
    pub(crate) fn record_stall(&mut self, now: Duration) {
        if self.phase == Phase::Starting {
            self.phase = Phase::StartingAfterStall;
            self.first_peer_seen_at = self.first_peer_seen_at.map(|_| now);
        }
    }

    /// Returns whether catching up has ended.
    pub(crate) fn is_done(&self) -> bool {
        matches!(self.phase, Phase::Done | Phase::TimedOut)
    }

    /// Returns whether catching up timed out while waiting for a claimed version or for the first digest.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.phase == Phase::TimedOut
    }

    /// Returns the peers that claim versions that this node still lacks.
    pub(crate) fn peers_ahead(&self) -> impl Iterator<Item = &ReplicaId> {
        let peers = self.peers.iter();
        let lacking = peers.filter(|(_, claims)| !claims.missing_versions.is_empty());
        lacking.map(|(peer, _)| peer)
    }

    /// Records the claims in one digest page from `sender`.
    pub(crate) fn handle_digest(&mut self, sender: &ReplicaId, page: &Digest) {
        if self.is_done() || digest::is_list_page(page) {
            return;
        }
        let has_room = self.peers.len() < CATCH_UP_PEERS_MAX;
        let claims = match self.peers.get_mut(sender) {
            Some(claims) => claims,
            None if has_room => self.peers.entry(sender.clone()).or_default(),
            None => return,
        };
        if claims.is_complete {
            return claims.lower_to_digest_page(page);
        }
        if claims.add_digest_page(page) {
            self.fewest_missing_versions = None;
        }
    }

    /// Checks whether the missing versions have arrived, and finishes catching up if so.
    pub(crate) fn check(&mut self, origins: &Origins, logs: &ReplicaLogs, now: Duration) {
        if self.is_done() {
            return;
        }
        let (mut has_digest, mut lacks) = (false, false);
        for claims in self.peers.values_mut().filter(|claims| claims.is_complete) {
            // Only the first missing claim is checked, because this runs for every frame.
            while let Some(first) = claims.missing_versions.first_entry()
                && !digest::lacks_versions(first.key(), *first.get(), origins, logs)
            {
                first.remove();
            }
            has_digest = true;
            lacks |= !claims.missing_versions.is_empty();
        }
        let seen_at = self.first_peer_seen_at;
        let is_discovered = seen_at.is_some_and(|at| at + PEER_DISCOVERY_TIME_MIN <= now);
        if has_digest && !lacks && is_discovered {
            match self.phase {
                Phase::StartingAfterStall => self.resume(now),
                _ => self.phase = Phase::Done,
            }
        }
    }

    /// Restarts catching up when the first live peer appears or the last one disappears.
    pub(crate) fn handle_membership(&mut self, has_peers: bool, now: Duration) {
        if self.is_done() || has_peers == self.first_peer_seen_at.is_some() {
            return;
        }
        *self = Self {
            first_peer_seen_at: has_peers.then_some(now),
            phase: match self.phase {
                Phase::Resuming => Phase::Resuming,
                _ => Phase::Starting,
            },
            progressed_at: now,
            ..Self::default()
        };
    }

    /// Checks progress and the timeout at the start of a round of digests. Call [`CatchUp::check`] first.
    pub(crate) fn handle_tick(&mut self, origins: &Origins, logs: &ReplicaLogs, now: Duration) {
        if self.is_done() || self.first_peer_seen_at.is_none() {
            return;
        }
        let remaining = self.count_missing_versions(origins, logs);
        if self.fewest_missing_versions.is_none_or(|least| remaining < least) {
            (self.fewest_missing_versions, self.progressed_at) = (Some(remaining), now);
        }
        if self.progressed_at + PROGRESS_TIMEOUT <= now {
            self.phase = Phase::TimedOut;
        }
    }

    /// Returns the number of versions that peers claim and that have not been received.
    fn count_missing_versions(&self, origins: &Origins, logs: &ReplicaLogs) -> Version {
        let lacking = self.peers.values().flat_map(|claims| &claims.missing_versions);
        let remaining = lacking.map(|(log, claimed)| {
            let index = origins.index_of(log);
            let received = index.map_or(0, |index| logs.get(index).count_received_versions(*claimed));
            claimed.saturating_sub(received)
        });
        remaining.fold(0, Version::saturating_add)
    }

    /// Stops waiting for the claims of the dead `replica`, whose unreplicated data is lost.
    pub(crate) fn handle_replica_death(&mut self, replica: &ReplicaId) {
        self.peers.remove(replica);
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::gossip::codec::{Delta, DigestEntry, Interval};
    use crate::gossip::config::ReplicationConfig;
    use crate::gossip::rows::store::RowStore;
    use crate::replica::Generation;

    const TICK: Duration = Duration::from_millis(100);

    fn build_replica_id(name: &str) -> ReplicaId {
        ReplicaId {
            node: name.parse().unwrap(),
            generation: Generation(1),
        }
    }

    fn build_digest_page(claims: &[(&str, Version)]) -> Digest {
        let entries = claims.iter().map(|(log, confirmed)| DigestEntry {
            log: build_replica_id(log),
            confirmed: *confirmed,
            received: Vec::new(),
        });
        Digest {
            entries: entries.collect(),
            ..Digest::default()
        }
    }

    /// A node that has just discovered the peers `b` and `c`.
    struct JoiningNode {
        catch_up: CatchUp,
        origins: Origins,
        logs: ReplicaLogs,
        now: Duration,
    }

    impl JoiningNode {
        fn new() -> Self {
            let mut origins = Origins::new(build_replica_id("a"), &ReplicationConfig::default());
            let at = SocketAddr::from(([127, 0, 0, 1], 1));
            origins.handle_membership(
                &[(build_replica_id("b"), at), (build_replica_id("c"), at)],
                Duration::ZERO,
            );
            let mut catch_up = CatchUp::default();
            catch_up.handle_membership(true, Duration::ZERO);
            Self {
                catch_up,
                origins,
                logs: ReplicaLogs::new(),
                now: Duration::ZERO,
            }
        }

        /// Advances time by one tick, and returns whether the node has caught up.
        fn tick(&mut self) -> bool {
            self.now += TICK;
            self.catch_up.check(&self.origins, &self.logs, self.now);
            self.catch_up.handle_tick(&self.origins, &self.logs, self.now);
            self.catch_up.is_done()
        }

        fn receive_delta(&mut self, log: &str, after: Version, to: Version) {
            let delta = Delta {
                log: build_replica_id(log),
                interval: Interval { after, to },
                complete_at: to,
                paused: false,
                rows: Vec::new(),
            };
            let log = self.origins.register(&delta.log).unwrap();
            let held = self.logs.get_mut(log);
            held.record_delta(&delta, Vec::new(), &mut RowStore::default());
        }
    }

    #[test]
    fn one_that_starts_with_others_does_not_take_the_first_word_of_one_of_them_for_all() {
        let mut joiner = JoiningNode::new();
        joiner
            .catch_up
            .handle_digest(&build_replica_id("b"), &build_digest_page(&[]));
        assert!(!joiner.tick());
        joiner
            .catch_up
            .handle_digest(&build_replica_id("c"), &build_digest_page(&[("c", 5)]));
        assert!((0..6).all(|_| !joiner.tick()));
        joiner.receive_delta("c", 0, 5);
        assert!(joiner.tick() && !joiner.catch_up.has_timed_out());
    }

    #[test]
    fn after_a_stall_one_digest_suffices_only_if_the_node_has_caught_up_before() {
        let mut joiner = JoiningNode::new();
        for has_caught_up_before in [false, true] {
            for _ in 0..2 {
                joiner.now += crate::gossip::heartbeat::STALL_THRESHOLD;
                joiner.catch_up.restart_after_stall(joiner.now);
            }
            joiner
                .catch_up
                .handle_digest(&build_replica_id("b"), &build_digest_page(&[]));
            assert_eq!(joiner.tick(), has_caught_up_before);
            // A starting node also needs a digest from after its initial sync.
            assert_eq!((0..5).any(|_| joiner.tick()), has_caught_up_before);
            joiner
                .catch_up
                .handle_digest(&build_replica_id("b"), &build_digest_page(&[]));
            assert!(joiner.tick() && !joiner.catch_up.has_timed_out());
        }
    }

    #[test]
    fn the_pages_of_a_digest_count_in_any_order() {
        let mut joiner = JoiningNode::new();
        let ranged = |above: Option<&str>, up_to: Option<&str>| Digest {
            above: above.map(build_replica_id),
            up_to: up_to.map(build_replica_id),
            ..build_digest_page(&[])
        };
        for page in [ranged(Some("m"), None), ranged(None, Some("f"))] {
            joiner.catch_up.handle_digest(&build_replica_id("b"), &page);
        }
        assert!((0..6).all(|_| !joiner.tick()));
        joiner
            .catch_up
            .handle_digest(&build_replica_id("b"), &ranged(Some("f"), Some("m")));
        assert!(joiner.tick() && !joiner.catch_up.has_timed_out());
    }

    #[test]
    fn what_its_peer_claims_no_more_is_not_waited_for() {
        let mut joiner = JoiningNode::new();
        let claims = [("b", 1), ("dead", 9)];
        joiner
            .catch_up
            .handle_digest(&build_replica_id("b"), &build_digest_page(&claims));
        joiner.receive_delta("b", 0, 1);
        assert!((0..6).all(|_| !joiner.tick()));
        assert!(joiner.catch_up.peers_ahead().eq([&build_replica_id("b")]));
        // The last window of the dead replica is over.
        joiner
            .catch_up
            .handle_digest(&build_replica_id("b"), &build_digest_page(&claims[..1]));
        assert!(joiner.tick() && !joiner.catch_up.has_timed_out());
    }

    #[test]
    fn it_waits_while_something_comes_and_gives_up_on_what_does_not() {
        let mut joiner = JoiningNode::new();
        joiner
            .catch_up
            .handle_digest(&build_replica_id("b"), &build_digest_page(&[("b", 101)]));
        for version in 0..100 {
            joiner.receive_delta("b", version, version + 1);
            assert!(!joiner.tick(), "{version} of 101");
        }
        let patience = PROGRESS_TIMEOUT.as_millis() / TICK.as_millis();
        assert!((1..patience).all(|_| !joiner.tick()));
        assert!(joiner.tick() && joiner.catch_up.has_timed_out());
    }
}
