//! The level of a token bucket on its arbiter: its copy in the replicated register, and when peers need it. Pure.

use std::time::Duration;

use weir_rules::UnixMillis;

use super::balance::{SAVE_THRESHOLD, PoolShape};
use crate::lease::pool::ledger::PoolLedger;
use crate::table::register::Registers;

impl PoolLedger {
    /// Applies a change of a bucket at `now`.
    pub(crate) fn resize(&mut self, shape: PoolShape, registers: Registers<'_>, now: UnixMillis) {
        if self.shape != shape && shape.is_bucket() {
            let old = std::mem::replace(&mut self.shape, shape);
            self.balance.refill(old, self.queued_cost, now);
            self.balance.resize(old, shape);
            self.save(registers, Duration::ZERO, now);
        }
    }

    /// Reads the register of a bucket.
    pub(crate) fn load(&mut self, registers: Registers<'_>, now: UnixMillis) {
        if self.shape.is_bucket() {
            self.balance.merge(self.shape, registers.level(now));
        }
    }

    /// Writes the register of a bucket, as [`Registers::save_balance`] does.
    pub(crate) fn save(&mut self, registers: Registers<'_>, horizon: Duration, now: UnixMillis) {
        if self.shape.is_bucket() {
            registers.save_balance(&mut self.balance, self.shape, horizon, now);
        }
    }

    /// Returns whether peers need the level at once, and records that: it outlasts a `timeout` of this node and has fallen
    /// significantly, or it determines their `Retry-After`.
    pub(crate) fn take_urgent_level(&mut self, timeout: Duration, now: UnixMillis) -> bool {
        let (level, shape) = (self.balance.without_holds(), self.shape);
        let is_empty = level.wait_time(shape, 1) > SAVE_THRESHOLD;
        let (full_at, step) = (
            level.full_at(shape),
            shape.refill_time(shape.report_threshold() * u64::from(!is_empty)),
        );
        let is_urgent = full_at > now.plus(timeout) && full_at > self.pushed_full_at.max(now).plus(step);
        if is_urgent || full_at < self.pushed_full_at {
            self.pushed_full_at = full_at;
        }
        is_urgent
    }
}
