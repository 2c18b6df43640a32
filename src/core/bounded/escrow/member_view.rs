//! The cluster members that bounded mode knows, with their announced sync modes. Also chooses the successor for a token
//! handoff.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{SyncMode, UnixMillis};

use super::super::record::RosterRecord;
use super::super::roster::Roster;
use super::modes::{AnnouncedMode, ModeHistory};
use crate::bounded::handoff::{HandoffRecord, choose_successor};
use crate::replica::{Generation, ReplicaId};

/// How long a departing node waits for a possible successor to be reported alive. The failure detector needs a few heartbeats
/// to report a peer alive, and a share can be taken sooner than that. The wait is shorter than the three seconds that a node
/// has for its handoff.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(2);

/// The state of one replica, as reported by the membership protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberInfo {
    /// The replica's ID.
    pub replica: ReplicaId,
    /// The replica's gossip address. No other running process can have the same address.
    pub address: SocketAddr,
    /// Whether the failure detector considers it alive.
    pub live: bool,
    /// Whether it has announced its shutdown, after which it counts no more hits.
    pub has_left: bool,
    /// The cluster-wide sync mode that it has announced.
    pub mode: Option<AnnouncedMode>,
    /// The newest roster record received from it.
    pub roster: Option<Arc<RosterRecord>>,
    /// The newest handoff record received from it.
    pub estate: Option<Arc<HandoffRecord>>,
}

impl MemberInfo {
    /// Returns whether its roster record announces that it is leaving.
    pub(super) fn is_leaving(&self) -> bool {
        let record = self.roster.as_ref();
        record.is_some_and(|record| record.leaving_at.is_some())
    }
}

/// All replicas that membership reports, with their remembered addresses and sync modes.
#[derive(Debug)]
pub(super) struct MemberTable {
    me: ReplicaId,
    members: Vec<MemberInfo>,
    /// The last known addresses of roster members. They are kept here because the membership protocol may forget a dead node
    /// before the node returns.
    addresses: BTreeMap<ReplicaId, SocketAddr>,
    modes: BTreeMap<ReplicaId, ModeHistory>,
    /// The number of handoffs that each member is known to have accepted.
    handoff_counts: BTreeMap<ReplicaId, usize>,
}

impl MemberTable {
    /// Creates a table that knows only the local replica `me`, which announces `mode`.
    pub(super) fn new(me: ReplicaId, mode: AnnouncedMode) -> Self {
        Self {
            members: Vec::new(),
            addresses: BTreeMap::new(),
            modes: BTreeMap::from([(me.clone(), ModeHistory::new(mode))]),
            handoff_counts: BTreeMap::new(),
            me,
        }
    }

    /// Replaces the members with `members`: every replica that membership knows, including this one.
    pub(super) fn replace(&mut self, members: Vec<MemberInfo>) {
        self.members = members;
    }

    /// Records each member's announced sync mode and address. Also records the addresses of dead members that are listed in the
    /// members' roster records.
    pub(super) fn record_modes_and_addresses(&mut self) {
        let records = self.members.iter().filter_map(|info| info.roster.as_ref());
        for (replica, address) in records.flat_map(|record| &record.addresses) {
            self.addresses.entry(replica.clone()).or_insert(*address);
        }
        for info in &self.members {
            self.addresses.insert(info.replica.clone(), info.address);
            if let Some(mode) = info.mode {
                let modes = self.modes.entry(info.replica.clone());
                modes.or_insert_with(|| ModeHistory::new(mode)).record(mode);
            }
        }
    }

    /// Drops the modes and addresses of replicas that are no longer in `roster`.
    pub(super) fn retain_roster_members(&mut self, roster: &Roster) {
        let is_known = |replica: &ReplicaId| *replica == self.me || roster.is_known(replica);
        self.modes.retain(|replica, _| is_known(replica));
        self.addresses.retain(|replica, _| is_known(replica));
    }

    /// Returns all members.
    pub(super) fn all(&self) -> impl Iterator<Item = &MemberInfo> {
        self.members.iter()
    }

    /// Returns all members except this replica.
    pub(super) fn others(&self) -> impl Iterator<Item = &MemberInfo> {
        self.all().filter(|info| info.replica != self.me)
    }

    /// Returns the replicas that the failure detector considers alive.
    pub(super) fn live_replicas(&self) -> BTreeSet<&ReplicaId> {
        let live = self.all().filter(|info| info.live);
        live.map(|info| &info.replica).collect()
    }

    /// Returns the state of `replica`, if membership knows it.
    pub(super) fn get(&self, replica: &ReplicaId) -> Option<&MemberInfo> {
        self.all().find(|info| info.replica == *replica)
    }

    /// Returns the last known address of `replica`.
    pub(super) fn address_of(&self, replica: &ReplicaId) -> Option<SocketAddr> {
        self.addresses.get(replica).copied()
    }

    /// Returns the sync mode that `member` has announced for windows that start at `start`, if known.
    pub(super) fn mode_of(&self, member: &ReplicaId, start: UnixMillis) -> Option<SyncMode> {
        self.modes.get(member).and_then(|modes| modes.mode_at(start))
    }

    /// Returns the replicas that have a newer incarnation at the same address, each with that generation. Only one of the two
    /// can be running, because two processes cannot share a socket.
    pub(super) fn superseded_replicas(&self) -> impl Iterator<Item = (&ReplicaId, Generation)> {
        let newest = self.addresses.iter();
        let newest = newest.map(|(replica, address)| ((&replica.node, address), replica.generation));
        let newest: BTreeMap<_, _> = newest.collect();
        self.addresses.iter().filter_map(move |(replica, address)| {
            let latest = *newest.get(&(&replica.node, address))?;
            (latest > replica.generation).then_some((replica, latest))
        })
    }

    /// Returns the peers that have accepted a handoff since the last call.
    pub(super) fn take_new_successors(&mut self) -> Vec<ReplicaId> {
        let mut successors = Vec::new();
        for info in self.members.iter().filter(|info| info.replica != self.me) {
            let count = info.estate.as_ref().map_or(0, |record| record.executed.len());
            if count == 0 {
                continue;
            }
            let known = self.handoff_counts.entry(info.replica.clone()).or_default();
            if count > *known {
                successors.push(info.replica.clone());
            }
            *known = count;
        }
        let members = &self.members;
        self.handoff_counts
            .retain(|replica, _| members.iter().any(|info| info.replica == *replica));
        successors
    }

    /// Chooses the successor that receives this node's tokens, excluding `except`. Prefers members that have taken a share.
    /// Falls back to new members, because a rolling update can replace all other nodes within one window.
    pub(super) fn choose_successor(&self, except: Option<&ReplicaId>) -> Option<ReplicaId> {
        let among = |active| {
            let is_candidate = |info: &&MemberInfo| self.is_successor_candidate(info, active);
            let candidates = self.all().filter(is_candidate).map(|info| &info.replica);
            choose_successor(&self.me, candidates.filter(|replica| Some(*replica) != except))
        };
        among(true).or_else(|| among(false)).cloned()
    }

    /// Returns whether a possible successor has been unreachable only briefly, or has not been reported alive yet.
    pub(super) fn expects_successor(&self, roster: &Roster, now: UnixMillis) -> bool {
        let recently_dead = |info: &MemberInfo| {
            let mut statuses = roster.members();
            let member = statuses.find(|member| member.replica == info.replica);
            let dead_since = member.and_then(|member| member.dead_since);
            dead_since.is_some_and(|since| since.plus(SUCCESSOR_WAIT) > now)
        };
        let mut staying = self.all().filter(|info| self.is_staying(info));
        staying.any(recently_dead)
    }

    fn is_successor_candidate(&self, info: &MemberInfo, active: bool) -> bool {
        let record = info.roster.as_ref();
        let is_match = record.is_some_and(|record| record.active == active);
        info.live && is_match && self.is_staying(info)
    }

    fn is_staying(&self, info: &MemberInfo) -> bool {
        let has_record = info.roster.is_some();
        let has_handoff = info.estate.as_ref().is_some_and(|record| record.will.is_some());
        let is_other = info.replica.node != self.me.node;
        has_record && !info.is_leaving() && !info.has_left && !has_handoff && is_other
    }
}
