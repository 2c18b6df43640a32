//! Holds: requests that are admitted before their cost is known.
//!
//! Such a request is counted like any other, but in a companion row, so leases cover it and peers see it. Its response then
//! counts the actual cost in the limit's own row, and refunds the hold. Nodes that do not support holds see only the costs. The
//! holds on a bucket are in its pool.

use std::sync::Arc;

use smallvec::SmallVec;
use weir_rules::{CompanionKind, Hits, KeyHash, RowKey, RuleId, SyncMode, UnixMillis};

use super::decision::{Charge, WindowState};
use super::rules::active::Rules;
use super::window_check::WindowCheck;
use crate::clients::RequestTally;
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
    window_state_index: u32,
    charge: Charge,
    limit: u64,
    mode: SyncMode,
    target: HoldTarget,
}

enum HoldTarget {
    /// A usage report row and its rule family. The final cost is added at settlement, and no hits are held in it before.
    UsageMeter(RowKey, RuleId),
    /// A hold in a window. `row` stores the held hits, and the row of `cost_rule` and `cost_key` in the same window receives the
    /// final cost. `carried` is the number of hits that still count from the previous window.
    Window {
        row: RowKey,
        cost_rule: RuleId,
        cost_key: KeyHash,
        carried: u64,
    },
    Bucket(PoolRef),
}

/// The result of settling one hold.
pub(crate) struct HoldSettlement {
    /// The index of the limit's state in [`Decision::windows`](super::Decision::windows).
    pub(crate) window_state_index: usize,
    pub(crate) charge: Charge,
    pub(crate) admitted_at: UnixMillis,
    pub(crate) held_hits: u64,
    pub(crate) final_cost: u64,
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

    /// Adds a hold for the hits of `check`, whose `state` is at `window_state_index` in the decision.
    pub(crate) fn add_window(&mut self, state_index: usize, check: &WindowCheck<'_>, state: &WindowState) {
        let quota = check.quota(&self.counters, state.window, None, self.admitted_at);
        self.holds.push(Hold {
            window_state_index: state_index as u32,
            charge: *check.charge,
            limit: state.limit,
            mode: quota.mode,
            target: HoldTarget::Window {
                row: check.row_key(&self.counters, state.window),
                cost_rule: check.entry.id,
                cost_key: check.main_row_key_hash(&self.counters, state.window),
                carried: check.carried_hits(quota, &self.counters, state.window, self.admitted_at),
            },
        });
    }

    pub(crate) fn add_bucket_hold(&mut self, state_index: usize, charge: &Charge, bucket: PoolRef) {
        self.holds.push(Hold {
            window_state_index: state_index as u32,
            charge: *charge,
            // A cost beyond the burst becomes debt.
            limit: Hits::MAX.into(),
            mode: bucket.mode,
            target: HoldTarget::Bucket(bucket),
        });
    }

    /// Adds the cost of `charge` to a meter `row` at settlement. Until then, the report of the rule `family` is incomplete.
    pub(crate) fn add_usage_meter(&mut self, charge: &Charge, row: RowKey, family: RuleId) {
        self.counters
            .add(&RequestTally::Held.row(family, row.window), 1, self.admitted_at);
        self.holds.push(Hold {
            // A usage meter has no entry in the decision's window states.
            window_state_index: u32::MAX,
            charge: *charge,
            limit: u64::MAX,
            mode: SyncMode::Gossip,
            target: HoldTarget::UsageMeter(row, family),
        });
    }

    /// Marks the request as forwarded to its upstream, so that dropping the reservation counts its hits.
    pub fn let_in(&mut self) {
        self.is_forwarded = true;
    }

    /// Limits the cost under each token bucket to its burst, or to `confirmed_cost` if that is more.
    #[doc(hidden)]
    pub fn cap_at_burst(&mut self, confirmed_cost: u64) {
        for hold in &mut self.holds {
            if let HoldTarget::Bucket(bucket) = hold.target {
                hold.limit = hold.limit.min(bucket.shape.capacity.max(confirmed_cost));
            }
        }
    }

    /// Keeps the request out of the usage reports of rules that count only some statuses, because it has no response. Their limits
    /// still count it, or a client could start work for free by disconnecting.
    #[doc(hidden)]
    pub fn mark_unanswered(&mut self, rules: &Rules) {
        for hold in &mut self.holds {
            let rule = rules.get(hold.charge.rule);
            if matches!(hold.target, HoldTarget::UsageMeter(..))
                && rule.is_some_and(|rule| rule.options.hits.has_status_filter())
            {
                hold.limit = 0;
            }
        }
    }

    /// Settles each hold. `cost` computes the final cost from the hold's rule index and held hits. Returns whether replication
    /// must be woken.
    pub(crate) fn settle_holds(
        mut self,
        cost: impl Fn(usize, Hits) -> u64,
        mut report: impl FnMut(&HoldSettlement),
    ) -> bool {
        let mut wakes = false;
        for hold in self.holds.drain(..) {
            let settled = hold.settle_with_cost(
                &self.counters,
                cost(hold.charge.rule, hold.charge.hits),
                self.admitted_at,
            );
            wakes |= settled.wakes_replication;
            report(&settled);
        }
        wakes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        for hold in self.holds.drain(..) {
            let hits = if self.is_forwarded {
                hold.charge.hits.get()
            } else {
                0
            };
            hold.settle_with_cost(&self.counters, hits.into(), self.admitted_at);
        }
    }
}

impl Hold {
    fn settle_with_cost(&self, counters: &Counters, cost: u64, since: UnixMillis) -> HoldSettlement {
        let (held, cost) = (u64::from(self.charge.hits.get()), cost.min(self.limit));
        let mut settled = HoldSettlement {
            window_state_index: self.window_state_index as usize,
            charge: self.charge,
            admitted_at: since,
            held_hits: held,
            final_cost: cost,
            limit: self.limit,
            mode: self.mode,
            window_usage: 0,
            changed_rows: SmallVec::new(),
            wakes_replication: false,
        };
        match self.target {
            HoldTarget::UsageMeter(row, family) => {
                if cost > 0 {
                    counters.add(&row, cost, since);
                }
                counters.add(&RequestTally::Settled.row(family, row.window), 1, since);
            }
            HoldTarget::Bucket(bucket) => {
                let last_time = counters.last_recorded_time();
                let now = if last_time.0 > 0 { last_time } else { since };
                settled.wakes_replication = bucket.settle_hold(counters, held, cost, now);
            }
            HoldTarget::Window {
                row,
                cost_rule,
                cost_key,
                carried,
            } => {
                let costs = RowKey {
                    rule: cost_rule,
                    key: cost_key,
                    ..row
                };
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
                        counters.record_last_hit_time(added.slot, row.window, since);
                        settled.changed_rows.push(changed);
                    }
                }
                // The holds may have moved to another row meanwhile.
                let row = if costs == row {
                    row
                } else {
                    let key = costs.key;
                    let key = counters.xor_current_hold_generation(&RowKey { key, ..row });
                    RowKey { key, ..row }
                };
                settled.window_usage =
                    carried + counters.net_hits(&row, counters.counts_of(&row).total_in(self.mode));
            }
        }
        settled
    }
}
