//! The protocol that transfers tokens of bounded rows between replicas.
//!
//! This module owns the transfer state of each row ([`RowTransfers`]) and schedules the token requests;
//! [`super::tokens::TokenExchange`] decides the amounts.
//!
//! Regardless of message order, a row's allowance never exceeds the tokens that this replica owns. These are its own and
//! inherited shares, plus received grants, minus the consumption of its predecessors. A grantor deducts each grant before
//! sending it.
//!
//! In reading order: `holdings` (the tokens held without transfers), `row_transfers` (the state of one row), `requester`
//! (requests tokens), `donor` and `account` (grant them), `recipient` (addresses the replies), `denial_audit` (reports lost
//! tokens), `scans` (updates all rows). This file applies the results to the counter table.

mod account;
mod denial_audit;
mod donor;
mod holdings;
pub(crate) mod recipient;
mod requester;
mod row_transfers;
mod scans;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{RowKey, UnixMillis};

use super::tokens::TokenReply;
use crate::bounded::{ShareTable, replica_hash};
use crate::counters::Counters;
use crate::gossip::codec::{Grant, Transfer, TransferKind};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::context::KnownState;
use crate::gossip::rows::origin::{Origin, Origins};
use crate::replica::ReplicaId;
use crate::slicing::ShardedMap;
use crate::table::{RowRef, RowView};
use denial_audit::PendingDenial;
use holdings::TokenHoldings;
use row_transfers::RowTransfers;
use scans::{RowUpdate, Scan};

/// Token transfer counters since startup, and current gauges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransferStats {
    /// Token requests sent, including retries.
    pub asks: u64,
    /// Tokens granted to peers.
    pub granted: u64,
    /// Tokens received in grants.
    pub received: u64,
    /// Replies received that said the peer has no tokens.
    pub answers_empty: u64,
    /// The number of rows that currently have transfer state. A row gets this state when a token request is sent or received
    /// for it, or when a peer reports a grant.
    pub rows: u64,
    /// Rows for which every live peer has replied that it has no tokens.
    pub exhausted: u64,
}

/// The token transfer state of all rows on this replica.
pub(crate) struct TokenTransfers {
    holdings: TokenHoldings,
    /// Whether every live peer supports transfer frames.
    peers_support_transfers: bool,
    /// Whether this replica has stopped requesting and granting tokens for its departure.
    has_stopped: bool,
    /// The suspension of bounded windows that the rows reflect.
    suspended_before: UnixMillis,
    /// The state of each row.
    rows: ShardedMap<RowRef, RowTransfers>,
    /// The unfinished updates of all rows, oldest first.
    scans: VecDeque<Scan>,
    /// The times at which rows with waiting requests retry their token requests.
    retry_schedule: BTreeSet<(Duration, RowRef)>,
    /// The messages to send, by peer.
    outgoing: BTreeMap<OriginIndex, Vec<Transfer>>,
    pending_denials: VecDeque<PendingDenial>,
    stats: TransferStats,
}

impl TokenTransfers {
    pub(crate) fn new() -> Self {
        Self {
            holdings: TokenHoldings::default(),
            peers_support_transfers: true,
            has_stopped: false,
            suspended_before: UnixMillis(0),
            rows: ShardedMap::default(),
            scans: VecDeque::new(),
            retry_schedule: BTreeSet::new(),
            outgoing: BTreeMap::new(),
            pending_denials: VecDeque::new(),
            stats: TransferStats::default(),
        }
    }

    /// Sets the shares that this replica holds, which enables transfers.
    pub(crate) fn set_shares(&mut self, shares: Arc<ShareTable>) {
        self.holdings.set_shares(shares);
    }

    /// Sets whether every live peer supports transfer frames.
    pub(crate) fn set_peer_support(&mut self, is_supported: bool) {
        self.peers_support_transfers = is_supported;
    }

    /// Stops requesting and granting tokens because this replica is leaving. Any tokens that it received now would be unusable
    /// until its successor inherits them.
    pub(crate) fn stop_for_departure(&mut self) {
        self.has_stopped = true;
    }

    pub(crate) fn has_stopped(&self) -> bool {
        self.has_stopped
    }

    /// Returns whether this replica has a share table. Only then can a client request lack tokens.
    pub(crate) fn has_shares(&self) -> bool {
        self.holdings.has_shares()
    }

    /// Returns whether token requests and replies from peers are processed.
    pub(crate) fn is_enabled(&self) -> bool {
        self.holdings.has_shares() && self.peers_support_transfers
    }

    /// Returns the time of the next retry, or zero if there are messages to send or rows to update.
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        if !self.outgoing.is_empty() || !self.scans.is_empty() {
            return Some(Duration::ZERO);
        }
        self.retry_schedule.first().map(|(at, _)| *at)
    }

    /// Takes the token requests and replies queued since the last call, by peer.
    pub(crate) fn take_outgoing(&mut self) -> BTreeMap<OriginIndex, Vec<Transfer>> {
        std::mem::take(&mut self.outgoing)
    }

    /// Returns the totals for metrics.
    pub(crate) fn stats(&self) -> TransferStats {
        TransferStats {
            rows: self.rows.len() as u64,
            ..self.stats
        }
    }

    /// Returns the grants that the replica `subject` has made in `row`, in the form that is sent to peers.
    pub(crate) fn grants_made_by(&self, row: RowRef, subject: OriginIndex) -> Vec<Grant> {
        let transfers = self.rows.get(&row);
        transfers.map_or_else(Vec::new, |transfers| transfers.grants_made_by(subject))
    }

    /// Returns whether this replica has granted any tokens of `row`.
    pub(crate) fn has_granted(&self, row: RowRef) -> bool {
        self.rows.get(&row).is_some_and(RowTransfers::has_granted)
    }

    /// Removes the transfer state of a deleted row.
    pub(crate) fn drop_row(&mut self, counters: &Counters, row: RowRef) {
        let Some(transfers) = self.rows.remove(&row) else {
            return;
        };
        counters.allowance_shortfalls().remove_row(row);
        counters.granted_tokens().remove_row(row);
        self.stats.exhausted -= u64::from(transfers.is_exhausted());
        if let Some(at) = transfers.retry_at() {
            self.retry_schedule.remove(&(at, row));
        }
    }

    // Roster decisions.

    /// Applies a newly decided share to the existing rows of the windows that begin at `start`. Notifies the peers that were
    /// last told that this replica has no tokens.
    pub(crate) fn apply_decided_share(&mut self, context: KnownState<'_>, start: UnixMillis) {
        let counters = context.counters;
        if self.holdings.joined_mid_window(start) {
            // Not in slices, because no row may get tokens before its deduction. Such a node has started without peers.
            counters.apply_shares(start, |row, view| {
                self.deduct_departed_hits(context, row, view);
                self.allowance(context, row, view)
            });
        } else if !counters.apply_shares_to_listed_rows(start, |row, view| self.allowance(context, row, view))
        {
            self.start_scan(context, Scan::Table { start, next_slot: 0 });
        }
        // While other scans are waiting, one scan serves all windows that start meanwhile.
        let start = self.scans.is_empty().then_some(start);
        self.update_all_rows(context, RowUpdate::Allowance { start });
    }

    /// Deducts the hits of departed replicas from `row`, if this replica started as the only member during the row's window.
    ///
    /// This replica's share is then the whole limit, which includes the tokens that the departed replicas already spent. Their
    /// hits are recorded as grants from this replica, unless a known grant already covers them.
    pub(crate) fn deduct_departed_hits(&mut self, context: KnownState<'_>, row: RowRef, view: &RowView) {
        if !view.bounded || !self.holdings.joined_mid_window(view.key.window.start) {
            return;
        }
        let peers = context
            .rows
            .get(row)
            .map_or(&[][..], |state| state.counts.peers());
        let gone = peers.iter().filter_map(|peer| {
            let origin = context.origins.get(peer.origin())?;
            (!origin.is_live()).then(|| (peer.count(), origin.id_hash()))
        });
        let mut gone: SmallVec<[(u64, u64); 8]> = gone.collect();
        // A row lists a limited number of recipients, so those that spent the most come first.
        gone.sort_unstable_by(|one, other| other.cmp(one));
        let transfers = self.rows.get_or_default(row);
        let covered = gone
            .into_iter()
            .map(|(consumed, departed)| transfers.grant_retroactively(departed, consumed))
            .fold(0, u64::saturating_add);
        if covered > 0 {
            context.counters.consume_tokens(row, covered);
            self.recompute_peer_hits(context, row);
        }
    }

    /// Recomputes the peers' hits of all rows, if windows were suspended since the last call.
    pub(crate) fn apply_suspension(&mut self, context: KnownState<'_>) {
        let time = context.counters.suspended_before();
        if std::mem::replace(&mut self.suspended_before, time) != time {
            self.update_all_rows(context, RowUpdate::PeerHits);
        }
    }

    /// Takes over the rows of the departed `replicas`.
    pub(crate) fn inherit_rows_of(&mut self, context: KnownState<'_>, replicas: &[ReplicaId]) {
        let local_id = context.origins.local_id();
        for replica in replicas.iter().filter(|replica| *replica != local_id) {
            self.holdings.inherit_rows_of(replica);
        }
        self.update_all_rows(context, RowUpdate::Allowance { start: None });
    }

    /// Forgets the departed replicas whose inherited tokens can no longer be spent.
    pub(crate) fn prune_inherited_replicas(&mut self, origins: &Origins) {
        self.holdings.prune_inherited_replicas(origins);
    }

    /// Records that `successors` have inherited tokens through a handoff, and discards their earlier "no tokens" replies.
    pub(crate) fn record_successors(&mut self, context: KnownState<'_>, successors: &[ReplicaId]) {
        for successor in successors {
            self.update_all_rows(context, RowUpdate::PeerGain(replica_hash(successor)));
        }
    }

    // Membership changes.

    /// Discards the "no tokens" replies of `peers`, because those peers were unreachable and may have missed updates.
    pub(crate) fn discard_empty_replies(&mut self, context: KnownState<'_>, peers: &[OriginIndex]) {
        for peer in peers.iter().filter_map(|peer| context.origins.get(*peer)) {
            self.update_all_rows(context, RowUpdate::PeerGain(peer.id_hash()));
        }
    }

    /// Re-evaluates which rows are exhausted after a membership change.
    pub(crate) fn recheck_exhaustion(&mut self, context: KnownState<'_>) {
        self.update_all_rows(context, RowUpdate::Exhaustion);
    }

    /// Queues a transfer message about the row `key` for `peer`.
    pub(crate) fn send(&mut self, peer: OriginIndex, key: RowKey, kind: TransferKind) {
        let outgoing = self.outgoing.entry(peer).or_default();
        outgoing.push(Transfer { key, kind });
    }

    // Applying changes of a row to the counter table and to waiting requests.

    /// Merges the `grants` in a replicated row of `grantor`. The grantor's count has just risen by `new_hits`, which the counter
    /// table does not include yet.
    pub(crate) fn merge_grants(
        &mut self,
        context: KnownState<'_>,
        row: RowRef,
        grantor: OriginIndex,
        grants: &[Grant],
        new_hits: u64,
    ) {
        let Some(hash) = context.origins.get(grantor).map(Origin::id_hash) else {
            return;
        };
        if grants.is_empty() {
            return;
        }
        let me = context.origins.local().id_hash();
        if self.rows.get(&row).is_none() {
            context.preserve_hits_from_evicted_row(row, new_hits);
        }
        let transfers = self.rows.get_or_default(row);
        let mut is_changed = false;
        for grant in grants {
            if !transfers.merge_grant(grantor, *grant) {
                continue;
            }
            is_changed = true;
            if grant.taker == me {
                self.stats.received += transfers.receive_grant(hash, grant.hits);
            } else {
                transfers.record_peer_gain(grant.taker);
            }
        }
        if is_changed {
            self.clear_exhausted(context, row);
            if let Some(view) = context.counters.view(row).filter(|view| view.bounded) {
                self.raise_allowance(context, row, &view);
            }
            self.recompute_peer_hits(context, row);
        }
    }

    /// Updates the counter table after a peer's count of `row` has increased by `hits`.
    ///
    /// In a row without transfers, `hits` is added to the stored total instead of recomputing it. This preserves an inherited count,
    /// and takes constant time for any number of replicas.
    pub(crate) fn add_peer_hits(&self, context: KnownState<'_>, row: RowRef, hits: u64) {
        if self.rows.get(&row).is_some() || !context.counters.is_plain_sum(row) {
            self.recompute_peer_hits(context, row);
        } else {
            context.counters.add_peer_hits(row, hits);
        }
    }

    /// Recomputes the hits that peers are known to have admitted in `row`, and stores them for rate limit decisions.
    ///
    /// Granted tokens are subtracted in every mode, because the counts include them. The local count and the peers' hits then
    /// add up to the cluster's total. If no peer has tokens left, all tokens that this replica does not hold count as admitted,
    /// so that requests are denied without waiting.
    pub(crate) fn recompute_peer_hits(&self, context: KnownState<'_>, row: RowRef) {
        let Some(state) = context.rows.get(row) else {
            return;
        };
        if context.counters.is_max_register(row) {
            let counts = state.counts.peers().iter().map(|peer| peer.count());
            return context.counters.store_peer_hits(row, counts.max().unwrap_or(0));
        }
        let sum = state.counts.sum();
        let transfers = self.rows.get(&row);
        let Some((transfers, view)) = transfers.zip(context.counters.view(row)) else {
            return context.counters.store_peer_hits(row, sum);
        };
        let given = transfers.total_granted();
        context.counters.granted_tokens().set(row, given);
        let shortfalls = context.counters.allowance_shortfalls();
        if let Some(limit) = view.limit.filter(|_| view.bounded && transfers.is_exhausted()) {
            let gone = limit.saturating_sub(view.allowance.max(view.own));
            let shown = sum.saturating_sub(given).max(gone);
            shortfalls.set_admitted_hits(row, transfers.admitted_hits(view.own, sum));
            context.counters.set_peer_hits(row, shown);
        } else {
            // A count from an evicted row is an estimate, so it must not keep a bounded row from asking for tokens.
            let evicted = context.counters.granted_tokens().evicted_hits(row);
            let spent = sum.saturating_add(if view.bounded { 0 } else { evicted });
            // Granted tokens that are not known to be spent may come back, so they must not cause a denial.
            context.counters.set_net_peer_hits(row, spent, given);
            shortfalls.clear_admitted_hits(row);
        }
    }

    /// Raises the allowance of `row` to its current value, and wakes the waiting requests. Returns the remaining tokens.
    fn raise_allowance(&mut self, context: KnownState<'_>, row: RowRef, view: &RowView) -> u64 {
        let to = self.allowance(context, row, view);
        if to <= view.allowance {
            return view.rights();
        }
        context.counters.raise_allowance_and_wake(row, view.allowance, to);
        let left = to.saturating_sub(view.own);
        // A woken request spends the tokens at once. Its demand would then take further ones from the waiting requests of peers.
        if let Some(transfers) = self.rows.get_mut(&row) {
            transfers.clear_met_demand(left);
        }
        self.notify_tokens_available(context, row, view, left);
        left
    }

    fn allowance(&self, context: KnownState<'_>, row: RowRef, view: &RowView) -> u64 {
        self.holdings.allowance(context, row, view, self.rows.get(&row))
    }

    /// Clears the exhausted state of `row` after any replica gained tokens, so that tokens are requested again.
    fn clear_exhausted(&mut self, context: KnownState<'_>, row: RowRef) {
        if let Some(transfers) = self.rows.get_mut(&row) {
            transfers.restart_exhaustion_delay();
        }
        self.expire_exhaustion(context, row);
    }

    /// Lets the next demand for `row` query the peers again.
    fn expire_exhaustion(&mut self, context: KnownState<'_>, row: RowRef) {
        if self.rows.get_mut(&row).is_some_and(RowTransfers::clear_exhausted) {
            self.stats.exhausted -= 1;
            self.recompute_peer_hits(context, row);
        }
    }
}

/// Returns a reply that grants no tokens. If `empty` is true, the requester should not expect tokens later either.
pub(crate) fn zero_grant(empty: bool) -> TokenReply {
    TokenReply { granted: 0, empty }
}
