//! Decides when a starting node may take requests. Without this wait, it would admit clients that have already reached their
//! limit in the cluster.
//!
//! Every wait is measured in running time, in which a stall takes only a moment. A pause therefore cannot use up a wait, and a
//! throttled node still reaches its end.

use std::collections::BTreeSet;
use std::fmt;
use std::mem::{replace, take};
use std::time::Duration;

use weir_rules::Now;

use crate::clients::{ClientSync, RECORDS_STALL_TIMEOUT};
use crate::gossip::Replication;
use crate::gossip::heartbeat::{BEAT_INTERVAL, STALL_THRESHOLD};
use crate::membership::{ClusterView, Member, Presence};
use crate::replica::ReplicaId;

/// The factor by which the wait for a peer is multiplied while DNS does not list this node. Pods that start together are listed
/// soon, but DNS caches delay the answer. The wait must be finite, because DNS may list only ready pods.
const MISSING_DNS_WAIT_FACTOR: u32 = 4;

/// How much longer a node waits for peers whose frames arrive but whose data does not, as when large datagrams are lost. The wait
/// must be finite, or no node could start on such a network.
const ANSWERING_PEER_WAIT: Duration = Duration::from_secs(30);

/// A part of what the peers of a starting node know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerData {
    /// The counts.
    Counts,
    /// The sync mode and the limits that were changed at runtime.
    Settings,
    /// The limits, bans and names of single clients.
    ClientRecords,
}

/// Decides when a starting node is ready: once it has what its peers know, or has given up waiting. It then stays ready.
#[derive(Debug, Default)]
pub struct Readiness {
    is_ready: bool,
    join_grace: Duration,
    last_iteration_at: Option<Now>,
    running_time: Duration,
    /// The stalls since [`Readiness::take_stalled_time`].
    stalled_time: Duration,
    has_stalled: bool,
    /// Whether discovery shows that there is no peer to wait for.
    is_alone: bool,
    is_missing_from_dns: bool,
    /// The last time at which DNS did not list this node. The first answer that does also lists its peers, and the node needs
    /// time to contact them.
    last_missing_from_dns_at: Duration,
    /// The last time at which there was a new reason to expect a peer.
    peer_expected_at: Duration,
    peers: BTreeSet<ReplicaId>,
    has_ever_had_peers: bool,
    /// The peers that were declared dead after a stall of this node, and are therefore probably alive.
    lost_peers: BTreeSet<ReplicaId>,
    /// The live peers whose settings are needed and have not arrived. Heartbeats are small, so they can arrive alone.
    peers_without_settings: Vec<ReplicaId>,
    /// Whether the last update lacked a peer or its settings.
    was_view_incomplete: bool,
    received_frame_count: u64,
    /// The time of the last progress of the client records, by the monotonic clock and in running time.
    records_progressed_at: (Duration, Duration),
    /// The end of [`ANSWERING_PEER_WAIT`], once it has begun.
    gives_up_at: Option<Duration>,
}

impl Readiness {
    /// Creates the readiness of a node that starts at monotonic time zero, and waits up to `join_grace` for a peer.
    #[must_use]
    pub fn new(join_grace: Duration) -> Self {
        Self {
            join_grace,
            ..Self::default()
        }
    }

    /// Returns whether the node may take requests.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.is_ready
    }

    /// Records whether discovery lists only this node.
    pub fn set_alone(&mut self, is_alone: bool) {
        self.is_alone = is_alone;
    }

    /// Records whether the DNS answers omit this node.
    pub fn set_missing_from_dns(&mut self, is_missing: bool, now: Now) {
        self.advance_clock(now);
        if replace(&mut self.is_missing_from_dns, is_missing) {
            self.last_missing_from_dns_at = self.running_time;
        }
    }

    /// Handles a new `view`. The node must already have applied the settings in it.
    pub fn handle_cluster_view(&mut self, view: &ClusterView, now: Now) {
        if self.is_ready {
            return;
        }
        self.advance_clock(now);
        let peers = view.peers.iter().map(|(peer, _)| peer.clone()).collect();
        let previous = replace(&mut self.peers, peers);
        let is_lost = |peer: &ReplicaId| {
            let newest = view.members.iter().rfind(|it| it.replica.node == peer.node);
            let has_left = newest.is_some_and(|it| it.attributes.presence == Presence::Left);
            !has_left && view.peers.iter().all(|(live, _)| live.node != peer.node)
        };
        self.lost_peers.retain(is_lost);
        for peer in previous {
            if self.has_stalled && is_lost(&peer) {
                self.lost_peers.insert(peer);
                self.peer_expected_at = self.running_time;
            }
        }
        if !self.peers.is_empty() && !replace(&mut self.has_ever_had_peers, true) {
            self.gives_up_at = None;
        }
        self.peers_without_settings = peers_without_settings(view);
    }

    /// Returns for how long the starting node has stalled since the last call.
    pub fn take_stalled_time(&mut self, now: Now) -> Duration {
        self.advance_clock(now);
        take(&mut self.stalled_time)
    }

    /// Returns the latest time for the next [`Readiness::update`]. A longer gap would count as a stall.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        let last = self.last_iteration_at.filter(|_| !self.is_ready)?;
        Some(last.monotonic + BEAT_INTERVAL)
    }

    /// Ends an iteration of the gossip thread. If the node has just become ready, returns the data that it has given up on.
    pub fn update(
        &mut self,
        replication: &mut Replication,
        clients: &ClientSync,
        now: Now,
    ) -> Option<Vec<PeerData>> {
        if self.is_ready {
            return None;
        }
        self.advance_clock(now);
        let frames = replication.stats().frames_received;
        let has_new_frames = replace(&mut self.received_frame_count, frames) != frames;
        let missing = match self.peers.is_empty() {
            true => self.wait_for_a_peer(has_new_frames),
            false => self.wait_for_peer_data(replication, clients, now),
        }?;
        self.is_ready = true;
        replication.set_ready();
        Some(missing)
    }

    fn wait_for_a_peer(&mut self, has_new_frames: bool) -> Option<Vec<PeerData>> {
        if self.is_alone && !self.has_ever_had_peers {
            return Some(Vec::new());
        }
        // The sender is a peer that membership does not show yet.
        if has_new_frames && self.may_wait_longer() {
            self.peer_expected_at = self.running_time;
        }
        let everything = || vec![PeerData::Counts, PeerData::Settings, PeerData::ClientRecords];
        self.is_peer_wait_over().then(everything)
    }

    /// No timeout applies while data arrives, because a million counts take time.
    fn wait_for_peer_data(
        &mut self,
        replication: &mut Replication,
        clients: &ClientSync,
        now: Now,
    ) -> Option<Vec<PeerData>> {
        let awaits_settings = self
            .peers_without_settings
            .iter()
            .any(|peer| replication.has_frame_from(peer));
        // A peer that sends only heartbeats receives nothing, and knows no more than the others.
        let lacks_settings = awaits_settings || self.peers_without_settings.len() == self.peers.len();
        self.retry_catch_up(replication, lacks_settings, now);
        if clients.last_progress_at() != self.records_progressed_at.0 {
            self.records_progressed_at = (clients.last_progress_at(), self.running_time);
        }
        if !replication.is_caught_up() || !self.lost_peers.is_empty() && !self.is_peer_wait_over() {
            return None;
        }
        let lacks_records = !clients.has_initial_records();
        let mut answering = self.peers.iter().filter(|peer| replication.has_frame_from(peer));
        let awaits_records = answering.any(|peer| clients.awaits_records_from(peer));
        let has_stopped_arriving = self.running_time >= self.records_progressed_at.1 + RECORDS_STALL_TIMEOUT;
        if (lacks_settings || lacks_records)
            && (!has_stopped_arriving || (awaits_settings || awaits_records) && self.may_wait_longer())
        {
            return None;
        }
        let missing = [
            replication.misses_counts().then_some(PeerData::Counts),
            lacks_settings.then_some(PeerData::Settings),
            lacks_records.then_some(PeerData::ClientRecords),
        ];
        Some(missing.into_iter().flatten().collect())
    }

    /// Starts catching up again if it has timed out although peers answer, or may have missed the one peer that has the counts.
    fn retry_catch_up(&mut self, replication: &mut Replication, lacks_settings: bool, now: Now) {
        let is_view_incomplete = lacks_settings || !self.lost_peers.is_empty();
        let has_found_peer =
            replace(&mut self.was_view_incomplete, is_view_incomplete) && !is_view_incomplete;
        let is_premature =
            replication.misses_counts() && self.peers.iter().any(|peer| replication.has_frame_from(peer));
        if has_found_peer || is_premature && self.may_wait_longer() {
            replication.restart_catch_up(now);
        }
    }

    fn may_wait_longer(&mut self) -> bool {
        self.running_time
            < *self
                .gives_up_at
                .get_or_insert(self.running_time + ANSWERING_PEER_WAIT)
    }

    fn is_peer_wait_over(&self) -> bool {
        let longest = self.join_grace.saturating_mul(MISSING_DNS_WAIT_FACTOR);
        let listed_at = self.last_missing_from_dns_at.min(longest);
        let began_at = listed_at.max(self.peer_expected_at);
        self.running_time >= began_at.saturating_add(self.join_grace)
            && (!self.is_missing_from_dns || self.running_time >= longest)
    }

    fn advance_clock(&mut self, now: Now) {
        if self.is_ready {
            return;
        }
        let last = self.last_iteration_at.replace(now);
        let gap = last.map_or(now.monotonic, |last| now.monotonic.saturating_sub(last.monotonic));
        self.running_time += gap.min(STALL_THRESHOLD);
        // The monotonic clock stops while the machine is suspended.
        let gap = last.map_or(gap, |last| gap.max(now.wall.since(last.wall)));
        self.stalled_time += gap.saturating_sub(STALL_THRESHOLD);
        self.has_stalled |= gap > STALL_THRESHOLD;
    }
}

/// Returns the live peers whose state has not arrived. One ready peer is enough, because it republishes the settings of all.
fn peers_without_settings(view: &ClusterView) -> Vec<ReplicaId> {
    let peers = view
        .members
        .iter()
        .filter(|member| member.live && !member.is_self);
    let is_ready = |member: &Member| view.lacking.get(&member.replica).is_some_and(Vec::is_empty);
    if peers.clone().any(is_ready) {
        return Vec::new();
    }
    let unknown = peers.filter(|member| member.attributes.version.is_empty());
    unknown.map(|member| member.replica.clone()).collect()
}

impl fmt::Display for PeerData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Counts => "counts",
            Self::Settings => "the sync mode and runtime limits",
            Self::ClientRecords => "client records",
        })
    }
}

#[cfg(test)]
mod tests;
