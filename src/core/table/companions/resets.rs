//! Counts the resets of a client, and derives its current key from them. `decide/resets.rs` explains resets.

use weir_rules::{Hits, KeyHash, Limit, RowKey, RuleId, SyncMode, UnixMillis, Window};

use crate::lease::window::participants::LeaseScope;
use crate::table::{AdmitResult, CountMode, CounterTable, GroupCreationCause, RowAdmitRequest, TableFull};

impl CounterTable {
    /// Returns the key under which the client `key` is counted in `window` of `rule`. Each reset changes it.
    #[inline]
    pub(crate) fn key_after_resets(&self, rule: RuleId, window: Window, key: KeyHash) -> KeyHash {
        if self.rows.reset_filter().may_contain(key) {
            self.look_up_reset_key(rule, window, key)
        } else {
            key
        }
    }

    #[cold]
    fn look_up_reset_key(&self, rule: RuleId, window: Window, key: KeyHash) -> KeyHash {
        // The window's tokens were distributed once, for the original key, and a node may learn of a reset late.
        let policy = self.policies.get(rule, window);
        if policy.is_some_and(|policy| policy.mode == SyncMode::Bounded) {
            return key;
        }
        key.after_resets(self.reset_count(rule, window, key))
    }

    /// Returns the number of known resets of the client `key` in `window` of `rule`.
    pub(crate) fn reset_count(&self, rule: RuleId, window: Window, key: KeyHash) -> u64 {
        if !self.rows.reset_filter().may_contain(key) {
            return 0;
        }
        let row = self.find(&rule.resets_of(key, window));
        row.and_then(|row| self.view(row)).map_or(0, |view| view.total())
    }

    /// Returns the number of active resets: one per client and window.
    pub(crate) fn active_reset_count(&self) -> u32 {
        self.rows.reset_filter().active_resets()
    }

    /// Counts one more reset in each of `rows`.
    ///
    /// # Errors
    /// [`TableFull`] if there is no room for the rows that do not exist yet.
    pub(crate) fn record_resets(&self, rows: &[RowKey], now: UnixMillis) -> Result<(), TableFull> {
        let new = rows.iter().filter(|row| self.find(row).is_none()).count();
        if !self.rows.reset_filter().has_room_for_resets(new) {
            return Err(TableFull);
        }
        rows.iter().try_for_each(|row| self.record_reset(row, now))
    }

    fn record_reset(&self, row: &RowKey, now: UnixMillis) -> Result<(), TableFull> {
        let group = self.find_or_create_group(row.rule, row.window, GroupCreationCause::LocalRequest, now);
        let group = group.ok_or(TableFull)?;
        let request = RowAdmitRequest {
            fingerprint: group.fingerprint(row.key),
            hits: Hits::ONE,
            limit: Limit::MAX,
            mode: SyncMode::Local,
            lease_scope: LeaseScope::FREE,
        };
        match self.admit(&group, &request, CountMode::Immediate, now) {
            Ok((located, AdmitResult::Admitted(_))) => {
                self.mark_changed(located.slot);
                Ok(())
            }
            _ => Err(TableFull),
        }
    }
}
