//! The size of a pool, and the arithmetic of a token bucket. Pure, in integers.

use std::time::Duration;

use bincode::{Decode, Encode};
use weir_rules::UnixMillis;

/// Threads read the clock at slightly different times. A clock that is further behind was set back.
const CLOCK_JITTER: Duration = Duration::from_secs(1);
/// Timers fire late, and a full bucket discards its refill. Queued requests therefore keep the tokens of up to this long.
const CATCH_UP_MILLIS: i128 = 50;

/// The parameters of a token bucket or a concurrency limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct Shape {
    /// The burst, or the number of slots.
    pub(crate) capacity: u64,
    /// Tokens per period; zero for slots.
    pub(crate) rate: u64,
    pub(crate) period_millis: u64,
}

impl Shape {
    pub(crate) fn slots(capacity: u64) -> Self {
        Self {
            capacity,
            ..Self::default()
        }
    }

    pub(crate) fn is_bucket(self) -> bool {
        self.rate > 0
    }

    /// Returns the time in which an empty bucket fills.
    pub(crate) fn fill_time(self) -> Duration {
        self.refill_time(self.capacity)
    }

    pub(crate) fn refill_time(self, tokens: u64) -> Duration {
        self.time_for(self.units(tokens))
    }

    /// A level is kept in units of which a token has `period_millis`, so that each millisecond adds exactly `rate`.
    fn units(self, tokens: u64) -> i128 {
        i128::from(tokens) * i128::from(self.period_millis)
    }

    /// Returns the units beyond the burst that are kept for requests which cost `queued` in all.
    fn overflow(self, queued: u64) -> i128 {
        self.units(queued).min(CATCH_UP_MILLIS * i128::from(self.rate))
    }

    fn time_for(self, units: i128) -> Duration {
        let millis = units.max(0).cast_unsigned().div_ceil(self.rate.max(1).into());
        Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX))
    }
}

/// The tokens that a bucket lacks. The default is a full bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Level {
    /// Negative while queued requests have yet to take tokens that were due to them.
    missing: i128,
    at: UnixMillis,
}

/// A difference of two levels, including fractions of a token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Gain(i128);

impl Gain {
    pub(crate) const MAX: Self = Self(i128::MAX);

    pub(crate) fn add(&mut self, other: Self) {
        self.0 = self.0.saturating_add(other.0);
    }
}

/// Tokens that have left a bucket, and can still return to it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outstanding {
    pub(crate) tokens: u64,
    /// As for [`Level::refill_for`].
    pub(crate) queued: u64,
    /// The refill of this time does not count. It is in transit even if no token returns.
    pub(crate) transit: Duration,
}

impl Level {
    /// Returns the level of a bucket that is full `nanos` after `now`.
    pub(crate) fn full_in(shape: Shape, nanos: u64, now: UnixMillis) -> Self {
        let missing = i128::from(nanos) * i128::from(shape.rate) / 1_000_000;
        Self {
            missing: missing.min(Self::debt_max(shape)),
            at: now,
        }
    }

    /// Returns the level at `now` of a bucket that is full at `full_at`.
    pub(crate) fn until(shape: Shape, full_at: UnixMillis, now: UnixMillis) -> Self {
        Self::full_in(
            shape,
            full_at.0.saturating_sub(now.0).saturating_mul(1_000_000),
            now,
        )
    }

    /// Returns the nanoseconds until it is full, rounded down.
    pub(crate) fn nanos_to_full(self, shape: Shape) -> u64 {
        u64::try_from(self.missing.max(0) * 1_000_000 / i128::from(shape.rate.max(1))).unwrap_or(u64::MAX)
    }

    pub(super) fn refilled_at(self) -> UnixMillis {
        self.at
    }

    pub(crate) fn full_at(self, shape: Shape) -> UnixMillis {
        self.at.plus(shape.time_for(self.missing))
    }

    pub(crate) fn refill(&mut self, shape: Shape, now: UnixMillis) {
        self.refill_for(shape, 0, now);
    }

    /// Like [`Level::refill`], if requests that cost `queued` in all have waited in a queue since the last refill.
    pub(crate) fn refill_for(&mut self, shape: Shape, queued: u64, now: UnixMillis) {
        let refilled = i128::from(now.0.saturating_sub(self.at.0)) * i128::from(shape.rate);
        self.missing = (self.missing - refilled).max(-shape.overflow(queued));
        if now > self.at || self.at.since(now) > CLOCK_JITTER {
            self.at = now;
        }
    }

    /// Like [`Level::refill_for`], for a time that may precede the last one by any amount.
    pub(crate) fn refill_until(&mut self, shape: Shape, queued: u64, then: UnixMillis) {
        self.refill_for(shape, queued, then.max(self.at));
    }

    /// Discards up to `most`, until the level and the `outstanding` tokens together fit the bucket.
    pub(crate) fn leave_room(&mut self, shape: Shape, outstanding: Outstanding, most: Gain) {
        let millis = u32::try_from(outstanding.transit.as_millis()).unwrap_or(u32::MAX);
        let allowance = i128::from(millis) * i128::from(shape.rate) + shape.overflow(outstanding.queued);
        let room = shape.units(outstanding.tokens) - allowance;
        let missing_max = self.missing.saturating_add(most.0).min(Self::debt_max(shape));
        self.missing = self.missing.max(room.min(missing_max));
    }

    /// Like [`Level::leave_room`] for the `refunded` tokens, also if requests have since spent the refill that did not fit the
    /// bucket. `surplus` is the result of the last call: the part of that refill which later refunds must still make up for.
    pub(crate) fn discard_refunds(
        &mut self,
        shape: Shape,
        outstanding: Outstanding,
        refunded: Gain,
        surplus: Gain,
    ) -> Gain {
        let mut bounded = *self;
        bounded.leave_room(shape, outstanding, Gain::MAX);
        let surplus = surplus.0.max(self.gain_over(bounded).0);
        let discarded = surplus.min(refunded.0);
        self.missing = self
            .missing
            .max((self.missing + discarded).min(Self::debt_max(shape)));
        Gain((surplus - discarded).min(shape.units(outstanding.tokens)))
    }

    /// Returns the level of a bucket that lacks as many tokens after its shape has changed `from` one `to` another.
    pub(crate) fn converted(self, from: Shape, to: Shape) -> Self {
        // At most 76 and 35 bits.
        let missing =
            self.missing.max(0) * i128::from(to.period_millis) / i128::from(from.period_millis.max(1));
        Self {
            missing: missing.min(Self::debt_max(to)),
            ..self
        }
    }

    /// Takes `tokens` out, even if the bucket lacks them, or returns them if negative.
    pub(crate) fn spend(&mut self, shape: Shape, tokens: i64) {
        let units = shape.units(tokens.unsigned_abs());
        self.missing = if tokens < 0 {
            (self.missing - units).max(self.missing.min(0))
        } else {
            (self.missing + units).min(Self::debt_max(shape))
        };
    }

    /// Keeps the lower of two levels of the same time.
    pub(crate) fn lower_to(&mut self, other: Self) {
        self.missing = self.missing.max(other.missing);
    }

    /// Returns the whole tokens in the bucket.
    pub(crate) fn tokens(self, shape: Shape) -> u64 {
        let tokens = (shape.units(shape.capacity) - self.missing) / i128::from(shape.period_millis.max(1));
        u64::try_from(tokens).unwrap_or(0)
    }

    /// Returns the amount by which it exceeds another level of the same time.
    pub(crate) fn gain_over(self, other: Self) -> Gain {
        Gain((other.missing - self.missing).max(0))
    }

    pub(crate) fn is_half_full(self, shape: Shape) -> bool {
        2 * self.missing <= shape.units(shape.capacity)
    }

    /// Returns the time until requests that cost `tokens` in all can have been served.
    pub(crate) fn wait_for(self, shape: Shape, tokens: u64) -> Duration {
        shape.time_for(self.missing + shape.units(tokens) - shape.units(shape.capacity))
    }

    /// Excess admissions are repaid, but block a key for at most one more fill time.
    fn debt_max(shape: Shape) -> i128 {
        2 * shape.units(shape.capacity)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_bucket_has_the_tokens_exactly_when_it_says(
            capacity in 1..1_000_u64, rate in 1..10_000_u64, period_millis in 100..100_000_u64,
            spent in 0..3_000_i64, cost in 1..1_000_u64,
        ) {
            let (shape, cost) = (Shape { capacity, rate, period_millis }, cost.min(capacity));
            let mut level = Level::default();
            level.spend(shape, spent);
            let wait = u64::try_from(level.wait_for(shape, cost).as_millis()).unwrap();
            level.refill(shape, UnixMillis(wait.saturating_sub(1)));
            prop_assert_eq!(level.tokens(shape) >= cost, wait == 0);
            level.refill(shape, UnixMillis(wait));
            prop_assert!(level.tokens(shape) >= cost);
        }
    }

    #[test]
    fn a_clock_that_is_set_back_neither_refills_nor_stops_the_bucket() {
        let shape = Shape {
            capacity: 10,
            rate: 1,
            period_millis: 1_000,
        };
        let mut level = Level::until(shape, UnixMillis(3_610_000), UnixMillis(3_600_000));
        for (now, tokens) in [(3_599_500, 0), (3_600_999, 0), (1_000, 0), (1_001, 1), (3_001, 3)] {
            level.refill(shape, UnixMillis(now));
            assert_eq!(level.tokens(shape), tokens, "at {now}");
        }
    }
}
