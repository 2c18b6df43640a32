//! The windows in which registers are stored, and the bit layout of a token bucket's level.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{UnixMillis, Window};

/// The number of length classes. Their lengths grow by a factor of four, from 64 seconds to 48 days.
const WINDOW_LENGTH_CLASS_COUNT: usize = 9;
const SHORTEST_WINDOW_LENGTH_MS: u64 = 64_000;

/// The width of the time field of a token bucket's level, which is stored as `version:16 | time:24`.
///
/// A nonzero version begins a new epoch. It encodes the epoch's start in units of 2⁻¹⁵ of the window class's length. The upper
/// half of the version range leaves room for epochs that are less than one unit apart.
pub(crate) const TIME_BITS: u32 = 24;
pub(crate) const TIME_MAX: u64 = (1 << TIME_BITS) - 1;
pub(crate) const LEVEL_VERSION_MAX: u64 = 0xffff;
pub(crate) const LEVEL_EPOCH_START_BITS: u32 = 15;

/// The factor that makes the eviction priority of a token bucket's level comparable to a hit count. A bucket fills in 1/8 to
/// 1/2 of its window, so an empty bucket ranks like a row with 8 to 32 hits.
const LEVEL_EVICTION_PRIORITY_SCALE: u64 = 64;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct WindowLengthClass(usize);

impl WindowLengthClass {
    pub(crate) fn covering(span: Duration) -> Self {
        let mut classes = (0..WINDOW_LENGTH_CLASS_COUNT).map(Self);
        let fits = |class: &Self| u128::from(class.length_ms()) >= span.as_millis();
        classes.find(fits).unwrap_or(Self(WINDOW_LENGTH_CLASS_COUNT - 1))
    }

    pub(crate) fn length_ms(self) -> u64 {
        SHORTEST_WINDOW_LENGTH_MS << (2 * self.0)
    }

    /// Returns the window to write to at `now`, and the one before it.
    pub(crate) fn windows(self, now: UnixMillis) -> [Window; 2] {
        let start = now.0 - now.0 % self.length_ms();
        [start, start.saturating_sub(self.length_ms())].map(|start| Window {
            start: UnixMillis(start),
            end: UnixMillis(start.saturating_add(2 * self.length_ms())),
        })
    }
}

/// For each window length class, the time until which it may hold bans or token bucket levels.
///
/// Readers search all classes in use. A ban is therefore still found after the ban duration changes, and a level after the
/// burst changes.
#[derive(Default)]
pub(crate) struct LengthClassesInUse([AtomicU64; WINDOW_LENGTH_CLASS_COUNT]);

impl LengthClassesInUse {
    /// Records that `window` has registers.
    pub(crate) fn mark_in_use(&self, window: Window) {
        let class = WindowLengthClass::covering(window.end.since(window.start) / 2);
        self.0[class.0].fetch_max(window.end.0, Relaxed);
    }

    pub(crate) fn is_any_in_use(&self, now: UnixMillis) -> bool {
        self.classes_in_use(now).next().is_some()
    }

    pub(crate) fn classes_in_use(&self, now: UnixMillis) -> impl Iterator<Item = WindowLengthClass> {
        let in_use = (0..WINDOW_LENGTH_CLASS_COUNT).filter(move |class| self.0[*class].load(Relaxed) > now.0);
        in_use.map(WindowLengthClass)
    }

    pub(crate) fn windows_in_use(&self, now: UnixMillis) -> impl Iterator<Item = Window> {
        // The clock of the node that wrote a ban may be ahead.
        self.classes_in_use(now).flat_map(move |class| {
            let [next, _] = class.windows(UnixMillis(now.0.saturating_add(class.length_ms())));
            class.windows(now).into_iter().chain([next])
        })
    }
}

/// Returns the eviction priority of a level, comparable to a small count: the emptier the bucket, the higher.
pub(crate) fn bucket_level_eviction_priority(window: Window, value: u64, now: UnixMillis) -> u64 {
    let refill = bucket_full_at(window, value).0.saturating_sub(now.0);
    (LEVEL_EVICTION_PRIORITY_SCALE * refill).div_ceil(window.end.0 - window.start.0)
}

pub(crate) fn bucket_full_at(window: Window, value: u64) -> UnixMillis {
    // The factors have at most 24 and 35 bits, so the product cannot overflow.
    UnixMillis(window.start.0 + (((value & TIME_MAX) * (window.end.0 - window.start.0)) >> TIME_BITS))
}
