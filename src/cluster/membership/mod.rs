//! Cluster membership and failure detection, by chitchat over Weir's transport.
//!
//! - `task`: runs chitchat, and publishes the view of the members.
//! - `observations`: what that task publishes besides the view.
//! - `attributes`: the key-values that a node publishes.
//! - `addresses`: the current gossip addresses of each node.
//! - `node_states`, `record_cache`: read the key-values of peers.
//! - `chitchat_transport`: adapts the gossip socket to chitchat.
//! - `handshake_filter`: skips redundant handshakes.
//! - `member_limit`: keeps the member list within one message.
//! - `departure_receipts`: confirms that a peer knows of this node's departure.

pub(crate) mod addresses;
pub(crate) mod attributes;
pub(crate) mod chitchat_transport;
mod departure_receipts;
pub(crate) mod handshake_filter;
pub(crate) mod member_limit;
mod node_states;
pub(crate) mod observations;
mod record_cache;
pub(crate) mod task;
