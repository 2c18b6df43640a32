//! What must hold of a node at every step, with eviction.
//!
//! In a full table a new row replaces another, and inherits at most the highest total of its group (rule and window)
//! that this node has evicted.
//!
//! 1. No node counts more for a replica than that replica admitted. Only in local mode is the inherited count part of
//!    the own one.
//!
//! As long as the window lasts on the node's clock:
//!
//! 2. The cached sum of the peers is at most their counts plus the inherited one.
//! 3. The total never falls, even if the row is evicted and created again.
//! 4. A row that its owner has never evicted counts at least what was released of it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weir_core::gossip::Kept;
use weir_core::gossip::codec::{Body, Version, decode};
use weir_core::replica::ReplicaId;
use weir_core::table::RowRef;
use weir_core::{RowKey, RuleId, SyncMode, Window};

use super::oracle::Oracle;
use crate::cluster::node::Node;

/// Rows that can inherit from each other.
type GroupKey = (RuleId, Window);

/// A row that an event named, with the count that a frame claimed for it, if it was one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Touched {
    pub(crate) row: RowKey,
    pub(crate) claimed: Option<u64>,
}

/// One tenancy of a row in a node's table.
#[derive(Clone, Copy, Debug)]
struct Tenancy {
    row: RowRef,
    /// What the peers' sum may have begun with.
    allowance: u64,
}

/// A row as its owner released it.
#[derive(Clone, Debug)]
pub(crate) struct Released {
    pub(crate) subject: ReplicaId,
    pub(crate) row: RowKey,
    pub(crate) count: u64,
}

/// What is known of one life of one node.
#[derive(Debug, Default)]
pub(crate) struct Life {
    tenancies: BTreeMap<RowKey, Tenancy>,
    totals: BTreeMap<RowKey, u64>,
    highest: BTreeMap<GroupKey, u64>,
    evictions: u64,
    /// Rows that it has evicted, or refused while it evicted others.
    lost: BTreeSet<RowKey>,
    /// Its log, as it sent it.
    pub(crate) log: BTreeMap<Version, Vec<Released>>,
    own_released: BTreeMap<RowKey, u64>,
    is_hostile: bool,
}

/// Follows every life of every node.
#[derive(Debug, Default)]
pub(crate) struct Judge {
    lives: BTreeMap<ReplicaId, Life>,
}

impl Judge {
    /// What is known of a replica.
    pub(crate) fn life(&self, replica: &ReplicaId) -> Option<&Life> {
        self.lives.get(replica)
    }

    /// What `replica` says is not judged.
    pub(crate) fn distrust(&mut self, replica: &ReplicaId) {
        self.lives.entry(replica.clone()).or_default().is_hostile = true;
    }

    /// The rows that a frame names, for [`Judge::after`].
    pub(crate) fn rows_of(frame: &[u8]) -> Vec<Touched> {
        let Ok(Body::Deltas(deltas)) = decode(frame).map(|frame| frame.body) else {
            return Vec::new();
        };
        let rows = deltas.into_iter().flat_map(|delta| delta.rows);
        rows.map(|row| Touched {
            row: row.key,
            claimed: Some(row.count),
        })
        .collect()
    }

    /// `sender` sent a frame: what it says of its own log is released.
    pub(crate) fn sent(&mut self, sender: &ReplicaId, frame: &[u8]) {
        let Ok(Body::Deltas(deltas)) = decode(frame).map(|frame| frame.body) else {
            return;
        };
        let life = self.lives.entry(sender.clone()).or_default();
        for delta in deltas.into_iter().filter(|delta| delta.log == *sender) {
            for row in delta.rows {
                let subject = row.subject.unwrap_or_else(|| sender.clone());
                if subject == *sender {
                    let released = life.own_released.entry(row.key).or_default();
                    *released = (*released).max(row.count);
                }
                let here = life.log.entry(row.version).or_default();
                let same = |r: &&mut Released| r.subject == subject && r.row == row.key;
                match here.iter_mut().find(same) {
                    // A repair may carry a newer count at the same place; the place promises the first.
                    Some(known) => known.count = known.count.min(row.count),
                    None => here.push(Released {
                        subject,
                        row: row.key,
                        count: row.count,
                    }),
                }
            }
        }
    }

    /// An event on `node` is over at virtual time `now`; `touched` are the rows it may have changed.
    pub(crate) fn after(
        &mut self,
        node: &Node,
        oracle: &Oracle,
        touched: &[Touched],
        now: Duration,
    ) -> Result<(), String> {
        let evictions = node.limiter.counters().stats().evicted;
        let life = self.lives.entry(node.replica.clone()).or_default();
        if evictions > life.evictions {
            life.evictions = evictions;
            life.note_evictions(node);
            // What was made and evicted within the event was never seen: what it stood at, at most.
            for touched in touched {
                if let Some(claimed) = touched.claimed
                    && node.limiter.counters().find(&touched.row).is_none()
                {
                    life.lost.insert(touched.row);
                    let highest = life.highest.entry(group_of(&touched.row)).or_default();
                    *highest = highest.saturating_add(claimed);
                }
            }
        }
        for touched in touched {
            self.check_row(node, oracle, &touched.row, now)?;
        }
        Ok(())
    }

    /// Returns whether any node has evicted `row`. It then passes its positions in logs on as empty.
    pub(crate) fn was_evicted(&self, row: &RowKey) -> bool {
        self.lives.values().any(|life| life.lost.contains(row))
    }

    fn check_row(&mut self, node: &Node, oracle: &Oracle, row: &RowKey, now: Duration) -> Result<(), String> {
        let counters = node.limiter.counters();
        let Some(found) = counters.find(row) else {
            return Ok(());
        };
        let Some(view) = counters.view(found) else {
            return Ok(());
        };
        let me = &node.replica;
        let mut held = 0_u64;
        for (replica, count) in node.replication.counts(found) {
            let truth = oracle.admitted_by(row, &replica);
            let life = self.lives.get(&replica);
            let inherits = view.mode == Some(SyncMode::Local) && life.is_some_and(|life| life.evictions > 0);
            if life.is_some_and(|life| !life.is_hostile) && !inherits && count > truth {
                return Err(format!(
                    "{me} holds {count} of {replica} on {row:?}, which admitted {truth}"
                ));
            }
            if replica != *me {
                held = held.saturating_add(count);
            }
        }
        if row.window.end <= node.now(now).wall {
            // Rows of ended windows are the first to be displaced, those of one frame by each other, and leave no
            // count behind. Nothing is decided by them any more.
            return Ok(());
        }
        let Some(life) = self.lives.get_mut(me) else {
            return Ok(());
        };
        let tenancy = life.settle(row, found);
        if view.peers > held.saturating_add(tenancy.allowance) {
            let allowance = tenancy.allowance;
            return Err(format!(
                "{me} counts {} for its peers on {row:?}, holds {held} and began with at most {allowance}",
                view.peers
            ));
        }
        let released = life.own_released.get(row).copied().unwrap_or(0);
        if view.own < released && !life.lost.contains(row) {
            return Err(format!(
                "{me} released {released} of {row:?} and counts {}",
                view.own
            ));
        }
        let total = view.own.saturating_add(view.peers);
        let before = life.totals.insert(*row, total).unwrap_or_default();
        if total < before {
            return Err(format!("{me} counted {before} of {row:?} and now {total}"));
        }
        let highest = life.highest.entry(group_of(row)).or_default();
        *highest = (*highest).max(total);
        Ok(())
    }
}

impl Life {
    /// Records the rows of this life that are gone from the table.
    fn note_evictions(&mut self, node: &Node) {
        let counters = node.limiter.counters();
        let gone = self
            .tenancies
            .extract_if(.., |_, tenancy| counters.view(tenancy.row).is_none());
        self.lost.extend(gone.map(|(row, _)| row));
    }

    /// The present tenancy of a row, begun now if it is not the one known.
    fn settle(&mut self, row: &RowKey, found: RowRef) -> &mut Tenancy {
        let allowance = if self.evictions > 0 {
            // Large counts are rounded up.
            let highest = self.highest.get(&group_of(row)).copied().unwrap_or(0);
            highest.saturating_add(highest / 1_024)
        } else {
            0
        };
        let fresh = Tenancy {
            row: found,
            allowance,
        };
        let tenancy = self.tenancies.entry(*row).or_insert(fresh);
        if tenancy.row != found {
            *tenancy = fresh;
        }
        tenancy
    }
}

fn group_of(row: &RowKey) -> GroupKey {
    (row.rule, row.window)
}

/// Slots of the longest log that are kept however few rows there are: see `VersionLog`.
const LOG_MIN: usize = 1_024;

/// Says what of `kept` is out of proportion to a table of `capacity` rows and `replicas` nodes up or only
/// just gone, where peers have `made_up` so many more.
pub(crate) fn check_kept(
    kept: &Kept,
    capacity: usize,
    replicas: usize,
    made_up: usize,
) -> Result<(), String> {
    // A table has up to three slots a row, and an evicted row is known until its slot has a new one.
    let slots = (capacity + capacity / 2).next_power_of_two();
    let bounds = [
        ("rows", kept.rows, slots),
        // Half of the places of a long window, or a few hundred, may be vacant before they are looked
        // through; those of an ended one are not, for the two seconds that it still has.
        ("rows listed", kept.listed, 4 * slots + 512 * kept.windows.max(1)),
        ("windows", kept.windows, kept.rows + 16),
        (
            "origins",
            kept.origins,
            1 + replicas + kept.origins_with_rows + made_up,
        ),
        ("log entries", kept.log_entries, 2 * (LOG_MIN + 2 * slots)),
        ("pending rows", kept.pending, 2 * (capacity + LOG_MIN)),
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
