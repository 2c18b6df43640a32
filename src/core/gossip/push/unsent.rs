//! The changed rows that wait for a push, by urgency (docs/internals/protocol.md, §4).

use std::collections::VecDeque;
use std::time::Duration;

use weir_rules::{RuleId, SendThresholds, SyncMode, UnixMillis};

use super::urgency::{RowChange, PushUrgency};
use crate::gossip::config::ReplicationConfig;
use crate::gossip::log::replica_logs::PendingRow;
use crate::gossip::rows::store::RowStore;
use crate::gossip::send::pacer::Pacer;
use crate::table::{RowRef, RowView};

/// Small counts of windows of at least this length are deferred instead of held back, because operators look them up.
pub(crate) const LONG_WINDOW: Duration = Duration::from_secs(3600);
/// With repair, such counts reach all nodes within ten seconds.
const DEFERRAL: Duration = Duration::from_secs(5);

/// What the worth of a change depends on, beside its row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PushContext {
    /// All that is known to count against the limit of the row now.
    pub(crate) total: u64,
    /// How many replicas share the limit.
    pub(crate) replicas: u32,
    /// There is somebody to tell.
    pub(crate) has_peers: bool,
    /// This replica gave rights of the row away.
    pub(crate) has_granted: bool,
}

/// Rows that wait to leave: those that are due, those that the next tick pushes, and adopted ones.
pub(crate) struct PushQueue {
    significance: SendThresholds,
    /// Nothing is held back any more.
    is_leaving: bool,
    urgent: Vec<RowRef>,
    dirty: Vec<RowRef>,
    /// Small counts of long windows, with the time to send each.
    deferred: VecDeque<(Duration, RowRef)>,
    /// Counts of dead replicas that nobody else passes on.
    adopted: Vec<PendingRow>,
    coalesce: Duration,
    pacer: Pacer,
}

impl PushQueue {
    pub(crate) fn new(config: &ReplicationConfig) -> Self {
        Self {
            significance: config.significance,
            is_leaving: false,
            urgent: Vec::new(),
            dirty: Vec::new(),
            deferred: VecDeque::new(),
            adopted: Vec::new(),
            coalesce: config.coalesce,
            pacer: Pacer::new(config.coalesce, config.bursts),
        }
    }

    /// When the unsent hits of `row` leave.
    pub(crate) fn urgency(&self, row: &RowView, context: PushContext, wall: UnixMillis) -> PushUrgency {
        let PushContext {
            total,
            replicas,
            has_peers,
            has_granted,
        } = context;
        let Some(limit) = row.limit else {
            // Peers go on by the old counts until they hear of a reset.
            let is_urgent = row.key.rule == RuleId::RESETS && has_peers;
            return if is_urgent { PushUrgency::Now } else { PushUrgency::NextTick };
        };
        let is_over = row.key.window.end <= wall;
        let change = RowChange {
            unsent: row.own - row.published,
            local_count: Some(row.own),
            used: total,
            limit,
            replicas,
        };
        let urgency = change.urgency(self.significance);
        if self.is_leaving {
            PushUrgency::Now
        } else if row.mode == Some(SyncMode::Local) {
            // Told of to be audited: nobody decides by it.
            PushUrgency::NextTick
        } else if row.bounded && has_granted {
            PushUrgency::NextTick
        } else if urgency == PushUrgency::HeldBack || !is_over && !row.bounded && has_peers {
            // A held row is discarded when its window ends (docs/internals/adr/0005). No peer decides by a bounded row.
            urgency
        } else {
            PushUrgency::NextTick
        }
    }

    /// Lists `row`, unless it is listed to leave as soon.
    pub(crate) fn enqueue(&mut self, row: RowRef, urgency: PushUrgency, rows: &mut RowStore) {
        let Some(state) = rows.get_mut(row) else {
            return;
        };
        let queue = match urgency {
            PushUrgency::Now if state.mark_urgent() => &mut self.urgent,
            PushUrgency::NextTick if state.mark_dirty() => &mut self.dirty,
            _ => return,
        };
        // Where rows come and go faster than they are pushed, those that are gone are struck off, so that the list
        // stays in proportion to the rows there are.
        if queue.len() >= 2 * rows.row_count() + STALE_MAX {
            queue.retain(|row| rows.get(*row).is_some());
        }
        queue.push(row);
    }

    /// Sends a held row after [`DEFERRAL`], with all hits that it gets until then.
    pub(crate) fn defer(&mut self, row: RowRef, now: Duration, rows: &mut RowStore) {
        if rows.get_mut(row).is_some_and(|state| state.set_deferred(true)) {
            self.deferred.push_back((now + DEFERRAL, row));
        }
    }

    /// Lists the deferred rows whose time has come for the next push.
    pub(crate) fn enqueue_deferred(&mut self, now: Duration, rows: &mut RowStore) {
        while let Some((_, row)) = self.deferred.pop_front_if(|(at, _)| *at <= now) {
            if rows.get_mut(row).is_some_and(|state| state.set_deferred(false)) {
                self.enqueue(row, PushUrgency::NextTick, rows);
            }
        }
    }

    /// Has the next push tell of counts that nobody else passes on.
    pub(crate) fn adopt(&mut self, rows: impl IntoIterator<Item = PendingRow>) {
        self.adopted.extend(rows);
    }

    /// From now on nothing is held back.
    pub(crate) fn handle_leave(&mut self) {
        self.is_leaving = true;
    }

    /// Bursts are so many times further apart from now on: each goes to a crowd.
    pub(crate) fn scale_interval(&mut self, factor: u32) {
        self.pacer.set_interval(self.coalesce * factor);
    }

    /// What is due, as soon as the pacer lets it leave.
    pub(crate) fn take_urgent(&mut self, now: Duration) -> Option<Vec<RowRef>> {
        let is_ready = self.needs_push() && self.pacer.try_acquire(now);
        is_ready.then(|| std::mem::take(&mut self.urgent))
    }

    /// What is due and what is dirty, whatever the pacer says.
    pub(crate) fn take_all(&mut self) -> (Vec<RowRef>, Vec<RowRef>) {
        (std::mem::take(&mut self.urgent), std::mem::take(&mut self.dirty))
    }

    /// What was adopted.
    pub(crate) fn take_adopted(&mut self) -> Vec<PendingRow> {
        std::mem::take(&mut self.adopted)
    }

    /// When [`PushQueue::take_urgent`] has something to give.
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        self.needs_push().then(|| self.pacer.ready_at())
    }

    /// Whether a row is due that the pacer still holds.
    pub(crate) fn has_urgent(&self) -> bool {
        !self.urgent.is_empty()
    }

    /// Whether nothing waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.urgent.is_empty() && self.dirty.is_empty() && self.adopted.is_empty()
    }

    /// Rows that wait to be pushed, and adopted ones that wait for a place in our log.
    pub(crate) fn sizes(&self) -> (usize, usize) {
        (self.urgent.len() + self.dirty.len(), self.adopted.len())
    }

    fn needs_push(&self) -> bool {
        !self.urgent.is_empty() || !self.adopted.is_empty()
    }
}

/// So many listed rows that are gone are not worth a pass over the list.
const STALE_MAX: usize = 64;
