//! Counts the resets of a client, and derives its current key from them. `decide/resets.rs` explains resets.

use weir_rules::{Hits, KeyHash, Limit, RowKey, RuleId, SyncMode, UnixMillis, Window};

use crate::lease::window::participants::Lead;
use crate::table::{Ask, Claim, CounterTable, Offer, TableFull, Taking};

impl CounterTable {
    /// What the client of `key` counts under in `window` of `rule`: another key once it was reset.
    #[inline]
    pub(crate) fn present_key(&self, rule: RuleId, window: Window, key: KeyHash) -> KeyHash {
        if self.rows.resets().may_concern(key) {
            self.look_up_key(rule, window, key)
        } else {
            key
        }
    }

    #[cold]
    fn look_up_key(&self, rule: RuleId, window: Window, key: KeyHash) -> KeyHash {
        // Rights to it were dealt out once, by its first key; a node may hear of that late.
        let policy = self.policies.of(rule, window);
        if policy.is_some_and(|policy| policy.mode == SyncMode::Bounded) {
            return key;
        }
        key.after_resets(self.resets(rule, window, key))
    }

    /// How often the client of `key` is known to have been reset in `window` of `rule`.
    pub(crate) fn resets(&self, rule: RuleId, window: Window, key: KeyHash) -> u64 {
        if !self.rows.resets().may_concern(key) {
            return 0;
        }
        let row = self.find(&rule.resets_of(key, window));
        row.and_then(|row| self.view(row)).map_or(0, |view| view.total())
    }

    /// Resets in force: one for each client and window.
    pub(crate) fn live_resets(&self) -> u32 {
        self.rows.resets().live()
    }

    /// Counts one more reset in each of `rows`.
    ///
    /// # Errors
    /// [`TableFull`] when there is no room for those that do not exist yet.
    pub(crate) fn count_resets(&self, rows: &[RowKey], now: UnixMillis) -> Result<(), TableFull> {
        let new = rows.iter().filter(|row| self.find(row).is_none()).count();
        if !self.rows.resets().has_room_for(new) {
            return Err(TableFull);
        }
        rows.iter().try_for_each(|row| self.count_reset(row, now))
    }

    fn count_reset(&self, row: &RowKey, now: UnixMillis) -> Result<(), TableFull> {
        let group = self.group(row.rule, row.window, Claim::Request, now);
        let group = group.ok_or(TableFull)?;
        let ask = Ask {
            fingerprint: group.fingerprint(row.key),
            hits: Hits::ONE,
            limit: Limit::MAX,
            mode: SyncMode::Local,
            lead: Lead::FREE,
        };
        match self.offer(&group, &ask, Taking::Count, now) {
            Ok((located, Offer::Taken(_))) => {
                self.mark_changed(located.slot);
                Ok(())
            }
            _ => Err(TableFull),
        }
    }
}
