//! Replicated state about single clients: runtime limits, operator bans, names and tiers (docs/internals/adr/0055).
//!
//! A decision reads these tables only for rules that have an active or recent record. It then locks one shard briefly.
//! In reading order:
//!
//! - `record`, `table`, `store`: the records and their merge functions, a table with a change log, and a node's tables.
//! - `rule_settings`, `overridden_rules`: the settings of each rule, and the rules that have overrides.
//! - `operations`: [`Clients`], which reads and writes records in terms of the active rules.
//! - `former_keys`: the records of clients whose key has changed between releases.
//! - `named_limits`: the periods and names of the limits that callers supply.
//! - `sync`: sends the change log to peers.
//! - `key_names`, `denied_keys`, `demand`: the clients that this node saw and denied, and the busiest ones.
//! - `peer_query`: describes unreplicated state to a peer that asks for it.
//! - `counter_query`: the same for small counts and callers' limits.
//! - `meter`, `usage_recording`: the rows of usage reports, and the counting of hits in them.

mod counter_query;
mod demand;
pub(crate) mod denied_keys;
mod former_keys;
pub(crate) mod key_names;
mod meter;
mod named_limits;
mod operations;
mod overridden_rules;
mod peer_query;
mod record;
mod rule_settings;
mod store;
pub(crate) mod sync;
mod table;
#[cfg(test)]
mod tests;
mod usage_recording;

pub use self::counter_query::{CounterQuery, PeerCounter};
pub use self::denied_keys::{DeniedKey, DeniedKeys};
pub use self::former_keys::{FormerRecord, KeyChange};
pub use self::key_names::KeyNames;
pub use self::meter::RequestTally;
pub(crate) use self::meter::UsageMeter;
pub(crate) use self::named_limits::add_request_rules;
pub use self::named_limits::{REQUEST_PERIODS_MAX, is_request_rule, named_limit_entries, split_named_limit};
pub use self::operations::{Clients, TooManyOverrides};
pub use self::peer_query::{KeyDenials, KeyLoad, PeerReply, SurveyExtension, SurveyQuery, hash_search_term};
pub use self::record::{ClientId, LimitList, Override, OverrideKind};
pub(crate) use self::rule_settings::ClientRules;
pub use self::rule_settings::{family_id, tier_id};
pub(crate) use self::store::ClientStore;
pub use self::store::OVERRIDES_MAX;
pub(crate) use self::sync::RECORDS_STALL_TIMEOUT;
pub use self::sync::{ClientSync, SurveyMessage, SyncContext, SyncPeer};
pub use self::usage_recording::MeterTierAndLimit;
pub use weir_rules::{PropertiesByRule, RuleProperties, has_non_client_key, parent_rule_name};
