//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod basic;
pub(super) mod consumer;
pub(super) mod external;
pub(super) mod failed_logins;
pub(super) mod headers;
