//! The size of a pool, and the arithmetic of a token bucket (docs/internals/adr/0067). Pure, in integers.
//!
//! Only final costs lower the level of a bucket. The tokens of a request that may still be refunded are held: they reduce the
//! available tokens, but not the level. The refill restores the level first, and then covers the holds.

use std::time::Duration;

use bincode::{Decode, Encode};
use weir_rules::UnixMillis;

use crate::gossip::push::urgency::is_near_limit;
use crate::lease::window::size;
use crate::table::bucket_level::{BucketLevel, CLOCK_JITTER, LevelScale};

/// A bucket's level is replicated only if refilling the bucket takes longer than this. The value is the shortest possible
/// `Retry-After`. Arbiters remember a key for at least this long.
pub(crate) const REPLICATED_REFILL_TIME_MIN: Duration = Duration::from_secs(1);

/// The milliseconds of refill beyond a full bucket that queued requests may still use. This compensates for timers that fire
/// late.
const LATE_TIMER_GRACE_MS: i128 = 50;
/// The maximum debt of a bucket, in milliseconds of refill: 31 days, which fits in the replicated register. A debt of one burst
/// is always allowed.
const DEBT_MILLIS_MAX: i128 = 31 * 86_400_000;

/// The parameters of a token bucket or a concurrency limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct PoolShape {
    /// The burst, or the number of slots.
    pub(crate) capacity: u64,
    /// Tokens per period; zero for slots.
    pub(crate) tokens_per_period: u64,
    pub(crate) period_millis: u64,
}

impl PoolShape {
    pub(crate) fn slots(capacity: u64) -> Self {
        Self {
            capacity,
            ..Self::default()
        }
    }

    pub(crate) fn is_bucket(self) -> bool {
        self.tokens_per_period > 0
    }

    /// Returns the time in which an empty bucket fills.
    pub(crate) fn fill_time(self) -> Duration {
        self.refill_time(self.capacity)
    }

    pub(crate) fn level_scale(self) -> LevelScale {
        LevelScale {
            rate: self.tokens_per_period,
            burst: self.capacity,
            fill_time: self.fill_time(),
        }
    }

    pub(crate) fn refill_nanos(self, tokens: u64) -> u64 {
        self.units_to_refill_nanos(self.tokens_to_units(tokens))
    }

    pub(crate) fn refill_time(self, tokens: u64) -> Duration {
        self.units_to_refill_time(self.tokens_to_units(tokens))
    }

    /// Returns the maximum number of spent tokens that a node may leave unreported to its arbiter. The arbiter may leave the
    /// same number unreplicated. Each is an eighth of the burst.
    pub(crate) fn unreported_tokens_max(self) -> u64 {
        (self.capacity / 8).max(1)
    }

    /// Returns the tokens that `nodes` nodes together may spend without asking the arbiter.
    pub(super) fn implicit_leases(self, nodes: u64) -> u64 {
        size::implicit_lease(self.capacity, nodes) * nodes
    }

    /// Converts `tokens` to balance units. A token is `period_millis` units, so each millisecond adds exactly `rate` units.
    fn tokens_to_units(self, tokens: u64) -> i128 {
        i128::from(tokens) * i128::from(self.period_millis)
    }

    fn units_refilled_in_millis(self, millis: u64) -> i128 {
        i128::from(millis) * i128::from(self.tokens_per_period)
    }

    fn units_in_nanos(self, nanos: u64) -> i128 {
        self.units_refilled_in_millis(nanos) / 1_000_000
    }

    /// Returns the nanoseconds needed to refill `units`, rounded down.
    fn units_to_refill_nanos(self, units: i128) -> u64 {
        u64::try_from(units.max(0) * 1_000_000 / i128::from(self.tokens_per_period.max(1)))
            .unwrap_or(u64::MAX)
    }

    fn units_to_refill_time(self, units: i128) -> Duration {
        let units = units.max(0).cast_unsigned();
        let millis = units.div_ceil(self.tokens_per_period.max(1).into());
        Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX))
    }
}

/// The state of a token bucket, stored as its deficit. The default is a full bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Balance {
    /// The amount missing from a full bucket because of final costs, in balance units. It is negative if tokens were refilled
    /// for queued requests that have not taken them yet.
    deficit: i128,
    /// The balance units that are held for requests in flight, minus the part that the refill has already replaced.
    held_units: i128,
    refilled_at: UnixMillis,
    /// The replicated level as it was last read or written.
    pub(crate) saved_level: BucketLevel,
    /// Whether a reset, a new shape or the refund of a final cost has made the replicated level obsolete.
    pub(crate) needs_new_epoch: bool,
}

impl Balance {
    /// Refills the bucket up to `now`. `queued` is the total cost of the requests that were queued since the last refill.
    pub(crate) fn refill(&mut self, shape: PoolShape, queued: u64, now: UnixMillis) {
        self.deficit -= shape.units_refilled_in_millis(now.0.saturating_sub(self.refilled_at.0));
        if self.deficit < 0 {
            let paid = self.held_units.min(-self.deficit);
            let grace_units = LATE_TIMER_GRACE_MS * i128::from(shape.tokens_per_period);
            let overflow = shape.tokens_to_units(queued).min(grace_units);
            (self.held_units, self.deficit) = (self.held_units - paid, (self.deficit + paid).max(-overflow));
        }
        self.refilled_at = self.refilled_at.max(now);
        self.follow_clock(now);
    }

    /// Like [`Balance::refill`], but adds no tokens if `then` is before the last refill, however long before.
    pub(crate) fn refill_until(&mut self, shape: PoolShape, queued: u64, then: UnixMillis) {
        self.refill(shape, queued, then.max(self.refilled_at));
    }

    /// Continues the refill from `now` if the clock was set back.
    pub(crate) fn follow_clock(&mut self, now: UnixMillis) {
        if self.refilled_at.since(now) > CLOCK_JITTER {
            self.refilled_at = now;
        }
    }

    pub(crate) fn hold_tokens(&mut self, shape: PoolShape, tokens: u64) {
        self.held_units += shape.tokens_to_units(tokens);
    }

    /// Converts held `tokens` to final costs. The available tokens do not change.
    pub(crate) fn commit_held_tokens(&mut self, shape: PoolShape, tokens: u64) {
        let unpaid = self.held_units.min(shape.tokens_to_units(tokens));
        self.held_units -= unpaid;
        self.add_deficit(shape, unpaid);
    }

    /// Refunds all held tokens except for `open` tokens. Held tokens that the refill has already replaced are not refunded,
    /// because the bucket would then exceed its burst.
    pub(crate) fn cap_held_tokens(&mut self, shape: PoolShape, open: u64) {
        self.held_units = self.held_units.min(shape.tokens_to_units(open));
    }

    /// Takes `tokens` without a hold, even if the bucket lacks them. A negative value refunds final costs.
    pub(crate) fn charge(&mut self, shape: PoolShape, tokens: i64) {
        let units = shape.tokens_to_units(tokens.unsigned_abs());
        if tokens < 0 {
            (self.deficit, self.needs_new_epoch) = ((self.deficit - units).max(self.deficit.min(0)), true);
        } else {
            self.add_deficit(shape, units);
        }
    }

    fn add_deficit(&mut self, shape: PoolShape, units: i128) {
        let burst = shape.tokens_to_units(shape.capacity);
        let debt_max = burst.max(DEBT_MILLIS_MAX * i128::from(shape.tokens_per_period));
        self.deficit = (self.deficit + units).min(burst + debt_max);
    }

    /// Applies the replicated `level`: a later epoch replaces this one, and within an epoch the emptier bucket wins.
    pub(crate) fn merge(&mut self, shape: PoolShape, level: BucketLevel) {
        // An epoch is forgotten when its row expires.
        self.saved_level.epoch = self.saved_level.epoch.min(level.epoch);
        if level > self.saved_level {
            let missing = shape.units_refilled_in_millis(level.full_at.0.saturating_sub(self.refilled_at.0));
            if level.epoch > self.saved_level.epoch || missing > self.deficit.max(0) {
                self.deficit = missing;
            }
            self.saved_level = level;
        }
        self.needs_new_epoch |= level.is_converted;
    }

    /// Returns whether an epoch has just begun, so that other nodes may not know of it.
    pub(crate) fn has_new_epoch(self, now: UnixMillis) -> bool {
        now <= UnixMillis(self.saved_level.epoch).plus(REPLICATED_REFILL_TIME_MIN)
    }

    /// Lowers the level to the one that a lease holder reported. The holder's bucket will be full in `nanos` nanoseconds. The
    /// holder's `uncharged` tokens are excluded from its deficit.
    pub(crate) fn lower_to(&mut self, shape: PoolShape, nanos: u64, uncharged: u64, now: UnixMillis) {
        let missing = shape.units_in_nanos(nanos) - shape.tokens_to_units(uncharged);
        // An estimate is no proof of debt.
        let missing = missing.min(shape.tokens_to_units(shape.capacity));
        if missing > 0 {
            let since = shape.units_refilled_in_millis(now.0.saturating_sub(self.refilled_at.0));
            self.deficit = self.deficit.max(missing + since);
        }
    }

    /// Replaces the deficit (`missing`) and the holds (`held`) with the arbiter's values. Each is given as the nanoseconds
    /// needed to refill it.
    pub(crate) fn replace(&mut self, shape: PoolShape, [missing, held]: [u64; 2], now: UnixMillis) {
        (self.deficit, self.held_units, self.refilled_at) =
            (shape.units_in_nanos(missing), shape.units_in_nanos(held), now);
        self.needs_new_epoch = false;
        // The register can have overtaken these values, so the next merge applies it again.
        self.saved_level.full_at = UnixMillis(0);
    }

    /// Returns the arguments of [`Balance::replace`], with `queued` tokens added to the holds.
    pub(crate) fn deficit_and_hold_nanos(self, shape: PoolShape, queued: u64) -> [u64; 2] {
        [self.deficit, self.held_units + shape.tokens_to_units(queued)]
            .map(|units| shape.units_to_refill_nanos(units))
    }

    /// Converts the balance from shape `from` to shape `to`, keeping the number of missing tokens. A smaller burst can empty
    /// the bucket, but causes no debt.
    pub(crate) fn resize(&mut self, from: PoolShape, to: PoolShape) {
        // The product fits in an `i128`: its factors have at most 76 and 35 bits.
        let convert =
            |units: i128| units * i128::from(to.period_millis) / i128::from(from.period_millis.max(1));
        let missing = convert(self.deficit.max(0));
        let debt = (missing - to.tokens_to_units(from.capacity)).max(0);
        (self.deficit, self.held_units, self.needs_new_epoch) = (0, convert(self.held_units), true);
        self.add_deficit(to, missing.min(to.tokens_to_units(to.capacity) + debt));
    }

    /// Resets to a full bucket, keeping the time of the last refill.
    pub(crate) fn clear(&mut self) {
        *self = Self {
            refilled_at: self.refilled_at,
            ..Self::default()
        };
    }

    pub(crate) fn without_holds(self) -> Self {
        Self {
            held_units: 0,
            ..self
        }
    }

    pub(crate) fn full_at(self, shape: PoolShape) -> UnixMillis {
        self.refilled_at
            .plus(shape.units_to_refill_time(self.deficit + self.held_units))
    }

    /// Returns the number of whole tokens available.
    pub(crate) fn available_tokens(self, shape: PoolShape) -> u64 {
        let room = shape.tokens_to_units(shape.capacity) - self.deficit - self.held_units;
        u64::try_from(room / i128::from(shape.period_millis.max(1))).unwrap_or(0)
    }

    /// Returns whether the bucket is at least half full and covers the implicit leases of all `nodes`. Always true for slots.
    pub(crate) fn has_headroom(self, shape: PoolShape, nodes: u64) -> bool {
        let leases = shape.tokens_to_units(shape.implicit_leases(nodes));
        let burst = shape.tokens_to_units(shape.capacity);
        burst - self.deficit - self.held_units >= leases.max(burst / 2)
    }

    /// Applies [`is_near_limit`] to a bucket. Each of the `nodes` may have spent its implicit lease without a report.
    /// If there are no such leases, every request asks the arbiter, so there is nothing to tell.
    pub(crate) fn is_near_limit(self, shape: PoolShape, nodes: u64) -> bool {
        let leases = shape.implicit_leases(nodes);
        leases > 0 && is_near_limit(self.available_tokens(shape), shape.capacity, leases)
    }

    /// Returns the time until the bucket can serve requests with a total cost of `tokens`.
    pub(crate) fn wait_time(self, shape: PoolShape, tokens: u64) -> Duration {
        let needed = self.deficit + self.held_units + shape.tokens_to_units(tokens);
        shape.units_to_refill_time(needed - shape.tokens_to_units(shape.capacity))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SHAPE: PoolShape = PoolShape {
        capacity: 10,
        tokens_per_period: 1,
        period_millis: 1_000,
    };

    fn full_at_after_merging(levels: &[BucketLevel]) -> UnixMillis {
        let mut balance = Balance::default();
        let mut register = BucketLevel::default();
        for level in levels {
            register = register.max(*level);
            balance.merge(SHAPE, register);
        }
        balance.full_at(SHAPE)
    }

    proptest! {
        #[test]
        fn a_bucket_has_the_tokens_exactly_when_it_says(
            capacity in 1..1_000_u64, rate in 1..10_000_u64, period_millis in 100..100_000_u64,
            spent in 0..3_000_i64, held in 0..1_000_u64, cost in 1..1_000_u64,
        ) {
            let (shape, cost) = (PoolShape { capacity, tokens_per_period: rate, period_millis }, cost.min(capacity));
            let mut balance = Balance::default();
            balance.charge(shape, spent);
            balance.hold_tokens(shape, held);
            let wait = u64::try_from(balance.wait_time(shape, cost).as_millis()).unwrap();
            balance.refill(shape, 0, UnixMillis(wait.saturating_sub(1)));
            prop_assert_eq!(balance.available_tokens(shape) >= cost, wait == 0);
            balance.refill(shape, 0, UnixMillis(wait));
            prop_assert!(balance.available_tokens(shape) >= cost);
        }

        #[test]
        fn a_balance_ends_at_the_latest_level_whichever_it_reads_first(
            levels in proptest::collection::vec((0..3_u64, 0..50_000_u64), 1..8).prop_shuffle(),
        ) {
            let level = |(epoch, full_at): &(u64, u64)| BucketLevel { epoch: *epoch, full_at: UnixMillis(*full_at), is_converted: false };
            let latest = levels.iter().max().unwrap().1;
            prop_assert_eq!(full_at_after_merging(&Vec::from_iter(levels.iter().map(level))), UnixMillis(latest));
        }

        /// Compares the balance with two plain buckets that charge each request at admission. One charges the final cost, and
        /// gives the upper bound of the available tokens. The other charges the whole hold, and gives the lower bound.
        #[test]
        fn the_room_is_between_that_of_the_final_costs_and_that_of_the_holds(
            requests in proptest::collection::vec((0..3_000_u64, 1..6_u64, 0..30_000_u64, any::<bool>()), 1..60),
        ) {
            let (mut balance, mut now, mut open) = (Balance::default(), 0, Vec::<(u64, u64, bool)>::new());
            let (mut by_costs, mut by_holds, mut level) = (0, 0, 0);
            for (gap, hold, lasts, is_refunded) in requests {
                now += gap;
                open.sort_unstable();
                while let Some(&(end, tokens, is_refunded)) = open.first().filter(|first| first.0 <= now) {
                    open.remove(0);
                    balance.refill(SHAPE, 0, UnixMillis(end));
                    balance.commit_held_tokens(SHAPE, if is_refunded { 0 } else { tokens });
                    balance.cap_held_tokens(SHAPE, open.iter().map(|hold| hold.1).sum());
                }
                balance.refill(SHAPE, 0, UnixMillis(now));
                let full_at = balance.full_at(SHAPE).0;
                prop_assert!((by_costs..=by_holds.max(now)).contains(&full_at));
                let earlier = std::mem::replace(&mut level, balance.without_holds().full_at(SHAPE).0);
                prop_assert!(level >= earlier && !balance.needs_new_epoch);
                if balance.available_tokens(SHAPE) >= hold {
                    balance.hold_tokens(SHAPE, hold);
                    open.push((now + lasts, hold, is_refunded));
                    by_holds = by_holds.max(now) + hold * 1_000;
                    by_costs = by_costs.max(now) + if is_refunded { 0 } else { hold * 1_000 };
                }
            }
        }
    }

    #[test]
    fn a_clock_that_is_set_back_neither_refills_nor_stops_the_bucket() {
        let mut balance = Balance::default();
        balance.refill(SHAPE, 0, UnixMillis(3_600_000));
        balance.charge(SHAPE, 10);
        for (now, tokens) in [(3_599_500, 0), (3_600_999, 0), (1_000, 0), (1_001, 1), (3_001, 3)] {
            balance.refill(SHAPE, 0, UnixMillis(now));
            assert_eq!(balance.available_tokens(SHAPE), tokens, "at {now}");
        }
    }

    #[test]
    fn a_smaller_burst_keeps_the_debt_and_adds_none() {
        for (spent, wait) in [(1, 0), (10, 1), (25, 16)] {
            let (mut balance, smaller) = (Balance::default(), PoolShape { capacity: 2, ..SHAPE });
            balance.charge(SHAPE, spent);
            balance.resize(SHAPE, smaller);
            assert_eq!(balance.wait_time(smaller, 1).as_secs(), wait);
        }
    }
}
