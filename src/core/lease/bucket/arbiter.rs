//! The level of a token bucket on its arbiter: its copy in the replicated register, and when peers need it. Pure.

use std::time::Duration;

use weir_rules::UnixMillis;

use super::balance::{SAVED_FROM, Shape};
use crate::lease::pool::ledger::PoolLedger;
use crate::table::register::Registers;

impl PoolLedger {
    /// Applies a change of a bucket at `now`.
    pub(crate) fn resize(&mut self, shape: Shape, registers: Registers<'_>, now: UnixMillis) {
        if self.shape != shape && shape.is_bucket() {
            let former = std::mem::replace(&mut self.shape, shape);
            self.balance.refill(former, self.queued, now);
            self.balance.resize(former, shape);
            self.save(registers, Duration::ZERO, now);
        }
    }

    /// Reads the register of a bucket.
    pub(crate) fn load(&mut self, registers: Registers<'_>, now: UnixMillis) {
        if self.shape.is_bucket() {
            self.balance.merge(self.shape, registers.level(now));
        }
    }

    /// Writes the register of a bucket, as [`Registers::save`] does.
    pub(crate) fn save(&mut self, registers: Registers<'_>, horizon: Duration, now: UnixMillis) {
        if self.shape.is_bucket() {
            registers.save(&mut self.balance, self.shape, horizon, now);
        }
    }

    /// Returns whether peers need the level at once, and records that: it outlasts a `timeout` of this node and has fallen
    /// significantly, or it determines their `Retry-After`.
    pub(crate) fn take_urgent_level(&mut self, timeout: Duration, now: UnixMillis) -> bool {
        let (level, shape) = (self.balance.without_holds(), self.shape);
        let is_empty = level.wait_for(shape, 1) > SAVED_FROM;
        let (full_at, step) = (
            level.full_at(shape),
            shape.refill_time(shape.significant() * u64::from(!is_empty)),
        );
        let is_urgent = full_at > now.plus(timeout) && full_at > self.pushed.max(now).plus(step);
        if is_urgent || full_at < self.pushed {
            self.pushed = full_at;
        }
        is_urgent
    }
}
