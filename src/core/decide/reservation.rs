//! Holds: requests that are admitted before their cost is known.
//!
//! Such a request is counted like any other, but in a companion row, so leases cover it and peers see it. Its response then
//! counts the actual cost in the limit's own row, and refunds the hold. Nodes that do not support holds see only the costs. The
//! holds on a bucket are in its pool.

use std::sync::Arc;

use smallvec::SmallVec;
use weir_rules::{CompanionKind, Hits, RowKey, SyncMode, UnixMillis};

use super::decision::{Charge, WindowState};
use super::window_check::WindowCheck;
use crate::counters::Counters;
use crate::lease::pool::PoolRef;

/// The hits that a request holds until its response is known.
///
/// If it is dropped unsettled after [`Reservation::let_in`], the hits count in full, so that a client saves nothing by
/// disconnecting. Before that, dropping it refunds them.
pub struct Reservation {
    counters: Arc<Counters>,
    admitted_at: UnixMillis,
    is_forwarded: bool,
    holds: SmallVec<[Hold; 1]>,
}

struct Hold {
    /// The index of the limit's state in [`Decision::windows`](super::Decision::windows).
    state_index: usize,
    rule_index: usize,
    hits: Hits,
    limit: u64,
    mode: SyncMode,
    target: HoldTarget,
}

enum HoldTarget {
    /// The row of a usage report, which gets the cost and has no hold.
    Meter(RowKey),
    /// `row` has the hold, and `costs` gets the cost. `carried` is the weight of the previous window.
    Window {
        row: RowKey,
        costs: RowKey,
        carried: u64,
    },
    Bucket(PoolRef),
}

/// The result of settling one hold.
pub(crate) struct Settlement {
    /// The index of the limit's state in [`Decision::windows`](super::Decision::windows).
    pub(crate) state_index: usize,
    pub(crate) held_hits: u64,
    pub(crate) cost: u64,
    pub(crate) limit: u64,
    pub(crate) mode: SyncMode,
    /// The usage of a window afterwards; zero for a bucket.
    pub(crate) window_usage: u64,
    pub(crate) changed_rows: SmallVec<[RowKey; 2]>,
    wakes_replication: bool,
}

impl Reservation {
    pub(crate) fn new(counters: Arc<Counters>, since: UnixMillis) -> Self {
        Self {
            counters,
            admitted_at: since,
            is_forwarded: false,
            holds: SmallVec::new(),
        }
    }

    /// Adds a hold for the hits of `check`, whose `state` is at `state_index` in the decision.
    pub(crate) fn add_window(&mut self, state_index: usize, check: &WindowCheck<'_>, state: &WindowState) {
        let quota = check.quota(&self.counters, state.window, None, self.admitted_at);
        self.holds.push(Hold {
            state_index,
            rule_index: check.charge.rule,
            hits: check.charge.hits,
            limit: state.limit,
            mode: quota.mode,
            target: HoldTarget::Window {
                row: check.row_key(&self.counters, state.window),
                costs: RowKey {
                    rule: check.entry.id,
                    window: state.window,
                    key: check.client_key(&self.counters, state.window),
                },
                carried: check.carried_hits(quota, &self.counters, state.window, self.admitted_at),
            },
        });
    }

    pub(crate) fn add_bucket(&mut self, state_index: usize, charge: &Charge, bucket: PoolRef) {
        self.holds.push(Hold {
            state_index,
            rule_index: charge.rule,
            hits: charge.hits,
            // A cost beyond the burst becomes debt.
            limit: Hits::MAX.into(),
            mode: bucket.mode,
            target: HoldTarget::Bucket(bucket),
        });
    }

    /// Adds the cost of `charge` to a meter `row` at settlement.
    pub(crate) fn add_meter(&mut self, charge: &Charge, row: RowKey) {
        self.holds.push(Hold {
            // It has no state in the decision.
            state_index: usize::MAX,
            rule_index: charge.rule,
            hits: charge.hits,
            limit: u64::MAX,
            mode: SyncMode::Gossip,
            target: HoldTarget::Meter(row),
        });
    }

    /// Marks the request as forwarded to its upstream, so that dropping the reservation counts its hits.
    pub fn let_in(&mut self) {
        self.is_forwarded = true;
    }

    /// Settles each hold at the value of `cost` for its rule index and hits. Returns whether replication must be woken.
    pub(crate) fn settle(
        mut self,
        cost: impl Fn(usize, Hits) -> u64,
        mut report: impl FnMut(&Settlement),
    ) -> bool {
        let mut wakes = false;
        for hold in self.holds.drain(..) {
            let settled = hold.settle(&self.counters, cost(hold.rule_index, hold.hits), self.admitted_at);
            wakes |= settled.wakes_replication;
            report(&settled);
        }
        wakes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        for hold in self.holds.drain(..) {
            let hits = if self.is_forwarded { hold.hits.get() } else { 0 };
            hold.settle(&self.counters, hits.into(), self.admitted_at);
        }
    }
}

impl Hold {
    fn settle(&self, counters: &Counters, cost: u64, since: UnixMillis) -> Settlement {
        let (held, cost) = (u64::from(self.hits.get()), cost.min(self.limit));
        let mut settled = Settlement {
            state_index: self.state_index,
            held_hits: held,
            cost,
            limit: self.limit,
            mode: self.mode,
            window_usage: 0,
            changed_rows: SmallVec::new(),
            wakes_replication: false,
        };
        match self.target {
            HoldTarget::Meter(_) if cost == 0 => {}
            HoldTarget::Meter(row) => {
                counters.add(&row, cost, since);
            }
            HoldTarget::Bucket(bucket) => {
                let last_time = counters.last_time();
                let now = if last_time.0 > 0 { last_time } else { since };
                settled.wakes_replication = bucket.settle(counters, held, cost, now);
            }
            HoldTarget::Window { row, costs, carried } => {
                // Under a rule that does not count responses, the hold is already in the limit's own row.
                let (cost, held) = if costs == row {
                    (cost.saturating_sub(held), held.saturating_sub(cost))
                } else {
                    (cost, held)
                };
                for (changed, hits) in [(costs, cost), (row.companion(CompanionKind::Refunds), held)] {
                    if hits > 0
                        && let Some(added) = counters.add(&changed, hits, since)
                    {
                        counters.record_hit(added.slot, row.window, since);
                        settled.changed_rows.push(changed);
                    }
                }
                // The holds may have moved to another row meanwhile.
                let row = if costs == row {
                    row
                } else {
                    let key = costs.key;
                    let key = counters.toggle_generation_key(&RowKey { key, ..row });
                    RowKey { key, ..row }
                };
                settled.window_usage =
                    carried + counters.net_hits(&row, counters.counts_of(&row).total_in(self.mode));
            }
        }
        settled
    }
}
