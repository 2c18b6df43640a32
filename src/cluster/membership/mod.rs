//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod attributes;
pub(crate) mod chitchat_transport;
mod departure_receipts;
pub(crate) mod handshake_filter;
pub(crate) mod member_limit;
mod node_states;
mod record_cache;
pub(crate) mod task;
