//! Decides calls and counts their hits. A check is counted in all of its limits or in none; Envoy's descriptors are counted one by one.
//!
//! - `state`: the limiter and the active configuration, shared by all APIs.
//! - `answer`: the result of a decision, independent of the API.
//! - `check`: decides `/v1/check`.
//! - `rule_check`, `rule_selection`, `limit_names`: prepare a check of a configured rule, or of a limit that the caller states.
//! - `envoy_call`, `envoy_counting`, `envoy_response`: decide, count and answer `ShouldRateLimit`.
//! - `request_log`: debug events.

pub(crate) mod answer;
mod check;
mod envoy_call;
pub(crate) mod envoy_counting;
mod envoy_response;
pub(crate) mod limit_names;
pub(crate) mod request_log;
pub(crate) mod rule_check;
pub(crate) mod rule_selection;
pub(crate) mod state;
