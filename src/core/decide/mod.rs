//! The admission decision.
//!
//! For a rule with only windows, [`Limiter::check`] takes no lock that the gossip thread can hold. In reading order:
//!
//! - `decision`: the input and the result.
//! - `charges`: a request with several keys or tiers under one rule.
//! - `rules`: the active rules.
//! - `limiter`: the order of a decision.
//! - `window_check`, `fail_policy`: the check of one window, and the fallback when a mode cannot decide.
//! - `denial`, [`headers`]: the response to the client.
//! - `admission`, `waiting`: requests that wait for a lease or for tokens.
//! - `reservation`, `resets`: costs that are known later, and resets of a client's usage.

mod admission;
mod charges;
mod decision;
mod denial;
mod fail_policy;
pub mod headers;
mod limiter;
mod reservation;
mod resets;
pub(crate) mod rules;
#[cfg(test)]
mod tests;
mod waiting;
mod window_check;

pub use admission::{Admission, AdmissionEnd, WaitLimits};
pub use decision::{Charge, Decision, DenialReason, Outcome, SyncAction, WindowState};
pub use headers::HeaderNames;
pub use limiter::{Adjustment, Ban, BanStats, KeyLoad, KeyUsage, Limiter};
pub use reservation::Reservation;
pub use resets::ResetError;
pub use rules::active::Rules;
pub use rules::amendment::Amendment;
pub(crate) use waiting::LeaseDemand;
pub use waiting::{WaitHandle, WaitQueues, WaitingStats, WakeReason};
pub use weir_rules::Networks;
