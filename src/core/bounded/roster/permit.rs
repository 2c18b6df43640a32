//! The conditions under which a replica may take its share of a window.

use std::collections::BTreeSet;
use std::time::Duration;

use weir_rules::UnixMillis;

use super::{Roster, StopReason, TRACKED_WINDOW_STARTS_MAX, boot_time};
use crate::bounded::ineligibility::NoShareReason;
use crate::replica::ReplicaId;

/// The checks, in the order in which their errors are reported.
impl Roster {
    pub(super) fn check_window_decidable(&self, start: UnixMillis) -> Result<(), NoShareReason> {
        match self.stop_reason.filter(|_| self.rules.get().stop_shares_on_leave) {
            Some(StopReason::Leaving) => return Err(NoShareReason::Leaving),
            Some(StopReason::Superseded) => return Err(NoShareReason::Superseded),
            Some(StopReason::Forgotten) => return Err(NoShareReason::Forgotten),
            None => {}
        }
        if start > self.latest_time {
            return Err(NoShareReason::NotStarted);
        }
        let is_dropped = start <= self.pruned_at && !self.undecided_window_starts.contains(&start);
        if is_dropped || self.decided_memberships.len() >= TRACKED_WINDOW_STARTS_MAX {
            return Err(NoShareReason::TooLate);
        }
        if self.full {
            Err(NoShareReason::Full)
        } else {
            Ok(())
        }
    }

    /// Checks that the window starts after this replica's start time plus the maximum clock skew. Replicas that stopped before
    /// this replica started cannot have spent tokens in such a window. Joining a new group postpones that time.
    pub(super) fn check_booted_before_window(&self, start: UnixMillis) -> Result<(), NoShareReason> {
        let after = boot_time(self.me.generation).plus(self.skew_after_boot());
        let own_entry = self.local_record.members.get(&self.me);
        let after = own_entry.map_or(after, |time| after.max(*time));
        if start > after {
            Ok(())
        } else {
            Err(NoShareReason::BootSkew { after })
        }
    }

    /// Returns the margin for clock skew that is added to a boot time.
    pub(super) fn skew_after_boot(&self) -> Duration {
        if self.rules.get().wait_skew_after_boot {
            self.config.skew
        } else {
            Duration::ZERO
        }
    }

    /// Checks that every other member added this replica to its roster before the window started, according to the member's
    /// newest record. This ensures that each member counts this replica when it computes its own share of the window.
    pub(super) fn check_listed_by_peers(
        &self,
        members: &[&ReplicaId],
        start: UnixMillis,
    ) -> Result<(), NoShareReason> {
        for member in members.iter().copied().filter(|member| **member != self.me) {
            let since = self.dead_members.get(member).copied();
            let Some(record) = self.peer_records.get(member) else {
                let member = member.clone();
                return Err(NoShareReason::Missing { member, since });
            };
            let Some(&from) = record.members.get(&self.me) else {
                let member = member.clone();
                return Err(NoShareReason::Unlisted { member, since });
            };
            if from >= start && self.rules.get().require_listing_before_window {
                let member = member.clone();
                return Err(NoShareReason::ListedLate { member, from });
            }
        }
        Ok(())
    }

    /// Returns whether `peer` states that it fails [`Roster::check_booted_before_window`]. Its own statement counts, because it
    /// may be configured with another clock skew.
    pub(super) fn has_started_too_late(&self, peer: &ReplicaId, start: UnixMillis) -> bool {
        let own_entry = self
            .peer_records
            .get(peer)
            .and_then(|record| record.members.get(peer));
        own_entry.is_some_and(|from| *from >= start)
    }

    /// Checks that enough nodes have joined for a first share, unless a member has already taken one. A lone replica must also
    /// wait for the discovery period.
    pub(super) fn check_min_roster(&self, members: &[&ReplicaId]) -> Result<(), NoShareReason> {
        let active = |member: &&ReplicaId| self.peer_records.get(*member).is_some_and(|record| record.active);
        let has_started = self.local_record.active || members.iter().any(active);
        if has_started || self.requires_all_nodes() || !self.rules.get().require_min_roster {
            return Ok(());
        }
        let member_nodes = members.iter().map(|member| &member.node);
        let present = member_nodes.collect::<BTreeSet<_>>().len();
        let needed = self.config.min_roster;
        if present < needed {
            return Err(NoShareReason::Gathering { present, needed });
        }
        let until = boot_time(self.me.generation).plus(self.config.listen);
        if self.is_alone(members) && self.latest_time < until {
            return Err(NoShareReason::Listening { until });
        }
        Ok(())
    }

    /// Returns whether this replica, as the only member, may take a share of windows that are already in progress. Discovery
    /// has found no peer, so the only risk is admitting hits again whose counts were lost in a crash.
    pub(super) fn can_start_alone(&self, members: &[&ReplicaId]) -> bool {
        let needs_no_peer =
            self.config.min_roster <= 1 || self.requires_all_nodes() && self.listing.is_empty();
        self.is_alone(members) && needs_no_peer && !self.config.strict_start
    }

    /// Returns whether this replica knows of no other member, current or departed.
    fn is_alone(&self, members: &[&ReplicaId]) -> bool {
        members.len() == 1 && self.local_record.departed.is_empty()
    }

    /// Returns all known replicas that may take a share of windows that start at `start`.
    pub(in crate::bounded) fn members_at(&self, start: UnixMillis) -> Vec<&ReplicaId> {
        let departed = self.local_record.departed.iter();
        let departed =
            departed.filter(|(_, until)| self.rules.get().count_departed_members && **until >= start);
        let departed = departed.map(|(replica, _)| replica);
        self.local_record.members.keys().chain(departed).collect()
    }
}
