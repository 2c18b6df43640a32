//! The level of a token bucket on one node: its refill, and its copy in the replicated register. Does no I/O.

use std::time::Duration;

use weir_rules::UnixMillis;

use super::balance::{PoolShape, REPLICATED_REFILL_TIME_MIN};
use crate::lease::pool::{Pool, PoolSharing};
use crate::table::register::Registers;

impl Pool {
    /// Refills the bucket until `then`, which may be a while ago.
    pub(crate) fn refill_until(&mut self, then: UnixMillis) {
        self.balance.refill_until(self.shape, self.queued_cost(), then);
    }

    /// Merges the bucket's replicated level, unless this node has a more recent one.
    pub(crate) fn load(&mut self, registers: Registers<'_>, sharing: PoolSharing, now: UnixMillis) {
        let is_current = if sharing.is_shared() {
            self.is_level_fresh(sharing, now)
        } else {
            self.is_authoritative
        };
        self.is_authoritative = !sharing.is_shared();
        if !is_current && self.shape.is_bucket() {
            self.balance.cap_held_tokens(self.shape, self.token_holds.pending);
            self.merge_level(registers, now);
        }
    }

    pub(crate) fn merge_level(&mut self, registers: Registers<'_>, now: UnixMillis) {
        if self.shape.is_bucket() {
            self.refill_until(now);
            self.balance
                .merge(self.shape, registers.bucket_level(self.shape.level_scale(), now));
        }
    }

    /// Saves the level of a bucket that is not shared with peers, for snapshots and for nodes that join.
    pub(crate) fn save(&mut self, registers: Registers<'_>, now: UnixMillis) {
        if self.is_authoritative && self.shape.is_bucket() {
            self.charged_tokens = self.spent();
            registers.save_balance(&mut self.balance, self.shape, REPLICATED_REFILL_TIME_MIN, now);
        }
    }

    /// Saves the costs that no arbiter has charged, before the bucket leaves gossip mode. Otherwise, a later arbiter
    /// would charge them as new costs.
    pub(crate) fn save_unreported_costs(&mut self, registers: Registers<'_>, now: UnixMillis) {
        if self.shape.is_bucket() && self.spent() != self.charged_tokens {
            self.charged_tokens = self.spent();
            self.save_level_before_move(registers, now);
        }
    }

    /// Changes the shape of an unshared bucket to `to`. If this pool does not have the authoritative level, the level is first
    /// read from the replicated register and interpreted with shape `from`.
    pub(crate) fn convert_shape(
        &mut self,
        registers: Registers<'_>,
        [from, to]: [PoolShape; 2],
        now: UnixMillis,
    ) {
        self.advance_to(if self.is_authoritative { self.shape } else { from }, now);
        self.load(registers, PoolSharing::default(), now);
        self.resize(to);
        self.save(registers, now);
    }

    /// Saves the level that this node knows, before the bucket moves to another ID.
    pub(crate) fn save_level_before_move(&mut self, registers: Registers<'_>, now: UnixMillis) {
        self.balance.needs_new_epoch &= std::mem::take(&mut self.is_authoritative);
        self.merge_level(registers, now);
        registers.save_balance(&mut self.balance, self.shape, Duration::ZERO, now);
    }

    /// Returns whether the bucket would have `cost` tokens available if no tokens were held.
    pub(crate) fn fits_without_holds(&self, cost: u64) -> bool {
        self.balance.without_holds().available_tokens(self.shape) >= cost
    }

    /// Records `now` as the time at which tokens were last spent. The next report includes this time, so that the arbiter does
    /// not treat those tokens as already refilled.
    pub(crate) fn record_spend_time(&mut self, now: UnixMillis) {
        self.last_spent_at = self.last_spent_at.max(now);
    }

    pub(crate) fn full_at(&self) -> UnixMillis {
        self.balance.full_at(self.shape)
    }
}
