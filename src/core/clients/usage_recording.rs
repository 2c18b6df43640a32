//! Counts the hits that a reported rule serves, independently of its limits (docs/internals/adr/0068).
//!
//! Each rule or tier has a meter row for each client and reported period, which no decision reads. Records in the profile table
//! describe these rows, so that a report needs no configuration for a finished window:
//!
//! - A **label** stores the name of a tier, or the period of a meter, under its ID.
//! - A [`MeterTierAndLimit`] stores the tier and the limit of one window of a meter. A client with another tier or limit has its own.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{CompanionKind, KeyHash, Period, RowKey, Rule, RuleId, SyncMode, UnixMillis, Window};

use super::meter::{MeteredPeriod, RequestTally, UsageMeter};
use super::record::{ClientId, ClientProfile, TierHistory};
use super::table::LOCAL_SOURCE_ID;
use super::{Clients, family_id, parent_rule_name};
use crate::decide::{Charge, Decision, Reservation};

/// The key of the record which states that a meter's period is the billing period of a tier without such a window.
const INHERITED_PERIOD_KEY: KeyHash = KeyHash(1);

/// The tier and the limit of the last request in a meter row.
///
/// It is stored as the `TierHistory` of a profile record, with `tier` in `current` and `limit` in `previous_tier_id`. Released
/// versions read this encoding from gossip and snapshots, so it must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MeterTierAndLimit {
    /// The [`tier_id`](super::tier_id).
    pub tier: RuleId,
    /// The limit. Zero if the rule has no window for the row's period.
    pub limit: u64,
}

impl Clients<'_> {
    /// Returns whether the rule at `index` records usage for reports.
    #[must_use]
    pub fn is_rule_metered(self, index: usize) -> bool {
        self.limiter.table().meter(index).is_some()
    }

    /// Counts a served `charge` for usage reports, if its rule reports usage. `decision` is the rule's decision. It can be a
    /// denial, because a shadow rule serves the requests that it denies. If a `reservation` is given, the cost is counted when
    /// the reservation is settled.
    pub fn record_usage(
        self,
        charge: &Charge,
        decision: &Decision,
        mut reservation: Option<&mut Reservation>,
        now: UnixMillis,
    ) {
        let table = self.limiter.table();
        let Some(meter) = table.meter(charge.rule) else {
            return;
        };
        for it in &meter.periods {
            // Use the decision's window, or a report could count the request in two windows.
            let mut states = decision.windows.iter();
            let state = states
                .find(|state| state.rule == charge.rule && state.is_window() && state.period == it.period);
            let row = RowKey {
                rule: it.counter_id,
                window: state.map_or_else(|| it.period.window_at(now), |state| state.window),
                key: charge.key,
            };
            // A finished window of one second is not worth exporting.
            if it.period.nominal() > Duration::from_secs(1) {
                self.write_meter_metadata(meter, it, &row, now);
            }
            match &mut reservation {
                Some(reservation) => reservation.add_usage_meter(charge, row, meter.parent_rule),
                None => {
                    self.limiter.counters().add(&row, charge.hits.get().into(), now);
                }
            }
        }
    }

    /// Records that the limits of the rule at `index` count a request that is not usage.
    pub fn record_unbilled(self, index: usize, now: UnixMillis) {
        if let Some(meter) = self.limiter.table().meter(index) {
            for it in &meter.periods {
                let row = RequestTally::Unbilled.row(meter.parent_rule, it.period.window_at(now));
                self.limiter.counters().add(&row, 1, now);
            }
        }
    }

    /// Writes the labels, tier and limit of `row` if they are missing or outdated.
    fn write_meter_metadata(self, meter: &UsageMeter, it: &MeteredPeriod, row: &RowKey, now: UnixMillis) {
        let (profiles, window, family) = (&self.store().profiles, row.window, meter.parent_rule);
        let write = |client, name: String, info: MeterTierAndLimit| {
            let next = profiles.get(client, |known| known.tier.changed_at_millis.saturating_add(1));
            let profile = ClientProfile {
                client,
                name,
                tier: TierHistory {
                    changed_at_millis: now.0.max(next.unwrap_or(0)),
                    current: info.tier.0,
                    previous_tier_id: info.limit,
                },
                expires_at_millis: self.limiter.counters().window_expires_at(row.rule, window).0,
            };
            profiles.merge(profile, LOCAL_SOURCE_ID, now);
        };
        let schedule = it.limit_schedule.as_ref();
        let policy = || schedule.map(|schedule| schedule.policy_at(window.start));
        let info = |own: Option<u64>| MeterTierAndLimit {
            tier: meter.tier,
            limit: own.or_else(|| Some(policy()?.limit)).unwrap_or(0),
        };
        if it.metadata_valid_until.load(Relaxed) != window.end.0 {
            it.metadata_valid_until.store(window.end.0, Relaxed);
            write(label_key(family, meter.tier), meter.rule_name.clone(), info(None));
            let period_label_key = label_key(family, it.counter_id);
            write(period_label_key, it.period.to_string(), info(None));
            if schedule.is_none() {
                let record = meter_record_id(family, row.rule, window, INHERITED_PERIOD_KEY);
                write(record, String::new(), info(None));
            }
            if !it.uses_parent_rows {
                let default_record = meter_record_id(family, row.rule, window, KeyHash(0));
                write(default_record, String::new(), info(None));
            }
        }
        if schedule.is_some_and(|schedule| schedule.has_per_key_limits) {
            let client = ClientId::new(family, row.key);
            let last = window.end.minus(Duration::from_millis(1));
            let own = self.store().window_limit(client, it.period, last);
            let own = own.filter(|_| policy().is_some_and(|policy| policy.mode != SyncMode::Bounded));
            let record = meter_record_id(family, row.rule, window, row.key);
            let known = self.read_tier_and_limit(record);
            if known.map_or(it.uses_parent_rows || own.is_some(), |known| known != info(own)) {
                write(record, String::new(), info(own));
            }
        }
    }

    /// Returns the periods that `rule` and all its tiers report according to the configuration.
    #[must_use]
    pub fn reported_periods(self, rule: &Rule) -> Vec<Period> {
        let table = self.limiter.table();
        let periods = table.client_rules.reported_periods.get(parent_rule_name(rule));
        periods.cloned().unwrap_or_default()
    }

    /// Returns the periods that the rule at `index` reports, including those of its runtime limits.
    #[must_use]
    pub fn metered_periods(self, index: usize) -> Vec<Period> {
        let table = self.limiter.table();
        let periods = table.meter(index).into_iter().flat_map(|meter| &meter.periods);
        periods.map(|it| it.period).collect()
    }

    /// Returns whether the report of `rule` for `period` depends on the rows of `meter`.
    #[must_use]
    pub fn is_meter_of(self, meter: RuleId, rule: &Rule, period: Period) -> bool {
        let family = family_id(rule);
        let rules = self.limiter.rules();
        let tiers = rules
            .iter()
            .filter(|(_, tier)| parent_rule_name(tier) == rule.name);
        let mut ids = tiers.map(|(_, tier)| tier.id(period)).chain([family]);
        ids.any(|id| id.companion(CompanionKind::ServedHits) == meter)
            || self.read_tier_and_limit(label_key(family, meter)).is_some()
    }

    /// Returns the recorded tier name or meter period for `id` in the rule `family`.
    #[must_use]
    pub fn tier_or_period_label(self, family: RuleId, id: RuleId) -> Option<String> {
        let profiles = &self.store().profiles;
        let name = profiles.get(label_key(family, id), |it| it.name.clone());
        name.filter(|name| !name.is_empty())
    }

    /// Returns the recorded tier and limit of a meter `row` of the rule `family`.
    #[must_use]
    pub fn meter_tier_and_limit(self, family: RuleId, row: &RowKey) -> Option<MeterTierAndLimit> {
        let read = |key| self.read_tier_and_limit(meter_record_id(family, row.rule, row.window, key));
        read(row.key).or_else(|| read(KeyHash(0)))
    }

    /// Returns the tier of a meter `row` that may repeat the hits of another period. Version 0.5.0 counted each tier in the
    /// periods of all tiers, and did not record which of them it had inherited for lack of its own.
    #[must_use]
    pub fn tier_of_possible_copy(self, family: RuleId, row: &RowKey) -> Option<RuleId> {
        let read = |key| self.read_tier_and_limit(meter_record_id(family, row.rule, row.window, key));
        let terms = read(KeyHash(0))?;
        (terms.limit == 0 && read(INHERITED_PERIOD_KEY).is_none()).then_some(terms.tier)
    }

    fn read_tier_and_limit(self, record: ClientId) -> Option<MeterTierAndLimit> {
        self.store().profiles.get(record, |it| MeterTierAndLimit {
            tier: RuleId(it.tier.current),
            limit: it.tier.previous_tier_id,
        })
    }
}

fn label_key(family: RuleId, id: RuleId) -> ClientId {
    ClientId::new(family, KeyHash(id.0.into()))
}

/// Returns the ID under which a [`MeterTierAndLimit`] is stored. A `key` of zero identifies the default record for all clients.
fn meter_record_id(family: RuleId, meter: RuleId, window: Window, key: KeyHash) -> ClientId {
    let meter_and_window = u128::from(meter.0) << 64 | u128::from(window.start.0);
    ClientId::new(family, KeyHash(key.0 ^ meter_and_window))
}
