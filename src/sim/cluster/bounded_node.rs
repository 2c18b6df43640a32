//! One node's state in bounded mode: its membership view, its escrow and its sync mode. Mirrors the gossip thread,
//! without its channels.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_core::bounded::{Escrow, HandoffRecord, ListedAnswer, RosterConfig, RosterRecord, ShareTable};
use weir_core::decide::Limiter;
use weir_core::gossip::Replication;
use weir_core::gossip::codec::FRAME_VERSION_NEWEST;
use weir_core::membership::{
    Attributes, ClusterView, LimitChanges, MemberReport, MemberTable, ModeAnnouncement, ModeVersion, Presence,
};
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::{Now, SyncMode};

/// The membership state of one replica.
#[derive(Clone, Debug)]
pub(crate) struct MemberState {
    pub(crate) address: SocketAddr,
    pub(crate) attributes: Attributes,
}

/// A membership message: replicas and their states.
pub(crate) type MemberUpdates = Vec<(ReplicaId, MemberState)>;

/// A node's progress in a graceful leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaveStage {
    Staying,
    /// The node waits for acknowledgements and for its successor.
    Leaving,
    /// The node has announced that it has left.
    Departed,
}

/// The result of one poll of the escrow.
#[derive(Debug, Default)]
pub(crate) struct EscrowPollResult {
    /// The number of token handoffs that this node received.
    pub(crate) received_handoff_count: usize,
    /// Whether the node has new records to publish.
    pub(crate) has_records_to_publish: bool,
}

/// The escrow and the membership state of one node.
pub(crate) struct BoundedNode {
    pub(crate) escrow: Escrow,
    pub(crate) leave_stage: LeaveStage,
    local_id: ReplicaId,
    member_table: MemberTable,
    members: BTreeMap<ReplicaId, MemberState>,
    live_replicas: BTreeSet<ReplicaId>,
    /// The time at which each dead replica was first seen as dead.
    dead_since: BTreeMap<ReplicaId, Duration>,
    /// The dead replicas whose state has expired.
    expired_replicas: BTreeSet<ReplicaId>,
    sync_mode: ModeVersion,
    announced_mode: ModeAnnouncement,
    published_record_versions: [u64; 2],
    /// Whether an update of the membership view is already scheduled.
    pub(crate) is_view_update_scheduled: bool,
}

impl BoundedNode {
    /// Starts bounded mode for the replica `me`, whose configured sync mode is `mode`. New rows get their initial tokens from
    /// the shares that the node's escrow takes.
    pub(crate) fn start(
        me: ReplicaId,
        address: SocketAddr,
        config: RosterConfig,
        mode: SyncMode,
        replication: &mut Replication,
        grace: Duration,
    ) -> Self {
        let shares = Arc::new(ShareTable::new(me.clone()));
        replication.set_bounded(Arc::clone(&shares));
        let mode = ModeVersion::configured(mode);
        let announced = ModeAnnouncement::of(mode);
        let attributes = Attributes {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            mode: Some(announced),
            frame_version: Some(FRAME_VERSION_NEWEST),
            ..Attributes::default()
        };
        let myself = MemberState { address, attributes };
        Self {
            escrow: Escrow::new(me.clone(), config, grace, mode.into(), shares),
            leave_stage: LeaveStage::Staying,
            member_table: MemberTable::new(me.clone(), 1),
            members: BTreeMap::from([(me.clone(), myself)]),
            live_replicas: BTreeSet::new(),
            dead_since: BTreeMap::new(),
            expired_replicas: BTreeSet::new(),
            sync_mode: mode,
            announced_mode: announced,
            published_record_versions: [0; 2],
            is_view_update_scheduled: false,
            local_id: me,
        }
    }

    /// Returns the node's current sync mode.
    pub(crate) fn sync_mode(&self) -> ModeVersion {
        self.sync_mode
    }

    /// Returns the node's own membership state.
    pub(crate) fn local_state(&self) -> (ReplicaId, MemberState) {
        (self.local_id.clone(), self.members[&self.local_id].clone())
    }

    /// Returns the states of all known replicas.
    pub(crate) fn known_members(&self) -> MemberUpdates {
        let known = self.members.iter();
        known.map(|(id, known)| (id.clone(), known.clone())).collect()
    }

    /// Merges a peer's updates, and returns whether anything changed. The newest version of each value wins, in any order of
    /// arrival.
    pub(crate) fn merge_updates(&mut self, updates: &MemberUpdates) -> bool {
        let mut is_new = false;
        for (replica, received) in updates {
            if *replica == self.local_id
                || self.expired_replicas.contains(replica) && !self.live_replicas.contains(replica)
            {
                continue;
            }
            match self.members.get_mut(replica) {
                Some(known) => is_new |= merge_attributes(&mut known.attributes, &received.attributes),
                None => {
                    self.members.insert(replica.clone(), received.clone());
                    is_new = true;
                }
            }
        }
        is_new
    }

    /// Sets the live replicas at virtual time `at`, and forgets those that have been dead for `retention`.
    pub(crate) fn set_live_replicas(&mut self, live: BTreeSet<ReplicaId>, at: Duration, retention: Duration) {
        self.live_replicas = live;
        let (live, me) = (&self.live_replicas, &self.local_id);
        self.dead_since.retain(|replica, _| !live.contains(replica));
        for replica in self.members.keys() {
            if replica != me && !live.contains(replica) {
                self.dead_since.entry(replica.clone()).or_insert(at);
            }
        }
        let dead_peers = self.dead_since.iter();
        let long_gone = dead_peers.filter(|(_, since)| **since + retention <= at);
        let long_gone: Vec<_> = long_gone.map(|(replica, _)| replica.clone()).collect();
        for replica in long_gone {
            self.members.remove(&replica);
            self.dead_since.remove(&replica);
            self.expired_replicas.insert(replica);
        }
    }

    /// Passes the `addresses` of the other listed nodes to the escrow, each with the last replica that is known to have it.
    pub(crate) fn set_listed_addresses(&mut self, addresses: impl Iterator<Item = SocketAddr>) {
        let listed = addresses.map(|address| {
            let owners = self.members.iter().filter(|(_, known)| known.address == address);
            let owner = owners
                .map(|(replica, _)| replica)
                .max_by_key(|it| (self.live_replicas.contains(it), it.generation));
            let answer = owner.cloned().map_or(ListedAnswer::Silent, ListedAnswer::From);
            (NodeId::of_address(&address.to_string()), answer)
        });
        let listed = listed.collect();
        self.escrow.handle_listed_nodes(listed);
    }

    /// Sets the mode of the whole cluster.
    pub(crate) fn switch_sync_mode(&mut self, mode: SyncMode, limiter: &Limiter, now: Now) {
        let next = self.sync_mode.next(mode, now.wall);
        self.announce_sync_mode(self.announced_mode.adopt(next, limiter, || now.wall));
    }

    /// Merges `changes` into the runtime limits of this node, and applies and republishes them. Returns whether any was new.
    pub(crate) fn merge_limits(&mut self, changes: &LimitChanges, limiter: &Limiter, now: Now) -> bool {
        let known = self.members[&self.local_id].attributes.limits.as_deref();
        let mut known = known.cloned().unwrap_or_default();
        let has_changed = known.merge(changes, now.wall);
        if has_changed {
            limiter.amend(known.amendments(now.wall));
            self.update_local_attributes(|local| local.limits = Some(Arc::new(known)));
        }
        has_changed
    }

    fn announce_sync_mode(&mut self, announced: ModeAnnouncement) {
        self.announced_mode = announced;
        self.sync_mode = announced.set;
        self.update_local_attributes(|local| local.mode = Some(announced));
    }

    fn update_local_attributes(&mut self, change: impl FnOnce(&mut Attributes)) {
        if let Some(local) = self.members.get_mut(&self.local_id) {
            change(&mut local.attributes);
        }
    }

    /// Applies the current membership to the node. Returns the view, and whether the node adopted a new mode or new limits.
    pub(crate) fn update_cluster_view(
        &mut self,
        limiter: &Limiter,
        replication: &mut Replication,
        now: Now,
    ) -> (ClusterView, bool) {
        let sightings = self.members.iter().map(|(replica, known)| MemberReport {
            replica: replica.clone(),
            address: known.address,
            is_live: self.live_replicas.contains(replica),
            lacks_sequence_numbers: false,
            attributes: known.attributes.clone(),
        });
        let reports = sightings.collect();
        let view = self.member_table.build_cluster_view(reports, now.monotonic);
        let newer = self.announced_mode.follow(&view, limiter, || now.wall);
        if let Some(newer) = newer {
            self.announce_sync_mode(newer);
        }
        let mut has_update = newer.is_some();
        for changes in view.limits_of_others().flatten() {
            has_update |= self.merge_limits(changes, limiter, now);
        }
        limiter.set_replicas(view.replicas);
        replication.set_frame_versions(&view);
        replication.handle_membership(&view.peers, now);
        self.escrow.handle_members(view.sights(), now.wall);
        (view, has_update)
    }

    /// Runs the escrow's part of one iteration of the gossip thread.
    pub(crate) fn poll_escrow(
        &mut self,
        limiter: &Limiter,
        replication: &mut Replication,
        now: Now,
    ) -> EscrowPollResult {
        self.escrow.look_at_rules(limiter, self.sync_mode.into(), now);
        let outcome = replication.advance_escrow(&mut self.escrow, now.wall);
        EscrowPollResult {
            received_handoff_count: outcome.inherited.len(),
            has_records_to_publish: self.publish_escrow_records(),
        }
    }

    /// Starts a graceful leave.
    pub(crate) fn start_leaving(&mut self, replication: &mut Replication, now: Now) {
        self.leave_stage = LeaveStage::Leaving;
        self.escrow.leave(now.wall);
        replication.start_leaving(now);
        self.update_local_attributes(|local| local.presence = Presence::Leaving);
    }

    /// Returns whether the node may finish leaving: its counts are acknowledged, and its tokens are handed off.
    pub(crate) fn may_depart(&self, replication: &Replication) -> bool {
        self.leave_stage == LeaveStage::Leaving && replication.is_acknowledged() && self.escrow.is_settled()
    }

    /// Marks the node as having left.
    pub(crate) fn mark_departed(&mut self) {
        self.leave_stage = LeaveStage::Departed;
        self.update_local_attributes(|local| local.presence = Presence::Left);
    }

    fn publish_escrow_records(&mut self) -> bool {
        let (roster, handoff) = (self.escrow.roster_record(), self.escrow.estate_record());
        let versions = [
            roster.map_or(0, |record| record.version),
            handoff.map_or(0, |record| record.version),
        ];
        if versions == self.published_record_versions {
            return false;
        }
        let (roster, handoff) = (roster.cloned(), handoff.cloned());
        self.published_record_versions = versions;
        self.update_local_attributes(|local| {
            local.roster = roster.map(Arc::new);
            local.estate = handoff.map(Arc::new);
        });
        true
    }
}

/// Merges the newer values of `received` into `known`. Returns whether there were any.
fn merge_attributes(known: &mut Attributes, received: &Attributes) -> bool {
    let mut is_new = false;
    if known.version.is_empty() && !received.version.is_empty() {
        known.clone_from(received);
        return true;
    }
    // No scenario changes limits twice.
    if known.limits.is_none() && received.limits.is_some() {
        known.limits.clone_from(&received.limits);
        is_new = true;
    }
    let is_newer = |mode: ModeAnnouncement| known.mode.is_none_or(|known| mode.set.supersedes(known.set));
    if received.mode.is_some_and(is_newer) {
        known.mode = received.mode;
        is_new = true;
    }
    let version = |record: &Option<Arc<RosterRecord>>| record.as_ref().map_or(0, |record| record.version);
    if version(&received.roster) > version(&known.roster) {
        known.roster.clone_from(&received.roster);
        is_new = true;
    }
    let version = |record: &Option<Arc<HandoffRecord>>| record.as_ref().map_or(0, |record| record.version);
    if version(&received.estate) > version(&known.estate) {
        known.estate.clone_from(&received.estate);
        is_new = true;
    }
    if presence_order(received.presence) > presence_order(known.presence) {
        known.presence = received.presence;
        is_new = true;
    }
    is_new
}

fn presence_order(presence: Presence) -> u8 {
    match presence {
        Presence::Staying => 0,
        Presence::Leaving => 1,
        Presence::Left => 2,
    }
}
