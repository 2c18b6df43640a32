//! Replicated points in time: the end of a ban, and the time at which a token bucket is full.
//!
//! Each is a companion row whose value is the maximum of the replicas' counts, so gossip, catch-up and snapshots carry it.
//! A register is written to a window that starts at a multiple of its class's length and lasts two lengths. Any time up
//! to one length ahead therefore fits, and readers look in two windows.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::Counters;
use crate::lease::bucket::balance::{Balance, Shape};
use crate::lease::pool::PoolKey;
use weir_rules::{Companion, KeyHash, RowKey, RuleId, SyncMode, UnixMillis, Window};

/// Lengths grow by a factor of four, from 64 seconds to 48 days.
const CLASSES: usize = 9;
const SHORTEST_MILLIS: u64 = 64_000;

/// A row of a level is `version:16 | time:24`. A version above zero begins an epoch, and states when: in 2⁻¹⁵ of the class's
/// length. The upper half is for epochs that follow each other more quickly.
const TIME_BITS: u32 = 24;
const TIME_MAX: u64 = (1 << TIME_BITS) - 1;
const VERSION_MAX: u64 = 0xffff;
const EPOCH_BITS: u32 = 15;

/// A bucket fills in an eighth to a half of its window, so an empty one ranks like 8 to 32 hits.
const LEVEL_RANKS: u64 = 64;

/// The bans of one rule in one window take at most this part of the counter table.
const BANS_TABLE_PART: u32 = 8;

/// The replicated level of a bucket. Its order is the merge rule: the later epoch wins, and within it the emptier bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Level {
    /// About the time of the last reset or new rate, in milliseconds.
    pub(crate) epoch: u64,
    pub(crate) full_at: UnixMillis,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Class(usize);

impl Class {
    fn covering(span: Duration) -> Self {
        let mut classes = (0..CLASSES).map(Self);
        let fits = |class: &Self| u128::from(class.millis()) >= span.as_millis();
        classes.find(fits).unwrap_or(Self(CLASSES - 1))
    }

    fn millis(self) -> u64 {
        SHORTEST_MILLIS << (2 * self.0)
    }

    /// Returns the window to write to at `now`, and the one before it.
    fn windows(self, now: UnixMillis) -> [Window; 2] {
        let start = now.0 - now.0 % self.millis();
        [start, start.saturating_sub(self.millis())].map(|start| Window {
            start: UnixMillis(start),
            end: UnixMillis(start.saturating_add(2 * self.millis())),
        })
    }
}

/// The time until which each class may hold registers of one kind. Readers search all of those, so a ban outlives a change of
/// its duration, and a level a change of the burst.
#[derive(Default)]
pub(crate) struct Classes([AtomicU64; CLASSES]);

impl Classes {
    /// Records that `window` has registers.
    pub(crate) fn note(&self, window: Window) {
        let class = Class::covering(window.end.since(window.start) / 2);
        self.0[class.0].fetch_max(window.end.0, Relaxed);
    }

    pub(crate) fn is_in_use(&self, now: UnixMillis) -> bool {
        self.in_use(now).next().is_some()
    }

    fn in_use(&self, now: UnixMillis) -> impl Iterator<Item = Class> {
        let in_use = (0..CLASSES).filter(move |class| self.0[*class].load(Relaxed) > now.0);
        in_use.map(Class)
    }

    fn windows(&self, now: UnixMillis) -> impl Iterator<Item = Window> {
        // The clock of the node that wrote a ban may be ahead.
        self.in_use(now).flat_map(move |class| {
            let [next, _] = class.windows(UnixMillis(now.0.saturating_add(class.millis())));
            class.windows(now).into_iter().chain([next])
        })
    }
}

/// The registers of one key under one limit.
#[derive(Clone, Copy)]
pub(crate) struct Registers<'a> {
    pub(crate) counters: &'a Counters,
    pub(crate) rule: RuleId,
    pub(crate) key: KeyHash,
    pub(crate) mode: SyncMode,
}

impl<'a> Registers<'a> {
    pub(crate) fn of_pool(counters: &'a Counters, PoolKey { rule, key }: PoolKey, mode: SyncMode) -> Self {
        Self {
            counters,
            rule,
            key,
            mode,
        }
    }

    /// Returns the end of the ban that is active at `now`.
    pub(crate) fn banned_until(self, now: UnixMillis) -> Option<UnixMillis> {
        let windows = self.counters.ban_classes().windows(now);
        windows.filter_map(|window| self.ban_in(window, now)).max()
    }

    /// Returns the end of the ban in `window`, unless it has passed or was lifted.
    pub(crate) fn ban_in(self, window: Window, now: UnixMillis) -> Option<UnixMillis> {
        let value = self.read(Companion::Ban, window);
        let until = UnixMillis(window.start.0.saturating_add(value)).min(window.end);
        (value > 0 && until > now && value > self.read(Companion::Lift, window)).then_some(until)
    }

    /// Bans the key for `duration`. Returns false if there are too many bans.
    pub(crate) fn ban(self, duration: Duration, now: UnixMillis) -> bool {
        let [window, _] = Class::covering(duration).windows(now);
        let row = self.row(Companion::Ban, window);
        let is_full = self.counters.rows_like(&row) >= self.counters.capacity() / BANS_TABLE_PART;
        if is_full && self.counters.find(&row).is_none() {
            return false;
        }
        let value = (now.plus(duration).0 - window.start.0).max(self.read(Companion::Lift, window) + 1);
        self.counters.raise_register(&row, value, now)
    }

    /// Lifts every active ban of the key.
    pub(crate) fn lift(self, now: UnixMillis) {
        for window in self.counters.ban_classes().windows(now) {
            if self.ban_in(window, now).is_some() {
                let value = self.read(Companion::Ban, window);
                self.counters
                    .raise_register(&self.row(Companion::Lift, window), value, now);
            }
        }
    }

    /// Returns the level of a bucket. Each class is a lower bound of it.
    pub(crate) fn level(self, now: UnixMillis) -> Level {
        let classes = self.counters.level_classes().in_use(now);
        classes.fold(Level::default(), |all, class| {
            let one = self.level_in(class, now);
            Level {
                epoch: all.epoch.max(one.epoch),
                full_at: all.full_at.max(one.full_at),
            }
        })
    }

    fn level_in(self, class: Class, now: UnixMillis) -> Level {
        let windows = class.windows(now).into_iter().rev();
        windows.fold(Level::default(), |earlier, window| {
            let value = self.read(Companion::Level, window);
            let epoch = match value >> TIME_BITS {
                0 if value == 0 => return earlier,
                0 => earlier.epoch,
                version => {
                    (window.start.0 + ((version * class.millis()) >> EPOCH_BITS)).max(earlier.epoch + 1)
                }
            };
            let full_at = level_time(window, value);
            earlier.max(Level { epoch, full_at })
        })
    }

    /// Returns a balance with the level of a bucket that has `shape`.
    pub(crate) fn balance(self, shape: Shape, now: UnixMillis) -> Balance {
        let mut balance = Balance::default();
        balance.refill(shape, 0, now);
        balance.merge(shape, self.level(now));
        balance
    }

    /// Records the level of `balance` if it begins an epoch, or has fallen and takes longer than `horizon` to refill.
    pub(crate) fn save(self, balance: &mut Balance, shape: Shape, horizon: Duration, now: UnixMillis) {
        let full_at = balance.without_holds().full_at(shape);
        if std::mem::take(&mut balance.needs_epoch) {
            for class in self.counters.level_classes().in_use(now) {
                if self.level_in(class, now).full_at > full_at.max(now) {
                    self.write_level(class, full_at, true, now);
                }
            }
            balance.saved = self.level(now);
        }
        if full_at > balance.saved.full_at && full_at > now.plus(horizon) {
            // Version 0.4.0 reads only the class of the fill time. A debt can outlast its window.
            let class = Class::covering(shape.fill_time());
            self.write_level(class, full_at, false, now);
            if full_at > class.windows(now)[0].end {
                self.write_level(Class::covering(full_at.since(now)), full_at, false, now);
            }
            balance.saved.full_at = full_at;
        }
    }

    fn write_level(self, class: Class, full_at: UnixMillis, begins_epoch: bool, now: UnixMillis) {
        let [window, _] = class.windows(now);
        let offset = full_at.0.saturating_sub(window.start.0);
        let time = (u128::from(offset) << TIME_BITS) / u128::from(window.end.0 - window.start.0);
        let time = u64::try_from(time).unwrap_or(TIME_MAX).clamp(1, TIME_MAX);
        let mut version = self.read(Companion::Level, window) >> TIME_BITS;
        if begins_epoch {
            let elapsed = ((now.0 - window.start.0) << EPOCH_BITS) / class.millis();
            version = (version.max(elapsed) + 1).min(VERSION_MAX);
        }
        let row = self.row(Companion::Level, window);
        if !self
            .counters
            .raise_register(&row, version << TIME_BITS | time, now)
        {
            self.counters.note_overflow();
            self.counters.pools().note_dropped_level();
        }
    }

    fn row(self, kind: Companion, window: Window) -> RowKey {
        RowKey {
            rule: self.rule.companion(kind),
            window,
            key: self.key,
        }
    }

    fn read(self, kind: Companion, window: Window) -> u64 {
        self.counters.register(&self.row(kind, window), self.mode)
    }
}

/// Returns the rank of a level for eviction, comparable to a small count: the emptier the bucket, the higher.
pub(crate) fn level_worth(window: Window, value: u64, now: UnixMillis) -> u64 {
    let refill = level_time(window, value).0.saturating_sub(now.0);
    (LEVEL_RANKS * refill).div_ceil(window.end.0 - window.start.0)
}

fn level_time(window: Window, value: u64) -> UnixMillis {
    // At most 24 and 35 bits.
    UnixMillis(window.start.0 + (((value & TIME_MAX) * (window.end.0 - window.start.0)) >> TIME_BITS))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Five seconds before a window of the shortest class begins.
    const START: UnixMillis = UnixMillis(1_800_000_000_000 - 5_000);
    const END: UnixMillis = UnixMillis(START.0 + 10_000);
    const SHAPE: Shape = Shape {
        capacity: 30,
        rate: 1,
        period_millis: 1_000,
    };

    /// The counter table of one node.
    struct Replica(Counters);

    impl Replica {
        /// Charges or returns tokens, one step per second.
        fn after(steps: &[i64]) -> Self {
            let replica = Self(Counters::new(64));
            for (second, tokens) in (0..).zip(steps) {
                replica.charge(*tokens, START.plus(Duration::from_secs(second)));
            }
            replica
        }

        fn registers(&self) -> Registers<'_> {
            let (rule, key) = (RuleId(1), KeyHash(2));
            Registers::of_pool(&self.0, PoolKey { rule, key }, SyncMode::Gossip)
        }

        fn charge(&self, tokens: i64, now: UnixMillis) {
            let mut balance = self.registers().balance(SHAPE, now);
            balance.charge(SHAPE, tokens);
            self.registers().save(&mut balance, SHAPE, Duration::ZERO, now);
        }

        /// Returns a node that has received the rows of both, which replication merges by their maximum.
        fn join(&self, other: &Self) -> Self {
            let joined = Self::after(&[]);
            for Self(counters) in [self, other] {
                counters.for_each_live(|_, view| assert!(joined.0.raise_register(&view.key, view.own, END)));
            }
            joined
        }

        fn level(&self) -> Level {
            self.registers().level(END)
        }

        /// Returns the whole seconds until the bucket is full.
        fn refill(&self) -> u64 {
            self.level().full_at.since(END).as_millis().div_ceil(1_000) as u64
        }
    }

    /// Costs, debts that need a longer class, and resets.
    fn history() -> impl Strategy<Value = Vec<i64>> {
        vec(prop_oneof![0..40_i64, 0..2_000_i64, Just(-100_000)], 0..10)
    }

    proptest! {
        #[test]
        fn the_merge_is_commutative_associative_and_idempotent(steps in [history(), history(), history()]) {
            let [a, b, c] = steps.map(|steps| Replica::after(&steps));
            prop_assert_eq!(a.join(&b).level(), b.join(&a).level());
            prop_assert_eq!(a.join(&b).join(&c).level(), a.join(&b.join(&c)).level());
            prop_assert_eq!(a.join(&a).level(), a.level());
            prop_assert_eq!(a.join(&b).join(&b).level(), a.join(&b).level());
        }

        #[test]
        fn without_a_reset_the_emptier_bucket_wins(one in vec(0..500_i64, 0..10), other in vec(0..500_i64, 0..10)) {
            let (one, other) = (Replica::after(&one), Replica::after(&other));
            prop_assert_eq!(one.join(&other).level(), one.level().max(other.level()));
        }

        #[test]
        fn no_earlier_copy_undoes_a_reset(steps in history(), copied in 0..10_usize, spent in 0..30_i64) {
            let (replica, copy) = (Replica::after(&steps), Replica::after(&steps[..copied.min(steps.len())]));
            replica.charge(-100_000, END);
            replica.charge(spent, END);
            prop_assert_eq!(replica.join(&copy).refill(), spent.unsigned_abs());
        }
    }

    #[test]
    fn a_debt_of_many_bursts_is_recorded() {
        assert_eq!(Replica::after(&[3_000]).refill(), 2_990);
    }
}
