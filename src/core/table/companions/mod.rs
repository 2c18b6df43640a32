//! Reads and writes companion rows (`CompanionKind`), and counts hits regardless of a limit.
//!
//! - `resets`: the rows that count the resets of a client.
//! - `hold_generations`: the registers that move a client's holds to new rows.

mod hold_generations;
mod resets;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use weir_rules::{CompanionKind, RowKey, RuleId, SyncMode, UnixMillis};

use super::counter_table::CounterTable;
use super::schedule::{RowRole, WindowPolicy};
use super::storage::group::GroupCreationCause;
use super::storage::register_format::LengthClassesInUse;
use super::storage::slot::{LOCAL_COUNT_MAX, RowCounts};
use super::view::RowRef;

/// The kinds of companion rows that may exist. A node without any skips their lookups.
#[derive(Default)]
pub(super) struct CompanionRowsInUse {
    pub(super) has_refunds: AtomicBool,
    /// The latest end of a window that has a hold generation register.
    pub(super) hold_generations_until: AtomicU64,
    /// The latest end of a window for which a request has stated its own limit.
    per_request_limits_until: AtomicU64,
    pub(super) ban_length_classes: LengthClassesInUse,
    pub(super) level_length_classes: LengthClassesInUse,
}

/// Returns whether `rule` denotes the rows of a usage report.
#[inline]
pub(super) fn is_meter(rule: RuleId) -> bool {
    rule == rule.companion(CompanionKind::ServedHits)
}

impl RowCounts {
    /// Returns the hits that count in `mode`.
    pub(crate) fn total_in(self, mode: SyncMode) -> u64 {
        match mode {
            SyncMode::Local => self.own,
            SyncMode::Gossip => self.with_arbiter_total().total(),
            SyncMode::Bounded => self.total(),
        }
    }
}

impl CounterTable {
    /// Returns the counts of a row. If the row does not exist, returns the counts that a new row would start with.
    pub(crate) fn counts_of(&self, key: &RowKey) -> RowCounts {
        let group = self.find_group(key.rule, key.window);
        let counts = group.map(|group| self.peek(&group, group.fingerprint(key.key)).1);
        counts.unwrap_or_default()
    }

    /// Returns the sum of the peers' counts of a row, including the count that it has inherited or would inherit.
    pub(crate) fn peer_hits(&self, key: &RowKey) -> u64 {
        self.counts_of(key).peers.max(0).cast_unsigned()
    }

    /// Returns whether the count of a row can include the hits of other clients, because the table has overflowed.
    pub(crate) fn may_include_other_keys(&self, key: &RowKey) -> bool {
        let group = self.find_group(key.rule, key.window);
        group.is_some_and(|group| group.may_inherit_from_other_keys(group.fingerprint(key.key)))
    }

    /// Returns the number of refunded hits of a row.
    pub(crate) fn refunded_hits(&self, key: &RowKey) -> u64 {
        if !self.is_refundable(key.rule) {
            return 0;
        }
        let refunds = self.counts_of(&key.companion(CompanionKind::Refunds));
        match self.policies.get(key.rule, key.window) {
            Some(WindowPolicy { mode, .. }) if mode != SyncMode::Bounded && refunds.total() > 0 => {
                // A refund can arrive before the hits that it returns.
                refunds.total_in(mode).min(self.counts_of(key).total_in(mode))
            }
            _ => 0,
        }
    }

    /// Returns whether the rows of `rule` have refunds, and can count beyond their limit.
    pub(crate) fn is_refundable(&self, rule: RuleId) -> bool {
        let role = self.role_if_refunds_used(rule);
        matches!(role, Some(RowRole::RefundableHits | RowRole::HeldHitsOf(_)))
    }

    /// Returns whether requests obtain leases for the rows of `rule`.
    pub(crate) fn uses_leases(&self, rule: RuleId) -> bool {
        match rule.companion_row_kind() {
            Some(kind) => kind == CompanionKind::HeldHits,
            None => self.role_if_refunds_used(rule) != Some(RowRole::SettledCosts),
        }
    }

    /// Returns the role of the rows of `rule`. Returns `None` if no rule uses refunds.
    fn role_if_refunds_used(&self, rule: RuleId) -> Option<RowRole> {
        let has_refunds = self.companion_rows_in_use.has_refunds.load(Relaxed);
        has_refunds.then(|| self.policies.role(rule)).flatten()
    }

    /// Returns the final costs that responses have reported, plus the hits still held in the previous generation of holds.
    /// Returns zero unless `key` is a row of holds.
    pub(crate) fn settled_hits(&self, key: &RowKey) -> u64 {
        let Some(RowRole::HeldHitsOf(rule)) = self.role_if_refunds_used(key.rule) else {
            return 0;
        };
        let policy = self.policies.get(rule, key.window);
        let counts = self.counts_of(&self.settled_cost_row(key, rule));
        counts.total_in(policy.map_or(SyncMode::Local, |policy| policy.mode))
            + self.previous_generation_holds(key)
    }

    /// Returns the row of `rule` that counts the settled costs of the current `holds`.
    fn settled_cost_row(&self, holds: &RowKey, rule: RuleId) -> RowKey {
        RowKey {
            rule,
            window: holds.window,
            key: self.xor_current_hold_generation(holds),
        }
    }

    /// Returns the keys of a client's three related rows: holds, settled costs and refunds. Returns `None` unless `key` is a
    /// row of settled costs or of refunds.
    pub(crate) fn hold_cost_refund_rows(&self, key: &RowKey) -> Option<[RowKey; 3]> {
        let holds = match self.role_if_refunds_used(key.rule)? {
            RowRole::SettledCosts => {
                let holds = key.companion(CompanionKind::HeldHits);
                RowKey {
                    key: self.xor_current_hold_generation(&holds),
                    ..holds
                }
            }
            RowRole::CompanionRowOf(rule)
                if key.rule.companion_row_kind() == Some(CompanionKind::Refunds) =>
            {
                RowKey { rule, ..*key }
            }
            _ => return None,
        };
        let RowRole::HeldHitsOf(rule) = self.role_if_refunds_used(holds.rule)? else {
            return None;
        };
        let costs = self.settled_cost_row(&holds, rule);
        Some([holds, costs, holds.companion(CompanionKind::Refunds)])
    }

    /// Returns the highest count, including refunded hits, that the row of `key` may reach. `available` is the part of the
    /// limit that applies to the row's window.
    pub(crate) fn gross_hits_max(&self, key: &RowKey, available: u64) -> u64 {
        // Read the refunds before the settled costs. A response counts its cost before it refunds its hold, so this order sees
        // at least the hold or the cost.
        let refunded = self.refunded_hits(key);
        (available + refunded)
            .saturating_sub(self.settled_hits(key))
            .min(LOCAL_COUNT_MAX)
    }

    /// Returns the hits that count against the limit, if the row of `key` has this `total`.
    pub(crate) fn net_hits(&self, key: &RowKey, total: u64) -> u64 {
        total.saturating_sub(self.refunded_hits(key)) + self.settled_hits(key)
    }

    /// Returns the row that a companion row belongs to.
    pub(crate) fn parent_row(&self, companion: &RowKey) -> Option<RowKey> {
        match self.policies.role(companion.rule)? {
            RowRole::CompanionRowOf(rule) => Some(RowKey { rule, ..*companion }),
            RowRole::HeldHitsOf(rule) => Some(self.settled_cost_row(companion, rule)),
            RowRole::AdmittedHits | RowRole::RefundableHits | RowRole::SettledCosts => None,
        }
    }

    /// Returns the policy against which a row is audited; `None` if its count is not a plain number of admitted hits.
    pub(crate) fn audit_policy(&self, key: &RowKey) -> Option<WindowPolicy> {
        let is_audited = !key.rule.is_companion()
            && !self.is_refundable(key.rule)
            && !self
                .policies
                .has_schedule_matching(key.rule, |schedule| schedule.has_per_key_limits);
        self.loosest_policy(key.rule, key.window).filter(|_| is_audited)
    }

    /// Returns whether requests may have supplied their own limit for a window that lasts until `time` or longer.
    pub(crate) fn has_per_request_limits(&self, time: UnixMillis) -> bool {
        self.companion_rows_in_use.per_request_limits_until.load(Relaxed) >= time.0
    }

    /// Returns the limit that the last request stated for a row.
    pub(crate) fn per_request_limit(&self, key: &RowKey) -> Option<u64> {
        if !self.has_per_request_limits(key.window.end) {
            return None;
        }
        let stated = self.counts_of(&key.companion(CompanionKind::CallerSuppliedLimit));
        stated.total().checked_sub(1)
    }

    pub(crate) fn set_per_request_limit(&self, key: &RowKey, limit: Option<u64>, now: UnixMillis) {
        if self.per_request_limit(key) == limit {
            return;
        }
        let in_use_until = &self.companion_rows_in_use.per_request_limits_until;
        in_use_until.fetch_max(key.window.end.0, Relaxed);
        let limit_key = key.companion(CompanionKind::CallerSuppliedLimit);
        if let Some(row) = self.find_or_insert_for_request(&limit_key, now) {
            // The limit is stored in the peers' sum, because that field can decrease and is not replicated.
            self.set_peer_hits(row, limit.map_or(0, |limit| limit.saturating_add(1)));
        }
    }

    /// Records the `limit` that a request applies to a row whose limit varies, so that leases and pushes use it.
    pub(crate) fn record_variable_limit(&self, key: &RowKey, limit: u64, now: UnixMillis) {
        let usual = self.policies.get(key.rule, key.window).map(|policy| policy.limit);
        self.set_per_request_limit(key, Some(limit).filter(|limit| usual != Some(*limit)), now);
    }

    /// Returns whether the usage of `rule` is reported.
    pub(crate) fn is_usage_reported(&self, rule: RuleId) -> bool {
        is_meter(rule)
            || self
                .policies
                .has_schedule_matching(rule, |schedule| schedule.report_period.is_some())
    }

    /// Adds `hits` to a row regardless of its limit. Returns the row, unless the table has no room for it.
    pub(crate) fn add(&self, key: &RowKey, hits: u64, now: UnixMillis) -> Option<RowRef> {
        let row = self.find_or_insert_for_request(key, now)?;
        self.consume_tokens(row, hits);
        Some(row)
    }

    /// Returns whether the value of `row` is the maximum of the replicas' counts.
    pub(crate) fn is_max_register(&self, row: RowRef) -> bool {
        let row_group = self.rows.group_of(row);
        let kind = row_group.and_then(|group| group.rule.companion_row_kind());
        kind.is_some_and(CompanionKind::is_max_register)
    }

    /// Returns whether `row` is neither a register nor bounded.
    pub(crate) fn is_plain_sum(&self, row: RowRef) -> bool {
        self.rows.group_of(row).is_some_and(|group| {
            let kind = group.rule.companion_row_kind();
            !group.has_bounded_mode_rows() && !kind.is_some_and(CompanionKind::is_max_register)
        })
    }

    /// Returns the value of a register; zero if it has none.
    pub(crate) fn read_register(&self, key: &RowKey, mode: SyncMode) -> u64 {
        let counts = self.counts_of(key);
        let peers = if mode == SyncMode::Local { 0 } else { counts.peers };
        counts.own.max(u64::try_from(peers).unwrap_or(0))
    }

    /// Raises a register. Returns false if the table has no room for it.
    pub(crate) fn raise_register(&self, key: &RowKey, value: u64, now: UnixMillis) -> bool {
        let row = self.raise_register_unlisted(key, value, now);
        row.inspect(|row| self.mark_changed(row.slot)).is_some()
    }

    /// Raises a register without listing its row as changed.
    pub(super) fn raise_register_unlisted(
        &self,
        key: &RowKey,
        value: u64,
        now: UnixMillis,
    ) -> Option<RowRef> {
        let row = self.find_or_insert_for_request(key, now)?;
        if let Some(slot) = self.rows.slot_of(row) {
            slot.raise_local_count(row.epoch, value);
        }
        Some(row)
    }

    /// Returns the number of rows that share the rule and the window of `key`.
    pub(crate) fn group_row_count(&self, key: &RowKey) -> u32 {
        self.find_group(key.rule, key.window)
            .map_or(0, |group| group.len())
    }

    pub(crate) fn ban_length_classes(&self) -> &LengthClassesInUse {
        &self.companion_rows_in_use.ban_length_classes
    }

    pub(crate) fn level_length_classes(&self) -> &LengthClassesInUse {
        &self.companion_rows_in_use.level_length_classes
    }

    /// Returns the row of `key`, creating it if necessary. `now` may be in the past, such as the start time of a long request.
    fn find_or_insert_for_request(&self, key: &RowKey, now: UnixMillis) -> Option<RowRef> {
        let now = now.max(self.last_recorded_time().min(key.window.end));
        let group = self.find_or_create_group(key.rule, key.window, GroupCreationCause::LocalRequest, now)?;
        self.row_for(&group, group.fingerprint(key.key), now)
    }
}
