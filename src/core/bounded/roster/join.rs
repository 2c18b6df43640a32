//! The start of a replica with `min_roster: all`. It takes no share until it has joined, which proves that it knows every
//! replica that may hold one (`docs/internals/bounded.md`, Lemma 3).

use std::collections::{BTreeMap, BTreeSet};

use weir_rules::UnixMillis;

use super::{Roster, RosterConfig, boot_time};
use crate::bounded::ineligibility::NoShareReason;
use crate::replica::{Generation, NodeId, ReplicaId};

/// The other nodes that seeds and DNS names list, by [`NodeId::of_address`].
pub type ListedNodes = BTreeMap<NodeId, ListedAnswer>;

/// What is known about the node at a listed address.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ListedAnswer {
    /// Nothing has answered.
    Silent,
    /// A node answers, but no replica publishes the address, as behind NAT.
    Unidentified,
    /// The last replica that had the address.
    From(ReplicaId),
}

/// The listed nodes, and how long each has been absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Listing {
    nodes: ListedNodes,
    /// The listed addresses at which no live member is known, and since when.
    absent_since: BTreeMap<NodeId, UnixMillis>,
    /// The listed addresses that an operator has forgotten.
    forgotten: BTreeSet<NodeId>,
}

impl Listing {
    /// Returns whether discovery lists no other node.
    pub(super) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }
}

impl RosterConfig {
    /// The value of `min_roster` that requires every listed node.
    #[doc(hidden)]
    pub const ALL_NODES: usize = usize::MAX;
}

impl Roster {
    /// Replaces the other nodes that seeds and DNS names list.
    pub(in crate::bounded) fn handle_listed_nodes(&mut self, nodes: ListedNodes) {
        self.listing
            .forgotten
            .retain(|address| nodes.contains_key(address));
        self.listing.nodes = nodes;
    }

    /// Stops waiting for the listed node at `address`, whose process must have stopped. Returns its stand-in, if this replica
    /// was waiting for it.
    pub(in crate::bounded) fn forget_listed_node(&mut self, address: &NodeId) -> Option<ReplicaId> {
        let (stand_in, _) = self.awaited_nodes().find(|(it, _)| it.node == *address)?;
        self.listing.forgotten.insert(address.clone());
        Some(stand_in)
    }

    /// Returns a stand-in for each listed node that this replica waits for, and since when.
    pub(in crate::bounded) fn awaited_nodes(&self) -> impl Iterator<Item = (ReplicaId, UnixMillis)> {
        let is_waiting = self.is_joining() && self.first_window_of_group().is_none();
        let is_overdue = |since: UnixMillis| {
            let timeout = self.config.forget_after;
            timeout.is_some_and(|timeout| since.plus(timeout) <= self.latest_time)
        };
        let absent = self.listing.absent_since.iter().filter(move |(address, since)| {
            is_waiting && !is_overdue(**since) && !self.listing.forgotten.contains(address)
        });
        absent.map(|(address, since)| {
            let (node, generation) = (address.clone(), Generation(0));
            (ReplicaId { node, generation }, *since)
        })
    }

    pub(super) fn requires_all_nodes(&self) -> bool {
        self.config.min_roster == RosterConfig::ALL_NODES
    }

    /// Joins, unless this replica has done so or does not need to.
    ///
    /// # Errors
    /// What the replica is waiting for.
    pub(super) fn try_join(&mut self) -> Result<(), NoShareReason> {
        if !self.is_joining() {
            return Ok(());
        }
        self.update_absent_nodes();
        self.check_members_agree()?;
        let too_early = match self.first_window_of_group() {
            Some(time) => time,
            None => {
                self.check_listed_nodes_present()?;
                // Replicas that no member has heard of may have taken shares until now.
                self.latest_time.plus(self.config.skew)
            }
        };
        self.update_local_record(self.latest_time, |roster| {
            roster.local_record.mark_joined(&roster.me, too_early);
        });
        Ok(())
    }

    fn is_joining(&self) -> bool {
        self.requires_all_nodes() && !self.local_record.has_joined(&self.me)
    }

    /// Returns the time after which the group takes shares, if a member has joined.
    fn first_window_of_group(&self) -> Option<UnixMillis> {
        let own_entry = |member| {
            let record = self.peer_records.get(member)?;
            record.members.get(member).filter(|_| record.has_joined(member))
        };
        self.local_record
            .members
            .keys()
            .filter_map(own_entry)
            .min()
            .copied()
    }

    /// Checks that the record of every member lists exactly this replica's members. All of them then ran at the same time.
    fn check_members_agree(&self) -> Result<(), NoShareReason> {
        let members = &self.local_record.members;
        for member in members.keys().filter(|member| **member != self.me) {
            let since = self.dead_members.get(member).copied();
            let Some(record) = self.peer_records.get(member) else {
                let member = member.clone();
                return Err(NoShareReason::Missing { member, since });
            };
            let agrees = match self.rules.get().require_agreement_to_join {
                true => record.members.keys().eq(members.keys()),
                false => record.members.contains_key(&self.me),
            };
            if !agrees {
                let member = member.clone();
                return Err(NoShareReason::Unlisted { member, since });
            }
        }
        Ok(())
    }

    fn check_listed_nodes_present(&self) -> Result<(), NoShareReason> {
        if !self.rules.get().require_min_roster {
            return Ok(());
        }
        if let Some((member, since)) = self.awaited_nodes().next() {
            let since = Some(since);
            return Err(NoShareReason::Missing { member, since });
        }
        let until = boot_time(self.me.generation).plus(self.config.listen);
        let is_listening = self.local_record.members.len() == 1 && self.latest_time < until;
        if is_listening {
            return Err(NoShareReason::Listening { until });
        }
        Ok(())
    }

    fn update_absent_nodes(&mut self) {
        let listed = || self.listing.nodes.iter();
        let peers = self.local_record.members.keys();
        let live =
            BTreeSet::from_iter(peers.filter(|it| **it != self.me && !self.dead_members.contains_key(it)));
        let identified = BTreeSet::from_iter(listed().filter_map(|(_, answer)| match answer {
            ListedAnswer::From(replica) => Some(replica),
            ListedAnswer::Silent | ListedAnswer::Unidentified => None,
        }));
        // An answer can arrive before the record of its sender, so each needs a member of its own.
        let mut unlisted_members = live.difference(&identified);
        let absent = listed().filter(|(_, answer)| match answer {
            ListedAnswer::Silent => true,
            ListedAnswer::Unidentified => unlisted_members.next().is_none(),
            ListedAnswer::From(replica) => !live.contains(replica),
        });
        let absent = absent.map(|(address, _)| {
            let since = self.listing.absent_since.get(address).copied();
            (address.clone(), since.unwrap_or(self.latest_time))
        });
        self.listing.absent_since = absent.collect();
    }
}

#[cfg(test)]
mod tests;
