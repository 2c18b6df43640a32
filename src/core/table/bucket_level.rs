//! The registers of a token bucket's level (docs/internals/adr/0074).
//!
//! The level is stored as the time at which the bucket is full. Two labels give that time its meaning: the rate that it was
//! computed with and, if the bucket is in debt, its burst. A label applies to one version of a level in one window. All levels
//! of version zero share one rate label, so most buckets need one row.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{CompanionKind, KeyHash, SyncMode, UnixMillis, Window};

use super::RowView;
use super::register::Registers;
use super::storage::register_format::{
    LEVEL_EPOCH_START_BITS, LEVEL_VERSION_MAX, TIME_BITS, TIME_MAX, WindowLengthClass, bucket_full_at,
};

/// The key of the rate label that all levels of version zero share.
const SHARED_LABEL_KEY: KeyHash = KeyHash(0);
/// Clocks that differ by less than this count as equal. So do the times that threads read shortly after each other.
pub(crate) const CLOCK_JITTER: Duration = Duration::from_secs(1);

/// The replicated fill level of a token bucket. Merging two levels keeps the greater one: the level with the later epoch or, if
/// the epochs are equal, the emptier level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct BucketLevel {
    /// The approximate time of the last reset or rate change, in milliseconds.
    pub(crate) epoch: u64,
    pub(crate) full_at: UnixMillis,
    /// Whether the stored time is for another rate, burst or clock. The owner of the level then rewrites it.
    pub(crate) is_converted: bool,
}

/// The parameters with which a node reads or writes a level.
#[derive(Clone, Copy)]
pub(crate) struct LevelScale {
    pub(crate) rate: u64,
    pub(crate) burst: u64,
    pub(crate) fill_time: Duration,
}

/// A rate or a burst as the upper 24 bits of a positive `f32`. The bits are inverted, so that the lower of two concurrent rates
/// wins the merge, which favors the client.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Label(u64);

impl Label {
    const DROPPED_BITS: u32 = 31 - TIME_BITS;

    fn new(amount: u64) -> Self {
        Self(TIME_MAX - u64::from((amount as f32).to_bits() >> Self::DROPPED_BITS))
    }

    /// Multiplies `time` by the ratio of this label to `amount`.
    fn scale(self, time: Duration, amount: u64) -> Duration {
        let value = |label: Self| {
            f64::from(f32::from_bits(
                ((TIME_MAX - label.0) as u32) << Self::DROPPED_BITS,
            ))
        };
        Duration::from_millis((time.as_millis() as f64 * (value(self) / value(Self::new(amount)))) as u64)
    }
}

impl Registers<'_> {
    /// Returns the level of the key's token bucket, converted to `scale`. Levels can be stored in windows of several length
    /// classes. Each stored level is a lower bound, so the result is their maximum.
    pub(crate) fn bucket_level(self, scale: LevelScale, now: UnixMillis) -> BucketLevel {
        let classes = self.counters.level_length_classes().classes_in_use(now);
        classes.fold(BucketLevel::default(), |all, class| {
            let one = self.bucket_level_in_class(class, scale, now);
            BucketLevel {
                epoch: all.epoch.max(one.epoch),
                full_at: all.full_at.max(one.full_at),
                is_converted: all.is_converted || one.is_converted,
            }
        })
    }

    fn bucket_level_in_class(
        self,
        class: WindowLengthClass,
        scale: LevelScale,
        now: UnixMillis,
    ) -> BucketLevel {
        let windows = class.windows(now).into_iter().rev();
        windows.fold(BucketLevel::default(), |earlier, window| {
            let value = self.read(CompanionKind::BucketLevel, window);
            let version = value >> TIME_BITS;
            let epoch = match version {
                0 if value == 0 => return earlier,
                0 => earlier.epoch,
                _ => (window.start.0 + ((version * class.length_ms()) >> LEVEL_EPOCH_START_BITS))
                    .max(earlier.epoch + 1),
            };
            let stored = bucket_full_at(window, value);
            let full_at = if stored > now {
                now.plus(self.convert_refill_time(window, version, stored.since(now), scale))
            } else {
                stored
            };
            earlier.max(BucketLevel {
                epoch,
                full_at,
                is_converted: full_at != stored,
            })
        })
    }

    /// Returns whether the bucket lacks tokens by a level that does not state its rate, and no later level does.
    pub(crate) fn has_unlabeled_level(self, now: UnixMillis) -> bool {
        let mut classes = self.counters.level_length_classes().classes_in_use(now);
        classes.any(|class| {
            let levels = class.windows(now).into_iter();
            let mut levels = levels.map(|window| (window, self.read(CompanionKind::BucketLevel, window)));
            levels
                .find(|(_, value)| *value > 0)
                .is_some_and(|(window, value)| {
                    bucket_full_at(window, value) > now
                        && self.rate_label(window, value >> TIME_BITS).is_none()
                })
        })
    }

    /// Converts the `stored` time until the bucket is full to `scale`, keeping the missing tokens and adding no debt.
    fn convert_refill_time(
        self,
        window: Window,
        version: u64,
        stored: Duration,
        scale: LevelScale,
    ) -> Duration {
        let rate = self.rate_label(window, version);
        let time = rate.map_or(stored, |rate| rate.scale(stored, scale.rate));
        let empty = scale.fill_time;
        // Debts within the jitter have no label. After a change of the rate, such an excess is no evidence of one.
        if time <= empty || time == stored && time <= empty + CLOCK_JITTER {
            return time;
        }
        match self.label(CompanionKind::BucketDebt, window, version) {
            Some(burst) => time.min(empty + time.saturating_sub(burst.scale(empty, scale.burst))),
            None if rate.is_some() => empty,
            // Releases up to 0.5.0 write no labels. Their debt is real if the rule has response costs.
            None if self
                .configured(CompanionKind::BucketDebt, window)
                .is_some_and(|debt| debt > 0) =>
            {
                time
            }
            // A faulty node can exceed the burst by a quarter. Beyond that, the rate has changed, and the level is unknown.
            None if time <= empty + empty / 4 => empty,
            None => Duration::ZERO,
        }
    }

    /// Resets the token bucket so that it is full at `full_at`. Begins a new epoch in each window length class whose stored
    /// level would be full later than that, or is for another scale.
    pub(crate) fn begin_reset_epoch(self, full_at: UnixMillis, scale: LevelScale, now: UnixMillis) {
        for class in self.counters.level_length_classes().classes_in_use(now) {
            let level = self.bucket_level_in_class(class, scale, now);
            if level.full_at > full_at.max(now) || level.is_converted {
                let [window, _] = class.windows(now);
                let elapsed = ((now.0 - window.start.0) << LEVEL_EPOCH_START_BITS) / class.length_ms();
                self.write_version(window, self.version(window).max(elapsed) + 1, full_at, scale, now);
            }
        }
    }

    /// Records that the bucket is not full before `full_at`. Returns whether that began an epoch.
    pub(crate) fn lower_bucket_level(self, full_at: UnixMillis, scale: LevelScale, now: UnixMillis) -> bool {
        // Always write to the length class of the fill time, because version 0.4.0 reads no other class. A bucket in debt may
        // be full only after that window ends, and is then also written to a longer class.
        let [window, _] = WindowLengthClass::covering(scale.fill_time).windows(now);
        let mut is_new_epoch = self.lower_in_window(window, full_at, scale, now);
        if full_at > window.end {
            let [longer, _] = WindowLengthClass::covering(full_at.since(now)).windows(now);
            is_new_epoch |= self.lower_in_window(longer, full_at, scale, now);
        }
        is_new_epoch
    }

    /// Writes the current version if its labels match `scale`, and otherwise the next. Returns whether it wrote the next.
    fn lower_in_window(
        self,
        window: Window,
        full_at: UnixMillis,
        scale: LevelScale,
        now: UnixMillis,
    ) -> bool {
        let version = self.version(window);
        let rate = self
            .rate_label(window, version)
            .or_else(|| self.create_shared_label(window, now));
        let has_other_labels = rate != Some(Label::new(scale.rate))
            || is_in_debt(full_at, scale, now)
                && self
                    .label(CompanionKind::BucketDebt, window, version)
                    .is_some_and(|burst| burst != Label::new(scale.burst));
        self.write_version(window, version + u64::from(has_other_labels), full_at, scale, now);
        has_other_labels
    }

    /// Labels `window` with the rule's rate, unless it already has levels, which may be for any rate.
    fn create_shared_label(self, window: Window, now: UnixMillis) -> Option<Label> {
        if self
            .counters
            .group_row_count(&self.row_key(CompanionKind::BucketLevel, window))
            > 0
        {
            return None;
        }
        let rate = Label::new(self.configured(CompanionKind::BucketRate, window)?);
        self.shared()
            .raise(CompanionKind::BucketRate, window, rate.0, now)
            .then_some(rate)
    }

    fn write_version(
        self,
        window: Window,
        version: u64,
        full_at: UnixMillis,
        scale: LevelScale,
        now: UnixMillis,
    ) {
        let version = version.min(LEVEL_VERSION_MAX) << TIME_BITS;
        // Labels are written first, so that readers and peers have them with the level.
        if version > 0 {
            self.raise(
                CompanionKind::BucketRate,
                window,
                version | Label::new(scale.rate).0,
                now,
            );
        }
        if is_in_debt(full_at, scale, now) {
            self.raise(
                CompanionKind::BucketDebt,
                window,
                version | Label::new(scale.burst).0,
                now,
            );
        }
        let offset = full_at.0.saturating_sub(window.start.0);
        let time = (u128::from(offset) << TIME_BITS) / u128::from(window.end.0 - window.start.0);
        let time = u64::try_from(time).unwrap_or(TIME_MAX).clamp(1, TIME_MAX);
        if !self.raise(CompanionKind::BucketLevel, window, version | time, now) {
            self.counters.record_table_full_request();
            self.counters.rejected_level_count.fetch_add(1, Relaxed);
        }
    }

    fn version(self, window: Window) -> u64 {
        self.read(CompanionKind::BucketLevel, window) >> TIME_BITS
    }

    fn rate_label(self, window: Window, version: u64) -> Option<Label> {
        if version > 0 {
            return self.label(CompanionKind::BucketRate, window, version);
        }
        // After a switch to local mode, the label can be a peer's. Without it, this node would begin an epoch.
        [self.mode, SyncMode::Gossip].into_iter().find_map(|mode| {
            Self {
                mode,
                ..self.shared()
            }
            .label(CompanionKind::BucketRate, window, 0)
        })
    }

    fn label(self, kind: CompanionKind, window: Window, version: u64) -> Option<Label> {
        let value = self.read(kind, window);
        (value > 0 && value >> TIME_BITS == version).then_some(Label(value & TIME_MAX))
    }

    fn shared(self) -> Self {
        Self {
            key: SHARED_LABEL_KEY,
            // Peers need the label before its levels.
            is_sent_by_rescan: false,
            ..self
        }
    }

    /// Returns the limit in the policy of a label's rows: the rule's rate, or the largest debt that one response can cause.
    fn configured(self, kind: CompanionKind, window: Window) -> Option<u64> {
        Some(
            self.counters
                .policies
                .get(self.rule.companion(kind), window)?
                .limit,
        )
    }
}

/// Returns the time that a level's `row` stores, without regard to its labels or to the key's other rows.
pub(crate) fn stored_full_at(row: &RowView, mode: SyncMode) -> UnixMillis {
    let peers = if mode == SyncMode::Local { 0 } else { row.peers };
    bucket_full_at(row.key.window, row.own.max(peers))
}

fn is_in_debt(full_at: UnixMillis, scale: LevelScale, now: UnixMillis) -> bool {
    full_at > now.plus(scale.fill_time + CLOCK_JITTER)
}
