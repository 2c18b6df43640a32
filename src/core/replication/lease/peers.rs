//! The nodes that take part in leases: their links, the current arbiters, and the frames that wait for each. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::limit::lease::peer_timeout;
use crate::limit::{KeyHash, Now, RowKey, UnixMillis};
use crate::replication::codec::{Condition, Layout, LeaseFrame, LeaseMessage};
use crate::replication::log::OriginIndex;
use crate::replication::origin::{OWN, Origin, Origins};
use crate::replication::outbox::{LeaseBatch, Outbox};
use crate::replication::pacing::Pacer;

use super::arbiters::{Arbiters, Candidate, common_layout, layout_of};
use super::link::Link;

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
/// A lagging node repeats its condition this often, so that no peer suspects it.
const LAGGING_INTERVAL: Duration = Duration::from_millis(50);
/// Added to the time in which counts settle, for the scheduling delays of the nodes.
const SETTLING_MARGIN: Duration = Duration::from_millis(10);
/// The slots of a silent node are written off after this time, even if other nodes still hear from it.
pub(super) const WRITE_OFF_AFTER: Duration = Duration::from_secs(4);

/// See the module.
pub(super) struct Peers {
    links: BTreeMap<OriginIndex, Link>,
    /// The replica hashes of former members, whose indexes may be reused.
    departed: BTreeMap<OriginIndex, u64>,
    /// The links that await an echo.
    probed: BTreeSet<OriginIndex>,
    /// This node and the peers that are not suspected, in ascending order.
    reachable: Vec<OriginIndex>,
    /// The peers that are lagging, in ascending order.
    lagging: Vec<OriginIndex>,
    arbiters: Arbiters,
    /// The arbiters that peers would choose without this node.
    standbys: Arbiters,
    /// Of this node, as it was last announced.
    condition: Condition,
    /// By this node's members, and whether peers have yet to be told.
    layout: Layout,
    is_layout_new: bool,
    announced_at: Duration,
    changed_at: UnixMillis,
    /// This node has recovered, and has waited since then for the echoes of its peers.
    returning_since: Option<Duration>,
    /// Some peer does not know conditions.
    has_legacy: bool,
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

/// The effect of a frame on the view of its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkChange {
    /// It was suspected, and no longer is.
    Returned,
    /// It states another condition or layout.
    Condition,
}

/// Returns whether so many peers are `lagging` that a poll for slots waits for them. A single one is normally the previous
/// arbiter, whose standby knows its slots.
pub(super) fn are_several(lagging: &[OriginIndex]) -> bool {
    lagging.len() > 1
}

impl Default for Peers {
    fn default() -> Self {
        Self {
            links: BTreeMap::new(),
            departed: BTreeMap::new(),
            probed: BTreeSet::new(),
            reachable: vec![OWN],
            lagging: Vec::new(),
            arbiters: Arbiters::default(),
            standbys: Arbiters::default(),
            condition: Condition::Ready,
            layout: Layout::default(),
            is_layout_new: false,
            announced_at: Duration::ZERO,
            changed_at: UnixMillis(0),
            returning_since: None,
            has_legacy: false,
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
        let gone = Vec::from_iter(gone.map(|(peer, _)| peer));
        let hash_of = |peer: &OriginIndex| origins.get(*peer).map(Origin::hash);
        self.departed
            .extend(gone.iter().filter_map(|peer| Some((*peer, hash_of(peer)?))));
        self.probed.retain(|peer| members.contains(peer));
        self.outgoing.retain(|peer, _| members.contains(peer));
        for peer in members {
            if !self.links.contains_key(peer) {
                let former = self.departed.remove(peer);
                self.add_link(*peer, former.is_some() && former == hash_of(peer));
            }
        }
        self.choose_arbiters(origins);
        gone
    }

    /// A peer that `has_returned` after membership declared it dead has probably stalled, so it counts as recovering until it
    /// states its condition. Otherwise its keys would move to it and back.
    fn add_link(&mut self, peer: OriginIndex, has_returned: bool) {
        let mut link = Link::new(if has_returned {
            Condition::Recovering
        } else {
            Condition::Ready
        });
        if has_returned || self.condition != Condition::Ready {
            link.await_confirmation(Duration::ZERO);
        }
        self.links.insert(peer, link);
        if has_returned {
            self.probe(peer, false);
        }
    }

    /// The oldest ready nodes arbitrate, so a node that joins displaces none and an arbiter has caught up long ago.
    fn choose_arbiters(&mut self, origins: &Origins) {
        let answering = self.links.iter().filter(|(_, link)| !link.is_suspected());
        self.reachable = std::iter::once(OWN)
            .chain(answering.map(|(peer, _)| *peer))
            .collect();
        self.has_legacy = self.links.values().any(Link::is_legacy);
        let mut by_age: Vec<(OriginIndex, &Origin)> = self
            .reachable
            .iter()
            .filter_map(|node| Some((*node, origins.get(*node)?)))
            .collect();
        by_age.sort_unstable_by_key(|(_, origin)| (origin.id().generation, origin.id()));
        let candidate = |(node, origin): (OriginIndex, &Origin)| Candidate {
            node,
            hash: origin.hash(),
            is_ready: self.link(node).map_or(self.condition, Link::condition) == Condition::Ready,
        };
        let mut candidates = Vec::from_iter(by_age.into_iter().map(candidate));
        let own = layout_of(self.links.len() + 1, self.has_legacy);
        self.is_layout_new |= std::mem::replace(&mut self.layout, own) != own;
        let stated = self.reachable.iter().filter_map(|node| self.link(*node));
        let layout = common_layout(own, stated.map(Link::layout));
        self.arbiters = Arbiters::choose(&candidates, layout, 0);
        candidates.retain(|candidate| candidate.node != OWN);
        self.standbys = Arbiters::choose(&candidates, layout, 0);
        let lagging = self
            .links
            .iter()
            .filter(|(_, link)| link.condition() == Condition::Lagging);
        self.lagging = lagging
            .filter(|(_, link)| !link.is_suspected())
            .map(|(peer, _)| *peer)
            .collect();
        self.find_slowest();
    }

    fn find_slowest(&mut self) {
        let answering = self.links.values().filter(|link| !link.is_suspected());
        self.slowest = answering.map(Link::expected_round_trip).max().unwrap_or_default();
    }

    /// Returns the arbiter of all rows of a client.
    pub(super) fn arbiter(&self, key: KeyHash) -> OriginIndex {
        self.arbiters.of(key).unwrap_or(OWN)
    }

    /// Returns the arbiter of a client if this node fails.
    pub(super) fn standby(&self, key: KeyHash) -> Option<OriginIndex> {
        self.standbys.of(key)
    }

    /// Returns whether this node has left a client to another arbiter, which all peers learn with its next frame.
    pub(super) fn has_declined(&self, key: KeyHash) -> bool {
        self.condition != Condition::Ready && self.arbiter(key) != OWN
    }

    /// Returns the condition to announce. A node that has recovered takes its keys back only when all peers answer, because
    /// it could not learn the slots of one that stalls.
    pub(super) fn delay_return(&mut self, condition: Condition, now: Duration) -> Condition {
        if condition != Condition::Ready || self.condition == Condition::Ready {
            self.returning_since = None;
            return condition;
        }
        if self.returning_since.is_none() {
            self.await_confirmations(now);
        }
        let since = *self.returning_since.get_or_insert(now);
        if self.have_confirmed() || now >= since + WRITE_OFF_AFTER {
            Condition::Ready
        } else {
            Condition::Recovering
        }
    }

    /// Announces the condition of this node. Returns whether it has changed.
    pub(super) fn set_condition(&mut self, condition: Condition, origins: &Origins, now: Now) -> bool {
        // All nodes must choose the same arbiter.
        let condition = if self.has_legacy {
            Condition::Ready
        } else {
            condition
        };
        let has_changed = std::mem::replace(&mut self.condition, condition) != condition;
        if has_changed {
            self.choose_arbiters(origins);
            self.announce_change(now);
        } else if condition == Condition::Lagging && now.monotonic >= self.announced_at + LAGGING_INTERVAL {
            self.announce(now.monotonic);
        }
        has_changed
    }

    /// Tells all peers of a new condition or layout, until each has confirmed it.
    fn announce_change(&mut self, now: Now) {
        self.changed_at = now.wall;
        self.await_confirmations(now.monotonic);
        self.announce(now.monotonic);
    }

    fn announce(&mut self, now: Duration) {
        self.announced_at = now;
        for peer in Vec::from_iter(self.links.keys().copied()) {
            self.probe(peer, false);
        }
    }

    /// Probes each peer until it echoes a frame that was sent after `now`.
    pub(super) fn await_confirmations(&mut self, now: Duration) {
        self.links
            .values_mut()
            .for_each(|link| link.await_confirmation(now));
    }

    /// Returns whether all peers have done so.
    pub(super) fn have_confirmed(&self) -> bool {
        self.links.values().all(Link::has_confirmed)
    }

    /// Returns the peers that requests do not wait for. A lagging arbiter waits for all, because no node is faster.
    pub(super) fn lagging(&self) -> &[OriginIndex] {
        if self.condition == Condition::Lagging {
            &[]
        } else {
            &self.lagging
        }
    }

    /// Returns whether `node`, which can be this one, has announced that it lags.
    pub(super) fn states_lag(&self, node: OriginIndex) -> bool {
        if node == OWN {
            self.condition == Condition::Lagging
        } else {
            self.lagging.binary_search(&node).is_ok()
        }
    }

    /// Returns whether this node is lagging, and its arbiters are not.
    pub(super) fn is_lagging_alone(&self) -> bool {
        let is_prompt = |node| {
            self.link(node)
                .is_some_and(|link| link.condition() != Condition::Lagging)
        };
        self.condition == Condition::Lagging && self.arbiters.nodes().all(is_prompt)
    }

    /// Returns the time in which a change of this node reaches the others, and the counts that they admit until then return.
    pub(super) fn settling_time(&self) -> Duration {
        let is_prompt = |link: &&Link| link.condition() == Condition::Ready && !link.is_suspected();
        let slowest = self
            .links
            .values()
            .filter(is_prompt)
            .filter_map(Link::round_trip)
            .max();
        2 * slowest.unwrap_or_default() + SETTLING_MARGIN
    }

    /// Returns whether a request to `node` may be retransmitted now, and counts it.
    pub(super) fn take_retry(&mut self, node: OriginIndex, now: Duration) -> bool {
        self.links.get_mut(&node).is_none_or(|link| link.take_retry(now))
    }

    /// Returns whether `node` has read enough of the earlier background reports to get another.
    pub(super) fn has_background_room(&self, node: OriginIndex) -> bool {
        self.link(node).is_none_or(Link::has_background_room)
    }

    pub(super) fn note_background(&mut self, node: OriginIndex, now: Duration) {
        if let Some(link) = self.links.get_mut(&node) {
            link.note_background(now);
        }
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

    pub(super) fn arbiters(&self) -> &Arbiters {
        &self.arbiters
    }

    pub(super) fn standbys(&self) -> &Arbiters {
        &self.standbys
    }

    pub(super) fn link(&self, peer: OriginIndex) -> Option<&Link> {
        self.links.get(&peer)
    }

    /// Returns whether `peer` has answered a probe in time to measure the path.
    pub(super) fn is_measured(&self, peer: OriginIndex) -> bool {
        self.link(peer).and_then(Link::round_trip).is_some()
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
            if let Some(link) = self.links.get_mut(&peer) {
                link.note_request();
            }
            let is_other_client = self.last_requested.replace(row.key) != Some(row.key);
            if is_other_client && (!batch.messages.is_empty() || self.probed.contains(&peer)) {
                self.overlaps_until = now + OVERLAP_LASTS;
            }
        }
        batch.messages.push((row, message));
        batch.wants_echo |= message.is_request() || message.is_recall();
        self.is_urgent |= is_urgent;
    }

    /// Removes the queued messages that are outdated, and returns their rows.
    pub(super) fn withdraw(&mut self, is_outdated: impl Fn(&LeaseMessage) -> bool) -> BTreeSet<RowKey> {
        let mut rows = BTreeSet::new();
        for batch in self.outgoing.values_mut() {
            let outdated = batch.messages.extract_if(.., |(_, message)| is_outdated(message));
            rows.extend(outdated.map(|(row, _)| row));
        }
        rows
    }

    pub(super) fn probe(&mut self, peer: OriginIndex, is_large: bool) {
        let batch = self.outgoing.entry(peer).or_default();
        batch.wants_echo = true;
        batch.is_padded |= is_large;
        self.is_urgent = true;
    }

    /// Handles the timestamps, the condition and the layout in a frame. If this node `is_behind`, the frame has waited in its socket.
    pub(super) fn handle_header(
        &mut self,
        peer: OriginIndex,
        frame: &LeaseFrame,
        is_behind: bool,
        origins: &Origins,
        now: Duration,
    ) -> Option<LinkChange> {
        if frame.probe.is_some() {
            self.outgoing.entry(peer).or_default().echo = frame.probe;
            self.is_urgent = true;
        }
        let link = self.links.get_mut(&peer)?;
        let stated = |link: &Link| (link.condition(), link.layout(), link.is_legacy());
        let (was_suspected, before) = (link.is_suspected(), stated(link));
        link.handle_condition(frame.condition, frame.layout, frame.sent_at);
        if link.condition() == Condition::Lagging && !is_behind {
            link.discard_late_samples();
        }
        if let Some(stamp) = frame.echo {
            let is_late = match link.condition() {
                Condition::Ready => is_behind,
                Condition::Recovering => is_behind || before.0 != Condition::Recovering || was_suspected,
                Condition::Lagging => true,
            };
            link.handle_echo(stamp, is_late, now);
            self.slowest = self.slowest.max(link.expected_round_trip());
        }
        if link.poll_timeout().is_none() {
            self.probed.remove(&peer);
        }
        let change = if was_suspected && !link.is_suspected() {
            LinkChange::Returned
        } else if before != stated(link) {
            LinkChange::Condition
        } else {
            return None;
        };
        self.choose_arbiters(origins);
        Some(change)
    }

    /// Probes silent peers again. Returns whether one of them has become a suspect.
    pub(super) fn handle_timeout(&mut self, is_behind: bool, origins: &Origins, now: Duration) -> bool {
        let (mut due, mut has_new_suspect) = (Vec::new(), false);
        // Requests wait for lagging peers on a node that is not ready, and in a poll for slots if several peers lag.
        let can_wait = self.condition == Condition::Ready && !are_several(&self.lagging);
        for peer in &self.probed {
            let Some(link) = self.links.get_mut(peer) else {
                continue;
            };
            let was_suspected = link.is_suspected();
            if link.handle_timeout(can_wait, is_behind, now) {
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
        let awaited = self.links.iter().filter(|(_, link)| link.needs_probe());
        for peer in awaited.map(|(peer, _)| *peer).chain(new).collect::<Vec<_>>() {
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
        let announcement =
            (self.condition == Condition::Lagging).then(|| self.announced_at + LAGGING_INTERVAL);
        probes.chain(batch).chain(announcement).min()
    }

    /// Moves the queued messages into frames, unless they wait for a batch.
    pub(super) fn flush(&mut self, outbox: &mut Outbox, origins: &Origins, now: Now) {
        if std::mem::take(&mut self.is_layout_new) {
            self.announce_change(now);
        }
        let is_batching = !self.is_urgent && now.monotonic < self.overlaps_until;
        if self.outgoing.is_empty() || is_batching && !self.batches.take(now.monotonic) {
            return;
        }
        self.is_urgent = false;
        // Peers order conditions by the time in their frames, so a new one must not share a millisecond with the last.
        let wall = UnixMillis(now.wall.0 + u64::from(now.wall == self.changed_at));
        let now = Now { wall, ..now };
        for (peer, batch) in std::mem::take(&mut self.outgoing) {
            let Some(address) = origins.get(peer).and_then(Origin::address) else {
                continue;
            };
            let link = self.links.get_mut(&peer).filter(|_| batch.wants_echo);
            let probe = link.map(|link| link.probe(batch.is_padded, now.monotonic));
            if probe.is_some() {
                self.probed.insert(peer);
            }
            let batch = LeaseBatch {
                condition: self.condition,
                layout: self.layout,
                ..batch
            };
            outbox.send_leases(batch, probe, address, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::{Generation, ReplicaId};
    use crate::replication::ReplicationConfig;

    /// Returns when a node in `condition` suspects a silent one of its `lagging` peers.
    fn suspects_after(condition: Condition, lagging: u16) -> Duration {
        let me = ReplicaId {
            node: "a".parse().unwrap(),
            generation: Generation(1),
        };
        let origins = Origins::new(me, &ReplicationConfig::default());
        let mut peers = Peers {
            condition,
            ..Peers::default()
        };
        let links = (1..=lagging).map(|peer| (OriginIndex(100 + peer), Link::new(Condition::Lagging)));
        peers.links.extend(links);
        peers.choose_arbiters(&origins);
        let (peer, link) = peers.links.iter_mut().next().unwrap();
        link.probe(false, Duration::ZERO);
        peers.probed.insert(*peer);
        let mut times = (0..10_000).map(Duration::from_millis);
        times
            .find(|now| peers.handle_timeout(false, &origins, *now))
            .unwrap()
    }

    #[test]
    fn only_a_ready_node_with_one_lagging_peer_waits_longer_for_it() {
        let usual = suspects_after(Condition::Ready, 2);
        assert!(suspects_after(Condition::Ready, 1) > usual + Duration::from_millis(900));
        for condition in [Condition::Lagging, Condition::Recovering] {
            assert_eq!(suspects_after(condition, 1), usual);
        }
    }
}
