//! The members as the escrow sees them: their announced sync modes, and the candidates for a handoff.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{SyncMode, UnixMillis};

use super::super::record::RosterRecord;
use super::super::roster::Roster;
use super::modes::{AnnouncedMode, ModeHistory};
use crate::bounded::handoff::{HandoffRecord, choose_successor};
use crate::replica::ReplicaId;

/// How long a leaver waits for one who may inherit to be called alive: the failure detector takes some heartbeats
/// for that, and a share may be taken before. Less than the three seconds that a node has for its will.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(2);

/// One replica as membership shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberInfo {
    /// Who.
    pub replica: ReplicaId,
    /// Its gossip socket, which it shares with nobody.
    pub address: SocketAddr,
    /// Membership calls it alive.
    pub live: bool,
    /// It said goodbye: it counts nothing any more.
    pub has_left: bool,
    /// The cluster-wide mode that it says it decides by.
    pub mode: Option<AnnouncedMode>,
    /// The newest roster record heard of it.
    pub roster: Option<Arc<RosterRecord>>,
    /// The newest estate record heard of it.
    pub estate: Option<Arc<HandoffRecord>>,
}

impl MemberInfo {
    /// It published that it leaves.
    pub(super) fn is_leaving(&self) -> bool {
        let record = self.roster.as_ref();
        record.is_some_and(|record| record.leaving_at.is_some())
    }
}

/// Every replica in sight.
#[derive(Debug)]
pub(super) struct MemberTable {
    me: ReplicaId,
    members: Vec<MemberInfo>,
    /// Where those were seen who are counted: membership forgets a dead node sooner than a node may need to return.
    addresses: BTreeMap<ReplicaId, SocketAddr>,
    modes: BTreeMap<ReplicaId, ModeHistory>,
    /// How many wills each member is known to have executed.
    handoff_counts: BTreeMap<ReplicaId, usize>,
}

impl MemberTable {
    /// Nobody but `me`, which announces `mode`.
    pub(super) fn new(me: ReplicaId, mode: AnnouncedMode) -> Self {
        Self {
            members: Vec::new(),
            addresses: BTreeMap::new(),
            modes: BTreeMap::from([(me.clone(), ModeHistory::new(mode))]),
            handoff_counts: BTreeMap::new(),
            me,
        }
    }

    /// Every replica that membership knows, this one included.
    pub(super) fn replace(&mut self, members: Vec<MemberInfo>) {
        self.members = members;
    }

    /// Remembers what those in sight said, where they are, and where others met those who are gone.
    pub(super) fn record_announcements(&mut self) {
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

    /// Forgets those whom the roster does not know any more.
    pub(super) fn forget_unknown(&mut self, roster: &Roster) {
        let is_known = |replica: &ReplicaId| *replica == self.me || roster.is_known(replica);
        self.modes.retain(|replica, _| is_known(replica));
        self.addresses.retain(|replica, _| is_known(replica));
    }

    /// Everybody in sight.
    pub(super) fn all(&self) -> impl Iterator<Item = &MemberInfo> {
        self.members.iter()
    }

    /// Everybody in sight but this node.
    pub(super) fn others(&self) -> impl Iterator<Item = &MemberInfo> {
        self.all().filter(|info| info.replica != self.me)
    }

    /// Those whom membership calls alive.
    pub(super) fn live(&self) -> BTreeSet<&ReplicaId> {
        let live = self.all().filter(|info| info.live);
        live.map(|info| &info.replica).collect()
    }

    /// How `replica` is seen.
    pub(super) fn get(&self, replica: &ReplicaId) -> Option<&MemberInfo> {
        self.all().find(|info| info.replica == *replica)
    }

    /// Where `replica` was met.
    pub(super) fn address_of(&self, replica: &ReplicaId) -> Option<SocketAddr> {
        self.addresses.get(replica).copied()
    }

    /// By which mode `member` decides windows that start at `start`, as far as it said.
    pub(super) fn mode_of(&self, member: &ReplicaId, start: UnixMillis) -> Option<SyncMode> {
        self.modes.get(member).and_then(|modes| modes.at(start))
    }

    /// Former lives of nodes that are back at the same address: no two processes have one socket, so these have
    /// stopped.
    pub(super) fn superseded(&self) -> impl Iterator<Item = &ReplicaId> {
        let newest: BTreeMap<_, _> = self
            .addresses
            .iter()
            .map(|(replica, address)| ((&replica.node, address), replica.generation))
            .collect();
        let is_older = move |(replica, address): &(&ReplicaId, &SocketAddr)| {
            let latest = newest.get(&(&replica.node, *address));
            latest.is_some_and(|latest| *latest > replica.generation)
        };
        self.addresses
            .iter()
            .filter(is_older)
            .map(|(replica, _)| replica)
    }

    /// Those who have inherited since the last call.
    pub(super) fn take_successors(&mut self) -> Vec<ReplicaId> {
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

    /// Who is to inherit, `except` for one who cannot: of those that took shares before if there are any, else of
    /// those that only joined, as after an update that has replaced everybody else within one window.
    pub(super) fn successor(&self, except: Option<&ReplicaId>) -> Option<ReplicaId> {
        let among = |active| {
            let candidates = self.all().filter(|info| self.is_candidate(info, active));
            let candidates = candidates.map(|info| &info.replica);
            choose_successor(&self.me, candidates.filter(|replica| Some(*replica) != except))
        };
        among(true).or_else(|| among(false)).cloned()
    }

    /// Whether one who could inherit has been out of reach for a moment only, or was not called alive yet.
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

    fn is_candidate(&self, info: &MemberInfo, active: bool) -> bool {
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
