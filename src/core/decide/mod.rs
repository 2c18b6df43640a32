//! Counters and the admission decision, for the rules, keys and windows of `weir-rules`.
//!
//! Owns what a node counts and what it decides. Promises to do no I/O, to read no clock and to draw no
//! randomness, and that no lock which the gossip thread can hold stands on the path of
//! [`Limiter::check`] for a rule with only windows.
//!
//! In reading order: `decision` (what is asked, and what is
//! answered), `limiter` (the order of a decision, and all else that is asked of it), `step` (one window asked for one
//! charge), `denial` (what a denied request is told), `counters` (what was counted; the admission rule is in `slot`),
//! `lease` (the share of a node in gossip mode), `admission` (a request that waits for a lease or for tokens),
//! `gate` (the other limits of a rule), `pool` and `bucket` (token buckets and concurrency limits), `register`
//! (bans and bucket levels as replicated rows), `clients` (runtime limits, bans and names of single clients).

mod admission;
mod decision;
mod denial;
mod fail_policy;
mod gate;
pub mod headers;
mod hold;
mod limiter;
mod resets;
pub(crate) mod rules;
#[cfg(test)]
mod tests;
mod waiting;
mod window_check;

pub use crate::bounded::share_source::{NoShares, Shares};
pub use crate::clients::denied_keys::{DeniedKey, DeniedKeys};
pub use crate::clients::key_names::KeyNames;
pub use crate::lease::peers::heartbeat::Pulse;
pub use crate::lease::pool::Permit;
pub use crate::lease::window::participants::Lead;
pub use crate::table::capacity_loss::{CapacityLoss, CapacityLosses};
pub(crate) use crate::table::lease_state::LeasedRow;
pub use crate::table::schedule::Policy;
pub use crate::table::tokens::Short;
pub use crate::table::{CounterStats, Counters, RowRef, RowView, TableFull};
pub use admission::{Admission, AdmissionEnd, WaitLimits};
pub use decision::{Charge, Decision, DenialReason, Due, Outcome, WindowState};
pub use headers::HeaderNames;
pub use hold::Reservation;
pub use limiter::{Adjustment, Ban, BanStats, KeyLoad, KeyUsage, Limiter};
pub use resets::ResetError;
pub use rules::active::Rules;
pub use rules::amendment::Amendment;
pub use rules::networks::Networks;
pub(crate) use waiting::Demand;
pub use waiting::{Waiting, WaitingRoom, WaitingStats, Woken};
pub use weir_rules::{
    Algorithm, Combination, Companion, CountBy, DeniedAnswer, FailPolicy, FormText, HeaderSettings,
    HeaderStyle, Hits, Identity, IdentityHasher, IpPrefixes, KeyHash, KeyPart, Limit, LimitKind, Missing,
    Money, Now, Overflow, Period, Price, RequestHits, RowKey, Rule, RuleError, RuleId, RuleOptions,
    RuleScope, RuleSet, Significance, Statuses, SyncMode, TokenCost, Tokens, UnixMillis, Who, Window,
    WindowLimit, Windows, WithoutShare, is_model_match, without_parameter,
};
