//! The released methods of [`Counters`] that only concern its table. They are documented at the table's methods of the
//! same names, which are private.

use weir_rules::{KeyHash, RowKey, RuleId, UnixMillis, Window};

use super::Counters;
use crate::bounded::share_source::Shares;
use crate::table::{CapacityLosses, CounterStats, Policy, RowRef, RowView, Shortfall, TableFull};

macro_rules! forward_to_table {
    ($($(#[$attr:meta])* fn $name:ident $(<$life:lifetime>)? ($($arg:ident: $type:ty),*) $(-> $out:ty)?;)*) => {
        #[allow(clippy::missing_errors_doc, reason = "the table documents them")]
        impl Counters {$(
            #[doc = concat!("See `CounterTable::", stringify!($name), "`.")]
            $(#[$attr])*
            #[inline]
            pub fn $name $(<$life>)? (&self, $($arg: $type),*) $(-> $out)? {
                self.table.$name($($arg),*)
            }
        )*}
    };
}

forward_to_table! {
    #[must_use] fn present_key(rule: RuleId, window: Window, key: KeyHash) -> KeyHash;
    fn take_changed() -> Option<RowRef>;
    fn mark_all_changed();
    #[must_use] fn view(row: RowRef) -> Option<RowView>;
    #[must_use] fn window_of(row: RowRef) -> Option<Window>;
    #[must_use] fn find(key: &RowKey) -> Option<RowRef>;
    fn find_or_insert(key: &RowKey, now: UnixMillis) -> Result<RowRef, TableFull>;
    fn store_peers(row: RowRef, sum: u64);
    fn store_published(row: RowRef, own: u64);
    fn restore_own(row: RowRef, own: u64);
    fn forget(row: RowRef);
    fn keep_ended(ends: Option<Window>);
    #[must_use] fn keeps_ended(end: UnixMillis) -> bool;
    fn forget_early(row: RowRef) -> bool;
    fn sweep_ended(ended_before: UnixMillis, slots_max: u32) -> u32;
    fn for_each_live(visit: impl FnMut(RowRef, RowView));
    fn for_live_in(from: u32, slots: u32, visit: impl FnMut(RowRef, RowView)) -> Option<u32>;
    #[must_use] fn until(rule: RuleId, window: Window) -> UnixMillis;
    #[must_use] fn find_previous(key: &RowKey) -> Option<RowRef>;
    #[must_use] fn weight(view: &RowView, now: UnixMillis) -> u64;
    #[must_use] fn carried(key: &RowKey, now: UnixMillis) -> u64;
    fn set_shares(shares: Box<dyn Shares>);
    fn reassess(start: UnixMillis, allowance: impl FnMut(RowRef, &RowView) -> u64);
    fn raise_and_wake(row: RowRef, before: u64, to: u64);
    fn raise_allowance(row: RowRef, to: u64);
    fn take_rights(row: RowRef, want: u64) -> Option<u64>;
    fn consume(row: RowRef, hits: u64);
    fn replace_peers(row: RowRef, sum: u64);
    fn replace_peers_less(row: RowRef, spent: u64, given: u64);
    fn take_wanted() -> Option<Shortfall>;
    #[must_use] fn resets(rule: RuleId, window: Window, key: KeyHash) -> u64;
    #[must_use] fn live_resets() -> u32;
    fn note_time(now: UnixMillis);
    #[must_use] fn decided_by(rule: RuleId, window: Window) -> Option<Policy>;
    fn audit_local();
    #[must_use] fn capacity() -> u32;
    #[must_use] fn live_rows() -> u32;
    #[doc(hidden)] #[must_use] fn losses() -> &CapacityLosses;
    #[must_use] fn stats() -> CounterStats;
    #[must_use] fn refunded(key: &RowKey) -> u64;
    #[deprecated(note = "shares rise for the windows of one start: `reassess` tells their rows")]
    fn reassess_all(allowance: impl FnMut(RowRef, &RowView) -> u64);
    fn prefetch_rows<'a>(keys: impl Iterator<Item = &'a RowKey>);
}
