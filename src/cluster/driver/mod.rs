//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod bounded;
mod bounded_log;
pub(crate) mod clients;
pub(crate) mod event_loop;
pub(crate) mod readiness;
