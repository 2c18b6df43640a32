//! Takes in the rows that request threads changed or wait for.

use weir_rules::{Companion, Now, SyncMode, UnixMillis};

use super::Replication;
use crate::gossip::push::load::UNBATCHED_NODES_MAX;
use crate::gossip::push::unsent::{LONG_WINDOW, Stakes};
use crate::gossip::push::urgency::{Change, Urgency};
use crate::gossip::rows::row::RowState;
use crate::table::{RowRef, RowView};

/// Most changed rows taken in at once, so that frames from peers are not kept waiting.
const CHANGES_MAX: usize = 1 << 14;

/// Requests taken in one go that wanted rights: as many as the list holds.
const WANTED_MAX: usize = 1 << 12;

impl Replication {
    /// Takes in the rows that request threads changed.
    pub(super) fn take_changes(&mut self, now: Now) {
        self.take_changes_with(false, now);
    }

    /// Like [`Replication::take_changes`]. The levels of buckets wait for the tick unless they `are_levels_due`.
    pub(super) fn take_changes_with(&mut self, are_levels_due: bool, now: Now) {
        for _ in 0..CHANGES_MAX {
            let Some(row) = self.counters.take_changed() else {
                self.changes_left = false;
                return;
            };
            if let Some(view) = self.counters.view(row) {
                self.settle_row(row, view.until);
                self.note_unsent(row, &view, now);
                let is_level = || view.key.rule.companion_kind() == Some(Companion::Level);
                if are_levels_due && is_level() && view.replicated && view.own > view.published {
                    self.unsent.list(row, Urgency::Due, &mut self.rows);
                }
                self.release_previous(&view, now);
                if view.bounded {
                    let (transfers, known) = self.transfers_and_known();
                    transfers.look_ahead(known, row, &view, now);
                } else {
                    self.leases.handle_count(&self.counters, row, &view, true, now);
                }
            }
        }
        self.changes_left = true;
        self.backlog = true;
    }

    /// Looks for the rights that requests found too few of, and for the leases that they wait for.
    pub(super) fn take_wanted(&mut self, now: Now) {
        for _ in 0..WANTED_MAX {
            let Some(row) = self.counters.waiting().take_announced() else {
                break;
            };
            if let Some(view) = self.counters.view(row) {
                self.settle_row(row, view.until);
            }
            self.leases.handle_demand(&self.counters, row, now);
        }
        self.leases.handle_pool_changes(&self.counters, now);
        let mut rows = Vec::new();
        for _ in 0..WANTED_MAX {
            let Some(short) = self.counters.take_wanted() else {
                break;
            };
            let Some(view) = self.counters.view(short.row) else {
                continue;
            };
            self.settle_row(short.row, view.until);
            if !view.bounded {
                self.leases.handle_demand(&self.counters, short.row, now);
            } else if self.transfers.are_possible() {
                self.transfers.note_wanted(short, now);
                rows.push(short.row);
            }
        }
        self.backlog |= rows.len() == WANTED_MAX;
        rows.sort_unstable();
        rows.dedup();
        let (transfers, known) = self.transfers_and_known();
        for row in rows {
            transfers.look_for_wanted(known, row, now);
        }
    }

    /// Lists `row` for the push that its unsent hits call for.
    pub(super) fn note_unsent(&mut self, row: RowRef, view: &RowView, now: Now) {
        if !view.replicated || view.own <= view.published {
            return;
        }
        if let Some(kind) = view
            .key
            .rule
            .companion_kind()
            .filter(|kind| *kind != Companion::Holds)
        {
            let urgency = self.companion_urgency(kind, view, now);
            return self.unsent.list(row, urgency, &mut self.rows);
        }
        let stakes = Stakes {
            total: self.counters.weight(view, now.wall),
            replicas: self.replicas(),
            has_peers: self.origins.has_peers(),
            has_granted: view.bounded && self.transfers.has_granted(row),
        };
        let urgency = match self.unsent.urgency(view, stakes, now.wall) {
            urgency @ (Urgency::Due | Urgency::Batchable) => {
                let is_loaded = !self.leaving && self.note_push(view, now);
                let is_leased = || {
                    let row = self.counters.leased_row(row, now.wall);
                    self.counters.is_leased(view.key.rule)
                        && row.is_some_and(|row| view.own <= row.lease.ceiling)
                };
                if is_loaded && urgency == Urgency::Batchable && is_leased() {
                    Urgency::Dirty
                } else {
                    Urgency::Due
                }
            }
            Urgency::Held if view.until > view.key.window.end && self.counters.is_reported(view.key.rule) => {
                Urgency::Dirty
            }
            Urgency::Held
                if stakes.replicas > 1 && view.key.window.end >= view.key.window.start.plus(LONG_WINDOW) =>
            {
                return self.unsent.defer(row, now.monotonic, &mut self.rows);
            }
            urgency => urgency,
        };
        self.unsent.list(row, urgency, &mut self.rows);
    }

    /// Counts a due row toward the load, and returns whether pushes are batched.
    fn note_push(&mut self, view: &RowView, now: Now) -> bool {
        if view.limit.is_none() || self.counters.lead().of() <= UNBATCHED_NODES_MAX {
            return false;
        }
        self.push_load.note_due(view.key.key, now.monotonic);
        self.update_batching(now);
        self.counters.is_batching()
    }

    /// Tells request threads whether pushes are batched.
    pub(super) fn update_batching(&self, now: Now) {
        let is_loaded = self.push_load.is_loaded(now.monotonic);
        self.counters
            .batch_first_half(is_loaded && self.leases.bind_all_nodes());
    }

    /// Returns when a companion row is sent. It is never held back.
    fn companion_urgency(&self, kind: Companion, view: &RowView, now: Now) -> Urgency {
        let is_significant = || {
            let parent = self.counters.find(&self.counters.parent(&view.key)?)?;
            let parent = self.counters.view(parent)?;
            let unsent = view.own - view.published;
            let used = self.counters.weight(&parent, now.wall);
            let change = Change::of_refunds(unsent, used, parent.limit?, self.replicas());
            Some(change.urgency(self.config.significance) == Urgency::Due)
        };
        let is_due = match kind {
            Companion::Refunds => is_significant().unwrap_or(false),
            Companion::Holds | Companion::Generation => true,
            Companion::Denials | Companion::Ban | Companion::Lift => true,
            Companion::Level | Companion::StatedLimit | Companion::Metered => false,
        };
        if self.leaving || is_due && self.origins.has_peers() && view.mode != Some(SyncMode::Local) {
            Urgency::Due
        } else {
            Urgency::Dirty
        }
    }

    /// What was held back of a window, since its client was far from the limit, is released once the next one brings
    /// that client half of the way there. Until then, no row of either can matter.
    pub(super) fn release_previous(&mut self, view: &RowView, now: Now) {
        let Some(limit) = view.limit.filter(|_| view.slides()) else {
            return;
        };
        if self.counters.weight(view, now.wall) < limit / 2 {
            return;
        }
        let Some(row) = self.counters.find_previous(&view.key) else {
            return;
        };
        let previous = self.counters.view(row).filter(|previous| previous.replicated);
        if previous.is_some_and(|previous| previous.own > previous.published) {
            self.unsent.list(row, Urgency::Dirty, &mut self.rows);
        }
    }

    /// Makes `row` the tenant of its slot here, and drops the state of an evicted predecessor.
    pub(super) fn settle_row(&mut self, row: RowRef, window_end: UnixMillis) {
        if let Some(former) = self.rows.settle(row, window_end) {
            self.note_removal(former.row_in(row.slot), &former);
        }
    }

    /// Drops the state of `row`, which has expired or was evicted. Its positions in logs are empty from now on.
    pub(super) fn drop_row(&mut self, row: RowRef) {
        if let Some(former) = self.rows.remove(row) {
            self.note_removal(row, &former);
        }
    }

    fn note_removal(&mut self, row: RowRef, former: &RowState) {
        self.transfers.drop_row(row);
        self.confirmations.drop_row(row);
        self.origins.note_removal(former);
    }
}
