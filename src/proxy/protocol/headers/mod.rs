//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod correlation_id;
pub(crate) mod date;
pub(crate) mod expect;
pub(crate) mod forwarded;
pub(crate) mod hop_by_hop;
pub(crate) mod sanitize;
pub(crate) mod title_case;
pub(crate) mod writer;
