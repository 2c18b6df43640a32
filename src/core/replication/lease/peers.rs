//! The nodes that take part in leases: their links, the choice of arbiters, and the frames that wait for each. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use siphasher::sip::SipHasher13;

use crate::limit::lease::peer_timeout;
use crate::limit::{KeyHash, Now, RowKey};
use crate::replication::codec::LeaseMessage;
use crate::replication::log::OriginIndex;
use crate::replication::origin::{OWN, Origin, Origins};
use crate::replication::outbox::{LeaseBatch, Outbox};
use crate::replication::pacing::Pacer;

use super::link::Link;

/// A cluster has one arbiter for this many nodes. With few arbiters the requests of a node share datagrams, and an arbiter
/// does little more per key than every node does to merge its count: docs/internals/adr/0024.
const NODES_PER_ARBITER: usize = 16;
/// One peer per interval gets a full-size probe, in turn.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// New peers that are probed per tick.
const FIRST_PROBES_MAX: usize = 16;
/// Under sustained concurrent load a node sends its requests for leases once per interval, after a burst of so many.
const BATCH_INTERVAL: Duration = Duration::from_millis(2);
const BATCH_BURST: u32 = 16;
/// Load counts as concurrent for this long after requests for two clients overlapped. Sequential requests, and those of
/// one client, gain nothing by batching.
const OVERLAP_LASTS: Duration = Duration::from_millis(100);

/// See the module.
pub(super) struct Peers {
    links: BTreeMap<OriginIndex, Link>,
    /// The links that await an echo.
    probed: BTreeSet<OriginIndex>,
    /// This node and the peers that are not suspected, in ascending order.
    reachable: Vec<OriginIndex>,
    /// The oldest of those, with their hashes.
    arbiters: Vec<(OriginIndex, u64)>,
    slowest: Duration,
    outgoing: BTreeMap<OriginIndex, LeaseBatch>,
    /// Something in `outgoing` cannot wait for a batch.
    is_urgent: bool,
    batches: Pacer,
    last_requested: Option<KeyHash>,
    overlaps_until: Duration,
    next_probe: (Duration, OriginIndex),
    surveyed_at: Option<Duration>,
}

impl Default for Peers {
    fn default() -> Self {
        Self {
            links: BTreeMap::new(),
            probed: BTreeSet::new(),
            reachable: vec![OWN],
            arbiters: Vec::new(),
            slowest: Duration::ZERO,
            outgoing: BTreeMap::new(),
            is_urgent: false,
            batches: Pacer::new(BATCH_INTERVAL, BATCH_BURST),
            last_requested: None,
            overlaps_until: Duration::ZERO,
            next_probe: (Duration::ZERO, OWN),
            surveyed_at: None,
        }
    }
}

impl Peers {
    /// Replaces the peers that take part, and returns those that no longer do.
    pub(super) fn set_members(
        &mut self,
        members: &BTreeSet<OriginIndex>,
        origins: &Origins,
    ) -> Vec<OriginIndex> {
        let gone = self.links.extract_if(.., |peer, _| !members.contains(peer));
        let gone = gone.map(|(peer, _)| peer).collect();
        self.probed.retain(|peer| members.contains(peer));
        self.outgoing.retain(|peer, _| members.contains(peer));
        for peer in members {
            self.links.entry(*peer).or_default();
        }
        self.choose_arbiters(origins);
        gone
    }

    /// The oldest nodes arbitrate, so a node that joins displaces none and an arbiter has caught up long ago.
    fn choose_arbiters(&mut self, origins: &Origins) {
        let answering = self.links.iter().filter(|(_, link)| !link.is_suspected());
        self.reachable = std::iter::once(OWN)
            .chain(answering.map(|(peer, _)| *peer))
            .collect();
        let reachable = self
            .reachable
            .iter()
            .filter_map(|node| Some((*node, origins.get(*node)?)));
        let mut by_age: Vec<(OriginIndex, &Origin)> = reachable.collect();
        by_age.sort_unstable_by_key(|(_, origin)| (origin.id().generation, origin.id()));
        by_age.truncate((self.links.len() + 1).div_ceil(NODES_PER_ARBITER));
        self.arbiters = by_age
            .into_iter()
            .map(|(node, origin)| (node, origin.hash()))
            .collect();
        self.find_slowest();
    }

    fn find_slowest(&mut self) {
        let answering = self.links.values().filter(|link| !link.is_suspected());
        self.slowest = answering.map(Link::expected_round_trip).max().unwrap_or_default();
    }

    /// Returns the arbiter of all rows of a client, by rendezvous hashing.
    pub(super) fn arbiter(&self, key: KeyHash) -> OriginIndex {
        if let [(only, _)] = self.arbiters[..] {
            return only;
        }
        let weight = |hash: u64| SipHasher13::new_with_keys(hash, 0).hash(&key.0.to_le_bytes());
        let heaviest = self.arbiters.iter().max_by_key(|(_, hash)| weight(*hash));
        heaviest.map_or(OWN, |(node, _)| *node)
    }

    /// Returns the number of nodes that take part, this one included.
    pub(super) fn nodes(&self) -> u64 {
        self.links.len() as u64 + 1
    }

    pub(super) fn reachable(&self) -> &[OriginIndex] {
        &self.reachable
    }

    /// Returns the peers that are suspected, and have been silent for less than `limit`.
    pub(super) fn suspects(&self, limit: Duration, now: Duration) -> Vec<OriginIndex> {
        if self.reachable.len() > self.links.len() {
            return Vec::new();
        }
        let is_recent = |link: &Link| link.suspected_for(now).is_some_and(|silence| silence < limit);
        let recent = self.links.iter().filter(|(_, link)| is_recent(link));
        recent.map(|(peer, _)| *peer).collect()
    }

    pub(super) fn arbiters(&self) -> Vec<OriginIndex> {
        self.arbiters.iter().map(|(node, _)| *node).collect()
    }

    pub(super) fn link(&self, peer: OriginIndex) -> Option<&Link> {
        self.links.get(&peer)
    }

    /// Returns the round-trip time of the slowest reachable peer.
    pub(super) fn slowest(&self) -> Duration {
        self.slowest
    }

    pub(super) fn timeout(&self) -> Duration {
        peer_timeout(self.slowest)
    }

    /// Returns the time after which a message to `node` is sent again. Messages to this node are not lost.
    pub(super) fn retry_interval(&self, node: OriginIndex) -> Duration {
        let local = || BATCH_INTERVAL + 2 * self.slowest;
        self.link(node).map_or_else(local, Link::retry_interval)
    }

    /// Queues a message for `peer`.
    pub(super) fn send(&mut self, peer: OriginIndex, row: RowKey, message: LeaseMessage, now: Duration) {
        let is_urgent = !message.is_request();
        let batch = self.outgoing.entry(peer).or_default();
        if !is_urgent {
            let is_other_client = self.last_requested.replace(row.key) != Some(row.key);
            if is_other_client && (!batch.messages.is_empty() || self.probed.contains(&peer)) {
                self.overlaps_until = now + OVERLAP_LASTS;
            }
        }
        batch.messages.push((row, message));
        batch.wants_echo |= message.is_request() || message.is_recall();
        self.is_urgent |= is_urgent;
    }

    fn probe(&mut self, peer: OriginIndex, is_large: bool) {
        let batch = self.outgoing.entry(peer).or_default();
        batch.wants_echo = true;
        batch.is_padded |= is_large;
        self.is_urgent = true;
    }

    /// Handles the timestamps of a frame. Returns whether `peer` was suspected and no longer is.
    pub(super) fn handle_stamps(
        &mut self,
        peer: OriginIndex,
        (probe, echo): (Option<u64>, Option<u64>),
        origins: &Origins,
        now: Duration,
    ) -> bool {
        if probe.is_some() {
            self.outgoing.entry(peer).or_default().echo = probe;
            self.is_urgent = true;
        }
        let Some((link, stamp)) = self.links.get_mut(&peer).zip(echo) else {
            return false;
        };
        let was_suspected = link.is_suspected();
        link.handle_echo(stamp, now);
        self.slowest = self.slowest.max(link.expected_round_trip());
        self.probed.remove(&peer);
        if was_suspected {
            self.choose_arbiters(origins);
        }
        was_suspected
    }

    /// Probes silent peers again. Returns whether one of them has become a suspect.
    pub(super) fn handle_timeout(&mut self, origins: &Origins, now: Duration) -> bool {
        let (mut due, mut has_new_suspect) = (Vec::new(), false);
        for peer in &self.probed {
            let Some(link) = self.links.get_mut(peer) else {
                continue;
            };
            let was_suspected = link.is_suspected();
            if link.handle_timeout(now) {
                due.push(*peer);
                has_new_suspect |= link.is_suspected() && !was_suspected;
            }
        }
        // In a partition the next arbiters are silent too. Probing all peers finds them within one more timeout.
        if has_new_suspect && self.surveyed_at.is_none_or(|at| at + PROBE_INTERVAL <= now) {
            self.surveyed_at = Some(now);
            due.extend(self.links.keys());
        }
        for peer in due {
            self.probe(peer, false);
        }
        if has_new_suspect {
            self.choose_arbiters(origins);
        }
        has_new_suspect
    }

    /// Measures new peers, and checks the others in turn.
    pub(super) fn handle_tick(&mut self, now: Duration) {
        self.find_slowest();
        let is_new =
            |(peer, link): &(&OriginIndex, &Link)| link.round_trip().is_none() && !self.probed.contains(peer);
        let new: Vec<_> = self
            .links
            .iter()
            .filter(is_new)
            .take(FIRST_PROBES_MAX)
            .map(|(peer, _)| *peer)
            .collect();
        for peer in new {
            self.probe(peer, false);
        }
        let (due_at, last) = self.next_probe;
        if now < due_at {
            return;
        }
        let next = self
            .links
            .keys()
            .find(|peer| **peer > last)
            .or(self.links.keys().next())
            .copied();
        self.next_probe = (now + PROBE_INTERVAL, next.unwrap_or(OWN));
        let doubted = self
            .links
            .iter()
            .filter(|(_, link)| link.doubts_large())
            .map(|(peer, _)| *peer);
        for peer in doubted.take(FIRST_PROBES_MAX).chain(next).collect::<Vec<_>>() {
            self.probe(peer, true);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        let probes = self
            .probed
            .iter()
            .filter_map(|peer| self.links.get(peer)?.poll_timeout());
        let batch = (!self.outgoing.is_empty()).then(|| self.batches.ready_at());
        probes.chain(batch).min()
    }

    /// Moves the queued messages into frames, unless they wait for a batch.
    pub(super) fn flush(&mut self, outbox: &mut Outbox, origins: &Origins, now: Now) {
        let is_batching = !self.is_urgent && now.monotonic < self.overlaps_until;
        if self.outgoing.is_empty() || is_batching && !self.batches.take(now.monotonic) {
            return;
        }
        self.is_urgent = false;
        for (peer, batch) in std::mem::take(&mut self.outgoing) {
            let Some(address) = origins.get(peer).and_then(Origin::address) else {
                continue;
            };
            let link = self.links.get_mut(&peer).filter(|_| batch.wants_echo);
            let probe = link.map(|link| link.probe(batch.is_padded, now.monotonic));
            if probe.is_some() {
                self.probed.insert(peer);
            }
            outbox.send_leases(batch, probe, address, now);
        }
    }
}
