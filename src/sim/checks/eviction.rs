//! The invariants of a node's counter table, which are checked after every event.
//!
//! In a full table, a new row evicts another row and can inherit a count. The inherited count is at most the highest total that
//! this node has evicted for the same rule and window.
//!
//! 1. No node counts more hits for a replica than that replica admitted. Only in local mode is the inherited count part of the
//!    local count.
//!
//! These invariants hold until the window ends on the node's clock:
//!
//! 2. The cached sum of the peers' counts is at most their actual sum plus the inherited count.
//! 3. A row's total never decreases, even if the row is evicted and created again.
//! 4. If a row's owner has never evicted the row, the row's count is at least the published count.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weir_core::gossip::StateSizes;
use weir_core::gossip::codec::{Body, Version, decode};
use weir_core::replica::ReplicaId;
use weir_core::table::RowRef;
use weir_core::{RowKey, RuleId, SyncMode, Window};

use super::oracle::Oracle;
use crate::cluster::node::Node;

/// Identifies a group of rows that can inherit counts from each other.
type RuleWindowKey = (RuleId, Window);

/// A row that an event may have changed. If the event was a frame, `claimed` is the row's count in it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TouchedRow {
    pub(crate) row: RowKey,
    pub(crate) count_in_frame: Option<u64>,
}

/// A row's entry in a node's table, from its creation to its eviction.
#[derive(Clone, Copy, Debug)]
struct TableEntry {
    row: RowRef,
    /// An upper bound on the initial sum of the peers' counts, which is inherited from evicted rows.
    inherited_peer_count_max: u64,
}

/// A row's count as published in a replica's log.
#[derive(Clone, Debug)]
pub(crate) struct PublishedRow {
    pub(crate) owner: ReplicaId,
    pub(crate) row: RowKey,
    pub(crate) count: u64,
}

/// The observed history of one incarnation of a node.
#[derive(Debug, Default)]
pub(crate) struct ReplicaHistory {
    table_entries: BTreeMap<RowKey, TableEntry>,
    total_hits_by_row: BTreeMap<RowKey, u64>,
    max_total_by_group: BTreeMap<RuleWindowKey, u64>,
    eviction_count: u64,
    /// The rows that the node has evicted, or rejected while it evicted others.
    evicted_or_rejected_rows: BTreeSet<RowKey>,
    /// The node's log, reconstructed from the frames that it sent.
    pub(crate) log: BTreeMap<Version, Vec<PublishedRow>>,
    published_counts: BTreeMap<RowKey, u64>,
    is_hostile: bool,
}

/// Checks the counter tables of all replicas against their histories.
#[derive(Debug, Default)]
pub(crate) struct CounterTableChecker {
    histories: BTreeMap<ReplicaId, ReplicaHistory>,
}

impl CounterTableChecker {
    /// Returns the history of `replica`.
    pub(crate) fn history(&self, replica: &ReplicaId) -> Option<&ReplicaHistory> {
        self.histories.get(replica)
    }

    /// Exempts the counts of `replica` from the checks.
    pub(crate) fn mark_hostile(&mut self, replica: &ReplicaId) {
        self.histories.entry(replica.clone()).or_default().is_hostile = true;
    }

    /// Returns the rows in `frame`, for [`CounterTableChecker::check_event`].
    pub(crate) fn rows_in_frame(frame: &[u8]) -> Vec<TouchedRow> {
        let Ok(Body::Deltas(deltas)) = decode(frame).map(|frame| frame.body) else {
            return Vec::new();
        };
        let rows = deltas.into_iter().flat_map(|delta| delta.rows);
        let touched = rows.map(|row| TouchedRow {
            row: row.key,
            count_in_frame: Some(row.count),
        });
        touched.collect()
    }

    /// Records the rows of its own log that `sender` published in `frame`.
    pub(crate) fn record_sent_frame(&mut self, sender: &ReplicaId, frame: &[u8]) {
        let Ok(Body::Deltas(deltas)) = decode(frame).map(|frame| frame.body) else {
            return;
        };
        let history = self.histories.entry(sender.clone()).or_default();
        for delta in deltas.into_iter().filter(|delta| delta.log == *sender) {
            for row in delta.rows {
                let subject = row.subject.unwrap_or_else(|| sender.clone());
                if subject == *sender {
                    let released = history.published_counts.entry(row.key).or_default();
                    *released = (*released).max(row.count);
                }
                let here = history.log.entry(row.version).or_default();
                let same = |r: &&mut PublishedRow| r.owner == subject && r.row == row.key;
                match here.iter_mut().find(same) {
                    // A repair may carry a newer count at the same version, but the version guarantees only the first.
                    Some(known) => known.count = known.count.min(row.count),
                    None => here.push(PublishedRow {
                        owner: subject,
                        row: row.key,
                        count: row.count,
                    }),
                }
            }
        }
    }

    /// Checks `node` after an event at virtual time `now`. `touched` are the rows that the event may have changed.
    pub(crate) fn check_event(
        &mut self,
        node: &Node,
        oracle: &Oracle,
        touched: &[TouchedRow],
        now: Duration,
    ) -> Result<(), String> {
        let evictions = node.limiter.counters().stats().evicted;
        let history = self.histories.entry(node.replica.clone()).or_default();
        if evictions > history.eviction_count {
            history.eviction_count = evictions;
            history.record_evictions(node);
            // A row that was created and evicted within the event was never observed, so use an upper bound of its total.
            for touched in touched {
                if let Some(claimed) = touched.count_in_frame
                    && node.limiter.counters().find(&touched.row).is_none()
                {
                    history.evicted_or_rejected_rows.insert(touched.row);
                    let group = group_key(&touched.row);
                    let group_max = history.max_total_by_group.entry(group).or_default();
                    *group_max = group_max.saturating_add(claimed);
                }
            }
        }
        for touched in touched {
            self.check_row(node, oracle, &touched.row, now)?;
        }
        Ok(())
    }

    /// Returns whether any node has evicted `row`. Such a node relays the row's log entries as empty entries.
    pub(crate) fn was_evicted(&self, row: &RowKey) -> bool {
        let mut histories = self.histories.values();
        histories.any(|history| history.evicted_or_rejected_rows.contains(row))
    }

    fn check_row(&mut self, node: &Node, oracle: &Oracle, row: &RowKey, now: Duration) -> Result<(), String> {
        let counters = node.limiter.counters();
        let Some((found, view)) = counters.find(row).and_then(|it| Some((it, counters.view(it)?))) else {
            return Ok(());
        };
        let me = &node.replica;
        let mut held = 0_u64;
        for (replica, count) in node.replication.counts(found) {
            let truth = oracle.admitted_by(row, &replica);
            let history = self.histories.get(&replica);
            let inherits = view.mode == Some(SyncMode::Local)
                && history.is_some_and(|history| history.eviction_count > 0);
            if history.is_some_and(|history| !history.is_hostile) && !inherits && count > truth {
                return Err(format!(
                    "{me} holds {count} of {replica} on {row:?}, which admitted {truth}"
                ));
            }
            if replica != *me {
                held = held.saturating_add(count);
            }
        }
        if row.window.end <= node.now(now).wall {
            // Rows of ended windows are evicted first, even by rows of the same frame, and no row inherits their counts. No
            // decision depends on them any more.
            return Ok(());
        }
        let Some(history) = self.histories.get_mut(me) else {
            return Ok(());
        };
        let entry = history.current_entry(row, found);
        if view.peers > held.saturating_add(entry.inherited_peer_count_max) {
            let inherited_max = entry.inherited_peer_count_max;
            return Err(format!(
                "{me} counts {} for its peers on {row:?}, holds {held} and began with at most {inherited_max}",
                view.peers
            ));
        }
        let released = history.published_counts.get(row).copied().unwrap_or(0);
        if view.own < released && !history.evicted_or_rejected_rows.contains(row) {
            let own = view.own;
            return Err(format!("{me} released {released} of {row:?} and counts {own}"));
        }
        let total = view.own.saturating_add(view.peers);
        let before = history.total_hits_by_row.insert(*row, total).unwrap_or_default();
        if total < before {
            return Err(format!("{me} counted {before} of {row:?} and now {total}"));
        }
        let group_max = history.max_total_by_group.entry(group_key(row)).or_default();
        *group_max = (*group_max).max(total);
        Ok(())
    }
}

impl ReplicaHistory {
    /// Records the rows that have disappeared from the node's table.
    fn record_evictions(&mut self, node: &Node) {
        let counters = node.limiter.counters();
        let is_gone = |entry: &TableEntry| counters.view(entry.row).is_none();
        let gone = self.table_entries.extract_if(.., |_, entry| is_gone(entry));
        self.evicted_or_rejected_rows.extend(gone.map(|(row, _)| row));
    }

    /// Returns the current entry of `row`, and starts a new one if the row was created since the last check.
    fn current_entry(&mut self, row: &RowKey, found: RowRef) -> &mut TableEntry {
        let inherited_max = if self.eviction_count > 0 {
            // Large counts are rounded up.
            let group_max = self.max_total_by_group.get(&group_key(row)).copied().unwrap_or(0);
            group_max.saturating_add(group_max / 1_024)
        } else {
            0
        };
        let fresh = TableEntry {
            row: found,
            inherited_peer_count_max: inherited_max,
        };
        let entry = self.table_entries.entry(*row).or_insert(fresh);
        if entry.row != found {
            *entry = fresh;
        }
        entry
    }
}

fn group_key(row: &RowKey) -> RuleWindowKey {
    (row.rule, row.window)
}

/// The number of log slots that may be retained regardless of the number of rows (see `VersionLog`).
const LOG_SLOTS_MIN: usize = 1_024;

/// Checks that a node's state sizes (`kept`) are within bounds. The bounds grow with the table's `capacity` in rows, the number
/// of live or recently stopped `replicas`, and the number of `forged` replicas.
pub(crate) fn check_memory(
    kept: &StateSizes,
    capacity: usize,
    replicas: usize,
    forged: usize,
) -> Result<(), String> {
    // A table has up to three slots per row, and an evicted row is remembered until its slot is reused.
    let slots = (capacity + capacity / 2).next_power_of_two();
    let origins_max = 1 + replicas + kept.origins_with_rows + forged;
    let bounds = [
        ("rows", kept.rows, slots),
        // Half of the entries of a long window, or a few hundred, may be vacant before they are compacted. An ended window is
        // not compacted during the two seconds for which it is retained.
        ("rows listed", kept.listed, 4 * slots + 512 * kept.windows.max(1)),
        ("windows", kept.windows, kept.rows + 16),
        ("origins", kept.origins, origins_max),
        ("log entries", kept.log_entries, 2 * (LOG_SLOTS_MIN + 2 * slots)),
        ("pending rows", kept.pending, 2 * (capacity + LOG_SLOTS_MIN)),
        ("received stretches", kept.received, 256 + 2),
        ("unplaced rows", kept.unplaced, (4_096 + slots) * kept.origins),
        ("unsent rows", kept.unsent, 4 * slots + 256),
        ("frames in the outbox", kept.outbox, 0),
    ];
    match bounds.iter().find(|(_, kept, most)| kept > most) {
        Some((what, kept, most)) => Err(format!("keeps {kept} {what}, expected are at most {most}")),
        None => Ok(()),
    }
}
