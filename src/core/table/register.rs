//! Registers, which are replicated points in time: the end of a ban, and the time at which a token bucket is full.
//!
//! A register is stored as a companion row, and its value is the maximum of the replicas' counts. Gossip, catch-up and
//! snapshots therefore carry registers like other rows.
//!
//! Each register belongs to a length class, which defines a duration L. The register is written to a window that starts at a
//! multiple of L and lasts 2L. Any time up to L ahead fits in that window. The windows overlap, so readers look in two of them.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{CompanionKind, KeyHash, RowKey, RuleId, SyncMode, UnixMillis, Window};

use super::counter_table::CounterTable;
use super::storage::register_format::{
    LEVEL_EPOCH_START_BITS, LEVEL_VERSION_MAX, TIME_BITS, TIME_MAX, WindowLengthClass, bucket_full_at,
};

/// Limits the bans of one rule in one window to `capacity / BAN_CAPACITY_DIVISOR` rows of the table.
const BAN_CAPACITY_DIVISOR: u32 = 8;

/// The replicated fill level of a token bucket. Merging two levels keeps the greater one: the level with the later epoch or, if
/// the epochs are equal, the emptier level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct BucketLevel {
    /// The approximate time of the last reset or rate change, in milliseconds.
    pub(crate) epoch: u64,
    pub(crate) full_at: UnixMillis,
}

/// A handle to the replicated ban and token bucket level of one key under one limit.
#[derive(Clone, Copy)]
pub(crate) struct Registers<'a> {
    pub(crate) counters: &'a CounterTable,
    pub(crate) rule: RuleId,
    pub(crate) key: KeyHash,
    pub(crate) mode: SyncMode,
}

impl Registers<'_> {
    /// Returns the end of the ban that is active at `now`.
    pub(crate) fn banned_until(self, now: UnixMillis) -> Option<UnixMillis> {
        let windows = self.counters.ban_length_classes().windows_in_use(now);
        let ends = windows.filter_map(|window| self.ban_end_in_window(window, now));
        ends.max()
    }

    /// Returns the end of the ban in `window`, unless it has passed or was lifted.
    pub(crate) fn ban_end_in_window(self, window: Window, now: UnixMillis) -> Option<UnixMillis> {
        let value = self.read(CompanionKind::Ban, window);
        let until = UnixMillis(window.start.0.saturating_add(value)).min(window.end);
        (value > 0 && until > now && value > self.read(CompanionKind::Unban, window)).then_some(until)
    }

    /// Bans the key for `duration`. Returns false if there are too many bans.
    pub(crate) fn ban(self, duration: Duration, now: UnixMillis) -> bool {
        let [window, _] = WindowLengthClass::covering(duration).windows(now);
        let row = self.row_key(CompanionKind::Ban, window);
        let is_full = self.counters.group_row_count(&row) >= self.counters.capacity() / BAN_CAPACITY_DIVISOR;
        if is_full && self.counters.find(&row).is_none() {
            return false;
        }
        let value = (now.plus(duration).0 - window.start.0).max(self.read(CompanionKind::Unban, window) + 1);
        self.counters.raise_register(&row, value, now)
    }

    /// Lifts every active ban of the key.
    pub(crate) fn lift_bans(self, now: UnixMillis) {
        for window in self.counters.ban_length_classes().windows_in_use(now) {
            if self.ban_end_in_window(window, now).is_some() {
                let value = self.read(CompanionKind::Ban, window);
                self.counters
                    .raise_register(&self.row_key(CompanionKind::Unban, window), value, now);
            }
        }
    }

    /// Returns the level of the key's token bucket. Levels can be stored in windows of several length classes. Each stored
    /// level is a lower bound, so the result is their maximum.
    pub(crate) fn bucket_level(self, now: UnixMillis) -> BucketLevel {
        let classes = self.counters.level_length_classes().classes_in_use(now);
        classes.fold(BucketLevel::default(), |all, class| {
            let one = self.bucket_level_in_class(class, now);
            BucketLevel {
                epoch: all.epoch.max(one.epoch),
                full_at: all.full_at.max(one.full_at),
            }
        })
    }

    fn bucket_level_in_class(self, class: WindowLengthClass, now: UnixMillis) -> BucketLevel {
        let windows = class.windows(now).into_iter().rev();
        windows.fold(BucketLevel::default(), |earlier, window| {
            let value = self.read(CompanionKind::BucketLevel, window);
            let epoch = match value >> TIME_BITS {
                0 if value == 0 => return earlier,
                0 => earlier.epoch,
                version => (window.start.0 + ((version * class.length_ms()) >> LEVEL_EPOCH_START_BITS))
                    .max(earlier.epoch + 1),
            };
            let full_at = bucket_full_at(window, value);
            earlier.max(BucketLevel { epoch, full_at })
        })
    }

    /// Resets the token bucket so that it is full at `full_at`. Begins a new epoch in each window length class whose stored
    /// level would be full later than that.
    pub(crate) fn begin_reset_epoch(self, full_at: UnixMillis, now: UnixMillis) {
        for class in self.counters.level_length_classes().classes_in_use(now) {
            if self.bucket_level_in_class(class, now).full_at > full_at.max(now) {
                self.write_bucket_level(class, full_at, true, now);
            }
        }
    }

    /// Records that a bucket which fills in `fill_time` is not full before `full_at`.
    pub(crate) fn lower_bucket_level(self, full_at: UnixMillis, fill_time: Duration, now: UnixMillis) {
        // Always write to the length class of the fill time, because version 0.4.0 reads no other class. A bucket in debt may
        // be full only after that window ends, and is then also written to a longer class.
        let class = WindowLengthClass::covering(fill_time);
        self.write_bucket_level(class, full_at, false, now);
        if full_at > class.windows(now)[0].end {
            let longer_class = WindowLengthClass::covering(full_at.since(now));
            self.write_bucket_level(longer_class, full_at, false, now);
        }
    }

    fn write_bucket_level(
        self,
        class: WindowLengthClass,
        full_at: UnixMillis,
        begins_epoch: bool,
        now: UnixMillis,
    ) {
        let [window, _] = class.windows(now);
        let offset = full_at.0.saturating_sub(window.start.0);
        let time = (u128::from(offset) << TIME_BITS) / u128::from(window.end.0 - window.start.0);
        let time = u64::try_from(time).unwrap_or(TIME_MAX).clamp(1, TIME_MAX);
        let mut version = self.read(CompanionKind::BucketLevel, window) >> TIME_BITS;
        if begins_epoch {
            let elapsed = ((now.0 - window.start.0) << LEVEL_EPOCH_START_BITS) / class.length_ms();
            version = (version.max(elapsed) + 1).min(LEVEL_VERSION_MAX);
        }
        let row = self.row_key(CompanionKind::BucketLevel, window);
        let value = version << TIME_BITS | time;
        if !self.counters.raise_register(&row, value, now) {
            self.counters.record_table_full_request();
            self.counters.rejected_level_count.fetch_add(1, Relaxed);
        }
    }

    fn row_key(self, kind: CompanionKind, window: Window) -> RowKey {
        RowKey {
            rule: self.rule.companion(kind),
            window,
            key: self.key,
        }
    }

    fn read(self, kind: CompanionKind, window: Window) -> u64 {
        self.counters
            .read_register(&self.row_key(kind, window), self.mode)
    }
}
