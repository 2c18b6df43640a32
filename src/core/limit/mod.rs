//! Rules, keys, windows, counters and the admission decision.
//!
//! Owns what a node counts and what it decides. Promises to do no I/O, to read no clock and to draw no
//! randomness, and that no lock which the gossip thread can hold stands on the path of
//! [`Limiter::check`] for a rule with only windows.
//!
//! In reading order: `rule` (what is limited) and `window` (how time is cut), `decision` (what is asked, and what is
//! answered), `limiter` (the order of a decision, and all else that is asked of it), `step` (one window asked for one
//! charge), `denial` (what a denied request is told), `counters` (what was counted; the admission rule is in `slot`),
//! `lease` (the share of a node in gossip mode), `admission` (a request that waits for a lease or for tokens),
//! `gate` (the other limits of a rule), `pool` and `bucket` (token buckets and concurrency limits), `companion` and `register`
//! (refunds, bans and bucket levels as replicated rows), `clients` (runtime limits, bans and names of single clients).

mod admission;
mod amend;
#[cfg(test)]
mod bounded_tests;
pub(crate) mod bucket;
pub(crate) mod calendar;
pub mod clients;
pub(crate) mod companion;
mod counters;
mod decision;
mod denial;
mod denied_keys;
mod failing;
mod gate;
pub mod headers;
mod hold;
mod key;
mod lead;
pub(crate) mod lease;
mod limiter;
mod mode;
mod names;
mod networks;
mod options;
#[cfg(test)]
mod options_tests;
pub(crate) mod pool;
pub(crate) mod pulse;
mod query_param;
pub(crate) mod register;
mod request_hits;
mod resets;
mod rule;
mod rule_error;
mod rules;
mod schedule;
mod shares;
pub mod significance;
mod sliding;
mod step;
mod structured;
mod table;
#[cfg(test)]
mod tests;
mod time;
mod token_cost;
mod waiting;
mod window;
mod zone;

pub use admission::{Admission, AdmissionEnd, WaitLimits};
pub use amend::{Amendment, Windows};
pub use counters::{CapacityLoss, CapacityLosses, CounterStats, Counters, RowRef, RowView, Short, TableFull};
pub use decision::{Charge, Decision, DenialReason, Due, Outcome, WindowState};
pub use denied_keys::{DeniedKey, DeniedKeys};
pub use failing::FailPolicy;
pub use headers::{HeaderNames, HeaderSettings, HeaderStyle};
pub use hold::Reservation;
pub use key::{Identity, IdentityHasher, IpPrefixes, KeyHash, RowKey, RuleId};
pub use lead::Lead;
pub use limiter::{Adjustment, Ban, BanStats, KeyLoad, KeyUsage, Limiter};
pub use mode::{Overflow, SyncMode, WithoutShare};
pub use names::KeyNames;
pub use networks::Networks;
pub use options::{Algorithm, DeniedAnswer, RuleOptions};
pub use pool::Permit;
pub use pulse::Pulse;
pub use query_param::{FormText, without_parameter};
pub use request_hits::{RequestHits, Statuses};
pub use resets::ResetError;
pub use rule::{
    Combination, CountBy, Hits, KeyPart, Limit, LimitKind, Missing, Rule, RuleScope, RuleSet, Who,
    WindowLimit,
};
pub use rule_error::RuleError;
pub use rules::Rules;
pub use schedule::Policy;
pub use shares::{NoShares, Shares};
pub use time::{Now, UnixMillis};
pub use token_cost::{Price, TokenCost, Tokens};
pub(crate) use waiting::Demand;
pub use waiting::{Waiting, WaitingRoom, WaitingStats, Woken};
pub use window::{Period, Window};
