//! The sections that configure logs and traces.
//!
//! - `log`: the process log.
//! - `access_log`: the access log.
//! - `tracing`: trace export.

pub(crate) mod access_log;
pub(crate) mod log;
pub(crate) mod tracing;
