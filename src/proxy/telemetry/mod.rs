//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod access_log;
pub(crate) mod metrics;
#[cfg_attr(not(feature = "otlp"), path = "trace_disabled.rs")]
pub(crate) mod trace;
pub(crate) mod untrusted_proxies;
