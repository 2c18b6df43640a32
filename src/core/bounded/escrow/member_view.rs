//! The members as the escrow sees them: their announced sync modes, and the candidates for a handoff.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{SyncMode, UnixMillis};

use super::super::record::RosterRecord;
use super::super::roster::Roster;
use super::modes::{AnnouncedMode, Modes};
use crate::bounded::handoff::{EstateRecord, heir};
use crate::replica::ReplicaId;

/// How long a leaver waits for one who may inherit to be called alive: the failure detector takes some heartbeats
/// for that, and a share may be taken before. Less than the three seconds that a node has for its will.
const HEIR_PATIENCE: Duration = Duration::from_secs(2);

/// One replica as membership shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sight {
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
    pub estate: Option<Arc<EstateRecord>>,
}

impl Sight {
    /// It published that it leaves.
    pub(super) fn is_marked(&self) -> bool {
        let record = self.roster.as_ref();
        record.is_some_and(|record| record.leaving_at.is_some())
    }
}

/// Every replica in sight.
#[derive(Debug)]
pub(super) struct Sights {
    me: ReplicaId,
    seen: Vec<Sight>,
    /// Where those were seen who are counted: membership forgets a dead node sooner than a node may need to return.
    addresses: BTreeMap<ReplicaId, SocketAddr>,
    modes: BTreeMap<ReplicaId, Modes>,
    /// How many wills each member is known to have executed.
    executed: BTreeMap<ReplicaId, usize>,
}

impl Sights {
    /// Nobody but `me`, which announces `mode`.
    pub(super) fn new(me: ReplicaId, mode: AnnouncedMode) -> Self {
        Self {
            seen: Vec::new(),
            addresses: BTreeMap::new(),
            modes: BTreeMap::from([(me.clone(), Modes::new(mode))]),
            executed: BTreeMap::new(),
            me,
        }
    }

    /// Every replica that membership knows, this one included.
    pub(super) fn replace(&mut self, seen: Vec<Sight>) {
        self.seen = seen;
    }

    /// Remembers what those in sight said, where they are, and where others met those who are gone.
    pub(super) fn remember(&mut self) {
        let told = self.seen.iter().filter_map(|sight| sight.roster.as_ref());
        for (replica, address) in told.flat_map(|record| &record.addresses) {
            self.addresses.entry(replica.clone()).or_insert(*address);
        }
        for sight in &self.seen {
            self.addresses.insert(sight.replica.clone(), sight.address);
            if let Some(mode) = sight.mode {
                let modes = self.modes.entry(sight.replica.clone());
                modes.or_insert_with(|| Modes::new(mode)).note(mode);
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
    pub(super) fn all(&self) -> impl Iterator<Item = &Sight> {
        self.seen.iter()
    }

    /// Everybody in sight but this node.
    pub(super) fn others(&self) -> impl Iterator<Item = &Sight> {
        self.all().filter(|sight| sight.replica != self.me)
    }

    /// Those whom membership calls alive.
    pub(super) fn live(&self) -> BTreeSet<&ReplicaId> {
        let live = self.all().filter(|sight| sight.live);
        live.map(|sight| &sight.replica).collect()
    }

    /// How `replica` is seen.
    pub(super) fn of(&self, replica: &ReplicaId) -> Option<&Sight> {
        self.all().find(|sight| sight.replica == *replica)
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
    pub(super) fn replaced(&self) -> impl Iterator<Item = &ReplicaId> {
        let newest: BTreeMap<_, _> = self
            .addresses
            .iter()
            .map(|(replica, address)| ((&replica.node, address), replica.generation))
            .collect();
        let is_former = move |(replica, address): &(&ReplicaId, &SocketAddr)| {
            let latest = newest.get(&(&replica.node, *address));
            latest.is_some_and(|latest| *latest > replica.generation)
        };
        self.addresses
            .iter()
            .filter(is_former)
            .map(|(replica, _)| replica)
    }

    /// Those who have inherited since the last call.
    pub(super) fn take_new_heirs(&mut self) -> Vec<ReplicaId> {
        let mut heirs = Vec::new();
        for sight in self.seen.iter().filter(|sight| sight.replica != self.me) {
            let executed = sight.estate.as_ref().map_or(0, |record| record.executed.len());
            if executed == 0 {
                continue;
            }
            let known = self.executed.entry(sight.replica.clone()).or_default();
            if executed > *known {
                heirs.push(sight.replica.clone());
            }
            *known = executed;
        }
        let seen = &self.seen;
        self.executed
            .retain(|replica, _| seen.iter().any(|sight| sight.replica == *replica));
        heirs
    }

    /// Who is to inherit, `except` for one who cannot: of those that took shares before if there are any, else of
    /// those that only joined, as after an update that has replaced everybody else within one window.
    pub(super) fn heir(&self, except: Option<&ReplicaId>) -> Option<ReplicaId> {
        let among = |active| {
            let candidates = self.all().filter(|sight| self.may_inherit(sight, active));
            let candidates = candidates.map(|sight| &sight.replica);
            heir(&self.me, candidates.filter(|replica| Some(*replica) != except))
        };
        among(true).or_else(|| among(false)).cloned()
    }

    /// Whether one who could inherit has been out of reach for a moment only, or was not called alive yet.
    pub(super) fn expect_heir(&self, roster: &Roster, now: UnixMillis) -> bool {
        let unheard = |sight: &Sight| {
            let mut members = roster.members();
            let member = members.find(|member| member.replica == sight.replica);
            let dead_since = member.and_then(|member| member.dead_since);
            dead_since.is_some_and(|since| since.plus(HEIR_PATIENCE) > now)
        };
        let mut staying = self.all().filter(|sight| self.stays(sight));
        staying.any(unheard)
    }

    fn may_inherit(&self, sight: &Sight, active: bool) -> bool {
        let record = sight.roster.as_ref();
        let is_such = record.is_some_and(|record| record.active == active);
        sight.live && is_such && self.stays(sight)
    }

    fn stays(&self, sight: &Sight) -> bool {
        let is_heard = sight.roster.is_some();
        let has_will = sight.estate.as_ref().is_some_and(|record| record.will.is_some());
        let is_other = sight.replica.node != self.me.node;
        is_heard && !sight.is_marked() && !sight.has_left && !has_will && is_other
    }
}
