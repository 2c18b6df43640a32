//! The handoff of a departing replica's tokens to a successor.
//!
//! Tokens exist implicitly for every key, so they cannot be granted key by key. Instead, the departing replica publishes one
//! handoff. The handoff covers its shares, grants and consumption in every open window, including those that it inherited.
//!
//! The successor owns all of these once it has received the rows involved. Ownership only determines which rows a replica sums;
//! the rows themselves do not change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use weir_rules::{KeyHash, UnixMillis, Window};

use super::safety_rules::ActiveSafetyRules;
use super::share::{Membership, rendezvous_hash};
use super::tokens::token_allowance;
use crate::replica::ReplicaId;

/// The atomic, versioned record in which a replica publishes its own handoff and acknowledges those of others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HandoffRecord {
    /// Increases with every change within one incarnation of the owner.
    pub version: u64,
    /// The handoff of the replica that publishes this record. Once it is set, that replica no longer spends, grants or inherits
    /// tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub will: Option<Handoff>,
    /// The departing replicas whose handoffs the owner has accepted. They wait for this acknowledgement.
    #[serde(default)]
    pub executed: BTreeSet<ReplicaId>,
}

/// The transfer of all tokens of a departing replica to one successor.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Handoff {
    /// The successor, which receives the tokens.
    pub heir: ReplicaId,
    /// One entry for the departing replica, and one for each replica that it inherited from.
    pub estate: Vec<HandoffEntry>,
    /// The distinct member lists under which the handed-off shares were taken. Each share in `estate` refers to a list by
    /// index.
    pub memberships: Vec<Vec<ReplicaId>>,
}

/// The shares and the final log version of one replica in a handoff.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HandoffEntry {
    /// The replica whose rows the successor takes over.
    pub replica: ReplicaId,
    /// The last version of the replica's log. The log up to this version records all tokens that the replica consumed or
    /// granted.
    pub final_version: u64,
    /// Its shares, each as a window start and an index into [`Handoff::memberships`].
    pub shares: Vec<(UnixMillis, usize)>,
}

/// The error from accepting, publishing or redirecting a handoff. The state is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum HandoffError {
    /// The record has no handoff for this replica.
    #[error("no handoff names this node as its recipient")]
    NoWill,
    /// This replica is still missing rows in which the departing replica may have consumed tokens.
    #[error("counters of {replica} are replicated only up to version {held} of {needed}")]
    Incomplete {
        /// The replica whose rows are missing.
        replica: ReplicaId,
        /// The log version received without gaps.
        held: u64,
        /// The final version of the log.
        needed: u64,
    },
    /// This replica has already published its own handoff, so tokens that it inherited now would be lost.
    #[error("this node has already published its own handoff")]
    Bequeathed,
    /// The successor may still accept the handoff, or has done so.
    #[error("the recipient may still complete the handoff")]
    Pending,
    /// The handoff is inconsistent, or exceeds the maximum size.
    #[error("malformed handoff record")]
    Malformed,
}

/// One replica's handoff state: the shares that it has inherited, and the record that it publishes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HandoffState {
    me: ReplicaId,
    local_record: HandoffRecord,
    inherited_shares: BTreeMap<ReplicaId, InheritedShares>,
    safety_rules: ActiveSafetyRules,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct InheritedShares {
    final_log_version: u64,
    memberships: Vec<Arc<Membership>>,
}

impl HandoffRecord {
    /// The maximum serialized size of a record, chosen so that it fits in one membership datagram. A larger handoff is not
    /// published, and its tokens are lost until their windows end.
    pub const BYTES_MAX: usize = 48 * 1024;

    /// Serializes the record as JSON, for a membership key-value pair.
    #[must_use]
    pub fn to_text(&self) -> String {
        serde_json::to_string(self).expect("a record has no maps, so no key can fail to serialise")
    }

    /// Parses a record, ignoring unknown fields.
    ///
    /// # Errors
    /// [`HandoffError::Malformed`] if the text is too long or not of the expected form.
    pub fn from_text(text: &str) -> Result<Self, HandoffError> {
        if text.len() > Self::BYTES_MAX {
            return Err(HandoffError::Malformed);
        }
        serde_json::from_str(text).map_err(|_| HandoffError::Malformed)
    }
}

impl HandoffState {
    /// Creates the state of `me`, with no inherited shares and no handoff.
    #[must_use]
    pub fn new(me: ReplicaId) -> Self {
        Self {
            me,
            local_record: HandoffRecord {
                version: 1,
                ..HandoffRecord::default()
            },
            inherited_shares: BTreeMap::new(),
            safety_rules: ActiveSafetyRules::ALL,
        }
    }

    /// Returns the record to publish. Its version increases with every change.
    #[must_use]
    pub fn record(&self) -> &HandoffRecord {
        &self.local_record
    }

    /// Accepts the handoff in the record of `leaver`, and returns whether anything was inherited. Accepting a handoff again has
    /// no effect. `held` returns the version up to which a replica's log was received without gaps.
    ///
    /// If the result is `true`, each row must recompute its [`HandoffState::allowance`] before it spends the inherited tokens.
    ///
    /// # Errors
    /// A [`HandoffError`]. After `Incomplete`, a retry succeeds once the missing rows have arrived.
    pub fn execute(
        &mut self,
        leaver: &ReplicaId,
        record: &HandoffRecord,
        held: impl Fn(&ReplicaId) -> u64,
    ) -> Result<bool, HandoffError> {
        let handoff = record.will.as_ref().filter(|handoff| handoff.heir == self.me);
        let handoff = handoff.ok_or(HandoffError::NoWill)?;
        if self.local_record.executed.contains(leaver) {
            return Ok(false);
        }
        if self.local_record.will.is_some() {
            return Err(HandoffError::Bequeathed);
        }
        let entries = handoff.entries().ok_or(HandoffError::Malformed)?;
        if !entries.contains_key(leaver) || entries.contains_key(&self.me) {
            return Err(HandoffError::Malformed);
        }
        for (replica, part) in &entries {
            let (held, needed) = (held(replica), part.final_log_version);
            if held < needed && self.safety_rules.get().wait_for_leaver_log {
                return Err(HandoffError::Incomplete {
                    replica: replica.clone(),
                    held,
                    needed,
                });
            }
        }
        for (replica, part) in entries {
            self.inherited_shares.entry(replica).or_insert(part);
        }
        self.local_record.executed.insert(leaver.clone());
        self.local_record.version += 1;
        Ok(true)
    }

    /// Publishes a handoff of all tokens to `successor`. After this call, this replica must neither admit hits nor grant tokens
    /// in bounded rows.
    ///
    /// - `final_version` must be the last version of this replica's log, after all bounded rows were released.
    /// - `taken` lists the memberships under which this replica took shares.
    /// - `is_open` selects the shares to include, by window start. It must return `true`, and the rows must be retained, for as
    ///   long as any successor can spend in the window.
    /// - `has_rows` returns `false` for a predecessor that consumed nothing in the open windows. The successor then does not
    ///   need that predecessor's log, which may no longer exist.
    ///
    /// # Errors
    /// [`HandoffError::Bequeathed`] if there is a handoff already, [`HandoffError::Malformed`] if it would be too large to
    /// publish.
    pub fn bequeath<'a>(
        &mut self,
        successor: &ReplicaId,
        final_version: u64,
        taken: impl IntoIterator<Item = &'a Arc<Membership>>,
        is_open: impl Fn(UnixMillis) -> bool,
        has_rows: impl Fn(&ReplicaId) -> bool,
    ) -> Result<(), HandoffError> {
        if self.local_record.will.is_some() {
            return Err(HandoffError::Bequeathed);
        }
        let mut handoff = Handoff {
            heir: successor.clone(),
            estate: Vec::new(),
            memberships: Vec::new(),
        };
        let open = |membership: &&'a Arc<Membership>| is_open(membership.start());
        handoff.add_replica_shares(&self.me, final_version, taken.into_iter().filter(open));
        for (replica, part) in &self.inherited_shares {
            let shares = part.memberships.iter().filter(|share| is_open(share.start()));
            let mut shares = shares.peekable();
            match (has_rows(replica), shares.peek()) {
                (false, None) => {}
                (false, Some(_)) => handoff.add_replica_shares(replica, 0, shares),
                (true, _) => handoff.add_replica_shares(replica, part.final_log_version, shares),
            }
        }
        let record = HandoffRecord {
            will: Some(handoff),
            version: self.local_record.version + 1,
            ..self.local_record.clone()
        };
        if record.to_text().len() > HandoffRecord::BYTES_MAX {
            return Err(HandoffError::Malformed);
        }
        self.local_record = record;
        Ok(())
    }

    /// Updates the published handoff so that the successor no longer waits for the logs of predecessors that have no rows left,
    /// according to `has_rows`. A predecessor's rows may expire while the successor is still waiting for its log.
    pub fn ease(&mut self, has_rows: impl Fn(&ReplicaId) -> bool) {
        let Some(handoff) = &mut self.local_record.will else {
            return;
        };
        let mut is_changed = false;
        for entry in &mut handoff.estate {
            if entry.replica != self.me && entry.final_version > 0 && !has_rows(&entry.replica) {
                entry.final_version = 0;
                is_changed = true;
            }
        }
        self.local_record.version += u64::from(is_changed);
    }

    /// Redirects the handoff to `successor` if the original successor can never accept it.
    ///
    /// `first` is the original successor's record. It must show that the original successor is leaving and has not accepted the
    /// handoff. A successor that is only unreachable is not replaced, because it may have accepted the handoff.
    ///
    /// # Errors
    /// [`HandoffError::NoWill`] if there is no handoff, [`HandoffError::Pending`] while the original successor may own the
    /// tokens.
    pub fn revise(&mut self, first: &HandoffRecord, successor: &ReplicaId) -> Result<(), HandoffError> {
        let is_safe = first.will.is_some() && !first.executed.contains(&self.me);
        let is_safe = is_safe || !self.safety_rules.get().safe_handoff_redirect;
        let handoff = self.local_record.will.as_mut().ok_or(HandoffError::NoWill)?;
        if !is_safe {
            return Err(HandoffError::Pending);
        }
        handoff.heir = successor.clone();
        self.local_record.version += 1;
        Ok(())
    }

    /// Returns whether the successor's record acknowledges the handoff. This replica may stop only after that, because until
    /// then it may hold the only copy of its rows.
    #[must_use]
    pub fn is_executed(&self, successor: &HandoffRecord) -> bool {
        successor.executed.contains(&self.me) || !self.safety_rules.get().wait_for_handoff_ack
    }

    /// Returns the memberships of the inherited shares.
    pub fn memberships(&self) -> impl Iterator<Item = &Arc<Membership>> {
        self.inherited_shares.values().flat_map(|part| &part.memberships)
    }

    /// Returns the replicas whose rows this one has taken over. Grants to them count as grants to this replica.
    pub fn inherited(&self) -> impl Iterator<Item = &ReplicaId> {
        self.inherited_shares.keys()
    }

    /// Returns the total tokens that this replica may consume for one key and window. The total is the sum of its own and
    /// inherited shares, plus the grants to it and its predecessors, minus the tokens that its predecessors consumed.
    ///
    /// `taken` is the membership under which this replica took its own share. `received` and `consumed` return a replica's
    /// totals in the stored rows.
    #[must_use]
    pub fn allowance(
        &self,
        (limit, key, window): (u64, KeyHash, Window),
        taken: Option<&Membership>,
        received: impl Fn(&ReplicaId) -> u64,
        consumed: impl Fn(&ReplicaId) -> u64,
    ) -> u64 {
        let memberships = self.memberships().map(Arc::as_ref).chain(taken);
        let shares = memberships.map(|membership| membership.share(limit, key, window));
        let grants = self.inherited().chain([&self.me]).map(received);
        let share_total = shares.fold(0, u64::saturating_add);
        token_allowance(share_total, grants, self.inherited().map(consumed))
    }

    /// Drops the inherited shares of expired windows. Then drops the predecessors that have neither shares nor rows left.
    ///
    /// A share is kept if its window start is in `open`. It is also kept if its window starts after `clock`, which happens if
    /// the departed replica's clock was ahead.
    pub fn retain(&mut self, open: &[UnixMillis], clock: UnixMillis, has_rows: impl Fn(&ReplicaId) -> bool) {
        self.inherited_shares.retain(|replica, part| {
            part.memberships
                .retain(|membership| open.contains(&membership.start()) || membership.start() > clock);
            !part.memberships.is_empty() || has_rows(replica)
        });
    }

    /// Drops the handoff acknowledgement of each departed replica for which `known` is false and no inherited state remains. No
    /// node waits for such an acknowledgement, and accepting the handoff again would add no tokens.
    pub fn forget_executed(&mut self, known: impl Fn(&ReplicaId) -> bool) {
        let before = self.local_record.executed.len();
        let inherited = &self.inherited_shares;
        let is_needed = |leaver: &ReplicaId| known(leaver) || inherited.contains_key(leaver);
        self.local_record.executed.retain(is_needed);
        self.local_record.version += u64::from(self.local_record.executed.len() != before);
    }

    #[cfg(test)]
    pub(super) fn with_safety_rules(mut self, rules: impl Into<ActiveSafetyRules>) -> Self {
        self.safety_rules = rules.into();
        self
    }
}

impl Handoff {
    fn add_replica_shares<'a>(
        &mut self,
        replica: &ReplicaId,
        final_version: u64,
        taken: impl IntoIterator<Item = &'a Arc<Membership>>,
    ) {
        let shares = taken.into_iter().map(|membership| {
            let members: Vec<_> = membership.members().cloned().collect();
            let known = self.memberships.iter().position(|other| *other == members);
            let index = known.unwrap_or_else(|| {
                self.memberships.push(members);
                self.memberships.len() - 1
            });
            (membership.start(), index)
        });
        let shares = shares.collect();
        self.estate.push(HandoffEntry {
            replica: replica.clone(),
            final_version,
            shares,
        });
    }

    /// Validates the entries and indexes them by replica. Returns `None` if a membership index is out of range, a replica is
    /// not a member of its share's membership, or a replica is listed twice.
    fn entries(&self) -> Option<BTreeMap<ReplicaId, InheritedShares>> {
        let mut entries = BTreeMap::new();
        for entry in &self.estate {
            let share = |(start, index): &(UnixMillis, usize)| {
                let members = self.memberships.get(*index)?.iter().cloned();
                Membership::try_new(*start, &entry.replica, members).map(Arc::new)
            };
            let shares = entry.shares.iter().map(share).collect::<Option<_>>()?;
            let part = InheritedShares {
                final_log_version: entry.final_version,
                memberships: shares,
            };
            if entries.insert(entry.replica.clone(), part).is_some() {
                return None;
            }
        }
        Some(entries)
    }
}

/// Chooses the successor of `leaver` by rendezvous hashing, which spreads handoffs over the nodes. The `candidates` must be
/// alive, not leaving, and without a handoff of their own.
pub fn choose_successor<'a>(
    leaver: &ReplicaId,
    candidates: impl IntoIterator<Item = &'a ReplicaId>,
) -> Option<&'a ReplicaId> {
    let is_on_other_node = |candidate: &&ReplicaId| candidate.node != leaver.node;
    let others = candidates.into_iter().filter(is_on_other_node);
    others.max_by_key(|candidate| (rendezvous_hash(leaver, candidate), *candidate))
}

#[cfg(test)]
mod tests;
