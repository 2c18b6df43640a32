//! The tokens that this replica has without transfers: its shares, and those handed off to it.

use std::sync::Arc;
use std::time::Duration;

use weir_rules::{Now, UnixMillis};

use super::KnownState;
use super::row_transfers::RowTransfers;
use crate::bounded::share_source::Shares as _;
use crate::bounded::tokens::allowance;
use crate::bounded::{ShareTable, replica_hash};
use crate::gossip::rows::origin::Origins;
use crate::replica::ReplicaId;
use crate::table::{RowRef, RowView};

/// A replica that has no share of a window yet decides within so long of its start, or not soon: what it needs
/// to hear takes a round of gossip. Until then its lack of rights proves nothing.
const DECISION_GRACE: Duration = Duration::from_secs(1);

/// See the module.
#[derive(Default)]
pub(super) struct Holdings {
    /// Without it nothing moves.
    shares: Option<Arc<ShareTable>>,
    /// Whose rows are this replica's own beside its own, and their hashes.
    predecessors: Vec<(ReplicaId, u64)>,
}

impl Holdings {
    /// Lets rights move: `shares` says what this replica holds.
    pub(super) fn set_shares(&mut self, shares: Arc<ShareTable>) {
        self.shares = Some(shares);
    }

    /// Whether this replica takes shares at all.
    pub(super) fn has_shares(&self) -> bool {
        self.shares.is_some()
    }

    /// The rows of `replica` are this one's own from now on.
    pub(super) fn inherit(&mut self, replica: &ReplicaId) {
        if self.predecessors.iter().all(|(id, _)| id != replica) {
            self.predecessors.push((replica.clone(), replica_hash(replica)));
        }
    }

    /// Forgets those of whom nothing is left that could be spent.
    pub(super) fn prune_predecessors(&mut self, origins: &Origins) {
        let shares = self.shares.as_ref();
        self.predecessors.retain(|(id, _)| {
            shares.is_some_and(|shares| shares.holds(id)) || origins.index_of(id).is_some()
        });
    }

    /// Whether this replica may yet take a share of windows that start at `start`.
    pub(super) fn is_share_pending(&self, start: UnixMillis, now: Now) -> bool {
        let is_undecided = |shares: &Arc<ShareTable>| !shares.is_decided(start);
        self.shares.as_ref().is_some_and(is_undecided) && now.wall < start.plus(DECISION_GRACE)
    }

    /// Whether this replica goes on alone with windows that start at `start`, which others may have spent from before.
    pub(super) fn resumes_alone(&self, start: UnixMillis) -> bool {
        self.shares.as_ref().is_some_and(|shares| shares.resumes(start))
    }

    /// The share of a row that `peer` would have if it went by the same members.
    pub(super) fn estimate_share(&self, peer: &ReplicaId, limit: u64, row: &RowView) -> Option<u64> {
        let shares = self.shares.as_ref()?;
        shares.estimate(peer, limit, row.key.key, row.key.window)
    }

    /// What this replica may consume of a row in all, given its `transfers`: docs/internals/bounded.md, §5.
    pub(super) fn allowance(
        &self,
        context: KnownState<'_>,
        row: RowRef,
        view: &RowView,
        transfers: Option<&RowTransfers>,
    ) -> u64 {
        let (Some(shares), Some(limit)) = (&self.shares, view.limit) else {
            return 0;
        };
        let own = context.origins.me();
        let is_held = |holder: &ReplicaId| holder == own || self.predecessors.iter().any(|(id, _)| id == holder);
        let share = shares.share_of(is_held, limit, view.key.key, view.key.window);
        let granted_to_me = transfers.map_or(0, RowTransfers::received);
        let granted_to_others = self
            .predecessors
            .iter()
            .map(|(_, hash)| transfers.map_or(0, |transfers| transfers.granted_to(*hash)));
        let state = context.rows.get(row);
        let consumed_by_others = self.predecessors.iter().map(|(id, _)| {
            let index = context.origins.index_of(id);
            let peer = index.and_then(|index| state?.peer(index));
            peer.map_or(0, |peer| peer.count())
        });
        allowance(
            share,
            granted_to_others.chain([granted_to_me]),
            consumed_by_others,
        )
    }
}
