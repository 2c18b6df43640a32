//! The nodes that take part in leases: their links, the current arbiters, and the messages queued for each, this node included. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weir_rules::{KeyHash, Now, RowKey, UnixMillis};

use super::arbiters::{Arbiters, Candidate, common_layout, layout_for_cluster_size};
use super::cluster::Cluster;
use super::congestion::RetransmissionBackoff;
use super::link::{Link, retry_interval};
use crate::gossip::codec::{ArbiterLayout, LeaseFrame, LeaseMessage, NodeHealth};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{LOCAL, Origin, Origins};
use crate::gossip::send::outbox::{LeaseBatch, Outbox};
use crate::gossip::send::pacer::Pacer;
use crate::lease::window::size::peer_timeout;

/// The interval between full-size probes, which go to the peers round robin.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of probes sent to new peers per tick. The same limit applies to repeated probes.
const PROBES_PER_TICK: usize = 16;
/// Under sustained load, lease requests are sent once per this interval, after an initial burst of [`BATCH_BURST`].
const BATCH_INTERVAL: Duration = Duration::from_millis(2);
const BATCH_BURST: u32 = 16;
/// The concurrency slots of a node that does not answer this node are considered free after this time, even if other nodes can
/// still reach it.
pub(crate) const SILENT_NODE_SLOT_TIMEOUT: Duration = Duration::from_secs(3);

/// The peers that take part in leases: their links, the current arbiters, and the queued messages.
#[derive(Default)]
pub(crate) struct Peers {
    /// The smallest and the largest cluster size in the last second. Nodes learn of a change at different times, so an arbiter
    /// computes implicit leases from the smallest, and a holder computes its own from the largest.
    pub(crate) cluster_size_range: (u64, u64),
    /// Messages between the holder and the arbiter in this node.
    pub(crate) loopback_messages: Vec<(RowKey, LeaseMessage)>,
    /// The requests and the recalls sent since the start.
    pub(crate) lease_requests_sent: u64,
    pub(crate) recalls_sent: u64,
    pub(crate) retransmissions: RetransmissionBackoff,
    /// Whether this node is shutting down.
    pub(crate) is_leaving: bool,
    /// Whether a node has joined, or has become reachable again.
    pub(crate) has_gained_node: bool,
    /// See [`Cluster::all_know_remainders`].
    pub(crate) all_know_remainders: bool,
    links: BTreeMap<OriginIndex, Link>,
    /// The peers that have finished their requests and are shutting down.
    leaving_nodes: Vec<OriginIndex>,
    /// The links that await an echo.
    links_awaiting_echo: BTreeSet<OriginIndex>,
    /// This node and the peers that are not suspected, in ascending order.
    reachable_nodes: Vec<OriginIndex>,
    /// The lagging peers, which requests do not wait for. Empty while this node is itself lagging, because it then waits for
    /// all peers.
    lagging_nodes: Vec<OriginIndex>,
    arbiters: Arbiters,
    /// The arbiters that peers would choose without this node.
    standbys: Arbiters,
    /// The candidates and the layout that `standbys` were chosen from.
    standby_choice: (Vec<Candidate>, ArbiterLayout),
    /// The health that this node last announced.
    local_health: NodeHealth,
    /// The layout computed from this node's members, and whether it has yet to be announced.
    layout: ArbiterLayout,
    is_layout_new: bool,
    local_health_changed_at: UnixMillis,
    /// Whether any peer runs an older version that does not support health announcements.
    has_legacy_peers: bool,
    max_round_trip: Duration,
    outgoing: BTreeMap<OriginIndex, LeaseBatch>,
    /// Whether a message in `outgoing` must be sent without waiting for a batch.
    has_urgent_message: bool,
    batch_pacer: Option<Pacer>,
    last_message_key: Option<KeyHash>,
    next_probe: (Duration, OriginIndex),
    probed_all_at: Option<Duration>,
}

impl Peers {
    /// Replaces the peers that take part, and returns those that no longer do.
    pub(crate) fn set_members(
        &mut self,
        members: &BTreeSet<OriginIndex>,
        origins: &Origins,
    ) -> Vec<OriginIndex> {
        let gone = self.links.extract_if(.., |peer, _| !members.contains(peer));
        let gone = Vec::from_iter(gone.map(|(peer, _)| peer));
        self.links_awaiting_echo.retain(|peer| members.contains(peer));
        self.leaving_nodes.retain(|peer| members.contains(peer));
        self.outgoing.retain(|peer, _| members.contains(peer));
        for peer in members {
            self.links.entry(*peer).or_default();
        }
        self.choose_arbiters(origins);
        gone
    }

    /// Chooses the oldest ready nodes as arbiters, so that a joining node displaces none and every arbiter has caught up.
    fn choose_arbiters(&mut self, origins: &Origins) {
        let answering = self.links.iter().filter(|(_, link)| !link.is_suspected());
        self.has_gained_node |= answering
            .clone()
            .any(|(peer, _)| self.reachable_nodes.binary_search(peer).is_err());
        self.reachable_nodes = Vec::from_iter(std::iter::once(LOCAL).chain(answering.map(|(peer, _)| *peer)));
        self.has_legacy_peers = self.links.values().any(Link::is_legacy_peer);
        let nodes = self.reachable_nodes.iter();
        let mut by_age = Vec::from_iter(nodes.filter_map(|node| Some((*node, origins.get(*node)?))));
        by_age.sort_unstable_by_key(|(_, origin)| (origin.id().generation, origin.id()));
        let candidate = |(node, origin): (OriginIndex, &Origin)| Candidate {
            node,
            id_hash: origin.id_hash(),
            is_ready: self.link(node).map_or(self.local_health, Link::peer_health) == NodeHealth::Ready,
        };
        let mut candidates = Vec::from_iter(by_age.into_iter().map(candidate));
        let own = layout_for_cluster_size(self.links.len() + 1, self.has_legacy_peers);
        self.is_layout_new |= std::mem::replace(&mut self.layout, own) != own;
        let links = self.reachable_nodes.iter().filter_map(|node| self.link(*node));
        let layout = common_layout(own, links.map(Link::layout));
        self.arbiters = Arbiters::choose(&candidates, layout);
        candidates.retain(|candidate| candidate.node != LOCAL);
        self.standbys = Arbiters::choose(&candidates, layout);
        self.standby_choice = (candidates, layout);
        let lags = |node: &OriginIndex| {
            !self.is_local_node_lagging()
                && self.link(*node).map(Link::peer_health) == Some(NodeHealth::Lagging)
        };
        self.lagging_nodes = self.reachable_nodes.iter().copied().filter(lags).collect();
        self.update_max_round_trip();
    }

    fn update_max_round_trip(&mut self) {
        let answering = self.links.values().filter(|link| !link.is_suspected());
        self.max_round_trip = answering.map(Link::expected_round_trip).max().unwrap_or_default();
    }

    /// Returns the arbiter of all rows of a client.
    pub(crate) fn arbiter(&self, key: KeyHash) -> OriginIndex {
        self.arbiters.for_key(key).unwrap_or(LOCAL)
    }

    /// Returns the node that would arbitrate `key` if this node failed.
    pub(crate) fn standby(&self, key: KeyHash) -> Option<OriginIndex> {
        self.standbys.for_key(key)
    }

    /// Returns the arbiters that peers would choose without both this node and `other`.
    pub(crate) fn standbys_without(&self, other: OriginIndex) -> Arbiters {
        let (mut candidates, layout) = self.standby_choice.clone();
        candidates.retain(|candidate| candidate.node != other);
        Arbiters::choose(&candidates, layout)
    }

    pub(crate) fn leaving_nodes(&self) -> &[OriginIndex] {
        &self.leaving_nodes
    }

    /// Returns whether another node arbitrates `key` while this node is not ready. Peers learn of the change from this node's
    /// next frame.
    pub(crate) fn has_ceded_arbitration(&self, key: KeyHash) -> bool {
        self.local_health != NodeHealth::Ready && self.arbiter(key) != LOCAL
    }

    /// Sets and announces the health of this node. Returns whether the health has changed.
    pub(crate) fn set_local_health(&mut self, condition: NodeHealth, origins: &Origins, now: Now) -> bool {
        // Older peers ignore health when they choose arbiters, and all nodes must make the same choice.
        let condition = if self.has_legacy_peers {
            NodeHealth::Ready
        } else {
            condition
        };
        let has_changed = std::mem::replace(&mut self.local_health, condition) != condition;
        if has_changed {
            self.choose_arbiters(origins);
            self.announce_health_and_layout(now);
        }
        has_changed
    }

    /// Announces this node's new health or arbiter layout to all peers, until each peer has confirmed it.
    pub(crate) fn announce_health_and_layout(&mut self, now: Now) {
        self.local_health_changed_at = now.wall;
        for (peer, link) in &mut self.links {
            link.expect_local_health_ack(now.monotonic);
            self.outgoing.entry(*peer).or_default().wants_probe_echo = true;
        }
        self.has_urgent_message = true;
    }

    pub(crate) fn is_local_health_acked(&self) -> bool {
        self.links.values().all(Link::is_local_health_acked)
    }

    pub(crate) fn is_local_node_ready(&self) -> bool {
        self.local_health == NodeHealth::Ready && !self.has_legacy_peers
    }

    /// Returns whether this node has announced that it is lagging.
    pub(crate) fn is_local_node_lagging(&self) -> bool {
        self.local_health == NodeHealth::Lagging
    }

    /// Returns what this node needs to divide a limit: the nodes that it can ask, and how long it waits for them.
    pub(crate) fn cluster(&self) -> Cluster<'_> {
        Cluster {
            reachable_nodes: &self.reachable_nodes,
            lagging_nodes: &self.lagging_nodes,
            node_count: self.cluster_size_range.0,
            reply_timeout: self.reply_timeout(),
            retry_interval: retry_interval(self.max_round_trip) + self.retransmissions.delay(),
            all_know_remainders: self.all_know_remainders,
        }
    }

    /// Returns the time that an announcement needs to reach the peers, plus the time that the hits they admit meanwhile need to
    /// reach this node.
    pub(crate) fn propagation_time(&self) -> Duration {
        retry_interval(self.max_round_trip)
    }

    /// Returns the number of nodes that take part, this one included.
    pub(crate) fn node_count(&self) -> u64 {
        self.links.len() as u64 + 1
    }

    pub(crate) fn reachable_nodes(&self) -> &[OriginIndex] {
        &self.reachable_nodes
    }

    pub(crate) fn suspected_peers(&self) -> impl Iterator<Item = OriginIndex> {
        let count = (self.links.len() + 1).saturating_sub(self.reachable_nodes.len());
        let suspected = self.links.iter().filter(|(_, link)| link.is_suspected());
        suspected.take(count).map(|(peer, _)| *peer)
    }

    /// Returns the peers that are suspected, and have been silent for less than `limit`.
    pub(crate) fn recently_suspected_peers(&self, limit: Duration, now: Duration) -> Vec<OriginIndex> {
        if self.reachable_nodes.len() > self.links.len() {
            return Vec::new();
        }
        let is_recent = |link: &Link| link.suspected_for(now).is_some_and(|silence| silence < limit);
        let recent = self.links.iter().filter(|(_, link)| is_recent(link));
        recent.map(|(peer, _)| *peer).collect()
    }

    pub(crate) fn arbiters(&self) -> &Arbiters {
        &self.arbiters
    }

    pub(crate) fn standbys(&self) -> &Arbiters {
        &self.standbys
    }

    pub(crate) fn link(&self, peer: OriginIndex) -> Option<&Link> {
        self.links.get(&peer)
    }

    /// Returns the round-trip time of the slowest reachable peer.
    pub(crate) fn max_round_trip(&self) -> Duration {
        self.max_round_trip
    }

    pub(crate) fn reply_timeout(&self) -> Duration {
        peer_timeout(self.max_round_trip)
    }

    /// Returns the time after which a message to `node` is sent again. Messages to this node are not lost.
    pub(crate) fn retry_interval(&self, node: OriginIndex) -> Duration {
        let local = || BATCH_INTERVAL + 2 * self.max_round_trip;
        let link = self.link(node);
        link.map_or_else(local, |link| retry_interval(link.expected_round_trip()))
            + self.retransmissions.delay()
    }

    /// Queues a message for `peer`.
    pub(crate) fn send(&mut self, peer: OriginIndex, row: RowKey, message: LeaseMessage) {
        self.lease_requests_sent += u64::from(message.is_request());
        self.recalls_sent += u64::from(message.is_recall());
        if peer == LOCAL {
            return self.loopback_messages.push((row, message));
        }
        let batch = self.outgoing.entry(peer).or_default();
        // The requests of a single client gain nothing by batching.
        self.has_urgent_message |=
            self.last_message_key.replace(row.key) == Some(row.key) && batch.messages.is_empty();
        batch.messages.push((row, message));
        batch.wants_probe_echo |= message.is_request() || message.is_recall();
        self.has_urgent_message |= !message.is_request();
    }

    /// Sends the queued messages with the next flush, even under load.
    pub(crate) fn skip_batching(&mut self) {
        self.has_urgent_message = true;
    }

    fn probe(&mut self, peer: OriginIndex, is_large: bool) {
        let batch = self.outgoing.entry(peer).or_default();
        batch.wants_probe_echo = true;
        batch.is_probe_padded |= is_large;
        self.has_urgent_message = true;
    }

    /// Handles the timestamps, the peer's health and the arbiter layout in a frame. `is_behind` means that the frame has waited
    /// in this node's socket. Returns whether the arbiters may have changed.
    pub(crate) fn handle_frame_header(
        &mut self,
        peer: OriginIndex,
        frame: &LeaseFrame,
        is_behind: bool,
        origins: &Origins,
        now: Duration,
    ) -> bool {
        if frame.probe_timestamp.is_some() {
            self.outgoing.entry(peer).or_default().echoed_probe_timestamp = frame.probe_timestamp;
            self.has_urgent_message = true;
        }
        let Some(link) = self.links.get_mut(&peer) else {
            return false;
        };
        if frame.is_sender_leaving && !self.leaving_nodes.contains(&peer) {
            self.leaving_nodes.push(peer);
        }
        let status = |link: &Link| {
            let announced = (link.peer_health(), link.layout(), link.is_legacy_peer());
            (announced, link.is_suspected())
        };
        let (was_suspected, before) = (link.is_suspected(), status(link));
        link.handle_peer_health(frame.sender_health, frame.layout, frame.sent_at);
        if link.peer_health() != NodeHealth::Ready || self.local_health != NodeHealth::Ready {
            link.record_frame_while_unhealthy(now);
        }
        if let Some(stamp) = frame.echoed_timestamp {
            let is_late = is_behind || was_suspected || link.peer_health() == NodeHealth::Lagging;
            link.handle_probe_echo(stamp, is_late, now);
            self.max_round_trip = self.max_round_trip.max(link.expected_round_trip());
        }
        if link.poll_timeout().is_none() {
            self.links_awaiting_echo.remove(&peer);
        }
        let has_changed = before != status(link);
        if has_changed {
            self.choose_arbiters(origins);
        }
        has_changed
    }

    /// Probes unresponsive peers again. Returns a peer that has just become suspected, if any.
    pub(crate) fn handle_timeout(
        &mut self,
        is_behind: bool,
        origins: &Origins,
        now: Duration,
    ) -> Option<OriginIndex> {
        let (mut due, mut suspect) = (Vec::new(), None);
        for peer in &self.links_awaiting_echo {
            let Some(link) = self.links.get_mut(peer) else {
                continue;
            };
            let was_suspected = link.is_suspected();
            if link.handle_timeout(is_behind, now) {
                due.push(*peer);
                suspect = suspect.or((link.is_suspected() && !was_suspected).then_some(*peer));
            }
        }
        // In a partition, the replacement arbiters may be unreachable too. Probing all peers now detects that within one more
        // timeout.
        if suspect.is_some() && self.probed_all_at.is_none_or(|at| at + PROBE_INTERVAL <= now) {
            self.probed_all_at = Some(now);
            due.extend(self.links.keys());
        }
        for peer in due {
            self.probe(peer, false);
        }
        if suspect.is_some() {
            self.choose_arbiters(origins);
        }
        suspect
    }

    /// Probes new peers, and sends full-size probes to the others round robin.
    pub(crate) fn handle_tick(&mut self, now: Duration) {
        self.update_max_round_trip();
        let awaited = self.links.iter().filter(|(_, link)| link.needs_probe());
        for peer in Vec::from_iter(awaited.take(PROBES_PER_TICK).map(|(peer, _)| *peer)) {
            self.probe(peer, false);
        }
        let (due_at, last) = self.next_probe;
        if now < due_at {
            return;
        }
        let following = self.links.keys().find(|peer| **peer > last);
        let next = following.or(self.links.keys().next()).copied();
        self.next_probe = (now + PROBE_INTERVAL, next.unwrap_or(LOCAL));
        let lossy = self.links.iter().filter(|(_, link)| link.may_drop_large_frames());
        let lossy = lossy.map(|(peer, _)| *peer);
        for peer in lossy.take(PROBES_PER_TICK).chain(next).collect::<Vec<_>>() {
            self.probe(peer, true);
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        let probed = self.links_awaiting_echo.iter();
        let probes = probed.filter_map(|peer| self.links.get(peer)?.poll_timeout());
        let batch = (!self.outgoing.is_empty())
            .then(|| self.batch_pacer.map_or(Duration::ZERO, |pacer| pacer.ready_at()));
        probes.chain(batch).min()
    }

    /// Moves the queued messages into frames, unless they wait for a batch.
    pub(crate) fn flush(&mut self, outbox: &mut Outbox, origins: &Origins, now: Now) {
        if std::mem::take(&mut self.is_layout_new) {
            self.announce_health_and_layout(now);
        }
        let pacer = Pacer::new(BATCH_INTERVAL, BATCH_BURST);
        let batches = self.batch_pacer.get_or_insert(pacer);
        if self.outgoing.is_empty() || !self.has_urgent_message && !batches.try_acquire(now.monotonic) {
            return;
        }
        self.has_urgent_message = false;
        // Peers order health announcements by frame timestamp, so a new announcement must not have the same millisecond as the
        // previous one.
        let wall = UnixMillis(now.wall.0 + u64::from(now.wall == self.local_health_changed_at));
        let now = Now { wall, ..now };
        for (peer, batch) in std::mem::take(&mut self.outgoing) {
            let Some(address) = origins.get(peer).and_then(Origin::address) else {
                continue;
            };
            let link = self.links.get_mut(&peer).filter(|_| batch.wants_probe_echo);
            let probe = link.map(|link| link.record_probe_sent(batch.is_probe_padded, now.monotonic));
            if probe.is_some() {
                self.links_awaiting_echo.insert(peer);
            }
            let batch = LeaseBatch {
                health: self.local_health,
                layout: self.layout,
                is_leaving: self.is_leaving,
                ..batch
            };
            outbox.send_leases(batch, probe, address, now);
        }
    }
}
