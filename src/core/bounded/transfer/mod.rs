//! The protocol that transfers tokens of bounded rows between replicas.
//!
//! Owns what is known of each row's transfers ([`RowTransfers`]) and who is asked when; the rules that say how much
//! moves are [`super::tokens::Rights`]. Promises that an allowance is raised only to what is this replica's
//! own, whatever arrives in whatever order: shares that it took or inherited, and grants that a giver deducted
//! before it told of them, less what those it inherited from consumed.
//!
//! In reading order: `holdings` (what this replica may spend by itself), `row_transfers` (what is known of one row),
//! `requester` (asks for tokens), `donor` and `account` (grants them). This file applies the results to the counter table.

mod account;
mod donor;
mod holdings;
mod requester;
mod row_transfers;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{RowKey, UnixMillis};

use super::tokens::TokenReply;
use crate::bounded::{ShareTable, replica_hash};
use crate::gossip::codec::{Grant, Transfer, TransferKind};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::context::KnownState;
use crate::gossip::rows::origin::{Origin, Origins};
use crate::gossip::rows::row::RowState;
use crate::replica::ReplicaId;
use crate::table::{RowRef, RowView};
use holdings::Holdings;
use row_transfers::RowTransfers;

/// Totals of transfers since start, and what is under way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransferStats {
    /// Asks sent, repeated ones included.
    pub asks: u64,
    /// Hits granted to others.
    pub granted: u64,
    /// Hits received in grants.
    pub received: u64,
    /// Answers to asks of this replica that said their sender is empty.
    pub answers_empty: u64,
    /// Rows with transfers now: those that asked, were asked, or of which a peer granted something.
    pub rows: u64,
    /// Of them, those of which every live peer has said that it is empty.
    pub exhausted: u64,
}

/// The transfers of all rows.
pub(crate) struct TokenTransfers {
    holdings: Holdings,
    /// Every live peer understands frames that move rights.
    is_supported: bool,
    /// Nothing is asked for or granted any more.
    is_leaving: bool,
    /// Gone through in the order of the rows, so that a simulation can be repeated.
    rows: HashMap<RowRef, RowTransfers>,
    /// When rows look again for rights that somebody waits for.
    retries: BTreeSet<(Duration, RowRef)>,
    /// What is to be sent, by peer.
    outgoing: BTreeMap<OriginIndex, Vec<Transfer>>,
    stats: TransferStats,
}

impl TokenTransfers {
    pub(crate) fn new() -> Self {
        Self {
            holdings: Holdings::default(),
            is_supported: true,
            is_leaving: false,
            rows: HashMap::new(),
            retries: BTreeSet::new(),
            outgoing: BTreeMap::new(),
            stats: TransferStats::default(),
        }
    }

    /// Lets rights move: `shares` says what this replica holds.
    pub(crate) fn set_shares(&mut self, shares: Arc<ShareTable>) {
        self.holdings.set_shares(shares);
    }

    /// Whether every live peer understands frames that move rights.
    pub(crate) fn set_supported(&mut self, is_supported: bool) {
        self.is_supported = is_supported;
    }

    /// This replica leaves: it asks nobody, since what it were granted would be lost to the others until its heir has
    /// it, and grants nothing.
    pub(crate) fn handle_leave(&mut self) {
        self.is_leaving = true;
    }

    /// Whether requests of this replica may lack rights at all.
    pub(crate) fn has_shares(&self) -> bool {
        self.holdings.has_shares()
    }

    /// Whether asks and answers of peers are heeded.
    pub(crate) fn is_enabled(&self) -> bool {
        self.holdings.has_shares() && self.is_supported
    }

    /// When the next row looks again, or something is to be sent.
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        if !self.outgoing.is_empty() {
            return Some(Duration::ZERO);
        }
        self.retries.first().map(|(at, _)| *at)
    }

    /// All that was asked and answered since the last call, by peer.
    pub(crate) fn take_outgoing(&mut self) -> BTreeMap<OriginIndex, Vec<Transfer>> {
        std::mem::take(&mut self.outgoing)
    }

    /// Totals for metrics.
    pub(crate) fn stats(&self) -> TransferStats {
        TransferStats {
            rows: self.rows.len() as u64,
            ..self.stats
        }
    }

    /// What `subject` granted of `row`, as it goes over the wire.
    pub(crate) fn grants_of(&self, row: RowRef, subject: OriginIndex) -> Vec<Grant> {
        self.rows
            .get(&row)
            .map_or_else(Vec::new, |transfers| transfers.grants_of(subject))
    }

    /// Whether this replica has granted something of `row`.
    pub(crate) fn has_granted(&self, row: RowRef) -> bool {
        self.rows.get(&row).is_some_and(RowTransfers::has_granted)
    }

    /// The row is gone.
    pub(crate) fn drop_row(&mut self, row: RowRef) {
        let Some(transfers) = self.rows.remove(&row) else {
            return;
        };
        self.stats.exhausted -= u64::from(transfers.is_exhausted());
        if let Some(at) = transfers.retry_at() {
            self.retries.remove(&(at, row));
        }
    }

    // What the roster decides.

    /// A share of the windows that start at `start` was decided: rows that were made before get theirs, and
    /// whoever was told that there is nothing here hears that there is.
    pub(crate) fn apply_share(&mut self, context: KnownState<'_>, start: UnixMillis) {
        context.counters.reassess(start, |row, view| {
            // First: from the moment that it has its rights, requests spend them.
            self.charge_departed(context, row, view);
            self.allowance(context, row, view)
        });
        self.refresh_rows(context, |window_start| window_start == start);
    }

    /// Of a window that this replica resumes alone, all rights are its own: those too that replicas which are gone had
    /// spent. Whatever they consumed and no grant covers is taken off, as if this replica had granted it to them.
    pub(crate) fn charge_departed(&mut self, context: KnownState<'_>, row: RowRef, view: &RowView) {
        if !view.bounded || !self.holdings.resumes_alone(view.key.window.start) {
            return;
        }
        let peers = context.rows.get(row).map_or(&[][..], RowState::peers);
        let gone = peers.iter().filter_map(|peer| {
            let origin = context.origins.get(peer.origin())?;
            (!origin.is_live()).then(|| (peer.count(), origin.hash()))
        });
        let mut gone: SmallVec<[(u64, u64); 8]> = gone.collect();
        // A row names so many takers and no more: those who spent most come first.
        gone.sort_unstable_by(|one, other| other.cmp(one));
        let transfers = self.rows.entry(row).or_default();
        let covered = gone
            .into_iter()
            .map(|(consumed, departed)| transfers.grant_retroactively(departed, consumed))
            .fold(0, u64::saturating_add);
        if covered > 0 {
            context.counters.consume(row, covered);
            self.update_peer_count(context, row);
        }
    }

    /// From now on the rows of these replicas are this one's own.
    pub(crate) fn inherit(&mut self, context: KnownState<'_>, replicas: &[ReplicaId]) {
        for replica in replicas.iter().filter(|replica| *replica != context.origins.me()) {
            self.holdings.inherit(replica);
        }
        self.refresh_rows(context, |_| true);
    }

    /// Forgets those whom this replica inherited from and of whom nothing is left that could be spent.
    pub(crate) fn prune_predecessors(&mut self, origins: &Origins) {
        self.holdings.prune_predecessors(origins);
    }

    /// These replicas have inherited: that they were empty proves nothing any more.
    pub(crate) fn record_successors(&mut self, context: KnownState<'_>, successors: &[ReplicaId]) {
        let hashes: Vec<u64> = successors.iter().map(replica_hash).collect();
        for row in self.rows_where(|_, _| true) {
            if let Some(transfers) = self.rows.get_mut(&row) {
                hashes.iter().for_each(|hash| transfers.record_gain(*hash));
            }
            self.clear_exhausted(context, row);
        }
    }

    /// Looks anew at the rows with transfers whose windows start at one of `starts`: this replica's rights may
    /// have risen, and those who asked in vain are told.
    fn refresh_rows(&mut self, context: KnownState<'_>, starts: impl Fn(UnixMillis) -> bool) {
        let of_start = |row: &RowRef, _: &RowTransfers| {
            let window = context.counters.window_of(*row);
            window.is_some_and(|window| starts(window.start))
        };
        for row in self.rows_where(of_start) {
            let Some(view) = context.counters.view(row).filter(|view| view.bounded) else {
                continue;
            };
            self.clear_exhausted(context, row);
            let left = self.raise_allowance(context, row, &view);
            // Its allowance may have been raised before: rows that were made without a share are told first.
            self.notify_requesters(context, row, &view, left);
        }
    }

    // What membership shows.

    /// These peers were out of reach: what they said before, and what they did not hear since, is of no use.
    pub(crate) fn reset_peers(&mut self, origins: &Origins, peers: &[OriginIndex]) {
        let peers = peers.iter().filter_map(|peer| origins.get(*peer));
        let hashes: SmallVec<[u64; 4]> = peers.map(Origin::hash).collect();
        for transfers in self.rows.values_mut() {
            hashes.iter().for_each(|hash| transfers.record_gain(*hash));
        }
    }

    /// Has `peer` told something of a row, with all else that it is told.
    pub(crate) fn send(&mut self, peer: OriginIndex, key: RowKey, kind: TransferKind) {
        let outgoing = self.outgoing.entry(peer).or_default();
        outgoing.push(Transfer { key, kind });
    }

    // What is known of a row has changed: decisions see it, and those who wait hear of it.

    /// Takes in what the row of `giver` says that it granted, and to whom.
    pub(crate) fn merge_grants(
        &mut self,
        context: KnownState<'_>,
        row: RowRef,
        grantor: OriginIndex,
        grants: &[Grant],
    ) {
        let Some(hash) = context.origins.get(grantor).map(Origin::hash) else {
            return;
        };
        if grants.is_empty() {
            return;
        }
        let me = context.origins.local().hash();
        let transfers = self.rows.entry(row).or_default();
        let mut is_changed = false;
        for grant in grants {
            if !transfers.merge_grant(grantor, *grant) {
                continue;
            }
            is_changed = true;
            if grant.taker == me {
                self.stats.received += transfers.receive_grant(hash, grant.hits);
            } else {
                transfers.record_gain(grant.taker);
            }
        }
        if is_changed {
            self.clear_exhausted(context, row);
            if let Some(view) = context.counters.view(row).filter(|view| view.bounded) {
                self.raise_allowance(context, row, &view);
            }
            self.update_peer_count(context, row);
        }
    }

    /// Lets decisions see that a peer's count of `row` has risen by `hits`. Outside of bounded mode that is an addition,
    /// which keeps an inherited count and takes the same time for any number of replicas.
    pub(crate) fn add_peer_count(&self, context: KnownState<'_>, row: RowRef, hits: u64) {
        if self.rows.contains_key(&row) || !context.counters.is_plain_sum(row) {
            self.update_peer_count(context, row);
        } else {
            context.counters.add_peers(row, hits);
        }
    }

    /// Stores what decisions see of the peers of `row`: what they admitted, as far as it is known. `own` has what
    /// this replica gave away in it, so what the takers admitted of that is not added again; together they are
    /// what the cluster admitted. Of a row whose rights are exhausted, so much that all that is not left here
    /// counts as admitted: nobody waits for what cannot come.
    pub(crate) fn update_peer_count(&self, context: KnownState<'_>, row: RowRef) {
        let Some(state) = context.rows.get(row) else { return };
        if context.counters.is_register(row) {
            let counts = state.peers().iter().map(|peer| peer.count());
            return context.counters.store_peers(row, counts.max().unwrap_or(0));
        }
        let sum = state.peers_sum();
        let transfers = self.rows.get(&row);
        let Some((transfers, view)) = transfers.zip(context.counters.view(row)) else {
            return context.counters.store_peers(row, sum);
        };
        let Some(limit) = view.limit.filter(|_| view.bounded) else {
            return context.counters.store_peers(row, sum);
        };
        let given = transfers.total_granted();
        if transfers.is_exhausted() {
            let gone = limit.saturating_sub(view.allowance.max(view.own));
            let shown = sum.saturating_sub(given).max(gone);
            context.counters.replace_peers(row, shown);
        } else {
            // What was given and is not known to be spent may come back: it stops nobody.
            context.counters.replace_peers_less(row, sum, given);
        }
    }

    /// Raises the allowance of `row` to what it has come to, and wakes who waits for it. Returns the rights left.
    fn raise_allowance(&mut self, context: KnownState<'_>, row: RowRef, view: &RowView) -> u64 {
        let to = self.allowance(context, row, view);
        if to <= view.allowance {
            return view.rights();
        }
        context.counters.raise_and_wake(row, view.allowance, to);
        let left = to.saturating_sub(view.own);
        self.notify_requesters(context, row, view, left);
        left
    }

    fn allowance(&self, context: KnownState<'_>, row: RowRef, view: &RowView) -> u64 {
        self.holdings.allowance(context, row, view, self.rows.get(&row))
    }

    /// Something was gained, here or elsewhere: who lacks rights of `row` may look for them again.
    fn clear_exhausted(&mut self, context: KnownState<'_>, row: RowRef) {
        if self.rows.get_mut(&row).is_some_and(RowTransfers::clear_exhausted) {
            self.stats.exhausted -= 1;
            self.update_peer_count(context, row);
        }
    }

    /// The rows with transfers that are `concerned`, in their order: what is done for them can be repeated.
    fn rows_where(&self, is_selected: impl Fn(&RowRef, &RowTransfers) -> bool) -> Vec<RowRef> {
        let selected = self
            .rows
            .iter()
            .filter(|(row, transfers)| is_selected(row, transfers));
        let mut rows: Vec<RowRef> = selected.map(|(row, _)| *row).collect();
        rows.sort_unstable();
        rows
    }
}

/// The answer of one that has nothing to give: never, if it is `empty`.
pub(crate) fn zero_grant(empty: bool) -> TokenReply {
    TokenReply { granted: 0, empty }
}
