//! Reads and writes the records of clients in terms of the active rules.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{
    CountBy, Identity, KeyHash, KeyPart, Period, RowKey, Rule, RuleId, SyncMode, UnixMillis, WindowLimit,
};

use super::record::{
    ClientId, ClientProfile, LimitList, OVERRIDE_RETENTION, Override, OverrideKind, TierHistory,
};
use super::rule_settings::{ClientRules, family_id};
use super::store::{ClientStore, DENIED_CLIENT_NAMES_MAX, OVERRIDES_MAX};
use super::table::{LOCAL_SOURCE_ID, ReadOptions};
use super::{PropertiesByRule, RuleProperties, SurveyQuery};
use crate::decide::rules::compiled::{ClientSettings, RuleTable};
use crate::decide::{Charge, Decision, Limiter, WindowState};

/// The minimum time for which a client must be rate limited before its name is replicated. Peers must send a query to get the
/// names of other clients.
const REPLICATE_NAME_AFTER: Duration = Duration::from_secs(60);
/// Profile expiry times are rounded up to a multiple of this, so that short windows do not renew profiles constantly.
const PROFILE_EXPIRY_ROUNDING_MILLIS: u64 = 600_000;
/// How long decisions under a rule keep looking up client overrides after the last override has ended.
///
/// This is longer than the longest delay between the end of a window and its audit. It also limits how often the rule table is
/// rebuilt, because each rebuild scans all counters.
const OVERRIDE_LOOKUP_GRACE: Duration = Duration::from_secs(65 * 60);
/// The size of the batches in a snapshot.
const SNAPSHOT_BATCH_BYTES: usize = 16 << 10;

/// The per-client state of a limiter.
#[derive(Clone, Copy)]
pub struct Clients<'l> {
    pub(super) limiter: &'l Limiter,
}

/// The error for a new client limit or operator ban when the maximum number already exists. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "too many clients have a client limit or ban (the maximum is {OVERRIDES_MAX}): remove some, or use plans"
)]
pub struct TooManyOverrides;

impl Limiter {
    /// Returns the runtime limits, bans, names and tiers of single clients.
    #[doc(hidden)]
    #[must_use]
    pub fn clients(&self) -> Clients<'_> {
        Clients { limiter: self }
    }
}

impl<'l> Clients<'l> {
    // Rules.

    /// Like [`Limiter::set_rules`], but also replaces the [`RuleProperties`] of all rules in the same step.
    pub fn set_rules(self, rules: Vec<Rule>, traits: PropertiesByRule, from: UnixMillis) {
        let is_tracked = |traits: &RuleProperties| traits.reports_usage || traits.replicates_client_tier;
        let tracks_any = traits.values().any(is_tracked);
        self.store().has_client_tracking_rules.store(tracks_any, Relaxed);
        let client_rules = ClientRules::new(&rules, traits);
        self.limiter.update_rule_table(|source, table| {
            let client_rules = self.client_rules(client_rules);
            source.request_periods.clone_from(&client_rules.request_periods);
            let (rules, starts) = source.replace_configured_rules(rules, from);
            table.with_rules(rules, &starts, client_rules)
        });
        self.refresh_override_lookups();
    }

    /// Updates the rule table so that decisions consult overrides for exactly the rules that have any, and so that each
    /// recorded period has its hidden rule. Call it after merging records.
    pub fn refresh_override_lookups(self) {
        let is_outdated = || {
            let (store, table) = (self.store(), self.limiter.table());
            store.limits.overridden_rules.in_use() != table.client_rules.families_with_limit_overrides
                || store.bans.overridden_rules.in_use() != table.client_rules.families_with_bans
                || self.request_periods() != table.client_rules.request_periods
        };
        // A merge that runs during this update compares against the previous table, and may skip its own update. So check
        // again.
        while is_outdated() {
            self.limiter.update_rule_table(|source, table| {
                let client_rules = self.client_rules(ClientRules::clone(&table.client_rules));
                if client_rules.request_periods == source.request_periods {
                    return table.with_client_rules(client_rules);
                }
                let (rules, starts) = source.replace_request_periods(client_rules.request_periods.clone());
                table.with_rules(rules, &starts, client_rules)
            });
        }
    }

    /// Removes the expired records from one shard of each table. Also disables override lookups for rules whose overrides have
    /// all ended.
    pub(crate) fn sweep_expired_records(self, round: usize, now: UnixMillis) {
        let store = self.store();
        store.streams().iter().for_each(|stream| stream.sweep(round, now));
        let is_over = |time: UnixMillis| time.plus(OVERRIDE_LOOKUP_GRACE) <= now;
        let rules_with_bans = &store.bans.overridden_rules;
        rules_with_bans.remove_idle_families(|_, last_used| is_over(last_used));
        let limits = &store.limits.overridden_rules;
        limits.remove_idle_families(|family, last_used| is_over(self.counters_expire_at(family, last_used)));
        self.refresh_override_lookups();
    }

    /// Returns when the counters of the rule `family` for the windows that contain `time` are removed. Until then, those
    /// counters can have per-client limits.
    fn counters_expire_at(self, family: RuleId, time: UnixMillis) -> UnixMillis {
        let (table, counters) = (self.limiter.table(), self.limiter.counters());
        let is_member = |index: &usize| {
            let settings = table.client_settings(*index);
            settings.is_some_and(|it| it.family_id == family)
        };
        let end_of = |index: usize| {
            let windows = table.windows(index).iter();
            let ends = windows.map(|it| counters.window_expires_at(it.id, it.period.window_at(time)));
            ends.fold(time, UnixMillis::max)
        };
        let indices = table.rules.iter().map(|(index, _)| index);
        // A node that has just started may not have the rule yet.
        let end = indices.filter(is_member).map(end_of).max();
        end.unwrap_or(time.plus(OVERRIDE_RETENTION))
    }

    fn client_rules(self, rules: ClientRules) -> Arc<ClientRules> {
        Arc::new(ClientRules {
            families_with_limit_overrides: self.store().limits.overridden_rules.in_use(),
            families_with_bans: self.store().bans.overridden_rules.in_use(),
            request_periods: self.request_periods(),
            ..rules
        })
    }

    /// Returns the properties of `rule`.
    #[must_use]
    pub fn rule_properties(self, rule: &Rule) -> RuleProperties {
        self.limiter.table().client_rules.properties_of(rule)
    }

    /// Returns whether the values that `rule` counts by are credentials.
    #[must_use]
    pub fn counts_credentials(self, rule: &Rule) -> bool {
        self.rule_properties(rule).counts_by_credential
    }

    /// Returns the counter ID of the rule at `index` for `period`. A tier can share the ID of its parent rule.
    #[must_use]
    pub fn counter_id(self, index: usize, period: Period) -> Option<RuleId> {
        let table = self.limiter.table();
        let entry = table.windows(index).iter().find(|entry| entry.period == period);
        entry.map(|entry| entry.id)
    }

    /// Returns the limit of `key` under the rule at `index`, in the window of `period` that contains `time`.
    #[must_use]
    pub fn limit_at(self, index: usize, period: Period, key: KeyHash, time: UnixMillis) -> Option<u64> {
        let table = self.limiter.table();
        let entry = table.windows(index).iter().find(|entry| entry.period == period)?;
        let policy = entry.schedule.policy_at(period.window_at(time).start);
        // An expired client limit still applies to the past windows in which it was active.
        let own = (self.store().limits.len() > 0 && policy.mode != SyncMode::Bounded)
            .then_some(table.client_settings(index)?.family_id)
            .and_then(|family| {
                let client = ClientId::new(family, key);
                // Compare with the end of the window, because the clock of the node that wrote the override may be ahead.
                let is_earlier = |it: &Override| it.written_at() < period.window_at(time).end;
                let stored_is_earlier = self.store().limits.get(client, is_earlier);
                stored_is_earlier.filter(|is_earlier| *is_earlier)?;
                self.store().window_limit(client, period, time)
            });
        Some(own.unwrap_or(policy.limit))
    }

    /// Returns the hits of `key` in the window of `state`, which can exceed a lowered limit. Zero for other kinds of limits.
    #[must_use]
    pub fn used_hits(self, index: usize, key: KeyHash, state: &WindowState) -> u64 {
        let (counters, window) = (self.limiter.counters(), state.window);
        let row = self
            .counter_id(index, state.period)
            .filter(|_| state.is_window())
            .and_then(|rule| {
                let key = counters.key_after_resets(rule, window, key);
                counters.view(counters.find(&RowKey { rule, window, key })?)
            });
        row.map_or(0, |row| {
            row.total().saturating_sub(counters.refunded_hits(&row.key))
        })
    }

    /// Returns whether `key` has any usage or an automatic ban under the rule at `index`.
    #[must_use]
    pub fn has_usage(self, index: usize, key: KeyHash, now: UnixMillis) -> bool {
        let charge = Charge::single_hit(index, key);
        let states = self.limiter.peek(&[charge], now).windows;
        states.iter().any(|state| state.remaining < state.limit)
            || self.limiter.banned_until(index, key, now).is_some()
    }

    // Overrides.

    /// Returns the active override of `client`.
    #[must_use]
    pub fn get(self, kind: OverrideKind, client: ClientId, now: UnixMillis) -> Option<Override> {
        let found = self.store().overrides(kind).get(client, Override::clone);
        found.filter(|it| it.is_active(now))
    }

    /// Calls `visit` for every active override.
    pub fn for_each(self, kind: OverrideKind, now: UnixMillis, visit: impl FnMut(&Override)) {
        self.store().for_each(kind, now, visit);
    }

    /// Replaces the override of `client` with one that ends at `until`. A time in the past removes it. Returns the new record.
    ///
    /// # Errors
    /// [`TooManyOverrides`].
    pub fn set_override(
        self,
        kind: OverrideKind,
        (client, name): (ClientId, String),
        limits: Vec<WindowLimit>,
        until: UnixMillis,
        now: UnixMillis,
    ) -> Result<Override, TooManyOverrides> {
        let table = self.store().overrides(kind);
        if until > now
            && table.overridden_rules.active_overrides_upper_bound() >= OVERRIDES_MAX
            && self.get(kind, client, now).is_none()
            && self.count_active(kind, now) >= OVERRIDES_MAX
        {
            return Err(TooManyOverrides);
        }
        let next = table.get(client, |known| known.written_at_millis.saturating_add(1));
        let record = Override {
            client,
            limits: LimitList(limits),
            name,
            written_at_millis: now.0.max(next.unwrap_or(0)),
            expires_at_millis: until.0,
        };
        if !self.merge_override(kind, record.clone(), now) {
            return Err(TooManyOverrides);
        }
        Ok(record)
    }

    /// Returns the number of active overrides. Those of removed rules do not count.
    fn count_active(self, kind: OverrideKind, now: UnixMillis) -> usize {
        let overridden_rules = &self.store().overrides(kind).overridden_rules;
        let (configured, mut count) = (overridden_rules.configured_families(), 0);
        self.for_each(kind, now, |it| {
            count += usize::from(configured.contains(&it.client.rule_family()));
        });
        count
    }

    /// Merges and activates `record`. Returns false if the table is full.
    pub(super) fn merge_override(self, kind: OverrideKind, record: Override, now: UnixMillis) -> bool {
        let is_stored = self.store().overrides(kind).merge(record, LOCAL_SOURCE_ID, now);
        self.refresh_override_lookups();
        is_stored
    }

    /// Returns whether a runtime `limit` of a client takes effect under `rule`.
    #[must_use]
    pub fn is_limit_enforced(self, rule: &Rule, limit: WindowLimit) -> bool {
        let is_replaced = |known: &WindowLimit| known.replaces(limit) && known.period == limit.period;
        rule.mode_in(self.limiter.mode()) != SyncMode::Bounded && rule.windows.iter().any(is_replaced)
    }

    /// Returns the names of the rules that have a per-client runtime limit which none of the rule's tiers enforces.
    #[must_use]
    pub fn rules_with_unenforced_limits(self, now: UnixMillis) -> Vec<String> {
        if self.store().limits.overridden_rules.is_empty() {
            return Vec::new();
        }
        let rules = self.limiter.rules();
        let mut families: HashMap<RuleId, Vec<&Rule>> = HashMap::new();
        for (_, rule) in rules.iter() {
            families.entry(family_id(rule)).or_default().push(rule);
        }
        let mut names = std::collections::BTreeSet::new();
        self.for_each(OverrideKind::Limits, now, |it| {
            let family = families.get(&it.client.rule_family());
            let tiers = family.map_or(&[][..], Vec::as_slice);
            let is_enforced =
                |limit: &WindowLimit| tiers.iter().any(|tier| self.is_limit_enforced(tier, *limit));
            if !it.limits.0.iter().all(is_enforced) {
                names.extend(tiers.first().map(|tier| super::parent_rule_name(tier)));
            }
        });
        names.into_iter().map(str::to_owned).collect()
    }

    /// Returns whether there is any runtime limit or operator ban.
    #[must_use]
    pub fn has_overrides(self, now: UnixMillis) -> bool {
        let kinds = [OverrideKind::Limits, OverrideKind::Ban];
        kinds.into_iter().any(|kind| self.count_active(kind, now) > 0)
    }

    // Names and tiers.

    /// Returns whether any rule needs [`Clients::track_client`] for each request.
    #[inline]
    #[must_use]
    pub fn has_client_tracking_rules(self) -> bool {
        self.store().has_client_tracking_rules.load(Relaxed)
    }

    /// Returns whether a recorded `name` may have been truncated or escaped.
    #[must_use]
    pub fn may_be_truncated_or_escaped(self, name: &str) -> bool {
        const ESCAPED_CHAR_BYTES_MAX: usize = "\\u{10ffff}".len();
        name.len() + ESCAPED_CHAR_BYTES_MAX > self.limiter.names().bytes_max()
            || name.contains(['\\', char::REPLACEMENT_CHARACTER])
    }

    /// Returns whether `identity` is a credential, or has one as a part, under the rule at `index`.
    #[must_use]
    pub fn is_credential(self, index: usize, identity: &Identity<'_>) -> bool {
        match identity {
            // A request without the credential is counted by its address.
            Identity::Ip(_) | Identity::Network(_) => false,
            // The entries of a named limit have the keys `name` and `key`, whatever their values.
            Identity::Descriptor([(name, _), (key, _)]) if name == "name" && key == "key" => false,
            Identity::Descriptor(entries) => entries.iter().any(|(key, _)| is_credential_entry(key)),
            _ => {
                let table = self.limiter.table();
                table
                    .client_settings(index)
                    .is_none_or(|it| it.properties.counts_by_credential)
            }
        }
    }

    /// Records `identity` as the name of `key` under the rule at `index`. Of a credential, only hashes for searches are kept.
    pub fn record_name(self, index: usize, key: KeyHash, identity: &Identity<'_>) {
        if self.is_credential(index, identity) {
            self.limiter.names().record_credential(key, identity);
        } else {
            self.limiter.names().record(key, identity);
        }
    }

    /// Replicates the name and the tier of a client of the rule at `index`, if that rule reports usage or tracks tiers.
    pub fn track_client(self, index: usize, key: KeyHash, identity: &Identity<'_>, now: UnixMillis) {
        let table = self.limiter.table();
        let Some(entry) = table.client_settings(index).filter(|entry| entry.is_tracked()) else {
            return;
        };
        let ends = table.windows(index).iter().map(|it| {
            let cached_window = it.cached_window_at(now).map(|(window, _)| window);
            cached_window.unwrap_or_else(|| it.period.window_at(now)).end
        });
        let ends = ends.chain(table.meter(index).map(|meter| meter.reportable_until(now)));
        let expires = ends.fold(now.plus(REPLICATE_NAME_AFTER), UnixMillis::max);
        let bytes_max = self.limiter.names().bytes_max();
        let has_name = !entry.properties.counts_by_credential && bytes_max > 0;
        let name = has_name.then_some(|| identity.printable(bytes_max));
        self.write_profile(entry, key, name, expires, now);
    }

    /// Replicates the name of the client that `decision` denied, if it will stay limited for at least a minute.
    #[cold]
    pub fn replicate_denied_name(self, decision: &Decision, charges: &[Charge], now: UnixMillis) {
        let denied = self.limiter.denied_charge(decision, charges);
        let Some(&charge) = denied.filter(|_| self.store().profiles.len() < DENIED_CLIENT_NAMES_MAX) else {
            return;
        };
        let (index, key) = (charge.rule, charge.key);
        let table = self.limiter.table();
        let is_long = |period: Period| period.nominal() > REPLICATE_NAME_AFTER;
        if table.non_window_limits(index).is_none()
            && !table.windows(index).iter().any(|it| is_long(it.period))
        {
            return;
        }
        let peeked = self.limiter.peek(&[charge], now);
        let wait = peeked.denier().map(|it| Duration::from_secs(it.reset_seconds));
        if let Some(wait) = wait.filter(|wait| *wait >= REPLICATE_NAME_AFTER) {
            self.replicate_name(&table, index, key, now.plus(wait), now);
        }
    }

    /// Replicates the names of the clients that have used half of the limit of a long window. Call it before the node leaves.
    pub fn replicate_heavy_client_names(self, now: UnixMillis) {
        let (table, mut indices) = (self.limiter.table(), HashMap::new());
        for (index, _) in table.rules.iter() {
            let entries = table.windows(index).iter();
            let long = entries.filter(|it| it.period.nominal() > REPLICATE_NAME_AFTER);
            indices.extend(long.map(|it| (it.id, index)));
        }
        if indices.is_empty() {
            return;
        }
        self.limiter.counters().for_each_live_row(|_, row| {
            if row.limit.is_some_and(|limit| row.total() >= limit.div_ceil(2))
                && row.key.window.end > now.plus(REPLICATE_NAME_AFTER)
                && self.store().profiles.len() < DENIED_CLIENT_NAMES_MAX
                && let Some(index) = indices.get(&row.key.rule)
            {
                self.replicate_name(&table, *index, row.key.key, row.key.window.end, now);
            }
        });
    }

    fn replicate_name(
        self,
        table: &RuleTable,
        index: usize,
        key: KeyHash,
        expires: UnixMillis,
        now: UnixMillis,
    ) {
        let entry = table.client_settings(index);
        if let Some(entry) = entry.filter(|entry| !entry.is_tracked())
            && let Some(name) = self.limiter.names().name(key)
        {
            self.write_profile(entry, key, Some(|| name), expires, now);
        }
    }

    fn write_profile(
        self,
        entry: &ClientSettings,
        key: KeyHash,
        name: Option<impl FnOnce() -> String>,
        expires: UnixMillis,
        now: UnixMillis,
    ) {
        let (profiles, client) = (&self.store().profiles, ClientId::new(entry.family_id, key));
        let known = profiles.get(client, |it| (it.tier, it.expires_at_millis, !it.name.is_empty()));
        let is_current = known.is_some_and(|(tier, expires_millis, has_name)| {
            tier.current == entry.tier_id.0 && expires_millis >= expires.0 && (has_name || name.is_none())
        });
        if !is_current {
            let profile = ClientProfile {
                client,
                name: name.map(|name| name()).unwrap_or_default(),
                tier: TierHistory::after_request(known.map(|(tier, ..)| tier), entry.tier_id, now),
                expires_at_millis: expires.0.next_multiple_of(PROFILE_EXPIRY_ROUNDING_MILLIS),
            };
            profiles.merge(profile, LOCAL_SOURCE_ID, now);
        }
    }

    /// Returns the [`tier_id`](super::tier_id) of the last request of `key` before `time`, if the rule at `index` tracks tiers.
    #[must_use]
    pub fn tier_at(self, index: usize, key: KeyHash, time: UnixMillis) -> Option<RuleId> {
        let table = self.limiter.table();
        let entry = table.client_settings(index).filter(|entry| entry.is_tracked())?;
        let client = ClientId::new(entry.family_id, key);
        self.store().profiles.get(client, |it| it.tier.tier_at(time))
    }

    /// Returns the replicated name of `key`, which is never a credential.
    #[must_use]
    pub fn replicated_name(self, key: KeyHash) -> Option<String> {
        let store = self.store();
        let named = |name: &String| (!name.is_empty()).then(|| name.clone());
        (store.profiles.find_by_key(key, |it| named(&it.name)))
            .or_else(|| store.limits.find_by_key(key, |it| named(&it.name)))
            .or_else(|| store.bans.find_by_key(key, |it| named(&it.name)))
    }

    /// Returns the name of `key`, as this node has seen it or a peer has replicated it.
    #[must_use]
    pub fn name(self, key: KeyHash) -> Option<String> {
        let local_name = self.limiter.names().name(key);
        local_name.or_else(|| self.replicated_name(key))
    }

    /// Returns whether this node has seen `key` with a value that `query` searches for, even if that is a credential.
    #[must_use]
    pub fn matches_search(self, key: KeyHash, query: &SurveyQuery) -> bool {
        self.limiter.names().matches(key, query)
    }

    /// Returns up to `count` keys whose replicated names satisfy `matches`. Scans all names.
    #[must_use]
    pub fn find_replicated_keys(self, matches: impl Fn(&str) -> bool, count: usize) -> Vec<KeyHash> {
        let mut keys = Vec::new();
        let mut visit = |client: ClientId, name: &str| {
            if keys.len() < count && matches(name) {
                keys.push(client.key());
            }
        };
        let store = self.store();
        store.bans.for_each_active(|it| visit(it.client, &it.name));
        store.limits.for_each_active(|it| visit(it.client, &it.name));
        store.profiles.for_each(|it| visit(it.client, &it.name));
        keys
    }

    // Snapshots.

    /// Passes all records to `write`, in batches that [`Clients::restore_records`] accepts.
    ///
    /// # Errors
    /// The first error of `write`.
    pub fn export_records<E>(self, write: impl FnMut(u8, &[u8]) -> Result<(), E>) -> Result<(), E> {
        self.export_records_after(&[0; ClientStore::STREAM_COUNT], write)
    }

    /// Returns the versions of the newest runtime limit and the newest ban.
    #[must_use]
    pub fn override_versions(self) -> [u64; 2] {
        let [limits, bans, _] = self.store().streams();
        [limits.latest_version(), bans.latest_version()]
    }

    /// Like [`Clients::export_records`], but exports only the changes after `versions`, which has one version for each record
    /// stream. Skips the streams that have no entry in `versions`.
    ///
    /// # Errors
    /// The first error of `write`.
    pub fn export_records_after<E>(
        self,
        versions: &[u64],
        mut write: impl FnMut(u8, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let options = ReadOptions {
            bytes_max: SNAPSHOT_BATCH_BYTES,
            excluded_source: None,
            includes_names: true,
        };
        for ((index, stream), mut after) in (0..).zip(self.store().streams()).zip(versions.iter().copied()) {
            // A record that changes during the export moves to the end of the log. The second pass exports those records.
            for _ in 0..2 {
                let head = stream.latest_version();
                while after < head {
                    let (bytes, covered) = stream.read(after..head, options);
                    if !bytes.is_empty() {
                        write(index, &bytes)?;
                    }
                    after = covered;
                }
            }
        }
        Ok(())
    }

    /// Merges one batch of [`Clients::export_records`]. Returns false if it is malformed.
    #[must_use]
    pub fn restore_records(self, stream: u8, bytes: &[u8], now: UnixMillis) -> bool {
        let streams = self.store().streams();
        let stream = streams.get(usize::from(stream));
        let is_valid = stream.is_some_and(|stream| stream.merge_encoded(bytes, LOCAL_SOURCE_ID, now));
        self.refresh_override_lookups();
        is_valid
    }

    pub(crate) fn store(self) -> &'l ClientStore {
        self.limiter.counters().client_store()
    }
}

/// Returns whether the entry `key` of a descriptor looks like a credential. Envoy's `generic_key` is a constant of its
/// configuration.
fn is_credential_entry(key: &str) -> bool {
    key != "generic_key" && KeyPart::CountBy(CountBy::Query(key.into())).looks_like_credential()
}
