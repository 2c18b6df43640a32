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
mod amend;
#[cfg(test)]
mod bounded_tests;
pub(crate) mod bucket;
#[cfg(test)]
mod calendar_tests;
pub mod clients;
mod counters;
mod decision;
mod denial;
mod denied_keys;
mod failing;
mod gate;
pub mod headers;
mod hold;
mod lead;
pub(crate) mod lease;
mod limiter;
mod names;
mod networks;
#[cfg(test)]
mod options_tests;
pub(crate) mod pool;
pub(crate) mod pulse;
pub(crate) mod push;
pub(crate) mod register;
mod resets;
mod rules;
mod schedule;
mod shares;
mod sliding;
mod step;
mod structured;
mod table;
#[cfg(test)]
mod tests;
mod waiting;

pub use admission::{Admission, AdmissionEnd, WaitLimits};
pub use amend::Amendment;
pub(crate) use counters::LeasedRow;
pub use counters::{CapacityLoss, CapacityLosses, CounterStats, Counters, RowRef, RowView, Short, TableFull};
pub use decision::{Charge, Decision, DenialReason, Due, Outcome, WindowState};
pub use denied_keys::{DeniedKey, DeniedKeys};
pub use headers::HeaderNames;
pub use hold::Reservation;
pub use lead::Lead;
pub use limiter::{Adjustment, Ban, BanStats, KeyLoad, KeyUsage, Limiter};
pub use names::KeyNames;
pub use networks::Networks;
pub use pool::Permit;
pub use pulse::Pulse;
pub use resets::ResetError;
pub use rules::Rules;
pub use schedule::Policy;
pub use shares::{NoShares, Shares};
pub(crate) use waiting::Demand;
pub use waiting::{Waiting, WaitingRoom, WaitingStats, Woken};
pub use weir_rules::{
    Algorithm, Combination, Companion, CountBy, DeniedAnswer, FailPolicy, FormText, HeaderSettings,
    HeaderStyle, Hits, Identity, IdentityHasher, IpPrefixes, KeyHash, KeyPart, Limit, LimitKind, Missing,
    Money, Now, Overflow, Period, Price, RequestHits, RowKey, Rule, RuleError, RuleId, RuleOptions,
    RuleScope, RuleSet, Significance, Statuses, SyncMode, TokenCost, Tokens, UnixMillis, Who, Window,
    WindowLimit, Windows, WithoutShare, is_model_match, without_parameter,
};
