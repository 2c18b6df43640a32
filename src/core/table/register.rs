//! Registers, which are replicated points in time: the end of a ban, and the time at which a token bucket is full.
//!
//! A register is stored as a companion row, and its value is the maximum of the replicas' counts. Gossip, catch-up and
//! snapshots therefore carry registers like other rows.
//!
//! Each register belongs to a length class, which defines a duration L. The register is written to a window that starts at a
//! multiple of L and lasts 2L. Any time up to L ahead fits in that window. The windows overlap, so readers look in two of them.

use std::time::Duration;

use weir_rules::{CompanionKind, KeyHash, RowKey, RuleId, SyncMode, UnixMillis, Window};

use super::counter_table::CounterTable;
use super::storage::register_format::WindowLengthClass;

/// Limits the bans of one rule in one window to `capacity / BAN_CAPACITY_DIVISOR` rows of the table.
const BAN_CAPACITY_DIVISOR: u32 = 8;

/// A handle to the replicated ban and token bucket level of one key under one limit.
#[derive(Clone, Copy)]
pub(crate) struct Registers<'a> {
    pub(crate) counters: &'a CounterTable,
    pub(crate) rule: RuleId,
    pub(crate) key: KeyHash,
    pub(crate) mode: SyncMode,
    /// Whether the caller requests a rescan after its writes. They are then sent at a pace at which peers can merge them.
    pub(crate) is_sent_by_rescan: bool,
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
                self.raise(CompanionKind::Unban, window, value, now);
            }
        }
    }

    /// Raises a register. Returns false if the table has no room for it.
    pub(super) fn raise(self, kind: CompanionKind, window: Window, value: u64, now: UnixMillis) -> bool {
        let key = self.row_key(kind, window);
        if self.is_sent_by_rescan {
            return self.counters.raise_register_unlisted(&key, value, now).is_some();
        }
        self.counters.raise_register(&key, value, now)
    }

    pub(super) fn row_key(self, kind: CompanionKind, window: Window) -> RowKey {
        RowKey {
            rule: self.rule.companion(kind),
            window,
            key: self.key,
        }
    }

    pub(super) fn read(self, kind: CompanionKind, window: Window) -> u64 {
        self.counters
            .read_register(&self.row_key(kind, window), self.mode)
    }
}
