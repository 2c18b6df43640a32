//! The public methods of [`Counters`] that delegate to its table. Each calls the private method named after the `=`, which has
//! the documentation.

use weir_rules::{KeyHash, RowKey, RuleId, UnixMillis, Window};

use super::Counters;
use crate::bounded::share_source::Shares;
use crate::table::{CapacityLosses, CounterStats, RowRef, RowView, TableFull, TokenShortfall, WindowPolicy};

macro_rules! forward_to_table {
    ($($(#[$attr:meta])* fn $name:ident $(<$life:lifetime>)? ($($arg:ident: $type:ty),*) $(-> $out:ty)? = $method:ident;)*) => {
        impl Counters {$(
            #[doc = concat!("See `CounterTable::", stringify!($method), "`.")]
            $(#[$attr])*
            #[inline]
            pub fn $name $(<$life>)? (&self, $($arg: $type),*) $(-> $out)? {
                self.table.$method($($arg),*)
            }
        )*}
    };
}

forward_to_table! {
    #[must_use] fn present_key(rule: RuleId, window: Window, key: KeyHash) -> KeyHash = key_after_resets;
    fn take_changed() -> Option<RowRef> = take_changed_row;
    fn mark_all_changed() = mark_all_changed;
    #[must_use] fn view(row: RowRef) -> Option<RowView> = view;
    #[must_use] fn window_of(row: RowRef) -> Option<Window> = window_of;
    #[must_use] fn find(key: &RowKey) -> Option<RowRef> = find;
    fn find_or_insert(key: &RowKey, now: UnixMillis) -> Result<RowRef, TableFull> = find_or_insert;
    fn store_peers(row: RowRef, sum: u64) = store_peer_hits;
    fn store_published(row: RowRef, own: u64) = store_published_hits;
    fn restore_own(row: RowRef, own: u64) = restore_local_count;
    fn forget(row: RowRef) = remove_row;
    fn keep_ended(ends: Option<Window>) = retain_ended_windows;
    #[must_use] fn keeps_ended(end: UnixMillis) -> bool = is_window_retained;
    fn forget_early(row: RowRef) -> bool = remove_future_row;
    fn sweep_ended(ended_before: UnixMillis, slots_max: u32) -> u32 = sweep_ended_rows;
    fn for_each_live(visit: impl FnMut(RowRef, RowView)) = for_each_live_row;
    fn for_live_in(from: u32, slots: u32, visit: impl FnMut(RowRef, RowView)) -> Option<u32> = visit_slot_range;
    #[must_use] fn until(rule: RuleId, window: Window) -> UnixMillis = window_expires_at;
    #[must_use] fn find_previous(key: &RowKey) -> Option<RowRef> = find_previous_window_row;
    #[must_use] fn weight(view: &RowView, now: UnixMillis) -> u64 = weighted_hits;
    #[must_use] fn carried(key: &RowKey, now: UnixMillis) -> u64 = carryover_hits;
    fn set_shares(shares: Box<dyn Shares>) = set_shares;
    fn reassess(start: UnixMillis, allowance: impl FnMut(RowRef, &RowView) -> u64) = apply_shares;
    fn raise_and_wake(row: RowRef, before: u64, to: u64) = raise_allowance_and_wake;
    fn raise_allowance(row: RowRef, to: u64) = raise_allowance;
    fn take_rights(row: RowRef, want: u64) -> Option<u64> = take_tokens_for_grant;
    fn consume(row: RowRef, hits: u64) = consume_tokens;
    fn replace_peers(row: RowRef, sum: u64) = set_peer_hits;
    fn replace_peers_less(row: RowRef, spent: u64, given: u64) = set_net_peer_hits;
    fn take_wanted() -> Option<TokenShortfall> = pop_token_shortfall;
    #[must_use] fn resets(rule: RuleId, window: Window, key: KeyHash) -> u64 = reset_count;
    #[must_use] fn live_resets() -> u32 = active_reset_count;
    fn note_time(now: UnixMillis) = record_time;
    #[must_use] fn decided_by(rule: RuleId, window: Window) -> Option<WindowPolicy> = loosest_policy;
    fn audit_local() = enable_local_mode_audit;
    #[must_use] fn capacity() -> u32 = capacity;
    #[must_use] fn live_rows() -> u32 = live_row_count;
    #[doc(hidden)] #[must_use] fn losses() -> &CapacityLosses = capacity_losses;
    #[must_use] fn stats() -> CounterStats = stats;
    #[must_use] fn refunded(key: &RowKey) -> u64 = refunded_hits;
    #[deprecated(note = "shares rise only for the windows of one start; use `reassess`")]
    fn reassess_all(allowance: impl FnMut(RowRef, &RowView) -> u64) = apply_all_shares;
    fn prefetch_rows<'a>(keys: impl Iterator<Item = &'a RowKey>) = prefetch_rows;
}
