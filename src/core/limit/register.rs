//! Replicated points in time: the end of a ban, and the time at which a token bucket is full.
//!
//! Each is a companion row whose value is the maximum of the replicas' counts, so gossip, catch-up and snapshots carry it.
//! A register is written to a window that starts at a multiple of its class's length and lasts two lengths. Any time up
//! to one length ahead therefore fits, and readers look in two windows.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{Companion, KeyHash, RowKey, RuleId, SyncMode, UnixMillis, Window};

use super::counters::Counters;
use super::pool::{Level, Shape};

/// Lengths grow by a factor of four, from 64 seconds to 48 days.
const CLASSES: usize = 9;
const SHORTEST_MILLIS: u64 = 64_000;

/// A level is `version:16 | time:24`. A higher version replaces a later time, as a refund requires.
const TIME_BITS: u32 = 24;
const TIME_MAX: u64 = (1 << TIME_BITS) - 1;
const VERSION_MAX: u64 = 0xffff;

/// A bucket fills in an eighth to a half of its window, so an empty one ranks like 8 to 32 hits.
const LEVEL_RANKS: u64 = 64;

/// The bans of one rule in one window take at most this part of the counter table.
const BANS_TABLE_PART: u32 = 8;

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

/// The time until which each class may hold bans. Readers search all of those, so a ban outlives a change of its duration.
#[derive(Default)]
pub(super) struct BanClasses([AtomicU64; CLASSES]);

impl BanClasses {
    /// Records that `window` has bans.
    pub(super) fn note(&self, window: Window) {
        let class = Class::covering(window.end.since(window.start) / 2);
        self.0[class.0].fetch_max(window.end.0, Relaxed);
    }

    pub(super) fn is_in_use(&self, now: UnixMillis) -> bool {
        self.windows(now).next().is_some()
    }

    fn windows(&self, now: UnixMillis) -> impl Iterator<Item = Window> {
        let in_use = (0..CLASSES).filter(move |class| self.0[*class].load(Relaxed) > now.0);
        // The clock of the node that wrote a ban may be ahead.
        in_use.map(Class).flat_map(move |class| {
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

impl Registers<'_> {
    /// Returns the end of the ban that is active at `now`.
    pub(super) fn banned_until(self, now: UnixMillis) -> Option<UnixMillis> {
        let windows = self.counters.ban_classes().windows(now);
        windows.filter_map(|window| self.ban_in(window, now)).max()
    }

    /// Returns the end of the ban in `window`, unless it has passed or was lifted.
    pub(super) fn ban_in(self, window: Window, now: UnixMillis) -> Option<UnixMillis> {
        let value = self.read(Companion::Ban, window);
        let until = UnixMillis(window.start.0.saturating_add(value)).min(window.end);
        (value > 0 && until > now && value > self.read(Companion::Lift, window)).then_some(until)
    }

    /// Bans the key for `duration`. Returns false if there are too many bans.
    pub(super) fn ban(self, duration: Duration, now: UnixMillis) -> bool {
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
    pub(super) fn lift(self, now: UnixMillis) {
        for window in self.counters.ban_classes().windows(now) {
            if self.ban_in(window, now).is_some() {
                let value = self.read(Companion::Ban, window);
                self.counters
                    .raise_register(&self.row(Companion::Lift, window), value, now);
            }
        }
    }

    /// Returns when a bucket that refills in `fill_time` was last recorded to be full.
    pub(crate) fn full_at(self, fill_time: Duration, now: UnixMillis) -> UnixMillis {
        let mut windows = Class::covering(fill_time).windows(now).into_iter();
        let newest = windows.find_map(|window| {
            let value = self.read(Companion::Level, window);
            (value > 0).then(|| level_time(window, value))
        });
        newest.unwrap_or_default()
    }

    /// Records that a bucket is full at `full_at`.
    pub(super) fn set_full_at(self, fill_time: Duration, full_at: UnixMillis, now: UnixMillis) {
        self.write_level(fill_time, full_at, false, now);
    }

    /// A value that `overrides` gets a new version, so it also replaces the writes that this node has yet to receive.
    fn write_level(self, fill_time: Duration, full_at: UnixMillis, overrides: bool, now: UnixMillis) {
        let [window, _] = Class::covering(fill_time).windows(now);
        let offset = full_at.0.saturating_sub(window.start.0);
        let time = (u128::from(offset) << TIME_BITS) / u128::from(window.end.0 - window.start.0);
        let time = u64::try_from(time).unwrap_or(TIME_MAX).clamp(1, TIME_MAX);
        let known = self.read(Companion::Level, window);
        let version =
            ((known >> TIME_BITS) + u64::from(overrides || time < known & TIME_MAX)).min(VERSION_MAX);
        let row = self.row(Companion::Level, window);
        if !self
            .counters
            .raise_register(&row, version << TIME_BITS | time, now)
        {
            self.counters.note_overflow();
            self.counters.pools().note_dropped_level();
        }
    }

    /// Returns the recorded level of a bucket that had `shape` at the time.
    pub(crate) fn level(self, shape: Shape, now: UnixMillis) -> Level {
        Level::until(shape, self.full_at(shape.fill_time(), now), now)
    }

    /// Records `level`, unless the bucket is full and its register says so.
    pub(crate) fn set_level(self, shape: Shape, level: Level, now: UnixMillis) {
        self.record_level(shape, level, false, now);
    }

    /// Like [`Registers::set_level`], in place of the estimates that other nodes write at the same time.
    pub(crate) fn override_level(self, shape: Shape, level: Level, now: UnixMillis) {
        self.record_level(shape, level, true, now);
    }

    fn record_level(self, shape: Shape, level: Level, overrides: bool, now: UnixMillis) {
        let (fill_time, full_at) = (shape.fill_time(), level.full_at(shape));
        if full_at > now || self.full_at(fill_time, now) > now {
            self.write_level(fill_time, full_at, overrides, now);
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
pub(super) fn level_worth(window: Window, value: u64, now: UnixMillis) -> u64 {
    let refill = level_time(window, value).0.saturating_sub(now.0);
    (LEVEL_RANKS * refill).div_ceil(window.end.0 - window.start.0)
}

fn level_time(window: Window, value: u64) -> UnixMillis {
    // At most 24 and 35 bits.
    UnixMillis(window.start.0 + (((value & TIME_MAX) * (window.end.0 - window.start.0)) >> TIME_BITS))
}
