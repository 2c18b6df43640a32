//! Replicated state about single clients: runtime limits, operator bans, names and tiers (docs/internals/adr/0055).
//!
//! A decision reads these tables only for rules that have an active or recent record. It then locks one shard briefly.
//! In reading order:
//!
//! - `record`, `table`: the records and their merge functions, and their storage with a change log.
//! - `access`, `families`: connect records to the rules, and track the rules that have records.
//! - `sync`: sends the change log to peers.
//! - `key_names`, `denied_keys`: the clients that this node saw and denied.
//! - `survey`: describes unreplicated state to a peer that asks for it.
//! - `meter`: counts hits for usage reports.

pub(crate) mod denied_keys;
pub(crate) mod key_names;
mod meter;
mod operations;
mod overridden_rules;
mod peer_query;
mod record;
pub(crate) mod sync;
mod table;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::AtomicBool;

pub use self::denied_keys::{DeniedKey, DeniedKeys};
pub use self::key_names::KeyNames;
pub(super) use self::meter::Meter;
pub use self::meter::Terms;
use self::record::Profile;
pub use self::record::{ClientId, LimitList, Override, OverrideKind};
pub use self::sync::{ClientSync, Endpoint, SurveyMessage, SyncContext};
pub(crate) use self::table::Stream;
use self::table::Table;
use crate::decide::rules::compiled::RuleTable;
pub use operations::{Clients, TooManyOverrides};
pub use peer_query::{Answer, KeyDenials, KeyRequests, Question, search_term};
use weir_rules::{CountBy, Period, Rule, RuleId, RuleIds};
pub use weir_rules::{RuleTraits, TraitsByRule, counts_service, family_name};

/// The most runtime limits, and the most operator bans, that are active at once.
pub const OVERRIDES_MAX: usize = 50_000;
/// The most names of rate-limited clients that are replicated without `report`: about 13 MB.
const LIMITED_NAMES_MAX: usize = 65_536;
/// Parts of header and parameter names that suggest a credential.
const CREDENTIAL_WORDS: [&str; 7] = ["auth", "cookie", "key", "password", "secret", "session", "token"];

/// The inputs of a rule table that concern single clients.
#[derive(Clone, Default)]
pub(super) struct ClientRules {
    pub(super) traits: TraitsByRule,
    /// The sorted periods that the configuration reports, by the name of the rule. Its tiers have the same.
    reported_periods: HashMap<String, Vec<Period>>,
    /// The [`family_id`]s with a runtime limit that is active, or was in a window that is still needed.
    pub(super) with_limits: BTreeSet<RuleId>,
    /// Those with an active or recent operator ban.
    pub(super) with_bans: BTreeSet<RuleId>,
}

impl ClientRules {
    fn new(configured: &[Rule], traits: TraitsByRule) -> Self {
        let mut new = Self {
            traits,
            ..Self::default()
        };
        for rule in configured {
            let periods = new.periods_of(rule);
            if !periods.is_empty() {
                new.reported_periods.insert(family_name(rule).to_owned(), periods);
            }
        }
        new
    }

    /// Returns the sorted periods that `rule` reports with the windows that it has.
    pub(super) fn periods_of(&self, rule: &Rule) -> Vec<Period> {
        let traits = self.traits_of(rule);
        let own = rule.counted_windows().map(|it| it.period);
        let own = own.filter(|_| traits.reports && traits.report_period.is_none());
        let shared = self.reported_periods.get(family_name(rule)).into_iter().flatten();
        let all: BTreeSet<_> = own.chain(traits.report_period).chain(shared.copied()).collect();
        all.into_iter().collect()
    }

    pub(super) fn traits_of(&self, rule: &Rule) -> RuleTraits {
        self.traits.get(&rule.name).copied().unwrap_or_default()
    }
}

/// All records of a node.
pub(crate) struct ClientStore {
    limits: Table<Override>,
    bans: Table<Override>,
    profiles: Table<Profile>,
    /// Some rule records every client.
    has_tracked_rules: AtomicBool,
}

impl ClientStore {
    /// The number of [`ClientStore::streams`].
    pub(crate) const STREAMS: usize = 3;
    /// The index of the stream with names and tiers, which is not urgent.
    pub(crate) const PROFILES: usize = 2;

    /// Creates the store for a counter table of `rows` rows.
    pub(super) fn new(rows: u32) -> Self {
        // Twice the local bound leaves room for removal records, and for writes on both sides of a partition.
        Self {
            limits: Table::new(32, 2 * OVERRIDES_MAX),
            bans: Table::new(32, 2 * OVERRIDES_MAX),
            profiles: Table::new(256, rows as usize + LIMITED_NAMES_MAX),
            has_tracked_rules: AtomicBool::new(false),
        }
    }

    /// Returns the tables in their order on the wire.
    pub(crate) fn streams(&self) -> [&dyn Stream; Self::STREAMS] {
        [&self.limits, &self.bans, &self.profiles]
    }

    /// Sets the rules whose overrides count toward [`OVERRIDES_MAX`].
    pub(super) fn configure(&self, table: &RuleTable) {
        let entries = table
            .rules
            .iter()
            .filter_map(|(place, _)| table.client_entry(place));
        let families: BTreeSet<_> = entries.map(|entry| entry.family).collect();
        self.limits.families.configure(families.clone());
        self.bans.families.configure(families);
    }

    fn overrides(&self, kind: OverrideKind) -> &Table<Override> {
        match kind {
            OverrideKind::Limits => &self.limits,
            OverrideKind::Ban => &self.bans,
        }
    }
}

/// Returns the ID that a rule and all its tiers have in common.
#[must_use]
pub fn family_id(rule: &Rule) -> RuleId {
    RuleIds::of_family(rule).of("clients")
}

/// Returns the ID by which nodes refer to one rule or tier.
#[must_use]
pub fn tier_id(rule: &Rule) -> RuleId {
    RuleIds::of_rule(rule).of("tier")
}

/// Returns whether the values of `count_by` are likely to be credentials, judging by its name.
pub(super) fn looks_like_credential(count_by: &CountBy) -> bool {
    let has_word = |name: &str| {
        let name = name.to_ascii_lowercase();
        CREDENTIAL_WORDS.iter().any(|word| name.contains(word))
    };
    count_by.parts().iter().any(|part| match part {
        CountBy::Cookie(_) => true,
        CountBy::Header(name) => has_word(name.as_str()),
        CountBy::Query(name) => has_word(name),
        _ => false,
    })
}
