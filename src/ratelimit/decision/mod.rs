//! TODO: the job of this folder, and its modules in reading order.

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
