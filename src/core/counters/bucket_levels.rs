//! Loads and saves the balance of a token bucket, using companion rows (registers) in the counter table.

use std::time::Duration;

use weir_rules::{SyncMode, UnixMillis};

use crate::lease::bucket::balance::{Balance, PoolShape};
use crate::lease::pool::PoolKey;
use crate::table::CounterTable;
use crate::table::register::Registers;

impl<'a> Registers<'a> {
    pub(crate) fn for_pool(
        counters: &'a CounterTable,
        PoolKey { rule, key }: PoolKey,
        mode: SyncMode,
    ) -> Self {
        Self {
            counters,
            rule,
            key,
            mode,
            is_sent_by_rescan: false,
        }
    }

    /// Returns a balance that is initialized from the stored level of a bucket with this `shape`.
    pub(crate) fn load_balance(self, shape: PoolShape, now: UnixMillis) -> Balance {
        let mut balance = Balance::default();
        balance.refill(shape, 0, now);
        balance.merge(shape, self.bucket_level(shape.level_scale(), now));
        balance
    }

    /// Saves the bucket level of `balance` in the counter table in two cases: the balance needs a new reset epoch, or the level
    /// has fallen since the last save and takes longer than `horizon` to refill.
    pub(crate) fn save_balance(
        self,
        balance: &mut Balance,
        shape: PoolShape,
        horizon: Duration,
        now: UnixMillis,
    ) {
        let mut level = balance.without_holds();
        // `now` can be the start of a long request, which is no step of the clock.
        level.follow_clock(now.max(self.counters.last_recorded_time()));
        let full_at = level.full_at(shape);
        if std::mem::take(&mut balance.needs_new_epoch) {
            self.begin_reset_epoch(full_at, shape.level_scale(), now);
            balance.saved_level = self.bucket_level(shape.level_scale(), now);
        }
        if full_at > balance.saved_level.full_at && full_at > now.plus(horizon) {
            let scale = shape.level_scale();
            if self.lower_bucket_level(full_at, scale, now) {
                balance.saved_level = self.bucket_level(scale, now);
            }
            balance.saved_level.full_at = full_at;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use weir_rules::{CompanionKind, KeyHash, RuleId};

    use super::*;
    use crate::counters::Counters;
    use crate::table::bucket_level::BucketLevel;
    use crate::table::schedule::WindowPolicy;

    /// Five seconds before a window of the shortest class begins.
    const START: UnixMillis = UnixMillis(1_800_000_000_000 - 5_000);
    const END: UnixMillis = UnixMillis(START.0 + 10_000);
    const BUCKET_SHAPE: PoolShape = PoolShape {
        capacity: 30,
        tokens_per_period: 1,
        period_millis: 1_000,
    };

    /// The counter table of one node.
    struct Replica(Counters);

    impl Replica {
        /// Charges or returns tokens, one step per second.
        fn with_charges(steps: &[i64]) -> Self {
            let replica = Self(Counters::new(64));
            let policy = WindowPolicy {
                limit: BUCKET_SHAPE.tokens_per_period,
                mode: SyncMode::Gossip,
            };
            replica
                .0
                .set_schedules([(RuleId(1).companion(CompanionKind::BucketRate), policy.into())].into());
            for (second, tokens) in (0..).zip(steps) {
                replica.charge(*tokens, START.plus(Duration::from_secs(second)));
            }
            replica
        }

        fn registers(&self) -> Registers<'_> {
            let (rule, key) = (RuleId(1), KeyHash(2));
            Registers::for_pool(&self.0, PoolKey { rule, key }, SyncMode::Gossip)
        }

        fn charge(&self, tokens: i64, now: UnixMillis) {
            let mut balance = self.registers().load_balance(BUCKET_SHAPE, now);
            balance.charge(BUCKET_SHAPE, tokens);
            self.registers()
                .save_balance(&mut balance, BUCKET_SHAPE, Duration::ZERO, now);
        }

        /// Returns a replica with the rows of both `self` and `other`. Each row is merged by taking the maximum, as in
        /// replication.
        fn merged_with(&self, other: &Self) -> Self {
            let joined = Self::with_charges(&[]);
            for Self(counters) in [self, other] {
                counters.for_each_live(|_, view| assert!(joined.0.raise_register(&view.key, view.own, END)));
            }
            joined
        }

        fn level(&self) -> BucketLevel {
            self.registers().bucket_level(BUCKET_SHAPE.level_scale(), END)
        }

        /// Returns the whole seconds until the bucket is full.
        fn seconds_until_full(&self) -> u64 {
            self.level().full_at.since(END).as_millis().div_ceil(1_000) as u64
        }
    }

    /// Generates sequences of bucket operations: ordinary costs, resets, and debts large enough to need a longer storage
    /// window.
    fn any_charge_history() -> impl Strategy<Value = Vec<i64>> {
        vec(prop_oneof![0..40_i64, 0..2_000_i64, Just(-100_000)], 0..10)
    }

    /// Spends tokens under the first of the `shapes` (burst and hourly rate), and reads the level with each later one.
    fn assert_level_survives(shapes: &[(u64, u64)], spent: u64) {
        let replica = Replica::with_charges(&[]);
        let mut missing = 0;
        let mut debt = 0;
        for &(capacity, tokens_per_period) in shapes {
            let shape = PoolShape {
                capacity,
                tokens_per_period,
                period_millis: 3_600_000,
            };
            let mut balance = replica.registers().load_balance(shape, END);
            missing = (capacity + debt).min(missing);
            let read = balance
                .full_at(shape)
                .since(END)
                .div_duration_f64(shape.refill_time(1_000))
                * 1_000.0;
            // A long window stores times in steps of up to half a second, and each write rounds in the client's favor.
            assert!(
                (-1.0..0.01).contains(&(read - missing as f64)),
                "{read}, not {missing}"
            );
            // A level that needs no conversion keeps the debt that it was written with.
            let is_written = missing == 0 || balance.needs_new_epoch;
            if missing == 0 {
                balance.charge(shape, spent.cast_signed());
                missing = spent;
            }
            if is_written {
                debt = missing.saturating_sub(capacity);
            }
            replica
                .registers()
                .save_balance(&mut balance, shape, Duration::ZERO, END);
        }
    }

    #[test]
    fn a_level_that_converts_to_just_beyond_the_burst_is_no_debt() {
        assert_level_survives(&[(1, 57), (39, 176), (6, 48)], 7);
    }

    proptest! {
        #[test]
        fn another_shape_reads_the_same_missing_tokens_and_debt(
            shapes in vec((1..100_u64, 1..2_000_u64), 2..6), spent in 1..200_u64,
        ) {
            assert_level_survives(&shapes, spent);
        }

        #[test]
        fn the_merge_is_commutative_associative_and_idempotent(steps in [any_charge_history(), any_charge_history(), any_charge_history()]) {
            let [a, b, c] = steps.map(|steps| Replica::with_charges(&steps));
            prop_assert_eq!(a.merged_with(&b).level(), b.merged_with(&a).level());
            prop_assert_eq!(a.merged_with(&b).merged_with(&c).level(), a.merged_with(&b.merged_with(&c)).level());
            prop_assert_eq!(a.merged_with(&a).level(), a.level());
            prop_assert_eq!(a.merged_with(&b).merged_with(&b).level(), a.merged_with(&b).level());
        }

        #[test]
        fn without_a_reset_the_emptier_bucket_wins(one in vec(0..500_i64, 0..10), other in vec(0..500_i64, 0..10)) {
            let (one, other) = (Replica::with_charges(&one), Replica::with_charges(&other));
            prop_assert_eq!(one.merged_with(&other).level(), one.level().max(other.level()));
        }

        #[test]
        fn no_earlier_copy_undoes_a_reset(steps in any_charge_history(), copied in 0..10_usize, spent in 0..30_i64) {
            let (replica, copy) = (Replica::with_charges(&steps), Replica::with_charges(&steps[..copied.min(steps.len())]));
            replica.charge(-100_000, END);
            replica.charge(spent, END);
            prop_assert_eq!(replica.merged_with(&copy).seconds_until_full(), spent.unsigned_abs());
        }
    }

    #[test]
    fn a_debt_of_many_bursts_is_recorded() {
        assert_eq!(Replica::with_charges(&[3_000]).seconds_until_full(), 2_990);
    }
}
